/** Derives statistics from a Raft member's state, as well as a hash for comparing two runs. */
import { utf8 } from '../../base/bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import { nodeIdOf } from '../../model/ids.ts';
import type { RaftStats } from '../../model/node/node-stats.ts';
import type { Leadership } from './leader.ts';
import type { RaftState } from './state.ts';

export function computeRaftStats(state: RaftState<Leadership>): RaftStats {
  const { counters, log, configuration, role, term, commitIndex, appliedIndex, outbox } = state;
  const peers = role.kind === 'leader' ? role.peers : [];
  return {
    term,
    isLeader: role.kind === 'leader',
    commitIndex,
    appliedIndex,
    lastIndex: log.lastIndex,
    durableIndex: outbox.durableIndex,
    snapshotIndex: log.snapshotIndex,
    voters: configuration.voters.length,
    learners: configuration.learners.length,
    electionsStarted: counters.electionsStarted,
    electionsWon: counters.electionsWon,
    stepDowns: counters.stepDowns,
    messagesSent: counters.messagesSent,
    messagesReceived: counters.messagesReceived,
    messagesDropped: counters.messagesDropped,
    proposals: counters.proposals,
    proposalsRefused: counters.proposalsRefused,
    logBytes: log.bytes,
    lag: Object.fromEntries(peers.map((peer) => [nodeIdOf(peer.id), log.lastIndex - peer.match])),
  };
}

export function computeRaftDigest(state: RaftState<Leadership>): number {
  const { term, vote, role, leader, commitIndex, emittedIndex, appliedIndex, log, outbox, clock, timer } = state;
  const peers =
    role.kind === 'leader'
      ? role.peers.map((peer) => [peer.id, peer.state, peer.match, peer.next, peer.echoedRound])
      : [];
  const lastEntries = Array.from({ length: Math.min(8, log.lastIndex - log.baseIndex) }, (_, i) => {
    const entry = log.entryAt(log.lastIndex - i);
    return [entry.term, entry.kind, crc32c(entry.data)];
  });
  const rest = [clock.healthyMs, timer.startedAt, timer.timeoutMs, timer.heardAt, state.counters];
  const indexes = [commitIndex, emittedIndex, appliedIndex, log.baseIndex, log.lastIndex, outbox.durableIndex];
  return crc32c(utf8(JSON.stringify([term, vote, role.kind, leader, indexes, lastEntries, log.latest, peers, rest])));
}
