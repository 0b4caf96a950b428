/**
 * Serves the application that has attached to this node with the `Own` stream (ownership.md 9.1). It compares the
 * shards that the application holds with those that the node serves, so that no sequence of maps can leave it behind.
 */
import { RefusedError, StoppedError } from '../../api/handle-errors.ts';
import { AlreadyAttachedError, InvalidRequestError, NotOperationalError } from '../../api/management/errors.ts';
import { timersOf } from '../../api/timers-of.ts';
import type { OwnReleased__Output } from '../../gen/funk/v1/OwnReleased.ts';
import type { OwnRenew__Output } from '../../gen/funk/v1/OwnRenew.ts';
import type { OwnRequest__Output } from '../../gen/funk/v1/OwnRequest.ts';
import { HandoverDeadline } from '../../model/shards/handover-deadline.ts';
import { type Boot, isAttachedBoot, type LogIndex, type ShardId } from '../../model/ids.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { Logger } from '../../model/ports/logger.ts';
import type { ReleaseCall } from '../../model/ports/shard-hooks.ts';
import type { Timer } from '../../model/ports/timers.ts';
import type { ShardLoad } from '../../model/shards/shard-load.ts';
import { hashOf } from '../../model/shards/shard-hash.ts';
import {
  endsResize,
  type FormerOwner,
  layoutOf,
  HANDED_OVER_BYTES_MAX,
  SHARD_STATE_BYTES_MAX,
  type ShardLayout,
  type ShardMap,
  type ShardState,
  slotCount,
} from '../../model/shards/shard-map.ts';
import { formatExactDuration } from '../../model/text/durations.ts';
import type { ApplicationListener, ApplicationStream } from '../../servers/management/application-stream.ts';
import { GroupedShards, HeldShards, NOT_HELD, RELEASED, RELEASING, SERVING } from './held-shards.ts';
import type { LocalNodeHandle } from '../local-node-handle.ts';
import type { NodeLoop } from '../node-loop.ts';
import { PART_INTERVAL_MS } from './ownerships.ts';
import type { OwnLayout } from '../../gen/funk/v1/OwnLayout.ts';

/** The application renews this often within what is left of its lease, so it hurries while a leader is elected. */
const RENEWALS_PER_LEASE = 8;
const RENEW_MS_MIN = 25;
/** How long an application that is leaving waits for a proposal, which names the next owners of its shards. */
const PROPOSAL_MS = 300;
/** A renewal that is this late is reported to the leader, which adapts the cluster's timing. */
const STALL_MS_MIN = 250;
/** A timer that is this late shows that the process was paused. */
const PAUSED_MS = 25;
/** An application that attaches this soon after one has fallen silent is taken to be the same, after a pause. */
const STALL_MS_MAX = 30_000;

export interface ApplicationHostOptions {
  readonly loop: NodeLoop;
  readonly handle: LocalNodeHandle;
  readonly logger: Logger;
  readonly ownsShards: boolean;
  /** Whether shards are reserved for the return of an application that leaves (`--restart-grace`). */
  readonly keepsShards: boolean;
  readonly onRenewal: () => void;
}

/** Attaches one application at a time. */
export class ApplicationHost {
  readonly #options: ApplicationHostOptions;
  #current: Attachment | undefined;
  /** An application that is waiting for the lease of the previous one to expire. */
  #next: Attachment | undefined;
  /** When the last application last renewed, if it was detached for silence. A crash closes the stream instead. */
  #silentSince: number | undefined;
  #isClosed = false;

  constructor(options: ApplicationHostOptions) {
    this.#options = options;
  }

