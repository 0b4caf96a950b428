/** Takes a replica's snapshots, and transfers them between members (raft.md 10). */
import { present } from '../../../base/assert.ts';
import { EMPTY_BYTES } from '../../../base/bytes.ts';
import { DecodeError } from '../../../base/errors.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import { inOneTurn, type Steps } from '../../../base/steps.ts';
import { type LogIndex, type MemberId, NO_INDEX, NO_TERM, nodeIdOf, type RequestId } from '../../../model/ids.ts';
import type { SnapshotMeta } from '../../../model/cluster/log.ts';
import { PART_BYTES, WHOLE_PARTS_MAX } from '../../../model/cluster/snapshot-parts.ts';
import { KV_BYTES_MAX } from '../../../wire/kv/limits.ts';
import type { PeerMessage } from '../../../wire/peer/peer-message.ts';
import type { EtcdLog } from '../../etcd-backend/etcd-backend.ts';
import type { RaftInput } from '../../raft/messages.ts';
import type { BaseContext } from '../base-context.ts';
import { warn } from '../effects.ts';
import type { ClusterEffect } from '../messages.ts';
import type { LinkBacklogs } from '../peers/link-backlogs.ts';
import type { CatchUp } from './catch-up.ts';
import type { Consensus } from './consensus.ts';
import { ImageStream } from './image-stream.ts';
import { LongWork } from './long-work.ts';
import { type OpenImage, type ReadImage, readImage, type ReplicatedState } from './replicated-state.ts';
import { SnapshotDrafts, type SnapshotDraftsContext } from './snapshot-drafts.ts';
import { DEFAULT_SNAPSHOT_POLICY, SnapshotSchedule } from './snapshot-schedule.ts';
import { close, type Outgoing, SnapshotSender, type TransferEvent } from './snapshot-sender.ts';
import { isPlausible, type SnapshotChunk, SnapshotReceiver } from './snapshot-transfer.ts';
import type { Continuation, StoreBacklog } from './store-backlog.ts';
import { unreadableSnapshot } from './unreadable-state.ts';

/** After a large transfer, the entries that follow it are kept for as long as it took, and at least this long. */
const CATCH_UP_MS = 5_000;

/** An image of the replicated state, with its header. */
export interface StateCopy {
  readonly meta: SnapshotMeta;
  readonly bytes: Uint8Array | ImageStream;
}

/** A snapshot from another member. */
interface Received<Image = ReadImage> {
  readonly meta: SnapshotMeta;
  readonly size: number;
  /** The whole snapshot, or undefined if it is in the `received` draft. */
  readonly bytes: Uint8Array | undefined;
  readonly image: Image;
  /** False if the image has only been checked, and must be loaded from disk once it is installed. */
  readonly hasKeys: boolean;
}

type Installed = (image: ReadImage | DecodeError, now: MonotonicMs, effects: ClusterEffect[]) => void;

type Receiver = Pick<Outgoing, 'to' | 'forRaft' | 'term'>;

export type SnapshotsContext = Pick<BaseContext, 'config' | 'random' | 'router'> & SnapshotDraftsContext;

/** The replica whose state the snapshots save, send and replace. */
interface SnapshotReplica {
  readonly state: ReplicatedState;
  readonly backlog: StoreBacklog;
  readonly catchUp: CatchUp;
  readonly links: LinkBacklogs;
  readonly raft: Consensus | undefined;
  readonly sharedLog: EtcdLog | undefined;
  readonly hasVoters: boolean;
  readonly isLeader: boolean;
  stopReason: string | undefined;
  messagesDropped: number;
  step(input: RaftInput, now: MonotonicMs, effects: ClusterEffect[]): void;
  image(): { readonly meta: SnapshotMeta; readonly steps: Steps<Uint8Array> } | undefined;
  openImage(): { readonly meta: SnapshotMeta; readonly steps: Steps<OpenImage> } | undefined;
  onFollowedState(meta: SnapshotMeta, image: ReadImage | DecodeError, now: MonotonicMs, effects: ClusterEffect[]): void;
  onSnapshotFollowed(follower: MemberId, index: LogIndex, now: MonotonicMs): void;
}

export class Snapshots {
  readonly #context: SnapshotsContext;
  readonly #replica: SnapshotReplica;
  readonly #schedule: SnapshotSchedule;
  readonly #sender: SnapshotSender;
  readonly #receiver: SnapshotReceiver = new SnapshotReceiver();
  readonly #drafts: SnapshotDrafts;
  readonly #partBytes: number;
  /** For each member that is catching up from a snapshot, the first entry that it needs. */
  readonly #needed: Map<MemberId, { readonly index: number; readonly since: MonotonicMs; until: MonotonicMs }> =
    new Map();
  #isTrimDue = false;
  /** The images that are being serialized or decoded. */
  readonly #work: LongWork = new LongWork();
  /** The members that are waiting for an image that is still being serialized. */
  #preparing: { readonly index: LogIndex; readonly receivers: Map<MemberId, Receiver> } | undefined;
  /** The members that are waiting for the store to become idle. */
  readonly #postponed: Map<MemberId, Receiver> = new Map();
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

