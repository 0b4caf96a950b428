/** Snapshots of one replica: when it takes them, and how they travel between members (raft.md 10). */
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
import { unreadableSnapshot } from './unreadable-state.ts';

/** An image of the agreed state, with its header. */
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
  /** Images in the making, and one that is being read. */
  readonly #work: LongWork = new LongWork();
  /** Members that wait for an image in the making. */
  #preparing: { readonly index: LogIndex; readonly receivers: Map<MemberId, Receiver> } | undefined;
  #isReading = false;
  /** Those that Raft was told of, by the header that it keeps while it may still ask for the install. */
  readonly #offered: WeakMap<SnapshotMeta, Received> = new WeakMap();
  /** It takes the place of the log. */
  #received: Received | undefined;
  #isInstalling = false;
  /** The last entry that came through the log, as opposed to the stream of a voter. */
  #committedIndex: LogIndex = NO_INDEX;

  constructor(context: ClusterContext, replica: Replica) {
    this.#context = context;
    this.#replica = replica;
    this.#schedule = new SnapshotSchedule(context.config.snapshots ?? DEFAULT_SNAPSHOT_POLICY, context.random);
  }

  /** Of the newest snapshot on disk, or in etcd. */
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

  /** This node has left the cluster. */
  end(effects: ClusterEffect[]): void {
    this.#work.end(effects);
  }

  // Taking them.

  onEntry(index: LogIndex, bytes: number): void {
    this.#schedule.onEntry(index, bytes);
  }

  /** All committed entries through `index` are applied. */
  onApplied(index: LogIndex, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#committedIndex = index;
    this.#takeIfDue(now, effects);
  }

  /** The disk is nearly full: a snapshot lets the log give back what it can. */
  hasten(now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#schedule.hasten();
    this.#takeIfDue(now, effects);
  }

  onSaved(index: LogIndex): void {
    this.#schedule.onSaved(index);
  }

  /** It could not be written, and is tried again later. */
  onRefused(): void {
    this.#schedule.onRefused(this.#replica.state.appliedIndex);
  }

  #takeIfDue(now: MonotonicMs, effects: ClusterEffect[]): void {
    const { state, sharedLog } = this.#replica;
    const { appliedIndex } = state;
    // A node that followed before it was a member is ahead of its log, and a snapshot that is being installed is newer than the state.
    const isBesideLog = this.#committedIndex !== appliedIndex || this.#isInstalling;
    if (isBesideLog || !this.#schedule.isDue(appliedIndex, state.kv.imageBytes) || sharedLog?.takesImage === false)
      return;
    const image = this.#replica.image();
    if (image === undefined) return;
    const { meta, steps } = image;
    const keepFrom = this.#schedule.begin(appliedIndex, state.kv.imageBytes);
    this.#work.begin(steps, now, effects, (bytes, at, out) => this.#save({ meta, bytes }, keepFrom, at, out));
  }

  #save(copy: StateCopy, keepFrom: number, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { raft, sharedLog } = this.#replica;
    // Another one may have taken its place while it was made.
    const isLate = this.#isInstalling || copy.meta.lastLog.index < this.index || sharedLog?.takesImage === false;
    if (isLate) this.onRefused();
    else if (sharedLog !== undefined) sharedLog.keepImage(copy.meta, copy.bytes, now);
    else {
      // Members that are being sent a snapshot still need the entries that follow it.
      const floor = raft?.compactFloor ?? Number.POSITIVE_INFINITY;
      effects.push({ kind: 'saveSnapshot', ...copy, keepFrom: Math.max(1, Math.min(floor, keepFrom)) as LogIndex });
    }
  }

  /** For a backup. False if there is no agreed state here. */
  copy(
    now: MonotonicMs,
    effects: ClusterEffect[],
    done: (copy: StateCopy, effects: ClusterEffect[]) => void,
    onAbandoned: (effects: ClusterEffect[]) => void,
  ): boolean {
    const image = this.#replica.image();
    if (image === undefined) return false;
    const { meta, steps } = image;
    this.#work.begin(steps, now, effects, (bytes, _at, out) => done({ meta, bytes }, out), onAbandoned);
    return true;
  }

  // Sending them.

  isSendingTo(to: MemberId): boolean {
    return this.#sender.isSendingTo(to) || this.#preparing?.receivers.has(to) === true;
  }

  /** `forRaft`: to a member whose log lacks too much; else to a node that follows this one. */
  send(to: MemberId, forRaft: boolean, now: MonotonicMs, effects: ClusterEffect[]): void {
    const receiver = { to, forRaft, term: this.#replica.raft?.term ?? NO_TERM };
    // The log still has all entries after an image that is no older than its snapshot.
    if (this.#preparing !== undefined && this.#preparing.index >= this.index) {
      this.#preparing.receivers.set(to, receiver);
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

  // Receiving them.

  /** The last chunk is acknowledged when all is read: until then the sender sends nothing else, and repeats that chunk. */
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

  /** A snapshot that is to take the place of the log. One at a time: Raft asks again for another that it still needs. */
  #onReceived(
    from: MemberId,
    { term, meta }: SnapshotChunk,
    { bytes, image }: { readonly bytes: Uint8Array; readonly image: ReadImage | DecodeError },
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    // One that cannot be read is not installed: it would stop this node at every start.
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

  /** The state as it is here takes the place of the log, for good: this member has left the group. */
  installOwn(effects: ClusterEffect[]): void {
    const image = this.#replica.image();
    if (image === undefined) return;
    this.#isInstalling = true;
    effects.push({ kind: 'installSnapshot', meta: image.meta, bytes: inOneTurn(image.steps) });
  }

  /** The disk is full: the log stays as it is, and the leader offers its snapshot again. */
  onInstallRefused(): void {
    this.#received = undefined;
    this.#isInstalling = false;
  }

  /** It is durable: only now the state may change to it. Undefined when another one was asked for since. */
  onInstalled(meta: SnapshotMeta): ReadImage | undefined {
    const received = this.#received;
    if (received === undefined || received.meta.lastLog.index !== meta.lastLog.index) return undefined;
    this.#received = undefined;
    this.#isInstalling = false;
    this.#schedule.index = meta.lastLog.index;
    return received.image;
  }
}
