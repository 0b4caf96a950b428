/**
 * Tests feature gating in the log. An entry that older versions cannot read is not written until every node supports
 * it, and is never sent to a node that does not.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { DecodeError } from '../../../../src/base/errors.ts';
import { logOfNewCluster } from '../../../../src/core/cluster/identity/cluster-creation.ts';
import type { ClusterEffect } from '../../../../src/core/cluster/messages.ts';
import type { Peer } from '../../../../src/core/cluster/peers/peer-table.ts';
import { recordMembers } from '../../../../src/core/cluster/replica/number-records.ts';
import { forcedState } from '../../../../src/core/cluster/replica/recovered-state.ts';
import { Features } from '../../../../src/core/cluster/replica/features.ts';
import type { Replica } from '../../../../src/core/cluster/replica/replica.ts';
import { ReplicatedState } from '../../../../src/core/cluster/replica/replicated-state.ts';
import { applyEntry, unreadableSnapshot } from '../../../../src/core/cluster/replica/unreadable-state.ts';
import type { RaftOutcome } from '../../../../src/core/raft/messages.ts';
import {
  type ClusterId,
  type LogIndex,
  type MemberId,
  nodeIdOf,
  type Boot,
  type RequestId,
  type Term,
} from '../../../../src/model/ids.ts';
import { EMPTY_CONFIGURATION, type Entry } from '../../../../src/model/cluster/log.ts';
import { encodeCommand } from '../../../../src/wire/command/command.ts';
import type { PeerMessage } from '../../../../src/wire/peer/peer-message.ts';
import { BASE_FEATURE, FEATURES, type FeatureName, featureNumber } from '../../../../src/model/cluster/features.ts';
import { ByteWriter } from '../../../../src/base/bytes.ts';
import { fakeContext, createReplica } from '../fake-context.ts';

const NEW = featureNumber('token-floor');
const SELF = 'a@0000000000000000' as MemberId;
const B = 'b@0000000000000000' as MemberId;
const C = 'c@0000000000000000' as MemberId;
const OURS = 'AAAAAAAAAAAAAAAAAAAAAA' as ClusterId;
const OTHER = 'BBBBBBBBBBBBBBBBBBBBBB' as ClusterId;

function peer(member: MemberId, fields: Partial<Peer> = {}): Peer {
  return {
    node: nodeIdOf(member),
    member,
    kind: 'voter',
    clusterId: OURS,
    raft: { host: '127.0.0.1', port: 1 },
    liveness: undefined,
    isAlive: true,
    isUnfit: false,
    seenAt: 0,
    reads: NEW,
    priority: 0,
    votersMin: 0,
    ...fields,
  };
}

/** The leader of a single-voter cluster, with a fake gossip view of other nodes. */
class Harness {
  readonly features: Features;
  readonly replica: Replica;
  readonly #effects: ClusterEffect[] = [];
  readonly #left: Set<MemberId> = new Set();
  #peers: readonly Peer[] = [peer(SELF)];
  #now = 1;

