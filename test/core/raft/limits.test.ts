/**
 * Tests the exact entry and byte limits at which a leader rejects proposals, and its behavior after it loses the
 * connection to a peer. See raft.md 3.5, 5.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { LogIndex, MemberId, RequestId, Term } from '../../../src/model/ids.ts';
import type { SnapshotMeta } from '../../../src/model/cluster/log.ts';
import { DEFAULT_RAFT_CONFIG, leaderLeaseMs, type RaftConfig } from '../../../src/core/raft/config.ts';
import { entrySize } from '../../../src/wire/raft/entry.ts';
import { at, codeOf, entry, leadingCore, logOf, N1, N2, N3, N4, N5, SingleCore, THREE } from './single-core.ts';
import { configurationOf, WORLD_CLUSTER } from './world.ts';

const LEASE_MS: number = leaderLeaseMs(DEFAULT_RAFT_CONFIG);

function leading(config: Partial<RaftConfig> = {}, terms: readonly number[] = []): SingleCore {
  const core = leadingCore({ terms, config });
  core.input({ kind: 'applied', index: core.raft.commitIndex });
  core.take();
  return core;
}

function read(core: SingleCore): RequestId {
  return core.ask((requestId) => ({ kind: 'readIndex', requestId }));
}

function learn(core: SingleCore, member: MemberId): RequestId {
  return core.ask((requestId) => ({ kind: 'changeMembers', requestId, change: { kind: 'addLearner', member } }));
}

function echo(core: SingleCore, from: MemberId, readSeq: number): void {
  core.receive(from, { kind: 'heartbeatResp', term: core.raft.term, readSeq, durableLast: core.raft.lastIndex });
}

describe('I-24: proposal limits', () => {
  const codes = (core: SingleCore, texts: readonly string[]): string[] =>
    texts.map((text) => codeOf(core, core.propose(text)));

  it('the size of a command is limited', () => {
    assert.deepEqual(codes(leading({ commandBytesMax: 3 }), ['abc', 'abcd']), ['waits', 'TOO_LARGE']);
    const mixed = leading({ commandBytesMax: 3 });
    assert.equal(codeOf(mixed, mixed.propose('a', 'abcd')), 'TOO_LARGE');
  });

  it('the number of pending proposals is limited', () => {
    const core = leading({ waitingRequestsMax: 2 });
    assert.deepEqual(codes(core, ['a', 'b', 'c']), ['waits', 'waits', 'BUSY']);
    core.acknowledge(N2);
    assert.deepEqual(codes(core, ['d']), ['waits']);
  });

  it('the number of uncommitted entries is limited, including those in the new proposal', () => {
    const core = leading({ uncommittedEntriesMax: 3 });
    assert.equal(codeOf(core, core.propose('a', 'b')), 'waits');
    assert.equal(codeOf(core, core.propose('c', 'd')), 'BUSY');
    assert.equal(codeOf(core, core.propose('c')), 'waits');
    assert.equal(codeOf(core, core.propose('d')), 'BUSY');
  });

  it('the sizes of uncommitted entries and of committed but unapplied entries are limited', () => {
    const size = entrySize(entry(2, 3, 'a'));
    const uncommitted = leading({ uncommittedBytesMax: size + 2 });
    assert.deepEqual(codes(uncommitted, ['a', 'abc', 'ab', 'a']), ['waits', 'BUSY', 'waits', 'BUSY']);
    const unapplied = leading({ unappliedBytesMax: size });
    assert.deepEqual(codes(unapplied, ['a']), ['waits']);
    unapplied.acknowledge(N2);
    assert.deepEqual(codes(unapplied, ['b']), ['waits'], 'as much as there may be');
    unapplied.acknowledge(N2);
    assert.deepEqual(codes(unapplied, ['c']), ['BUSY']);
    unapplied.input({ kind: 'applied', index: 3 as LogIndex });
    assert.deepEqual(codes(unapplied, ['d']), ['waits']);
  });

  it('the number of learners is limited', () => {
    const core = leading({ learnersMax: 1 });
    learn(core, N4);
    core.acknowledge(N2);
    assert.equal(codeOf(core, learn(core, N5)), 'INVALID_CHANGE');
  });

  it('a node that is not a member cannot be promoted or demoted', () => {
    const core = leading();
    for (const kind of ['promote', 'demote'] as const) {
      const asked = core.ask((requestId) => ({ kind: 'changeMembers', requestId, change: { kind, member: N5 } }));
      assert.equal(codeOf(core, asked), 'INVALID_CHANGE');
    }
  });

  it('11.6: a leader with a full disk rejects commands and membership changes', () => {
    const core = leading();
    core.input({ kind: 'diskSpace', space: 'full' });
    assert.deepEqual(
      [codeOf(core, core.propose('a')), codeOf(core, learn(core, N4))],
      ['STORAGE_FULL', 'STORAGE_FULL'],
    );
  });
});

describe('I-24: read limits', () => {
  it('the number of pending reads on the leader is limited, including those from followers', () => {
    const core = leading({ waitingRequestsMax: 1 });
    learn(core, N4);
    const first = read(core);
    assert.deepEqual([codeOf(core, first), codeOf(core, read(core))], ['waits', 'BUSY']);
    const seq = core.takeKind('heartbeat').at(-1)?.message.readSeq ?? 0;
    core.receive(N4, { kind: 'readIndexReq', term: 2 as Term, id: 40 });
    assert.deepEqual(core.takeKind('readIndexResp'), [
      { to: N4, message: { kind: 'readIndexResp', term: 2, id: 40, index: 0, ok: false } },
    ]);
    echo(core, N2, seq);
    assert.deepEqual([codeOf(core, first), codeOf(core, read(core))], ['readReady', 'waits'], 'there is room again');
    assert.equal(codeOf(core, read(core)), 'BUSY', 'for one');
  });

  it('the number of reads that a follower has in flight to the leader is limited', () => {
    const core = new SingleCore(logOf(THREE, []), { config: { waitingRequestsMax: 1 } });
    core.heartbeat(N2, 2);
    assert.deepEqual([codeOf(core, read(core)), codeOf(core, read(core))], ['waits', 'BUSY']);
  });

  it('a follower rejects a read that the leader could not confirm', () => {
    const core = new SingleCore(logOf(THREE, []));
    core.heartbeat(N2, 2);
    core.take();
    const asked = read(core);
    const id = core.takeKind('readIndexReq')[0]?.message.id ?? 0;
    core.receive(N2, { kind: 'readIndexResp', term: 2 as Term, id, index: 0 as LogIndex, ok: false });
    assert.equal(codeOf(core, asked), 'NOT_LEADER');
  });

  it("a non-leader rejects a follower's read, and a leader that steps down completes its pending requests", () => {
    const core = new SingleCore(logOf(THREE, []));
    core.heartbeat(N2, 2);
    core.take();
    core.receive(N3, { kind: 'readIndexReq', term: 2 as Term, id: 7 });
    assert.equal(core.takeKind('readIndexResp')[0]?.message.ok, false);
    const leader = leading();
    const local = read(leader);
    const waiting = leader.propose('a');
    leader.heartbeat(N3, 3);
    assert.deepEqual([codeOf(leader, local), codeOf(leader, waiting)], ['NOT_LEADER', 'unknown']);
  });

  it('a sole voter serves reads and holds its lease without contacting other nodes (C-15)', () => {
    const core = new SingleCore(logOf(['n1'], []));
    core.pass(30);
    assert.equal(core.raft.leaderLeaseUntil, core.now + LEASE_MS);
    assert.equal(codeOf(core, read(core)), 'readReady');
  });
});

describe('after the connection to a peer is lost', () => {
  const meta = (term: number, index: number): SnapshotMeta => ({
    clusterId: WORLD_CLUSTER,
    lastLog: at(term, index),
    configuration: configurationOf(THREE),
    configurationIndex: 1 as LogIndex,
  });
  const lacks = (core: SingleCore, rejectedPrev: number): void =>
    core.receive(N4, {
      kind: 'appendRejected',
      term: 2 as Term,
      rejectedPrev: rejectedPrev as LogIndex,
      hint: at(0, 0),
      readSeq: 0,
    });

  it('in-flight entries are resent once, starting from the last matching entry', () => {
    const core = leading();
    core.propose('a');
    core.propose('b');
    core.take();
    core.input({ kind: 'peerUnreachable', peer: N2 });
    const again = core.takeKind('appendReq').filter(({ to }) => to === N2);
    assert.deepEqual(
      again.map(({ message }) => [message.prev.index, ...message.entries.map(({ index }) => index)]),
      [[2, 3, 4]],
    );
    core.propose('c');
    assert.deepEqual(
      core.takeKind('appendReq').filter(({ to }) => to === N2),
      [],
      'a probe waits for its answer',
    );
  });

  it('the in-flight byte window is reset', () => {
    const size = entrySize(entry(2, 3, 'a'));
    const core = leading({ inflightBytesMax: 2 * size });
    core.propose('a');
    core.propose('b');
    core.input({ kind: 'peerUnreachable', peer: N2 });
    core.acknowledge(N2);
    core.take();
    core.propose('c');
    core.propose('d');
    assert.equal(
      core.takeKind('appendReq').filter(({ to, message }) => to === N2 && message.entries.length > 0).length,
      2,
    );
  });

  it('an acknowledgement of unsent entries and an unexpected snapshot status are both ignored', () => {
    const core = leading();
    const { messagesDropped } = core.raft.stats;
    core.acknowledge(N2, 99 as LogIndex);
    assert.deepEqual([core.raft.stats.lag['n2'], core.raft.stats.messagesDropped], [0, messagesDropped + 1]);
    core.input({ kind: 'snapshotStatus', peer: N2, ok: true });
    core.propose('a');
    core.propose('b');
    assert.equal(core.takeKind('appendReq').filter(({ to }) => to === N2).length, 2, 'it is still replicated to');
  });

  it('E-28: an acknowledgement below the first retained entry does not end the wait for a snapshot', () => {
    const core = leading({}, [1, 1, 1]);
    learn(core, N4);
    core.acknowledge(N2);
    core.input({ kind: 'compacted', meta: meta(2, 6), firstIndex: 6 as LogIndex });
    lacks(core, 6);
    core.take();
    core.acknowledge(N4, 4 as LogIndex);
    core.propose('a');
    assert.deepEqual(
      core.takeKind('appendReq').filter(({ to }) => to === N4),
      [],
    );
    core.acknowledge(N4, 5 as LogIndex);
    assert.equal(core.takeKind('appendReq').filter(({ to }) => to === N4).length, 1);
  });

  const commits = (core: SingleCore): unknown[] =>
    core.takeKind('appendReq').map(({ to, message }) => [to, message.entries.length, message.commit]);

  it('E-20: the commit index of an isolated write is sent immediately', () => {
    const core = leading();
    core.pass(10);
    core.propose('a');
    core.take();
    core.acknowledge(N2);
    assert.deepEqual(commits(core), [
      [N2, 0, 3],
      [N3, 0, 3],
    ]);
  });

  it('E-20: in a series of writes, the commit index is sent with the next entries or soon afterwards', () => {
    const core = leading();
    core.propose('a');
    core.take();
    core.acknowledge(N2);
    core.propose('b');
    assert.deepEqual(commits(core), [[N2, 1, 3]]);
    core.pass(10);
    assert.deepEqual(commits(core), [[N3, 1, 3]], 'gathered for the slower voter');
    core.acknowledge(N2);
    assert.deepEqual(commits(core), []);
    core.pass(3);
    assert.deepEqual(commits(core), [
      [N2, 0, 4],
      [N3, 0, 4],
    ]);
  });

  it('a follower acknowledges a commit notice only if the leader may be waiting for the response', () => {
    const core = new SingleCore(logOf(THREE, []));
    const acknowledged = (term: number, commit: number): number[] => {
      core.append(N2, term, at(2, 3), [], commit);
      return core.takeKind('appendOk').map(({ message }) => message.match);
    };
    core.append(N2, 2, at(1, 1), [entry(2, 2), entry(2, 3)], 1);
    assert.equal(core.takeKind('appendOk').length, 1);
    assert.deepEqual(acknowledged(2, 2), []);
    assert.equal(core.raft.commitIndex, 2);
    assert.deepEqual(acknowledged(2, 2), [3], 'the leader repeats the append if an acknowledgement was lost');
    assert.deepEqual(acknowledged(3, 3), [3], 'a new leader knows nothing about this log');
  });

  it('a probe that follows a lost commit notice gets a response, and the notice is sent again', () => {
    const core = leading();
    core.pass(10);
    core.propose('a');
    core.acknowledge(N2);
    core.take();
    core.input({ kind: 'peerUnreachable', peer: N2 });
    const follower = new SingleCore(logOf(THREE, []));
    follower.append(N2, 2, at(1, 1), [entry(2, 2), entry(2, 3)], 2);
    follower.take();
    const [probe = assert.fail('no probe')] = core.takeKind('appendReq');
    assert.deepEqual([probe.message.prev, probe.message.entries], [at(2, 3), []]);
    follower.receive(N2, probe.message);
    const [response = assert.fail('no response')] = follower.takeKind('appendOk');
    core.receive(N2, response.message);
    core.pass(3);
    assert.deepEqual(commits(core), [[N2, 0, 3]]);
  });

  it('messages are sent to peers in ID order, regardless of when they joined', () => {
    const core = leading();
    for (const id of [N5, N4]) {
      learn(core, id);
      for (const from of [N2, N3, id]) core.acknowledge(from);
    }
    core.pass(10);
    core.take();
    core.propose('a');
    assert.deepEqual(
      core.takeKind('appendReq').map(({ to }) => to),
      [N2, N3, N4, N5],
    );
  });

  it('replication continues from a delivered snapshot once the peer responds', () => {
    const core = leading({}, [1, 1, 1]);
    learn(core, N4);
    core.acknowledge(N2);
    core.input({ kind: 'compacted', meta: meta(2, 6), firstIndex: 6 as LogIndex });
    lacks(core, 6);
    core.propose('x');
    core.take();
    core.input({ kind: 'snapshotStatus', peer: N4, ok: true });
    assert.deepEqual(core.takeKind('appendReq'), [], 'not before it is heard');
    echo(core, N4, 1);
    const probe = core.takeKind('appendReq').find(({ to }) => to === N4)?.message;
    assert.deepEqual([probe?.prev.index, probe?.entries.map(({ index }) => index)], [6, [7]]);
  });

  it('9.2 rule 4: a joint configuration that was committed during a transfer is left once the transfer ends', () => {
    const core = leading();
    for (const id of [N4, N5]) {
      learn(core, id);
      for (const from of [N2, N3, id]) core.acknowledge(from);
    }
    core.ask((requestId) => ({
      kind: 'changeMembers',
      requestId,
      change: { kind: 'exchange', promote: [N4, N5], remove: [N2] },
    }));
    core.ask((requestId) => ({ kind: 'transferLeader', requestId, target: N3 }));
    for (const id of [N2, N3, N4, N5]) core.acknowledge(id);
    assert.equal(core.raft.commitIndex, core.raft.lastIndex);
    assert.equal(core.raft.configuration.votersOutgoing.length, 3, 'a target that takes over would not know');
    for (let i = 0; i < 12; i++) {
      core.pass(50);
      const seq = core.takeKind('heartbeat').at(-1)?.message.readSeq ?? 0;
      for (const id of [N2, N3, N4, N5]) echo(core, id, seq);
    }
    assert.equal(core.raft.role, 'leader');
    assert.deepEqual(core.raft.configuration, configurationOf(['n1', 'n3', 'n4', 'n5']));
  });

  it('7.4: rounds that a learner has acknowledged count towards the lease as soon as it becomes a voter', () => {
    const core = new SingleCore(logOf(['n1'], []));
    core.pass(10);
    learn(core, N2);
    core.acknowledge(N2);
    core.pass(51);
    const sentAt = core.now;
    core.pass(49);
    const seq = core.takeKind('heartbeat').at(-1)?.message.readSeq ?? 0;
    core.acknowledge(N2, core.raft.lastIndex, seq);
    core.pass(100);
    core.ask((requestId) => ({ kind: 'changeMembers', requestId, change: { kind: 'promote', member: N2 } }));
    assert.deepEqual(core.raft.configuration.voters, [N1, N2]);
    assert.ok(core.raft.leaderLeaseUntil > sentAt - 51 + LEASE_MS, `${core.raft.leaderLeaseUntil - sentAt}`);
    assert.ok(core.raft.leaderLeaseUntil < core.now + LEASE_MS);
  });
});
