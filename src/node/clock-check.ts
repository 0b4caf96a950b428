/**
 * Compares this machine's clock with other nodes' clocks, using the `Date` header that their HTTP servers send to any
 * client. The validity of certificates and tokens depends on the clocks, and operators rarely check them until
 * something is rejected.
 */
import { request } from 'node:https';
import type { NodeHandle } from '../api/node-handle.ts';
import { type Endpoint, parseEndpoint } from '../model/endpoint.ts';
import { describeMember } from '../model/node/node-location.ts';
import type { Logger } from '../model/ports/logger.ts';
import { ownHttpAddress } from '../model/gossip/tags.ts';
import { formatDuration } from '../model/text/durations.ts';

/** The delay before the first check, by which time the other nodes are known. Later checks run hourly. */
const FIRST_CHECK_DELAY_MS = 10_000;
const CHECK_INTERVAL_MS = 3_600_000;
const SAMPLED_NODES_MAX = 5;
const REQUEST_TIMEOUT_MS = 5_000;
/** The clock difference that is tolerated without a warning. Smaller differences are harmless. */
const TOLERANCE_MS = 60_000;

export interface ClockCheckOptions {
  readonly handle: Pick<NodeHandle, 'view'>;
  readonly logger: Logger;
  /** Returns the current time in Unix milliseconds. */
  readonly now: () => number;
  readonly firstMs?: number;
}

/** Starts the periodic check. Returns a function that stops it. */
export function checkClock(options: ClockCheckOptions): () => void {
  let logged = '';
  const runCheck = async (): Promise<void> => {
    const text = (await describeClockSkew(options)) ?? '';
    if (text !== '' && text !== logged) options.logger.log('warn', 'security', { text });
    logged = text;
  };
  const again = (afterMs: number): NodeJS.Timeout =>
    setTimeout(() => {
      void runCheck().finally(() => {
        if (timer !== undefined) timer = again(CHECK_INTERVAL_MS);
      });
    }, afterMs).unref();
  let timer: NodeJS.Timeout | undefined = again(options.firstMs ?? FIRST_CHECK_DELAY_MS);
  return () => {
    clearTimeout(timer);
    timer = undefined;
  };
}

/** Returns a warning if most of the other nodes agree on a different time, and undefined otherwise. */
async function describeClockSkew({ handle, now }: ClockCheckOptions): Promise<string | undefined> {
  const { id, members } = handle.view();
  const others = members.filter(({ name, status }) => name !== id && status === 'alive').slice(0, SAMPLED_NODES_MAX);
  const samples = await Promise.all(
    others.map(async ({ name, tags }) => {
      const at = parseEndpoint(ownHttpAddress(tags) ?? '');
      const theirs = at && (await fetchRemoteTime(at));
      return theirs === undefined ? undefined : { name, aheadMs: theirs - now() };
    }),
  );
  const responses = samples.filter((one) => one !== undefined).sort((a, b) => a.aheadMs - b.aheadMs);
  const middle = responses[Math.floor(responses.length / 2)]?.aheadMs ?? 0;
  const agreeing = responses.filter(({ aheadMs }) => Math.abs(aheadMs - middle) < TOLERANCE_MS);
  if (Math.abs(middle) <= TOLERANCE_MS || agreeing.length * 2 <= responses.length) return undefined;
  const names = agreeing
    .map(({ name }) => describeMember(name, members))
    .sort()
    .join(', ');
  return (
    `${clockText(middle)} the clock on ${names}: correct whichever is wrong, because ` +
    'certificate and token validation depends on accurate time'
  );
}

/** Describes a clock offset. `aheadMs` is how far the other clock is ahead of this one. */
export function clockText(aheadMs: number): string {
  const offset = formatDuration(Math.round(Math.abs(aheadMs) / 60_000) * 60_000);
  return `this machine's clock is ${offset} ${aheadMs > 0 ? 'behind' : 'ahead of'}`;
}

/**
 * Returns a node's time, or undefined if it does not respond. Its certificate is not verified, because the clock being
 * checked may be wrong and make it appear invalid. Nothing confidential is sent.
 */
function fetchRemoteTime({ host, port }: Endpoint): Promise<number | undefined> {
  return new Promise((resolve) => {
    const options = { host, port, method: 'HEAD', path: '/healthz', agent: false, rejectUnauthorized: false };
    const headRequest = request({ ...options, servername: 'funknode', timeout: REQUEST_TIMEOUT_MS }, (response) => {
      response.resume();
      const date = Date.parse(response.headers.date ?? '');
      resolve(Number.isNaN(date) ? undefined : date);
    });
    headRequest.on('timeout', () => headRequest.destroy());
    headRequest.on('error', () => resolve(undefined)).end();
  });
}
