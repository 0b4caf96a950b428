/**
 * The client of the `Own` stream (ownership.md 9.1). It turns the stream's messages into the events of an embedded
 * node, so that the same code calls the hooks in both cases.
 */
import { sleep } from '../../api/abortable.ts';
import { applicationErrorReporter, callHook } from '../../api/application-errors.ts';
import { LoadCounter } from '../../api/load-counter.ts';
import { address as addressCheck, checkedShardOf, checkShard, shardLoad } from '../../api/shared-checks.ts';
import { checkCall } from '../../base/arguments.ts';
import { backoffMs } from '../../base/backoff.ts';
import { CONNECT_OPTIONS } from '../../client/client-arguments.ts';
import { CallRefusedError, TimedOutError, UnreachableError } from '../../client/client-errors.ts';
import { type ConnectOptions, managementEndpoint } from '../../client/client-options.ts';
import { toClientError } from '../../client/management-calls.ts';
import { grpcConnector, type OwnConnection, type OwnConnector, type OwnStream } from '../../client/own-connector.ts';
import type { OwnAcquire__Output } from '../../gen/funk/v1/OwnAcquire.ts';
import type { OwnLayout__Output } from '../../gen/funk/v1/OwnLayout.ts';
import type { OwnLease__Output } from '../../gen/funk/v1/OwnLease.ts';
import type { OwnRelease__Output } from '../../gen/funk/v1/OwnRelease.ts';
import type { OwnResponse__Output } from '../../gen/funk/v1/OwnResponse.ts';
import type { ShardGroup__Output } from '../../gen/funk/v1/ShardGroup.ts';
import { ClockWatch, SystemClock } from '../../io/system-clock.ts';
import { SYSTEM_TIMERS } from '../../io/system-timers.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { Boot, LogIndex, NodeId, ShardId } from '../../model/ids.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { KeyLayout, ShardKey, ShardNumbering } from '../../model/shards/shard-hash.ts';
import type { AnyLogger, Logger } from '../../model/ports/logger.ts';
import type { ShardHooks } from '../../model/ports/shard-hooks.ts';
import type { Timer, Timers } from '../../model/ports/timers.ts';
import { type FormerOwner, type Ownership, type ShardState, slotOf } from '../../model/shards/shard-map.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { GroupedShards, HeldShards, LOADING, NOT_HELD, RELEASING, SERVING } from '../ownership/held-shards.ts';
import { Ownerships } from '../ownership/ownerships.ts';
import { cleanUpEvent, type HookResults, type ReleasingEvent, ShardHookCalls } from '../ownership/shard-hook-calls.ts';
import { OWN_SHARDS_HOOKS } from './node-arguments.ts';
import { adaptLogger } from '../log/application-logger.ts';
import { processWarningLogger } from './operator-warnings.ts';
import { hookCalls } from './shard-hooks.ts';

const RETRY_MS = 50;
const RETRY_MS_MAX = 1_000;
/** A stream is replaced if the node is silent for this much longer than the lease. */
const RESPONSE_MS = 5_000;
/** A connection problem is logged once it has lasted this long, so that a restart of the node is not. */
const QUIET_MS = 3_000;

/** The hooks of {@link ownShards}, which work as they do for a `FunkNode`. */
export interface OwnShardsHooks<Log extends AnyLogger = Logger> extends ShardHooks {
  /** Receives the client's log lines. Default: problems are emitted as process warnings, once each. */
  readonly logger?: Log;
}

/** The shards of an application that is attached to a node. */
export interface OwnedShards extends AsyncDisposable {
  /**
   * Returns the ownership if the application may serve `shard` at this moment, and undefined otherwise. It works like
   * `FunkNode.owns`, and makes no call.
   * @throws {InvalidArgumentError} if `shard` is not a non-negative integer.
   */
  owns(shard: number, of?: ShardNumbering): Ownership | undefined;
  /**
   * Returns a key's shard, using the cluster's hash. It works like `FunkNode.shardOf`, and makes no call.
   * @throws {ShardKeyError} if the key is not a string, bytes or a non-negative integer.
   * @throws {NoShardMapError} while `count` is 0.
   */
  shardOf(key: ShardKey, of?: ShardNumbering): ShardId;
  /**
   * Adds to a shard's load, as `FunkNode.reportLoad` does.
   * @throws {InvalidArgumentError} if `shard` is not a non-negative integer, or `load` is not a number from 0 to 1e12.
   */
  reportLoad(shard: number, load?: number): void;
  /** The number of shards, or 0 until the node has a shard map. */
  readonly count: number;
  /** The new number of shards during a resize, and undefined otherwise. */
  readonly nextCount: number | undefined;
  /** Returns the time in monotonic milliseconds. The deadline of a release uses this clock. */
  now(): number;
  /** Releases all shards through `onRelease`, and detaches from the node. It is safe to call more than once. */
  close(): Promise<void>;
}

