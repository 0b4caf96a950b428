/**
 * Tests which cluster a node creates or joins, and what happens when two clusters with the same name meet. See
 * raft.md 9.5 and "Two clusters with the same name" in duplicates.md.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ClusterIdentity, type ClusterIdentityStep } from '../../../../src/core/cluster/identity/cluster-identity.ts';
import { ClusterCreation, type CreationMode } from '../../../../src/core/cluster/identity/cluster-creation.ts';
import type { Peer } from '../../../../src/core/cluster/peers/peer-table.ts';
import type { Peers } from '../../../../src/core/cluster/peers/peers.ts';
import type { ClusterClaim } from '../../../../src/model/cluster/cluster-claim.ts';
import type { AbandonedCluster } from '../../../../src/model/cluster/abandoned-cluster.ts';
import type { ClusterId, MemberId, NodeId } from '../../../../src/model/ids.ts';
import { LAST_FEATURE } from '../../../../src/model/cluster/features.ts';
import { nodeIdOf } from '../../../../src/model/ids.ts';
import type { NodeKind } from '../../../../src/model/node/node-state.ts';
import type { Yielded } from '../../../../src/model/cluster/yielded-cluster.ts';
import { fakeContext } from '../fake-context.ts';

const ZEROCONF: CreationMode = { isZeroconf: true, isBootstrap: false, expect: 0 };
const NEVER: CreationMode = { isZeroconf: false, isBootstrap: false, expect: 0 };

const OURS = 'MMMMMMMMMMMMMMMMMMMMMA' as ClusterId;
const SMALLER = 'AAAAAAAAAAAAAAAAAAAAAA' as ClusterId;
const LARGER = 'ZZZZZZZZZZZZZZZZZZZZZA' as ClusterId;
const SELF = 'm@0000000000000000' as MemberId;

function peer(name: string, clusterId: ClusterId | undefined, dataId = '0'): Peer {
  const endpoint = { host: '10.0.0.1', port: 1 };
  return {
    node: name as NodeId,
    member: `${name}@${dataId.repeat(16)}` as MemberId,
    kind: 'voter',
    clusterId,
    raft: endpoint,
    liveness: endpoint,
    isAlive: true,
    isUnfit: false,
    seenAt: 0,
    priority: 0,
    votersMin: 0,
    reads: LAST_FEATURE,
    merge: { mode: 'ranked', origin: name },
  };
}

/** A test harness that holds one node's knowledge and evaluates the resulting decisions. */
class Harness {
  readonly clusterIdentity: ClusterIdentity;
  peers: readonly Peer[] = [];
  voters: readonly MemberId[] = [];
  isUntouched = true;
  readonly outsiders: { isEmpty: boolean } = { isEmpty: true };
  /** The last index of the log and the last applied index. */
  lastIndex = 9;
  appliedIndex = 9;
  votersOutgoing: readonly MemberId[] = [];
  now = 0;
  /** Simulates an immediate response from the queried node. */
  onAsk: ((member: MemberId) => void) | undefined;

