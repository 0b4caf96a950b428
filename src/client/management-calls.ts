/** The gRPC side of the management client: connecting, reading streams, and converting errors. */
import { type Client, type ClientDuplexStream, status as grpcStatus } from '@grpc/grpc-js';
import { handshakeOf, wasTurnedAway } from '../io/channels/channel.ts';
import type { HomeCluster } from '../io/channels/home-cluster.ts';
import { deadlineIn } from '../io/deadlines.ts';
import { openStream } from '../io/grpc-stream.ts';
import { withoutContext } from '../io/no-context.ts';
import type { Endpoint } from '../model/endpoint.ts';
import { connected, ConnectionFailedError } from '../api/management/channel-ready.ts';
import { CHANNEL_OPTIONS, keepaliveOptions } from '../api/management/grpc-options.ts';
import { FUNK_CODE_KEY } from '../api/management/status.ts';
import type { CallableMethod } from '../api/management/unary-call.ts';
import { statusOf, wasReset } from '../io/grpc-status.ts';
import { ClientConnection } from './client-connection.ts';
import {
  CallRefusedError,
  TimedOutError,
  TurnedAwayError,
  UnreachableError,
  UnverifiedServerError,
} from './client-errors.ts';
import { type ConnectOptions, authorizationMetadata } from './client-options.ts';
import { credentialProblem } from './credential-problem.ts';
import { serverCertificateProblem } from './tls-failure.ts';
import { isFromSecret } from './secret-credentials.ts';

const TCP_TIMEOUT_MS = 3_000;
/** A node that has accepted the connection may have thousands of handshakes to do first. */
const ACCEPTED_STEP_MS = 10_000;

/** `onConnecting` is called with the gRPC client when the attempt starts. */
export async function openConnection(
  endpoint: Endpoint,
  options: ConnectOptions,
  home?: HomeCluster,
  onConnecting?: (client: Client) => void,
): Promise<ClientConnection> {
  options.signal?.throwIfAborted();
  const { credentials, timeoutMs = 10_000 } = options;
  const channelOptions = { ...CHANNEL_OPTIONS, ...(options.keepalive && keepaliveOptions(options.keepalive)) };
  const connection = new ClientConnection(endpoint, { ...channelOptions, credentials, timeoutMs }, home);
  const onAbort = (): void => connection.close();
  options.signal?.addEventListener('abort', onAbort, { once: true });
  const presented = connection.credentials;
  let client: Client | undefined;
  try {
    client = connection.client;
    onConnecting?.(client);
    await connectedInSteps(client, options.connectTimeoutMs, timeoutMs);
  } catch (error) {
    connection.close();
    options.signal?.throwIfAborted();
    if (client === undefined) throw error;
    const hasFailed = error instanceof ConnectionFailedError;
    const problem = hasFailed ? await credentialProblem(endpoint, presented) : undefined;
    if (problem !== undefined) throw problem;
    const tlsProblem = hasFailed ? await serverCertificateProblem(endpoint, presented) : undefined;
    if (tlsProblem !== undefined) throw new UnverifiedServerError(connection.address, tlsProblem, error);
    if (wasTurnedAway(client))
      throw new TurnedAwayError(connection.address, error, { hasSecret: isFromSecret(presented) });
    throw new UnreachableError(`cannot connect to ${connection.address}`, { cause: error });
  } finally {
    options.signal?.removeEventListener('abort', onAbort);
  }
  return connection;
}

/** Allows `stepMs` for each step of the handshake. The check of the cluster is a call, which only `totalMs` limits. */
async function connectedInSteps(client: Client, stepMs: number | undefined, totalMs: number): Promise<void> {
  const endAt = performance.now() + totalMs;
  let waitMs = Math.min(stepMs ?? TCP_TIMEOUT_MS, totalMs);
  for (;;) {
    try {
      return await connected(client, deadlineIn(waitMs));
    } catch (error) {
      const handshake = handshakeOf(client);
      if (error instanceof ConnectionFailedError || handshake === undefined) throw error;
      const until = handshake.isEstablished
        ? endAt
        : Math.min(endAt, handshake.steppedAt + (stepMs ?? ACCEPTED_STEP_MS));
      waitMs = until - performance.now();
      if (waitMs < 1) throw error;
    }
  }
}

export async function* readStream<Request, Response>(
  connection: ClientConnection,
  { path, requestSerialize, responseDeserialize }: CallableMethod<Request, Response>,
  request: Request,
  signal: AbortSignal | undefined,
): AsyncGenerator<Response, void, undefined> {
  signal?.throwIfAborted();
  const { client } = connection;
  const metadata = authorizationMetadata(connection.credentials);
  let isDone = false;
  const stream = openStream(
    (options) =>
      client.makeServerStreamRequest(path, requestSerialize, responseDeserialize, request, metadata, options),
    () => isDone,
  );
  // The call can still fail after the loop has exited, and that error would be unhandled.
  stream.on('error', () => undefined);
  const cancel = (): void => {
    isDone = true;
    stream.cancel();
  };
  signal?.addEventListener('abort', cancel, { once: true });
  try {
    for await (const message of stream) {
      if (isDone) break;
      connection.onMessage();
      yield message as Response;
    }
    signal?.throwIfAborted();
  } catch (error) {
    signal?.throwIfAborted();
    throw toClientError(error, connection.address);
  } finally {
    signal?.removeEventListener('abort', cancel);
    cancel();
  }
}

export type DuplexCall<Request, Response> = ClientDuplexStream<Request, Response>;

export function openDuplexCall<Request, Response>(
  { client, credentials }: ClientConnection,
  { path, requestSerialize, responseDeserialize }: CallableMethod<Request, Response>,
): DuplexCall<Request, Response> {
  const metadata = authorizationMetadata(credentials);
  return withoutContext(() => client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata));
}

export function toClientError(failure: unknown, address: string): Error {
  const error = statusOf(failure);
  const reason = String(error.metadata.get(FUNK_CODE_KEY)[0] ?? '');
  switch (wasReset(error) ? grpcStatus.UNAVAILABLE : error.code) {
    case grpcStatus.DEADLINE_EXCEEDED:
      return new TimedOutError(reason === '' ? `${address} did not respond in time` : error.details);
    case grpcStatus.UNAVAILABLE:
      if (reason === '') return new UnreachableError(`the connection to ${address} was lost: ${error.details}`);
      if (reason === 'FUNK_STOPPED') return new UnreachableError(`${address}: ${error.details}`);
      break;
    case grpcStatus.UNIMPLEMENTED:
      return new CallRefusedError({
        message: `${address} is not a funknode server, or runs an older version`,
        status: 'UNIMPLEMENTED',
        reason,
      });
    default:
  }
  return new CallRefusedError({ message: error.details, status: grpcStatus[error.code] ?? 'UNKNOWN', reason });
}
