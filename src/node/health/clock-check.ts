/** Compares this machine's clock with other nodes' clocks, using the `Date` header that their HTTP servers send. */
import { X509Certificate } from 'node:crypto';
import { type IncomingMessage, request } from 'node:http';
import { request as requestSecurely } from 'node:https';
import { TLSSocket } from 'node:tls';
import { type Endpoint, parseEndpoint } from '../../model/endpoint.ts';
import { ownHttpAddress } from '../../model/gossip/tags.ts';
import type { MemberView } from '../../model/node/node-view.ts';

const REQUEST_TIMEOUT_MS = 5_000;
/** Smaller differences are harmless. */
const TOLERANCE_MS = 60_000;

export interface ClockCheckOptions {
  /** Returns the node's certificate in PEM, or undefined if its ports accept plaintext. */
  readonly certificate: () => string | undefined;
  /** Returns the current time in Unix milliseconds. */
  readonly wall: () => number;
}

export interface ClockComparison {
  /** How far this clock is ahead, if most of the peers agree on a different time, and otherwise 0. */
  readonly minutesAhead: number;
  /** Whether that makes this node reject those peers' certificates, or them reject its certificate. */
  readonly blocksTls: boolean;
}

export const SAME_TIME: ClockComparison = { minutesAhead: 0, blocksTls: false };

interface PeerTime {
  readonly time: number;
  readonly certificate: X509Certificate | undefined;
}

export async function compareClocks(
  peers: readonly MemberView[],
  { certificate, wall }: ClockCheckOptions,
): Promise<ClockComparison> {
  const own = certificate();
  const compare = async ({ tags }: MemberView): Promise<(PeerTime & { readonly aheadMs: number })[]> => {
    const at = parseEndpoint(ownHttpAddress(tags) ?? '');
    const theirs = at && (await fetchTime(at, own !== undefined));
    return theirs === undefined ? [] : [{ ...theirs, aheadMs: wall() - theirs.time }];
  };
  // One request is enough while the clocks agree.
  const [first] = peers[0] ? await compare(peers[0]) : [];
  if (first !== undefined && Math.abs(first.aheadMs) <= TOLERANCE_MS) return SAME_TIME;
  const all = (await Promise.all(peers.map(compare))).flat().sort((a, b) => a.aheadMs - b.aheadMs);
  const middleMs = all[all.length >> 1]?.aheadMs ?? 0;
  const agreeing = all.filter(({ aheadMs }) => Math.abs(aheadMs - middleMs) < TOLERANCE_MS);
  if (Math.abs(middleMs) <= TOLERANCE_MS || 2 * agreeing.length <= all.length) return SAME_TIME;
  const ours = own === undefined ? undefined : new X509Certificate(own);
  // A certificate that is invalid by both clocks has simply expired.
  const isDisputed = (one: X509Certificate | undefined, time: number): boolean =>
    one !== undefined && isInvalidAt(one, time) !== isInvalidAt(one, wall());
  const blocksTls = agreeing.some(
    ({ time, certificate: theirs }) => isDisputed(ours, time) || isDisputed(theirs, time),
  );
  return { minutesAhead: Math.round(middleMs / 60_000), blocksTls };
}

function isInvalidAt({ validFromDate, validToDate }: X509Certificate, time: number): boolean {
  return time < validFromDate.getTime() || time > validToDate.getTime();
}

/**
 * Returns a node's time, or undefined if it does not respond. Its certificate is not verified, because the clock being
 * checked may be wrong and make it appear invalid. Nothing confidential is sent.
 */
function fetchTime({ host, port }: Endpoint, isSecured: boolean): Promise<PeerTime | undefined> {
  return new Promise((resolve) => {
    const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
    const options = { host, port, method: 'HEAD', path: '/healthz', agent: false, signal };
    (isSecured ? requestSecurely({ ...options, servername: 'funknode', rejectUnauthorized: false }) : request(options))
      .on('socket', (socket) => socket.unref())
      .on('response', (response: IncomingMessage) => {
        const { socket, headers } = response;
        const certificate = socket instanceof TLSSocket ? socket.getPeerX509Certificate() : undefined;
        const time = Date.parse(headers.date ?? '');
        response.resume();
        resolve(time ? { time, certificate } : undefined);
      })
      .on('error', () => resolve(undefined))
      .end();
  });
}
