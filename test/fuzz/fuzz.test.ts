/** Fuzzes every decoder with 10,000 hostile inputs, or a million in a long run, and prints a table of the results. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { budget } from '../budget.ts';
import { clusterTargets } from './cluster-targets.ts';
import { GOSSIP_TARGETS } from './gossip-targets.ts';
import { fuzz, type FuzzResult, REFUSED, formatResultTable } from './harness.ts';

// Most inputs are rejected with an error. The top frames are enough, and capturing full stacks takes a sixth of the run
// time.
Error.stackTraceLimit = 3;

const INPUTS = budget({ full: 10_000, long: 1_000_000 });

describe('hostile inputs', () => {
  const targets = [...GOSSIP_TARGETS, ...clusterTargets()];
  const results: FuzzResult[] = [];

  for (const [index, target] of targets.entries()) {
    it(`are at worst rejected by ${target.name} (${INPUTS} inputs)`, () => {
      const result = fuzz(target, INPUTS, 1_000 + index);
      results.push(result);
      // A harness proves little if its inputs are all rejected or all accepted.
      assert.ok(result.accepted > 0, 'some come through');
      assert.ok(result.refused > 0 || target.name === 'address', 'and some do not');
    });
  }

  it('are summarized in a table', (t) => {
    for (const line of formatResultTable(results)) t.diagnostic(line);
    assert.equal(results.length, targets.length);
  });
});

describe('the fuzz harness', () => {
  const seeds = [Uint8Array.from({ length: 24 }, (_, i) => i)];

  it('detects an exception, a hang, an oversized result and a modified input', () => {
    const thrower = { name: 'thrower', seeds, decode: (): unknown => JSON.parse('{') as unknown };
    assert.throws(() => fuzz(thrower, 10, 1), /thrower threw for 0001/);
    const slow = { name: 'slow', seeds, decode: (): unknown => spin(60) };
    assert.throws(() => fuzz(slow, 10, 1), /slow: \d+ ms for/);
    const grower = { name: 'grower', seeds, decode: (): unknown => new Uint8Array(1_000_000) };
    assert.throws(() => fuzz(grower, 10, 1), /grower: an answer of 1[45]\.\d times/);
    const writer = { name: 'writer', seeds, decode: (bytes: Uint8Array): unknown => bytes.fill(0) && REFUSED };
    assert.throws(() => fuzz(writer, 10, 1), /writer changes its input/);
  });

  it('detects a memory leak', () => {
    const kept: unknown[] = [];
    const keeper = {
      name: 'keeper',
      seeds,
      decode: (): unknown => kept.push(Array.from({ length: 2_000 }, (_, i) => i)) && REFUSED,
    };
    assert.throws(() => fuzz(keeper, 6_000, 1), /keeper: the heap has grown/);
  });
});

/** Consumes `ms` of CPU time, regardless of how busy the machine is. */
function spin(ms: number): number {
  const from = process.cpuUsage();
  for (let turns = 0; ; turns++) if (process.cpuUsage(from).user > ms * 1_000) return turns;
}