  constructor(config: { readonly oldestPeerReads?: number } = { oldestPeerReads: BASE_FEATURE }) {
    this.replica = createReplica(OURS, {
      features: { isWithheld: () => false },
      onRaftReply: (requestId: RequestId, outcome: RaftOutcome) => this.features.onRaftReply(requestId, outcome),
    });
    const peers = {
      all: () => this.#peers,
      peer: (node: string) => this.#peers.find((one) => one.node === node || one.member === node),
      hasLeft: (member: MemberId) => this.#left.has(member),
    };
    this.features = new Features(fakeContext({ config, peers, ownMember: { self: SELF, replica: this.replica } }));
    const log = logOfNewCluster(SELF, { clusterName: 'home', createdMs: 1, shardCount: 4 });
    this.replica.open(SELF, log, 1, this.#effects);
    this.run();
    assert.equal(this.replica.isLeader, true);
  }

  gossip(...others: readonly Peer[]): this {
    this.#peers = [peer(SELF), ...others];
    return this;
  }

  leave(member: MemberId): void {
    this.#left.add(member);
  }

  enable(name: FeatureName = 'token-floor'): string | undefined {
    return this.features.enable(name, this.#now, this.#effects);
  }

  /** Completes pending disk writes and advances the clock. */
  run(): void {
    for (const end = this.#now + 40; this.#now < end; this.#now++) {
      for (const effect of this.#effects.splice(0))
        if (effect.kind === 'persist')
          this.replica.step({ kind: 'persisted', batchSeq: effect.batch.batchSeq }, this.#now, this.#effects);
      this.replica.tick(this.#now, this.#effects);
    }
  }

  exclude(member: MemberId): void {
    this.replica.propose([encodeCommand({ kind: 'exclude', member })], this.#now, this.#effects);
    this.run();
  }

  /** Returns the warnings emitted in one turn. */
  warnings(act: (effects: ClusterEffect[]) => void = (effects) => this.features.evaluate(effects)): string[] {
    const effects: ClusterEffect[] = [];
    act(effects);
    return effects.flatMap((effect) =>
      effect.kind === 'notify' && effect.event.kind === 'warning' ? [effect.event.text] : [],
    );
  }
}

describe('a leader that needs to write a new type of entry', () => {
  it('first appends a single entry that enables the feature', () => {
    const bench = new Harness().gossip(peer(B), peer(C, { kind: 'non-member', reads: BASE_FEATURE }));
    const before = bench.replica.raft?.lastIndex ?? 0;
    assert.deepEqual([bench.features.needed, bench.features.states()[0]?.isOn], [BASE_FEATURE, false]);
    assert.equal(bench.enable(), undefined);
    assert.equal(bench.enable(), undefined);
    assert.equal(bench.replica.raft?.lastIndex, before + 1);
    assert.equal(bench.features.needed, NEW, 'nobody is let in who could not read it, also before it is committed');
    bench.run();
    assert.deepEqual([...bench.replica.state.features], [NEW]);
    assert.equal(bench.enable(), undefined);
    assert.equal(bench.replica.raft?.lastIndex, before + 1);
    assert.deepEqual(bench.features.states()[0], { name: 'token-floor', since: '0.11.0', isOn: true, lagging: [] });
  });

  it('refuses while a node with an older version is alive or may return, and names the node and the remedy', () => {
    const bench = new Harness().gossip(
      peer(B, { reads: BASE_FEATURE }),
      peer(C, { reads: BASE_FEATURE, isAlive: false }),
    );
    const reason = bench.enable() ?? '';
    assert.match(
      reason,
      /requires version 0\.11\.0 or newer on every node: b runs an older version: upgrade it; c .* is down/,
    );
    assert.match(reason, /remove it with "funkctl node rm c"/);
    assert.deepEqual(bench.features.states()[0]?.lagging, ['b', 'c']);
    assert.equal(bench.features.needed, BASE_FEATURE);
    bench.gossip(peer(B), peer(C, { reads: BASE_FEATURE, isAlive: false }));
    assert.doesNotMatch(bench.enable() ?? '', /b runs/);
    bench.exclude(C);
    assert.equal(bench.enable(), undefined);
  });

  it('does not wait for nodes that have left or belong to other clusters', () => {
    const bench = new Harness().gossip(
      peer(B, { reads: BASE_FEATURE, isAlive: false }),
      peer(C, { reads: BASE_FEATURE, clusterId: OTHER }),
    );
    bench.leave(B);
    assert.equal(bench.enable(), undefined);
  });

  it('never refuses a base feature', () => {
    const bench = new Harness().gossip(peer(B, { reads: 0, isAlive: false }));
    assert.equal(bench.enable('pause'), undefined);
    bench.run();
    assert.deepEqual([...bench.replica.state.features], [featureNumber('pause')]);
  });

  it('waits for a node that is about to join', () => {
    assert.match(
      new Harness().gossip(peer(B, { reads: BASE_FEATURE, clusterId: undefined })).enable() ?? '',
      /b runs an older version/,
    );
  });
});

describe('a node with an older version that joins after a feature was enabled', () => {
  it('is kept out until it is upgraded, with a single warning', () => {
    const bench = new Harness();
    bench.enable();
    bench.run();
    assert.deepEqual(bench.warnings(), []);
    bench.gossip(peer(B, { reads: BASE_FEATURE, clusterId: undefined }));
    assert.match(
      bench.warnings().join('\n'),
      /^node b runs a version .* install version 0\.11\.0 or newer on that node$/,
    );
    bench.gossip(peer(B, { reads: BASE_FEATURE }));
    const asks = (reads: number) => (effects: ClusterEffect[]) =>
      assert.equal(bench.features.mayFollow(B, reads, effects), reads >= NEW);
    assert.deepEqual([bench.warnings(), bench.warnings(asks(BASE_FEATURE)), bench.warnings(asks(NEW))], [[], [], []]);
    assert.equal(bench.features.isLockedOut(B), true);
    assert.deepEqual(bench.features.states()[0]?.lagging, ['b']);
    const append = {
      kind: 'appendReq',
      term: 1 as Term,
      prev: { term: 1 as Term, index: 1 as LogIndex },
      entries: [{ index: 2 as LogIndex, term: 1 as Term, kind: 'noop', data: new Uint8Array() }],
      commit: 1 as LogIndex,
      readSeq: 0,
      cancelledTransfers: 0,
    } as const;
    assert.equal(bench.features.isWithheld({ kind: 'send', to: B, message: append }), true);
    assert.equal(bench.features.isWithheld({ kind: 'send', to: B, message: { ...append, entries: [] } }), false);
    bench.gossip(peer(B));
    assert.deepEqual([bench.warnings(), bench.features.isLockedOut(B)], [[], false]);
    bench.gossip(peer(B, { reads: BASE_FEATURE }));
    assert.equal(bench.warnings().length, 1, 'it was taken back a step');
  });
});

describe('a node whose version supports some features but not the newest', () => {
  it('learns which version to install from the voter that it contacts', () => {
    const known = [...FEATURES.slice(0, NEW), { name: 'store', number: NEW + 1, since: '9.0.0' } as const];
    const sent: PeerMessage[] = [];
    const replica = { state: { features: new Set([1, NEW + 1]), highestFeature: NEW + 1 } };
    const peers = { peer: () => peer(B) };
    const router = { send: (_to: MemberId, message: PeerMessage) => sent.push(message) };
    const features = new Features(
      fakeContext({ config: { oldestPeerReads: BASE_FEATURE }, peers, router, ownMember: { self: SELF, replica } }),
      known,
    );
    assert.deepEqual([features.mayFollow(B, NEW + 1, []), features.mayFollow(B, NEW, [])], [true, false]);
    assert.deepEqual(sent, [{ kind: 'response', id: 0, response: { kind: 'tooOld', since: '9.0.0' } }]);
    features.onTooOld('0.9.0', 100);
    assert.deepEqual([features.requiredUpgrade(101), features.requiredUpgrade(60_000)], ['0.9.0', undefined]);
  });
});

describe('the replicated state with a feature enabled', () => {
  const entry = (index: number, data: Uint8Array): Entry => ({
    index: index as LogIndex,
    term: 1 as Term,
    kind: 'command',
    data,
  });
  const meta = {
    clusterId: OURS,
    lastLog: { term: 1 as Term, index: 1 as LogIndex },
    configuration: EMPTY_CONFIGURATION,
    configurationIndex: 0 as LogIndex,
  };

  it('preserves the feature in an image, and has a different digest than without it', () => {
    const state = new ReplicatedState();
    const plain = { image: state.image(new Uint8Array()), digest: state.digest(new Uint8Array()) };
    state.apply(entry(1, encodeCommand({ kind: 'feature', number: 1 })));
    const image = state.image(new Uint8Array());
    const after = new ReplicatedState();
    after.restore(meta, image);
    assert.deepEqual([[...after.features], after.image(new Uint8Array())], [[1], image]);
    assert.notEqual(after.digest(new Uint8Array()), plain.digest);
    after.restore(meta, plain.image);
    assert.deepEqual([after.features.size, after.image(new Uint8Array())], [0, plain.image]);
  });

  it('preserves the feature when the cluster is re-created from a survivor or a backup', () => {
    const log = logOfNewCluster(SELF, { clusterName: 'home', createdMs: 1, shardCount: 4 });
    const on = entry(log.entries.length + 1, encodeCommand({ kind: 'feature', number: 1 }));
    const after = new ReplicatedState();
    after.restore(meta, forcedState({ ...log, entries: [...log.entries, on] }).image);
    assert.deepEqual([...after.features], [1]);
  });

  it('keeps the declared minimum number of voters after a forced start, and discards the shrink record', () => {
    const log = logOfNewCluster(SELF, { clusterName: 'home', createdMs: 1, shardCount: 4 });
    const records = [recordMembers('min-voters')[2], recordMembers('shrunk-from')[4]] as MemberId[];
    const added = records.map((member, i) =>
      entry(log.entries.length + 1 + i, encodeCommand({ kind: 'exclude', member })),
    );
    const after = new ReplicatedState();
    after.restore(meta, forcedState({ ...log, entries: [...log.entries, ...added] }).image);
    assert.deepEqual(
      records.map((member) => after.isExcluded(member)),
      [true, false],
    );
  });

  it('discards the restart permit after a forced start', () => {
    const log = logOfNewCluster(SELF, { clusterName: 'home', createdMs: 1, shardCount: 4 });
    const permit = { holder: 'update', node: nodeIdOf(SELF), boot: 1 as Boot, leaseMs: 60_000 };
    const taken = entry(log.entries.length + 1, encodeCommand({ kind: 'takePermit', ...permit }));
    const after = new ReplicatedState();
    after.restore(meta, forcedState({ ...log, entries: [...log.entries, taken] }).image);
    assert.equal(after.permit, undefined);
  });

  it('rejects a feature from a newer version, and names the version to install', () => {
    const newer = new ByteWriter(16).text('0.9.0').varint(99).finish();
    const state = new ReplicatedState();
    const stopped = applyEntry(state, entry(1, Uint8Array.of(64, ...newer)));
    assert.match(String(stopped), /feature 99 is unknown.*install version 0\.9\.0 or newer/);
    assert.equal(state.appliedIndex, 0);
    const image = new ByteWriter(64).u8(2).u8(0).varint(0).blob(new Uint8Array());
    image.u8(11).section((section) => section.varint(1).text('0.9.0').varint(99));
    image.u8(77).section((section) => section.u8(1));
    assert.throws(
      () => state.restore(meta, image.finish()),
      (error: DecodeError) => /install version 0\.9\.0/.test(unreadableSnapshot(meta, error)),
    );
  });

  it('is not changed by ignorable entries from newer versions', () => {
    const state = new ReplicatedState();
    const before = state.digest(new Uint8Array());
    assert.deepEqual(applyEntry(state, entry(1, Uint8Array.of(200, 1, 2, 3))), { kind: 'nothing' });
    assert.deepEqual([state.appliedIndex, state.digest(new Uint8Array())], [1, before]);
  });
});

it('a node of 0.10.0 is refused, although the cluster has not enabled any newer feature', () => {
  const bench = new Harness({}).gossip(peer(B, { reads: 12 }), peer(C, { reads: 15 }));
  assert.match(bench.features.problemOf(B) ?? '', /older than 0\.11\.0.* install version 0\.11\.0 or newer/);
  assert.equal(bench.features.problemOf(C), undefined);
  assert.equal(bench.features.states()[0]?.isOn, false);
});
