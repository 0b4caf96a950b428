/**
 * Where a node gossips, asked at its Raft endpoint: people who know etcd name nodes by that one. The answer is no secret, since mDNS tells it too, and
 * whoever gossips there has to prove itself; so nobody needs a certificate to ask.
 */
import type { ClientHttp2Session } from 'node:http2';
import { type Endpoint, formatEndpoint, parseEndpoint } from '../../model/endpoint.ts';
import { PORT_NAMES, portKindAt } from './port-kind.ts';

/** Takes an empty message and answers `host:port`. */
export const GOSSIP_ADDRESS_PATH = '/funk.v1.Peer/GossipAddress';
const PATIENCE_MS = 3_000;
/** Before each message of gRPC: whether it is compressed, and its length. */
const PREFIX_BYTES = 5;
const ANSWER_BYTES_MAX = 512;
const CAUSES: Readonly<Record<string, string>> = { ECONNREFUSED: 'connection refused', ETIMEDOUT: 'no response' };

/** Rejects with an error that says what is there instead. */
export async function gossipAddressAt(raft: Endpoint): Promise<Endpoint> {
  const plain = await ask(raft, 'http');
  if (plain.address !== undefined) return plain.address;
  if (plain.cause === CAUSES['ECONNREFUSED']) throw new Error(plain.cause);
  const secured = await ask(raft, 'https');
  if (secured.address !== undefined) return secured.address;
  const kind = await portKindAt(raft);
  if (kind === 'gossip') return raft;
  if (kind === 'raft')
    throw new Error('the node does not report its gossip address: specify that address, without http://');
  throw new Error(kind === undefined ? plain.cause : `that is ${PORT_NAMES[kind]}, not a Raft port`);
}

interface Answer {
  readonly address?: Endpoint | undefined;
  readonly cause: string;
}

async function ask(at: Endpoint, scheme: 'http' | 'https'): Promise<Answer> {
  const http2 = await import('node:http2');
  const session = http2.connect(`${scheme}://${formatEndpoint(at)}`, { rejectUnauthorized: false });
  try {
    return await answerOf(session);
  } finally {
    session.destroy();
  }
}

function answerOf(session: ClientHttp2Session): Promise<Answer> {
  return new Promise((resolve) => {
    let cause = 'no response';
    const onError = ({ message }: Error): void => {
      // The error of the call quotes that of the connection.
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
    let heard = Buffer.alloc(0);
    call.on('data', (bytes: Buffer) => {
      if (heard.length < ANSWER_BYTES_MAX) heard = Buffer.concat([heard, bytes]);
    });
    call.on('error', onError);
    const timer = setTimeout(() => call.close(), PATIENCE_MS);
    call.once('close', () => {
      clearTimeout(timer);
      resolve({ address: parseEndpoint(heard.toString('latin1', PREFIX_BYTES)), cause });
    });
    call.end(Buffer.alloc(PREFIX_BYTES));
  });
}
