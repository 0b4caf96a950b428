/** Checks that every planted bug still matches the built code. Only the soak checks that the bugs are detected. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { IMMEDIATE_COMMIT_NOTICES } from '../core/raft/exploration.ts';
import { BREAKS } from '../core/sharding/rule-breaks.ts';
import { STORAGE_BUGS } from '../io/storage/storage-bugs.ts';
import { ROOT } from '../tools/source-tree.ts';
import { OLD_BUGS } from './planted/old-bugs.ts';
import { PLANTED_BUGS } from './planted/planted-bugs.ts';
import type { Change } from './planted/planting.ts';

const CHANGES: readonly Change[] = [
  ...PLANTED_BUGS,
  ...OLD_BUGS,
  ...STORAGE_BUGS.map(([, , change]) => change),
  ...BREAKS.map(({ change }) => change),
  IMMEDIATE_COMMIT_NOTICES,
];

it('the code that a planted bug replaces occurs exactly once', () => {
  const outdated = CHANGES.filter(
    ({ file, rule }) => readFileSync(join(ROOT, 'dist', file), 'utf8').split(rule).length !== 2,
  );
  assert.deepEqual(
    outdated.map(({ file, rule }) => `${file}: ${rule}`),
    [],
  );
});
