/**
 * A node that is removed from a secured cluster receives no further changes to users, so it must stop serving its copy
 * of the keys.
 */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { connectKv } from '../../../src/client.ts';
import { until } from '../../support/until.ts';
import { freshClusterName, type NodeProcess, E2E_TIMEOUT_MS, Scratch } from '../support/node-process.ts';
import { kill } from '../support/program-runs.ts';
import { adminEnvironment, funkctlAsAdmin, securedStart } from '../support/secured-start.ts';

it('a removed node rejects stale reads, whether it was connected, unreachable or down when it was removed', async () => {
  await using scratch = new Scratch();
  const cluster = freshClusterName();
  const first = scratch.start({ id: 'n1', cluster, env: adminEnvironment(scratch), args: ['--secure'] });
  const { credentials, token } = await securedStart(scratch, first);
  const args = ['--role', 'non-voter', '--join', await first.endpoint('ep.serf'), '--token', token];
  const start = (id: string): NodeProcess => scratch.start({ id, cluster, args });
  const connect = async (node: NodeProcess): Promise<ReturnType<typeof connectKv>> =>
    connectKv(await node.endpoint('ep.clusterfunk.management'), { credentials });
  const staleRead = async (node: NodeProcess): Promise<string> => {
    await using kv = await connect(node);
    const read = kv.get('secret', { consistency: 'stale', timeoutMs: 2_000 });
    return await read.then((found) => found?.text ?? 'missing', String);
  };
  const untilRead = (node: NodeProcess, expected: RegExp): Promise<void> =>
    until(
      `${node.id} answers ${expected}`,
      async () => {
        const answer = await staleRead(node);
        return expected.test(answer) || answer;
      },
      E2E_TIMEOUT_MS,
    );

  const connected = start('connected');
  const unreachable = start('unreachable');
  const down = start('down');
  await using kv = await connect(first);
  await kv.put('secret', 'served', { timeoutMs: E2E_TIMEOUT_MS });
  for (const node of [connected, unreachable, down]) {
    await node.waitForState('Operational');
    await untilRead(node, /^served$/);
  }

  unreachable.signal('SIGSTOP');
  await kill(down);
  // More than the socket buffers hold, so the removal is not waiting there when the node continues.
  for (let at = 0; at < 20; at++) await kv.put('filler', new Uint8Array(1_000_000), { timeoutMs: E2E_TIMEOUT_MS });
  for (const { id } of [connected, unreachable, down]) {
    const { code, err } = await funkctlAsAdmin(scratch, first, 'node', 'rm', id);
    assert.equal(code, 0, err);
  }
  unreachable.signal('SIGCONT');
  await Promise.all([connected, unreachable, start('down')].map((node) => untilRead(node, /removed/)));
});
