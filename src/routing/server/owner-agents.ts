/**
 * Manages keep-alive HTTP/1.1 connections to shard owners. Each endpoint has one pool, which is closed when the
 * endpoint is no longer published.
 */
import { Agent as PlainAgent, type IncomingMessage } from 'node:http';
import { Agent as TlsAgent, type RequestOptions } from 'node:https';
import type { Socket } from 'node:net';
import { HandshakeTimeouts } from '../../io/handshake-timeouts.ts';
import { SERVER_IDLE_MS_MIN } from '../../io/next-poll.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { LostConnections } from './lost-connections.ts';
import { RouteError } from '../shared/route-error.ts';
import type { ShardRouter } from './shard-router.ts';
import { closeWhenStalled } from './withdrawn-connection.ts';

/**
 * The idle timeout. It is shorter than the 5 s after which Node.js servers close an idle connection, so that a request
 * is not sent on a connection that is being closed.
 */
const IDLE_MS = 2_000;

/** The latest request on a connection. */
interface Use {
  readonly sentAt: number;
  freedAt: number | undefined;
  /** The response in progress. */
  response: IncomingMessage | undefined;
}

/**
 * An agent that ignores the server name when choosing a pool. The name comes from the caller's `Host` header, so
 * callers could otherwise create any number of pools.
 */
class SharedTlsAgent extends TlsAgent {
  override getName(options: RequestOptions = {}): string {
    return super.getName({ ...options, servername: '' });
  }
}

export class OwnerAgents implements Disposable {
  readonly handshakes: HandshakeTimeouts = new HandshakeTimeouts();
  readonly #lost: LostConnections = new LostConnections();
  readonly #uses: WeakMap<Socket, Use> = new WeakMap();
  readonly #router: ShardRouter;
  readonly #agents: Map<string, PlainAgent> = new Map();
  readonly #leaving: Set<PlainAgent> = new Set();
  readonly #forwarded: Map<string, number> = new Map();
  readonly #forwardedMax: number;
  readonly #unsubscribe: () => void;

  /** `forwardedMax` is the maximum number of concurrent requests and tunnels to one owner. */
  constructor(router: ShardRouter, forwardedMax: number) {
    this.#forwardedMax = forwardedMax;
    this.#router = router;
    this.#unsubscribe = router.onOwnerGone((address, hasFailed) => this.#onGone(address, hasFailed));
  }

  /** The number of open connections, both active and idle. */
  get open(): number {
    return [...this.#agents.values(), ...this.#leaving].reduce(
      (sum, { sockets, freeSockets }) => sum + countOf(sockets) + countOf(freeSockets),
      0,
    );
  }

  /**
   * Reserves a slot for a request to an owner. Returns a function that releases the slot, which must be called exactly
   * once.
   *
   * @throws {RouteError} if too many requests are being forwarded to the owner.
   */
  reserve(owner: string): () => void {
    const count = this.#forwarded.get(owner) ?? 0;
    if (count >= this.#forwardedMax) {
      const message = `${count} requests are already being forwarded to ${owner} (forwardedMax)`;
      throw new RouteError('queue-full', message, { destination: owner });
    }
    this.#forwarded.set(owner, count + 1);
    return () => {
      const left = (this.#forwarded.get(owner) ?? 0) - 1;
      if (left > 0) this.#forwarded.set(owner, left);
      else this.#forwarded.delete(owner);
    };
  }

  agentOf(endpoint: Endpoint): PlainAgent {
    const address = formatEndpoint(endpoint);
    const held = this.#agents.get(address);
    if (held !== undefined) {
      this.#closeExpired(held);
      return held;
    }
    const { tls } = this.#router;
    // `maxSockets` is not set, because the agent would queue requests without a limit or timeout. `reserve` rejects
    // them instead.
    const options = { keepAlive: true, timeout: IDLE_MS };
    // The TLS settings are passed with each request, because settings on the agent would take precedence over renewed
    // ones.
    const agent = tls === undefined ? new PlainAgent(options) : new SharedTlsAgent(options);
    agent.on('free', (socket: Socket) => this.#onFree(socket));
    this.#agents.set(address, agent);
    return agent;
  }

  /**
   * Returns whether the owner may have closed a pooled connection without this process having noticed yet. After a
   * stall, even a response that has just been read can be old.
   */
  mayBeClosed(socket: Socket): boolean {
    const use = this.#uses.get(socket);
    return use !== undefined && performance.now() - use.sentAt > SERVER_IDLE_MS_MIN;
  }

  onSending(socket: Socket): void {
    this.#lost.watch(socket);
    this.#uses.set(socket, { sentAt: performance.now(), freedAt: undefined, response: undefined });
  }

  onResponse(response: IncomingMessage): void {
    const use = this.#uses.get(response.socket);
    if (use !== undefined) use.response = response;
  }

  [Symbol.dispose](): void {
    this.#unsubscribe();
    for (const agent of [...this.#agents.values(), ...this.#leaving]) agent.destroy();
    this.#agents.clear();
    this.#leaving.clear();
  }

  #onFree(socket: Socket): void {
    const use = this.#uses.get(socket);
    if (use === undefined) return;
    use.freedAt = performance.now();
    use.response = undefined;
  }

  /** Applies the idle timeout, because a request can come before the agent's own timers after a stall. */
  #closeExpired(agent: PlainAgent): void {
    const now = performance.now();
    for (const oldestFirst of Object.values(agent.freeSockets)) {
      for (const socket of oldestFirst ?? []) {
        if (now - (this.#uses.get(socket)?.freedAt ?? now) < IDLE_MS) break;
        socket.destroy();
      }
    }
  }

  #onGone(address: string, hasFailed: () => boolean): void {
    const agent = this.#agents.get(address);
    if (agent === undefined) return;
    this.#agents.delete(address);
    // Close idle connections now. Active ones are closed when their response completes.
    agent.maxFreeSockets = 0;
    for (const socket of Object.values(agent.freeSockets).flat()) socket?.destroy();
    const open = new Set(
      Object.values(agent.sockets)
        .flatMap((list) => list ?? [])
        .filter(({ destroyed }) => !destroyed),
    );
    if (open.size > 0) this.#leaving.add(agent);
    for (const socket of open) {
      socket.once('close', () => {
        open.delete(socket);
        if (open.size === 0) this.#leaving.delete(agent);
      });
      this.#closeWhenStalled(socket, address, hasFailed);
    }
  }

  #closeWhenStalled(socket: Socket, address: string, hasFailed: () => boolean): void {
    const response = (): IncomingMessage | undefined => this.#uses.get(socket)?.response;
    closeWhenStalled({
      isOpen: () => !socket.destroyed,
      willFinish: () => !hasFailed() && !isEventStream(response()),
      progress: () => (isEventStream(response()) ? 0 : socket.bytesRead),
      isPaused: () => !isEventStream(response()) && (response()?.readableLength ?? 0) > 0,
      close: () => {
        if (this.#uses.has(socket)) this.#router.failures.afterWithdrawal(address);
        socket.destroy();
      },
    });
  }
}

function isEventStream(response: IncomingMessage | undefined): boolean {
  return /^text\/event-stream/i.test(response?.headers['content-type'] ?? '');
}

function countOf(sockets: NodeJS.ReadOnlyDict<readonly unknown[]>): number {
  return Object.values(sockets).reduce((sum, list) => sum + (list?.length ?? 0), 0);
}
