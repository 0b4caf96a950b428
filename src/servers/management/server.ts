/**
 * The port for management. What answers there is loaded with the first connection (`call-server.ts`): an idle node would pay a third of its start and a
 * quarter of its memory for it.
 */
import type { Socket } from 'node:net';
import type { Endpoint } from '../../model/endpoint.ts';
import type { History } from '../../model/ports/history.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { settledWithin } from '../../io/with-timeout.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { AccessControl } from '../../api/access/access-control.ts';
import type { AskManagement, LocalAnswer, LocalCall } from '../../api/local-calls.ts';
import type { Securing } from '../../api/securing.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import type { CertificateIssuer } from '../../io/tls/certificate-issuer.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import type { CallCount } from './call-counts.ts';
import type { CallServer } from './call-server.ts';
import type { Reload } from './rpc.ts';
import type { WatchLimits } from './handlers/node/watch.ts';
import { MapHistory } from './map-history.ts';
import { TcpListener } from '../../io/transport/tcp-listener.ts';
import { MalformedConnections } from './malformed-connections.ts';
import type { ReportFailure } from '../../model/contained-failures.ts';
import type { AdmitConnection } from '../../model/connection-budget.ts';

/** Calls under way get this long when the server stops; then they are cut, for grpc-js would wait for ever for an open stream. */
const STOP_GRACE_MS = 5_000;

export interface ManagementServerOptions {
  readonly handle: NodeHandle;
  /** Where to listen; port 0 takes any free one. */
  readonly endpoint: Endpoint;
  /** Limits connections; without it all are accepted. */
  readonly admit?: AdmitConnection | undefined;
  readonly logger?: Logger;
  readonly reportFailure: ReportFailure;
  /** 5 s unless given. */
  readonly stopGraceMs?: number;
  readonly watch?: WatchLimits;
  /** Of the node, for users, roles and tokens. */
  readonly store?: StoreAccess;
  /** Everybody may do everything unless given. */
  readonly access?: AccessControl;
  /** Of a secured node. */
  readonly identity?: TlsIdentity | undefined;
  readonly issuer?: CertificateIssuer | undefined;
  /** What has happened in the cluster; commands are noted there. */
  readonly history?: History | undefined;
  readonly reload?: Reload | undefined;
  readonly securing?: Securing | undefined;
}

export interface ManagementStats {
  /** By method and code. A code is a gRPC status, or the one inside an answer of clusterfunk's service. */
  readonly requests: readonly CallCount[];
  /** Calls forwarded to another node. */
  readonly forwarded: number;
  /** Open streams: watchers of the node and of its health. */
  readonly streams: number;
  readonly connections: number;
  readonly connectionsAccepted: number;
  readonly connectionsRefused: number;
  /** Connections that sent no HTTP/2. */
  readonly connectionsMalformed: number;
}

export interface ManagementServer extends AsyncDisposable {
  /** Where it listens: the given host and the bound port. */
  readonly endpoint: Endpoint;
  /** Moves the listening socket; open calls go on. After a rejection with EndpointUnusableError it listens nowhere. */
  moveTo(endpoint: Endpoint): Promise<void>;
  /** Serves a connection that another port of the node has accepted. */
  take(socket: Socket): void;
  stats(): ManagementStats;
  /** Performs a method for another server of the node. */
  readonly ask: AskManagement;
  /** Ends streams, and waits for open calls up to `stopGraceMs`. Again: the same promise. */
  close(): Promise<void>;
}

/** Binds and serves. Rejects with EndpointUnusableError, which names endpoint and reason; then nothing is left open. */
export async function createManagementServer(options: ManagementServerOptions): Promise<ManagementServer> {
  const maps = new MapHistory(options.handle);
  const calls = new LoadedCalls(options, maps);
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
    maps[Symbol.dispose]();
    throw error;
  }
}

/** Of gRPC. */
const UNAVAILABLE = 14;

/** The server of the calls, loaded when the first connection comes. */
class LoadedCalls {
  readonly #options: ManagementServerOptions;
  readonly #maps: MapHistory;
  #loading: Promise<void> | undefined;
  #isEnded = false;
  loaded: CallServer | undefined;

  constructor(options: ManagementServerOptions, maps: MapHistory) {
    this.#options = options;
    this.#maps = maps;
  }

  async ask(call: LocalCall): Promise<LocalAnswer> {
    try {
      if (this.loaded === undefined) await this.#loadOnce();
    } catch (error) {
      this.#onFailure(error);
    }
    const gone = { kind: 'refused', status: UNAVAILABLE, text: 'the management port of this node is closed' } as const;
    return (await this.loaded?.local.ask(call)) ?? gone;
  }

  accept(socket: Socket): void {
    if (this.loaded !== undefined) {
      this.loaded.accept(socket);
      return;
    }
    this.#loadOnce().then(
      () => {
        if (this.loaded === undefined) socket.destroy();
        else if (!socket.destroyed) this.loaded.accept(socket);
      },
      (error: unknown) => {
        this.#onFailure(error);
        socket.destroy();
      },
    );
  }

  #loadOnce(): Promise<void> {
    this.#loading ??= this.#load();
    return this.#loading;
  }

  /** Another connection tries again: there may have been too many open files. */
  #onFailure(error: unknown): void {
    this.#loading = undefined;
    this.#options.logger?.log('error', 'management', { text: `it cannot be loaded: ${String(error)}` });
  }

  /** Connections that still wait for the server are closed. */
  end(): void {
    this.#isEnded = true;
    this.loaded?.end();
  }

  async #load(): Promise<void> {
    const { CallServer } = await import('./call-server.ts');
    if (!this.#isEnded) this.loaded = new CallServer(this.#options, this.#maps);
  }
}

interface RunningParts {
  readonly options: ManagementServerOptions;
  readonly maps: MapHistory;
  readonly calls: LoadedCalls;
  readonly listener: TcpListener;
  readonly malformed: MalformedConnections;
}

class RunningServer implements ManagementServer {
  readonly #parts: RunningParts;
  #closing: Promise<void> | undefined;

  constructor(parts: RunningParts) {
    this.#parts = parts;
  }

  get endpoint(): Endpoint {
    return this.#parts.listener.local;
  }

  async moveTo(endpoint: Endpoint): Promise<void> {
    await this.#parts.listener.moveTo(endpoint);
  }

  take(socket: Socket): void {
    this.#parts.listener.take(socket);
  }

  ask(call: LocalCall): Promise<LocalAnswer> {
    return this.#parts.calls.ask(call);
  }

  stats(): ManagementStats {
    const { calls, listener, malformed } = this.#parts;
    return {
      requests: calls.loaded?.requests() ?? [],
      forwarded: calls.loaded?.forwarded ?? 0,
      streams: calls.loaded?.streams ?? 0,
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
    const { calls, listener, maps, options } = this.#parts;
    const graceMs = options.stopGraceMs ?? STOP_GRACE_MS;
    const connectionsEnded = listener.close();
    calls.end();
    const isGraceful = await settledWithin(connectionsEnded, graceMs);
    if (!isGraceful) {
      options.logger?.log('warn', 'callsCut', { afterMs: graceMs });
      calls.loaded?.cut();
    }
    listener.destroyAll();
    await connectionsEnded;
    calls.loaded?.[Symbol.dispose]();
    maps[Symbol.dispose]();
  }
}
