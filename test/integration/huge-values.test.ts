/** Checks that the library rejects a huge value before it has paid for copying or encoding it. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { SpawnedProcess } from '../support/spawned-process.ts';

it('rejects huge values at every entry point, with a heap of 256 MB', async () => {
  const program = fileURLToPath(new URL('./programs/huge-values.js', import.meta.url));
  await using child = new SpawnedProcess(process.execPath, ['--max-old-space-size=256', program]);
  assert.equal(await child.exitCode(240_000), 0, child.output);
  const lines = child.out.trim().split('\n');
  assert.deepEqual(
    lines.filter((line) => !/: FUNK_[A-Z_]+ \(/.test(line)),
    ['the node is Operational'],
  );
});
