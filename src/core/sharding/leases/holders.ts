/**
 * Tracks the processes that renew their leases with this leader. For each node, it stores the accepted process and at
 * most one other process that claims the same node ID. Processes are distinguished by their boot IDs (ownership.md
 * O-10, O-13). A new leader starts with an empty list.
 */
import type { Boot, LogIndex, NodeId, ShardId } from '../../../model/ids.ts';
import type { LeaseRenew } from '../../../wire/sharding/lease.ts';
import type { OwnerPair } from '../rules.ts';

/** The maximum number of nodes in a cluster that can hold leases. It limits the memory that forged renewals can use. */
export const HOLDERS_MAX = 5_000;
/**
 * The maximum number of exited processes to remember. If one is forgotten, its shards move only after its lease has
 * expired.
 */
const ENDED_MAX = 4_096;

/** A process that renews its lease. */
export interface Holder {
  readonly node: NodeId;
  readonly boot: Boot;
  readonly since: number;
  seq: number;
  heardAt: number;
  appliedIndex: LogIndex;
  releasedVersion: LogIndex;
  /** Whether the latest renewal reported a slow release (O-30). */
  isReleasing: boolean;
  isResending?: boolean;
  isStopping?: boolean;
  /** The shards that the slow release is still waiting for, if the holder has reported them (O-33). */
  held?: readonly ShardId[] | undefined;
  /** The number of renewals since the holder last sent that list. */
  heldAge?: number;
  exitedBoot: Boot | undefined;
  wantsShards: boolean;
  /** The time of the last grant (O-10), or undefined if there has not been one yet. */
  grantedAt: number | undefined;
  /** The latest renewal that could not be granted yet (O-9). For a claimant, this is its latest renewal. */
  kept: LeaseRenew | undefined;
}

/** Classifies the sender of a renewal. */
export type RenewalSender =
  | { readonly kind: 'holder' | 'claimant'; readonly holder: Holder; readonly isNew: boolean }
  /**
   * The renewal is a stale duplicate, comes from a process that has exited, or would exceed the limit of `HOLDERS_MAX`
   * nodes.
   */
  | { readonly kind: 'ignored' };

const IGNORED: RenewalSender = { kind: 'ignored' };

export class Holders {
  readonly #accepted: Map<NodeId, Holder> = new Map();
  readonly #claimants: Map<NodeId, Holder> = new Map();
  readonly #ended: Set<string> = new Set();
  /** The number of changes to the progress of releases, including those that come from a process ending. */
  releaseReports = 0;

  get size(): number {
    return this.#accepted.size;
  }

  get(node: NodeId): Holder | undefined {
    return this.#accepted.get(node);
  }

  /** Returns the node's accepted holder, if it has this boot ID. */
  find(pair: OwnerPair): Holder | undefined {
    const holder = this.#accepted.get(pair.node);
    return holder?.boot === pair.boot ? holder : undefined;
  }

  accepted(): Iterable<Holder> {
    return this.#accepted.values();
  }

  claimed(): Iterable<Holder> {
    return this.#claimants.values();
  }

  /**
   * Records a renewal. If its `seq` is not higher than the last one, it is a stale duplicate (O-10). The first process
   * to renew under a node ID becomes that node's holder (O-13).
   */
  hear(renew: LeaseRenew, now: number): RenewalSender {
    if (this.hasEnded(renew)) return IGNORED;
    const accepted = this.#accepted.get(renew.node);
    if (accepted === undefined && this.#accepted.size >= HOLDERS_MAX) return IGNORED;
    const isAccepted = accepted === undefined || accepted.boot === renew.boot;
    const rows = isAccepted ? this.#accepted : this.#claimants;
    let holder = rows.get(renew.node);
    const isNew = holder?.boot !== renew.boot;
    if (holder === undefined || isNew) {
      holder = newHolder(renew, now);
      rows.set(renew.node, holder);
    } else if (renew.seq <= holder.seq) {
      return IGNORED;
    }
    holder.seq = renew.seq;
    holder.heardAt = now;
    holder.appliedIndex = renew.appliedIndex;
    this.noteRelease(holder, renew.releasedVersion, renew.isReleasing === true);
    holder.exitedBoot ??= renew.exitedBoot;
    holder.wantsShards = renew.wantsShards;
    holder.isResending = renew.isResending === true;
    holder.isStopping = renew.isStopping === true;
    return { kind: isAccepted ? 'holder' : 'claimant', holder, isNew };
  }

  noteRelease(holder: Holder, version: LogIndex, isReleasing: boolean): void {
    if (version > holder.releasedVersion || isReleasing !== holder.isReleasing) this.releaseReports += 1;
    if (version > holder.releasedVersion) holder.releasedVersion = version;
    holder.isReleasing = isReleasing;
    if (!isReleasing) holder.held = undefined;
  }

  /**
   * Records that the process will never serve again, because it has released its lease or a newer process holds the
   * lock on its data directory.
   */
  end(pair: OwnerPair): void {
    this.#ended.add(keyOf(pair));
    this.releaseReports += 1;
    if (this.#ended.size > ENDED_MAX) {
      for (const oldest of this.#ended) {
        this.#ended.delete(oldest);
        break;
      }
    }
    if (this.find(pair) !== undefined) this.#accepted.delete(pair.node);
    if (this.#claimants.get(pair.node)?.boot === pair.boot) this.#claimants.delete(pair.node);
  }

  hasEnded(pair: OwnerPair): boolean {
    return this.#ended.size > 0 && this.#ended.has(keyOf(pair));
  }

  /** Accepts the claimant in place of a process that is gone. */
  accept(claimant: Holder): void {
    this.releaseReports += 1;
    this.#claimants.delete(claimant.node);
    this.#accepted.set(claimant.node, claimant);
  }

  /** Removes a process that is gone and does not own any shards. */
  forget(holder: Holder): void {
    if (this.#accepted.get(holder.node) === holder) this.#accepted.delete(holder.node);
  }
}

function newHolder(renew: LeaseRenew, now: number): Holder {
  return {
    node: renew.node,
    boot: renew.boot,
    since: now,
    seq: 0,
    heardAt: 0,
    appliedIndex: renew.appliedIndex,
    releasedVersion: 0 as LogIndex,
    isReleasing: false,
    exitedBoot: undefined,
    wantsShards: renew.wantsShards,
    grantedAt: undefined,
    kept: undefined,
  };
}

export function keyOf(pair: OwnerPair): string {
  return `${pair.node} ${pair.boot}`;
}
