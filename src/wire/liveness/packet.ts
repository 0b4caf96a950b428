/**
 * The liveness checker's packets. A probe consists of 16 unpredictable bytes, which a live peer echoes. A clusterfunk
 * endpoint echoes only the first two bytes of any packet, so those two must be unpredictable on their own. The next two
 * bytes mark a packet as a probe or an echo. An echo must never be echoed, or two endpoints would bounce it back and
 * forth forever.
 */
import { createHmac } from 'node:crypto';
import { utf8 } from '../../base/bytes.ts';

/** The length of our probes and their echoes. */
export const PROBE_BYTES = 16;
/** The length of an echo from a clusterfunk endpoint. */
export const SHORT_ECHO_BYTES = 2;
/** Longer packets are not echoed, so that the endpoint cannot be used to reflect traffic. */
export const ECHOED_BYTES_MAX = 32;

const MARK_AT = 2;
const PROBE_MARK: readonly [number, number] = [0xf1, 0x3f];
const ECHO_MARK: readonly [number, number] = [0xf1, 0x21];

/**
 * Creates probe number `sequence` for the peer `id`. The probe is a keyed digest, so a peer cannot use its own probes
 * to derive those sent to other peers.
 */
export function createProbe(secret: Uint8Array, id: string, sequence: number): Uint8Array {
  const digest = createHmac('sha256', secret)
    .update(utf8(`${sequence}/${id}`))
    .digest();
  const bytes = new Uint8Array(digest.subarray(0, PROBE_BYTES));
  bytes.set(PROBE_MARK, MARK_AT);
  return bytes;
}

/**
 * Returns the echo of a packet, which is never longer than the packet, or undefined if the packet must not be echoed.
 */
export function echoOf(bytes: Uint8Array): Uint8Array | undefined {
  if (bytes.length === 0 || bytes.length > ECHOED_BYTES_MAX || isFullEcho(bytes)) return undefined;
  const echo = bytes.slice();
  if (isMarked(bytes, PROBE_MARK)) echo.set(ECHO_MARK, MARK_AT);
  return echo;
}

/** Returns whether the packet is a full 16-byte echo, regardless of which probe it belongs to. */
export function isFullEcho(bytes: Uint8Array): boolean {
  return isMarked(bytes, ECHO_MARK);
}

/** Returns whether `echo`, which has 16 or 2 bytes, matches `probe`. */
export function isEchoOf(echo: Uint8Array, probe: Uint8Array): boolean {
  const whole = isFullEcho(echo);
  if (!whole && echo.length !== SHORT_ECHO_BYTES) return false;
  for (let i = 0; i < echo.length; i++) {
    const isMark = i === MARK_AT || i === MARK_AT + 1;
    if (!isMark && echo[i] !== probe[i]) return false;
  }
  return true;
}

function isMarked(bytes: Uint8Array, mark: readonly [number, number]): boolean {
  return bytes.length === PROBE_BYTES && bytes[MARK_AT] === mark[0] && bytes[MARK_AT + 1] === mark[1];
}
