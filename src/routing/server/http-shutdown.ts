/** Stops a routed HTTP server together with its node, in an order that fails no request. */
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { findHost } from '../../api/node-host.ts';
import { RouteError } from '../shared/route-error.ts';
import { InvalidArgumentError } from '../../base/arguments.ts';
import { settledWithin } from '../../io/with-timeout.ts';
import type { RoutedNode, ShardRouter } from './shard-router.ts';

export interface ShutDownOptions {
  /**
   * How long the server keeps serving before the node stops, in milliseconds. In that time, load balancers remove the
   * server, and clients close their idle connections to it. A shorter time can fail requests. Default: 10,000.
   */
  readonly drainMs?: number;
  /**
   * How long requests in progress may take to respond before the node stops, and to finish before their connections
   * are closed, in milliseconds. Default: 5,000.
   */
  readonly graceMs?: number;
}

interface StoppableNode extends RoutedNode {
  stop(): Promise<void>;
}

/**
 * A request fails if its client sends it on an idle connection just as the server closes that. Node.js keeps an idle
 * connection for 6 s, and Kubernetes takes a few seconds to remove a pod from its Service.
 */
const DRAIN_MS = 10_000;
const GRACE_MS = 5_000;
/** The time for a WebSocket's closing handshake, which its handler starts when the ownership ends. */
const UPGRADED_GRACE_MS = 500;
/** The time to connect to the next owners. A request that has been sent to them no longer needs the node. */
const PASS_ON_MS = 1_000;
const POLL_MS = 10;

export class HttpShutdown {
  readonly #router: ShardRouter;
  readonly #closeRouting: () => void;
  /** The latest response on each open connection. Any earlier one has been sent before it. */
  readonly #responses: Map<Duplex, ServerResponse> = new Map();
  readonly #upgraded: Set<Duplex> = new Set();
  readonly #shutdowns: Map<Server, Promise<void>> = new Map();
  #runningCount = 0;

  constructor(router: ShardRouter, closeRouting: () => void) {
    this.#router = router;
    this.#closeRouting = closeRouting;
  }

  get hasStarted(): boolean {
    return this.#shutdowns.size > 0;
  }

  onRequest({ socket }: IncomingMessage, response: ServerResponse): void {
    if (socket.destroyed) return;
    if (!this.#responses.has(socket)) socket.once('close', () => this.#responses.delete(socket));
    this.#responses.set(socket, response);
  }

  /** A server waits for upgraded connections, but has no method that closes them. */
  onUpgrade(socket: Duplex): void {
    if (socket.destroyed) return;
    this.#upgraded.add(socket);
    socket.once('close', () => this.#upgraded.delete(socket));
  }

  run(server: Server, options: ShutDownOptions): Promise<void> {
    const shutdown = this.#shutdowns.get(server) ?? this.#run(server, options);
    this.#shutdowns.set(server, shutdown);
    return shutdown;
  }

  async #run(server: Server, { drainMs = DRAIN_MS, graceMs = GRACE_MS }: ShutDownOptions): Promise<void> {
    const node = this.#router.node as StoppableNode;
    const parts = findHost(node)?.parts;
    if (parts === undefined)
      throw new InvalidArgumentError(
        'the router cannot stop its node: create it with the FunkNode itself, not only its handle',
      );
    this.#runningCount += 1;
    for (const part of parts) part.stopTakingWork?.();
    server.prependListener('request', (request, response) => {
      // If the router is mounted as middleware, it does not see every request.
      this.onRequest(request, response);
      response.setHeader('connection', 'close');
    });
    if (server.listening) await sleep(drainMs);
    // A release waits only for requests that have a shard, but the others may need entities and recipes too.
    await this.#awaitResponses(graceMs);
    // The other nodes forward requests to this one until the shards have moved. It must pass those on before its node
    // has stopped, because the sender cannot repeat a request that has a body.
    parts.add({ finishRequests: () => this.#awaitResponses(Math.min(graceMs, PASS_ON_MS)) });
    await node.stop();
    await this.#close(server, graceMs);
    this.#runningCount -= 1;
    if (this.#runningCount === 0) this.#closeRouting();
  }

  /** Waits for the requests that are in progress now. */
  #awaitResponses(limitMs: number): Promise<void> {
    const pending = [...this.#responses.values()].filter((one) => !hasResponded(one));
    return until(() => pending.every(hasResponded), limitMs);
  }

  async #close(server: Server, graceMs: number): Promise<void> {
    const closed = new Promise<void>((resolve) => server.close(() => resolve()));
    // A response that began before the shutdown leaves its connection open.
    const sweep = setInterval(() => server.closeIdleConnections(), POLL_MS);
    const dropping = until(() => this.#upgraded.size === 0, Math.min(graceMs, UPGRADED_GRACE_MS)).then(() => {
      for (const socket of this.#upgraded) socket.destroy();
    });
    const [isClosed] = await Promise.all([settledWithin(closed, graceMs), dropping]);
    clearInterval(sweep);
    if (isClosed) return;
    const count = [...this.#responses.values()].filter((one) => !one.writableEnded).length;
    const message = `cut off the responses that did not finish within graceMs (${graceMs}): ${count}`;
    if (count > 0) this.#router.failures.report(new RouteError('stopping', message), 'shutting down');
    server.closeAllConnections();
  }
}

function hasResponded(response: ServerResponse): boolean {
  return response.headersSent || response.req.socket.destroyed;
}

async function until(isDone: () => boolean, limitMs: number): Promise<void> {
  const deadline = performance.now() + limitMs;
  while (!isDone() && performance.now() < deadline) await sleep(POLL_MS);
}
