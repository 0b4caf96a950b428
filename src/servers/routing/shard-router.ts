/**
 * Finds the owner for each request of a service (`route-decision.ts`), and queues requests that have none yet. `grpc-routing.ts` and
 * `http-routing.ts` forward them.
 */
import { checkCall } from '../../base/arguments.ts';
import { checkArguments } from '../../api/checked-methods.ts';
import { backoffMs } from '../../base/backoff.ts';
import { formatEndpoint } from '../../model/endpoint.ts';
import type { LogIndex, ShardId } from '../../model/ids.ts';
import { ShardKeyError } from '../../model/shard-functions.ts';
import type { Ownership } from '../../model/shard-map.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { RequestQueue } from '../../api/routing/request-queue.ts';
import { HOPS_MAX, type RouteReason } from '../../api/routing/route-headers.ts';
import type { OwnerTls } from './owner-connections.ts';
import type { RequestTrace, TracedOwner, WaitCause } from '../../api/routing/request-trace.ts';
import { RouteCounts } from './route-counts.ts';
import { type Away, decideRoute, type RouteFacts, type RouteQuestion } from '../../api/routing/route-decision.ts';
import { RouteAbandonedError, RouteError } from '../../api/routing/route-error.ts';
import { RouteFailures } from './route-failures.ts';
import { RouteTable } from './route-table.ts';
import { ROUTER, ROUTER_ARGUMENTS } from './routing-arguments.ts';
import { ServedRequests } from './served-requests.ts';

/** A started node, such as a `FunkNode`. */
export interface RoutedNode {
  readonly handle: NodeHandle;
}

export interface ShardRouterOptions {
  /** The name under which owners publish the service's endpoint, such as `shop` for the tag `ep.shop`. */
  readonly service: string;
  /**
   * How long a request may wait for its shard to have a reachable owner, in milliseconds, unless its deadline is
   * earlier. Default: 5,000.
   */
  readonly waitMsMax?: number;
  /** The maximum number of waiting requests. Further ones are rejected. Default: 10,000. */
  readonly waitingMax?: number;
  /** The maximum memory of waiting requests, in bytes, as far as their size is known. Default: 64 MiB. */
  readonly waitingBytesMax?: number;
  /** The maximum number of routers that a request may pass through, including the first. Default: 3. */
  readonly hopsMax?: number;
  /** TLS settings for connections to owners. Default: no TLS. */
  readonly tls?: OwnerTls;
  /**
   * Called with each error that failed a request: one thrown by a shard function or handler, or by forwarding. Default: a process warning, at most
   * five a minute.
   */
  readonly onError?: (error: unknown, operation: string) => void;
}

/** This node serves the request. */
export interface Here {
  readonly kind: 'here';
  readonly ownership: Ownership;
  /** Call it when the request is done: the hand-over of a shard waits for it. */
  readonly end: () => void;
}

/** A request to route. */
export interface RouteAsk extends RouteQuestion {
  /** Label in metrics. */
  readonly method: string;
  readonly bytes: number;
  /** Monotonic milliseconds, by {@link ShardRouter.now}. */
  readonly until: number;
  readonly signal: AbortSignal;
  /** Is told of waits, and of the end here. */
  readonly trace?: RequestTrace | undefined;
}

/** The connection to an owner has failed. */
export class OwnerUnreachableError extends Error {
  readonly retryInMs: number;
  constructor(message: string, retryInMs: number, options?: ErrorOptions) {
    super(message, options);
    this.retryInMs = retryInMs;
  }
}

const WAIT_MS_MAX = 5_000;
const WAITING_MAX = 10_000;
const WAITING_BYTES_MAX = 64 * 1024 * 1024;

export class ShardRouter implements Disposable {
  static {
    checkArguments(ShardRouter, ROUTER_ARGUMENTS);
  }

  readonly service: string;
  readonly tls: OwnerTls | undefined;
  readonly counts: RouteCounts;
  readonly failures: RouteFailures;
  readonly #handle: NodeHandle;
  readonly #table: RouteTable;
  readonly #facts: RouteFacts;
  readonly #queue: RequestQueue;
  readonly #served: ServedRequests = new ServedRequests();
  readonly #goneListeners: Set<(address: string) => void> = new Set();
  readonly #waitMsMax: number;
  /** The node is stopping: requests that would wait are refused, and those for other owners still forwarded. */
  #isLeaving: boolean;
  #isOver = false;

