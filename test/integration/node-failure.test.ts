/** Checks how a process ends after its node has stopped itself. `FUNKNODE_PACKAGE` selects another build. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { ROOT } from '../tools/source-tree.ts';

const PROGRAM: string = fileURLToPath(new URL('programs/failing-node.js', import.meta.url));
const BUILD: string = process.env['FUNKNODE_PACKAGE'] ?? ROOT;

describe('a process with an embedded node', { concurrency: 3 }, () => {
  for (const [failure, application, code, out, isThrown] of [
    ['disk', 'no server', 74, '', false],
    ['thread', 'no server', 1, '', false],
    ['none', 'no server', 0, '', false],
    ['disk', 'server', 1, '', true],
    ['disk', 'listener that exits', 74, 'cleaned up\n', false],
    ['disk', 'onFailure', 0, 'FUNK_NODE_FAILED 74\n', false],
    ['thread', 'failing onFailure', 1, '', true],
  ] as const)
    it(`exits with ${code} (failure: ${failure}, application: ${application})`, async () => {
      await using program = new SpawnedProcess(process.execPath, [PROGRAM, BUILD, failure, application]);
      const exitCode = await program.exitCode(60_000);
      assert.deepEqual(
        [exitCode, program.out, /^NodeFailedError/m.test(program.err)],
        [code, out, isThrown],
        program.err,
      );
    });
});
