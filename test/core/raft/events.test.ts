/**
 * Step tests on a single core for the events that it reports (when, and how often), overlapping snapshots, and rejected
 * leadership transfers.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { LogIndex, MemberId, RequestId, Term } from '../../../src/model/ids.ts';
import type { SnapshotMeta } from '../../../src/model/cluster/log.ts';
import type { RaftEvent } from '../../../src/core/raft/messages.ts';
import { at, codeOf, entry, logOf, N1, N2, N3, N4, SingleCore, THREE } from './single-core.ts';
import { configurationOf, WORLD_CLUSTER } from './world.ts';

function meta(term: number, index: number, configurationIndex = 1): SnapshotMeta {
  return {
    clusterId: WORLD_CLUSTER,
    lastLog: at(term, index),
    configuration: configurationOf(THREE),
    configurationIndex: configurationIndex as LogIndex,
  };
}

/** Removes the pending events, and returns a short description of each. */
function takeEvents(core: SingleCore): string[] {
  return core.events.splice(0).map((event: RaftEvent) => {
    switch (event.kind) {
      case 'roleChanged':
        return `${event.role} in ${event.term}`;
      case 'leaderChanged':
        return `${event.leader?.replace(/#.*/, '') ?? 'nobody'} leads in ${event.term}`;
      case 'configurationChanged':
        return `configuration ${event.index}${event.committed ? ' committed' : ''}`;
      default:
        return event.kind;
    }
  });
}

function leading(): SingleCore {
  const core = new SingleCore(logOf(THREE, []));
  core.elect([N2, N3]);
  core.acknowledge(N2);
  core.acknowledge(N3);
  core.take();
  takeEvents(core);
  return core;
}

function receive(core: SingleCore, term: number, snapshot: SnapshotMeta, from: MemberId = N2): void {
  core.input({ kind: 'snapshotReceived', from, term: term as Term, meta: snapshot });
}

