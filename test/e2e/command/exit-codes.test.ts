/**
 * Tests that failures outside the core do not exit with code 70, and that running out of file descriptors is not
 * reported as a disk error. A voter that stops before it is replaced has its own code.
 */
import assert from 'node:assert/strict';
import { Agent, request } from 'node:http';
import { describe, it } from 'node:test';
import { freePort } from '../../support/ports.ts';
import { until } from '../../support/until.ts';
import { freshClusterName, type NodeProcess, E2E_TIMEOUT_MS, Scratch } from '../support/node-process.ts';

async function startWith(scratch: Scratch, failure: string): Promise<NodeProcess> {
  const preload = new URL('../programs/planted-failure.js', import.meta.url).href;
  const node = scratch.start({
    id: 'n1',
    cluster: freshClusterName(),
    args: ['--bootstrap'],
    wrap: ['sh', '-c', 'ulimit -n 256 && exec "$@"', 'sh'],
    env: { NODE_OPTIONS: `--import=${preload}`, PLANTED_FAILURE: failure },
  });
  await node.waitForState('Operational');
  return node;
}

describe('a node’s exit code', () => {
  for (const failure of ['exception', 'rejection'])
    it(`is 1 after an uncaught ${failure} outside the core`, async () => {
      await using scratch = new Scratch();
      const node = await startWith(scratch, failure);
      node.signal('SIGURG');
      assert.equal((await node.ended).code, 1);
      await until(
        'the stack is logged',
        () => /a planted mistake.*planted-failure/.test(node.output) || node.output,
        E2E_TIMEOUT_MS,
      );
    });

  for (const format of ['json', 'text'])
    it(`is 0 after a graceful stop, even if its ${format} log could not be written`, async () => {
      await using scratch = new Scratch();
      const port = await freePort();
      const node = scratch.start({
        id: 'n1',
        cluster: freshClusterName(),
        args: ['--bootstrap', `--log-format=${format}`, `--http-endpoint=127.0.0.1:${port}`],
        wrap: ['sh', '-c', 'exec "$@" 2>/dev/full', 'sh'],
      });
      const isReady = async (): Promise<true | string> => {
        assert.ok(node.isRunning, 'the node keeps running');
        return (await fetch(`http://127.0.0.1:${port}/readyz`).catch(() => undefined))?.ok || 'not ready';
      };
      await until('the node is ready', isReady, E2E_TIMEOUT_MS);
      node.signal('SIGTERM');
      assert.equal((await node.ended).code, 0);
    });

  it('is 71 when other code in the process has used up all file descriptors', async () => {
    await using scratch = new Scratch();
    const node = await startWith(scratch, 'descriptors');
    // Use a single connection, which is opened while descriptors are still available.
    const options = { method: 'POST', agent: new Agent({ keepAlive: true, maxSockets: 1 }) };
    const url = `http://${await node.endpoint('ep.client')}/v3/kv/put`;
    const body = JSON.stringify({ key: 'YQ==', value: Buffer.alloc(500_000).toString('base64') });
    const put = (): Promise<string> =>
      new Promise((resolve) => {
        request(url, options, (response) => resolve(String(response.resume().statusCode)))
          .on('error', (error) => resolve(String(error)))
          .end(body);
      });
    assert.equal(await put(), '200');
    node.signal('SIGURG');
    const write = async (): Promise<true | string> => !node.isRunning || (await put());
    await until('the log needs a new file', write, E2E_TIMEOUT_MS);
    assert.equal((await node.ended).code, 71, node.output);
    await until(
      'the cause is logged',
      () => /out of file descriptors/.test(node.output) || node.output,
      E2E_TIMEOUT_MS,
    );
    assert.doesNotMatch(node.output, /state on disk is unknown|free space/);
  });
});

describe('a stopping voter that the quorum depends on', () => {
  it('ends with exit code 75 if the replacement never catches up', async () => {
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    const old = scratch.start({ id: 'old', cluster, args: ['--bootstrap', '--replacement-timeout=5s'] });
    await old.waitForState('Operational');
    const unreachable = `--raft-endpoint-advertise=127.0.0.1:${await freePort()}`;
    scratch.start({ id: 'new', cluster, args: ['--join', await old.endpoint('ep.serf'), unreachable] });
    await old.waitFor('the learner', ({ fields }) => String(fields['learners']) === 'new');
    old.signal('SIGTERM');
    assert.deepEqual(await old.ended, { code: 75, signal: null }, old.output);
    assert.match(old.output, /no spare node took over the vote in time/);
  });
});