  constructor(
    mode: CreationMode = ZEROCONF,
    kind: NodeKind = 'voter',
    past: {
      readonly abandoned?: readonly AbandonedCluster[];
      readonly followed?: ClusterId;
      readonly yielded?: Yielded;
    } = {},
  ) {
    const peers: Pick<
      Peers,
      'alive' | 'all' | 'hasOtherCluster' | 'peer' | 'hasLeft' | 'hasSearchResponse' | 'gossipOf' | 'withVoterRole'
    > = {
      hasOtherCluster: (ours) => this.peers.some(({ clusterId = ours }) => clusterId !== ours),
      all: () => this.peers,
      hasLeft: () => false,
      gossipOf: () => undefined,
      withVoterRole: () => this.peers.filter(({ kind }) => kind === 'voter'),
      alive: () => this.peers.filter(({ isAlive }) => isAlive),
      peer: (node) => this.peers.find((one) => one.node === node),
      hasSearchResponse: true,
    };
    const ownMember = { self: SELF, replica: {}, claim: () => this.#claim() };
    Object.defineProperty(ownMember, 'replica', { get: () => this.#replica() });
    const clusterCreation = new ClusterCreation(mode);
    const context = fakeContext({
      config: { kind, ...past },
      clusterCreation,
      peers,
      ownMember,
      outsiders: this.outsiders,
    });
    this.clusterIdentity = new ClusterIdentity(context);
  }

  #replica(): object {
    return {
      configuration: { voters: this.voters, votersOutgoing: this.votersOutgoing },
      raft: { lastIndex: this.lastIndex },
    };
  }

  #claim(): ClusterClaim {
    return {
      clusterId: OURS,
      isLed: true,
      voters: this.voters.length,
      learners: 0,
      hasKeys: !this.isUntouched || this.lastIndex > this.appliedIndex,
      mapIndex: 5,
      highestEpoch: 5,
      revision: 0,
      lowestEpoch: 5,
      replaces: [],
      yieldsTo: undefined,
    };
  }

  /** Evaluates repeatedly for `forMs`, and returns the resulting steps. */
  look(forMs = 0): ClusterIdentityStep[] {
    const steps: ClusterIdentityStep[] = [];
    for (const end = this.now + forMs; this.now <= end; this.now += 50) {
      const step = this.clusterIdentity.evaluate(this.now);
      if (step === undefined) continue;
      steps.push(step);
      if (step.kind === 'yield') this.clusterIdentity.setYielded(step.yielded, this.now);
      if (step.kind === 'resume') this.clusterIdentity.setYielded(undefined, this.now);
      if (step.kind === 'requestClaim') this.onAsk?.(step.member);
    }
    return steps;
  }
}

describe('a node without a cluster', () => {
  it('creates one if no other node has one and its ID is the smallest', () => {
    const bench = new Harness();
    bench.peers = [peer('n', undefined)];
    assert.deepEqual(bench.look(1_000)[0], { kind: 'create' });
  });

  it('creates none while mDNS advertises a node that it has not joined, except with --bootstrap', () => {
    for (const mode of [ZEROCONF, { ...ZEROCONF, expect: 1 }, { ...NEVER, initialNodes: [nodeIdOf(SELF)] }]) {
      const bench = new Harness(mode);
      bench.outsiders.isEmpty = false;
      assert.deepEqual(bench.look(60_000), []);
      bench.outsiders.isEmpty = true;
      assert.deepEqual(bench.look(1_000)[0], { kind: 'create' });
    }
    const forced = new Harness({ ...ZEROCONF, isBootstrap: true });
    forced.outsiders.isEmpty = false;
    assert.deepEqual(forced.look(), [{ kind: 'create' }]);
  });

  it('follows a cluster that is advertised in gossip', () => {
    const bench = new Harness();
    bench.peers = [peer('a', undefined), peer('n', LARGER)];
    assert.deepEqual(bench.look(), [{ kind: 'follow', clusterId: LARGER }]);
  });

  it('follows the cluster with the most nodes, breaking ties by the smallest ID', () => {
    const most = new Harness();
    most.peers = [peer('a', SMALLER), peer('b', LARGER), peer('c', LARGER)];
    assert.deepEqual(most.look(), [{ kind: 'follow', clusterId: LARGER }]);
    const equal = new Harness();
    equal.peers = [peer('a', LARGER), peer('b', SMALLER)];
    assert.deepEqual(equal.look(), [{ kind: 'follow', clusterId: SMALLER }]);
  });

  it('does not create one as a non-voter or with --join alone', () => {
    assert.deepEqual(new Harness(ZEROCONF, 'non-voter').look(20_000), []);
    assert.deepEqual(new Harness(NEVER).look(20_000), []);
  });

  it('waits for the cluster that it followed before a restart, unless it has --bootstrap', () => {
    const bench = new Harness(ZEROCONF, 'voter', { followed: OURS });
    assert.deepEqual(bench.look(60_000), []);
    assert.equal(bench.clusterIdentity.awaited, OURS);
    bench.peers = [peer('a', OURS)];
    assert.deepEqual(bench.look(100)[0], { kind: 'follow', clusterId: OURS });
    const told = new Harness({ ...NEVER, isBootstrap: true }, 'voter', { followed: OURS });
    assert.deepEqual(told.look()[0], { kind: 'create' });
  });

  it('follows another cluster if it cannot find the one that it followed before a restart', () => {
    const bench = new Harness(ZEROCONF, 'voter', { followed: OURS });
    bench.peers = [peer('a', LARGER)];
    assert.deepEqual(bench.look()[0], { kind: 'follow', clusterId: LARGER });
  });

  it('creates one if it has abandoned the cluster that it followed', () => {
    const past = { followed: OURS, abandoned: [{ clusterId: OURS, member: SELF }] };
    assert.ok(new Harness(ZEROCONF, 'voter', past).look(2_000).some(({ kind }) => kind === 'create'));
  });

  it('does not rejoin a cluster that it abandoned before a restart', () => {
    const bench = new Harness(ZEROCONF, 'voter', { abandoned: [{ clusterId: OURS, member: SELF }] });
    bench.peers = [peer('a', OURS), peer('b', OURS), peer('c', LARGER)];
    assert.deepEqual(bench.look()[0], { kind: 'follow', clusterId: LARGER });
  });

  it('does not rejoin the cluster that it has just abandoned', () => {
    const bench = new Harness();
    bench.clusterIdentity.bind(OURS);
    bench.clusterIdentity.onReset();
    bench.peers = [peer('n', OURS)];
    assert.deepEqual(bench.look(10_000), []);
    bench.peers = [peer('n', OURS), peer('o', LARGER)];
    assert.deepEqual(bench.look(100).slice(0, 1), [{ kind: 'follow', clusterId: LARGER }]);
  });
});

describe('a node that follows a cluster without being bound to it', () => {
  function following(): Harness {
    const bench = new Harness();
    bench.clusterIdentity.follow(OURS);
    return bench;
  }

  it('stays while a voter of its cluster is alive', () => {
    const bench = following();
    bench.peers = [peer('a', OURS), peer('b', LARGER)];
    assert.deepEqual(bench.look(5_000), []);
  });

  it('forgets it if only non-voters remain and other nodes have a different cluster', () => {
    const bench = new Harness(ZEROCONF, 'non-voter');
    bench.clusterIdentity.follow(OURS);
    bench.peers = [{ ...peer('a', OURS), kind: 'non-voter' }, peer('n', SMALLER)];
    assert.equal(bench.look(2_000)[0]?.kind, 'forget');
  });

  it('forgets it if all other nodes have a different cluster', () => {
    const bench = following();
    bench.peers = [peer('b', LARGER)];
    assert.deepEqual(bench.look()[0], { kind: 'forget' });
  });

  it('forgets it if every voter has moved to another cluster, even if other nodes still follow it', () => {
    const bench = following();
    bench.voters = [peer('a', OURS).member];
    bench.peers = [peer('a', LARGER, '1'), peer('n', OURS)];
    assert.deepEqual(bench.look()[0], { kind: 'forget' });
    bench.clusterIdentity.forget();
    assert.deepEqual(bench.look(500)[0], { kind: 'follow', clusterId: LARGER });
    const unsettled = following();
    unsettled.voters = [peer('a', OURS).member];
    unsettled.peers = [peer('a', undefined, '1'), peer('n', OURS)];
    assert.deepEqual(unsettled.look()[0], { kind: 'forget' }, 'also while the voter has not decided');
  });
});

describe('when two clusters with the same name meet', () => {
  function bound(voters: readonly MemberId[] = [SELF]): Harness {
    const bench = new Harness();
    bench.clusterIdentity.bind(OURS);
    bench.voters = voters;
    return bench;
  }

  /** Sets up an encounter between two clusters without keys. */
  function emptyPair(clusterId: ClusterId, voters: number): Harness {
    const bench = claimed({ clusterId, voters, hasKeys: false, mapIndex: 5 });
    bench.isUntouched = true;
    return bench;
  }

  /** Sets up an encounter with a cluster that makes the given claim. */
  function claimed(claim: Partial<ClusterClaim>): Harness {
    const bench = bound();
    const theirs: ClusterClaim = {
      clusterId: SMALLER,
      isLed: true,
      voters: 1,
      learners: 0,
      hasKeys: true,
      mapIndex: 9,
      highestEpoch: 9,
      revision: 0,
      lowestEpoch: 9,
      replaces: [],
      yieldsTo: undefined,
      ...claim,
    };
    bench.isUntouched = false;
    bench.peers = [peer('n', theirs.clusterId)];
    bench.onAsk = () => bench.clusterIdentity.onClaim(theirs, bench.now);
    return bench;
  }

  const kindsOf = (steps: readonly ClusterIdentityStep[]): string[] =>
    steps.map(({ kind }) => kind).filter((kind) => kind !== 'requestClaim');

  it('a single voter without keys abandons its cluster for a similar one only if its ID is larger', () => {
    const bench = emptyPair(SMALLER, 1);
    assert.deepEqual(kindsOf(bench.look(900)), [], 'a second cluster is watched for a second first');
    assert.deepEqual(bench.look(200).at(-1), { kind: 'abandon', into: SMALLER });
    assert.deepEqual(kindsOf(emptyPair(LARGER, 1).look(4_000)), []);
  });

  it('a single voter with keys yields to a cluster with several voters, and keeps its keys', () => {
    const bench = emptyPair(SMALLER, 3);
    bench.isUntouched = false;
    assert.equal(kindsOf(bench.look(2_000))[0], 'yield');
    assert.equal(bench.clusterIdentity.conflict?.survivor, 'theirs');
  });

  it('a single voter abandons its cluster only after applying its whole log and finding no keys', () => {
    const bench = emptyPair(SMALLER, 1);
    bench.appliedIndex = 2;
    assert.ok(!kindsOf(bench.look(4_000)).includes('abandon'));
    bench.appliedIndex = 9;
    assert.ok(kindsOf(bench.look(1_000)).includes('abandon'));
  });

  it('a single voter without keys joins a cluster with several voters, regardless of the IDs', () => {
    assert.deepEqual(emptyPair(LARGER, 3).look(1_100).at(-1), { kind: 'abandon', into: LARGER });
  });

  it('one of two clusters with keys stops, and reports the conflict every minute', () => {
    const bench = claimed({});
    const steps = bench.look(70_000);
    assert.deepEqual(kindsOf(steps), ['yield', 'conflict', 'conflict']);
    const yielded = steps.find((step) => step.kind === 'yield');
    assert.deepEqual(yielded?.yielded, { ours: OURS, to: SMALLER, node: 'n', gossip: undefined });
  });

  it('the winning cluster continues, and reports that the other has stopped', () => {
    const bench = claimed({ mapIndex: 4 });
    assert.deepEqual(kindsOf(bench.look(4_000)), []);
    bench.onAsk = undefined;
    const stopped = {
      clusterId: SMALLER,
      isLed: true,
      voters: 1,
      learners: 0,
      hasKeys: true,
      mapIndex: 4,
      highestEpoch: 4,
      revision: 0,
    };
    bench.clusterIdentity.onClaim({ ...stopped, lowestEpoch: 4, replaces: [], yieldsTo: OURS }, bench.now);
    assert.deepEqual(kindsOf(bench.look(1_000)), ['conflict']);
    assert.equal(bench.clusterIdentity.conflict?.survivor, 'ours');
  });

  it('a cluster never yields to one without a leader, and yields immediately to its replacement', () => {
    assert.ok(!kindsOf(claimed({ isLed: false, voters: 5 }).look(30_000)).includes('yield'));
    const bench = claimed({ replaces: [OURS] });
    bench.voters = [SELF, peer('a', OURS).member, peer('b', OURS).member];
    assert.equal(kindsOf(bench.look(200))[0], 'yield');
  });

  it('a stopped cluster stays stopped if the other becomes unreachable, smaller or leaderless', () => {
    const bench = claimed({ voters: 3 });
    assert.ok(kindsOf(bench.look(2_000)).includes('yield'));
    bench.onAsk = undefined;
    const shrunk = {
      clusterId: SMALLER,
      isLed: false,
      voters: 1,
      learners: 0,
      hasKeys: false,
      mapIndex: 1,
      highestEpoch: 1,
      revision: 0,
    };
    bench.clusterIdentity.onClaim({ ...shrunk, lowestEpoch: 1, replaces: [], yieldsTo: undefined }, bench.now);
    assert.ok(!kindsOf(bench.look(20_000)).includes('resume'));
    bench.peers = [];
    bench.clusterIdentity.evaluateSoon(bench.now);
    assert.deepEqual(bench.look(20_000), []);
    assert.equal(bench.clusterIdentity.conflict?.survivor, 'theirs');
  });

  it('a node stops if another node of its cluster has, and resumes if both clusters yielded to each other', () => {
    const bench = bound([SELF, peer('a', OURS).member, peer('b', OURS).member]);
    bench.peers = [{ ...peer('a', OURS), yieldsTo: LARGER }];
    assert.deepEqual(kindsOf(bench.look(200)), ['yield']);
    bench.peers = [
      { ...peer('a', OURS), yieldsTo: LARGER },
      { ...peer('n', LARGER), yieldsTo: OURS },
    ];
    bench.clusterIdentity.evaluateSoon(bench.now);
    assert.deepEqual(kindsOf(bench.look(500)), ['resume']);
  });

  it('a node whose cluster had stopped does not serve after a restart', () => {
    const yielded = { ours: OURS, to: SMALLER, node: 'n' as NodeId, gossip: undefined };
    const bench = new Harness(ZEROCONF, 'voter', { yielded });
    bench.clusterIdentity.bind(OURS);
    assert.deepEqual(bench.look(), [{ kind: 'yield', yielded }]);
    const other = new Harness(ZEROCONF, 'voter', { yielded });
    other.clusterIdentity.bind(LARGER);
    assert.deepEqual(other.look(), [], 'its data belongs to another cluster now');
  });

  it('a learner leaves if the only voter of its cluster has joined the other cluster', () => {
    const voter = peer('a', OURS).member;
    const bench = bound([voter]);
    bench.peers = [peer('a', SMALLER, '1')];
    assert.equal(nodeIdOf(voter), 'a');
    const last = bench.look(2_000).at(-1);
    assert.deepEqual(last, { kind: 'abandon', into: SMALLER });
  });

  it('a learner that never received an entry leaves, whether or not any node knows its cluster', () => {
    const bench = bound([]);
    bench.lastIndex = 0;
    bench.appliedIndex = 0;
    bench.peers = [peer('a', SMALLER, '1'), peer('b', OURS)];
    assert.ok(!bench.look(4_900).some(({ kind }) => kind === 'abandon'), 'its leader may only be slow');
    assert.deepEqual(bench.look(500)[0], { kind: 'abandon', into: SMALLER });
  });

  describe('a learner of a cluster that its only voter abandoned', () => {
    const former = peer('a', OURS).member;
    const later = peer('a', SMALLER, '1').member;

    /** The learner's log ends with a change that promotes it to voter, which the only voter never committed. */
    function leftOver(): Harness {
      const bench = bound([former, SELF]);
      bench.votersOutgoing = [former];
      bench.peers = [peer('a', SMALLER, '1')];
      return bench;
    }

    it('queries the former voter and waits', () => {
      const steps = leftOver().look(30_000);
      assert.ok(steps.some((step) => step.kind === 'queryFormer' && step.member === later));
      assert.ok(steps.some(({ kind }) => kind === 'conflict'));
      assert.ok(!steps.some(({ kind }) => kind === 'abandon'), 'a lost disk looks the same, and its cluster may live');
    });

    it('leaves when that voter confirms that it abandoned the cluster', () => {
      const bench = leftOver();
      bench.look(2_000);
      bench.clusterIdentity.onAbandoned(later, { clusterId: OURS, member: former }, bench.now);
      assert.deepEqual(bench.look()[0], { kind: 'abandon', into: SMALLER });
    });

    it('ignores confirmations from other nodes, or about another cluster or member', () => {
      const bench = leftOver();
      bench.look(2_000);
      const { clusterIdentity } = bench;
      clusterIdentity.onAbandoned(peer('x', SMALLER).member, { clusterId: OURS, member: former }, bench.now);
      clusterIdentity.onAbandoned(later, { clusterId: LARGER, member: former }, bench.now);
      clusterIdentity.onAbandoned(later, { clusterId: OURS, member: peer('b', OURS).member }, bench.now);
      clusterIdentity.onAbandoned(later, { clusterId: OURS, member: later }, bench.now);
      assert.ok(!bench.look(5_000).some(({ kind }) => kind === 'abandon'));
    });

    it('is not left behind by the only voter of a joint configuration', () => {
      const bench = bound([SELF]);
      bench.votersOutgoing = [SELF, peer('b', OURS).member];
      bench.peers = [peer('n', SMALLER)];
      assert.ok(!bench.look(5_000).some(({ kind }) => kind === 'abandon'));
    });

    it('can query the former voter about the last eight clusters that it abandoned', () => {
      const { clusterIdentity } = new Harness();
      for (const [i, letter] of [...'ABCDEFGHI'].entries()) {
        const clusterId = letter.repeat(22) as ClusterId;
        clusterIdentity.bind(clusterId);
        clusterIdentity.onReset({ clusterId, member: `m@${String(i).repeat(16)}` as MemberId });
      }
      assert.equal(clusterIdentity.abandonedCluster('A'.repeat(22) as ClusterId), undefined);
      assert.equal(clusterIdentity.abandonedCluster('I'.repeat(22) as ClusterId)?.member, `m@${'8'.repeat(16)}`);
    });
  });
});
