/** Takes a replica's snapshots, and transfers them between members (raft.md 10). */
import { present } from '../../../base/assert.ts';
import { DecodeError } from '../../../base/errors.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import { inOneTurn } from '../../../base/steps.ts';
import { type LogIndex, type MemberId, NO_INDEX, NO_TERM, type Term } from '../../../model/ids.ts';
import type { SnapshotMeta } from '../../../model/log.ts';
import type { PeerMessage } from '../../../wire/peer/peer-message.ts';
import type { ClusterContext } from '../context.ts';
import type { ClusterEffect } from '../messages.ts';
import { LongWork } from './long-work.ts';
import type { Replica } from './replica.ts';
import { type ReadImage, readImage } from './replicated-state.ts';
import { DEFAULT_SNAPSHOT_POLICY, SnapshotSchedule } from './snapshot-schedule.ts';
import { type SnapshotChunk, SnapshotReceiver, SnapshotSender, type TransferEvent } from './snapshot-transfer.ts';
import type { Continuation } from './store-backlog.ts';
import { unreadableSnapshot } from './unreadable-state.ts';

/** An image of the replicated state, with its header. */
export interface StateCopy {
  readonly meta: SnapshotMeta;
  readonly bytes: Uint8Array;
}

/** A snapshot from another member. */
interface Received extends StateCopy {
  readonly image: ReadImage;
}

interface Receiver {
  readonly to: MemberId;
  readonly forRaft: boolean;
  readonly term: Term;
}

export class Snapshots {
  readonly #context: ClusterContext;
  readonly #replica: Replica;
  readonly #schedule: SnapshotSchedule;
  readonly #sender: SnapshotSender = new SnapshotSender();
  readonly #receiver: SnapshotReceiver = new SnapshotReceiver();
  /** The images that are being serialized or decoded. */
  readonly #work: LongWork = new LongWork();
  /** The members that are waiting for an image that is still being serialized. */
  #preparing: { readonly index: LogIndex; readonly receivers: Map<MemberId, Receiver> } | undefined;
  /** The members that are waiting for the store to become idle, and whether their snapshot is for Raft. */
  readonly #postponed: Map<MemberId, boolean> = new Map();
  #isReading = false;
  /**
   * The snapshots that have been offered to Raft. They are keyed by their header, which Raft keeps a reference to for
   * as long as it might ask to install the snapshot.
   */
  readonly #offered: WeakMap<SnapshotMeta, Received> = new WeakMap();
  /** The snapshot that is replacing the log. */
  #received: Received | undefined;
  #isInstalling = false;
  /** The index of the last entry that came from the log, rather than from a followed voter. */
  #committedIndex: LogIndex = NO_INDEX;

  constructor(context: ClusterContext, replica: Replica) {
    this.#context = context;
    this.#replica = replica;
    this.#schedule = new SnapshotSchedule(context.config.snapshots ?? DEFAULT_SNAPSHOT_POLICY, context.random);
  }

  /** The index of the latest snapshot on disk or in etcd. */
  get index(): LogIndex {
    return this.#schedule.index;
  }

  set index(index: LogIndex) {
    this.#schedule.index = index;
  }

  nextDeadline(): MonotonicMs {
    return Math.min(this.#sender.nextDeadline(), this.#work.nextDeadline());
  }

  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    const events: TransferEvent[] = [];
    this.#sender.tick(now, events);
    this.#perform(events, now, effects);
    this.#work.tick(now, effects);
  }

  /** Abandons pending work after this node has left the cluster. */
  end(effects: ClusterEffect[]): void {
    this.#work.end(effects);
    this.#replica.backlog.end(effects);
  }

  // Taking snapshots

  onEntry(index: LogIndex, bytes: number): void {
    this.#schedule.onEntry(index, bytes);
  }

  /** Called when all committed entries up to and including `index` have been applied. */
  onApplied(index: LogIndex, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#committedIndex = index;
    this.#takeIfDue(now, effects);
  }

  /** Takes a snapshot early because the disk is nearly full, so that the log can release as much space as possible. */
  takeUrgently(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#schedule.markUrgent();
    this.#takeIfDue(now, effects);
  }

  onSaved(index: LogIndex): void {
    this.#schedule.onSaved(index);
  }

  /** Called when the snapshot could not be written. It is retried later. */
  onRefused(): void {
    this.#schedule.onRefused(this.#replica.state.appliedIndex);
  }

