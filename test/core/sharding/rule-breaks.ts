/** One planted bug for each rule in ownership.md. */
import type { Change } from '../../sim/planted/planting.ts';

interface Break {
  readonly id: string;
  readonly mistake: string;
  readonly change: Change;
  /** The tests that must fail. Defaults to those in `core/sharding`. */
  readonly tests?: readonly string[];
}

export const BREAKS: readonly Break[] = [
  {
    id: 'O-1',
    mistake: 'an owner is known by its name alone',
    change: {
      file: 'src/core/sharding/rules.js',
      rule: 'a.node === b.node && a.boot === b.boot',
      broken: 'a.node === b.node',
    },
  },
  {
    id: 'O-2',
    mistake: 'a grant of an unknown request counts from its receipt',
    change: {
      file: 'src/core/sharding/leases/lease.js',
      rule: 'this.#open.get(grant.seq);',
      broken: 'this.#open.get(grant.seq) ?? now;',
    },
  },
  {
    id: 'O-3',
    mistake: "the predecessor's grant outlives readiness",
    change: {
      file: 'src/core/sharding/rules.js',
      rule: 'keepsAtReadiness: () => false',
      broken: "keepsAtReadiness: (what) => what === 'grant'",
    },
  },
  {
    id: 'O-3',
    mistake: 'open requests outlive readiness',
    change: {
      file: 'src/core/sharding/leases/lease.js',
      rule: "if (!this.#rules.keepsAtReadiness('openRequests'))",
      broken: 'if (false)',
    },
  },
  {
    id: 'O-4',
    mistake: 'the leader lease goes on when TimeoutNow leaves',
    change: {
      file: 'src/core/sharding/leases/lease.js',
      rule: 'this.#leaderUntil = until;',
      broken: 'this.#leaderUntil = Math.max(this.#leaderUntil, until);',
    },
  },
  {
    id: 'O-5',
    mistake: 'a release after its deadline is acknowledged',
    change: { file: 'src/core/sharding/served-shards.js', rule: 'if (now > releasing.deadline)', broken: 'if (false)' },
  },
  {
    id: 'O-6',
    mistake: 'what was released for the older proposal is not acknowledged at once',
    change: {
      file: 'src/core/sharding/sharding.js',
      rule: 'if (this.#shards.follow(maps, now, effects))',
      broken: 'if (this.#shards.follow(maps, now, effects) && false)',
    },
  },
  {
    id: 'O-7',
    mistake: 'a shard that went and came back counts as never gone',
    change: {
      file: 'src/core/sharding/served-shards.js',
      rule: 'const isSame = this.#epochs[shard] === epoch;',
      broken: 'const isSame = this.#epochs[shard] !== 0;',
    },
  },
  {
    id: 'O-8',
    mistake: 'a new leader is asked at the next turn of the timer',
    change: {
      file: 'src/core/sharding/leases/lease.js',
      rule: 'else if (isNew || this.#renewAt === Number.POSITIVE_INFINITY)',
      broken: 'else if (false)',
    },
  },
  {
    id: 'O-9',
    mistake: 'a leader grants without its own lease',
    change: { file: 'src/core/sharding/rules.js', rule: ' && leader.holdsLease', broken: '' },
  },
  {
    id: 'O-10',
    mistake: 'an old copy of a renewal prolongs the wait',
    change: {
      file: 'src/core/sharding/leases/holders.js',
      rule: 'else if (renew.seq <= holder.seq)',
      broken: 'else if (false)',
    },
  },
  {
    id: 'O-11',
    mistake: 'the floor rises when the commit is applied',
    change: {
      file: 'src/core/sharding/leases/grants.js',
      rule: 'if (version > this.#appendedVersion)',
      broken: 'if (false)',
    },
  },
  {
    id: 'O-12',
    mistake: 'a loser that is overdue goes on being granted',
    change: { file: 'src/core/sharding/leases/grants.js', rule: 'this.#leftOut.set(keyOf(pair), pair);', broken: ';' },
  },
  {
    id: 'O-13',
    mistake: 'the newest boot of a name is its holder',
    change: {
      file: 'src/core/sharding/leases/holders.js',
      rule: 'accepted === undefined || accepted.boot === renew.boot;',
      broken: 'true;',
    },
  },
  {
    id: 'O-14',
    mistake: 'a holder that has never been granted here is waited for from no instant at all',
    change: {
      file: 'src/core/sharding/rules.js',
      rule: 'Math.max(times.electedAt, times.recordedAt ?? Number.NEGATIVE_INFINITY)',
      broken: '(times.recordedAt ?? Number.NEGATIVE_INFINITY)',
    },
  },
  {
    id: 'O-14',
    mistake: 'the last word of an orderly stop is not heard',
    change: { file: 'src/core/sharding/leases/grants.js', rule: 'this.#holders.end(release);', broken: ';' },
  },
  {
    id: 'O-15',
    mistake: 'a predecessor is not waited for although this leader has granted it something',
    change: {
      file: 'src/core/sharding/leases/grants.js',
      rule: ' || this.#holders.find(pair)?.grantedAt !== undefined',
      broken: '',
    },
  },
  {
    id: 'O-15',
    mistake: 'any past leader is not waited for',
    change: {
      file: 'src/core/sharding/leases/grants.js',
      rule: 'const prior = this.#election.priorLeaseHolder',
      broken: 'const prior = { node: this.#election.predecessor, ledAt: 0 }',
    },
  },
  {
    id: 'O-15',
    mistake: "an older process with the previous leader's ID is not waited for",
    change: { file: 'src/core/sharding/rules.js', rule: 'times.ledAt + times.waitMs', broken: 'times.ledAt' },
  },
  {
    id: 'O-16',
    mistake: 'a non-voter does not notice that nobody answers',
    change: {
      file: 'src/core/cluster/replica/following.js',
      rule: 'const OVERDUE_RETRIES = 0.8;',
      broken: 'const OVERDUE_RETRIES = 180;',
    },
    tests: ['core/cluster/replica/replicated-state'],
  },
  {
    id: 'O-17',
    mistake: 'an acknowledgement counts for every boot of its node',
    change: {
      file: 'src/core/sharding/leases/holders.js',
      rule: 'return holder?.boot === pair.boot ? holder : undefined;',
      broken: 'return holder;',
    },
  },
  {
    id: 'O-18',
    mistake: 'shards of a silent owner are proposed to others',
    change: {
      file: 'src/core/sharding/leases/grants.js',
      rule: "return now > this.#exemptAt(owner) ? 'gone' : 'frozen';",
      broken: "return 'gone';",
    },
  },
  {
    id: 'O-19',
    mistake: 'a predecessor is given no less time than anybody',
    change: {
      file: 'src/core/sharding/leases/grants.js',
      rule: '+ this.#config.predecessorGraceMs',
      broken: '+ this.#config.silentAfterMs',
    },
  },
  {
    id: 'O-20',
    mistake: 'an overdue loser holds up everybody',
    change: {
      file: 'src/core/sharding/coordinator/coordinator.js',
      rule: 'if (now >= overdueAt)',
      broken: 'if (false)',
    },
  },
  {
    id: 'O-21',
    mistake: 'a proposal of a predecessor is never looked at again',
    change: {
      file: 'src/core/sharding/coordinator/coordinator.js',
      rule: 'proposal.status.isInherited && !this.#hasPlanned',
      broken: 'false',
    },
  },
  {
    id: 'O-22',
    mistake: 'newcomers cost as many maps as they like',
    change: {
      file: 'src/core/sharding/coordinator/map-rate-limit.js',
      rule: 'if (left < 1 - TOKEN_TOLERANCE)',
      broken: 'if (false)',
    },
  },
  {
    id: 'O-23',
    mistake: 'an orderly stop goes without a word',
    change: { file: 'src/core/sharding/sharding.js', rule: 'isOutlived || !hasLeader', broken: 'true' },
  },
  {
    id: 'O-30',
    mistake: 'a slow release is not reported',
    change: {
      file: 'src/core/sharding/sharding.js',
      rule: 'return { releasedVersion, isReleasing,',
      broken: 'return { releasedVersion, isReleasing: false,',
    },
    tests: ['core/sharding/slow-release'],
  },
  {
    id: 'O-31',
    mistake: 'all moves wait for a slow release',
    change: {
      file: 'src/core/sharding/coordinator/map-planner.js',
      rule: 'active !== undefined && releasing.size > 0',
      broken: 'false',
    },
    tests: ['core/sharding/slow-release'],
  },
  {
    id: 'O-32',
    mistake: 'a release is acknowledged for shards that it does not cover',
    change: { file: 'src/core/sharding/served-shards.js', rule: '&& !isWider', broken: '' },
    tests: ['core/sharding/slow-release'],
  },
];
