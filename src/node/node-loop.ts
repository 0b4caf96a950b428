/**
 * The loop that owns the node's core. Sockets, the disk and callers only add inputs to its inbox. Each turn processes
 * all pending inputs and then performs the collected effects, so that sends and disk writes are batched (raft.md 12.1).
 */
import { InFlightMap } from '../base/in-flight-map.ts';
import type { MonotonicMs } from '../base/machine.ts';
import type { Cluster } from '../core/cluster/cluster.ts';
import type {
  ClusterEffect,
  ClusterInput,
  ClusterOutcome,
  ClusterRequest,
  StoreCall,
} from '../core/cluster/messages.ts';
import type { AuthView } from '../model/security/auth.ts';
import type { RequestId } from '../model/ids.ts';
import type { Reader } from '../model/kv/item-list.ts';
import type { NodeEvent } from '../model/node/node-event.ts';
import type { LoopStats } from '../model/node/node-stats.ts';
import type { StoreResponse, StoreRequest } from '../model/kv/store-request.ts';
import { hasBacklog } from '../io/pacing/time-budget.ts';
import { ClockWatch, type SystemClock } from '../io/system-clock.ts';
import { callListener, callListenerSoon } from '../api/guarded-calls.ts';
import { errorStack } from '../model/text/error-text.ts';
import { StoreWatches } from './store-watches.ts';
import { InvariantError } from '../base/assert.ts';
import type { ContainedFailures, EntryPoint } from '../model/node/contained-failures.ts';
import { EXIT_BROKEN, EXIT_FAILED } from '../model/node/exit-codes.ts';

/**
 * The maximum number of queued inputs. Beyond this, datagrams and peer frames are dropped, because their senders
 * tolerate loss.
 */
const INBOX_MAX = 16_384;
/**
 * If a timer fires more than this late, data has probably arrived on the sockets in the meantime, so they are read
 * first (raft.md 12.3).
 */
const LATE_MS = 25;

/**
 * An effect on sockets, the disk or the process. The loop itself handles the effects that respond to callers and notify
 * listeners.
 */
export type IoEffect = Exclude<
  ClusterEffect,
  { kind: 'reply' | 'storeResponses' | 'kvWatched' | 'notify' | 'failure' }
>;

/**
 * The effects that send network traffic. The protocols tolerate their loss, so an error in one of them does not stop
 * the node.
 */
const SENDS: Readonly<Partial<Record<IoEffect['kind'], EntryPoint>>> = {
  sendDatagram: 'gossip',
  openStream: 'gossip',
  sendStream: 'gossip',
  closeStream: 'gossip',
  holdStream: 'gossip',
  tryPort: 'gossip',
  sendPeer: 'peer',
  watchExit: 'peer',
};

export interface Performer {
  perform(effect: IoEffect): void;
  /** Called after all of a turn's effects have been performed, to send any batched messages. */
  flush?(): void;
}

export class NodeLoop {
  readonly #cluster: Cluster;
  readonly #clock: SystemClock;
  readonly #watch: ClockWatch;
  readonly #performer: Performer;
  readonly #failures: ContainedFailures;
  readonly #publish: (loop: NodeLoop) => void;
  #inbox: ClusterInput[] = [];
  readonly #listeners: Set<(event: NodeEvent) => void> = new Set();
  readonly #waiting: Map<RequestId, (outcome: ClusterOutcome) => void> = new Map();
  readonly watches: StoreWatches;
  /** The reason why this node is not allowed to read or write keys, or undefined if it is allowed. */
  keysRefusal: string | undefined;
  readonly #storeWaiting: InFlightMap<RequestId, (response: StoreResponse) => void> = new InFlightMap();
  /** The requests to the store that the next turn processes as one batch, or undefined if there are none yet. */
  #storeRequests: StoreCall[] | undefined;
  readonly #turnListeners: Set<() => void> = new Set();
  readonly #authListeners: Set<() => void> = new Set();
  /** The authentication state that listeners were last notified of. */
  #auth: AuthView;
  #hasClientOutput = false;
  #turnWaiters: (() => void)[] = [];
  #lastRequestId = 0;
  #nextDeadline: MonotonicMs = Number.POSITIVE_INFINITY;
  #isScheduled = false;
  #isRunning = false;
  /** Whether the core is currently running. The flag stays set if the core throws. */
  #isInCore = false;
  #isStopped = false;
  #lastEvent: NodeEvent | undefined;
  readonly #stats: LoopStats = { turns: 0, inputs: 0, delayP99Ms: 0, stallMaxMs: 0, stalls: 0, inboxDropped: 0 };

