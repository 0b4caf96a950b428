/** Looks at what a node shows by TLS before anything is sent: whoever has a token finds the authority by its fingerprint there. */
import type { X509Certificate } from 'node:crypto';
import { connect, type TLSSocket } from 'node:tls';
import { FunkError } from '../../base/errors.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { identityIn } from './secure-names.ts';
import { fingerprintOf } from './token-text.ts';

const PATIENCE_MS = 5_000;
const CHAIN_MAX = 8;
const CAUSES: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused (ECONNREFUSED)',
  EHOSTUNREACH: 'no route to host (EHOSTUNREACH)',
  ENETUNREACH: 'network is unreachable (ENETUNREACH)',
  ETIMEDOUT: 'connection timed out (ETIMEDOUT)',
  ENOTFOUND: 'host not found (ENOTFOUND)',
};

/** No node of the cluster could be reached there. Nothing was sent, and a later attempt may succeed. */
export class NodeNotReachedError extends FunkError {
  readonly code = 'FUNK_NODE_NOT_REACHED';
  /** Somebody has accepted the connection, and is no secured node. */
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

/** Somebody answers who is not of the cluster that the token is for, or whose certificate is not valid by the clock of this machine. Nothing was sent. */
export class WrongAuthorityError extends FunkError {
  readonly code = 'FUNK_WRONG_AUTHORITY';
  /** Another attempt may succeed, once a clock is set. */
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

export interface ShownAuthority {
  /** In PEM. */
  readonly certificate: string;
  /** That of the node's identity. */
  readonly domain: string;
}

export interface WantedAuthority {
  /** Of a token. */
  readonly fingerprint: string;
  /** Milliseconds since 1970. */
  readonly now: number;
  readonly signal?: AbortSignal;
  /** Of the cluster, where it is known already. */
  readonly domain?: string;
}

/** Rejects with {@link NodeNotReachedError}, {@link WrongAuthorityError}, or the reason of the signal. */
export async function shownAuthority(
  at: Endpoint,
  { fingerprint, now, signal, domain }: WantedAuthority,
): Promise<ShownAuthority> {
  const where = formatEndpoint(at);
  const chain = await shownChain(at, signal);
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
  if (domain !== undefined && named !== domain)
    throw new WrongAuthorityError(
      `the node at ${where} belongs to a different cluster than this node's data: ` +
        'omit --token, or use an empty --data-dir to join as a new node',
    );
  return { certificate: authority.toString(), domain: named };
}

/** `own`: the certificate of the node at `where`. Undefined if it is valid by the clock of this machine. */
export function clockProblem(own: X509Certificate, where: string, now: number): string | undefined {
  const [from, to] = [Date.parse(own.validFrom), Date.parse(own.validTo)];
  if (now >= from && now <= to) return undefined;
  const why = now < from ? 'not valid yet' : 'no longer valid';
  return (
    `the certificate of ${where} is ${why} according to this machine's clock, which shows ` +
    `${new Date(now).toISOString()}: correct the clock on one of the two machines`
  );
}

export interface ShownNode {
  /** Of the cluster that the node says it is of; undefined if its certificate names none. */
  readonly domain: string | undefined;
  /** In PEM, its own first. */
  readonly chain: readonly string[];
}

/** What a node says of itself, not checked. Rejects as {@link shownAuthority} does. */
export async function shownNode(at: Endpoint, signal?: AbortSignal): Promise<ShownNode> {
  const chain = await shownChain(at, signal);
  return { domain: domainNamedIn(chain[0]), chain: chain.map(String) };
}

function domainNamedIn(certificate: X509Certificate | undefined): string | undefined {
  return /spiffe:\/\/([0-9a-f]{16})\//.exec(certificate?.subjectAltName ?? '')?.[1];
}

/** Not checked yet: the next connection believes only the authority that was found in it. */
function shownChain(at: Endpoint, signal: AbortSignal | undefined): Promise<readonly X509Certificate[]> {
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
    const timer = setTimeout(() => (hasConnected ? noTls() : fail(CAUSES['ETIMEDOUT'] ?? '')), PATIENCE_MS);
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
      // A reset would reach the other side in the middle of its handshake, and it would log that.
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

/** The certificate of the other side, and those that lead from it to an authority: it may send any others with them. */
function issuersIn(chain: readonly X509Certificate[]): readonly X509Certificate[] {
  const found = chain.slice(0, 1);
  // What is found is looked at, too.
  for (const one of found) found.push(...chain.filter((other) => !found.includes(other) && one.checkIssued(other)));
  return found;
}

/** As the other side has sent them, its own first. */
function chainFrom(first: X509Certificate | undefined): readonly X509Certificate[] {
  const chain: X509Certificate[] = [];
  for (let next = first; next !== undefined && chain.length < CHAIN_MAX; next = next.issuerCertificate)
    chain.push(next);
  return chain;
}