  constructor(context: SnapshotsContext, replica: SnapshotReplica) {
    this.#context = context;
    this.#replica = replica;
    this.#sender = new SnapshotSender(replica.links);
    const { snapshots = DEFAULT_SNAPSHOT_POLICY, quotaBytes = KV_BYTES_MAX } = context.config;
    this.#schedule = new SnapshotSchedule(snapshots, context.random, quotaBytes);
    this.#drafts = new SnapshotDrafts(context);
    this.#partBytes = context.config.snapshots?.partBytes ?? PART_BYTES;
  }

  /** The index of the latest snapshot on disk or in etcd. */
  get index(): LogIndex {
    return this.#schedule.index;
  }

  set index(index: LogIndex) {
    this.#schedule.index = index;
  }

  nextDeadline(): MonotonicMs {
    return Math.min(this.#sender.nextDeadline(), this.#work.nextDeadline(), this.#drafts.nextDeadline());
  }

  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (!this.#sender.isIdle) this.#tickSender(now, effects);
    this.#work.tick(now, effects);
    this.#drafts.tick(now, effects);
  }

  #tickSender(now: MonotonicMs, effects: ClusterEffect[]): void {
    // Raft is not notified of these, because it may already be waiting for another transfer in a later term.
    this.#sender.cancel((outgoing) => this.#isObsolete(outgoing), []);
    const events: TransferEvent[] = [];
    this.#cancelOutdated(events, effects);
    this.#sender.tick(now, events);
    this.#perform(events, now, effects);
  }

  /** Abandons pending work after this node has left the cluster. */
  end(effects: ClusterEffect[]): void {
    this.#work.end(effects);
    this.#replica.backlog.end(effects);
    this.#drafts.end();
  }

  onPartDone(id: RequestId, bytes: Uint8Array, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#drafts.onPartDone(id, bytes, now, effects);
  }

