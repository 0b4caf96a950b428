/**
 * Tests images of a state that is too large for one turn. They are written and read in steps, with other turns running
 * in between.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ClusterConfig } from '../../../../src/core/cluster/config.ts';
import { DiskSpaceWatch } from '../../../../src/core/cluster/health/disk-space.ts';
import { logOfNewCluster } from '../../../../src/core/cluster/identity/cluster-creation.ts';
import type { ClusterEffect } from '../../../../src/core/cluster/messages.ts';
import type { Replica } from '../../../../src/core/cluster/replica/replica.ts';
import { ReplicatedState } from '../../../../src/core/cluster/replica/replicated-state.ts';
import type { SnapshotChunk } from '../../../../src/core/cluster/replica/snapshot-transfer.ts';
import type { KvItem } from '../../../../src/core/kv/messages.ts';
import { DEFAULT_RAFT_CONFIG } from '../../../../src/core/raft/config.ts';
import type { ClusterId, LogIndex, MemberId, RequestId, Term } from '../../../../src/model/ids.ts';
import { utf8 } from '../../../../src/base/bytes.ts';
import { EMPTY_RECOVERED_LOG, type SnapshotMeta } from '../../../../src/model/cluster/log.ts';
import { encodeKvCommand } from '../../../../src/wire/command/command.ts';
import { encodeKvItem } from '../../../../src/wire/kv/batch.ts';
import type { PeerMessage } from '../../../../src/wire/peer/peer-message.ts';
import { createReplica, fakeContext, SILENT_ROUTER } from '../fake-context.ts';

const SELF = 'a@0000000000000000' as MemberId;
const FIRST = 'b@0000000000000000' as MemberId;
const SECOND = 'c@0000000000000000' as MemberId;
const CLUSTER = 'AAAAAAAAAAAAAAAAAAAAAA' as ClusterId;
const NO_SHARDS = new Uint8Array();
const KEYS = 6_000;

function putting(names: readonly string[]): Uint8Array {
  const items = names.map((name) => {
    const mutation = { kind: 'put', key: utf8(name), value: utf8(`value of ${name}`), prevKv: false } as const;
    return encodeKvItem({ kind: 'mutate', session: undefined, mutation });
  });
  return encodeKvCommand(1, items);
}

/** The only voter of a cluster with many keys. */
class Leader {
  readonly sent: { readonly to: MemberId; readonly message: PeerMessage }[] = [];
  readonly saved: { readonly meta: SnapshotMeta; readonly bytes: Uint8Array }[] = [];
  readonly effects: ClusterEffect[] = [];
  readonly replica: Replica;
  #now = 1;

  constructor(settings: Partial<ClusterConfig> = {}) {
    const router = { ...SILENT_ROUTER, send: (to: MemberId, message: PeerMessage) => this.sent.push({ to, message }) };
    this.replica = createReplica(CLUSTER, {}, { router, config: { raft: DEFAULT_RAFT_CONFIG, ...settings } });
    this.replica.open(
      SELF,
      logOfNewCluster(SELF, { clusterName: 'home', createdMs: 1, shardCount: 4 }),
      1,
      this.effects,
    );
    for (let i = 0; i < 40; i++) this.turn();
    for (let from = 0; from < KEYS; from += 500) {
      this.propose(Array.from({ length: 500 }, (_, i) => `key ${from + i}`));
      this.turn();
    }
  }

  get now(): number {
    return this.#now;
  }

  get digest(): number {
    return this.replica.state.digest(NO_SHARDS);
  }

