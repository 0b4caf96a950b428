import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ROOT } from '../tools/source-tree.ts';
import { openBuild } from './build.ts';
import { checkSurface } from './surface/surface.ts';

it('keeps the exports, options, commands, exit codes, protobuf, routes, metrics and JSON of released versions', async () => {
  const { lines, checked } = await checkSurface(openBuild(ROOT));
  assert.deepEqual(lines, []);
  assert.ok(checked > 3_000, `${checked} checks`);
});
