/**
 * The processes that renew their lease at this leader: per node the boot that it accepts, and at most one other boot that claims the same
 * node id. docs/ownership.md O-10, O-13. A new leader starts with an empty list.
 */
import type { Boot, LogIndex, NodeId, Term } from '../../model/ids.ts';
import type { LeaseRenew } from '../../wire/sharding/lease.ts';
import type { OwnerPair } from './rules.ts';

/** Nodes of one cluster that may hold leases; bounds the memory that made-up renewals can take. */
export const HOLDERS_MAX = 5_000;
/** Processes known to have ended. If one is forgotten, its shards move only after the wait W. */
const ENDED_MAX = 4_096;

/** One process that renews. */
export interface Holder {
  readonly node: NodeId;
  readonly boot: Boot;
  readonly since: number;
  seq: number;
  heardAt: number;
  appliedIndex: LogIndex;
  releasedVersion: LogIndex;
  dirLocked: boolean;
  wantsShards: boolean;
  /** The record of O-10; undefined before the first grant. */
  grantedAt: number | undefined;
  /** It was certainly alive after this instant: it has echoed an answer that was sent then. -Infinity before any proof. */
  livedAfter: number;
  /** The answer whose echo is the next proof of life. */
  awaited: { readonly seq: number; readonly at: number } | undefined;
  /** The newest renewal that could not be granted yet (O-9); of a claimant, its newest. */
  kept: LeaseRenew | undefined;
}

/** From whom a renewal is. */
export type Heard =
  | { readonly kind: 'holder' | 'claimant'; readonly holder: Holder; readonly isNew: boolean }
  /** An old copy, a process that has ended, or more than `HOLDERS_MAX` nodes. */
  | { readonly kind: 'ignored' };

const IGNORED: Heard = { kind: 'ignored' };

export class Holders {
  readonly #accepted: Map<NodeId, Holder> = new Map();
  readonly #claimants: Map<NodeId, Holder> = new Map();
  readonly #ended: Set<string> = new Set();
  readonly #term: Term;

  constructor(term: Term) {
    this.#term = term;
  }

  get(node: NodeId): Holder | undefined {
    return this.#accepted.get(node);
  }

  /** The accepted holder, if it is this boot. */
  find(pair: OwnerPair): Holder | undefined {
    const holder = this.#accepted.get(pair.node);
    return holder?.boot === pair.boot ? holder : undefined;
  }

  claimantOf(node: NodeId): Holder | undefined {
    return this.#claimants.get(node);
  }

  accepted(): Iterable<Holder> {
    return this.#accepted.values();
  }

  claimed(): Iterable<Holder> {
    return this.#claimants.values();
  }

  /** O-10: a `seq` that is not above the last one is an old copy. O-13: the first boot of a node is its holder. */
  hear(renew: LeaseRenew, now: number): Heard {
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
    if (renew.releasedVersion > holder.releasedVersion) holder.releasedVersion = renew.releasedVersion;
    holder.dirLocked = renew.dirLocked;
    holder.wantsShards = renew.wantsShards;
    this.#prove(holder, renew);
    return { kind: isAccepted ? 'holder' : 'claimant', holder, isNew };
  }

  /** An answer to `seq` leaves in this step; its echo will prove that the process lived after it. */
  answered(holder: Holder, seq: number, now: number): void {
    holder.awaited ??= { seq, at: now };
  }

  /** The process will never serve again: it has released its lease, or a newer process holds the lock of its data directory. */
  end(pair: OwnerPair): void {
    this.#ended.add(keyOf(pair));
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

  /** The claimant replaces a boot that is gone. */
  accept(claimant: Holder): void {
    this.#claimants.delete(claimant.node);
    this.#accepted.set(claimant.node, claimant);
  }

  /** This process owns nothing and is gone. */
  forget(holder: Holder): void {
    if (this.#accepted.get(holder.node) === holder) this.#accepted.delete(holder.node);
  }

  #prove(holder: Holder, renew: LeaseRenew): void {
    const awaited = holder.awaited;
    if (awaited === undefined || renew.answeredTerm !== this.#term || renew.answeredSeq < awaited.seq) return;
    holder.livedAfter = awaited.at;
    holder.awaited = undefined;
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
    dirLocked: renew.dirLocked,
    wantsShards: renew.wantsShards,
    grantedAt: undefined,
    livedAfter: Number.NEGATIVE_INFINITY,
    awaited: undefined,
    kept: undefined,
  };
}

export function keyOf(pair: OwnerPair): string {
  return `${pair.node} ${pair.boot}`;
}
