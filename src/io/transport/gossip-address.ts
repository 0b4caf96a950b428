/**
 * Looks up a node's gossip address through its Raft endpoint, because etcd users are used to identifying nodes by that
 * endpoint. The request needs no certificate. The address is not secret, since mDNS also advertises it, and any peer
 * that gossips there must authenticate.
 */
import type { ClientHttp2Session } from 'node:http2';
import { type Endpoint, formatEndpoint, parseEndpoint } from '../../model/endpoint.ts';
import { PORT_NAMES, portKindAt } from './port-kind.ts';

/** The method accepts an empty message and responds with `host:port`. */
export const GOSSIP_ADDRESS_PATH = '/funk.v1.Peer/GossipAddress';
const REQUEST_TIMEOUT_MS = 3_000;
/** The size of the gRPC message prefix, which holds the compression flag and the length. */
const PREFIX_BYTES = 5;
const RESPONSE_BYTES_MAX = 512;
const CAUSES: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ETIMEDOUT: 'no response',
  aborted: 'no response',
};

/**
 * Resolves with the node's gossip address. Rejects with an error that describes what was found at the endpoint instead.
 */
export async function gossipAddressAt(raft: Endpoint): Promise<Endpoint> {
  const plain = await probe(raft, 'http');
  if (plain.address !== undefined) return plain.address;
  if (plain.cause === CAUSES['ECONNREFUSED']) throw new Error(plain.cause);
  const secured = await probe(raft, 'https');
  if (secured.address !== undefined) return secured.address;
  const kind = await portKindAt(raft);
  if (kind === 'gossip') return raft;
  if (kind === 'raft')
    throw new Error(
      'the node does not report its gossip address: specify the gossip address directly, without http://',
    );
  throw new Error(kind === undefined ? plain.cause : `that is ${PORT_NAMES[kind]}, not a Raft port`);
}

interface Result {
  readonly address?: Endpoint | undefined;
  readonly cause: string;
}

async function probe(at: Endpoint, scheme: 'http' | 'https'): Promise<Result> {
  const http2 = await import('node:http2');
  // Only a signal ends a connection attempt, because a session waits for its socket to connect before it closes.
  const options = { rejectUnauthorized: false, signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) };
  const session = http2.connect(`${scheme}://${formatEndpoint(at)}`, options);
  try {
    return await requestGossipAddress(session);
  } finally {
    session.destroy();
  }
}

function requestGossipAddress(session: ClientHttp2Session): Promise<Result> {
  return new Promise((resolve) => {
    let cause = 'no response';
    const onError = ({ message }: Error): void => {
      // The call's error message includes the connection's error.
      const known = Object.keys(CAUSES).find((code) => message.includes(code));
      cause = known === undefined ? message : (CAUSES[known] as string);
    };
    session.on('error', onError);
    const call = session.request({
      ':method': 'POST',
      ':path': GOSSIP_ADDRESS_PATH,
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    let received = Buffer.alloc(0);
    call.on('data', (bytes: Buffer) => {
      if (received.length < RESPONSE_BYTES_MAX) received = Buffer.concat([received, bytes]);
    });
    call.on('error', onError);
    const timer = setTimeout(() => call.close(), REQUEST_TIMEOUT_MS);
    call.once('close', () => {
      clearTimeout(timer);
      resolve({ address: parseEndpoint(received.toString('latin1', PREFIX_BYTES)), cause });
    });
    call.end(Buffer.alloc(PREFIX_BYTES));
  });
}
