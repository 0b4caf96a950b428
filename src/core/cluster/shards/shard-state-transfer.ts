/**
 * Sends application state from a shard's owner directly to the next owner, in pieces. This happens after the
 * application has released the shard, and before the release is acknowledged to the leader. The transfer is best
 * effort: state that is lost or late is dropped, and the shard moves anyway.
 *
 * State from an older proposal is never passed to an application. A shard map proposal names each shard's active owner
 * and epoch, which do not change until it is committed. State is therefore valid only for the commit of that proposal,
 * and only from that owner and epoch.
 */
import { concatBytes } from '../../../base/bytes.ts';
import type { MonotonicMs } from '../../../base/machine.ts';
import { type Boot, isAttachedBoot, type LogIndex, type NodeId, type ShardId } from '../../../model/ids.ts';
import type { HandOverStats } from '../../../model/node/node-stats.ts';
import {
  type FormerOwner,
  HANDED_OVER_BYTES_MAX,
  type OwnerPair,
  SHARD_STATE_BYTES_MAX,
  type ShardState,
  type SharedShards,
} from '../../../model/shards/shard-map.ts';
import type { PeerMessage, StatePiece } from '../../../wire/peer/peer-message.ts';
import type { BaseContext } from '../base-context.ts';
import type { ClusterEffect } from '../messages.ts';
import type { Peers } from '../peers/peers.ts';
import type { Replica } from '../replica/replica.ts';

/** The size of one message. It is small because heartbeats share the link. */
const MESSAGE_BYTES = 256 * 1024;
/** The approximate overhead of a piece, excluding its payload. */
const PIECE_HEAD_BYTES = 16;
const RESEND_MS = 50;
/** The safety margin before the release deadline, which leaves time to acknowledge the release to the leader. */
const DEADLINE_MARGIN_MS = 25;
/** How long a transfer may take, unless `--ack-timeout` is longer or the release's deadline comes first. */
const TRANSFER_MS = 2_000;
/** The maximum total size of the state buffered for shards that this node does not own yet. */
const INCOMING_BYTES_MAX = 2 * HANDED_OVER_BYTES_MAX;
/** The largest possible number of shards. */
const INCOMING_SHARDS_MAX = 65_536;

export type StateMessage = Extract<PeerMessage, { kind: 'handOver' }>;
export type StateAck = Extract<PeerMessage, { kind: 'handOverAck' }>;

/** A release that the leader has requested. The arrays are parallel, with one element per shard. */
export interface Releasing {
  readonly version: LogIndex;
  readonly deadline: MonotonicMs;
  readonly shards: readonly ShardId[];
  readonly epochs: readonly LogIndex[];
  readonly to: readonly (OwnerPair | undefined)[];
}

interface Batch {
  readonly seq: number;
  readonly pieces: StatePiece[];
  bytesLeft: number;
}

interface Outgoing {
  readonly to: OwnerPair;
  readonly batches: Batch[];
  sentAt: MonotonicMs;
}

interface Incoming {
  readonly version: LogIndex;
  readonly from: FormerOwner;
  readonly size: number;
  readonly parts: Uint8Array[];
  received: number;
}

export interface ShardStateTransferContext extends Pick<BaseContext, 'config' | 'router'> {
  readonly ownMember: {
    readonly replica: Pick<Replica, 'links'>;
  };
  readonly peers: Pick<Peers, 'peer'>;
}

export class ShardStateTransfer {
  readonly #context: ShardStateTransferContext;
  #boot: Boot;
  readonly #outgoing: Map<NodeId, Outgoing> = new Map();
  readonly #incoming: Map<ShardId, Incoming> = new Map();
  /**
   * The state of shards that this application has released and that no other node serves yet. If a shard ends up
   * staying, its state is returned to the application.
   */
  readonly #own: Map<ShardId, { readonly epoch: LogIndex; readonly bytes: Uint8Array }> = new Map();
  /** The state of shards that this node has started to serve. It is kept until the application fetches it. */
  readonly #ready: Map<ShardId, { readonly epoch: LogIndex; readonly bytes: Uint8Array }> = new Map();
  readonly stats: HandOverStats = {
    statesSent: 0,
    statesArrived: 0,
    statesDelivered: 0,
    statesDropped: 0,
  };
  #releasing: Releasing | undefined;
  /**
   * The time at which the release is reported to the leader even if an acknowledgement is missing, or Infinity if there
   * is nothing to report.
   */
  #until: MonotonicMs = Number.POSITIVE_INFINITY;
  /** Whether a newer proposal has replaced the one that started the release, which makes sending pointless. */
  #isOutdated = false;
  #seq = 0;
  #incomingBytes = 0;

