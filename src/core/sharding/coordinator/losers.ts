/**
 * Tracks the owners that lose shards in the pending map, and determines whether the map can be committed (O-17). The
 * coordinator checks this after every renewal, so the usual case takes constant time.
 */
import type { LogIndex } from '../../../model/ids.ts';
import type { Owner } from '../../../model/shards/shard-map.ts';
import { indexOfOwner } from '../map-state.ts';
import type { Plan } from '../placement/planner.ts';
import { type Numbering, restartsAllShards } from '../resizing.ts';

/**
 * - `released`: the loser has acknowledged the map, or is gone.
 * - `slow`: it has reported that its application is still releasing shards (O-30).
 * - `waiting`: neither.
 */
export type ReleaseState = 'released' | 'slow' | 'waiting';

export interface LoserFacts {
  stateOf(loser: Owner, version: LogIndex, now: number): ReleaseState;
  /** Returns the time at which the loser will be gone unless it renews its lease. */
  goneAfter(loser: Owner, now: number): number;
  /** Returns a number that changes whenever a loser's state may have changed other than through the passage of time. */
  edition(): number;
}

/** The state of the least advanced loser. */
export interface Progress {
  readonly state: ReleaseState;
  /** The number of slow losers, if the state is `slow`. */
  readonly slowCount: number;
  /** The time at which the state may change without a message. */
  readonly changeAt: number;
}

export class Losers {
  readonly owners: readonly Owner[];
  readonly #version: LogIndex;
  readonly #facts: LoserFacts;
  /** The loser that was last found to be waiting. While it is, the others need not be examined. */
  #cursor = 0;
  #slow: { readonly progress: Progress; readonly edition: number } | undefined;

  constructor(owners: readonly Owner[], version: LogIndex, facts: LoserFacts) {
    this.owners = owners;
    this.#version = version;
    this.#facts = facts;
  }

  list(state: ReleaseState, now: number): Owner[] {
    return this.owners.filter((loser) => this.#facts.stateOf(loser, this.#version, now) === state);
  }

  progress(now: number): Progress {
    const edition = this.#facts.edition();
    if (this.#slow?.edition === edition && now < this.#slow.progress.changeAt) return this.#slow.progress;
    this.#slow = undefined;
    let slowCount = 0;
    let changeAt = Number.POSITIVE_INFINITY;
    for (let left = this.owners.length; left > 0; left--, this.#cursor = (this.#cursor + 1) % this.owners.length) {
      const loser = this.owners[this.#cursor] as Owner;
      const state = this.#facts.stateOf(loser, this.#version, now);
      if (state === 'released') continue;
      const goneAt = this.#facts.goneAfter(loser, now);
      if (state === 'waiting') return { state, slowCount: 0, changeAt: goneAt };
      slowCount += 1;
      changeAt = Math.min(changeAt, goneAt);
    }
    if (slowCount === 0) return { state: 'released', slowCount, changeAt };
    this.#slow = { progress: { state: 'slow', slowCount, changeAt }, edition };
    return this.#slow.progress;
  }
}

/** Returns the indexes of the owners in `active` that lose a shard in `next`. */
export function findLosers(active: (Numbering & Plan) | undefined, next: Numbering & Plan): number[] {
  if (active === undefined) return [];
  const losesAll = restartsAllShards(active, next);
  const stays = active.owners.map((owner) => (losesAll ? -1 : indexOfOwner(next.owners, owner)));
  const loses = new Uint8Array(active.owners.length);
  for (let slot = 0; slot < active.ownerOf.length; slot++) {
    const owner = active.ownerOf[slot] as number;
    if (stays[owner] !== next.ownerOf[slot]) loses[owner] = 1;
  }
  return [...loses.keys()].filter((owner) => loses[owner] === 1);
}
