/** Checks that programs that follow the manual stop cleanly. `FUNKNODE_PACKAGE` selects another build of funknode. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { tempDir } from '../support/temp-dir.ts';
import { ROOT } from '../tools/source-tree.ts';
import { openBuild } from './build.ts';
import { measureStop, STOP_CASES, type StopCase } from './stop-cases.ts';

const build = openBuild(process.env['FUNKNODE_PACKAGE'] ?? ROOT);

for (const [name, line] of Object.entries(STOP_CASES))
  it(`the program ${name} prints "${line}" before it is killed`, async (t) => {
    const outcome = await measureStop(build, name as StopCase);
    assert.equal(typeof outcome, 'number', String(outcome));
    t.diagnostic(`after ${outcome} ms`);
  });

it('the program standby also cleans up on a secured node', async () => {
  const outcome = await measureStop(build, 'standby', { secure: true, dataDir: tempDir('stopping') });
  assert.equal(typeof outcome, 'number', String(outcome));
});