/**
 * Attaches this process to the `funknode` program at `address`, as the application that owns that node's shards. It
 * resolves when the node has accepted the application, and the shards follow. If the connection is lost, `onLost` is
 * called, and the client reconnects and acquires shards with new fencing tokens.
 *
 * The lease is renewed from the event loop, so a process that blocks it for most of a lease loses its shards.
 *
 * It retries for `timeoutMs`, because the node may be starting too, and then rejects with `UnreachableError` or
 * `CallRefusedError`. It rejects immediately if the credentials or the node's version do not allow the call. If the
 * node cannot check the credentials because it has no leader, it resolves after `timeoutMs`, and keeps trying.
 */
export async function ownShards(
  address: string | Endpoint,
  hooks: OwnShardsHooks<AnyLogger> = {},
  options: ConnectOptions = {},
): Promise<OwnedShards> {
  checkCall({ address: addressCheck, hooks: OWN_SHARDS_HOOKS, options: CONNECT_OPTIONS }, address, hooks, options);
  const endpoint = managementEndpoint(address);
  const connector = (logger: Logger): OwnConnector => grpcConnector(endpoint, options, logger);
  const shards = new ShardOwner({ connector, clock: new SystemClock(), timers: SYSTEM_TIMERS }, hooks, options);
  await shards.start();
  return shards;
}

type Started = Extract<NodeEvent, { kind: 'shardsStarted' }> & { shards: ShardId[]; from: (FormerOwner | undefined)[] };

interface ShardOwnerDependencies {
  readonly connector: (logger: Logger) => OwnConnector;
  readonly clock: SystemClock;
  readonly timers: Timers;
}

