/** Checks the guarantees of entities with real processes on a faulty network, for each store. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { budget } from '../../budget.ts';
import { runProgram } from '../../peers/peer.ts';
import { skipWithoutPostgres, startPostgres } from '../../peers/postgres.ts';
import { Namespaces, skipWithoutNamespaces } from '../support/network-namespaces.ts';
import type { Trial, Verdict } from '../programs/entities-under-faults.ts';

const PROGRAM = fileURLToPath(new URL('../programs/entities-under-faults.js', import.meta.url));
const ROUNDS = budget({ full: 1, long: 8 });

async function run(t: TestContext, trial: Omit<Trial, 'prefix'>): Promise<Verdict> {
  using namespaces = new Namespaces(3);
  const inside = ['netns', 'exec', namespaces.middle, process.execPath, '--enable-source-maps', PROGRAM];
  const output = await runProgram('ip', [...inside, JSON.stringify({ ...trial, prefix: namespaces.prefix })], 900_000);
  t.diagnostic(output.trim());
  return JSON.parse(output) as Verdict;
}

function assertSound({ violations, counts, moves }: Verdict): void {
  assert.deepEqual(violations, []);
  assert.ok((counts['append'] ?? 0) > 200 && (counts['nested'] ?? 0) > 100 && (counts['armed'] ?? 0) > 0 && moves > 10);
}

describe('entities through rolling restarts, kills, pauses and partitions', { skip: skipWithoutNamespaces() }, () => {
  it("lose no call, apply none twice and fire every alarm in a secured cluster's own store", async (t) => {
    assertSound(await run(t, { rounds: ROUNDS, isSecured: true }));
  });

  it('do the same in PostgreSQL', { skip: skipWithoutPostgres() }, async (t) => {
    const postgres = await startPostgres();
    t.after(postgres.stop);
    assertSound(await run(t, { rounds: ROUNDS, postgres: postgres.url }));
  });

  it('fail the check when fencing is removed', async (t) => {
    const { violations } = await run(t, { rounds: 1, isUnfenced: true });
    assert.match(violations.join('\n'), /is lost/);
  });
});