  /** The node must have been started. @throws {NotRunningError} when it has not. */
  constructor(node: RoutedNode, options: ShardRouterOptions) {
    checkCall(ROUTER, node, options);
    const handle = node.handle;
    this.#handle = handle;
    this.service = options.service.replace(/^ep\./, '');
    this.tls = options.tls;
    this.#waitMsMax = options.waitMsMax ?? WAIT_MS_MAX;
    this.counts = new RouteCounts(this.service, (report) => handle.routed(report));
    this.failures = new RouteFailures(this.service, this.counts, options.onError);
    this.#queue = new RequestQueue({
      countMax: options.waitingMax ?? WAITING_MAX,
      bytesMax: options.waitingBytesMax ?? WAITING_BYTES_MAX,
    });
    this.#table = new RouteTable(handle, `ep.${this.service}`, {
      changed: () => this.#queue.retryAll(),
      gone: (address) => {
        for (const listener of this.#goneListeners) listener(address);
      },
      leaving: () => {
        this.#isLeaving = true;
        this.#queue.retryAll();
      },
      stopped: () => this.#end(),
    });
    this.#isLeaving = handle.view().state === 'Stopping';
    const table = this.#table;
    this.#facts = {
      self: handle.view().id,
      get map() {
        return table.map;
      },
      owns: (shard) => handle.owns(shard),
      endpointOf: (owner) => table.endpointOf(owner),
      hopsMax: options.hopsMax ?? HOPS_MAX,
    };
  }

  get self(): string {
    return this.#facts.self;
  }

  /** 0 before the first shard map. */
  get shardCount(): number {
    return this.#table.map?.shardCount ?? 0;
  }

  /** Requests that wait now. */
  get waiting(): number {
    return this.#queue.size;
  }

  /** Monotonic milliseconds. */
  now(): number {
    return this.#handle.now();
  }

  /** The time until which a request that arrives now may wait for an owner. */
  waitUntil(): number {
    return this.now() + this.#waitMsMax;
  }

  /**
   * Resolves when this node serves no request of these shards: `onRelease` hooks wait for it. Rejects with the reason of `signal`. Requests that
   * arrive meanwhile wait and go to the new owner.
   */
  whenIdle(
    shards: Iterable<ShardId>,
    options: {
      /** Aborts the call, which then rejects with the reason of the signal. */
      readonly signal?: AbortSignal;
    } = {},
  ): Promise<void> {
    return this.#served.whenIdle(shards, options.signal);
  }

  /** Resolves when this node may serve the request, or its owner is known. Rejects: RouteError, RouteAbandonedError. */
  async place(ask: RouteAsk): Promise<Here | Away> {
    for (;;) {
      if (this.#isOver) throw stopping();
      const decision = decideRoute(this.#facts, ask);
      switch (decision.kind) {
        case 'here': {
          const end = this.#served.begin(decision.ownership.shard);
          this.counts.onRouted(this.#facts.self, ask.method);
          ask.trace?.isHere({ ...decision.ownership, owner: this.self });
          return { kind: 'here', ownership: decision.ownership, end };
        }
        case 'away':
          return decision;
        case 'refuse': {
          const { cause } = decision.error;
          // A ShardKeyError is the expected result of a bad key; any other exception may be a bug.
          if (cause !== undefined && !(cause instanceof ShardKeyError))
            this.failures.report(cause, 'the shard function');
          throw decision.error;
        }
        case 'wait':
          if (this.#isLeaving) throw stopping();
          await this.#wait(ask, decision);
      }
    }
  }

  /**
   * Like `place`, and for another owner also connects: `reach` returns a connection or a promise of it, or throws {@link OwnerUnreachableError}.
   * While there is no connection, every change of the cluster starts a new attempt.
   */
  async bring<Link extends object>(
    ask: RouteAsk,
    reach: (away: Away) => Link | Promise<Link>,
  ): Promise<Here | (Away & { readonly link: Link })> {
    for (;;) {
      const placed = await this.place(ask);
      if (placed.kind === 'here') return placed;
      try {
        const link = reach(placed);
        if (!(link instanceof Promise)) return this.#onAway(ask, placed, link);
        await this.#wait(ask, { ...unreachable(placed), cause: 'connecting', attempt: link });
        // The next round checks whether it is connected, or the shard map has changed.
      } catch (error) {
        if (!(error instanceof OwnerUnreachableError)) throw error;
        await this.pause(ask, placed, error.retryInMs);
      }
    }
  }

  /** The owner does not answer, or refuses for `cause`: resolves when the cluster has changed, or after `ms`. Rejects as `place` does. */
  async pause(ask: RouteAsk, away: Away, ms: number, cause: WaitCause = 'unreachable'): Promise<void> {
    await this.#wait(ask, { ...unreachable(away), cause, atMostMs: ms });
  }

  /** Counts a forwarded request, for callers of `place`; `bring` does it itself. */
  onAway(ask: RouteAsk, away: Away): void {
    this.counts.onRouted(away.owner, ask.method);
  }

  /** Returns the function that ends it. */
  onEndpointGone(listener: (address: string) => void): () => void {
    this.#goneListeners.add(listener);
    return () => this.#goneListeners.delete(listener);
  }

  /** Refuses waiting requests and unsubscribes from the node. Nothing is routed any more. */
  close(): void {
    this.#end();
    this.#table[Symbol.dispose]();
    this.counts[Symbol.dispose]();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #onAway<Link>(ask: RouteAsk, away: Away, link: Link): Away & { readonly link: Link } {
    this.onAway(ask, away);
    return { ...away, link };
  }

  /** Until something changes, or `atMostMs` have passed, or `attempt` is settled. Rejects: RouteError, RouteAbandonedError. */
  async #wait(ask: RouteAsk, options: Wait): Promise<void> {
    const since = this.now();
    const awaited = this.#ownerOf(options.shard);
    ask.trace?.waits(options.cause ?? options.reason, awaited);
    this.counts.onWaiting(1);
    try {
      await this.#inQueue(ask, options, awaited.owner);
      if (this.#isOver) throw stopping();
    } finally {
      this.counts.onWaiting(-1);
      this.counts.onWaited(this.now() - since, awaited.owner);
    }
  }

  #ownerOf(shard: ShardId | undefined): TracedOwner {
    const map = this.#table.map;
    if (map === undefined || shard === undefined) return {};
    return { shard, owner: map.owners[map.ownerOf[shard] as number]?.node, epoch: map.epochs[shard] };
  }

  #inQueue(
    { until, signal, bytes }: RouteAsk,
    { reason, message, attempt, atMostMs }: Wait,
    destination: string | undefined,
  ): Promise<void> {
    const leftMs = until - this.now();
    return new Promise((resolve, reject) => {
      if (signal.aborted) return reject(abandoned());
      if (this.#isOver) return reject(stopping());
      if (leftMs <= 0) return reject(new RouteError(reason, message, { destination }));
      const isLast = atMostMs === undefined || leftMs <= atMostMs;
      const settle = (error?: Error): void => {
        remove?.();
        signal.removeEventListener('abort', onAbort);
        if (error === undefined) resolve();
        else reject(error);
      };
      const onAbort = (): void => settle(abandoned());
      const remove = this.#queue.add(
        isLast ? leftMs : atMostMs,
        (isLate) => settle(isLate && isLast ? new RouteError(reason, message, { destination }) : undefined),
        bytes,
      );
      if (remove === undefined)
        return reject(
          new RouteError('queue-full', `${this.#queue.size} requests are already waiting`, { destination }),
        );
      signal.addEventListener('abort', onAbort, { once: true });
      attempt?.then(
        () => settle(),
        () => settle(),
      );
    });
  }

  #end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#queue.retryAll();
  }
}

