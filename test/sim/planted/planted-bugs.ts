/**
 * The bugs that tests and simulators must detect, each with the one that detects it. The IDs refer to raft.md and
 * ownership.md.
 */
import type { SimulationOptions } from '../runs/options.ts';
import { DISK_BUGS } from './planted-disk-bugs.ts';
import { ETCD_BUGS } from './planted-etcd-bugs.ts';
import { GOSSIP_BUGS } from './planted-gossip-bugs.ts';
import { KV_BUGS } from './planted-kv-bugs.ts';
import { PROGRESS_BUGS } from './planted-progress-bugs.ts';
import { QUIET_BUGS } from './planted-quiet-bugs.ts';
import { STOP_BUGS } from './planted-stop-bugs.ts';
import { TASK_BUGS } from './planted-task-bugs.ts';
import { TIMING_BUGS } from './planted-timing-bugs.ts';
import type { Change } from './planting.ts';

export interface PlantedBug extends Change {
  readonly name: string;
  /**
   * The simulator that searches for the bug: the Raft cores alone, the Raft cores with lease-related faults or timing
   * changes, a scripted Raft schedule, complete nodes, a scripted scenario with complete nodes, or gossip alone.
   */
  readonly by: 'raft' | 'leases' | 'timing' | 'schedule' | 'node' | 'story' | 'gossip';
  /** The name of the schedule, or a prefix of the story's name. */
  readonly play?: string;
  /** The failure message that is expected when the bug is detected. */
  readonly foundBy: RegExp;
  /** Options that override those derived from the seed, for runs with complete nodes. */
  readonly overrides?: Partial<SimulationOptions>;
  /** The number of seeds within which the bug must be detected. */
  readonly seeds: number;
  /** Whether the bug takes too long to find to be included in every test run. */
  readonly isRare?: true;
}

