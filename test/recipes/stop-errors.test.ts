/** Checks which errors end a process whose node has stopped. `FUNKNODE_PACKAGE` selects another build of funknode. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { SpawnedProcess } from '../support/spawned-process.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';

const PROGRAM: string = fileURLToPath(new URL('programs/stop-errors.js', import.meta.url));
const BUILD: string = process.env['FUNKNODE_PACKAGE'] ?? ROOT;
const REPORT = /nothing handled the error/g;

interface Ended {
  readonly code: number | null | undefined;
  readonly out: string;
  readonly err: string;
}

async function run(args: readonly string[], mode = 'throw'): Promise<Ended> {
  await using program = new SpawnedProcess(process.execPath, [
    `--unhandled-rejections=${mode}`,
    PROGRAM,
    BUILD,
    ...args,
  ]);
  await until('the exit', () => !program.isRunning, 60_000);
  return { code: program.exit?.code, out: program.out, err: program.err };
}

describe('after a stop', { concurrency: 2 }, () => {
  for (const mode of ['throw', 'strict'])
    it(`the errors that it causes are reported once, and are not fatal (${mode})`, async () => {
      const { code, out, err } = await run(['unhandled-calls'], mode);
      assert.deepEqual([code, out, err.match(REPORT)?.length], [0, 'cleaned up\n', 1], err);
    });

  for (const name of [
    'own-rejection',
    'own-rejection-in-the-same-turn',
    'own-rejection-while-stopping',
    'error-of-another-client',
  ])
    it(`the application's error is fatal: ${name}`, async () => {
      const { code, out, err } = await run([name]);
      assert.deepEqual([code, out], [1, '']);
      assert.match(err, /Error: my own bug/);
    });

  it('an error of the same class that it has not caused is fatal', async () => {
    const { code, out, err } = await run(['error-of-another-coordination']);
    assert.deepEqual([code, out, err.match(REPORT)?.length], [1, '', 1], err);
  });

  it('the listener is removed after 5 s, and all errors are fatal again', async () => {
    const { code, out, err } = await run(['call-after-the-cleanup']);
    assert.deepEqual([code, out], [1, 'listeners left: 0\n'], err);
  });

  it('by a failure, errors stay fatal, so that a supervisor restarts the process', async () => {
    const { code, out, err } = await run(['calls-after-a-failure']);
    assert.deepEqual([code, out], [1, 'codes: FUNK_COORDINATION_CLOSED\nstill waiting\n'], err);
    assert.match(err, /^CoordinationClosedError/m);
  });

  for (const handler of ['unhandledRejection', 'uncaughtException'])
    it(`the application's ${handler} handler takes precedence`, async () => {
      const { code, out, err } = await run(['unhandled-call', handler]);
      assert.deepEqual([code, out], [0, `${handler}: FUNK_COORDINATION_CLOSED\ncleaned up\n`]);
      assert.doesNotMatch(err, REPORT);
    });

  for (const name of [
    'late-calls',
    'late-coordination',
    'calls-after-close',
    'calls-after-leave',
    'loop-that-is-awaited-after-close',
  ])
    it(`every call rejects with the documented code, and the process exits: ${name}`, async () => {
      const { code, out, err } = await run([name]);
      assert.deepEqual([code, out], [0, 'codes: FUNK_COORDINATION_CLOSED\ncleaned up\n'], err);
    });
});