  propose(names: readonly string[]): void {
    const items = [putting(names)];
    this.replica.step({ kind: 'propose', requestId: -1_000 as RequestId, items }, this.#now, this.effects);
  }

  turn(): void {
    this.#now += 2;
    for (const effect of this.effects.splice(0)) {
      if (effect.kind === 'saveSnapshot') this.saved.push({ meta: effect.meta, bytes: effect.bytes });
      if (effect.kind !== 'persist') continue;
      this.replica.step({ kind: 'persisted', batchSeq: effect.batch.batchSeq }, this.#now, this.effects);
    }
    this.replica.tick(this.#now, this.effects);
  }

  /** Applies further entries until `isOver` returns true, and returns the number of turns. */
  writeUntil(isOver: () => boolean): number {
    let turns = 0;
    for (; !isOver() && turns < 100; turns++) {
      this.propose([`later ${turns}`, 'key 0']);
      this.turn();
    }
    return turns;
  }
}

function digestOf(meta: SnapshotMeta, bytes: Uint8Array): number {
  const state = new ReplicatedState();
  state.restore(meta, bytes);
  return state.digest(NO_SHARDS);
}

describe('an image with many keys', () => {
  it('is saved in steps, and reflects the state at the time it was started', () => {
    const leader = new Leader();
    const { digest } = leader;
    const { appliedIndex } = leader.replica.state;
    leader.replica.setDiskSpace('low', leader.now, leader.effects);
    const turns = leader.writeUntil(() => leader.saved.length > 0);
    assert.ok(turns >= KEYS / 1_000, `${turns} turns`);
    const [saved] = leader.saved;
    assert.ok(saved !== undefined);
    assert.equal(saved.meta.lastLog.index, appliedIndex);
    assert.equal(digestOf(saved.meta, saved.bytes), digest);
    assert.ok(leader.replica.state.appliedIndex > appliedIndex + 2);
  });

  it('is created again once a full disk has free space, or if the leader’s disk was full', () => {
    const leader = new Leader();
    const { replica } = leader;
    const saves = (): number => {
      for (let i = 0; i < 20; i++) leader.turn();
      return leader.saved.length;
    };
    const context = fakeContext({ ownMember: { replica }, gossip: { changeTags: () => undefined } });
    const disk = new DiskSpaceWatch(context);
    disk.onReport('full', leader.now, leader.effects);
    disk.evaluate(leader.now, leader.effects);
    assert.equal(saves(), 1);
    replica.onSnapshotRefused();
    assert.equal(saves(), 1);
    disk.onReport('full', leader.now, leader.effects);
    assert.equal(saves(), 2);
    replica.onSnapshotRefused();
    replica.onInstallRefused(leader.now, leader.effects);
    assert.equal(saves(), 3);
  });

  it('is created only once for members that request it at the same time', () => {
    const leader = new Leader();
    const { snapshots } = leader.replica;
    for (const to of [FIRST, SECOND]) {
      snapshots.send(to, false, leader.now, leader.effects);
      assert.ok(snapshots.isSendingTo(to));
    }
    leader.writeUntil(() => leader.sent.length > 0);
    const chunks = leader.sent.map(({ message }) => message as SnapshotChunk);
    assert.deepEqual(
      leader.sent.map(({ to }) => to),
      [FIRST, SECOND],
    );
    assert.equal(chunks[0]?.bytes.buffer, chunks[1]?.bytes.buffer);
  });

  it('is read in steps, and a follower keeps its old state and withholds the last acknowledgement until then', () => {
    const { replica: source } = new Leader();
    const meta = source.state.metaFor(CLUSTER);
    const bytes = source.state.image(NO_SHARDS);
    const sent: PeerMessage[] = [];
    const router = { send: (_to: MemberId, message: PeerMessage) => sent.push(message) };
    const follower = createReplica(CLUSTER, {}, { router });
    const effects: ClusterEffect[] = [];
    follower.follow({ known: [FIRST], possible: [FIRST], respondedAt: 0 }, 0, effects);
    sent.length = 0;
    const term = 1 as Term;
    const chunk = { kind: 'snapshotChunk', forRaft: false, term, meta, offset: 0, size: bytes.length, bytes } as const;
    follower.onPeerMessage(FIRST, chunk, 1, effects);
    let turns = 0;
    for (; sent.length === 0 && turns < 100; turns++) {
      assert.equal(follower.state.appliedIndex, 0);
      // The sender resends unacknowledged chunks.
      follower.onPeerMessage(FIRST, chunk, 1, effects);
      follower.tick(follower.stateDeadline(), effects);
    }
    assert.ok(turns >= KEYS / 1_000 - 1, `${turns} turns`);
    assert.deepEqual(sent, [{ kind: 'snapshotAck', index: meta.lastLog.index, offset: bytes.length }]);
    assert.equal(follower.state.appliedIndex, source.state.appliedIndex);
    assert.equal(follower.state.digest(NO_SHARDS), source.state.digest(NO_SHARDS));
  });

  it('is not saved if the log was replaced in the meantime, and callers waiting for a copy are notified', () => {
    const leader = new Leader();
    const { snapshots } = leader.replica;
    leader.replica.setDiskSpace('low', leader.now, leader.effects);
    snapshots.index = (leader.replica.state.appliedIndex + 1) as LogIndex;
    const answers: string[] = [];
    const asked = snapshots.copy(
      leader.now,
      leader.effects,
      () => answers.push('copy'),
      () => answers.push('abandoned'),
    );
    assert.ok(asked);
    for (let i = 0; i < 8; i++) leader.turn();
    assert.deepEqual(leader.saved, []);
    snapshots.end(leader.effects);
    assert.deepEqual(answers, ['abandoned']);
  });
});

describe('when two snapshots arrive in quick succession', () => {
  /** Returns the last index of each snapshot that replaces a new member's log. */
  function installed(given: readonly { readonly from: MemberId; readonly term: number; readonly index: number }[]) {
    const { replica: source } = new Leader();
    const bytes = source.state.image(NO_SHARDS);
    const effects: ClusterEffect[] = [];
    const learner = createReplica(CLUSTER);
    learner.open(SELF, EMPTY_RECOVERED_LOG, 0, effects);
    const head = { kind: 'snapshotChunk', forRaft: true, offset: 0, size: bytes.length, bytes } as const;
    for (const { from, term, index } of given) {
      const lastLog = { term: 1 as Term, index: index as LogIndex };
      const chunk = { ...head, term: term as Term, meta: { ...source.state.metaFor(CLUSTER), lastLog } };
      learner.onPeerMessage(from, chunk, 1, effects);
      while (learner.snapshots.nextDeadline() < Number.POSITIVE_INFINITY)
        learner.snapshots.tick(learner.snapshots.nextDeadline(), effects);
    }
    learner.tick(100, effects);
    const metas = effects.flatMap((effect) => (effect.kind === 'installSnapshot' ? [effect.meta] : []));
    for (const meta of metas) learner.onSnapshotInstalled(meta, 101, effects);
    assert.equal(learner.state.appliedIndex, learner.raft?.lastIndex);
    return metas.map(({ lastLog }) => lastLog.index);
  }

  it('a newer one from the leader replaces the first, but a late one from a former leader does not', () => {
    const first = { from: FIRST, term: 4, index: 50 };
    assert.deepEqual(installed([first, { ...first, index: 60 }]), [60]);
    assert.deepEqual(installed([first, { from: SECOND, term: 3, index: 40 }]), [50]);
  });
});

describe('a transfer to a voter', () => {
  const IN_PARTS = { snapshots: { entries: 1e6, bytes: 1e9, trailing: 1, partBytes: 256 } };
  const MIB = 1024 * 1024;

  function chunksOf({ sent }: Leader): SnapshotChunk[] {
    return sent.flatMap(({ message }) => (message.kind === 'snapshotChunk' ? [message] : []));
  }

  function depose({ replica, now, effects }: Leader): void {
    const term = ((replica.raft?.term ?? 0) + 1) as Term;
    const meta = { ...replica.state.metaFor(CLUSTER), lastLog: { term: 1 as Term, index: 1 as LogIndex } };
    replica.step({ kind: 'snapshotReceived', from: SECOND, term, meta }, now, effects);
    assert.equal(replica.isLeader, false);
  }

  function sending(): Leader {
    const leader = new Leader(IN_PARTS);
    leader.replica.snapshots.send(FIRST, true, leader.now, leader.effects);
    leader.writeUntil(() => chunksOf(leader).length > 0);
    return leader;
  }

  function apply({ replica: { state } }: Leader, item: KvItem): void {
    state.kv.apply(state.appliedIndex, state.appliedTerm, { timeMs: 1, items: [item] });
  }

  function overwrite(leader: Leader, mebibytes: number): void {
    const mutation = { kind: 'put', key: utf8('large'), value: new Uint8Array(MIB), prevKv: false } as const;
    for (let i = 0; i < mebibytes; i++) apply(leader, { kind: 'mutate', session: undefined, mutation });
    leader.turn();
  }

  for (const stage of ['postponed', 'being prepared', 'under way'] as const)
    it(`ends if the leader steps down while it is ${stage}`, () => {
      const leader = stage === 'under way' ? sending() : new Leader();
      const { replica } = leader;
      if (stage === 'postponed') {
        for (let i = 0; i < 40; i++) leader.propose(Array.from({ length: 500 }, (_, n) => `more ${i} ${n}`));
        leader.writeUntil(() => replica.backlog.isBusy);
        assert.ok(replica.backlog.isBusy);
      }
      replica.snapshots.send(FIRST, true, leader.now, leader.effects);
      assert.ok(replica.snapshots.isSendingTo(FIRST));
      depose(leader);
      leader.sent.length = 0;
      for (let i = 0; i < 400; i++) leader.turn();
      assert.deepEqual([chunksOf(leader).length, replica.snapshots.isSendingTo(FIRST)], [0, false]);
    });

  it('is not interrupted by the chunks of a former leader', () => {
    const [chunk] = chunksOf(sending());
    assert.ok(chunk !== undefined);
    const acks: [MemberId, number][] = [];
    const send = (to: MemberId, message: PeerMessage) =>
      message.kind === 'snapshotAck' && acks.push([to, message.offset]);
    const learner = createReplica(
      CLUSTER,
      {},
      { router: { send }, config: { raft: DEFAULT_RAFT_CONFIG, ...IN_PARTS } },
    );
    const term = 5 as Term;
    learner.open(SELF, { ...EMPTY_RECOVERED_LOG, hardState: { term, vote: null } }, 0, []);
    learner.onPeerMessage(FIRST, { ...chunk, term }, 1, []);
    learner.onPeerMessage(SECOND, { ...chunk, term: 4 as Term }, 1, []);
    learner.onPeerMessage(FIRST, { ...chunk, term, offset: 256 }, 1, []);
    assert.deepEqual(acks, [
      [FIRST, 256],
      [FIRST, 512],
    ]);
  });

  it('uses larger chunks while it is behind the writes, unless the link is slow', () => {
    const leader = sending();
    const nextSize = (): number | undefined => {
      const { meta, offset, bytes } = chunksOf(leader).at(-1) as SnapshotChunk;
      const ack = { kind: 'snapshotAck', index: meta.lastLog.index, offset: offset + bytes.length } as const;
      leader.replica.onPeerMessage(FIRST, ack, leader.now, leader.effects);
      return chunksOf(leader).at(-1)?.bytes.length;
    };
    assert.equal(nextSize(), 256);
    overwrite(leader, 10);
    assert.deepEqual([nextSize(), nextSize(), nextSize()], [512, 1_024, 1_024]);
    for (let i = 0; i < 150; i++) leader.turn();
    assert.equal(nextSize(), 256);
  });

  it('is canceled once it keeps too much compacted history in memory', () => {
    const leader = sending();
    const { snapshots, state } = leader.replica;
    apply(leader, { kind: 'keepHistory', limits: { revisions: 1e6, ageMs: 0, bytes: 0 } });
    overwrite(leader, 200);
    apply(leader, { kind: 'compact', revision: state.kv.revision });
    leader.turn();
    assert.ok(snapshots.isSendingTo(FIRST));
    assert.ok(state.kv.position.historyBytes > 190 * MIB);
    assert.equal(state.kv.position.uncompactedBytes, 0, 'what only the transfer needs does not count toward the quota');
    overwrite(leader, 60);
    assert.equal(snapshots.isSendingTo(FIRST), false);
    assert.match(JSON.stringify(leader.effects), /restarting the snapshot for node b/);
    while (state.kv.hasGarbage) leader.turn();
    assert.ok(state.kv.position.historyBytes < 61 * MIB);
  });
});
