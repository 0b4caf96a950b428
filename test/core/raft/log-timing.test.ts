/** Step tests for timing entries in the log (raft.md 7.5). */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Entry } from '../../../src/model/cluster/log.ts';
import { at, entry, logOf, N2, N3, SingleCore, THREE } from './single-core.ts';
import { timingCommand } from './timing-nemesis.ts';

function timingEntry(term: number, index: number, electionMs: number): Entry {
  return { ...entry(term, index), data: timingCommand(electionMs) };
}

/** Returns how long the node stays bound to its leader, to the next 50 ms. */
function boundFor(core: SingleCore): number {
  for (let ms = 0; ; ms += 50) {
    const response = core.preVoteReq(N3, 9, at(8, 99));
    core.take();
    if (response?.kind === 'preVoteResp' && response.granted) return ms;
    core.pass(50);
  }
}

describe('raft: timing entries', () => {
  it('7.5: a voter adopts a longer election timeout when it is appended, and a shorter one when it is committed', () => {
    const core = new SingleCore(logOf(THREE, []));
    core.append(N2, 2, at(1, 1), [timingEntry(2, 2, 1_000)]);
    assert.equal(boundFor(core), 1_000);
    core.append(N2, 2, at(2, 2), [timingEntry(2, 3, 150)], 2);
    assert.equal(boundFor(core), 1_000);
    core.append(N2, 2, at(2, 3), [], 3);
    assert.equal(boundFor(core), 150);
  });

  it('7.5: a truncated entry no longer applies', () => {
    const core = new SingleCore(logOf(THREE, []));
    core.append(N2, 2, at(1, 1), [timingEntry(2, 2, 1_000)]);
    core.append(N3, 3, at(1, 1), [entry(3, 2)]);
    assert.equal(boundFor(core), 250);
  });

  it('7.5: after a restart, a voter waits for the longest election timeout that it may have promised', () => {
    const log = logOf(THREE, []);
    const entries = [...log.entries, timingEntry(1, 2, 1_000), timingEntry(1, 3, 150)];
    assert.equal(boundFor(new SingleCore({ ...log, entries })), 1_000);
    assert.equal(boundFor(new SingleCore({ ...log, entries, commitHint: at(1, 3).index })), 150);
  });
});