  constructor(context: ShardStateTransferContext, boot: Boot) {
    this.#context = context;
    this.#boot = boot;
  }

  nextDeadline(): MonotonicMs {
    let next = this.#until;
    for (const { sentAt } of this.#outgoing.values()) next = Math.min(next, sentAt + RESEND_MS);
    return next;
  }

  /** Drops everything that belongs to the previous boot ID. */
  onNewBoot(boot: Boot): void {
    this.#boot = boot;
    this.#cancel();
    this.#own.clear();
    this.#ready.clear();
    for (const [shard, incoming] of this.#incoming) this.#drop(shard, incoming);
  }

  /** Moves the states to the slots that their shards have after a resize, and drops those of the retired set. */
  onRenumbered({ count, before, after }: SharedShards = { count: 0, before: 0, after: 0 }): void {
    const remains = (slot: number): boolean => slot >= before && slot < before + count;
    for (const [slot, incoming] of this.#incoming) if (!remains(slot)) this.#drop(slot, incoming);
    for (const states of [this.#own, this.#incoming] as Map<number, unknown>[]) {
      const remaining = [...states].filter(([slot]) => remains(slot));
      states.clear();
      for (const [slot, state] of remaining) states.set(slot - before + after, state);
    }
  }

  get #takesState(): boolean {
    return this.#context.config.hasAcquireHook || isAttachedBoot(this.#boot);
  }

  // Releasing side

  /** Called when the application is asked to release these shards. */
  onRelease(releasing: Releasing): void {
    this.#cancel();
    this.#releasing = releasing;
    this.#isOutdated = false;
  }

  /** Whether the application has handed over state for shards that have not moved yet. */
  get hasOwnStates(): boolean {
    return this.#own.size > 0;
  }

  /** Sends the states of released shards again for a newer proposal. The result has the same meaning as `begin`'s. */
  resend(releasing: Releasing, now: MonotonicMs, effects: ClusterEffect[]): boolean {
    this.onRelease(releasing);
    const states = releasing.shards.flatMap((shard, i) => {
      const own = this.#own.get(shard);
      return own !== undefined && own.epoch === releasing.epochs[i] ? [{ shard, bytes: own.bytes }] : [];
    });
    return this.begin({ version: releasing.version, states }, now, effects);
  }

  /** Called when the release request is no longer in effect. */
  onReleaseOver(version: LogIndex): void {
    if (this.#releasing?.version === version) this.#cancel();
  }

  /**
   * Starts sending the states that the application provided when it released its shards. Returns true if a transfer has
   * started, in which case `tick` returns the version once the release can be reported to the leader.
   */
  begin(
    { version, states }: { readonly version: LogIndex; readonly states: readonly ShardState[] },
    now: MonotonicMs,
    effects: ClusterEffect[],
  ): boolean {
    const releasing = this.#releasing;
    if (releasing === undefined || releasing.version !== version || this.#until !== Number.POSITIVE_INFINITY)
      return false;
    const limitMs = Math.max(TRANSFER_MS, this.#context.config.sharding.ackTimeoutMs);
    const until = Math.min(releasing.deadline - DEADLINE_MARGIN_MS, now + limitMs);
    if (states.length === 0 || now >= until) return false;
    this.#pack(releasing, states);
    if (this.#isOutdated) this.#outgoing.clear();
    for (const outgoing of this.#outgoing.values()) this.#send(outgoing, now, effects);
    if (this.#outgoing.size === 0) return false;
    this.#until = until;
    return true;
  }

  onAck(from: NodeId, ack: StateAck, now: MonotonicMs, effects: ClusterEffect[]): void {
    const outgoing = this.#outgoing.get(from);
    const first = outgoing?.batches[0];
    if (outgoing === undefined || first?.seq !== ack.seq || ack.version !== this.#releasing?.version) return;
    outgoing.batches.shift();
    for (const { offset, size, bytes } of first.pieces) if (offset + bytes.length === size) this.stats.statesSent += 1;
    if (outgoing.batches.length === 0) this.#outgoing.delete(from);
    else this.#send(outgoing, now, effects);
  }

  /** Returns the version of the release that can now be reported to the leader, if there is one. */
  tick(now: MonotonicMs, effects: ClusterEffect[]): LogIndex | undefined {
    for (const outgoing of this.#outgoing.values()) {
      if (now < outgoing.sentAt + RESEND_MS) continue;
      if (this.#isInTransit(outgoing, now)) outgoing.sentAt = now;
      else this.#send(outgoing, now, effects);
    }
    if (this.#until === Number.POSITIVE_INFINITY || (this.#outgoing.size > 0 && now < this.#until)) return undefined;
    for (const { batches } of this.#outgoing.values())
      for (const { pieces } of batches) this.stats.statesDropped += pieces.length;
    this.#outgoing.clear();
    this.#until = Number.POSITIVE_INFINITY;
    return this.#releasing?.version;
  }

  // Receiving side

  onPieces(from: NodeId, message: StateMessage, effects: ClusterEffect[]): void {
    const { version, seq, fromBoot, toBoot, pieces } = message;
    if (toBoot !== this.#boot) return;
    // Acknowledge the message even if it is dropped, so that it is not resent.
    this.#context.router.sendToNode(from, { kind: 'handOverAck', version, seq }, effects);
    if (!this.#takesState) return;
    for (const piece of pieces) this.#onPiece({ node: from, boot: fromBoot, epoch: piece.epoch }, version, piece);
  }

  /**
   * Called when this node starts serving these shards because map `version` was committed. Makes the state received for
   * that version available to `fetch`.
   */
  onStart(
    started: {
      readonly shards: readonly ShardId[];
      readonly epoch: LogIndex;
      readonly from: readonly (FormerOwner | undefined)[];
    },
    version: LogIndex,
  ): void {
    const { shards, epoch, from } = started;
    if (this.#own.size + this.#incoming.size === 0) return;
    for (const [i, shard] of shards.entries()) {
      const former = from[i];
      const isOwn = former?.boot === this.#boot && former.node === this.#context.config.nodeId;
      const bytes = isOwn ? this.#takeOwn(shard, former.epoch) : this.#takeIncoming(shard, version, former);
      if (bytes === undefined || !this.#takesState) continue;
      this.#ready.set(shard, { epoch, bytes });
    }
  }

  /**
   * Drops the states from older proposals after the shard maps have changed. `newest` is the pending version, or the
   * active version if none is pending.
   */
  onMaps(newest: LogIndex, now: MonotonicMs, isOwn: (shard: ShardId) => boolean): void {
    if (this.#releasing !== undefined && this.#releasing.version !== newest) {
      this.#isOutdated = true;
      this.#outgoing.clear();
      if (this.#until !== Number.POSITIVE_INFINITY) this.#until = now;
    }
    for (const [shard, incoming] of this.#incoming) if (incoming.version < newest) this.#drop(shard, incoming);
    for (const shard of this.#own.keys()) if (!isOwn(shard)) this.#own.delete(shard);
  }

  /** Returns and removes the state that was handed over for a shard, so it can be fetched only once. */
  fetch(shard: ShardId, epoch: LogIndex): Uint8Array | undefined {
    const ready = this.#ready.get(shard);
    this.#ready.delete(shard);
    if (ready === undefined || ready.epoch !== epoch) return undefined;
    this.stats.statesDelivered += 1;
    return ready.bytes;
  }

  #pack(releasing: Releasing, states: readonly ShardState[]): void {
    const indexByShard = new Map(releasing.shards.map((shard, i) => [shard, i]));
    let total = 0;
    for (const { shard, bytes } of states) {
      const shardIndex = indexByShard.get(shard);
      total += bytes.length;
      if (shardIndex === undefined || bytes.length > SHARD_STATE_BYTES_MAX || total > HANDED_OVER_BYTES_MAX) {
        this.stats.statesDropped += 1;
        continue;
      }
      const epoch = releasing.epochs[shardIndex] as LogIndex;
      this.#own.set(shard, { epoch, bytes });
      const to = releasing.to[shardIndex];
      if (to !== undefined && to.node !== this.#context.config.nodeId) this.#addTo(to, { shard, epoch, bytes });
    }
  }

  #addTo(to: OwnerPair, { shard, epoch, bytes }: ShardState & { readonly epoch: LogIndex }): void {
    const outgoing = this.#outgoing.getOrInsert(to.node, { to, batches: [], sentAt: 0 });
    let offset = 0;
    do {
      let batch = outgoing.batches.at(-1);
      if (batch === undefined || batch.bytesLeft <= 0) {
        this.#seq += 1;
        batch = { seq: this.#seq, pieces: [], bytesLeft: MESSAGE_BYTES };
        outgoing.batches.push(batch);
      }
      const part = bytes.subarray(offset, offset + batch.bytesLeft);
      batch.pieces.push({ shard, epoch, offset, size: bytes.length, bytes: part });
      batch.bytesLeft -= part.length + PIECE_HEAD_BYTES;
      offset += part.length;
    } while (offset < bytes.length);
  }

  #send(outgoing: Outgoing, now: MonotonicMs, effects: ClusterEffect[]): void {
    const batch = outgoing.batches[0];
    const releasing = this.#releasing;
    if (batch === undefined || releasing === undefined) return;
    outgoing.sentAt = now;
    const { node, boot } = outgoing.to;
    const { seq, pieces } = batch;
    const { version } = releasing;
    const message = { kind: 'handOver', version, seq, fromBoot: this.#boot, toBoot: boot, pieces } as const;
    this.#context.router.sendToNode(node, message, effects);
  }

  #isInTransit({ to }: Outgoing, now: MonotonicMs): boolean {
    const member = this.#context.peers.peer(to.node)?.member;
    return member !== undefined && now - this.#context.ownMember.replica.links.lastAt(member, now) < 2 * RESEND_MS;
  }

  #cancel(): void {
    this.#releasing = undefined;
    this.#outgoing.clear();
    this.#until = Number.POSITIVE_INFINITY;
  }

  #onPiece(from: FormerOwner, version: LogIndex, piece: StatePiece): void {
    const { shard, offset, size, bytes } = piece;
    const known = this.#incoming.get(shard);
    if (known !== undefined && known.version > version) return;
    if (offset === 0 && (known === undefined || known.version < version)) {
      if (known !== undefined) this.#drop(shard, known);
      const isTooLarge = size > SHARD_STATE_BYTES_MAX || this.#incomingBytes + size > INCOMING_BYTES_MAX;
      if (isTooLarge || this.#incoming.size >= INCOMING_SHARDS_MAX) {
        this.stats.statesDropped += 1;
        return;
      }
      this.#incoming.set(shard, { version, from, size, parts: [], received: 0 });
      this.#incomingBytes += size;
    }
    const incoming = this.#incoming.get(shard);
    if (incoming === undefined || incoming.version !== version || !isSame(incoming.from, from)) return;
    if (offset !== incoming.received || incoming.size !== size || offset + bytes.length > size) return;
    if (bytes.length === 0 && incoming.parts.length > 0) return;
    incoming.parts.push(bytes);
    incoming.received += bytes.length;
    if (incoming.received === size) this.stats.statesArrived += 1;
  }

  #takeIncoming(shard: ShardId, version: LogIndex, from: FormerOwner | undefined): Uint8Array | undefined {
    const incoming = this.#incoming.get(shard);
    if (incoming === undefined) return undefined;
    const isValid = incoming.version === version && from !== undefined && isSame(incoming.from, from);
    if (!isValid || incoming.received < incoming.size) {
      this.#drop(shard, incoming);
      return undefined;
    }
    this.#incoming.delete(shard);
    this.#incomingBytes -= incoming.size;
    return concatBytes(incoming.parts);
  }

  #takeOwn(shard: ShardId, epoch: LogIndex): Uint8Array | undefined {
    const own = this.#own.get(shard);
    this.#own.delete(shard);
    return own?.epoch === epoch ? own.bytes : undefined;
  }

  #drop(shard: ShardId, incoming: Incoming): void {
    this.#incoming.delete(shard);
    this.#incomingBytes -= incoming.size;
    this.stats.statesDropped += 1;
  }
}

function isSame(a: FormerOwner, b: FormerOwner): boolean {
  return a.node === b.node && a.boot === b.boot && a.epoch === b.epoch;
}