  readonly attach = (stream: ApplicationStream): ApplicationListener => {
    const { state } = this.#options.handle.view();
    if (!this.#options.ownsShards)
      throw new RefusedError('this node owns no shards, because it is a non-member or was started with --no-shards');
    if (state === 'Starting') throw new NotOperationalError('the node is starting');
    if (this.#isClosed || state === 'Stopping') throw new StoppedError('the node is stopping');
    const other = [this.#current, this.#next].find((attachment) => attachment?.isOpen);
    if (other !== undefined)
      throw new AlreadyAttachedError(
        `the application at ${other.peer} is already attached to this node: start one node for each application process`,
      );
    const attachment = new Attachment(this.#options, stream);
    void attachment.over.then((isGraceful) => this.#onOver(attachment, isGraceful));
    if (this.#current === undefined) this.#start(attachment);
    else this.#next = attachment;
    return attachment;
  };

  onEvent(event: NodeEvent): void {
    this.#current?.onEvent(event);
  }

  /** Asks the application to release shards. Returns undefined if none is attached. */
  release(call: ReleaseCall): Promise<readonly ShardState[]> | undefined {
    return this.#current?.release(call);
  }

  /** Asks the application to release all shards, and resolves when it has stopped serving. */
  async dismiss(): Promise<void> {
    this.#isClosed = true;
    for (const attachment of [this.#next, this.#current]) attachment?.leave(new StoppedError('the node is stopping'));
    await this.#current?.over;
  }

  close(): void {
    this.#isClosed = true;
    for (const attachment of [this.#next, this.#current]) attachment?.cancelTimers();
  }

  #start(attachment: Attachment): void {
    const { loop, handle, logger } = this.#options;
    const ms = handle.now() - (this.#silentSince ?? Number.NEGATIVE_INFINITY);
    if (ms <= STALL_MS_MAX) loop.post({ kind: 'applicationStalled', ms });
    this.#current = attachment;
    logger.log('info', 'application', { text: `the application at ${attachment.peer} has attached` });
    void loop.take({ kind: 'attachment', state: 'attached' }).then(() => attachment.start(loop.cluster.boot));
  }

  #onOver(attachment: Attachment, isGraceful: boolean): void {
    const next = this.#next;
    if (attachment !== next && attachment !== this.#current) return;
    this.#next = undefined;
    if (attachment === next) return;
    this.#current = undefined;
    this.#silentSince = attachment.silentSince;
    if (next?.isOpen === true) this.#start(next);
    else this.#options.loop.post({ kind: 'attachment', state: isGraceful ? 'left' : 'failed' });
  }
}

/** A release that the node is waiting for. */
interface PendingRelease {
  readonly call: ReleaseCall;
  readonly resolve: (states: readonly ShardState[]) => void;
  parts: Timer;
  /** The number of shards that the leader was last told to wait for. */
  heldCount: number;
}

interface StartedShard {
  readonly epoch: LogIndex;
  readonly from: FormerOwner | undefined;
  readonly state: Uint8Array | undefined;
}

interface Leaving {
  readonly since: number;
  readonly deadline: HandoverDeadline;
  /** The status that ends the stream. */
  readonly status: Error | undefined;
}

/** One application, from its first message until it has certainly stopped serving. */
class Attachment implements ApplicationListener {
  /** Resolves when the application has stopped serving, with whether it did so without failing (O-38). */
  readonly over: Promise<boolean>;
  /** The time of the last renewal, if the application was detached because no other one followed. */
  silentSince: number | undefined;
  readonly #options: ApplicationHostOptions;
  readonly #stream: ApplicationStream;
  #resolveOver: (isGraceful: boolean) => void = () => undefined;
  readonly #held: HeldShards = new HeldShards();
  /** The slots and deadlines of the releases that the application has been asked for, oldest first. */
  #deadlines: { readonly slots: readonly ShardId[]; readonly at: number }[] = [];
  /** The previous owners of shards that the node has started, and their state, until they have been sent. */
  readonly #started: Map<ShardId, StartedShard> = new Map();
  /** The size of the states that have arrived since none were left. */
  #stateBytes = 0;
  /** The first slot that may still have to be sent to the application. */
  #nextSlot = 0;
  /** Whether an acquisition is waiting for the connection. Only one does, so that leases can be sent in between. */
  #isSending = false;
  /** Whether the application has asked for the new set of a resize. */
  #preparesForResize = false;
  #boot: Boot | undefined;
  /** The `servingEdition` that was last compared. */
  #edition: unknown;
  #release: PendingRelease | undefined;
  #leaving: Leaving | undefined;
  #renewal: (OwnRenew__Output & { readonly at: number; readonly nextAt: number }) | undefined;
  /** The time after which the application's lease has expired on every clock. */
  #expiresAt: number;
  #timer: Timer | undefined;
  #ended: { readonly isGraceful: boolean } | undefined;

  constructor(options: ApplicationHostOptions, stream: ApplicationStream) {
    this.#options = options;
    this.#stream = stream;
    this.over = new Promise((resolve) => {
      this.#resolveOver = resolve;
    });
    this.#expiresAt = options.handle.now() + options.loop.cluster.leaseWaitMs;
    this.#watchLease();
  }

  get peer(): string {
    return this.#stream.peer;
  }

  get isOpen(): boolean {
    return this.#ended === undefined;
  }

  get #holdsShards(): boolean {
    return this.#held.count(SERVING) + this.#held.count(RELEASING) > 0;
  }

  /** Called when the node has taken the boot ID of this attachment. */
  start(boot: Boot): void {
    if (!isAttachedBoot(boot)) return this.end(new StoppedError('the node is stopping'));
    this.#boot = boot;
    this.#sync();
  }

  end(error?: Error): void {
    this.#stream.end(error);
  }

  cancelTimers(): void {
    this.#timer?.cancel();
    this.#release?.parts.cancel();
  }

  onMessage({ renew, released, leave, load }: OwnRequest__Output): boolean {
    if (released) return this.#onReleased(released);
    if (renew) this.#onRenew(renew);
    else if (leave) this.leave();
    else if (load) this.#options.handle.reportLoad(Object.entries(load.loads).map(toShardLoad));
    else throw new InvalidRequestError('the message is empty, or requires a newer version of funknode');
    return false;
  }

  onEnd(error: Error | undefined): void {
    const isGraceful = !this.#holdsShards || error instanceof StoppedError;
    this.#ended = { isGraceful };
    const who = `the application at ${this.peer}`;
    const [level, text] =
      error === undefined || error instanceof StoppedError
        ? (['info', `${who} has left`] as const)
        : (['warn', `${who} was detached: ${error.message}`] as const);
    this.#options.logger.log(level, 'application', { text });
    if (!this.#holdsShards) this.#finish();
  }

  onEvent(event: NodeEvent): void {
    if (event.kind === 'shardsStarted' && this.isOpen) {
      const { shards, epoch, from } = event;
      for (const [i, slot] of shards.entries()) {
        if (slot >= this.#countSlots(event.layout)) continue;
        const unsent = event.isResumed ? this.#startedUnder(slot, epoch) : undefined;
        const state = this.#options.handle.takeState(slot, epoch);
        this.#started.set(slot, unsent ?? { epoch, from: from[i], state });
      }
    }
    // Wait for the other events of this turn.
    if (event.kind === 'shardsStarted' || event.kind === 'shardMapChanged') queueMicrotask(() => this.#sync());
  }

  /** Returns the number of slots that the application is told about. */
  #countSlots(layout: ShardLayout): number {
    return this.#preparesForResize ? slotCount(layout) : layout.shardCount;
  }

  #startedUnder(slot: ShardId, epoch: number | undefined): StartedShard | undefined {
    const started = this.#started.get(slot);
    return started?.epoch === epoch ? started : undefined;
  }

  release(call: ReleaseCall): Promise<readonly ShardState[]> {
    // The node no longer waits for an earlier release.
    this.#settleRelease([]);
    queueMicrotask(() => this.#sync());
    return new Promise((resolve) => {
      const parts = this.#schedulePart();
      this.#release = { call, resolve, parts, heldCount: call.shards.length };
    });
  }

  /** Grants a lease (O-35), after the changes that it must not cover (O-37). */
  #onRenew(renew: OwnRenew__Output): void {
    const { loop, handle, onRenewal } = this.#options;
    this.#preparesForResize ||= renew.preparesForResize;
    this.#sync();
    const now = handle.now();
    this.#deadlines = this.#deadlines.filter(({ slots }) =>
      slots.some((slot) => this.#held.statusOf(slot) === RELEASING),
    );
    if (this.#deadlines.some(({ at }) => now > at))
      throw new RefusedError('it did not release its shards in time (--release-timeout)');
    if (!this.isOpen) return;
    const isStarted = this.#boot !== undefined && !loop.isStopped;
    const leaseMs = isStarted ? loop.cluster.applicationLeaseMs(now + loop.watch.peek()) : 0;
    const isServing = leaseMs > 0 && this.#holdsShards;
    const waiting = isServing || !isStarted ? undefined : handle.view().waiting;
    // A cluster that yields to another stops serving at once, and not when its leases expire.
    if (waiting?.reason === 'conflict' && this.#holdsShards) throw new StoppedError(waiting.advice);
    const waitingFor = isServing ? '' : (waiting?.advice ?? '');
    const renewAfterMs = Math.max(RENEW_MS_MIN, Math.floor(leaseMs / RENEWALS_PER_LEASE));
    this.#extend();
    const map = this.#held.layout.shardCount === 0 ? loop.cluster.activeMap : undefined;
    const lease = { sentAtMs: renew.sentAtMs, durationMs: Math.floor(leaseMs), renewAfterMs, waitingFor };
    this.#stream.send({ lease: { ...lease, ...(map && { earlyLayout: layoutMessage(map) }) } });
    this.#reportRenewal(renew, now);
    this.#renewal = { ...renew, at: now, nextAt: now + renewAfterMs };
    onRenewal();
  }

  /** Tells the node what it would see for itself in an embedded application. */
  #reportRenewal(renew: OwnRenew__Output, now: number): void {
    const { loadingShards, loadingNextShards: loadingNext, failingShards: failing } = renew;
    const { loop } = this.#options;
    const last = this.#renewal;
    if (last === undefined) return;
    if (now - last.nextAt >= STALL_MS_MIN) loop.post({ kind: 'applicationStalled', ms: now - last.nextAt });
    if (
      loadingShards !== last.loadingShards ||
      loadingNext !== last.loadingNextShards ||
      failing !== last.failingShards
    )
      loop.post({ kind: 'applicationStatus', loading: Math.max(loadingShards, failing), loadingNext, failing });
  }

  #extend(): void {
    const { handle, loop } = this.#options;
    this.#expiresAt = Math.max(this.#expiresAt, handle.now() + loop.cluster.leaseWaitMs);
  }

  /** Returns true if the message contains only shards that the application was asked to release. */
  #onReleased({ groups }: OwnReleased__Output): boolean {
    const held = this.#held;
    const before = held.count(RELEASING);
    for (const group of groups)
      for (const shard of group.shards) {
        const slot = held.find(group, shard);
        // The message may have crossed an `OwnLose`.
        if (slot === undefined || held.statusOf(slot) === RELEASED) continue;
        if (held.statusOf(slot) !== RELEASING)
          throw new InvalidRequestError(`shard ${shard} was released, although the node had not asked for that`);
        const state = group.states[shard];
        if (state !== undefined) this.#keepState(slot, shard, state);
        held.set(slot, RELEASED);
        // The node may have resumed the shard in the meantime.
        this.#nextSlot = Math.min(this.#nextSlot, slot);
      }
    const released = before - held.count(RELEASING);
    if (released > 0) this.#extend();
    this.#sync();
    return (
      released > 0 &&
      groups.length <= released &&
      released === groups.reduce((sum, { shards }) => sum + shards.length, 0)
    );
  }

  #keepState(slot: ShardId, shard: number, state: Uint8Array): void {
    if (state.length > SHARD_STATE_BYTES_MAX)
      throw new InvalidRequestError(
        `the state of shard ${shard} is ${state.length} bytes, but the limit is ${SHARD_STATE_BYTES_MAX}`,
      );
    if (this.#held.states.size === 0) this.#stateBytes = 0;
    const wasWithinLimit = this.#stateBytes <= HANDED_OVER_BYTES_MAX;
    this.#stateBytes += state.length;
    // The bytes are a view of the whole message.
    if (this.#stateBytes <= HANDED_OVER_BYTES_MAX) this.#held.states.set(slot, new Uint8Array(state));
    else if (wasWithinLimit) {
      const text = `the state of some shards is discarded, because a release may hand over only ${HANDED_OVER_BYTES_MAX} bytes`;
      this.#options.logger.log('warn', 'application', { text });
    }
  }

  /** Starts a graceful end. */
  leave(status?: Error): void {
    const { loop, handle, keepsShards } = this.#options;
    if (this.#leaving !== undefined || !this.isOpen) return;
    if (this.#boot === undefined) return this.end(status);
    const since = handle.now();
    const { handover, releaseTimeMs } = loop.cluster;
    this.#leaving = { since, deadline: new HandoverDeadline(since, handover.ackTimeoutMs, releaseTimeMs), status };
    if (!keepsShards) loop.post({ kind: 'attachment', state: 'leaving' });
    this.#sync();
  }

  /** Sends the changes to the node's shards, and completes what the application has finished. */
  #sync(): void {
    const { cluster } = this.#options.loop;
    if (this.#boot === undefined || !this.isOpen) return;
    if (cluster.boot !== this.#boot)
      return this.end(new StoppedError('the node has given up its shards after it met another cluster'));
    const { activeMap: map, servingEdition = 'stopped' } = cluster;
    if (map !== undefined && servingEdition !== this.#edition) {
      this.#edition = servingEdition;
      this.#sendLosses(map);
      this.#sendLayout(map);
      const unserved = this.#held.list(SERVING).filter((slot) => cluster.serving(slot) === undefined);
      this.#sendRelease(unserved, this.#release?.call);
      this.#nextSlot = 0;
    }
    if (this.#leaving === undefined && !this.#isSending) this.#sendAcquisitions();
    if (this.#release !== undefined && this.#held.count(RELEASING) === 0)
      this.#settleRelease(this.#statesOf(this.#release.call));
    if (this.#leaving !== undefined) this.#continueLeaving(this.#leaving);
  }

  /** The application stays attached until its shards have moved, because their state belongs to its boot ID. */
  #continueLeaving({ since, deadline, status }: Leaving): void {
    const { loop, handle, keepsShards } = this.#options;
    const now = handle.now();
    const { isMoving, hasHandedOver } = loop.cluster.handover;
    if (isMoving || this.#held.count(RELEASING) > 0) deadline.onMoving(now);
    const isProposalLate = now >= since + PROPOSAL_MS;
    if (keepsShards || isProposalLate) this.#sendRelease(this.#held.list(SERVING));
    if (this.#holdsShards) return;
    const hasNothingToLose = isProposalLate && !isMoving && this.#held.states.size + this.#started.size === 0;
    if (keepsShards || hasHandedOver || hasNothingToLose || now >= deadline.until) this.end(status);
  }

  #sendLosses(map: ShardMap): void {
    const held = this.#held;
    const lost = new GroupedShards(held);
    for (const [slot, { epoch }] of this.#started) if (map.epochs[slot] !== epoch) this.#started.delete(slot);
    for (const slot of held.list(SERVING, RELEASING, RELEASED)) {
      if (!endsResize(held.layout, map) && map.epochs[slot] === held.epochOf(slot)) continue;
      if (held.statusOf(slot) !== RELEASED) lost.add(slot);
      held.set(slot, NOT_HELD);
    }
    for (const groups of lost.messages) this.#stream.send({ lose: { groups } });
  }

  #sendLayout(map: ShardMap): void {
    const { shardCount, nextShardCount } = map;
    const before = this.#held.layout;
    if (shardCount === before.shardCount && nextShardCount === before.nextShardCount) return;
    this.#held.renumber(layoutOf(map));
    this.#stream.send({ layout: layoutMessage(map) });
    if (endsResize(before, map)) this.#deadlines = [];
  }

  #sendRelease(slots: readonly ShardId[], call?: ReleaseCall): void {
    const held = this.#held;
    const { loop, handle } = this.#options;
    if (slots.length === 0) return;
    const now = handle.now();
    const { version = 0, deadlineMs = now + loop.cluster.releaseTimeMs, shards = [] } = call ?? {};
    const nextOwners = new Map(shards.map(({ shard, to }) => [shard, to]));
    const released = new GroupedShards(held);
    for (const slot of slots) {
      held.set(slot, RELEASING);
      released.add(slot, nextOwners.get(slot));
    }
    this.#deadlines.push({ slots, at: deadlineMs });
    const timeoutMs = Math.max(0, Math.floor(deadlineMs - now));
    for (const groups of released.messages) this.#stream.send({ release: { groups, timeoutMs, version } });
  }

  /** Sends the next message with shards that the node serves and the application does not hold yet. */
  #sendAcquisitions(): void {
    const held = this.#held;
    const { cluster } = this.#options.loop;
    const acquired = new GroupedShards(held);
    const slots = this.#countSlots(held.layout);
    while (this.#nextSlot < slots && !acquired.isFull) {
      const slot = this.#nextSlot++ as ShardId;
      const epoch = cluster.serving(slot);
      const status = held.statusOf(slot);
      if (epoch === undefined || status === SERVING || status === RELEASING) continue;
      const started = this.#startedUnder(slot, epoch);
      held.set(slot, SERVING, epoch);
      acquired.add(slot, started?.from, held.states.get(slot) ?? started?.state, status === RELEASED);
      held.states.delete(slot);
      this.#started.delete(slot);
    }
    const [groups] = acquired.messages;
    if (groups === undefined) return;
    this.#isSending = true;
    this.#stream.send({ acquire: { groups } }, () => {
      this.#isSending = false;
      timersOf(this.#options.handle).soon(() => this.#sync());
    });
  }

  /** Returns what the application has handed over, and what has arrived for shards that it was never sent. */
  #statesOf({ shards }: ReleaseCall): ShardState[] {
    const held = this.#held;
    if (held.states.size + this.#started.size === 0) return [];
    return shards.flatMap(({ shard, epoch }) => {
      const isHeld = held.statusOf(shard) !== NOT_HELD && held.epochOf(shard) === epoch;
      const bytes = isHeld ? held.states.get(shard) : this.#startedUnder(shard, epoch)?.state;
      return bytes === undefined ? [] : [{ shard, bytes }];
    });
  }

  #schedulePart(): Timer {
    return timersOf(this.#options.handle).after(PART_INTERVAL_MS, () => this.#releasePart());
  }

  /** Lets the finished shards of a slow release move, except those with state to hand over (O-33). */
  #releasePart(): void {
    this.#sync();
    const release = this.#release;
    if (release === undefined || !this.isOpen) return;
    release.parts = this.#schedulePart();
    const held = [...this.#held.list(RELEASING), ...this.#statesOf(release.call).map(({ shard }) => shard)];
    if (held.length >= release.heldCount) return;
    release.heldCount = held.length;
    release.call.releaseExcept?.(held);
  }

  #settleRelease(states: readonly ShardState[]): void {
    this.#release?.parts.cancel();
    this.#release?.resolve(states);
    this.#release = undefined;
  }

  #watchLease(mayExtend = true): void {
    const { handle, loop } = this.#options;
    const check = (): void => {
      if (loop.isStopped) return this.#finish();
      if (handle.now() <= this.#expiresAt) return this.#watchLease();
      // This process was paused, and the application may have been paused with it (O-42).
      if (mayExtend && this.isOpen && handle.now() - this.#expiresAt > PAUSED_MS) {
        this.#expiresAt = handle.now() + loop.cluster.leaseWaitMs / 3;
        return this.#watchLease(false);
      }
      if (this.isOpen) this.silentSince = this.#renewal?.at;
      const silence = formatExactDuration(Math.ceil(loop.cluster.leaseWaitMs));
      this.end(new RefusedError(`it has not renewed its lease for ${silence}`));
      this.#finish();
    };
    // If this process was paused, a renewal may be waiting in the socket.
    const timers = timersOf(handle);
    this.#timer = timers.after(Math.ceil(this.#expiresAt - handle.now()) + 1, () => timers.soon(check));
    this.#timer.keepAlive(false);
  }

  #finish(): void {
    this.cancelTimers();
    this.#settleRelease([]);
    this.#resolveOver(this.#ended?.isGraceful === true);
  }
}

function toShardLoad([shard, load]: readonly [string, number]): ShardLoad {
  return { shard: Number(shard), load };
}

function layoutMessage(map: ShardMap): OwnLayout {
  return { shardCount: map.shardCount, nextShardCount: map.nextShardCount ?? 0, shardHash: hashOf(map) };
}