const RAFT_BUGS: readonly PlantedBug[] = [
  {
    name: 'P-1: a message is sent before the state that it promises is durable',
    by: 'raft',
    file: 'src/core/raft/outbox.js',
    rule: 'if (queue === undefined)',
    broken: 'if (item.kind === "send")',
    foundBy: /I-14/,
    seeds: 10,
  },
  {
    name: 'P-7: a short append truncates the entries after it',
    by: 'raft',
    file: 'src/core/raft/follower.js',
    rule: 'const commit = Math.min(message.commit, end);',
    broken:
      'const commit = Math.min(message.commit, end); if (end < state.log.lastIndex) truncateFrom(state, end + 1);',
    foundBy: /I-4|I-13|I-14|I-5|I-27|durable on this node|unless a write is pending/,
    seeds: 500,
  },
  {
    name: "P-15: a stale response lowers a peer's match index",
    by: 'raft',
    file: 'src/core/raft/progress.js',
    rule: 'if (match <= this.match)',
    broken: 'if (match === this.match)',
    foundBy: /I-11/,
    seeds: 100,
  },
  {
    name: '10.4 step 2: a snapshot replaces a log that already contains all of its entries',
    by: 'schedule',
    play: 'unheardFollower',
    file: 'src/core/raft/snapshot.js',
    rule: 'if (state.log.has(meta.lastLog))',
    broken: 'if (false)',
    foundBy: /10\.4/,
    seeds: 20,
  },
  {
    name: 'P-22: a window full of lost messages is never probed',
    by: 'raft',
    file: 'src/core/raft/replication.js',
    rule: 'if (peer.isAwaiting)',
    broken: 'if (false)',
    foundBy: /I-27/,
    seeds: 500,
  },
  {
    name: 'P-25: a leader counts its own entries before they are durable',
    by: 'raft',
    file: 'src/core/raft/leader.js',
    rule: 'member === this.#state.self ? this.#selfMatch',
    broken: 'member === this.#state.self ? this.#state.log.lastIndex',
    foundBy: /I-13/,
    seeds: 50,
  },
  {
    name: 'P-19: any response confirms the newest round',
    by: 'raft',
    file: 'src/core/raft/leader.js',
    rule: 'Math.max(peer.echoedRound, message.readSeq)',
    broken: 'this.rounds.newest',
    foundBy: /I-18|I-33/,
    seeds: 1_000,
  },
  {
    name: 'P-48: reads are served without a confirmation round',
    by: 'raft',
    file: 'src/core/raft/leader.js',
    rule: 'this.#reads.begin(this.rounds.newest + 1);',
    broken: 'this.#reads.begin(0);',
    foundBy: /I-18/,
    seeds: 500,
  },
  {
    name: 'P-49: a new leader reads before it has committed in its term',
    by: 'raft',
    file: 'src/core/raft/leader.js',
    rule: 'this.isReady && this.#reads.wantsRound',
    broken: 'this.#reads.wantsRound',
    foundBy: /I-18/,
    seeds: 500,
  },
  {
    name: 'P-13: voters do not stick to a live leader',
    by: 'raft',
    file: 'src/core/raft/state.js',
    rule: "return this.role.kind === 'leader' || this.clock",
    broken: "return this.role.kind === 'leader' && this.clock",
    foundBy: /I-33/,
    seeds: 1_000,
  },
  {
    name: 'O-4: the leader lease continues after the successor was told to campaign',
    by: 'raft',
    file: 'src/core/raft/leader.js',
    rule: ' || this.transfer.hasSentTimeoutNow',
    broken: '',
    foundBy: /I-33/,
    seeds: 1_000,
  },
  {
    name: '9.2: the outgoing voters of a joint configuration are ignored',
    by: 'raft',
    file: 'src/core/raft/quorum.js',
    rule: 'if (!isJoint(configuration))',
    broken: 'if (true)',
    foundBy: /I-/,
    seeds: 2_000,
  },
  {
    name: '9.2 rule 4: a joint configuration is never left',
    by: 'raft',
    file: 'src/core/raft/leader.js',
    rule: 'if (!isJoint(configuration) || !isCommitted || this.transfer.isUnderWay)',
    broken: 'if (true)',
    foundBy: /I-/,
    seeds: 200,
  },
  {
    name: 'P-72: the lease has no margin for clock drift',
    by: 'raft',
    file: 'src/core/raft/config.js',
    rule: '(config.electionMs * (1 - config.clockDrift)) / (1 + config.clockDrift)',
    broken: 'config.electionMs * 1.2',
    foundBy: /I-33/,
    seeds: 1_000,
  },
  {
    name: 'P-1: a vote is granted before it is durable',
    by: 'raft',
    file: 'src/core/raft/voting.js',
    rule: "state.sendDurably(from, {\n        kind: 'voteResp',",
    broken: "state.send(from, {\n        kind: 'voteResp',",
    foundBy: /I-14|I-8/,
    seeds: 20,
  },
  {
    name: 'P-4: a candidate requests votes before its log is durable',
    by: 'raft',
    file: 'src/core/raft/candidate.js',
    rule: 'state.sendDurably(voter, request)',
    broken: 'state.send(voter, request)',
    foundBy: /I-14/,
    seeds: 20,
  },
  {
    name: 'a node votes twice in one term',
    by: 'raft',
    file: 'src/core/raft/voting.js',
    rule: 'if (state.vote !== null && state.vote !== from)',
    broken: 'if (false)',
    foundBy: /I-1\b|I-8/,
    seeds: 500,
  },
  {
    name: 'P-10: logs are compared only by index',
    by: 'raft',
    file: 'src/core/raft/log.js',
    rule: 'return other.term > own.term || (other.term === own.term && other.index >= own.index);',
    broken: 'return other.index >= own.index;',
    foundBy: /I-/,
    seeds: 2_000,
    isRare: true,
  },
  {
    name: 'P-8: an entry of an older term is committed by counting',
    by: 'raft',
    file: 'src/core/raft/leader.js',
    rule: ' || state.log.termAt(reached) !== state.term',
    broken: '',
    foundBy: /I-12/,
    seeds: 500,
  },
  {
    name: 'P-6: a follower commits beyond what was verified',
    by: 'raft',
    file: 'src/core/raft/follower.js',
    rule: 'Math.min(message.commit, end)',
    broken: 'Math.min(message.commit, state.log.lastIndex)',
    foundBy: /I-/,
    seeds: 500,
  },
  {
    name: 'P-45: learners count towards a majority',
    by: 'raft',
    file: 'src/core/raft/quorum.js',
    rule: 'const incoming = majorityValue(configuration.voters, reached);',
    broken: 'const incoming = majorityValue([...configuration.voters, ...configuration.learners], reached);',
    foundBy: /I-/,
    seeds: 500,
  },
  {
    name: 'P-71: a voter that has just started skips its waiting period',
    by: 'schedule',
    play: 'forgottenLeader',
    file: 'src/core/raft/election-timer.js',
    rule: 'heardAt = bootedAt;',
    broken: 'heardAt = Number.NEGATIVE_INFINITY;',
    foundBy: /I-33/,
    seeds: 20,
  },
  {
    name: 'P-73: an abandoned leadership transfer can still take effect',
    by: 'leases',
    file: 'src/core/raft/voting.js',
    rule: 'return cancelledTransfer.term !== transfer.term || transfer.seq > cancelledTransfer.seq;',
    broken: 'return true;',
    foundBy: /I-33/,
    seeds: 500,
    isRare: true,
  },
  {
    name: 'P-74: leader stickiness applies only to newer terms',
    by: 'schedule',
    play: 'equalTerm',
    file: 'src/core/raft/voting.js',
    rule: 'if (!isLiveTransfer(state, message) && state.isBoundToLeader)',
    broken: 'if (false)',
    foundBy: /I-33/,
    seeds: 200,
  },
  {
    name: 'P-5: a vote from an earlier campaign is counted',
    by: 'raft',
    file: 'src/core/raft/raft.js',
    rule: 'if (message.term < state.term) {',
    broken:
      "if (message.kind === 'voteResp' && message.term < state.term) return true;\n        if (message.term < state.term) {",
    foundBy: /I-/,
    seeds: 500,
  },
  {
    name: '9.2 rule 2: a membership change starts before the previous one is committed',
    by: 'raft',
    file: 'src/core/raft/leader.js',
    rule: 'if (latest.index > state.commitIndex || this.#change !== undefined)',
    broken: 'if (false)',
    foundBy: /I-|9.2/,
    seeds: 500,
  },
  {
    name: 'P-32: a membership change starts before the leader has committed in its term',
    by: 'raft',
    file: 'src/core/raft/leader.js',
    rule: "if (!this.isReady)\n            return state.refuse(requestId, 'NOT_READY', 'the leader",
    broken: "if (false)\n            return state.refuse(requestId, 'NOT_READY', 'the leader",
    foundBy: /9.2/,
    seeds: 500,
  },
  {
    name: 'P-19: any round confirms any read',
    by: 'raft',
    file: 'src/core/raft/leader.js',
    rule: 'this.#reads.begin(this.rounds.newest + 1);',
    broken: 'this.#reads.begin(1);',
    foundBy: /I-18/,
    seeds: 500,
  },
  {
    name: 'the leader lease starts when the responses arrive',
    by: 'raft',
    file: 'src/core/raft/leader.js',
    rule: 'round === Number.POSITIVE_INFINITY ? this.#state.clock.now',
    broken: 'round > 1 ? this.#state.clock.now',
    foundBy: /I-33/,
    seeds: 200,
  },
  {
    name: '10.4: a snapshot older than the commit index is installed',
    by: 'raft',
    file: 'src/core/raft/snapshot.js',
    rule: 'if (meta.lastLog.index <= state.commitIndex)',
    broken: 'if (false)',
    foundBy: /I-/,
    seeds: 1_000,
    isRare: true,
  },
  {
    name: 'an overwritten entry is not removed from the disk',
    by: 'raft',
    file: 'src/core/raft/follower.js',
    rule: 'state.outbox.markTruncated(index);',
    broken: '',
    foundBy: /./,
    seeds: 500,
  },
];

