/**
 * Sends key-value requests over one gRPC `Exchange` stream to one of several nodes. Requests made in the same event
 * loop turn share a message. If the stream breaks or the node does not respond, the client moves on to the next node.
 * Pending requests then fail, although their writes may have taken effect. The client also leaves a node that has no
 * leader, but keeps that stream open until its pending requests have their responses.
 */
import { type Client, type ClientDuplexStream, type StatusObject, status as Status } from '@grpc/grpc-js';
import { checkCall } from '../base/arguments.ts';
import type { KvAsk as KvRequestMessage } from '../gen/funk/v1/KvAsk.ts';
import type { KvExchangeRequest } from '../gen/funk/v1/KvExchangeRequest.ts';
import type { KvExchangeResponse__Output } from '../gen/funk/v1/KvExchangeResponse.ts';
import type { KvTold__Output } from '../gen/funk/v1/KvTold.ts';
import { openStream } from '../io/grpc-stream.ts';
import { type Endpoint, formatEndpoint, invalidEndpointMessage, parseEndpoint } from '../model/endpoint.ts';
import { type KvRequest, mapSessions } from '../model/kv/kv.ts';
import { abortable } from '../api/abortable.ts';
import { KvClient, type KvTryOptions } from '../api/kv/kv-client.ts';
import { BusyError, kvErrorFromCode, type KvDone, SessionExpiredError } from '../api/kv/kv-errors.ts';
import { unsentErrors } from '../api/kv/unsent-errors.ts';
import { statusOf } from '../io/grpc-status.ts';
import { ADDRESSES, optionsWithCredentials } from './client-arguments.ts';
import { authorizationMetadata, type ClusterCredentials, MANAGEMENT_PORT } from './client-options.ts';
import { credentialProblem } from './credential-problem.ts';
import { isNodeFull } from './busy-nodes.ts';
import { CurrentCredentials } from './current-credentials.ts';
import {
  CallRefusedError,
  InvalidEndpointError,
  TimedOutError,
  UnreachableError,
  UNSET_SECRET,
} from './client-errors.ts';
import { identifyNode } from './node-identity.ts';
import { hasNeverConnected, isSettingUp, wasTurnedAway } from '../io/channels/channel.ts';
import { HomeCluster } from '../io/channels/home-cluster.ts';
import { grpcClient } from '../io/tls/grpc-client.ts';
import { KV_CHANNEL_OPTIONS, REQUEST_BYTES_MAX } from '../api/management/grpc-options.ts';
import { fromKvResponseMessage } from '../api/management/kv-replies.ts';
import { toKvRequestMessage } from '../api/management/kv-requests.ts';
import { FUNK_CODE_KEY } from '../api/management/status.ts';
import { loadProtos, type Protos } from '../api/management/protos.ts';
import { defaultCredentials, isFromSecret } from './secret-credentials.ts';

/** The maximum encoded size of a protobuf field tag plus a numeric value. */
const FIELD_BYTES_MAX = 12;

export interface ConnectKvOptions {
  /**
   * The credentials for a secured cluster, as returned by `readCredential`. Default: those of the secret in
   * `FUNKNODE_SECRET` or `FUNKNODE_SECRET_FILE`. Without either, the connection is not encrypted.
   */
  readonly credentials?: ClusterCredentials;
}

interface PendingRequest {
  readonly resolve: (done: KvDone) => void;
  readonly reject: (error: Error) => void;
  readonly timer: NodeJS.Timeout;
}

type Stream = ClientDuplexStream<KvExchangeRequest, KvExchangeResponse__Output>;

interface Connection {
  readonly at: Endpoint;
  readonly address: string;
  readonly client: Client;
  readonly stream: Stream;
  readonly waiting: Map<number, PendingRequest>;
  requests: KvRequestMessage[];
  /** Whether the connection has failed and is about to be abandoned. */
  hasFailed: boolean;
  /** Whether the node has reported that it supports pipelined writes. */
  keepsOrder: boolean;
}

