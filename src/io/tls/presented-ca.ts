/**
 * Inspects the certificate chain that a node presents, before any data is sent. A client with a token finds the CA in
 * that chain by its fingerprint.
 */
import type { X509Certificate } from 'node:crypto';
import { connect, type TLSSocket } from 'node:tls';
import { FunkError } from '../../base/errors.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { accordingToClock } from './clock-text.ts';
import { mayBeOneCluster } from '../../model/security/identity.ts';
import { identityIn } from './secure-names.ts';
import { fingerprintOf } from './token-text.ts';

const CONNECT_TIMEOUT_MS = 5_000;
const CHAIN_MAX = 8;
const CAUSES: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused (ECONNREFUSED)',
  EHOSTUNREACH: 'no route to host (EHOSTUNREACH)',
  ENETUNREACH: 'network is unreachable (ENETUNREACH)',
  ETIMEDOUT: 'connection timed out (ETIMEDOUT)',
  ENOTFOUND: 'host not found (ENOTFOUND)',
};

/** No cluster node could be reached at the address, or it did not respond. A later attempt may succeed. */
export class NodeNotReachedError extends FunkError {
  readonly code = 'FUNK_NODE_NOT_REACHED';
  /** Whether a server accepted the connection, but is not a secured node. */
  readonly hasAnswered: boolean;

  constructor(
    message: string,
    options?: ErrorOptions & {
      /** Whether a server accepted the connection, but is not a secured node. Default: false. */
      readonly hasAnswered?: boolean;
    },
  ) {
    super(message, options);
    this.hasAnswered = options?.hasAnswered === true;
  }
}

/**
 * The server does not belong to the cluster that the token was issued for, or its certificate is not valid according to
 * this machine's clock. Nothing was sent.
 */
export class WrongAuthorityError extends FunkError {
  readonly code = 'FUNK_WRONG_AUTHORITY';
  /** Whether a wrong clock caused the error. If so, another attempt may succeed once the clock is corrected. */
  readonly isByClock: boolean;

  constructor(
    message: string,
    options?: ErrorOptions & {
      /** Whether a wrong clock caused the error. Default: false. */
      readonly isByClock?: boolean;
    },
  ) {
    super(message, options);
    this.isByClock = options?.isByClock === true;
  }
}

export interface PresentedCa {
  /** The CA certificate, in PEM. */
  readonly certificate: string;
  /** The trust domain in the node's identity. */
  readonly domain: string;
}

export interface ExpectedCa {
  /** The CA fingerprint from a token. */
  readonly fingerprint: string;
  /** The current time, in Unix milliseconds. */
  readonly now: number;
  readonly signal?: AbortSignal;
  /** The cluster's trust domain, if it is already known. */
  readonly domain?: string;
}

/**
 * Fetches the CA with the given fingerprint from a node. Rejects with {@link NodeNotReachedError},
 * {@link WrongAuthorityError}, or the signal's abort reason.
 */
export async function fetchPresentedCa(
  at: Endpoint,
  { fingerprint, now, signal, domain }: ExpectedCa,
): Promise<PresentedCa> {
  const where = formatEndpoint(at);
  const chain = await fetchPresentedChain(at, signal);
  const authority = issuersIn(chain).find((one) => fingerprintOf(one) === fingerprint);
  const [own] = chain;
  if (authority === undefined || own === undefined)
    throw new WrongAuthorityError(
      `the node at ${where} belongs to a different cluster than the token, or its CA was rotated after the ` +
        'token was created: check the address, and create a new token with "funkctl token create"',
    );
  const late = clockProblem(own, where, now);
  if (late !== undefined) throw new WrongAuthorityError(late, { isByClock: true });
  const named = domainNamedIn(own);
  if (named === undefined || identityIn(own.toLegacyObject(), named)?.kind !== 'node')
    throw new WrongAuthorityError(`the server at ${where} is not a cluster node`);
  if (domain !== undefined && !mayBeOneCluster(named, domain))
    throw new WrongAuthorityError(
      `the node at ${where} belongs to a different cluster than this node's data: ` +
        'omit --token, or use an empty --data-dir to join as a new node',
    );
  return { certificate: authority.toString(), domain: named };
}