interface Wait {
  /** For the error when the time of the request is over. */
  readonly reason: RouteReason;
  readonly message: string;
  readonly shard: ShardId | undefined;
  /** For traces, where it is not the reason above. */
  readonly cause?: WaitCause;
  readonly attempt?: Promise<unknown>;
  readonly atMostMs?: number;
}

function abandoned(): RouteAbandonedError {
  return new RouteAbandonedError('the caller cancelled the request');
}

/** The request after an owner refused it by shard map `map`: this node needs to know that map before it sends the request on. */
export function repeated(ask: RouteAsk, map: LogIndex | undefined): RouteAsk {
  return { ...ask, map: Math.max(ask.map ?? 0, map ?? 0) as LogIndex };
}

/** The pause before a request is sent again, unless something changes earlier: 10 ms, doubled each time, at most 500 ms. */
export function repeatPauseMs(repeats: number): number {
  return backoffMs(repeats, 10, 500);
}

function stopping(): RouteError {
  return new RouteError('stopping', 'this node is stopping');
}

function unreachable(away: Away): Pick<Wait, 'reason' | 'message' | 'shard'> {
  return {
    shard: away.shard,
    reason: 'unreachable',
    message: `cannot connect to ${away.owner} at ${formatEndpoint(away.endpoint)}`,
  };
}
