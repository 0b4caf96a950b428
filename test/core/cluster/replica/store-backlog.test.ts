/** Tests how much of a large backlog the store applies in one turn. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Steps } from '../../../../src/base/steps.ts';
import { type Continuation, StoreBacklog } from '../../../../src/core/cluster/replica/store-backlog.ts';
import { Kv, SLICE_WORK } from '../../../../src/core/kv/kv.ts';
import type { LogIndex, Term } from '../../../../src/model/ids.ts';

const ENTRY = { index: 1 as LogIndex, term: 1 as Term, kind: 'command', data: new Uint8Array(1024 * 1024) } as const;

/** Adds the given number of 1 MiB entries in each turn. Returns the most entries that any turn applied. */
function longestTurn(arrivals: readonly number[]): number {
  const backlog = new StoreBacklog(new Kv());
  const applied: number[] = [];
  function* steps(): Steps<Continuation> {
    backlog.work.left -= SLICE_WORK;
    yield;
    return (now) => {
      applied[now] = (applied[now] ?? 0) + 1;
    };
  }
  for (let now = 0; now < arrivals.length || backlog.isBusy; now++) {
    for (let i = 0; i < (arrivals[now] ?? 0); i++) backlog.add(ENTRY, steps(), now, []);
    backlog.whenIdle(() => undefined);
    backlog.tick(now, []);
  }
  return Math.max(...applied.filter((count) => count > 0));
}

describe('the backlog of the store', () => {
  it('replays a log of 600 MiB in slices', () => {
    assert.equal(longestTurn([600]), 1);
  });

  it('catches up in one turn if it keeps falling further behind', () => {
    assert.ok(longestTurn(new Array(100).fill(4)) > 100);
  });
});
