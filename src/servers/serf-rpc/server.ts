/** The RPC server of a Serf agent, so that the `serf` program and other clients of agents work with a node. Off by default. serf-wire.md 20. */
import { createServer, type Server, type Socket } from 'node:net';
import type { AgentEventSource } from '../../model/agent-event.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { AgentFacts } from './agent-stats.ts';
import { RpcBindError } from './errors.ts';
import type { LogLines } from './log-lines.ts';
import { type ResolvedAddresses, RpcCounts, type RpcHost, type RpcStats } from './rpc-host.ts';
import { Session } from './session.ts';
import type { ReportFailure } from '../../model/contained-failures.ts';
import type { AdmitConnection } from '../../model/connection-budget.ts';

export interface SerfRpcOptions {
  readonly handle: NodeHandle;
  /** Where to listen; port 0 takes any free one. */
  readonly endpoint: Endpoint;
  /** Limits connections; without it all are accepted. */
  readonly admit?: AdmitConnection | undefined;
  /** Key that clients must send; undefined: none. */
  readonly authKey: string | undefined;
  /** Events for streams. */
  readonly events: AgentEventSource;
  readonly facts: AgentFacts;
  /** The log for monitors; the server also writes to it. */
  readonly log: LogLines;
  readonly reportFailure: ReportFailure;
  /** Resolves addresses to join. Never rejects. */
  readonly resolve: (addresses: readonly string[]) => Promise<ResolvedAddresses>;
  /** Called when a client sends `leave`: begins the orderly stop of the node, which closes this server. */
  readonly leave: () => void;
}

export interface SerfRpcServer extends AsyncDisposable {
  /** The listen address, with the actual port. */
  readonly local: Endpoint;
  stats(): RpcStats;
  /** Responds to clients that have sent `leave`, and closes all connections. */
  close(): Promise<void>;
}

const CLOSE_GRACE_MS = 500;
const KEEP_ALIVE_MS = 30_000;
/** Other servers of the node number their queries from 1. */
const QUERIES_FROM = 2 ** 40;

/** Rejects with {@link RpcBindError}. */
export function createSerfRpcServer(options: SerfRpcOptions): Promise<SerfRpcServer> {
  return new RunningServer(options).listen();
}

class RunningServer implements SerfRpcServer {
  readonly #server: Server;
  readonly #host: RpcHost;
  readonly #sessions: Set<Session> = new Set();
  readonly #unsubscribe: () => void;
  #local: Endpoint;
  #nextQuery = QUERIES_FROM;
  #closing: Promise<void> | undefined;

  constructor(options: SerfRpcOptions) {
    const { handle, authKey, events, facts, log, resolve, leave, reportFailure } = options;
    this.#local = options.endpoint;
    const nextQuery = (): number => {
      this.#nextQuery += 1;
      return this.#nextQuery;
    };
    this.#host = {
      handle,
      authKey,
      events,
      facts,
      log,
      counts: new RpcCounts(),
      resolve,
      leave,
      nextQuery,
      reportFailure,
    };
    const unhear = events((event) => log.hear(event));
    const unsubscribe = handle.subscribe((event) => {
      log.tell(event);
      // Immediately, since the process may exit before the server is closed.
      if (event.kind === 'stopped') for (const session of this.#sessions) session.finish();
    });
    this.#unsubscribe = () => {
      unhear();
      unsubscribe();
    };
    this.#server = createServer({ keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS, noDelay: true });
    this.#server.on('connection', (socket) => {
      if (options.admit?.(socket) === false) this.#host.counts.onCut('tooMany');
      else this.#onConnection(socket);
    });
  }

  get local(): Endpoint {
    return this.#local;
  }

  stats(): RpcStats {
    return this.#host.counts.reading(this.#sessions.size);
  }

  listen(): Promise<SerfRpcServer> {
    const endpoint = this.#local;
    return new Promise((resolve, reject) => {
      const failed = (cause: Error): void => {
        this.#unsubscribe();
        reject(new RpcBindError(endpoint, cause));
      };
      this.#server.once('error', failed);
      this.#server.listen({ host: endpoint.host, port: endpoint.port, exclusive: true }, () => {
        this.#server.off('error', failed);
        this.#server.on('error', (cause) => this.#host.log.note('ERR', 'agent.ipc', cause.message));
        const bound = this.#server.address();
        if (bound !== null && typeof bound === 'object') this.#local = { host: bound.address, port: bound.port };
        resolve(this);
      });
    });
  }

  close(): Promise<void> {
    this.#closing ??= new Promise((resolve) => {
      this.#unsubscribe();
      const grace = setTimeout(() => {
        for (const session of this.#sessions) session.destroy();
      }, CLOSE_GRACE_MS);
      this.#server.close(() => {
        clearTimeout(grace);
        resolve();
      });
      for (const session of this.#sessions) session.finish();
    });
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #onConnection(socket: Socket): void {
    const session = new Session(socket, this.#host);
    this.#sessions.add(session);
    this.#host.counts.onAccepted();
    this.#host.log.note(
      'DEBUG',
      'agent.ipc',
      `Accepted client: ${socket.remoteAddress ?? ''}:${socket.remotePort ?? 0}`,
    );
    socket.once('close', () => this.#sessions.delete(session));
  }
}
