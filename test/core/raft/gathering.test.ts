/** Tests that a voter that is not needed for the majority receives its entries in batches. See raft.md 5.4. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { COMMIT_NOTICE_MS } from '../../../src/core/raft/leader.ts';
import { BATCH_INTERVAL_MS } from '../../../src/core/raft/replication.ts';
import { leadingCore, N2, N3, type SingleCore } from './single-core.ts';

/** Returns a leader whose last entry was committed by N2's acknowledgement before N3 responded. */
function outrun(): SingleCore {
  const core = leadingCore();
  core.acknowledge(N3);
  core.pass(BATCH_INTERVAL_MS);
  core.propose('first');
  core.acknowledge(N2);
  core.acknowledge(N3);
  core.take();
  return core;
}

/** Returns the number of entries in each append sent to N3 since the last call. */
function sentToSlower(core: SingleCore): number[] {
  return core.takeKind('appendReq').flatMap(({ to, message }) => (to === N3 ? [message.entries.length] : []));
}

describe('the slower voter', () => {
  it('receives a series of writes in one append, no later than the commit notice', () => {
    const core = outrun();
    for (const item of ['a', 'b', 'c']) {
      const request = core.propose(item);
      core.acknowledge(N2);
      assert.equal(core.outcome(request)?.kind, 'committed');
    }
    assert.deepEqual(sentToSlower(core), []);
    core.pass(COMMIT_NOTICE_MS);
    assert.deepEqual(sentToSlower(core), [3]);
  });

  it('takes over from a faster voter that goes silent', () => {
    const core = outrun();
    const request = core.propose('a');
    core.pass(BATCH_INTERVAL_MS);
    assert.deepEqual(sentToSlower(core), [1]);
    core.acknowledge(N3);
    assert.equal(core.outcome(request)?.kind, 'committed');
    core.take();
    core.propose('b');
    assert.deepEqual(sentToSlower(core), [1]);
  });

  it('receives a write that follows a pause immediately', () => {
    const core = outrun();
    core.pass(BATCH_INTERVAL_MS);
    core.take();
    core.propose('a');
    assert.deepEqual(sentToSlower(core), [1]);
  });

  it('receives entries and the commit index without a timer while its clients are waiting', () => {
    const core = outrun();
    core.input({ kind: 'peerWaiting', peer: N3, until: core.now + 1 });
    core.take();
    core.propose('a');
    assert.deepEqual(sentToSlower(core), [1]);
    core.acknowledge(N2);
    assert.deepEqual(sentToSlower(core), [0]);
    // The writes that arrive while it is storing an append still share the next one.
    core.propose('b');
    core.propose('c');
    assert.deepEqual(sentToSlower(core), []);
    core.acknowledge(N3, core.raft.commitIndex);
    assert.deepEqual(sentToSlower(core), [2]);
    core.acknowledge(N2);
    core.acknowledge(N3);
    core.pass(1);
    core.take();
    core.propose('d');
    assert.deepEqual(sentToSlower(core), []);
  });

  it('receives the batched entries when it has a read to serve', () => {
    const core = outrun();
    core.propose('a');
    core.acknowledge(N2);
    assert.deepEqual(sentToSlower(core), []);
    core.receive(N3, { kind: 'readIndexReq', term: core.raft.term, id: 1 });
    assert.deepEqual(sentToSlower(core), [1]);
  });
});
