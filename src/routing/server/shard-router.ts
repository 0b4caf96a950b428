/**
 * Finds the owner for each request to a service (`route-decision.ts`), and queues requests whose shard does not have an
 * owner yet. `grpc-routing.ts` and `http-routing.ts` do the forwarding.
 */
import type { SecureContextOptions } from 'node:tls';
import { optionFields } from '../../io/option-fields.ts';
import { clusterTls } from '../../io/tls/secure-options.ts';
import {
  anything,
  type ArgumentChecks,
  callback,
  type Check,
  checkCall,
  either,
  fields,
  finiteMilliseconds,
  InvalidArgumentError,
  isObject,
  kind,
  optional,
  signal,
  text,
} from '../../base/arguments.ts';
import { checkArguments, type MethodChecks } from '../../api/checked-methods.ts';
import { backoffMs } from '../../base/backoff.ts';
import { formatEndpoint } from '../../model/endpoint.ts';
import type { LogIndex, ShardId } from '../../model/ids.ts';
import { ShardKeyError } from '../../model/shards/shard-functions.ts';
import type { Ownership } from '../../model/shards/shard-map.ts';
import { LoadCounter } from '../../api/load-counter.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { findHost } from '../../api/node-host.ts';
import { RequestQueue } from '../shared/request-queue.ts';
import { HOPS_MAX, type RouteReason } from '../shared/route-headers.ts';
import { OverdueRequests } from './overdue-requests.ts';
import type { OwnerTls } from './owner-connections.ts';
import type { RequestTrace, TracedOwner, WaitCause } from '../shared/request-trace.ts';
import { RouteCounts } from './route-counts.ts';
import { type Away, decideRoute, type RouteFacts, type RouteInput } from '../shared/route-decision.ts';
import { RouteAbandonedError, RouteError } from '../shared/route-error.ts';
import { RouteTable } from './route-table.ts';
import { setServerContext, type TlsServer } from './server-certificates.ts';
import { ServedRequests } from './served-requests.ts';
import { applicationErrorReporter } from '../../api/application-errors.ts';
import { guardListener } from '../../api/guarded-calls.ts';
import { checkedShardOf, count, number, signalOptions } from '../../api/shared-checks.ts';
import { contained, type ReportFailure } from '../../model/node/contained-failures.ts';
import type { ShardKey, ShardNumbering } from '../../model/shards/shard-hash.ts';
import { NO_MAP_YET } from '../../model/text/no-map-text.ts';

/** A `FunkNode`, or an object with a running node's handle. */
export interface RoutedNode {
  readonly handle: NodeHandle;
}

export interface ShardRouterOptions {
  /** The name under which owners publish the service's endpoint, such as `shop` for the tag `ep.shop`. */
  readonly service: string;
  /**
   * How long a request may wait for its shard to have a reachable owner, in milliseconds. A request's own deadline
   * takes precedence if it is earlier. Default: 8,000, or 5,000 in a test cluster.
   */
  readonly waitMsMax?: number;
  /** The maximum number of waiting requests. Additional requests are rejected. Default: 10,000. */
  readonly waitingMax?: number;
  /**
   * The maximum total size of waiting requests, in bytes. Only requests whose size is known are counted. Default: 64
   * MiB.
   */
  readonly waitingBytesMax?: number;
  /** The maximum number of routers that a request may pass through, including the first. Default: 3. */
  readonly hopsMax?: number;
  /** TLS settings for connections to owners. Default: no TLS. */
  readonly tls?: OwnerTls;
  /**
   * Called with each error that fails a request, whether it comes from a shard function, a handler or forwarding, and
   * for each request that is closed so that a release can finish. By default, errors are emitted as process warnings,
   * at most five per minute.
   */
  readonly onError?: (error: unknown, operation: string) => void;
}

/** Indicates that this node serves the request. */
export interface Here {
  readonly kind: 'here';
  readonly ownership: Ownership;
  /** Call this when the request is done. A handover of the shard waits until then. */
  readonly end: () => void;
  /** Call this if the request turns into a stream. A handover then waits for it only through `whenIdle`. */
  readonly endHold: () => void;
  /**
   * Sets the function that closes the request if a release cannot wait for it any longer. The next call to `end`
   * removes that function.
   */
  readonly onOverdue: (close: () => void) => void;
}