const OWNERSHIP: readonly PlantedBug[] = [
  {
    name: 'O-1: old owners keep serving while a map is pending',
    rule: 'byActive && byPending !== false',
    broken: 'byActive',
    foundBy: /SO-1|LIN|O-1/,
    seeds: 50,
  },
  {
    name: 'O-2: a lease starts when its grant is received',
    rule: '(grant) => grant.sentAt',
    broken: '(grant) => grant.receivedAt',
    foundBy: /SO-1|LIN/,
    seeds: 500,
    isRare: true as const,
  },
  {
    name: 'O-7: new owners start serving when a map is proposed',
    rule: 'byActive && byPending !== false',
    broken: 'byPending ?? byActive',
    foundBy: /SO-1|LIN|O-1/,
    seeds: 100,
  },
  {
    name: 'O-14: a new leader does not wait for old leases to expire',
    rule: 'Math.max(times.electedAt, times.recordedAt ?? Number.NEGATIVE_INFINITY)',
    broken: '(times.recordedAt ?? Number.NEGATIVE_INFINITY)',
    foundBy: /SO-1|LIN/,
    seeds: 500,
    isRare: true as const,
  },
  {
    name: 'O-17: any acknowledgement of a release is accepted',
    rule: 'released === version',
    broken: 'released > 0',
    foundBy: /SO-1|LIN/,
    seeds: 60,
  },
].map((bug) => ({ ...bug, by: 'node', file: 'src/core/sharding/rules.js' }));

