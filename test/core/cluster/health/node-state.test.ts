/** Tests the state and role that a node reports, and what it is waiting for. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ClusterEffect } from '../../../../src/core/cluster/messages.ts';
import {
  type NodeStateInput,
  deriveNodeRole,
  deriveNodeState,
} from '../../../../src/core/cluster/health/node-state.ts';
import { NodeStateTracker } from '../../../../src/core/cluster/health/node-state-tracker.ts';
import { deriveWaiting } from '../../../../src/core/cluster/health/waiting.ts';
import type { ClusterId, MemberId, NodeId, Term } from '../../../../src/model/ids.ts';
import { EMPTY_CONFIGURATION } from '../../../../src/model/cluster/log.ts';
import type { NodeEvent } from '../../../../src/model/node/node-event.ts';
import { NO_LOCATIONS } from '../fake-context.ts';

const SELF = 'a@0000000000000000' as MemberId;
const OTHER = 'b@0000000000000000' as MemberId;
const OURS = 'AAAAAAAAAAAAAAAAAAAAAA' as ClusterId;

/** Describes a healthy follower with the given overrides. */
function nodeState(changes: Partial<NodeStateInput> = {}): NodeStateInput {
  return {
    now: 10_000,
    self: SELF,
    kind: 'voter',
    isStarted: true,
    leavePhase: undefined,
    isDraining: false,
    clusterId: OURS,
    leader: 'b' as NodeId,
    isLeader: false,
    isInGroup: true,
    configuration: { ...EMPTY_CONFIGURATION, voters: [SELF, OTHER] },
    hasMap: true,
    isMapPending: false,
    isInMap: true,
    ownsShards: true,
    holdsLease: true,
    hold: undefined,
    aliveOthers: () => [{ node: 'b' as NodeId, member: OTHER, clusterId: OURS }],
    isResponsive: () => true,
    isExcluded: false,
    isApplicationDown: false,
    requiredVersion: undefined,
    conflict: undefined,
    dataDir: undefined,
    etcd: undefined,
    locations: NO_LOCATIONS,
    leaderLostAt: 0,
    startedAt: 0,
    stateSince: 0,
    expect: 0,
    initialNodes: [],
    mayCreate: true,
    awaited: undefined,
    unreached: () => [],
    refusals: () => [],
    ...changes,
  };
}

describe('the node state', () => {
  const states: readonly [Partial<NodeStateInput>, string][] = [
    [{}, 'Operational'],
    [{ isStarted: false }, 'Starting'],
    [{ clusterId: undefined }, 'Joining'],
    [{ leader: undefined }, 'Voting'],
    [{ leader: undefined, hasMap: false, configuration: EMPTY_CONFIGURATION }, 'Joining'],
    [{ hasMap: false }, 'Resharding'],
    [{ isMapPending: true }, 'Resharding'],
    [{ isInMap: false }, 'Joining'],
    [{ isInMap: false, ownsShards: false }, 'Operational'],
    [{ holdsLease: false }, 'Voting'],
    [{ isDraining: true }, 'Draining'],
    [{ leavePhase: 'draining' }, 'Draining'],
    [{ leavePhase: 'retiring' }, 'Stopping'],
    [{ leavePhase: 'gone' }, 'Stopping'],
    [{ kind: 'non-member' }, 'Operational'],
    [{ kind: 'non-member', aliveOthers: () => [] }, 'Joining'],
  ];
  for (const [changes, state] of states)
    it(`is ${state} with ${JSON.stringify(changes)}`, () => assert.equal(deriveNodeState(nodeState(changes)), state));

  it('is accompanied by a role: leader, follower, non-voter, non-member or unknown', () => {
    assert.equal(deriveNodeRole(nodeState({ isLeader: true })), 'Leader');
    assert.equal(deriveNodeRole(nodeState()), 'Follower');
    assert.equal(deriveNodeRole(nodeState({ isInGroup: false })), 'NonVoter');
    assert.equal(
      deriveNodeRole(nodeState({ configuration: { ...EMPTY_CONFIGURATION, learners: [SELF] } })),
      'NonVoter',
    );
    assert.equal(deriveNodeRole(nodeState({ isInGroup: false, clusterId: undefined })), 'Unknown');
    assert.equal(deriveNodeRole(nodeState({ kind: 'non-member' })), 'NonMember');
  });
});

