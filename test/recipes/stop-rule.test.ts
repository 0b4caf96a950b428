/** Checks the rule for calls that a stop interrupts. `FUNKNODE_PACKAGE` selects another build of funknode. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';

const PROGRAM: string = fileURLToPath(new URL('programs/stop-rule.js', import.meta.url));
const BUILD: string = process.env['FUNKNODE_PACKAGE'] ?? ROOT;
const CLOSED = 'FUNK_COORDINATION_CLOSED';

interface Ended {
  readonly code: number | null | undefined;
  readonly out: string;
  readonly err: string;
}

async function run(name: string): Promise<Ended> {
  await using program = new SpawnedProcess(process.execPath, [PROGRAM, BUILD, name]);
  await until('the exit', () => !program.isRunning, 60_000);
  return { code: program.exit?.code, out: program.out, err: program.err };
}

describe('after a stop', { concurrency: 2 }, () => {
  for (const name of ['late-calls', 'late-coordination', 'calls-after-close', 'limited-waits'])
    it(`every call rejects with the documented code, and the process exits: ${name}`, async () => {
      const { code, out, err } = await run(name);
      assert.deepEqual([code, out, err], [0, `codes: ${CLOSED}\ncleaned up\n`, '']);
    });

  for (const [cause, exitCode] of Object.entries({ stop: 0, leave: 0, failure: 1 }))
    it(`a wait without a limit stays pending until close(): ${cause}`, async () => {
      const { code, out, err } = await run(`standby-after-${cause}`);
      assert.deepEqual([code, out], [exitCode, `codes: ${CLOSED}\nstill waiting\n${CLOSED}\ncleaned up\n`], err);
    });

  it('such waits need no catch, and do not keep the process alive', async () => {
    assert.deepEqual(await run('unhandled-standbys'), { code: 0, out: 'cleaned up\n', err: '' });
  });

  it('a leader that campaigns again when the stop ends its leadership needs no catch', async () => {
    assert.deepEqual(await run('leader-loop'), { code: 0, out: 'cleaned up\n', err: '' });
  });

  it('a rejection that nothing handles ends the process, like any other', async () => {
    const { code, out, err } = await run('unhandled-call');
    assert.deepEqual([code, out], [1, '']);
    assert.match(err, /^CoordinationClosedError/m);
  });

  it("the application's own error is passed on unchanged", async () => {
    assert.equal((await run('error-of-another-client')).out, 'FUNK_UNREACHABLE\ncleaned up\n');
  });

  for (const name of ['loop-after-stop', 'loop-after-close'])
    it(`a retrying loop does not freeze the process: ${name}`, async () => {
      assert.deepEqual(await run(name), { code: 0, out: 'cleaned up\n', err: '' });
    });
});
