/** Checks that protected mode applies to the clients of a reverse proxy on the node's own machine. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { E2E_TIMEOUT_MS, freshClusterName, Scratch } from '../e2e/support/node-process.ts';
import { funkctlInProcess } from '../e2e/support/program-runs.ts';

type Headers = Readonly<Record<string, string>>;

const TRUSTED: readonly Headers[] = [{}, { 'x-forwarded-for': '192.0.2.7' }, { 'x-forwarded-for': '::1, 127.0.0.1' }];
const UNTRUSTED: readonly Headers[] = [
  { 'x-forwarded-for': '203.0.113.9' },
  { 'x-forwarded-for': '127.0.0.1, 2001:db8::1' },
  { 'x-forwarded-for': '203.0.113.9, 192.0.2.7' },
  { 'x-forwarded-for': 'unknown' },
  { via: '1.1 proxy' },
];

it('shows keys and events only to trusted clients, and the status to all', async () => {
  await using scratch = new Scratch();
  const ports = ['--client-endpoint=:0', '--http-endpoint=127.0.0.1:0'];
  const args = ['--bootstrap', '--trusted-clients=192.0.2.0/24', ...ports];
  const node = scratch.start({ id: 'n1', cluster: freshClusterName(), args });
  await node.waitForState('Operational');
  await funkctlInProcess(node, 'kv', 'put', 'color', 'green');
  const [http, etcd] = [await node.endpoint('ep.http'), await node.endpoint('ep.client')];
  const statusOf = async (url: string, headers: Headers, body?: object): Promise<number> => {
    const post = body && { method: 'POST', body: JSON.stringify(body) };
    const all = { ...headers, 'content-type': 'application/json' };
    const response = await fetch(`http://${url}`, {
      ...post,
      headers: all,
      signal: AbortSignal.timeout(E2E_TIMEOUT_MS),
    });
    await response.arrayBuffer();
    return response.status;
  };
  for (const headers of [...TRUSTED, ...UNTRUSTED]) {
    const statuses = await Promise.all([
      statusOf(`${http}/status.json`, headers),
      statusOf(`${http}/console/keys`, headers),
      statusOf(`${http}/console/events`, headers),
      statusOf(`${http}/console/ask`, headers, { method: 'funk.v1.Operations/ListTaskSets', request: {} }),
      statusOf(`${etcd}/v3/kv/range`, headers, { key: btoa('color') }),
    ]);
    const guarded = TRUSTED.includes(headers) ? 200 : 403;
    assert.deepEqual(statuses, [200, guarded, guarded, guarded, guarded], JSON.stringify(headers));
  }
});
