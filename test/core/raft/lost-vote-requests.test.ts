/** Step tests for a candidate whose connection to a voter breaks (raft.md 4.4). */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { MemberId, Term } from '../../../src/model/ids.ts';
import { logOf, N2, N3, N4, SingleCore } from './single-core.ts';

const FIVE: readonly string[] = ['n1', 'n2', 'n3', 'n4', 'n5'];

function preCandidate(): SingleCore {
  const core = new SingleCore(logOf(FIVE, []));
  while (core.raft.role === 'follower') core.pass(10);
  return core;
}

function grantPreVote(core: SingleCore, voter: MemberId): void {
  const nextTerm = (core.raft.term + 1) as Term;
  core.receive(voter, { kind: 'preVoteResp', term: nextTerm, nextTerm, granted: true, reason: '' });
}

/** Returns the messages that the core sends when its connection to the peer breaks. */
function sentOnBreak(core: SingleCore, peer: MemberId): SingleCore['sent'] {
  core.take();
  core.input({ kind: 'peerUnreachable', peer });
  return core.take();
}

describe('a candidate whose connection to a voter breaks', () => {
  it('repeats its pre-vote request once, and only to a voter that has not responded', () => {
    const core = preCandidate();
    const first = core.take().filter(({ to }) => to === N2);
    assert.equal(first[0]?.message.kind, 'preVoteReq');
    assert.deepEqual(sentOnBreak(core, N2), first);
    assert.deepEqual(sentOnBreak(core, N2), []);
    grantPreVote(core, N3);
    assert.deepEqual(sentOnBreak(core, N3), []);
    assert.deepEqual(sentOnBreak(core, 'n9@0' as MemberId), []);
  });

  it('repeats the vote request of a leadership transfer, and wins without another timeout', () => {
    const core = new SingleCore(logOf(FIVE, []));
    core.pass(300);
    core.heartbeat(N2, 2);
    core.take();
    core.receive(N2, { kind: 'timeoutNow', term: 2 as Term, transferSeq: 7 });
    const first = core.takeKind('voteReq').find(({ to }) => to === N3);
    assert.equal(first?.message.transferSeq, 7);
    assert.deepEqual(sentOnBreak(core, N3)[0]?.message, first.message);
    for (const voter of [N2, N3]) core.receive(voter, { kind: 'voteResp', term: 3 as Term, granted: true, reason: '' });
    assert.equal(core.raft.role, 'leader');
  });

  it('P-4: does not send the request before its term is durable', () => {
    const core = preCandidate();
    core.hasFastDisk = false;
    for (const voter of [N2, N3]) grantPreVote(core, voter);
    assert.equal(core.raft.role, 'candidate');
    assert.deepEqual(sentOnBreak(core, N4), []);
    core.sync();
    assert.ok(core.takeKind('voteReq').some(({ to }) => to === N4));
  });
});