/** A request to route. */
export interface RoutingRequest extends RouteInput {
  /** The request's label in metrics. */
  readonly method: string;
  readonly bytes: number;
  /** The deadline for waiting, in milliseconds on the same monotonic clock as {@link ShardRouter.now}. */
  readonly until: number;
  readonly signal: AbortSignal;
  /** The trace that records how long the request waits, and whether it is served locally. */
  readonly trace?: RequestTrace | undefined;
}

/** Indicates that the connection to an owner has failed. */
export class OwnerUnreachableError extends Error {
  readonly retryInMs: number;
  constructor(message: string, retryInMs: number, options?: ErrorOptions) {
    super(message, options);
    this.retryInMs = retryInMs;
  }
}

/** The parts of a router that exist once its node has started. */
interface Attachment {
  readonly handle: NodeHandle;
  readonly table: RouteTable;
  readonly facts: RouteFacts;
  readonly load: LoadCounter;
  readonly overdue: OverdueRequests;
}

/** This leaves the next owner about 4 s to load a shard, even if the leader has failed together with its owner. */
const WAIT_MS_MAX = 8_000;
/** A test cluster fails over sooner. */
const TEST_WAIT_MS_MAX = 5_000;
/**
 * How often a request for one of this node's own shards is checked again. `owns` reads the clock, so a lease can lapse
 * and be renewed between two turns of the node's loop, which then emits no event.
 */
const RECHECK_MS = 250;
const WAITING_MAX = 10_000;
const WAITING_BYTES_MAX = 64 * 1024 * 1024;

const SHARDS: Check = kind(
  'shard numbers in an array or a Set',
  (value) => typeof value === 'object' && value !== null && Symbol.iterator in value,
);

const REQUEST: Check = fields({ shardOf: callback, method: text, bytes: count, until: number, signal });

const AWAY: Check = fields({ owner: text, endpoint: fields({ host: text, port: count }) });

const TLS_SERVER: Check = kind(
  'a Node.js server or gRPC ServerCredentials',
  (value) => isObject(value) && ['setSecureContext', 'listen', '_isSecure'].some((method) => method in value),
);

/** Argument checks for the `ShardRouter` constructor. */
const ROUTER: ArgumentChecks = {
  node: either(
    'a FunkNode',
    [(node) => findHost(node) !== undefined, anything],
    [isObject, fields({ handle: fields({}) })],
  ),
  options: optionFields(
    {
      service: text,
      waitMsMax: optional(finiteMilliseconds),
      waitingMax: optional(count),
      waitingBytesMax: optional(count),
      hopsMax: optional(count),
      onError: optional(callback),
    },
    ['tls'],
  ),
};

const ROUTER_ARGUMENTS: MethodChecks<ShardRouter> = {
  rejecting: {
    whenIdle: { shards: SHARDS, options: signalOptions },
    place: { ask: REQUEST },
    bring: { ask: REQUEST, reach: callback },
    pause: { ask: REQUEST, away: AWAY, ms: finiteMilliseconds },
  },
  throwing: {
    shardOf: 'inside',
    isStillAway: { ask: REQUEST, away: AWAY },
    onAway: { ask: fields({ method: text }), away: AWAY },
    keepCertificateCurrent: { server: TLS_SERVER, options: optional(fields({})) },
    onOwnerGone: { listener: callback },
    onEndpointGone: { listener: callback },
  },
};

/**
 * Finds the owner for each request to a service. Pass it to `HttpRouting` or `GrpcRouting`, which forward the requests.
 */
export class ShardRouter implements Disposable {
  static {
    checkArguments(ShardRouter, ROUTER_ARGUMENTS);
  }

  readonly service: string;
  readonly tls: OwnerTls | undefined;
  readonly counts: RouteCounts;
  readonly failures: RouteFailures;
  readonly #node: RoutedNode;
  readonly #certificateSubscriptions: (() => void)[] = [];
  #attachment: Attachment | undefined;
  readonly #queue: RequestQueue;
  readonly #served: ServedRequests = new ServedRequests();
  readonly #goneListeners: Map<unknown, (address: string, hasFailed: () => boolean) => void> = new Map();
  readonly #waitMsMax: number | undefined;
  /**
   * Whether the node is stopping. Requests that would have to wait are then rejected, but requests for other owners are
   * still forwarded.
   */
  #isLeaving = false;
  #isOver = false;
  #hasReachedOwner = false;

