/**
 * Step tests on a single core for a leader whose heartbeats are acknowledged while its entries make no progress. See
 * raft.md 4.7.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ClusterId, LogIndex, MemberId } from '../../../src/model/ids.ts';
import {
  at,
  codeOf,
  entry,
  followingCore,
  leadingCore,
  logOf,
  N2,
  N3,
  N4,
  N5,
  SingleCore,
  THREE,
} from './single-core.ts';

const MINUTE_MS = 60_000;

/**
 * Runs the leader while `peers` respond to every heartbeat, calling `more` after each round. Returns how long the core
 * remained the leader.
 */
function leadFor(core: SingleCore, ms: number, peers: readonly MemberId[], more: () => void = () => undefined): number {
  const startedAt = core.now;
  while (core.raft.role === 'leader' && core.now - startedAt < ms) {
    for (const peer of peers)
      core.receive(peer, { kind: 'heartbeatResp', term: core.raft.term, readSeq: 1, durableLast: 1 as LogIndex });
    more();
    core.take();
    core.pass(100);
  }
  return core.now - startedAt;
}

function assertAbout(ms: number, expectedMs: number): void {
  assert.ok(Math.abs(ms - expectedMs) <= 200, `${ms} ms instead of ${expectedMs}`);
}

/** N2 needs a snapshot, and N3 is dead. */
function sendingSnapshot(): SingleCore {
  const log = logOf(THREE, []);
  const { configuration } = new SingleCore(log).raft;
  const meta = { clusterId: 'c' as ClusterId, lastLog: at(1, 9), configuration, configurationIndex: 1 as LogIndex };
  const core = new SingleCore({ ...log, entries: [], snapshot: { meta, bytes: new Uint8Array(1) } });
  core.elect([N2]);
  const rejectedPrev = 9 as LogIndex;
  core.receive(N2, { kind: 'appendRejected', term: core.raft.term, rejectedPrev, hint: at(1, 1), readSeq: 1 });
  assert.ok(core.others.some(({ kind }) => kind === 'streamSnapshot'));
  return core;
}

describe('a leader that cannot commit', () => {
  it('steps down after an entry has waited for 3 s, and reports why', () => {
    const core = leadingCore();
    assert.equal(leadFor(core, 10_000, [N2, N3]), 10_000, 'nothing waits yet');
    const request = core.propose('large');
    assertAbout(leadFor(core, MINUTE_MS, [N2, N3]), 3_000);
    assert.equal(codeOf(core, request), 'unknown');
    assert.match(JSON.stringify(core.events), /steppedDown[^}]*no entry was committed for 3s/);
  });

  it('steps down even if a minority keeps acknowledging new entries', () => {
    const core = leadingCore({ voters: ['n1', 'n2', 'n3', 'n4', 'n5'] });
    const write = (): void => {
      core.propose('x');
      core.acknowledge(N2);
    };
    assertAbout(leadFor(core, MINUTE_MS, [N2, N3, N4, N5], write), 3_000);
  });

  it('leaves the next election to the other voters, and campaigns if they elect no leader', () => {
    const core = leadingCore();
    core.propose('large');
    leadFor(core, MINUTE_MS, [N2, N3]);
    core.pass(1_800);
    assert.deepEqual(core.takeKind('preVoteReq'), []);
    core.pass(300);
    assert.notDeepEqual(core.takeKind('preVoteReq'), []);
  });

  it('waits twice as long each time it is re-elected, until an entry is committed', () => {
    const core = leadingCore();
    const leadAgain = (): void => {
      core.pass(2_000);
      core.elect([N2]);
    };
    core.propose('large');
    for (const limitMs of [3_000, 6_000, 12_000]) {
      assertAbout(leadFor(core, MINUTE_MS, [N2]), limitMs);
      leadAgain();
    }
    core.acknowledge(N2);
    core.propose('large');
    assertAbout(leadFor(core, MINUTE_MS, [N2]), 3_000);
  });

  it('steps down if a snapshot transfer failed and the next one makes no more progress', () => {
    const core = sendingSnapshot();
    core.input({ kind: 'snapshotStatus', peer: N2, ok: false });
    assertAbout(leadFor(core, MINUTE_MS, [N2]), 3_000);
  });
});

describe('a leader whose delay would affect any other leader too', () => {
  const staysFor = (core: SingleCore, peers: readonly MemberId[], more?: () => void): void => {
    leadFor(core, 20_000, peers, more);
    assert.equal(core.raft.role, 'leader');
    assert.ok(core.raft.commitIndex < core.raft.lastIndex, 'an entry has waited all the time');
  };

  it('remains leader while a voter is waiting for its disk', () => {
    const core = leadingCore();
    core.propose('a');
    staysFor(core, [N2], () => core.receive(N2, { kind: 'diskWait', term: core.raft.term }));
    assertAbout(leadFor(core, MINUTE_MS, [N2]), 3_100);
  });

  it('remains leader while it is waiting for its own disk', () => {
    const core = leadingCore();
    core.hasFastDisk = false;
    core.propose('a');
    core.acknowledge(N2);
    staysFor(core, [N2]);
  });

  it('remains leader while a voter catches up or receives a snapshot', () => {
    const terms = Array.from({ length: 300 }, () => 1);
    const core = new SingleCore(logOf(THREE, terms));
    core.elect([N2]);
    let match = 0;
    staysFor(core, [N2], () => core.acknowledge(N2, ++match as LogIndex));
    staysFor(sendingSnapshot(), [N2]);
  });

  it('remains leader if there are only one or two voters', () => {
    const pair = leadingCore({ voters: ['n1', 'n2'] });
    pair.propose('a');
    staysFor(pair, [N2]);
    const alone = leadingCore({ voters: ['n1'] });
    alone.hasFastDisk = false;
    alone.propose('a');
    staysFor(alone, []);
  });
});

describe('a follower', () => {
  const reportsDisk = (core: SingleCore): boolean => {
    core.take();
    core.heartbeat(N2, 2);
    return core.takeKind('diskWait').length > 0;
  };

  it('reports a write that has been pending for a second, until it is durable', () => {
    const core = followingCore();
    core.hasFastDisk = false;
    core.append(N2, 2, at(1, 1), [entry(2, 2)]);
    const reports = Array.from({ length: 6 }, () => {
      core.pass(200);
      return reportsDisk(core);
    });
    assert.deepEqual(reports, [false, false, false, false, true, true]);
    core.sync();
    assert.equal(reportsDisk(core), false);
  });

  it('reports a full disk', () => {
    const core = followingCore();
    core.input({ kind: 'diskSpace', space: 'full' });
    assert.equal(reportsDisk(core), true);
  });
});
