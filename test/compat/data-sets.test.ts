import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ROOT } from '../tools/source-tree.ts';
import { openBuild } from './build.ts';
import { openDataSets } from './open-data-sets.ts';

it('opens the data directories, snapshots, backups and keyrings of released versions, and reads everything back', async () => {
  const { lines, checked } = await openDataSets(openBuild(ROOT));
  assert.deepEqual(lines, []);
  assert.ok(checked > 100, `${checked} checks`);
});
