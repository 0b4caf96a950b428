/** Tests that a burst of calls cannot exhaust a heap of 256 MB, in the process that makes them or in their owner. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { freshClusterName } from '../support/node-process.ts';

const PROGRAM = fileURLToPath(new URL('../programs/entity-burst.js', import.meta.url));
const WAIT_MS = 180_000;

function start(heapMb: number, ...args: string[]): SpawnedProcess {
  return new SpawnedProcess(process.execPath, [`--max-old-space-size=${heapMb}`, PROGRAM, ...args], { stdin: 'pipe' });
}

it('calls beyond what a small heap can hold fail with FUNK_BUSY, and later ones succeed', async (t) => {
  const cluster = freshClusterName();
  await using owner = start(256, cluster);
  await using remote = start(2_048, cluster, await owner.nextLine(WAIT_MS));
  await remote.nextLine(WAIT_MS);
  for (const caller of [owner, remote])
    for (const [burst, expected] of [
      ['100000 10', /^(?:FUNK_BUSY,)?done$/],
      ['600 1000000', /^FUNK_BUSY,done$/],
      ['5000 10', /^done$/],
    ] as const) {
      caller.write(`${burst}\n`);
      const outcomes = await caller.nextLine(WAIT_MS);
      t.diagnostic(`${caller === owner ? 'local' : 'remote'} ${burst}: ${outcomes}`);
      assert.match(
        Object.keys(JSON.parse(outcomes) as object)
          .sort()
          .join(),
        expected,
      );
    }
  assert.equal(owner.isRunning, true);
});
