/** The leader's record of a map that has been proposed and applied, but is not committed yet. */
import type { Owner } from '../../../model/shards/shard-map.ts';
import { ackWaitMs, type ShardingConfig } from '../config.ts';
import { indexOfOwner, type MapState } from '../map-state.ts';
import { findLosers, Losers } from './losers.ts';
import type { OwnerReports } from './owner-reports.ts';

/** The facts about a proposal that do not follow from the maps. */
export interface ProposalStatus {
  /** Whether an earlier leader has proposed the map. */
  readonly isInherited: boolean;
  /** The start of the acknowledgement timeout, which is Infinity until this leader is ready. */
  acksFrom: number;
  /** Whether an acknowledgement is overdue. The map must then be replaced, even by an identical one. */
  isOverdue: boolean;
}

export class Proposal {
  readonly status: ProposalStatus;
  readonly losers: Losers;
  /** The number of slow losers when a plan was last considered because of them. */
  slowCount: number;
  readonly #map: NonNullable<MapState['pending']>;
  readonly #reports: OwnerReports;
  readonly #hasNonVotingLoser: boolean;

  constructor(
    { active, pending }: { readonly active: MapState['active']; readonly pending: NonNullable<MapState['pending']> },
    status: ProposalStatus,
    reports: OwnerReports,
  ) {
    const owners = findLosers(active, pending).map((owner) => active?.owners[owner] as Owner);
    this.status = status;
    this.losers = new Losers(owners, pending.version, reports);
    this.#map = pending;
    this.#reports = reports;
    this.#hasNonVotingLoser = owners.some((loser) => reports.isNonVoter(loser));
    // If every loser is already known to be slow, the plan has taken that into account, and need not be repeated.
    const isWhollySlow = (loser: Owner): boolean => reports.isReleasing(loser) && reports.of(loser)?.held === undefined;
    this.slowCount = !status.isInherited && owners.every(isWhollySlow) ? owners.length : 0;
  }

  /** Returns the time by which every loser must have acknowledged the map, or have reported a slow release (O-20). */
  overdueAt(config: ShardingConfig): number {
    return this.status.acksFrom + ackWaitMs(config) + (this.#hasNonVotingLoser ? config.followLagMs : 0);
  }

  /** Returns true if every slow loser has listed the shards that it still holds, and the map takes none of them. */
  sparesHeldShards(now: number): boolean {
    return this.losers.list('slow', now).every((loser) => {
      const owner = indexOfOwner(this.#map.owners, loser);
      return this.#reports.of(loser)?.held?.every((shard) => this.#map.ownerOf[shard] === owner) === true;
    });
  }
}
