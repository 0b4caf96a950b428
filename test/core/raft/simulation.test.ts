import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { budget, TEST_SEED } from '../../budget.ts';
import { seedRangeStart } from '../../sim/runs/seed-ranges.ts';
import { playSchedule, SCHEDULES } from './schedules.ts';
import { runSeed } from './simulation.ts';

/** Every run uses these fixed seeds, followed by `NEW_SEEDS` that depend on the seed of the test run. */
const KNOWN_SEEDS: number = budget({ quick: 20, full: 100, long: 10_000 });
const NEW_SEEDS: number = budget({ quick: 0, full: 250, long: 10_000 });
const SCHEDULE_SEEDS: number = budget({ quick: 5, full: 20, long: 1_000 });
const FAULT_MS = 3_000;

function* seeds(): Generator<number> {
  for (let seed = 1; seed <= KNOWN_SEEDS; seed++) yield seed;
  for (let offset = 0; offset < NEW_SEEDS; offset++) yield seedRangeStart(TEST_SEED) + offset;
}

describe('raft simulation', () => {
  it('maintains its invariants in seeded runs with loss, delays, partitions, crashes, pauses and membership changes', (t) => {
    let runs = 0;
    let committed = 0;
    let leaders = 0;
    let changes = 0;
    for (const seed of seeds()) {
      const result = runSeed(seed, { faultMs: FAULT_MS });
      runs += 1;
      committed += result.committed;
      leaders += result.leaders;
      changes += result.changes;
    }
    const fresh = runs - KNOWN_SEEDS;
    t.diagnostic(
      `${runs} seeds, ${fresh} of them beyond the known: ${committed} entries, ${leaders} leaders, ${changes} members added`,
    );
    // A run in which nothing happens proves nothing.
    assert.ok(committed > 30 * runs, `${committed} entries were committed`);
    assert.ok(leaders > runs, `${leaders} leaders were elected`);
    assert.ok(changes > runs / 2, `${changes} members were added`);
  });

  it('maintains its invariants under faults that target leases', (t) => {
    const count = budget({ quick: 5, full: 20, long: 2_000 });
    let leaders = 0;
    for (let seed = 1; seed <= count; seed++)
      leaders += runSeed(seed, { faultMs: FAULT_MS, isAboutLeases: true }).leaders;
    t.diagnostic(`${count} seeds, ${leaders} leaders`);
    assert.ok(leaders > 2 * count);
  });

  it('7.5: maintains its invariants while the election timeout changes in both directions', () => {
    const count = budget({ quick: 2, full: 15, long: 2_000 });
    let leaders = 0;
    for (let seed = 1; seed <= count; seed++) {
      leaders += runSeed(seed, { faultMs: 2 * FAULT_MS, timing: 'targeted' }).leaders;
      leaders += runSeed(seed, { faultMs: FAULT_MS, timing: 'mixed', isAboutLeases: seed % 2 === 0 }).leaders;
    }
    assert.ok(leaders > 3 * count, `${leaders} leaders were elected`);
  });

  for (const name of Object.keys(SCHEDULES))
    it(`maintains its invariants in the ${name} schedule`, () => {
      for (let seed = 1; seed <= SCHEDULE_SEEDS; seed++) playSchedule(name, seed);
    });

  it('I-32: produces the same run from the same seed', () => {
    for (const seed of [3, 7, 8, 12]) {
      const options = { faultMs: 2_000 };
      assert.deepEqual(runSeed(seed, options), runSeed(seed, options));
    }
  });
});
