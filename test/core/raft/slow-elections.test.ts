/** Step tests for elections that take longer than the election timeout (raft.md 4.8). */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { MemberId, Term } from '../../../src/model/ids.ts';
import { at, codeOf, granted, leadingCore, logOf, N2, N3, SingleCore, THREE } from './single-core.ts';
import { CALM_WORLD, World } from './world.ts';

function candidate(hasFastDisk: boolean): SingleCore {
  const core = new SingleCore(logOf(THREE, []));
  core.hasFastDisk = hasFastDisk;
  while (core.raft.role === 'follower') core.pass(10);
  const nextTerm = (core.raft.term + 1) as Term;
  core.receive(N2, { kind: 'preVoteResp', term: nextTerm, nextTerm, granted: true, reason: '' });
  core.take();
  return core;
}

function grantVote(core: SingleCore, from: MemberId, term: number = core.raft.term): void {
  core.receive(from, { kind: 'voteResp', term: term as Term, granted: true, reason: '' });
}

describe('an election on slow disks', () => {
  for (const [syncMs, waitMs] of [
    [2_000, 4_000],
    [60_000, 5_000],
  ] as const)
    it(`gives the voters ${waitMs} ms more if the candidate's own sync took ${syncMs} ms`, () => {
      const core = candidate(false);
      core.pass(syncMs);
      core.sync();
      core.pass(waitMs + 90);
      assert.deepEqual(
        core.take().map(({ message }) => message.kind),
        ['voteReq', 'voteReq'],
      );
      core.pass(200);
      assert.equal(core.raft.role, 'preCandidate');
    });

  it('is not restarted by two candidates while the third voter syncs the deciding vote', () => {
    for (let seed = 1; seed <= 30; seed++) {
      const world = new World({ ...CALM_WORLD, seed, delayMs: [1, 30], diskMs: [2_000, 2_040] });
      let firstWonTerm: Term | undefined;
      world.filter = (_from, _to, message) => {
        if (message.kind === 'voteResp' && message.granted) firstWonTerm ??= message.term;
        return true;
      };
      world.found(['n1', 'n2', 'n3']);
      world.advance(15_000);
      assert.equal(world.leader()?.raft?.term ?? 'no leader', firstWonTerm, `seed ${seed}`);
    }
  });

  it('is not disturbed by a voter that is still syncing its vote', () => {
    const core = new SingleCore(logOf(THREE, []));
    core.pass(250);
    core.hasFastDisk = false;
    core.voteReq(N2, 2, at(1, 1));
    core.pass(2_000);
    assert.deepEqual(core.take(), []);
    core.preVoteReq(N3, 3, at(1, 1));
    core.sync();
    core.pass(240);
    assert.deepEqual(
      core.take().map(({ message }) => [message.kind, granted(message)]),
      [
        ['voteResp', true],
        ['preVoteResp', false],
      ],
    );
    assert.ok(granted(core.preVoteReq(N3, 3, at(1, 1))));
  });

  it('is won with votes that arrive after the timeout, and the voters get twice as long to respond', () => {
    const core = candidate(true);
    core.pass(2_000);
    assert.equal(core.raft.role, 'preCandidate');
    grantVote(core, N2);
    core.pass(480);
    assert.deepEqual([core.raft.role, core.raft.term], ['leader', 2]);
    assert.equal(core.raft.leaderLeaseUntil, Number.NEGATIVE_INFINITY);
    core.pass(80);
    assert.equal(core.raft.role, 'follower');
  });

  it('P-5: is not won with late votes once the term has another leader, or has ended', () => {
    const led = candidate(true);
    led.heartbeat(N3, 2);
    led.pass(2_000);
    for (const voter of [N2, N3]) grantVote(led, voter);
    assert.equal(led.raft.role, 'preCandidate');

    const ended = candidate(true);
    ended.pass(2_000);
    ended.receive(N3, { kind: 'preVoteResp', term: 3 as Term, nextTerm: 3 as Term, granted: true, reason: '' });
    grantVote(ended, N2, 2);
    assert.deepEqual([ended.raft.role, ended.raft.term], ['candidate', 3]);
  });
});

describe('a leadership transfer to a voter with a slow disk', () => {
  it('waits until the voter has stored the log, and then only for two election timeouts', () => {
    const core = leadingCore();
    const pass = (ms: number): void => {
      for (let passed = 0; passed < ms; passed += 50) {
        core.pass(50);
        core.receive(N2, {
          kind: 'heartbeatResp',
          term: core.raft.term,
          readSeq: 1,
          durableLast: core.raft.commitIndex,
        });
      }
    };
    core.propose('first');
    pass(1_500);
    core.acknowledge(N2);
    core.propose('second');
    const request = core.ask((requestId) => ({ kind: 'transferLeader', requestId, target: N2 }));
    pass(1_500);
    core.acknowledge(N2);
    assert.equal(core.takeKind('timeoutNow').length, 1);
    pass(550);
    assert.equal(codeOf(core, request), 'TIMED_OUT');
  });
});

describe('the duration of syncs', () => {
  it('is sustained only after three slow syncs, and excludes a pause of the process', () => {
    const core = new SingleCore(logOf(THREE, []));
    core.hasFastDisk = false;
    const sustained = [2, 3, 4].map((term) => {
      core.heartbeat(N2, term);
      core.pass(700);
      core.sync();
      return Math.round(core.raft.sustainedSyncMs);
    });
    assert.deepEqual(sustained, [0, 0, 700]);
    core.heartbeat(N2, 5);
    core.now += 5_000;
    core.sync();
    assert.ok(core.raft.latestSyncMs < 500, `${core.raft.latestSyncMs}`);
  });
});