  /** `publish` is called in every turn before the effects are performed (O-5), and when the loop stops. */
  constructor(
    cluster: Cluster,
    clock: SystemClock,
    performer: Performer,
    failures: ContainedFailures,
    publish: (loop: NodeLoop) => void = () => undefined,
  ) {
    this.#cluster = cluster;
    this.#auth = cluster.auth;
    this.#clock = clock;
    this.#watch = new ClockWatch(clock);
    this.#performer = performer;
    this.#failures = failures;
    this.#publish = publish;
    this.watches = new StoreWatches(this, failures.reporter('other'));
  }

  get cluster(): Cluster {
    return this.#cluster;
  }

  get watch(): ClockWatch {
    return this.#watch;
  }

  get stats(): LoopStats {
    return this.#stats;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  reportFailure(error: unknown, operation: string): void {
    this.#failures.reporter('other')(error, operation);
  }

  post(input: ClusterInput): void {
    if (this.#isStopped) return;
    if (this.#inbox.length >= INBOX_MAX && (input.kind === 'datagram' || input.kind === 'peerFrame')) {
      this.#stats.inboxDropped += 1;
      return;
    }
    this.#inbox.push(input);
    this.#schedule();
  }

  /** Submits a request. `respond` is called exactly once, with the outcome, or `STOPPED` if the node stops first. */
  request(request: ClusterRequest, respond: (outcome: ClusterOutcome) => void): RequestId {
    this.#lastRequestId += 1;
    const requestId = this.#lastRequestId as RequestId;
    if (this.#isStopped) {
      respond(STOPPED);
      return requestId;
    }
    this.#waiting.set(requestId, respond);
    this.post({ kind: 'request', requestId, request });
    return requestId;
  }

  /** Submits a request to the store. `respond` is called exactly once, and never synchronously. */
  callStore(
    request: StoreRequest,
    respond: (response: StoreResponse) => void,
    reader?: Reader,
    leaderWaitMs?: number,
  ): void {
    if (this.#isStopped)
      return void Promise.resolve().then(() => respond({ kind: 'refused', code: 'STOPPED', reason: STOPPED_REASON }));
    const { keysRefusal: reason } = this;
    if (reason !== undefined && request.kind !== 'readAuth')
      return void Promise.resolve().then(() => respond({ kind: 'refused', code: 'NOT_A_MEMBER', reason }));
    this.#lastRequestId += 1;
    const requestId = this.#lastRequestId as RequestId;
    this.#storeWaiting.set(requestId, respond);
    if (this.#storeRequests === undefined) {
      this.#storeRequests = [];
      this.post({ kind: 'storeRequests', requests: this.#storeRequests });
    }
    this.#storeRequests.push({ requestId, request, reader, leaderWaitMs });
  }

  /** Calls `listener` after each turn that responded to requests to the store or delivered events to watches. */
  onTurn(listener: () => void): () => void {
    this.#turnListeners.add(listener);
    return () => this.#turnListeners.delete(listener);
  }

  /** Calls `listener` after each turn that changed users, roles or tokens. */
  onAuthChange(listener: () => void): () => void {
    this.#authListeners.add(listener);
    return () => this.#authListeners.delete(listener);
  }

  /** Discards the response to a request that the caller has aborted. The request may still take effect. */
  abandon(requestId: RequestId): void {
    this.#waiting.delete(requestId);
  }

  /** Posts an input, and resolves after the turn that processed it. Resolves immediately if the node has stopped. */
  take(input: ClusterInput): Promise<void> {
    if (this.#isStopped) return Promise.resolve();
    this.post(input);
    return new Promise((resolve) => {
      this.#turnWaiters.push(resolve);
    });
  }

  /**
   * Subscribes to events. After the loop has stopped, a new subscriber receives only `stopped`, so that it does not
   * wait forever.
   */
  subscribe(listener: (event: NodeEvent) => void): () => void {
    if (this.#lastEvent !== undefined) return callListenerSoon(listener, this.#lastEvent);
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Stops the loop, completes all pending requests, and emits `stopped` to subscribers. */
  stop(reason: string, exitCode: number): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#publish(this);
    this.#clock.wakeAt(Number.POSITIVE_INFINITY, () => {});
    this.#inbox.length = 0;
    for (const response of this.#waiting.values()) this.#deliver(response, STOPPED);
    this.#waiting.clear();
    this.watches.end(STOPPED_REASON);
    // These requests may already be in the log.
    for (const response of this.#storeWaiting.values())
      this.#deliver(response, { kind: 'unknown', reason: STOPPED_REASON });
    this.#storeWaiting.clear();
    this.#endTurn();
    for (const resolve of this.#turnWaiters.splice(0)) resolve();
    this.#lastEvent = { kind: 'stopped', reason, exitCode };
    this.#emit(this.#lastEvent);
    this.#listeners.clear();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#isRunning) return;
    this.#isScheduled = true;
    this.#clock.soon(this.#turn);
  }

  readonly #onTimer = (): void => {
    if (this.#isStopped || this.#isScheduled) return;
    if (this.#clock.lateness() <= LATE_MS) {
      this.#turn();
      return;
    }
    this.#isScheduled = true;
    // Clients would fill a second iteration, and so delay the heartbeat that is already late.
    this.#clock.soon(hasBacklog() ? this.#turn : () => this.#clock.soon(this.#turn));
  };

  readonly #turn = (): void => {
    this.#isScheduled = false;
    if (this.#isStopped) return;
    this.#isRunning = true;
    try {
      this.#run();
    } catch (error) {
      // The core must not run again, because its state may be inconsistent or an effect that it relies on may have been
      // lost.
      const what = errorStack(error);
      const exitCode = this.#isInCore || error instanceof InvariantError ? EXIT_BROKEN : EXIT_FAILED;
      this.#performer.perform({ kind: 'stop', reason: `the node loop failed: ${what}`, exitCode });
    }
    this.#isRunning = false;
    // New entries go out with the `persist` effect. What is left for the peers is usually less urgent than the replies.
    if (this.#hasClientOutput) this.#endTurn();
    this.#contain('peer', 'sending to peers', () => this.#performer.flush?.());
    if (this.#turnWaiters.length > 0) for (const resolve of this.#turnWaiters.splice(0)) resolve();
    if (this.#isStopped) return;
    if (this.#inbox.length > 0) this.#schedule();
    this.#clock.wakeAt(this.#nextDeadline, this.#onTimer);
  };

  #run(): void {
    const effects: ClusterEffect[] = [];
    const jump = this.#watch.take();
    const inputs = this.#inbox;
    this.#inbox = [];
    if (jump > 0) inputs.unshift({ kind: 'clockJumped', byMs: jump });
    this.watches.onTurnStart();
    this.#storeRequests = undefined;
    // Read the clock after taking the inputs, so that a heartbeat is never timestamped earlier than it was sent
    // (ownership.md 1).
    const now = this.#clock.monotonic();
    this.#isInCore = true;
    // The core requests an immediate turn with any time in the past, which must not count as the timer's lateness.
    this.#nextDeadline = Math.max(now, this.#cluster.turn(inputs, now, effects));
    this.#isInCore = false;
    this.#stats.turns += 1;
    this.#stats.inputs += inputs.length;
    this.#publish(this);
    for (const effect of withoutReplaced(effects)) {
      // Skip the remaining effects after a stop, because the core produced them on the assumption that the node was
      // still running.
      if (this.#isStopped) return;
      this.#perform(effect);
    }
    this.watches.onTurnEnd();
    this.#notifyAuthListeners();
  }

  #notifyAuthListeners(): void {
    const { auth } = this.#cluster;
    if (auth === this.#auth) return;
    this.#auth = auth;
    for (const listener of this.#authListeners) this.#contain('other', 'applying a permission change', listener);
  }

  #perform(effect: ClusterEffect): void {
    switch (effect.kind) {
      case 'reply':
        this.#respond(effect.requestId, effect.outcome);
        return;
      case 'kvWatched':
        this.watches.deliver(effect.outputs);
        this.#hasClientOutput = true;
        return;
      case 'storeResponses':
        for (const { requestId, response } of effect.responses) this.#respondToStore(requestId, response);
        this.#hasClientOutput = true;
        return;
      case 'notify':
        this.#emit(effect.event);
        return;
      case 'failure':
        this.#failures.reporter(effect.entryPoint)(effect.error, effect.operation);
        return;
      default: {
        const entryPoint = SENDS[effect.kind];
        if (entryPoint === undefined) this.#performer.perform(effect);
        else this.#contain(entryPoint, effect.kind, () => this.#performer.perform(effect));
      }
    }
  }

  #respond(requestId: RequestId, outcome: ClusterOutcome): void {
    const response = this.#waiting.get(requestId);
    this.#waiting.delete(requestId);
    this.#deliver(response, outcome);
  }

  #respondToStore(requestId: RequestId, response: StoreResponse): void {
    const settle = this.#storeWaiting.get(requestId);
    this.#storeWaiting.delete(requestId);
    this.#deliver(settle, response);
  }

  /** Like `#contain`, without allocating a closure for every request. */
  #deliver<Result>(callback: ((response: Result) => void) | undefined, response: NoInfer<Result>): void {
    try {
      callback?.(response);
    } catch (error) {
      this.#failures.reporter('other')(error, 'answering a request');
    }
  }

  /** Runs code outside the core. The core's turn is complete, so an error here leaves its state intact. */
  #contain(entryPoint: EntryPoint, operation: string, act: () => void): void {
    try {
      act();
    } catch (error) {
      this.#failures.reporter(entryPoint)(error, operation);
    }
  }

  #endTurn(): void {
    this.#hasClientOutput = false;
    for (const listener of this.#turnListeners) this.#contain('other', 'flushing replies', listener);
  }

  #emit(event: NodeEvent): void {
    for (const listener of this.#listeners) callListener(listener, event);
  }
}

const STOPPED_REASON = 'the node has stopped';
const STOPPED: ClusterOutcome = { kind: 'refused', code: 'STOPPED', reason: STOPPED_REASON, leader: undefined };

/**
 * Drops events that are superseded by a later event in the same turn. Keeps only the last shard map event and the last
 * configuration event in a turn. Otherwise, a restarted node would report its whole history while it replays its log.
 */
export function withoutReplaced(effects: readonly ClusterEffect[]): readonly ClusterEffect[] {
  if (!effects.some(isReplaceable)) return effects;
  const last = new Map<string, ClusterEffect>();
  for (const effect of effects) if (isReplaceable(effect)) last.set(effect.event.kind, effect);
  return effects.filter((effect) => !isReplaceable(effect) || last.get(effect.event.kind) === effect);
}

function isReplaceable(effect: ClusterEffect): effect is Extract<ClusterEffect, { kind: 'notify' }> {
  return (
    effect.kind === 'notify' &&
    (effect.event.kind === 'configurationChanged' || effect.event.kind === 'shardMapChanged')
  );
}
