/**
 * Identifies what is listening at an address that did not respond as expected. A node's port numbers are similar, and
 * users often confuse them. Only harmless requests are sent.
 */
import type { ClientHttp2Session } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { connect as connectSecured } from 'node:tls';
import { checkCall, fields, text, wholeNumber } from '../../base/arguments.ts';
import { TLS_REQUIRED } from '../tls/secure-accept.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';

/** The kind of service on a port. `gRPC` and `HTTP` mean that the port belongs to another program. */
export type PortKind = 'gossip' | 'raft' | 'management' | 'http' | 'etcd' | 'gRPC' | 'HTTP';

/** The timeout for each request. */
const PROBE_TIMEOUT_MS = 1_000;
const UNIMPLEMENTED = 12;
/**
 * Certificates are not verified, because the requests do not contain secrets and the responses affect only the wording
 * of error messages.
 */
const UNCHECKED = { rejectUnauthorized: false };
/** An empty gRPC message. */
const EMPTY_MESSAGE: Buffer = Buffer.alloc(5);
/**
 * A memberlist TCP ping that any node accepts: type 0, followed by `{ SeqNo: 1, Node: '' }` in msgpack. The response
 * has type 2.
 */
const PING: Buffer = Buffer.concat([Buffer.from([0, 0x82]), Buffer.from('\xa5SeqNo\x01\xa4Node\xa0', 'latin1')]);
const ACK = 2;

/** A description of each kind of port, worded to follow "is" in a message. */
export const PORT_NAMES: Readonly<Record<PortKind, string>> = {
  gossip: 'a gossip port',
  raft: 'a funknode Raft port',
  management: 'a funknode management port',
  http: 'a funknode HTTP port',
  etcd: 'an etcd client port',
  gRPC: "another program's gRPC port",
  HTTP: "another program's HTTP port",
};

/**
 * Identifies the service at an address. Resolves with undefined if nothing responds or the service is not recognized.
 * Network failures never cause a rejection.
 */
export async function portKindAt(at: Endpoint): Promise<PortKind | undefined> {
  checkCall({ at: fields({ host: text, port: wholeNumber(1, 65_535) }) }, at);
  return (await grpcKind(at, 'http')) ?? (await httpKind(at)) ?? (await gossipKind(at));
}

async function grpcKind(at: Endpoint, scheme: 'http' | 'https'): Promise<PortKind | undefined> {
  const http2 = await import('node:http2');
  // The timeouts of the three calls have no effect while the socket is connecting.
  const options = { ...UNCHECKED, signal: AbortSignal.timeout(3 * PROBE_TIMEOUT_MS) };
  const session = http2.connect(`${scheme}://${formatEndpoint(at)}`, options);
  // If the port speaks another protocol, the session fails, and so do its calls.
  session.on('error', () => undefined);
  try {
    const asNode = await grpcStatus(session, '/funk.v1.Node/GetStatus');
    if (asNode === undefined) return undefined;
    if (asNode !== UNIMPLEMENTED) return 'management';
    const asPeer = await grpcStatus(session, '/funk.v1.Peer/Exchange');
    if (asPeer !== UNIMPLEMENTED) return 'raft';
    const asEtcd = await grpcStatus(session, '/etcdserverpb.Maintenance/Status');
    return asEtcd === undefined || asEtcd === UNIMPLEMENTED ? 'gRPC' : 'etcd';
  } finally {
    session.destroy();
  }
}

/** Returns the gRPC status of a call with an empty message, or undefined if there is no response. */
function grpcStatus(session: ClientHttp2Session, path: string): Promise<number | undefined> {
  return new Promise((resolve) => {
    if (session.destroyed) {
      resolve(undefined);
      return;
    }
    const call = session.request({
      ':method': 'POST',
      ':path': path,
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    const timer = setTimeout(() => call.close(), PROBE_TIMEOUT_MS);
    const onHeaders = (headers: Readonly<Record<string, unknown>>): void => {
      const status = headers['grpc-status'];
      if (status !== undefined) resolve(Number(status));
    };
    call.on('response', onHeaders);
    call.on('trailers', onHeaders);
    call.on('error', () => undefined);
    call.once('close', () => {
      clearTimeout(timer);
      resolve(undefined);
    });
    call.resume();
    call.end(EMPTY_MESSAGE);
  });
}

async function httpKind(at: Endpoint): Promise<PortKind | undefined> {
  const request = Buffer.from(`GET /readyz HTTP/1.1\r\nHost: ${formatEndpoint(at)}\r\nConnection: close\r\n\r\n`);
  let response = String(await probePort(at, request));
  if (response.includes(TLS_REQUIRED)) {
    const kind = await grpcKind(at, 'https');
    if (kind !== undefined) return kind;
    const secured = connectSecured({ host: at.host, port: at.port, ...UNCHECKED });
    response = String(await probePort(at, request, secured));
  }
  if (!response.startsWith('HTTP/1')) return undefined;
  return response.includes('"ready":') && response.includes('"state":') ? 'http' : 'HTTP';
}

/**
 * Returns true if a connection's first bytes are one of the plaintext requests of {@link portKindAt} that gossip would
 * reject. It responds to the ping, unless it `isSealed` with a key or a label.
 */
export function isRejectedProbe(bytes: Buffer, isSealed: boolean): boolean {
  return (isSealed && bytes.equals(PING)) || /^(?:PRI \*|GET \/readyz) HTTP\//.test(bytes.toString('latin1', 0, 20));
}

/** Like {@link portKindAt}, but recognizes only unencrypted gossip. */
export async function gossipKind(at: Endpoint): Promise<PortKind | undefined> {
  return (await probePort(at, PING))[0] === ACK ? 'gossip' : undefined;
}

/**
 * Sends a request, and returns the data that arrives until the connection closes or times out. The result is empty if
 * there is no response.
 */
function probePort(
  { host, port }: Endpoint,
  payload: Uint8Array,
  socket: Socket = connect({ host, port, noDelay: true }),
): Promise<Buffer> {
  return new Promise((resolve) => {
    let received = Buffer.alloc(0);
    const timer = setTimeout(() => socket.destroy(), PROBE_TIMEOUT_MS);
    socket.on('error', () => undefined);
    socket.on('data', (bytes: Buffer) => {
      received = Buffer.concat([received, bytes]);
      if (received.length > 4_096 || payload === PING) socket.destroy();
    });
    socket.once('close', () => {
      clearTimeout(timer);
      resolve(received);
    });
    socket.write(payload);
  });
}
