/**
 * Tests `--restart-grace`, with which a node that stops gracefully and returns soon keeps its shards. See
 * docs/internals/ownership.md section 5.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { boot, index, node, ownersOf, Rig } from '../rig.ts';

const GRACE_MS = 3_000;
const ABC = [
  ['a', 1],
  ['b', 1],
  ['c', 1],
] as const;

/** Returns a cluster in which `a` is the leader and `b` has just stopped gracefully. */
function withoutB(restartGraceMs = GRACE_MS): Rig {
  const rig = new Rig({ config: { restartGraceMs } });
  rig.propose(ABC, [0, 0, 1, 1, 2, 2]).commit();
  rig.lead().hear('b').hear('c');
  return rig.receive({ kind: 'release', node: node('b'), boot: boot(1) });
}

/** Runs for `ms` while `c` keeps renewing, or until a map is proposed. */
function wait(rig: Rig, ms: number): void {
  for (const end = rig.now + ms; rig.now < end && rig.unapplied === undefined;) rig.pass(50).hear('c');
}

describe('a node that stops gracefully', () => {
  it('keeps its shards during the grace period, and owns all of them with new epochs when it returns', () => {
    const rig = withoutB();
    wait(rig, GRACE_MS - 500);
    assert.equal(rig.unapplied, undefined);
    assert.equal(rig.owners(), 'aabbcc');
    rig.hear('b', { boot: boot(2) });
    assert.equal(ownersOf(rig.applyAppended()), 'aabbcc');
    rig.applyAppended();
    const map = rig.machine.activeMap();
    assert.deepEqual([...(map?.epochs ?? [])], [2, 2, map?.committedAt, map?.committedAt, 2, 2]);
    assert.equal(map?.owners[1]?.boot, 2);
  });

  it('does not count as returned until it has caught up', () => {
    const rig = withoutB();
    rig.hear('b', { boot: boot(2), appliedIndex: index(0) });
    wait(rig, 500);
    assert.equal(rig.unapplied, undefined);
    rig.hear('b', { boot: boot(2) });
    assert.equal(ownersOf(rig.unapplied), 'aabbcc');
  });

  it('loses its shards when the grace period ends', () => {
    const rig = withoutB();
    const leftAt = rig.now;
    wait(rig, GRACE_MS + 500);
    assert.ok(!ownersOf(rig.unapplied).includes('b'));
    assert.ok(rig.now - leftAt >= GRACE_MS && rig.now - leftAt <= GRACE_MS + 51);
  });

  it('loses its shards immediately if there is no grace period', () => {
    assert.ok(!ownersOf(withoutB(0).unapplied).includes('b'));
  });

  it('differs from a node that crashes, which gets no grace period', () => {
    const rig = new Rig({ config: { restartGraceMs: GRACE_MS } });
    rig.propose(ABC, [0, 0, 1, 1, 2, 2]).commit();
    rig.lead().hear('b').hear('c');
    const diedAt = rig.now;
    wait(rig, GRACE_MS);
    assert.ok(!ownersOf(rig.unapplied).includes('b') && rig.now - diedAt < 1_000);
  });
});