/**
 * Checks `own`, the certificate presented by the node at `where`, against this machine's clock. Returns an error
 * message if the certificate is not currently valid, and undefined otherwise.
 */
export function clockProblem(own: X509Certificate, where: string, now: number): string | undefined {
  const from = Date.parse(own.validFrom);
  const to = Date.parse(own.validTo);
  if (now >= from && now <= to) return undefined;
  const why = now < from ? 'not valid yet' : 'no longer valid';
  return `the certificate of ${where} is ${why} ${accordingToClock('this machine', now)}: correct the clock on one of the two machines`;
}

export interface PresentedNode {
  /**
   * The trust domain of the cluster that the node claims to belong to, or undefined if its certificate does not include
   * one.
   */
  readonly domain: string | undefined;
  /** The certificate chain in PEM, starting with the node's own certificate. */
  readonly chain: readonly string[];
}

/**
 * Fetches the identity that a node claims, without verifying it. Rejects with the same errors as
 * {@link fetchPresentedCa}.
 */
export async function fetchPresentedNode(at: Endpoint, signal?: AbortSignal): Promise<PresentedNode> {
  const chain = await fetchPresentedChain(at, signal);
  return { domain: domainNamedIn(chain[0]), chain: chain.map(String) };
}

function domainNamedIn(certificate: X509Certificate | undefined): string | undefined {
  return /spiffe:\/\/([0-9a-f]{16})\//.exec(certificate?.subjectAltName ?? '')?.[1];
}

/**
 * Fetches a node's certificate chain without verifying it. The next connection trusts only the CA that was found in the
 * chain.
 */
function fetchPresentedChain(at: Endpoint, signal: AbortSignal | undefined): Promise<readonly X509Certificate[]> {
  signal?.throwIfAborted();
  const where = formatEndpoint(at);
  return new Promise((resolve, reject) => {
    const socket: TLSSocket = connect({
      host: at.host,
      port: at.port,
      servername: 'funknode',
      rejectUnauthorized: false,
      minVersion: 'TLSv1.3',
      ALPNProtocols: ['h2'],
    });
    let hasConnected = false;
    const fail = (why: string): void => {
      socket.destroy();
      reject(new NodeNotReachedError(`${where}: ${why}`, { hasAnswered: hasConnected }));
    };
    const noTls = (): void =>
      fail('the server is not a secured node, or this is not its gossip port (7946 by default)');
    const timer = setTimeout(() => (hasConnected ? noTls() : fail(CAUSES['ETIMEDOUT'] ?? '')), CONNECT_TIMEOUT_MS);
    const onAbort = (): void => {
      socket.destroy();
      reject(signal?.reason as Error);
    };
    signal?.addEventListener('abort', onAbort, { once: true });
    socket.once('connect', () => {
      hasConnected = true;
    });
    socket.once('secureConnect', () => {
      resolve(chainFrom(socket.getPeerX509Certificate()));
      // Close gracefully, because a reset would reach the peer in the middle of its handshake and show up in its log.
      socket.end();
      socket.unref();
      timer.unref();
    });
    socket.on('error', ({ code = '', message }: NodeJS.ErrnoException) =>
      hasConnected ? noTls() : fail(CAUSES[code] ?? message),
    );
    socket.once('close', () => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', onAbort);
      noTls();
    });
  });
}

/**
 * Returns the peer's certificate and the certificates that chain it to a CA. The peer may also have sent unrelated
 * certificates.
 */
function issuersIn(chain: readonly X509Certificate[]): readonly X509Certificate[] {
  const found = chain.slice(0, 1);
  // The loop also visits the certificates that it appends.
  for (const one of found) found.push(...chain.filter((other) => !found.includes(other) && one.checkIssued(other)));
  return found;
}

/** Returns the certificates in the order that the peer sent them, starting with its own. */
function chainFrom(first: X509Certificate | undefined): readonly X509Certificate[] {
  const chain: X509Certificate[] = [];
  for (let next = first; next !== undefined && chain.length < CHAIN_MAX; next = next.issuerCertificate)
    chain.push(next);
  return chain;
}
