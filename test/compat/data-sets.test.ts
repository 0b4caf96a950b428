import assert from 'node:assert/strict';
import { it } from 'node:test';
import { IS_SOAK } from '../budget.ts';
import { skipWithoutPostgres } from '../peers/postgres.ts';
import { ROOT } from '../tools/source-tree.ts';
import { openBuild } from './build.ts';
import { openDataSets, openPostgresData, readDataSets } from './open-data-sets.ts';
import { OLDEST_PEER, RELEASES } from './released-build.ts';

/** The gate uses the oldest peer, whose data differs most among the supported ones. The soak checks all releases. */
const VERSIONS = IS_SOAK ? undefined : [RELEASES[OLDEST_PEER]];

it('reads the keys and settings of every release', async () => {
  const { lines, checked } = await readDataSets(openBuild(ROOT));
  assert.deepEqual(lines, []);
  assert.ok(checked > 100, `${checked} checks`);
});

it('opens the data directories, snapshots, backups and keyrings of released versions, and reads everything back', async () => {
  const { lines, checked } = await openDataSets(openBuild(ROOT), VERSIONS);
  assert.deepEqual(lines, []);
  assert.ok(checked > 100, `${checked} checks`);
});

it('continues with the entities that released versions saved in PostgreSQL', {
  skip: skipWithoutPostgres(),
}, async () => {
  const { lines, checked } = await openPostgresData(openBuild(ROOT), VERSIONS);
  assert.deepEqual(lines, []);
  assert.ok(checked > 10, `${checked} checks`);
});