  #isLarge(bytes: number): boolean {
    return bytes > WHOLE_PARTS_MAX * this.#partBytes;
  }

  /** Starts an image of the current state. If it is large and `inParts` is set, it is only opened, not serialized. */
  #image(inParts: boolean): { readonly meta: SnapshotMeta; readonly steps: Steps<Uint8Array | OpenImage> } | undefined {
    const { kv } = this.#replica.state;
    return inParts && !kv.isUntouched && this.#isLarge(kv.imageBytes)
      ? this.#replica.openImage()
      : this.#replica.image();
  }

  #bytesOf(image: Uint8Array | OpenImage): StateCopy['bytes'] {
    return image instanceof Uint8Array ? image : new ImageStream(image, this.#partBytes);
  }

  // Taking snapshots

  onEntry(index: LogIndex, bytes: number): void {
    if (this.#schedule.onEntry(index, bytes)) this.#isTrimDue = true;
  }

  /** Called when all committed entries up to and including `index` have been applied. */
  onApplied(index: LogIndex, now: MonotonicMs, effects: ClusterEffect[]): void {
    this.#committedIndex = index;
    this.#takeIfDue(now, effects);
    if (!this.#isTrimDue || !this.#replica.hasVoters) return;
    this.#isTrimDue = false;
    const firstIndex = this.#schedule.firstInMemory(this.#firstNeeded(now), this.#replica.state.kv.imageBytes);
    this.#replica.step({ kind: 'trim', firstIndex: firstIndex as LogIndex }, now, effects);
  }

  /** Returns the first entry that members need after the snapshot that they are receiving or loading. */
  #firstNeeded(now: MonotonicMs): number {
    let first = this.#replica.raft?.compactFloor ?? Number.POSITIVE_INFINITY;
    for (const [member, { index, until }] of this.#needed) {
      if (now < until || this.isSendingTo(member)) first = Math.min(first, index);
      else this.#needed.delete(member);
    }
    return first;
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
      !this.#schedule.isDue(appliedIndex, state.kv.imageBytes, sharedLog !== undefined) ||
      sharedLog?.takesImage === false
    )
      return;
    if (backlog.isBusy) return backlog.whenIdle(this.#takeWhenIdle);
    const image = this.#image(sharedLog === undefined);
    if (image === undefined) return;
    const { meta, steps } = image;
    const keepFrom = this.#schedule.begin(appliedIndex);
    this.#work.begin(steps, now, effects, (result, at, out) => {
      const bytes = this.#bytesOf(result);
      if (bytes instanceof Uint8Array) this.#save(meta, bytes, keepFrom, at, out);
      else if (this.#isInstalling) {
        bytes.close();
        this.onRefused();
      } else
        this.#drafts.writeOwn(meta, bytes, out, (_none, then, last) =>
          this.#save(meta, undefined, keepFrom, then, last),
        );
    });
  }

  /** `bytes` is undefined if the snapshot is in the `own` draft. */
  #save(
    meta: SnapshotMeta,
    bytes: Uint8Array | undefined,
    keepFrom: number,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    const { sharedLog } = this.#replica;
    // Another snapshot may have superseded this one while it was being serialized.
    const isLate = this.#isInstalling || meta.lastLog.index < this.index || sharedLog?.takesImage === false;
    if (isLate) {
      if (bytes === undefined) this.#drafts.discardOwn(effects);
      this.onRefused();
    } else if (sharedLog !== undefined && bytes !== undefined) sharedLog.keepImage(meta, bytes, now);
    else {
      const content = bytes === undefined ? { bytes: EMPTY_BYTES, draft: 'own' as const } : { bytes };
      const first = Math.max(1, Math.min(this.#firstNeeded(now), keepFrom)) as LogIndex;
      effects.push({ kind: 'saveSnapshot', meta, ...content, keepFrom: first });
    }
  }

  /**
   * Copies the state for a backup. Returns false if this node has no replicated state. With `inParts`, a large copy is
   * a stream, which the caller must close.
   */
  copy(
    now: MonotonicMs,
    effects: ClusterEffect[],
    done: (copy: StateCopy, effects: ClusterEffect[]) => void,
    onAbandoned: (effects: ClusterEffect[]) => void,
    inParts = false,
  ): boolean {
    if (this.#replica.backlog.isBusy) {
      this.#replica.backlog.whenIdle((at, out) => {
        if (!this.copy(at, out, done, onAbandoned, inParts)) onAbandoned(out);
      }, onAbandoned);
      return true;
    }
    const image = this.#image(inParts);
    if (image === undefined) return false;
    const { meta, steps } = image;
    this.#work.begin(
      steps,
      now,
      effects,
      (result, _at, out) => done({ meta, bytes: this.#bytesOf(result) }, out),
      onAbandoned,
    );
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
    this.#send({ to, forRaft, term: this.#replica.raft?.term ?? NO_TERM }, now, effects);
  }

  /** Returns true if the snapshot is for Raft, and this node no longer leads the term in which Raft requested it. */
  #isObsolete({ forRaft, term }: Receiver): boolean {
    return forRaft && !(this.#replica.isLeader && this.#replica.raft?.term === term);
  }

  /** Cancels the transfers that keep too much compacted history in memory. Their receivers then get a newer image. */
  #cancelOutdated(events: TransferEvent[], effects: ClusterEffect[]): void {
    const { eventsFrom, compacted } = this.#replica.state.kv.position;
    if (eventsFrom >= compacted) return;
    this.#sender.cancel(({ bytes }) => bytes instanceof ImageStream && bytes.isOutdated, events);
    for (const { to } of events)
      warn(
        `restarting the snapshot for node ${nodeIdOf(to)}: clients overwrite data faster than that node receives it`,
        effects,
      );
  }

  #send(receiver: Receiver, now: MonotonicMs, effects: ClusterEffect[]): void {
    const { to, forRaft } = receiver;
    if (this.#isObsolete(receiver)) return;
    // Raft asks again if a transfer takes a minute, which must not restart it.
    if (this.#sender.isStreaming(receiver)) return;
    const { raft, state } = this.#replica;
    if (forRaft && raft !== undefined && this.#isLarge(state.kv.imageBytes))
      this.#needed.set(to, { index: raft.compactFloor, since: now, until: now });
    // The image being prepared can be reused if it is at least as recent as the latest snapshot, because the log still
    // has all subsequent entries.
    if (this.#preparing !== undefined && this.#preparing.index >= this.index) {
      this.#preparing.receivers.set(to, receiver);
      return;
    }
    if (this.#replica.backlog.isBusy) {
      this.#postponed.set(to, receiver);
      this.#replica.backlog.whenIdle(this.#sendPostponed);
      return;
    }
    const image = this.#image(true);
    if (image === undefined) {
      this.#refuse(receiver, now, effects);
      return;
    }
    const { meta, steps } = image;
    const preparing = { index: meta.lastLog.index, receivers: new Map([[to, receiver]]) };
    this.#preparing = preparing;
    this.#work.begin(steps, now, effects, (result, at, out) => {
      if (this.#preparing === preparing) this.#preparing = undefined;
      // Open all streams first, because the image is released when its last stream is closed.
      const copies = [...preparing.receivers.values()].map((each) => ({ each, bytes: this.#bytesOf(result) }));
      for (const { each, bytes } of copies) this.#sendTo(each, { meta, bytes }, at, out);
    });
  }

  readonly #sendPostponed: Continuation = (now, effects) => {
    const postponed = [...this.#postponed.values()];
    this.#postponed.clear();
    for (const receiver of postponed) this.#send(receiver, now, effects);
  };

  #sendTo(receiver: Receiver, copy: StateCopy, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#isObsolete(receiver)) return close(copy);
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
      else if (event.forRaft) {
        const needed = this.#needed.get(event.to);
        if (needed !== undefined && event.ok) needed.until = now + Math.max(CATCH_UP_MS, now - needed.since);
        this.#replica.step({ kind: 'snapshotStatus', peer: event.to, ok: event.ok }, now, effects);
      } else if (event.ok) this.#replica.onSnapshotFollowed(event.to, event.index, now);
    }
  }

  // Receiving snapshots

  /**
   * The last chunk is acknowledged only after the whole image has been decoded. Until then, the sender resends that
   * chunk and sends nothing else.
   */
  onChunk(from: MemberId, chunk: SnapshotChunk, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#isReading) return;
    // A former leader's chunks must not interrupt the transfer from the current one.
    if (chunk.forRaft && chunk.term < (this.#replica.raft?.term ?? NO_TERM)) return;
    this.#replica.catchUp.onChunk(from, chunk, now);
    if (this.#isLarge(chunk.size) && isPlausible(chunk)) return this.#onLargeChunk(from, chunk, now, effects);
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
      else if (!this.#isInstalling) this.#onReceived(from, chunk, { bytes: complete, image, hasKeys: true }, at, out);
    });
  }

  #onLargeChunk(from: MemberId, chunk: SnapshotChunk, now: MonotonicMs, effects: ClusterEffect[]): void {
    if (this.#isInstalling) return;
    // Two large states must not be in memory together, and the old one is needed until the new one is on disk.
    const { imageBytes } = this.#replica.state.kv;
    const loadsLater = chunk.forRaft && this.#context.config.isDirectoryLocked && this.#isLarge(imageBytes);
    const received = this.#drafts.onChunk(from, chunk, !loadsLater, now, effects);
    if (received === undefined) return;
    if (chunk.forRaft) this.#onReceived(from, chunk, { ...received, bytes: undefined }, now, effects);
    else this.#replica.onFollowedState(chunk.meta, received.image, now, effects);
  }

  /**
   * Offers a received snapshot to Raft as a replacement for its log. Only one snapshot is handled at a time, and Raft
   * requests another if it still needs one.
   */
  #onReceived(
    from: MemberId,
    { term, meta, size }: SnapshotChunk,
    { bytes, image, hasKeys }: Omit<Received<ReadImage | DecodeError>, 'meta' | 'size'>,
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): void {
    // An unreadable snapshot is not installed, because this node would then fail on every startup.
    if (!(image instanceof DecodeError)) {
      this.#offered.set(meta, { meta, size, bytes, image, hasKeys });
      this.#replica.step({ kind: 'snapshotReceived', from, term, meta }, now, effects);
    } else if (from === this.#replica.raft?.leader) this.#replica.stopReason = unreadableSnapshot(meta, image);
    else this.#replica.messagesDropped += 1;
  }

  install(meta: SnapshotMeta, now: MonotonicMs, effects: ClusterEffect[]): void {
    const received = present(this.#offered.get(meta), 'a snapshot must be received before it is installed');
    const { bytes } = received;
    this.#offered.delete(meta);
    if (bytes === undefined && !this.#drafts.takeReceived(meta)) {
      this.#replica.step({ kind: 'installRefused' }, now, effects);
      return;
    }
    this.#isInstalling = true;
    this.#received = received;
    if (this.#drafts.isWritingOwn) {
      this.#drafts.discardOwn(effects);
      this.onRefused();
    }
    const content = bytes === undefined ? { bytes: EMPTY_BYTES, draft: 'received' as const } : { bytes };
    effects.push({ kind: 'installSnapshot', meta, ...content });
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
   * Called when the snapshot is durable, which must happen before it replaces the state. `done` is called once the
   * image is in memory, unless another snapshot has been requested in the meantime.
   */
  onInstalled(meta: SnapshotMeta, now: MonotonicMs, effects: ClusterEffect[], done: Installed): void {
    const received = this.#received;
    if (received === undefined || received.meta.lastLog.index !== meta.lastLog.index) return;
    const { state } = this.#replica;
    this.#received = undefined;
    this.#schedule.index = meta.lastLog.index;
    const onLoaded: Installed = (image, at, out) => {
      this.#isInstalling = false;
      done(image, at, out);
    };
    if (received.hasKeys || meta.lastLog.index <= state.appliedIndex) return onLoaded(received.image, now, effects);
    state.unloadKeys();
    this.#replica.backlog.onReplaced();
    this.#drafts.load(meta, received.size, effects, onLoaded);
  }
}