class KvStream implements Disposable {
  readonly #endpoints: readonly Endpoint[];
  readonly #method: Protos['kv']['Exchange'];
  /**
   * The cluster's ID for each session that the caller knows by a local number. A recreated cluster issues the same IDs
   * to other clients, so they are forgotten when the cluster is replaced.
   */
  readonly #sessions: Map<number, number> = new Map();
  #lastSession = 0;
  #at = 0;
  #lastId = 0;
  #connection: Connection | undefined;
  /** The current connection, and earlier ones that still have pending requests. */
  readonly #open: Set<Connection> = new Set();
  #isClosed = false;

  readonly #credentials: CurrentCredentials;
  readonly #home: HomeCluster;

  /** The connection is opened on the first request. */
  constructor(endpoints: readonly Endpoint[], credentials: ClusterCredentials | undefined) {
    this.#endpoints = endpoints;
    this.#credentials = new CurrentCredentials(credentials, {
      nodes: () => [...(this.#connection ? [this.#connection.at] : []), ...endpoints],
    });
    this.#home = new HomeCluster({
      endpoints: () => endpoints,
      identify: identifyNode(() => this.#credentials.value),
      onReplaced: () => this.#onReplaced(),
    });
    this.#method = loadProtos().kv.Exchange;
  }

  get keepsOrder(): boolean {
    return this.#connection?.keepsOrder === true;
  }

  send(request: KvRequest, options: KvTryOptions): Promise<KvDone> {
    if (request.kind === 'openSession') return this.#openSession(options);
    if (request.kind === 'closeSession')
      return this.#inSession(request.session, (session) => ({ ...request, session }), options);
    if (request.kind === 'read' || request.session === undefined) return this.#send(request, options);
    const mark = request.session;
    // The connection or a session may have been replaced since the caller decided to pipeline the write.
    if (mark.after?.some(({ session }) => !this.keepsOrder || !this.#sessions.has(session)))
      return Promise.reject(new BusyError('an earlier write to the same key must be sent again first'));
    const toClusterId = (local: number): number => this.#sessions.get(local) as number;
    return this.#inSession(mark.session, () => ({ ...request, session: mapSessions(mark, toClusterId) }), options);
  }

  async #openSession(options: KvTryOptions): Promise<KvDone> {
    const done = await this.#send({ kind: 'openSession' }, options);
    if (done.result.kind !== 'session') return done;
    this.#lastSession += 1;
    this.#sessions.set(this.#lastSession, done.result.session);
    return { ...done, result: { kind: 'session', session: this.#lastSession } };
  }

  async #inSession(local: number, request: (session: number) => KvRequest, options: KvTryOptions): Promise<KvDone> {
    const session = this.#sessions.get(local);
    if (session === undefined) throw new SessionExpiredError('the session has expired, or its cluster was replaced');
    try {
      return await this.#send(request(session), options);
    } catch (error) {
      if (error instanceof SessionExpiredError) this.#sessions.delete(local);
      throw error;
    }
  }

  #onReplaced(): void {
    this.#sessions.clear();
    const why = 'the cluster was replaced';
    // Requests that are still waiting for their connection have not been sent, so they can be retried.
    for (const connection of this.#open)
      this.#abandon(connection, why, hasNeverConnected(connection.client) ? new BusyError(why) : undefined);
  }

  #send(request: KvRequest, { timeoutMs, leaderWaitMs, signal }: KvTryOptions): Promise<KvDone> {
    return abortable(signal, (resolve, reject) => {
      if (this.#isClosed) throw new UnreachableError('the client is closed');
      const connection = this.#connected();
      this.#lastId += 1;
      const id = this.#lastId;
      const timer = setTimeout(() => {
        connection.waiting.delete(id);
        const error = new TimedOutError(`${connection.address} did not respond in time`);
        // On a slow link, another connection would take just as long.
        if (isSettingUp(connection.client)) return reject(error);
        reject(markIfUnsent(connection, error));
        this.#abandon(connection, 'a request timed out');
      }, timeoutMs);
      connection.waiting.set(id, { resolve, reject, timer });
      connection.requests.push({ ...toKvRequestMessage(id, request), leaderWaitMs: Math.max(1, leaderWaitMs) });
      if (connection.requests.length === 1) setImmediate(() => flush(connection));
      return () => {
        clearTimeout(timer);
        connection.waiting.delete(id);
        this.#closeIfUnused(connection);
      };
    });
  }

  [Symbol.dispose](): void {
    this.#isClosed = true;
    this.#home.close();
    this.#credentials.close();
    for (const connection of this.#open) this.#abandon(connection, 'the client is closed');
  }

  #connected(): Connection {
    if (this.#connection !== undefined) return this.#connection;
    const at = this.#endpoints[this.#at % this.#endpoints.length] as Endpoint;
    const address = formatEndpoint(at);
    const client = grpcClient(this.#credentials.connect, `dns:///${address}`, KV_CHANNEL_OPTIONS, this.#home);
    const { path, requestSerialize, responseDeserialize } = this.#method;
    const metadata = authorizationMetadata(this.#credentials.value);
    const stream: Stream = openStream(
      (options) => client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata, options),
      () => !this.#open.has(connection),
    );
    const connection: Connection = {
      at,
      address,
      client,
      stream,
      waiting: new Map(),
      requests: [],
      hasFailed: false,
      keepsOrder: false,
    };
    this.#connection = connection;
    this.#open.add(connection);
    stream.on('data', (message: KvExchangeResponse__Output) => {
      this.#credentials.onUse();
      connection.keepsOrder ||= message.keepsOrder;
      for (const response of message.answers)
        if (response.error?.code === 'FUNK_STOPPED') this.#abandon(connection, 'the node is stopping');
        else onResponse(connection, response);
      if (message.answers.some(({ error }) => error?.code === 'FUNK_NO_LEADER')) this.#moveOn(connection);
      this.#closeIfUnused(connection);
    });
    stream.on('error', (error) => void this.#onError(connection, error));
    // The `end` event is also emitted after an error.
    stream.on('end', () => connection.hasFailed || this.#abandon(connection, 'the node closed the stream'));
    return connection;
  }

  /**
   * Handles a stream error, and never rejects. If the certificate was rejected, callers get the cause immediately
   * instead of retrying until they time out.
   */
  async #onError(connection: Connection, error: Error): Promise<void> {
    if (connection.hasFailed) return;
    connection.hasFailed = true;
    const status = statusOf(error);
    if (isNodeFull(error)) return this.#abandon(connection, error.message, new BusyError(status.details));
    const refusal = toAuthError(status);
    const isTlsError = refusal?.status === 'UNAUTHENTICATED' || /certificate|issuer/i.test(status.details);
    // A secured node closes a connection without TLS, and an unsecured node closes one with TLS.
    const isTurnedAway = wasTurnedAway(connection.client);
    const problem =
      isTlsError || isTurnedAway
        ? await credentialProblem(connection.at, this.#credentials.value, status.details)
        : undefined;
    const advice = isTurnedAway && isFromSecret(this.#credentials.value) ? `; ${UNSET_SECRET}` : '';
    this.#abandon(connection, error.message + advice, problem ?? refusal);
  }

  /** Sends the next request to the next node. */
  #moveOn(connection: Connection): void {
    if (this.#connection !== connection) return;
    this.#connection = undefined;
    this.#at += 1;
  }

  #closeIfUnused(connection: Connection): void {
    if (connection !== this.#connection && connection.waiting.size === 0 && this.#open.has(connection))
      this.#abandon(connection, 'the node has no leader');
  }

  /** Closes the connection, and fails its pending requests. */
  #abandon(connection: Connection, why: string, refusal?: Error): void {
    this.#moveOn(connection);
    this.#open.delete(connection);
    const { address, client, stream, waiting } = connection;
    connection.requests = [];
    for (const [id, { reject, timer }] of waiting) {
      waiting.delete(id);
      clearTimeout(timer);
      reject(
        refusal ?? markIfUnsent(connection, new UnreachableError(`the connection to ${address} was lost: ${why}`)),
      );
    }
    stream.cancel();
    client.close();
  }
}

/**
 * Returns an error if the credentials were rejected. There is no point in retrying, because every node would reject
 * them.
 */
function toAuthError({ code, details: message, metadata }: StatusObject): CallRefusedError | undefined {
  if (code !== Status.UNAUTHENTICATED && code !== Status.PERMISSION_DENIED) return undefined;
  return new CallRefusedError({ message, status: Status[code], reason: String(metadata.get(FUNK_CODE_KEY)[0] ?? '') });
}

/** The connection must be abandoned, or it could still send the request. */
function markIfUnsent({ client }: Connection, error: Error): Error {
  if (hasNeverConnected(client)) unsentErrors.add(error);
  return error;
}

function flush(connection: Connection): void {
  const { requests, hasFailed } = connection;
  if (requests.length === 0 || hasFailed) return;
  connection.requests = [];
  writeBatch(connection.stream, requests);
}

/**
 * Writes a batch, splitting it in half until each message is well below the server's size limit. Otherwise, several
 * large values written in one tick would exceed the limit.
 */
function writeBatch(stream: Stream, requests: KvRequestMessage[]): void {
  const half = requests.length >> 1;
  if (half === 0 || requests.reduce((sum, message) => sum + estimateBytes(message), 0) <= REQUEST_BYTES_MAX / 2) {
    stream.write({ asks: requests });
    return;
  }
  writeBatch(stream, requests.slice(0, half));
  writeBatch(stream, requests.slice(half));
}

/** Returns an upper bound on the encoded size of a message or field. */
function estimateBytes(value: unknown): number {
  if (value instanceof Uint8Array || typeof value === 'string') return FIELD_BYTES_MAX + value.length;
  if (typeof value !== 'object' || value === null) return FIELD_BYTES_MAX;
  return Object.values(value).reduce((sum: number, part) => sum + estimateBytes(part), FIELD_BYTES_MAX);
}

function onResponse({ waiting, address }: Connection, response: KvTold__Output): void {
  const open = waiting.get(response.id);
  if (open === undefined) return;
  waiting.delete(response.id);
  clearTimeout(open.timer);
  const done = fromKvResponseMessage(response);
  if (done !== undefined) open.resolve(done);
  else if (response.error) open.reject(toRequestError(response.error.code, response.error.message));
  else open.reject(new CallRefusedError({ message: `${address} sent no response`, status: 'INTERNAL', reason: '' }));
}

function toRequestError(code: string, message: string): Error {
  return kvErrorFromCode(code, message) ?? new CallRefusedError({ message, status: 'UNKNOWN', reason: code });
}

/**
 * Creates a key-value client for programs that are not nodes. `endpoints` are management endpoints in the form
 * `host:port`. If the port is omitted, it defaults to 7948. The client uses the first endpoint until it stops
 * responding or has no leader, and then fails over to the next. It connects on the first call.
 * @throws {InvalidEndpointError} if an endpoint is invalid. The message identifies the endpoint.
 */
export function connectKv(
  endpoints: string | Endpoint | readonly (string | Endpoint)[],
  options: ConnectKvOptions = {},
): KvClient {
  checkCall({ endpoints: ADDRESSES, options: optionsWithCredentials({}) }, endpoints, options);
  const wanted = Array.isArray(endpoints) ? (endpoints as readonly (string | Endpoint)[]) : [endpoints as string];
  const parsed = wanted.map((endpoint) => {
    const one = typeof endpoint === 'string' ? parseEndpoint(endpoint, MANAGEMENT_PORT) : endpoint;
    if (one === undefined || one.port === 0) throw new InvalidEndpointError(invalidEndpointMessage(endpoint));
    return one;
  });
  if (parsed.length === 0) throw new InvalidEndpointError('no endpoint was specified');
  const stream = new KvStream(parsed, options.credentials ?? defaultCredentials());
  return new KvClient(
    (request, options) => stream.send(request, options),
    () => stream[Symbol.dispose](),
    undefined,
    () => stream.keepsOrder,
  );
}