  /** Creates a router. If the node has not started yet, requests for shards are rejected until it has. */
  constructor(node: RoutedNode, options: ShardRouterOptions) {
    checkCall(ROUTER, node, options);
    this.#node = node;
    this.service = options.service.replace(/^ep\./, '');
    this.tls = options.tls;
    this.#waitMsMax = options.waitMsMax;
    this.counts = new RouteCounts(this.service, (report) => this.#attachment?.handle.routed(report));
    this.failures = new RouteFailures(this.service, this.counts, options.onError, (reason) =>
      this.#findTlsMismatch(reason),
    );
    this.#queue = new RequestQueue({
      countMax: options.waitingMax ?? WAITING_MAX,
      bytesMax: options.waitingBytesMax ?? WAITING_BYTES_MAX,
    });
    this.#whenStarted(() => {
      if (!this.#isOver) this.#attachment = this.#attach(node.handle, options.hopsMax ?? HOPS_MAX);
    });
  }

  /** An object that only has a handle belongs to a running node. */
  #whenStarted(listener: () => void): void {
    const host = findHost(this.#node);
    if (host === undefined) listener();
    else host.whenStarted(listener);
  }

  #attach(handle: NodeHandle, hopsMax: number): Attachment {
    const overdue = new OverdueRequests(handle, (shard) => this.#served.isAwaited(shard));
    const table = new RouteTable(handle, `ep.${this.service}`, {
      changed: () => this.#queue.retryAll(),
      gone: (address, hasFailed) => {
        for (const listener of this.#goneListeners.values()) listener(address, hasFailed);
      },
      releasing: (release) => overdue.onReleasing(release),
      leaving: () => {
        this.#isLeaving = true;
        this.#queue.retryAll();
      },
      stopped: () => {
        overdue.onStopped(this.service);
        this.#end();
      },
    });
    this.#isLeaving = handle.view().state === 'Stopping';
    const facts: RouteFacts = {
      self: handle.view().id,
      get map() {
        return table.map;
      },
      get noMapReason() {
        return table.noMapReason;
      },
      owns: (shard) => handle.owns(shard),
      endpointOf: (owner) => table.endpointOf(owner),
      hopsMax,
    };
    this.counts.onOpened();
    return { handle, table, facts, overdue, load: new LoadCounter(handle) };
  }

  /** @internal */
  get node(): RoutedNode {
    return this.#node;
  }

  /** The node's ID, or an empty string until it has started. */
  get self(): string {
    return this.#attachment?.facts.self ?? '';
  }

  get #table(): RouteTable | undefined {
    return this.#attachment?.table;
  }

  /** The number of shards, or 0 if there is no shard map yet. */
  get shardCount(): number {
    return this.#table?.map?.shardCount ?? 0;
  }

  /**
   * Returns a key's shard, using the cluster's hash and the map that this router routes by. Call it in your shard
   * functions. A request that arrives before there is a map waits for one.
   * @throws {ShardKeyError} if the key is not a string, bytes or a non-negative integer.
   * @throws {NoShardMapError} while `shardCount` is 0.
   */
  shardOf(key: ShardKey, of?: ShardNumbering): ShardId {
    return checkedShardOf(this.#table?.map, key, of, () => this.#table?.noMapReason ?? NO_MAP_YET);
  }

  /** The number of requests that are currently waiting. */
  get waiting(): number {
    return this.#queue.size;
  }

  /** Returns the monotonic time in milliseconds, or 0 until the node has started. */
  now(): number {
    return this.#attachment?.handle.now() ?? 0;
  }

  /** Returns the deadline for finding an owner, for a request that arrives now. */
  waitUntil(): number {
    const defaultMs = this.#attachment?.handle.timers === undefined ? WAIT_MS_MAX : TEST_WAIT_MS_MAX;
    return this.now() + (this.#waitMsMax ?? defaultMs);
  }

  /**
   * Resolves once this node has finished serving all requests for these shards. Await it in `onRelease` hooks. Requests
   * that arrive in the meantime are queued and sent to the new owner, and those that would outlast the release are
   * closed. If `signal` is aborted, it rejects with the abort reason.
   */
  whenIdle(
    shards: Iterable<ShardId>,
    options: {
      /** Aborts the call, which then rejects with the signal's reason. */
      readonly signal?: AbortSignal;
    } = {},
  ): Promise<void> {
    // During a resize, the hook may pass numbers of the new set, which has no requests. Its namesakes are still served.
    const isResizing = this.#table?.map?.nextShardCount !== undefined;
    const isReleased = (shard: ShardId): boolean => this.#attachment?.handle.owns(shard) === undefined;
    const released = isResizing ? [...shards].filter(isReleased) : shards;
    return this.#served.whenIdle(released, options.signal);
  }

  /**
   * Gives a server the node's certificate and the cluster's CAs, now and after every renewal, until the router is closed.
   * For a grpc-js server, pass its `ServerCredentials`. It does nothing if the cluster is not secured.
   *
   * An update resets the options of the server's TLS context, so repeat your own, such as `ca` or `ciphers`, in `options`.
   */
  keepCertificateCurrent(server: TlsServer, options: SecureContextOptions = {}): void {
    if (findHost(this.#node) === undefined)
      throw new InvalidArgumentError(
        'the router has no certificate: create it with the FunkNode itself, not only its handle',
      );
    this.#whenStarted(() => this.#followCertificate(server, options));
  }

  #followCertificate(server: TlsServer, options: SecureContextOptions): void {
    const identity = findHost(this.#node)?.tlsIdentity();
    if (identity === undefined || this.#isOver) return;
    let applied: unknown;
    const update = (): void => {
      const { material } = identity;
      if (material !== applied) setServerContext(server, { ...clusterTls(material), ...options });
      applied = material;
    };
    update();
    const report: ReportFailure = (error, operation) => this.failures.report(error, operation);
    this.#certificateSubscriptions.push(identity.onChange(contained(report, 'updating a certificate', update)));
  }

  /**
   * Determines where to serve a request. Resolves once this node can serve it, or another node is known to be the
   * owner. Rejects with `RouteError` or `RouteAbandonedError`.
   */
  async place(ask: RoutingRequest): Promise<Here | Away> {
    const attachment = this.#attachment;
    for (;;) {
      if (this.#isOver) throw stopping();
      if (attachment === undefined) throw new RouteError('no-owner', 'this node has not been started');
      const decision = decideRoute(attachment.facts, ask);
      switch (decision.kind) {
        case 'here':
          this.counts.onRouted(this.self, ask.method);
          attachment.load.add(decision.ownership.shard, 1);
          ask.trace?.recordServedLocally({ ...decision.ownership, owner: this.self });
          return this.#serve(decision.ownership, attachment.overdue);
        case 'away':
          return decision;
        case 'refuse': {
          const { cause } = decision.error;
          // A `ShardKeyError` is the expected result of a bad key, but any other exception may be a bug.
          if (cause !== undefined && !(cause instanceof ShardKeyError))
            this.failures.report(cause, 'the shard function');
          throw decision.error;
        }
        case 'wait':
          if (this.#isLeaving) throw stopping();
          await this.#wait(ask, decision.reason === 'moving' ? { ...decision, atMostMs: RECHECK_MS } : decision);
      }
    }
  }

  /**
   * Works like `place`, but also connects to the owner if it is another node. `reach` returns a connection or a promise
   * for one, or throws {@link OwnerUnreachableError}. Until a connection is established, every cluster change triggers
   * a new attempt.
   */
  async bring<Link extends object>(
    ask: RoutingRequest,
    reach: (away: Away) => Link | Promise<Link>,
  ): Promise<Here | (Away & { readonly link: Link })> {
    for (;;) {
      const placed = await this.place(ask);
      if (placed.kind === 'here') return placed;
      try {
        const link = reach(placed);
        if (!(link instanceof Promise)) return this.#onAway(ask, placed, link);
        await this.#wait(ask, { ...unreachable(placed), cause: 'connecting', attempt: link });
        // The next iteration checks whether the connection is ready or the shard map has changed.
      } catch (error) {
        if (!(error instanceof OwnerUnreachableError)) throw error;
        await this.pause(ask, placed, error.retryInMs);
      }
    }
  }

  /**
   * Waits before a retry, after the owner has failed to respond or has rejected the request. `cause` gives the reason.
   * Resolves when the cluster changes or after `ms` milliseconds, and rejects with the same errors as `place`.
   */
  async pause(ask: RoutingRequest, away: Away, ms: number, cause: WaitCause = 'unreachable'): Promise<void> {
    await this.#wait(ask, { ...unreachable(away), cause, atMostMs: ms });
  }

  /**
   * Returns whether a request has time left to wait, and would still be forwarded to the same endpoint.
   * @internal
   */
  isStillAway(ask: RoutingRequest, away: Away): boolean {
    if (this.#isOver || this.#attachment === undefined || this.now() >= ask.until) return false;
    const decision = decideRoute(this.#attachment.facts, ask);
    return decision.kind === 'away' && formatEndpoint(decision.endpoint) === formatEndpoint(away.endpoint);
  }

  /** Counts a forwarded request. `bring` calls this automatically, but callers of `place` must call it themselves. */
  onAway(ask: RoutingRequest, away: Away): void {
    this.#hasReachedOwner = true;
    this.counts.onRouted(away.owner, ask.method);
  }

  /** Calls `listener` when an endpoint is no longer published. Returns a function that unsubscribes. */
  onEndpointGone(listener: (address: string) => void): () => void {
    const guarded = guardListener('onEndpointGone', listener);
    this.#goneListeners.set(listener, (address) => guarded(address));
    return () => this.#goneListeners.delete(listener);
  }

  /**
   * Works like `onEndpointGone`, and also reports whether gossip has declared the owner failed.
   * @internal
   */
  onOwnerGone(listener: (address: string, hasFailed: () => boolean) => void): () => void {
    this.#goneListeners.set(listener, guardListener('onEndpointGone', listener));
    return () => this.#goneListeners.delete(listener);
  }

  /** Rejects all waiting requests and unsubscribes from the node. No requests are routed afterward. */
  close(): void {
    this.#end();
    this.#table?.[Symbol.dispose]();
    this.counts[Symbol.dispose]();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #serve(ownership: Ownership, overdue: OverdueRequests): Here {
    const endRequest = this.#served.begin(ownership.shard);
    const releaseHold = ownership.hold();
    let isHeld = true;
    let hasEnded = false;
    let unwatch: (() => void) | undefined;
    const endHold = (): void => {
      isHeld = false;
      releaseHold();
    };
    const end = (): void => {
      hasEnded = true;
      unwatch?.();
      endHold();
      endRequest();
    };
    const onOverdue = (listener: () => void): void => {
      const close = contained(
        (error, operation) => this.failures.report(error, operation),
        'closing a request',
        listener,
      );
      unwatch?.();
      unwatch = overdue.watch({ ownership, isStream: () => !isHeld, isCounted: !hasEnded, close });
    };
    return { kind: 'here', ownership, end, endHold, onOverdue };
  }

  #onAway<Link>(routingRequest: RoutingRequest, away: Away, link: Link): Away & { readonly link: Link } {
    this.onAway(routingRequest, away);
    return { ...away, link };
  }

  /**
   * Waits until something changes, `atMostMs` has elapsed, or `attempt` settles. Rejects with `RouteError` or
   * `RouteAbandonedError`.
   */
  async #wait(routingRequest: RoutingRequest, options: Wait): Promise<void> {
    const since = this.now();
    const awaited = this.#ownerOf(options.shard);
    routingRequest.trace?.waits(options.cause ?? options.reason, awaited);
    this.counts.onWaiting(1);
    try {
      await this.#inQueue(routingRequest, options, awaited.owner);
      if (this.#isOver) throw stopping();
    } finally {
      this.counts.onWaiting(-1);
      this.counts.onWaited(this.now() - since, awaited.owner);
    }
  }

  #ownerOf(shard: ShardId | undefined): TracedOwner {
    const map = this.#table?.map;
    if (map === undefined || shard === undefined) return {};
    return { shard, owner: map.owners[map.ownerOf[shard] as number]?.node, epoch: map.epochs[shard] };
  }

  #inQueue({ until, signal, bytes }: RoutingRequest, wait: Wait, destination: string | undefined): Promise<void> {
    const { attempt, atMostMs } = wait;
    const leftMs = until - this.now();
    return new Promise((resolve, reject) => {
      if (signal.aborted) return reject(abandoned());
      if (this.#isOver) return reject(stopping());
      if (leftMs <= 0) return reject(this.#timedOut(wait, destination));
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
        (isLate) => settle(isLate && isLast ? this.#timedOut(wait, destination) : undefined),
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

  /** Without a leader, no shard is served or reassigned, so that is the cause of whatever the request waited for. */
  #timedOut({ reason, message, shard }: Wait, destination: string | undefined): RouteError {
    if (shard === undefined || this.#table?.hasLeader !== false)
      return new RouteError(reason, message, { destination });
    const cause = `${this.self} has no leader: the cluster has lost its quorum, or this node is cut off from it`;
    return new RouteError('no-owner', `shard ${shard} is not served, because ${cause}`, { destination });
  }

  /**
   * A router that disagrees with the owners' servers about TLS sees only closed connections. A secured cluster may run
   * a plaintext service, so the mismatch is suspected only until an owner has responded.
   */
  #findTlsMismatch(reason: RouteReason): string | undefined {
    if (this.#hasReachedOwner || !('tls' in this.#node)) return undefined;
    const isSecured = this.#node.tls !== undefined;
    const isConnectionFailure = reason === 'broken' || reason === 'unreachable';
    if (isSecured && this.tls === undefined && isConnectionFailure)
      return "the cluster is secured, but the router has no tls option: if the service's servers use TLS, set tls: () => node.tls ?? {}";
    if (!isSecured && this.tls !== undefined && reason === 'unreachable')
      return "the router has a tls option, but the cluster is not secured: remove it unless the service's servers have their own certificates";
    return undefined;
  }

  #end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    for (const unsubscribe of this.#certificateSubscriptions.splice(0)) unsubscribe();
    this.#queue.retryAll();
  }
}

interface Wait {
  /** The reason to report if the request times out. */
  readonly reason: RouteReason;
  readonly message: string;
  readonly shard: ShardId | undefined;
  /** The cause to record in traces, if it differs from `reason`. */
  readonly cause?: WaitCause;
  readonly attempt?: Promise<unknown>;
  readonly atMostMs?: number;
}

function abandoned(): RouteAbandonedError {
  return new RouteAbandonedError('the caller cancelled the request');
}

/**
 * Prepares a request for a retry after an owner rejected it. `map` is the owner's shard map version, which this node
 * must catch up to before it forwards the request again.
 */
export function forRetry(routingRequest: RoutingRequest, map: LogIndex | undefined): RoutingRequest {
  return { ...routingRequest, map: Math.max(routingRequest.map ?? 0, map ?? 0) as LogIndex };
}

/**
 * Returns the back-off before a retry, which starts at 10 ms and doubles up to 500 ms. A cluster change triggers the
 * retry sooner.
 */
export function retryBackoffMs(repeats: number): number {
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

/**
 * Handles errors that a router catches while processing a request. Only that request fails, and the error is passed to
 * `onError` or emitted as a process warning. Reports and counts routing errors. Its methods never throw, even if
 * `onError` does.
 */
class RouteFailures {
  readonly #counts: RouteCounts;
  readonly #onError: ReportFailure;
  readonly #findMistake: (reason: RouteReason) => string | undefined;

  /** `findMistake` returns the mistake in the router's options that probably explains a failure, if there is one. */
  constructor(
    service: string,
    counts: RouteCounts,
    onError: ReportFailure | undefined,
    findMistake: (reason: RouteReason) => string | undefined,
  ) {
    this.#findMistake = findMistake;
    this.#counts = counts;
    this.#onError = applicationErrorReporter(`router of ${service}`, onError);
  }

  /** Reports an error. `operation` describes what failed, such as `the shard function`. */
  report(error: unknown, operation: string): void {
    this.#onError(error, operation);
  }

  /**
   * Reports and counts an error from the application's handler. Returns a generic error that does not reveal the
   * original one to the caller.
   */
  inHandler(error: unknown, method: string): RouteError {
    this.report(error, `the handler for ${method}`);
    this.#counts.onRefused('handler-failed');
    return new RouteError('handler-failed', 'the handler failed; see the log on the node that ran it');
  }

  /** Reports and counts a request that is closed so that a release can finish, and returns the error for its caller. */
  inRelease({ shard }: Ownership, method: string): RouteError {
    const message = 'the request outlasted the release of its shard; a new one will reach the new owner';
    const error = new RouteError('broken', message);
    this.report(error, `serving ${method} for shard ${shard}`);
    this.#counts.onRefused(error.reason);
    return error;
  }

  /** Reports that a connection with requests in progress is closed, because its owner has left or failed. */
  afterWithdrawal(address: string): void {
    const message =
      'the owner no longer publishes its endpoint or this node has stopped, and the request did not finish in time';
    this.report(new RouteError('broken', message), `forwarding to ${address}`);
  }

  /**
   * Counts a request that was not forwarded, reports the error unless it is an ordinary rejection, and returns the
   * error to send to the caller.
   */
  inForwarding(error: unknown, method: string): RouteError {
    const refusal =
      error instanceof RouteError
        ? error
        : new RouteError('not-forwardable', 'forwarding failed; see the log on the node that received the request');
    if (refusal.reason === 'not-forwardable') this.report(error, `forwarding ${method}`);
    const { reason, message, destination, cause } = refusal;
    this.#counts.onRefused(reason, destination);
    const mistake = this.#findMistake(reason);
    if (mistake === undefined) return refusal;
    const explained = new RouteError(reason, `${message}; ${mistake}`, { destination, cause });
    this.report(explained, `forwarding ${method}`);
    return explained;
  }
}
