import assert from 'node:assert/strict';
import { lstatSync, readdirSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { openDataDirectory } from '../../../src/io/storage/data-directory.ts';
import { DataLostError } from '../../../src/io/storage/disk-errors.ts';
import type { ClusterId } from '../../../src/model/ids.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { skipUnderWine } from '../../tools/platform-needs.ts';

test('a new node keeps its log in the --wal-dir directory, and detects when that directory is not mounted', {
  skip: skipUnderWine('junctions'),
}, async () => {
  const root = tempDir('wal');
  const folder = join(root, 'data');
  const walDir = join(root, 'fast');
  const first = await openDataDirectory(folder, { walDir });
  await first.log.identify('A'.repeat(22) as ClusterId);
  await first.release();
  assert.equal(lstatSync(join(folder, 'wal')).isSymbolicLink(), true);
  const [log = '', ...others] = readdirSync(walDir);
  assert.deepEqual(others, []);
  assert.notEqual(readdirSync(join(walDir, log)).length, 0);
  const second = await openDataDirectory(folder);
  assert.deepEqual([second.isNew, second.dataId], [false, first.dataId], 'without the option as well');
  await second.release();
  renameSync(walDir, `${walDir}.away`);
  await assert.rejects(openDataDirectory(folder, { walDir }), DataLostError);
  renameSync(`${walDir}.away`, walDir);
  const third = await openDataDirectory(folder, { walDir });
  const next = await third.startOver();
  await next.release();
  assert.equal(readdirSync(walDir).length, 2, 'a node that starts over has a new log there');
});