  readonly #takeWhenIdle: Continuation = (now, effects) => this.#takeIfDue(now, effects);

  #takeIfDue(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { state, sharedLog, backlog } = this.#replica;
    const { appliedIndex } = state;
    // The state can be out of sync with the log in two ways. A node that followed a voter before it became a member is
    // ahead of its log, and a snapshot that is being installed is newer than the state.
    const isOutOfSyncWithLog = this.#committedIndex !== appliedIndex || this.#isInstalling;
    if (
      isOutOfSyncWithLog ||
      !this.#schedule.isDue(appliedIndex, state.kv.imageBytes) ||
      sharedLog?.takesImage === false
    )
      return;
    if (backlog.isBusy) return backlog.whenIdle(this.#takeWhenIdle);
    const image = this.#replica.image();
    if (image === undefined) return;
    const { meta, steps } = image;
    const keepFrom = this.#schedule.begin(appliedIndex, state.kv.imageBytes);
    this.#work.begin(steps, now, effects, (bytes, at, out) => this.#save({ meta, bytes }, keepFrom, at, out));
  }

  #save(copy: StateCopy, keepFrom: number, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { raft, sharedLog } = this.#replica;
    // Another snapshot may have superseded this one while it was being serialized.
    const isLate = this.#isInstalling || copy.meta.lastLog.index < this.index || sharedLog?.takesImage === false;
    if (isLate) this.onRefused();
    else if (sharedLog !== undefined) sharedLog.keepImage(copy.meta, copy.bytes, now);
    else {
      // Members that are receiving a snapshot still need the entries that follow it.
      const floor = raft?.compactFloor ?? Number.POSITIVE_INFINITY;
      effects.push({ kind: 'saveSnapshot', ...copy, keepFrom: Math.max(1, Math.min(floor, keepFrom)) as LogIndex });
    }
  }

  /** Copies the state for a backup. Returns false if this node has no replicated state. */
  copy(
    now: MonotonicMs,
    effects: ClusterEffect[],
    done: (copy: StateCopy, effects: ClusterEffect[]) => void,
    onAbandoned: (effects: ClusterEffect[]) => void,
  ): boolean {
    if (this.#replica.backlog.isBusy) {
      this.#replica.backlog.whenIdle((at, out) => this.copy(at, out, done, onAbandoned), onAbandoned);
      return true;
    }
    const image = this.#replica.image();
    if (image === undefined) return false;
    const { meta, steps } = image;
    this.#work.begin(steps, now, effects, (bytes, _at, out) => done({ meta, bytes }, out), onAbandoned);
    return true;
  }

  // Sending snapshots

  isSendingTo(to: MemberId): boolean {
    return this.#sender.isSendingTo(to) || this.#preparing?.receivers.has(to) === true || this.#postponed.has(to);
  }

  /**
   * Sends a snapshot. `forRaft` is true for a member whose log is too far behind, and false for a node that follows
   * this one.
   */
  send(to: MemberId, forRaft: boolean, now: MonotonicMs, effects: ClusterEffect[]): void {
    const receiver = { to, forRaft, term: this.#replica.raft?.term ?? NO_TERM };
    // The image being prepared can be reused if it is at least as recent as the latest snapshot, because the log still
    // has all subsequent entries.
    if (this.#preparing !== undefined && this.#preparing.index >= this.index) {
      this.#preparing.receivers.set(to, receiver);
      return;
    }
    if (this.#replica.backlog.isBusy) {
      this.#postponed.set(to, forRaft);
      this.#replica.backlog.whenIdle(this.#sendPostponed);
      return;
    }
    const image = this.#replica.image();
    if (image === undefined) {
      this.#refuse(receiver, now, effects);
      return;
    }
    const { meta, steps } = image;
    const preparing = { index: meta.lastLog.index, receivers: new Map([[to, receiver]]) };
    this.#preparing = preparing;
    this.#work.begin(steps, now, effects, (bytes, at, out) => {
      if (this.#preparing === preparing) this.#preparing = undefined;
      for (const each of preparing.receivers.values()) this.#sendTo(each, { meta, bytes }, at, out);
    });
  }

  readonly #sendPostponed: Continuation = (now, effects) => {
    const postponed = [...this.#postponed];
    this.#postponed.clear();
    for (const [to, forRaft] of postponed) this.send(to, forRaft, now, effects);
  };

  #sendTo(receiver: Receiver, copy: StateCopy, now: MonotonicMs, effects: ClusterEffect[]): void {
    const events: TransferEvent[] = [];
    if (this.#sender.begin({ ...receiver, ...copy }, now, events)) this.#perform(events, now, effects);
    else this.#refuse(receiver, now, effects);
  }

  #refuse({ to, forRaft }: Receiver, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (forRaft) this.#replica.step({ kind: 'snapshotStatus', peer: to, ok: false }, now, effects);
  }

  onAck(
    from: MemberId,
    ack: Extract<PeerMessage, { kind: 'snapshotAck' }>,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    const events: TransferEvent[] = [];
    this.#sender.onAck(from, ack, now, events);
    this.#perform(events, now, effects);
  }

  #perform(events: readonly TransferEvent[], now: MonotonicMs, effects: ClusterEffect[]): void {
    for (const event of events) {
      if (event.kind === 'send') this.#context.router.send(event.to, event.message, effects);
      else if (event.forRaft)
        this.#replica.step({ kind: 'snapshotStatus', peer: event.to, ok: event.ok }, now, effects);
    }
  }

  // Receiving snapshots

  /**
   * The last chunk is acknowledged only after the whole image has been decoded. Until then, the sender resends that
   * chunk and sends nothing else.
   */
  onChunk(from: MemberId, chunk: SnapshotChunk, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#isReading) return;
    const { wanted, complete } = this.#receiver.onChunk(from, chunk);
    const { meta, forRaft } = chunk;
    const ack = { kind: 'snapshotAck', index: meta.lastLog.index, offset: wanted } as const;
    if (complete === undefined) {
      this.#context.router.send(from, ack, effects);
      return;
    }
    this.#isReading = true;
    this.#work.begin(readImage(complete), now, effects, (image, at, out) => {
      this.#isReading = false;
      this.#context.router.send(from, ack, out);
      if (!forRaft) this.#replica.onFollowedState(meta, image, at, out);
      else if (!this.#isInstalling) this.#onReceived(from, chunk, { bytes: complete, image }, at, out);
    });
  }

  /**
   * Offers a received snapshot to Raft as a replacement for its log. Only one snapshot is handled at a time, and Raft
   * requests another if it still needs one.
   */
  #onReceived(
    from: MemberId,
    { term, meta }: SnapshotChunk,
    { bytes, image }: { readonly bytes: Uint8Array; readonly image: ReadImage | DecodeError },
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    // An unreadable snapshot is not installed, because this node would then fail on every startup.
    if (!(image instanceof DecodeError)) {
      this.#offered.set(meta, { meta, bytes, image });
      this.#replica.step({ kind: 'snapshotReceived', from, term, meta }, now, effects);
    } else if (from === this.#replica.raft?.leader) this.#replica.stopReason = unreadableSnapshot(meta, image);
    else this.#replica.messagesDropped += 1;
  }

  install(meta: SnapshotMeta, effects: ClusterEffect[]): void {
    this.#isInstalling = true;
    this.#received = present(this.#offered.get(meta), 'a snapshot must be received before it is installed');
    this.#offered.delete(meta);
    effects.push({ kind: 'installSnapshot', meta, bytes: this.#received.bytes });
  }

  /** Permanently replaces the log with the local state, after this member has left the group. */
  installOwn(effects: ClusterEffect[]): void {
    const image = this.#replica.image();
    if (image === undefined) return;
    this.#isInstalling = true;
    effects.push({ kind: 'installSnapshot', meta: image.meta, bytes: inOneTurn(image.steps) });
  }

  /**
   * Called when the disk is too full for the installation. The log is unchanged, and the leader offers its snapshot
   * again.
   */
  onInstallRefused(): void {
    this.#received = undefined;
    this.#isInstalling = false;
  }

  /**
   * Called when the snapshot is durable, which must happen before it replaces the state. Returns undefined if another
   * snapshot has been requested in the meantime.
   */
  onInstalled(meta: SnapshotMeta): ReadImage | undefined {
    const received = this.#received;
    if (received === undefined || received.meta.lastLog.index !== meta.lastLog.index) return undefined;
    this.#received = undefined;
    this.#isInstalling = false;
    this.#schedule.index = meta.lastLog.index;
    return received.image;
  }
}
