import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ROOT } from '../tools/source-tree.ts';
import { openBuild } from './build.ts';
import { checkDocumentedCalls } from './documented-calls.ts';

it('supports every call shown in the README and manual of released versions', async () => {
  const { lines, checked } = await checkDocumentedCalls(openBuild(ROOT));
  assert.deepEqual(lines, []);
  assert.ok(checked > 25, `${checked} checks`);
});
