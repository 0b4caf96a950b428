/**
 * Tests the key-value store under load while nodes are killed, paused and partitioned. Client histories must be
 * linearizable, and no acknowledged write may be lost.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { budget } from '../../budget.ts';
import { runProgram, skipWithout } from '../../peers/peer.ts';
import { Namespaces, skipWithoutNamespaces } from '../support/network-namespaces.ts';

const PROGRAM = fileURLToPath(new URL('../programs/kv-under-faults.js', import.meta.url));
const SHORT_MS = 6_000;

/**
 * The kinds of fault, which are injected into one cluster in sequence. With `oneWay`, the leader can only send or only
 * receive.
 */
const FAULT_KINDS = [
  ['pause', 120_000],
  ['oneWay', 120_000],
  ['threeWay', 120_000],
  ['kill', 600_000],
] as const;

interface Figures {
  readonly harm: string;
  readonly harms: number;
  readonly acknowledgedWrites: number;
  readonly keys: number;
  /** The number of keys whose history was too complex for the checker. */
  readonly undecided: number;
}

describe('three voters under load', { skip: skipWithoutNamespaces() || skipWithout('nft') }, () => {
  it('keep histories linearizable through kills, pauses, a one-way partition of the leader, and a three-way partition', async (t) => {
    using namespaces = new Namespaces(3);
    const harms = FAULT_KINDS.map(([harm, longMs]) => [harm, budget({ full: SHORT_MS, long: longMs })] as const);
    const inside = ['netns', 'exec', namespaces.middle, process.execPath, '--enable-source-maps', PROGRAM];
    const words = harms.map(([harm, forMs]) => `${harm}=${forMs}`);
    const lastsMs = harms.reduce((sum, [, forMs]) => sum + forMs + 150_000, 30_000);
    const text = await runProgram('ip', [...inside, namespaces.prefix, ...words], lastsMs);
    const figures = JSON.parse(text) as readonly Figures[];
    for (const each of figures) t.diagnostic(JSON.stringify(each));
    assert.deepEqual(
      figures.map(({ harm }) => harm),
      FAULT_KINDS.map(([harm]) => harm),
    );
    for (const { harm, harms: times, acknowledgedWrites, keys, undecided } of figures) {
      assert.ok(acknowledgedWrites > 50 && times > 0, `${harm}: ${acknowledgedWrites} writes`);
      assert.ok(undecided < keys, `${harm}: no history could be checked`);
    }
  });
});
