/** Calls the leader at its etcd client endpoint. The gRPC package is loaded on the first call. */
import { type Client, Metadata, type ServiceError } from '@grpc/grpc-js';
import { METHODS, type Messages, type Methods } from '../../gen/etcd-messages.ts';
import { deadlineIn } from '../../io/deadlines.ts';
import { grpcClient } from '../../io/tls/grpc-client.ts';
import { SecureConnect } from '../../io/tls/secure-connect.ts';
import { grpcTarget, parseEndpoint } from '../../model/endpoint.ts';
import { TAG_EP_CLIENT } from '../../model/gossip/tags.ts';
import { STATUS } from '../../io/grpc/status.ts';
import { decodeMessage, encodeMessage } from '../../wire/etcd/message-codec.ts';
import { EtcdError } from './etcd-error.ts';
import type { LeaderClients, ServiceContext } from './service.ts';

/** The call timeout. It is longer than the leader's own timeout for a membership change. */
const CALL_TIMEOUT_MS = 12_000;

type Request<Path extends keyof Methods> = Messages[Methods[Path]['request']];
type Response<Path extends keyof Methods> = Messages[Methods[Path]['response']];

/** Sends a request to the leader. Rejects with {@link EtcdError}. */
export async function callLeader<Path extends keyof Methods>(
  path: Path,
  context: RelayContext,
  request: Request<Path>,
  headers: Readonly<Record<string, string>>,
): Promise<Response<Path>> {
  const { leader, members } = context.handle.view();
  if (leader === undefined) throw new EtcdError('unavailable', 'etcdserver: no leader');
  const endpoint = parseEndpoint(members.find(({ name }) => name === leader)?.tags.get(TAG_EP_CLIENT) ?? '');
  if (endpoint === undefined) {
    const advice = 'use "funkctl node", or start the leader with --client-endpoint';
    throw new EtcdError('unavailable', `etcdserver: only the leader ${leader} can do this: ${advice}`);
  }
  const clients: LeaderClients = context.leaderClients ?? new Map();
  const target = grpcTarget(endpoint);
  const shared = clients.get(target) ?? {
    client: grpcClient(new SecureConnect(context.identity, endpoint.host), target, {}),
    calls: 0,
  };
  const { client } = shared;
  clients.set(target, shared);
  shared.calls += 1;
  try {
    const sent = Buffer.from(encodeMessage(METHODS[path].request, request as never));
    return decodeMessage(METHODS[path].response, await sendRequest(client, path, sent, headers)) as Response<Path>;
  } finally {
    shared.calls -= 1;
    if (shared.calls === 0) {
      clients.delete(target);
      client.close();
    }
  }
}

function sendRequest(
  client: Client,
  path: string,
  request: Buffer,
  headers: Readonly<Record<string, string>>,
): Promise<Buffer> {
  const asIs = (bytes: Buffer): Buffer => bytes;
  const metadata = new Metadata();
  // gRPC metadata allows only printable ASCII, whereas HTTP headers allow more. Replacing other characters is safe,
  // because valid tokens never contain them.
  for (const [name, value] of Object.entries(headers)) metadata.set(name, value.replaceAll(/[^ -~]/g, '?'));
  const deadline = deadlineIn(CALL_TIMEOUT_MS);
  return new Promise((resolve, reject) => {
    const responded = (error: ServiceError | null, response?: Buffer): void => {
      if (error === null) resolve(response ?? Buffer.alloc(0));
      else reject(toEtcdError(error));
    };
    client.makeUnaryRequest(path, asIs, asIs, request, metadata, { deadline }, responded);
  });
}

function toEtcdError({ code, details }: ServiceError): EtcdError {
  const name = Object.entries(STATUS).find(([, number]) => number === code)?.[0] as keyof typeof STATUS | undefined;
  return new EtcdError(name ?? 'unknown', details);
}

export type RelayContext = Pick<ServiceContext, 'handle' | 'identity' | 'leaderClients'>;
