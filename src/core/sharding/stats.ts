/** The initial statistics of shard ownership. */
import type { ShardingStats } from '../../model/node/node-stats.ts';

export function emptyStats(): ShardingStats {
  return {
    shardCount: 0,
    shardsOwned: 0,
    shardsLoading: 0,
    shardsFailing: 0,
    mapVersion: 0,
    mapCommittedAt: 0,
    proposals: 0,
    commits: 0,
    proposalsVoided: 0,
    shardsMoved: 0,
    grantsGiven: 0,
    grantsRefused: 0,
    renewalsSent: 0,
    leaseLosses: 0,
    holdersGone: 0,
    acknowledgementsOverdue: 0,
  };
}
