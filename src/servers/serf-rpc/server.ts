/**
 * Implements the Serf agent RPC server, so that the `serf` CLI and other agent clients can be used with a node. It is
 * disabled by default. See serf-wire.md 20.
 */
import type { Socket } from 'node:net';
import { TcpListener } from '../../io/transport/tcp-listener.ts';
import type { AgentEventSource } from '../../model/gossip/agent-event.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { AgentFacts } from './agent-stats.ts';
import type { LogLines } from './log-lines.ts';
import { type ResolvedAddresses, RpcCounts, type RpcHost, type RpcStats } from './rpc-host.ts';
import { Session } from './session.ts';
import type { ReportFailure } from '../../model/node/contained-failures.ts';
import type { AdmitConnection } from '../../model/node/connection-budget.ts';

export interface SerfRpcOptions {
  readonly handle: NodeHandle;
  /** The listen address. Port 0 selects any free port. */
  readonly endpoint: Endpoint;
  /** Limits connections. Without it, all connections are accepted. */
  readonly admit?: AdmitConnection | undefined;
  /** The key that clients must send, or undefined if none is required. */
  readonly authKey: string | undefined;
  /** The source of events for streams. */
  readonly events: AgentEventSource;
  readonly facts: AgentFacts;
  /** The log that monitors read. The server also writes to it. */
  readonly log: LogLines;
  readonly reportFailure: ReportFailure;
  /** Resolves addresses to join. Never rejects. */
  readonly resolve: (addresses: readonly string[]) => Promise<ResolvedAddresses>;
  /** Called when a client sends `leave`. It starts a graceful stop of the node, which closes this server. */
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
/**
 * The first query number. It is large to avoid collisions with the node's other servers, whose query numbers start
 * at 1.
 */
const QUERIES_FROM = 2 ** 40;

/** Starts the RPC server. Rejects with `EndpointUnusableError` if the endpoint cannot be bound. */
export function createSerfRpcServer(options: SerfRpcOptions): Promise<SerfRpcServer> {
  return new RunningServer(options).listen(options.endpoint);
}

class RunningServer implements SerfRpcServer {
  readonly #listener: TcpListener;
  readonly #host: RpcHost;
  readonly #sessions: Set<Session> = new Set();
  readonly #unsubscribe: () => void;
  #nextQuery = QUERIES_FROM;
  #closing: Promise<void> | undefined;

  constructor(options: SerfRpcOptions) {
    const { handle, authKey, events, facts, log, resolve, leave, reportFailure } = options;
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
    const unsubscribeAgentEvents = events((event) => log.hear(event));
    const unsubscribe = handle.subscribe((event) => {
      log.logNodeEvent(event);
      // Finish the sessions immediately, because the process may exit before the server is closed.
      if (event.kind === 'stopped') for (const session of this.#sessions) session.finish();
    });
    this.#unsubscribe = () => {
      unsubscribeAgentEvents();
      unsubscribe();
    };
    this.#listener = new TcpListener({
      admit: options.admit,
      keepAlive: { keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS },
      bindError: { name: 'serf-rpc-addr', code: 'FUNK_SERF_RPC_BIND' },
      accept: (socket) => this.#onConnection(socket),
      onRefused: () => this.#host.counts.onCut('tooMany'),
      onAcceptError: (error) => log.note('ERR', 'agent.ipc', error.message),
    });
  }

  get local(): Endpoint {
    return this.#listener.local;
  }

  stats(): RpcStats {
    return this.#host.counts.reading(this.#sessions.size);
  }

  async listen(endpoint: Endpoint): Promise<SerfRpcServer> {
    try {
      await this.#listener.listen(endpoint);
    } catch (error) {
      this.#unsubscribe();
      throw error;
    }
    return this;
  }

  close(): Promise<void> {
    this.#closing ??= this.#stop();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #stop(): Promise<void> {
    this.#unsubscribe();
    const grace = setTimeout(() => {
      for (const session of this.#sessions) session.destroy();
    }, CLOSE_GRACE_MS);
    const connectionsEnded = this.#listener.close();
    for (const session of this.#sessions) session.finish();
    await connectionsEnded;
    clearTimeout(grace);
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
