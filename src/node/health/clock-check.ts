/** Compares this machine's clock with other nodes' clocks, using the `Date` header that their HTTP servers send. */
import { type IncomingMessage, request } from 'node:http';
import { request as requestSecurely } from 'node:https';
import { type Endpoint, parseEndpoint } from '../../model/endpoint.ts';
import { ownHttpAddress } from '../../model/gossip/tags.ts';
import type { MemberView } from '../../model/node/node-view.ts';

const REQUEST_TIMEOUT_MS = 5_000;
/** Smaller differences are harmless. */
const TOLERANCE_MS = 60_000;

export interface ClockCheckOptions {
  readonly isSecured: () => boolean;
  /** Returns the current time in Unix milliseconds. */
  readonly wall: () => number;
}

/** Returns how many minutes this clock is ahead, if most of the peers agree on a different time, and otherwise 0. */
export async function minutesAhead(
  peers: readonly MemberView[],
  { isSecured, wall }: ClockCheckOptions,
): Promise<number> {
  const compare = async ({ tags }: MemberView): Promise<number[]> => {
    const at = parseEndpoint(ownHttpAddress(tags) ?? '');
    const theirs = at && (await fetchTime(at, isSecured()));
    return theirs === undefined ? [] : [wall() - theirs];
  };
  // One request is enough while the clocks agree.
  const [first] = peers[0] ? await compare(peers[0]) : [];
  if (first !== undefined && Math.abs(first) <= TOLERANCE_MS) return 0;
  const offsets = (await Promise.all(peers.map(compare))).flat().sort((a, b) => a - b);
  const middle = offsets[offsets.length >> 1] ?? 0;
  const agreeing = offsets.filter((offset) => Math.abs(offset - middle) < TOLERANCE_MS);
  return Math.abs(middle) > TOLERANCE_MS && 2 * agreeing.length > offsets.length ? Math.round(middle / 60_000) : 0;
}

/**
 * Returns a node's time, or undefined if it does not respond. Its certificate is not verified, because the clock being
 * checked may be wrong and make it appear invalid. Nothing confidential is sent.
 */
function fetchTime({ host, port }: Endpoint, isSecured: boolean): Promise<number | undefined> {
  return new Promise((resolve) => {
    const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
    const options = { host, port, method: 'HEAD', path: '/healthz', agent: false, signal };
    (isSecured ? requestSecurely({ ...options, servername: 'funknode', rejectUnauthorized: false }) : request(options))
      .on('socket', (socket) => socket.unref())
      .on('response', (response: IncomingMessage) =>
        resolve(Date.parse(response.resume().headers.date ?? '') || undefined),
      )
      .on('error', () => resolve(undefined))
      .end();
  });
}