const NODE_BUGS: readonly PlantedBug[] = [
  ...OWNERSHIP,
  {
    name: 'a node serves without a lease',
    by: 'node',
    file: 'src/core/cluster/cluster.js',
    rule: ': ownMember.shardingDriver.sharding.leaseUntil;',
    broken: ': Number.POSITIVE_INFINITY;',
    foundBy: /SO-1|LIN/,
    seeds: 50,
  },
  {
    name: 'a fencing token does not change when its shard moves',
    by: 'node',
    file: 'src/core/sharding/map-state.js',
    rule: 'const epochs = new Float64Array(slots).fill(epoch);',
    broken: 'const epochs = new Float64Array(slots).fill(this.#active === undefined ? epoch : 1);',
    foundBy: /SO-7|LIN/,
    seeds: 20,
  },
  {
    name: 'O-9: a leader grants without its own lease',
    by: 'story',
    play: 'a leader that was paused',
    file: 'src/core/sharding/rules.js',
    rule: ' && leader.holdsLease',
    broken: '',
    foundBy: /SO-1/,
    seeds: 100,
  },
  {
    name: 'O-13: a process with the same node ID proves that the previous one is dead',
    by: 'story',
    play: 'host replacement',
    file: 'src/core/sharding/rules.js',
    rule: 'older.boot === newer.exitedBoot',
    broken: 'true',
    foundBy: /SO-1|SH-[145]/,
    seeds: 3,
  },
  {
    name: 'P-52: a store does not check fencing tokens',
    by: 'node',
    file: 'test/sim/clients/guarded-store.js',
    rule: 'before it was opened`);\n        if (token < cell.token)',
    broken: 'before it was opened`);\n        if (false)',
    // Only a write that completes after its shard has moved reveals this bug, so use a slow store and long client
    // timeouts.
    overrides: {
      storeLateness: 0.4,
      patienceMs: 8_000,
      clients: 4,
      voters: 3,
      nonVoters: 1,
      faults: ['pause', 'kill', 'isolate', 'drain', 'stepDown'],
      faultEveryMs: 800,
      faultsForMs: 20_000,
    },
    foundBy: /LIN/,
    seeds: 100,
    isRare: true,
  },
  {
    name: 'a client treats an unanswered write as failed',
    by: 'node',
    file: 'test/sim/clients/clients.js',
    rule: "if (operation !== undefined && operation.input.kind !== 'read') {",
    broken: 'if (false) {',
    foundBy: /LIN/,
    seeds: 50,
  },
];

export const PLANTED_BUGS: readonly PlantedBug[] = [
  ...RAFT_BUGS,
  ...NODE_BUGS,
  ...KV_BUGS,
  ...ETCD_BUGS,
  ...DISK_BUGS,
  ...GOSSIP_BUGS,
  ...QUIET_BUGS,
  ...STOP_BUGS,
  ...TASK_BUGS,
  ...TIMING_BUGS,
  ...PROGRESS_BUGS,
];