describe('events', () => {
  it('are reported once each for an election, its outcome, and the next leader', () => {
    const core = new SingleCore(logOf(THREE, []));
    const me = N1.replace(/#.*/, '');
    const other = N3.replace(/#.*/, '');
    core.elect([N2]);
    assert.deepEqual(takeEvents(core), [
      'preCandidate in 1',
      'candidate in 2',
      'leader in 2',
      `${me} leads in 2`,
      'becameLeader',
    ]);
    core.acknowledge(N2);
    assert.deepEqual(takeEvents(core), ['configuration 1 committed']);
    core.heartbeat(N3, 3);
    assert.deepEqual(takeEvents(core), ['follower in 3', 'nobody leads in 3', 'steppedDown', `${other} leads in 3`]);
    core.heartbeat(N3, 3);
    assert.deepEqual(takeEvents(core), []);
    core.heartbeat(N3, 4);
    assert.deepEqual(takeEvents(core), ['nobody leads in 4', `${other} leads in 4`]);
  });

  it('are reported when a configuration is appended, committed or rolled back', () => {
    const core = leading();
    core.ask((requestId) => ({ kind: 'changeMembers', requestId, change: { kind: 'addLearner', member: N4 } }));
    assert.deepEqual(takeEvents(core), ['configuration 3']);
    core.append(N3, 3, at(2, 2), [entry(3, 3)]);
    assert.deepEqual(
      takeEvents(core).filter((text) => text.startsWith('configuration')),
      ['configuration 1 committed'],
    );
    const again = leading();
    again.ask((requestId) => ({ kind: 'changeMembers', requestId, change: { kind: 'addLearner', member: N4 } }));
    again.acknowledge(N2);
    assert.deepEqual(takeEvents(again), ['configuration 3', 'configuration 3 committed']);
  });

  it('report the configuration of an installed snapshot as committed', () => {
    const core = new SingleCore(logOf(THREE, [1, 1]));
    core.heartbeat(N2, 5);
    takeEvents(core);
    receive(core, 5, meta(4, 20, 20));
    core.input({ kind: 'snapshotInstalled', meta: meta(4, 20, 20) });
    assert.deepEqual(takeEvents(core), ['configuration 20 committed']);
  });
});

describe('overlapping snapshots', () => {
  it('10.4: a snapshot from a newer term raises the term, and is acknowledged to the current leader without a read round', () => {
    const core = new SingleCore(logOf(THREE, [1, 1]));
    core.heartbeat(N2, 2);
    receive(core, 3, meta(2, 20), N3);
    assert.deepEqual([core.raft.term, core.raft.leader], [3, N3]);
    core.take();
    core.input({ kind: 'snapshotInstalled', meta: meta(2, 20) });
    assert.deepEqual(core.take(), [
      { kind: 'send', to: N3, message: { kind: 'appendOk', term: 3, match: 20, readSeq: 0 } },
    ]);
  });

  it('10.4: an install that completes while there is no leader is not acknowledged', () => {
    const core = new SingleCore(logOf(THREE, [1, 1]));
    core.heartbeat(N2, 2);
    receive(core, 2, meta(2, 20));
    core.receive(N3, { kind: 'preVoteResp', term: 9 as Term, nextTerm: 9 as Term, granted: false, reason: '' });
    assert.equal(core.raft.leader, undefined);
    core.take();
    core.input({ kind: 'snapshotInstalled', meta: meta(2, 20) });
    assert.deepEqual([core.take(), core.raft.lastIndex], [[], 20]);
  });

  it('10.4: a snapshot is not replaced during its install, but is replaced while it waits for a write', () => {
    const asked = new SingleCore(logOf(THREE, [1, 1]));
    asked.heartbeat(N2, 2);
    receive(asked, 2, meta(2, 20));
    receive(asked, 2, meta(2, 30));
    assert.deepEqual(
      asked.others.map((effect) => effect.kind === 'installSnapshot' && effect.meta.lastLog.index),
      [20],
    );
    const waiting = new SingleCore(logOf(THREE, [1, 1], 2), { config: { batchesInFlightMax: 1 } });
    waiting.hasFastDisk = false;
    waiting.append(N2, 2, at(1, 3), [entry(2, 4)]);
    waiting.append(N2, 2, at(2, 4), [entry(2, 5)]);
    receive(waiting, 2, meta(2, 20));
    receive(waiting, 2, meta(2, 30));
    assert.equal(waiting.others.length, 0);
    waiting.sync();
    assert.deepEqual(
      waiting.others.map((effect) => effect.kind === 'installSnapshot' && effect.meta.lastLog.index),
      [30],
    );
  });

  it("P-5: a granted pre-vote carries the requested term, a rejection the voter's term, and a stale term is rejected", () => {
    const core = new SingleCore(logOf(THREE, [], 3));
    core.pass(260);
    const answer = (nextTerm: number): unknown[] => {
      const message = core.preVoteReq(N2, nextTerm, at(9, 9));
      return message?.kind === 'preVoteResp' ? [message.granted, message.term, message.nextTerm] : [];
    };
    assert.deepEqual(answer(3), [false, 3, 3]);
    assert.deepEqual(answer(4), [true, 4, 4]);
    core.heartbeat(N3, 5);
    assert.deepEqual(answer(9), [false, 5, 9]);
  });

  it('10.2: a local snapshot that completes after a newer one was installed has no effect', () => {
    const core = new SingleCore(logOf(THREE, [1, 1]));
    core.append(N2, 2, at(1, 3), [], 3);
    receive(core, 2, meta(2, 20));
    core.input({ kind: 'snapshotInstalled', meta: meta(2, 20) });
    core.input({ kind: 'compacted', meta: meta(1, 3), firstIndex: 4 as LogIndex });
    assert.deepEqual([core.raft.stats.snapshotIndex, core.raft.lastIndex], [20, 20]);
  });
});

describe('rejected and slow leadership transfers', () => {
  const transfer = (core: SingleCore, fields: { readonly target?: MemberId; readonly avoid?: MemberId[] }): RequestId =>
    core.ask((requestId) => ({ kind: 'transferLeader', requestId, ...fields }));
  const heard = (core: SingleCore, from: readonly MemberId[]): void => {
    const readSeq = core.takeKind('heartbeat').at(-1)?.message.readSeq ?? 0;
    const durableLast = core.raft.lastIndex;
    for (const id of from) core.receive(id, { kind: 'heartbeatResp', term: core.raft.term, readSeq, durableLast });
  };

  it('a leader that is not ready rejects a transfer', () => {
    const core = new SingleCore(logOf(THREE, []));
    core.elect([N2]);
    assert.equal(codeOf(core, transfer(core, { target: N2 })), 'NOT_READY');
  });

  it('a voter on the avoid list is chosen only if there is no other', () => {
    const target = (avoid: MemberId[]): MemberId | undefined => {
      const core = leading();
      transfer(core, { avoid });
      return core.takeKind('timeoutNow')[0]?.to;
    };
    assert.deepEqual([target([]), target([N2]), target([N3]), target([N2, N3])], [N2, N3, N2, N2]);
  });

  it('a voter that has been silent for an election timeout cannot be the target', () => {
    const core = leading();
    for (let i = 0; i < 6; i++) {
      core.pass(50);
      heard(core, [N3]);
    }
    assert.equal(codeOf(core, transfer(core, { target: N2 })), 'INVALID_CHANGE');
    transfer(core, {});
    assert.equal(core.takeKind('timeoutNow')[0]?.to, N3);
  });

  it('the outcome is unknown if a different node is elected, or if there is no leader for a long time', () => {
    const told = (end: (core: SingleCore) => void): string => {
      const core = leading();
      const asked = transfer(core, { target: N2 });
      core.voteReq(N2, 3, at(2, 2), 1);
      assert.deepEqual([core.raft.role, codeOf(core, asked)], ['follower', 'waits']);
      end(core);
      return codeOf(core, asked);
    };
    assert.equal(
      told((core) => core.heartbeat(N2, 3)),
      'transferred',
    );
    assert.equal(
      told((core) => core.heartbeat(N3, 4)),
      'unknown',
    );
    assert.equal(
      told((core) => core.pass(490)),
      'waits',
    );
    assert.equal(
      told((core) => core.pass(510)),
      'unknown',
    );
    assert.equal(
      told((core) => core.input({ kind: 'persistFailed', reason: 'EIO' })),
      'unknown',
    );
  });

  it('TimeoutNow is resent once per election timeout', () => {
    const core = leading();
    transfer(core, { target: N2 });
    let words = 0;
    for (let i = 0; i < 9; i++) {
      core.pass(50);
      words += core.sent.filter(({ message }) => message.kind === 'timeoutNow').length;
      heard(core, [N2, N3]);
    }
    assert.equal(words, 2);
  });

  it('aborting a transfer before TimeoutNow was sent does not affect the lease', () => {
    const core = leading();
    core.propose('a');
    core.acknowledge(N3);
    const asked = transfer(core, { target: N2 });
    for (let i = 0; i < 11; i++) {
      core.pass(50);
      const { message } = core.takeKind('heartbeat').at(-1) ?? assert.fail('a heartbeat');
      assert.equal(message.cancelledTransfers, 0);
      const durableLast = core.raft.lastIndex;
      for (const id of [N2, N3])
        core.receive(id, { kind: 'heartbeatResp', term: 2 as Term, readSeq: message.readSeq, durableLast });
      assert.ok(core.raft.leaderLeaseUntil > core.now);
    }
    assert.equal(codeOf(core, asked), 'TIMED_OUT');
  });
});
