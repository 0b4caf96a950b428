/** Tests a job that version 0.10.0 has accepted without leaving room for its dead letter. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import * as recipes from '../../src/recipes.ts';
import { freePort } from '../support/ports.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';
import { importEntry, openBuild } from './build.ts';
import { NodeRun, scratchFolder } from './program-runs.ts';
import { releasedBuildOrSkip } from './released-build.ts';

const REQUEST_BYTES = 1.5 * 2 ** 20;
const VALUE = Buffer.alloc(REQUEST_BYTES - 800, 'x');

it('a job that is too large to move is kept, and becomes a dead letter once the request limit is raised', async (t) => {
  const released = releasedBuildOrSkip(t, '0.10.0');
  if (released === undefined) return;
  const client = `127.0.0.1:${await freePort()}`;
  const options = ['--cluster-name', `job-${process.pid}`, '--data-dir', scratchFolder()];
  const node = await NodeRun.create(released, 'voter', options);
  t.after(() => node.stop('SIGKILL'));
  const start = async (...more: string[]): Promise<void> => {
    node.start(['--bootstrap', '--client-endpoint', client, ...more]);
    await node.ready();
  };
  await start();
  {
    const { coordination } = await importEntry<typeof recipes>(released, './recipes');
    await using shared = coordination(client, { namespace: 'shop' });
    await shared.queue('mail').put(VALUE, { id: 'largest' });
    await shared.queue('mail').put('small', { id: 'next' });
  }
  await node.stop();
  node.build = openBuild(ROOT);
  await start();

  await using shared = recipes.coordination(client, { namespace: 'shop' });
  const errors: string[] = [];
  const runs: string[] = [];
  const queue = shared.queue('mail', { maxAttempts: 1, onError: (error) => void errors.push(String(error)) });
  queue.work(({ id }) => {
    runs.push(id);
    if (id === 'largest') throw new Error('e'.repeat(1_000));
  });
  await until(() => runs.includes('next') && errors.some((error) => error.includes('too large')));
  await until('the job is backing off', async () => (await queue.counts()).delayed === 1);
  assert.equal((await queue.counts()).failed, 0);

  await node.stop();
  await start('--max-request-bytes', `${REQUEST_BYTES + 8_192}`);
  await until('the job is a dead letter', async () => (await queue.counts()).failed === 1);
  const [letter] = await queue.failed();
  assert.deepEqual([VALUE.equals(letter?.value ?? Buffer.of()), letter?.error], [true, 'e'.repeat(1_000)]);
  assert.deepEqual(runs, ['largest', 'next']);
});
