/** The management port, which accepts connections and passes them to the gRPC server in `call-server.ts`. */
import type { Socket } from 'node:net';
import type { Endpoint } from '../../model/endpoint.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { settledWithin } from '../../io/with-timeout.ts';
import type { CallManagement, LocalResponse, LocalCall } from '../../api/local-calls.ts';
import type { CallCount } from './call-counts.ts';
import { CallServer } from './call-server.ts';
import { MapHistory } from './map-history.ts';
import { TcpListener } from '../../io/transport/tcp-listener.ts';
import type { ManagementServerOptions } from './server-options.ts';

/**
 * The grace period for in-flight calls when the server stops. Any remaining calls are then canceled, because grpc-js
 * would wait forever for an open stream.
 */
const STOP_GRACE_MS = 5_000;

export interface ManagementStats {
  /**
   * The call counts by method and code. A code is a gRPC status, or the error code in a response from clusterfunk's
   * service.
   */
  readonly requests: readonly CallCount[];
  /** The number of calls forwarded to another node. */
  readonly forwarded: number;
  /** The number of open streams, such as those that watch the node or its health. */
  readonly streams: number;
  readonly connections: number;
  readonly connectionsAccepted: number;
  readonly connectionsRefused: number;
  /** The number of connections that sent something other than HTTP/2. */
  readonly connectionsMalformed: number;
}

export interface ManagementServer extends AsyncDisposable {
  /** The listen address, which consists of the given host and the bound port. */
  readonly endpoint: Endpoint;
  /**
   * Moves the listening socket to another address, without interrupting open calls. If it rejects with
   * `EndpointUnusableError`, the server is left without a listening socket.
   */
  moveTo(endpoint: Endpoint): Promise<void>;
  /** Serves a connection that was accepted on another of the node's ports. */
  take(socket: Socket): void;
  stats(): ManagementStats;
  /** Calls a method in-process, on behalf of another of the node's servers. */
  readonly callLocally: CallManagement;
  /** Ends all streams, and waits up to `stopGraceMs` for open calls. Repeated calls return the same promise. */
  close(): Promise<void>;
}

/**
 * Starts the management server. If the endpoint cannot be bound, it releases all resources and rejects with an
 * `EndpointUnusableError` that includes the endpoint and the reason.
 */
export async function createManagementServer(options: ManagementServerOptions): Promise<ManagementServer> {
  const maps = new MapHistory(options.handle);
  const calls = new CallServer(options, maps);
  try {
    const { endpoint, logger, identity, admit } = options;
    const malformed = new MalformedConnections(logger);
    const listener = new TcpListener({
      accept: (socket) => calls.accept(socket),
      admit,
      tls: { identity, protocols: ['h2'] },
      requiresHttp2: true,
      bindError: { name: 'management-endpoint', code: 'FUNK_BIND_FAILED' },
      onMalformed: (from, reason) => malformed.record(from, reason),
      onAcceptError: (error) => logger?.log('warn', 'acceptFailed', { error: error.message }),
    });
    await listener.listen(endpoint);
    return new RunningServer({ options, maps, calls, listener, malformed });
  } catch (error) {
    calls.end();
    calls[Symbol.dispose]();
    maps[Symbol.dispose]();
    throw error;
  }
}

interface RunningServerDependencies {
  readonly options: ManagementServerOptions;
  readonly maps: MapHistory;
  readonly calls: CallServer;
  readonly listener: TcpListener;
  readonly malformed: MalformedConnections;
}

class RunningServer implements ManagementServer {
  readonly #dependencies: RunningServerDependencies;
  #closing: Promise<void> | undefined;

  constructor(dependencies: RunningServerDependencies) {
    this.#dependencies = dependencies;
  }

  get endpoint(): Endpoint {
    return this.#dependencies.listener.local;
  }

  async moveTo(endpoint: Endpoint): Promise<void> {
    await this.#dependencies.listener.moveTo(endpoint);
  }

  take(socket: Socket): void {
    this.#dependencies.listener.take(socket);
  }

  callLocally(call: LocalCall): Promise<LocalResponse> {
    return this.#dependencies.calls.local.callLocally(call);
  }

  stats(): ManagementStats {
    const { calls, listener, malformed } = this.#dependencies;
    return {
      requests: calls.requests(),
      forwarded: calls.forwarded,
      streams: calls.streams,
      connections: listener.connections,
      connectionsAccepted: listener.accepted,
      connectionsRefused: listener.refused,
      connectionsMalformed: malformed.count,
    };
  }

  close(): Promise<void> {
    this.#closing ??= this.#stop();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #stop(): Promise<void> {
    const { calls, listener, maps, options } = this.#dependencies;
    const graceMs = options.stopGraceMs ?? STOP_GRACE_MS;
    const connectionsEnded = listener.close();
    calls.end();
    const isGraceful = await settledWithin(connectionsEnded, graceMs);
    if (!isGraceful) {
      options.logger?.log('warn', 'callsCut', { afterMs: graceMs });
      calls.cut();
    }
    listener.destroyAll();
    await connectionsEnded;
    calls[Symbol.dispose]();
    maps[Symbol.dispose]();
  }
}

/** The minimum interval between two log lines about malformed connections. */
const LOG_EVERY_MS = 10_000;

/**
 * Counts connections to the management port that violate the TLS or HTTP/2 protocol, and logs them at a limited rate.
 */
class MalformedConnections {
  readonly #logger: Logger | undefined;
  #count = 0;
  #unlogged = 0;
  #loggedAt = Number.NEGATIVE_INFINITY;

  constructor(logger: Logger | undefined) {
    this.#logger = logger;
  }

  get count(): number {
    return this.#count;
  }

  record(from: string, reason: string): void {
    this.#count += 1;
    const now = performance.now();
    if (now - this.#loggedAt < LOG_EVERY_MS) {
      this.#unlogged += 1;
      return;
    }
    this.#logger?.log('warn', 'malformedConnection', { from, reason, notLogged: this.#unlogged });
    this.#loggedAt = now;
    this.#unlogged = 0;
  }
}