describe('the waiting status', () => {
  it('is empty while a leader is known or an election may still be in progress', () => {
    assert.equal(deriveWaiting(nodeState()), undefined);
    assert.equal(deriveWaiting(nodeState({ leader: undefined, leaderLostAt: 9_500 })), undefined);
  });

  it('names the missing voters and how many are needed', () => {
    const waiting = deriveWaiting(nodeState({ leader: undefined, aliveOthers: () => [] }));
    assert.equal(waiting?.reason, 'quorum');
    assert.deepEqual(waiting?.nodes, ['b']);
    assert.equal(
      waiting?.advice,
      'start b with its data: one more voter is needed; only if it is permanently lost, see funknode recover --help (a recovery can lose the latest writes)',
    );
  });

  it('lists the voters to choose from, and how many permanent losses require recovery', () => {
    const adviceOf = (voters: string, alive: string): string | undefined => {
      const members = (names: string): MemberId[] => [...names].map((name) => `${name}@0000000000000000` as MemberId);
      const others = members(alive).map((member) => ({ node: member[0] as NodeId, member, clusterId: OURS }));
      const configuration = { ...EMPTY_CONFIGURATION, voters: members(voters) };
      return deriveWaiting(nodeState({ leader: undefined, configuration, aliveOthers: () => others }))?.advice;
    };
    assert.match(
      adviceOf('abc', '') ?? '',
      /^start b or c with its data: one more voter .* if both are permanently lost/,
    );
    assert.match(adviceOf('abcde', 'b') ?? '', /^start c or d or e with its data: one .* if all are permanently lost/);
    assert.match(
      adviceOf('abcde', '') ?? '',
      /^start 2 of b, c, d, e with their data: 2 more .* if 3 are permanently lost/,
    );
    assert.match(adviceOf('abcd', 'd') ?? '', /^start b or c with its data/);
    assert.match(adviceOf('abc', 'b') ?? '', /^2 of 3 voters are alive, but this node has no leader/);
  });

  it('names a voter that gossip suspects, long before it is declared failed', () => {
    const waiting = deriveWaiting(nodeState({ leader: undefined, isResponsive: () => false }));
    assert.deepEqual([waiting?.reason, waiting?.nodes], ['quorum', ['b']]);
  });

  it('suggests that the other nodes may have moved if none is visible and mDNS is off', () => {
    const lost = { leader: undefined, mayCreate: false } as const;
    const waiting = deriveWaiting(nodeState({ ...lost, aliveOthers: () => [] }));
    assert.match(
      waiting?.advice ?? '',
      /if they are running at new addresses.*--join or .*--zeroconf; only if .*recover --help/,
    );
    const one = [{ node: 'c' as NodeId, member: 'c@1' as MemberId, clusterId: OURS }];
    assert.match(
      deriveWaiting(nodeState({ ...lost, aliveOthers: () => one }))?.advice ?? '',
      /is needed; only if .* recover --help/,
    );
  });

  it('names the required version if a voter has refused to send the log', () => {
    const waiting = deriveWaiting(nodeState({ leader: undefined, requiredVersion: '0.9.0' }));
    assert.match(
      waiting?.advice ?? '',
      /cannot read the cluster's log: install version 0\.9\.0 or newer on this node$/,
    );
  });

  it('reports missing shards if the leader has not assigned any for a while', () => {
    const leftOut = { isInMap: false, leader: 'b' as NodeId };
    const waiting = deriveWaiting(nodeState({ ...leftOut, now: 10_000, stateSince: 4_000 }));
    assert.deepEqual([waiting?.reason, waiting?.nodes], ['shards', ['b']]);
    assert.equal(
      waiting?.advice,
      'the leader b has not assigned shards to this node yet: check the log of b for the cause',
    );
    const hold = { deaths: 3, until: 17_200 };
    assert.match(
      deriveWaiting(nodeState({ ...leftOut, now: 10_000, stateSince: 4_000, hold }))?.advice ?? '',
      /^this node failed to renew its lease 3 times in five minutes: the leader b will not assign it shards for another 8s \(--flap-hold\)$/,
    );
    assert.equal(
      deriveWaiting(nodeState({ ...leftOut, now: 10_000, stateSince: 6_000 })),
      undefined,
      'it takes a moment',
    );
    assert.equal(deriveWaiting(nodeState({ ...leftOut, ownsShards: false, now: 10_000, stateSince: 0 })), undefined);
  });

  it('blames the disk instead of the Raft port if an election is pending and syncs are slow', () => {
    const slow = { leader: undefined, syncMs: 712, dataDir: '/data', leaderLostAt: 0 };
    const adviceAt = (now: number): string => deriveWaiting(nodeState({ ...slow, now }))?.advice ?? '';
    assert.match(adviceAt(30_000), /open the Raft port/);
    assert.match(
      adviceAt(5_000),
      /^no leader has been elected yet; this node's disk is slow: .* in \/data takes about 700ms/,
    );
  });

  it('reports a pending election if all voters are alive', () => {
    const waiting = deriveWaiting(nodeState({ leader: undefined }));
    assert.equal(waiting?.reason, 'leader');
    assert.match(
      waiting?.advice ?? '',
      /^all voters are alive, but this node has no leader; .* open the Raft port \(TCP, 7947/,
    );
    const configuration = { ...EMPTY_CONFIGURATION, voters: [OTHER] };
    assert.match(
      deriveWaiting(nodeState({ leader: undefined, configuration }))?.advice ?? '',
      /^b, the only voter, is alive but is not the leader; /,
    );
  });

  it('reports missing members while no node has a cluster', () => {
    const waiting = deriveWaiting(nodeState({ clusterId: undefined, leader: undefined, expect: 3 }));
    assert.equal(waiting?.reason, 'members');
    assert.deepEqual(waiting?.nodes, [], 'those that are here are not waited for');
    assert.match(waiting?.advice ?? '', /^one more node is needed: 2 of 3 expected nodes are present \(a, b\); start /);
    assert.equal(deriveWaiting(nodeState({ clusterId: undefined, now: 1_000 })), undefined);
  });

  it('names the missing founders', () => {
    const initialNodes = ['a', 'c', 'd'] as NodeId[];
    const waiting = deriveWaiting(nodeState({ clusterId: undefined, leader: undefined, initialNodes }));
    assert.match(waiting?.advice ?? '', /^2 of the 3 nodes in --initial-cluster .* missing: c, d; start them/);
  });

  it('does not advise starting a voter whose address refuses gossip, because a node is running there', () => {
    const refusals = (): string[] => ['10.0.0.2:7946: the gossip keys differ'];
    const waiting = deriveWaiting(nodeState({ leader: undefined, aliveOthers: () => [], refusals }));
    assert.deepEqual(waiting?.nodes, ['b']);
    assert.doesNotMatch(waiting?.advice ?? '', /start b/);
    assert.match(waiting?.advice ?? '', /^one more voter is needed, .*; 10\.0\.0\.2:7946: the gossip keys differ$/);
  });

  it('reports refused gossip if only Raft reaches the node', () => {
    const refusals = (): string[] => ['10.0.0.2:7946: the gossip keys differ'];
    const waiting = deriveWaiting(nodeState({ isInMap: false, aliveOthers: () => [], refusals }));
    assert.equal(waiting?.advice, 'no other node is gossiping with this one; 10.0.0.2:7946: the gossip keys differ');
    assert.notEqual(deriveWaiting(nodeState({ isInMap: false, refusals }))?.reason, 'members');
  });

  it('refers the operator to a voter if a new node does not know the voters yet', () => {
    const waiting = deriveWaiting(
      nodeState({ leader: undefined, isInGroup: false, configuration: EMPTY_CONFIGURATION }),
    );
    assert.equal(waiting?.reason, 'leader');
    assert.match(waiting?.advice ?? '', /funkctl status on one of its voters to see what is missing$/);
  });
});

describe('the state tracker', () => {
  function told(effects: readonly ClusterEffect[]): NodeEvent[] {
    return effects.flatMap((effect) => (effect.kind === 'notify' ? [effect.event] : []));
  }

  it('reports each change once, with the previous value', () => {
    const tracker = new NodeStateTracker(0);
    const effects: ClusterEffect[] = [];
    tracker.onLeader({ leader: 'b' as NodeId, term: 2 as Term }, 10_000, effects);
    assert.equal(tracker.evaluate(nodeState(), 2 as Term, effects), true);
    assert.equal(tracker.evaluate(nodeState(), 2 as Term, effects), false);
    tracker.onLeader({ leader: undefined, term: 3 as Term }, 11_000, effects);
    tracker.evaluate(nodeState({ leader: undefined, leaderLostAt: 11_000, now: 11_000 }), 3 as Term, effects);
    assert.deepEqual(
      told(effects).map((event) => event.kind),
      ['leaderChanged', 'roleChanged', 'stateChanged', 'leaderLost', 'stateChanged'],
    );
  });

  it('does not report a lost leader while joining the Raft group with an empty log, or while stopping', () => {
    const tracker = new NodeStateTracker(0);
    const effects: ClusterEffect[] = [];
    const known = { leader: 'b' as NodeId, term: 2 as Term };
    tracker.onLeader(known, 10_000, effects);
    // A new member of the group reads the leader from its own log, which is empty.
    tracker.onLeader({ leader: undefined, term: 0 as Term }, 10_010, effects);
    tracker.onLeader(known, 10_020, effects);
    assert.deepEqual(told(effects), [{ kind: 'leaderChanged', ...known }]);
    tracker.evaluate(nodeState({ leavePhase: 'leaving' }), 2 as Term, []);
    tracker.onLeader({ leader: undefined, term: 2 as Term }, 12_000, effects);
    assert.equal(told(effects).length, 1);
  });

  it('considers a node lost after one second without a known leader', () => {
    const tracker = new NodeStateTracker(0);
    const nobody = { leader: undefined, term: 1 as Term };
    tracker.onLeader(nobody, 999, []);
    assert.equal(tracker.isLost, false);
    tracker.onLeader(nobody, 1_000, []);
    assert.equal(tracker.isLost, true);
    tracker.onLeader({ leader: 'b' as NodeId, term: 1 as Term }, 1_010, []);
    assert.equal(tracker.isLost, false);
  });
});

describe('a node that a secret has cut off', () => {
  it('also names the voters that are down, if the quorum needs them', () => {
    const waitingWith = (tag: string, names = 'abcde'): string => {
      const voters = [...names].map((name) => `${name}@0000000000000000` as MemberId);
      const input = { leader: undefined, aliveOthers: () => [], healthTag: () => tag };
      const waiting = deriveWaiting(nodeState({ ...input, configuration: { ...EMPTY_CONFIGURATION, voters } }));
      assert.match(waiting?.advice ?? '', /their secrets differ/);
      return `${waiting?.reason} ${waiting?.nodes}`;
    };
    assert.equal(waitingWith('otherSecret=b,c'), 'leader ');
    assert.equal(waitingWith('otherSecret=b'), 'quorum c,d,e');
    assert.equal(waitingWith('otherSecret=b', 'bcd'), 'leader ', 'a non-voter has not checked c and d');
  });
});