export class ShardOwner implements OwnedShards {
  readonly #connector: OwnConnector;
  readonly #timers: Timers;
  readonly #options: ConnectOptions;
  readonly #logger: Logger;
  readonly #clock: SystemClock;
  readonly #watch: ClockWatch;
  readonly #ownerships: Ownerships;
  readonly #calls: ShardHookCalls;
  readonly #startsLoading: boolean;
  readonly #held: HeldShards = new HeldShards();
  /** The release that each slot belongs to. One version can come in several messages. */
  readonly #releaseOf: Map<ShardId, ReleasingEvent> = new Map();
  #failingCount = 0;
  readonly #closing: AbortController = new AbortController();
  readonly #load: LoadCounter = new LoadCounter({
    reportLoad: (loads) =>
      this.#stream?.write({ load: { loads: Object.fromEntries(loads.map(({ shard, load }) => [shard, load])) } }),
  });
  #stream: OwnStream | undefined;
  #keyLayout: KeyLayout | undefined;
  /** Resolves when the last release has been sent. They are sent one at a time, so that renewals can go in between. */
  #sent: Promise<unknown> = Promise.resolve();
  #leaseUntil: number = Number.NEGATIVE_INFINITY;
  /** The sum of the forward jumps of the wall clock. Leases count them, because the machine may have been suspended. */
  #jumpedMs = 0;
  #leaseTimer: Timer | undefined;
  #problem = '';
  #running: Promise<void> = Promise.resolve();
  #closed: Promise<void> | undefined;

  constructor(
    { connector, clock, timers }: ShardOwnerDependencies,
    hooks: OwnShardsHooks<AnyLogger>,
    options: ConnectOptions,
  ) {
    this.#clock = clock;
    this.#watch = new ClockWatch(clock);
    this.#timers = timers;
    const node = { timers, now: () => this.now() };
    this.#options = options;
    const logger = adaptLogger(hooks.logger ?? processWarningLogger(), () => 'info');
    const report = applicationErrorReporter('ownShards', undefined);
    this.#logger = {
      log: (...line) => callHook(report, 'the logger', () => logger.log(...line)),
      child: () => this.#logger,
    };
    this.#connector = connector(this.#logger);
    this.#startsLoading = hooks.onAcquire !== undefined && hooks.servesBeforeAcquired !== true;
    this.#ownerships = new Ownerships(hooks);
    this.#ownerships.attach({
      node,
      servedEpoch: (slot) => this.#servedEpoch(slot),
      isStopping: () => this.#closed !== undefined,
    });
    const results: HookResults = {
      ...node,
      released: (_version, states, release) => this.#sendReleased(this.#unreleased(release), states),
      releasedExcept: (_version, held, release) => {
        const kept = new Set(held);
        this.#sendReleased(
          this.#unreleased(release).filter((slot) => !kept.has(slot)),
          [],
        );
      },
      releaseFailed: (_version, release) => {
        // The application may still be working, so its shards must not move before its lease has expired.
        if (this.#unreleased(release).length > 0) this.#stream?.cancel();
      },
      acquired: (slots, epoch) => {
        for (const slot of slots)
          if (this.#held.statusOf(slot) === LOADING && this.#held.epochOf(slot) === epoch)
            this.#held.set(slot, SERVING);
      },
      acquireFailing: (count) => {
        this.#failingCount = count;
      },
      takeState: (slot) => this.#held.states.get(slot),
    };
    this.#calls = new ShardHookCalls(hookCalls(hooks, this.#ownerships), results, this.#logger);
  }

  get count(): number {
    return this.#held.layout.shardCount;
  }

  get nextCount(): number | undefined {
    return this.#held.layout.nextShardCount;
  }

  now(): number {
    return this.#clock.monotonic();
  }

  owns(shard: number, of?: ShardNumbering): Ownership | undefined {
    checkShard(shard, of);
    const slot = slotOf(this.#held.layout, shard, of?.shardCount) as ShardId | undefined;
    const epoch = slot === undefined ? undefined : this.#servedEpoch(slot);
    if (epoch === undefined) return undefined;
    const ownerships = this.#ownerships;
    return slot === shard ? ownerships.of(slot, epoch) : ownerships.ofNext(shard as ShardId, epoch);
  }

  shardOf(key: ShardKey, of?: ShardNumbering): ShardId {
    return checkedShardOf(
      this.#keyLayout,
      key,
      of,
      () => 'the node has sent no shard map yet, so wait until count is above 0',
    );
  }

  reportLoad(shard: number, load: number = 1): void {
    checkShard(shard);
    shardLoad(load, 'load');
    if (shard < this.count) this.#load.add(shard, load);
  }

  /** Resolves when the first stream has attached. */
  start(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#running = this.#run(resolve)
        .catch(reject)
        .finally(() => this.#connector.close());
    });
  }

  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    this.#closing.abort();
    this.#stream?.write({ leave: {} });
    // The node ends the stream if a release is late, and the stream times out if the node does not respond.
    await this.#running;
    this.#emit({ kind: 'stopped', reason: 'closed', exitCode: 0 });
  }

  /** Attaches again whenever a stream has ended. It rejects only if the first attachment fails. */
  async #run(onAttached: () => void): Promise<void> {
    const { signal: given, timeoutMs = 10_000 } = this.#options;
    let hasAttached = false;
    let failures = 0;
    let failingSince = this.now();
    const onLease = (): void => {
      hasAttached = true;
      failures = 0;
      onAttached();
    };
    while (!this.#closing.signal.aborted) {
      const signal = hasAttached ? this.#closing.signal : given;
      const error = await this.#attach(signal, onLease).catch((failure: unknown) => failure);
      if (failures === 0 && hasAttached) failingSince = this.now();
      const failingMs = this.now() - failingSince;
      if (!hasAttached) given?.throwIfAborted();
      // Without a quorum, a secured node cannot check the credentials. An unsecured one would accept the application,
      // which then waits for its shards, so this one waits too.
      if (!hasAttached && failingMs >= timeoutMs && isWaitingForLeader(error)) {
        hasAttached = true;
        onAttached();
      }
      if (!hasAttached && (failingMs >= timeoutMs || !isTransient(error))) throw error;
      if (this.#closing.signal.aborted) return;
      if (hasAttached && (failingMs >= QUIET_MS || !(error instanceof UnreachableError)))
        this.#report(`this application is detached from its node, and owns no shards: ${errorMessage(error)}`);
      // An abort is handled at the start of the next attempt.
      await sleep(backoffMs(failures++, RETRY_MS, RETRY_MS_MAX), signal, this.#timers).catch(() => undefined);
    }
  }

  /** Runs one stream, and resolves with the reason that it has ended. */
  async #attach(signal: AbortSignal | undefined, onLease: () => void): Promise<Error> {
    const connection = await this.#connector.connect(signal);
    try {
      return await this.#serve(connection, onLease);
    } finally {
      this.#stream = undefined;
      this.#leaseUntil = Number.NEGATIVE_INFINITY;
      this.#checkLease();
      this.#lose(this.#held.list(LOADING, SERVING, RELEASING));
      connection.close();
    }
  }

  #serve({ address, stream }: OwnConnection, onLease: () => void): Promise<Error> {
    this.#stream = stream;
    this.#sent = Promise.resolve();
    return new Promise((resolve) => {
      let timer: Timer | undefined;
      let isWaiting = false;
      const end = (reason: Error): void => {
        timer?.cancel();
        stream.removeAllListeners('data').cancel();
        resolve(reason);
      };
      const awaitResponse = (): void => {
        const waitMs = Math.max(0, this.#leaseUntil - this.#leaseClock()) + RESPONSE_MS;
        timer?.cancel();
        timer = this.#timers.after(waitMs, () => end(new TimedOutError(`${address} did not respond in time`)));
        isWaiting = true;
      };
      const renew = (): void => {
        awaitResponse();
        const loadingShards = this.#held.count(LOADING);
        const { shardCount, nextShardCount } = this.#held.layout;
        const loading = nextShardCount === undefined ? [] : this.#held.list(LOADING);
        const loadingNextShards = loading.filter((slot) => slot >= shardCount).length;
        const counts = { loadingShards, loadingNextShards, failingShards: this.#failingCount };
        // As in an embedded node, `owns` knows both sets of a resize, whichever the hooks have asked for.
        stream.write({ renew: { sentAtMs: this.#leaseClock(), ...counts, preparesForResize: true } });
      };
      stream.on('data', (response: OwnResponse__Output) => {
        this.#onResponse(response);
        if (!response.lease) return void (isWaiting && awaitResponse());
        isWaiting = false;
        timer?.cancel();
        timer = this.#timers.after(response.lease.renewAfterMs, renew);
        onLease();
      });
      stream.on('error', (error) => end(toClientError(error, address)));
      stream.on('end', () => end(new UnreachableError(`${address} ended the stream`)));
      renew();
    });
  }

  #onResponse({ lease, layout, acquire, release, lose }: OwnResponse__Output): void {
    // The timer may be late, and a new lease must not hide that the previous one has expired.
    if (this.#leaseTimer !== undefined && !this.#hasLease()) this.#checkLease();
    if (lease) this.#onLease(lease);
    else if (layout) this.#onLayout(layout);
    else if (acquire) this.#onAcquire(acquire);
    else if (release) this.#onRelease(release);
    else if (lose) this.#lose(lose.groups.flatMap((group) => this.#find(group)));
  }

  #onLease({ sentAtMs, durationMs, waitingFor, earlyLayout }: OwnLease__Output): void {
    if (earlyLayout) this.#onLayout(earlyLayout);
    this.#leaseUntil = Math.max(this.#leaseUntil, sentAtMs + durationMs);
    if (this.#leaseTimer === undefined) this.#checkLease();
    this.#report(waitingFor);
  }

  #onLayout({ shardCount, nextShardCount, shardHash }: OwnLayout__Output): void {
    this.#keyLayout = { shardCount, shardHash };
    const held = this.#held;
    held.renumber({ shardCount, ...(nextShardCount > 0 && { nextShardCount }) });
    this.#ownerships.renumber(held.layout);
  }

  #onAcquire({ groups }: OwnAcquire__Output): void {
    const held = this.#held;
    const acquired = groups.flatMap(({ shardCount, shards, epoch, states, other, resumed }) => {
      const from = other ? { ...toOwner(other), epoch: other.epoch as LogIndex } : undefined;
      return shards.map((shard) => {
        const slot = slotOf(held.layout, shard, shardCount) as ShardId;
        const state = states[shard];
        held.set(slot, this.#startsLoading ? LOADING : SERVING, epoch as LogIndex);
        if (state !== undefined) held.states.set(slot, state);
        return { slot, from, isResumed: resumed };
      });
    });
    this.#start(acquired);
    held.states.clear();
  }

  /** Announces shards, in one event for each epoch. */
  #start(shards: readonly { slot: ShardId; from: FormerOwner | undefined; isResumed: boolean }[]): void {
    const events = new Map<number, Started>();
    const { layout } = this.#held;
    for (const { slot, from, isResumed } of shards) {
      const epoch = this.#held.epochOf(slot);
      const key = 2 * epoch + Number(isResumed);
      const event = events.get(key) ?? { kind: 'shardsStarted', layout, epoch, isResumed, shards: [], from: [] };
      events.set(key, event);
      event.shards.push(slot);
      event.from.push(from);
    }
    for (const event of events.values()) this.#emit(event);
  }

  #onRelease({ groups, timeoutMs, version }: OwnRelease__Output): void {
    const slots = groups.map((group) => this.#find(group));
    const to = groups.flatMap(({ other }, i) => {
      const owner = other ? toOwner(other) : undefined;
      return (slots[i] ?? []).map(() => owner);
    });
    const shards = slots.flat();
    const epochs = shards.map((slot) => this.#held.epochOf(slot));
    const deadline = this.now() + timeoutMs;
    const { layout } = this.#held;
    const release = {
      kind: 'shardsReleasing',
      shards,
      layout,
      epochs,
      to,
      version: version as LogIndex,
      deadline,
    } as const;
    for (const slot of shards) {
      this.#held.set(slot, RELEASING);
      this.#releaseOf.set(slot, release);
    }
    this.#emit(release);
  }

  /** Gives up shards without a release. As in an embedded node, `onRelease` follows, so that it can clean up. */
  #lose(slots: readonly ShardId[]): void {
    const held = this.#held;
    const shards = slots.filter((slot) => held.statusOf(slot) !== RELEASING);
    const { layout } = held;
    this.#forget(slots);
    this.#ownerships.onReleased(slots.map((shard) => ({ shard, epoch: held.epochOf(shard) })));
    this.#calls.abortReleasesOf({ shards: slots, layout });
    if (shards.length === 0 || this.#closed !== undefined) return;
    this.#emit(cleanUpEvent({ shards, layout }, (slot) => held.epochOf(slot), this.now()));
  }

  #forget(slots: readonly ShardId[]): void {
    for (const slot of slots) {
      this.#held.set(slot, NOT_HELD);
      this.#releaseOf.delete(slot);
    }
    this.#calls.dropStates(slots);
  }

  /** Returns the shards of a release that the node is still waiting for. */
  #unreleased(release: ReleasingEvent): ShardId[] {
    return release.shards.filter((slot) => this.#releaseOf.get(slot) === release);
  }

  #sendReleased(slots: readonly ShardId[], states: readonly ShardState[]): void {
    const stream = this.#stream;
    const released = new GroupedShards(this.#held);
    const stateOf = new Map(states.map(({ shard, bytes }) => [shard, bytes]));
    for (const slot of slots) released.add(slot, undefined, stateOf.get(slot));
    this.#forget(slots);
    for (const groups of released.messages)
      this.#sent = this.#sent.then(() => new Promise((resolve) => stream?.write({ released: { groups } }, resolve)));
  }

  /** Reports a lease that has started or expired, and schedules the next check. */
  #checkLease(): void {
    this.#leaseTimer?.cancel();
    const leftMs = this.#leaseUntil - this.#leaseClock();
    this.#leaseTimer = leftMs > 0 ? this.#timers.after(Math.ceil(leftMs), () => this.#checkLease()) : undefined;
    if (leftMs > 0) this.#ownerships.onLeaseValid();
    else this.#ownerships.onLeaseEnded();
  }

  #leaseClock(): number {
    this.#jumpedMs += this.#watch.take();
    return this.#clock.monotonic() + this.#jumpedMs;
  }

  #hasLease(): boolean {
    return this.#leaseClock() < this.#leaseUntil;
  }

  #servedEpoch(slot: ShardId): LogIndex | undefined {
    return this.#held.statusOf(slot) === SERVING && this.#hasLease() ? this.#held.epochOf(slot) : undefined;
  }

  #find(group: ShardGroup__Output): ShardId[] {
    return group.shards.map((shard) => this.#held.find(group, shard)).filter((slot) => slot !== undefined);
  }

  #emit(event: NodeEvent): void {
    this.#ownerships.onEvent(event);
    this.#calls.onEvent(event);
  }

  #report(problem: string): void {
    if (problem !== this.#problem && problem !== '') this.#logger.log('warn', 'ownership', { text: problem });
    this.#problem = problem;
  }
}

function toOwner({ nodeId, boot }: { readonly nodeId: string; readonly boot: number }): { node: NodeId; boot: Boot } {
  return { node: nodeId as NodeId, boot: boot as Boot };
}

function isWaitingForLeader(error: unknown): boolean {
  return error instanceof CallRefusedError && error.reason === 'FUNK_NO_LEADER';
}

/** The node may be starting, or the previous process of this application may still be attached. */
function isTransient(error: unknown): boolean {
  if (error instanceof CallRefusedError)
    return error.status === 'UNAVAILABLE' || ['FUNK_NOT_OPERATIONAL', 'FUNK_ALREADY_ATTACHED'].includes(error.reason);
  return error instanceof UnreachableError || error instanceof TimedOutError;
}
