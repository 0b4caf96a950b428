/** Checks that a web page cannot read a node's metrics by pointing its own host name at the node. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { hostname } from 'node:os';
import { it } from 'node:test';
import { E2E_TIMEOUT_MS, freshClusterName, Scratch } from '../e2e/support/node-process.ts';

async function statusOf(url: string, host: string): Promise<number | undefined> {
  const request = get(url, { headers: { host }, agent: false, signal: AbortSignal.timeout(E2E_TIMEOUT_MS) });
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  return response.resume().statusCode;
}

it('serves /metrics only under its own names, on the HTTP port and on the etcd port', async () => {
  await using scratch = new Scratch();
  const args = [
    '--bootstrap',
    '--client-endpoint=127.0.0.1:0',
    '--http-endpoint=127.0.0.1:0',
    '--console-name=ops.example.com',
  ];
  const node = scratch.start({ id: 'n1', cluster: freshClusterName(), args });
  await node.waitForState('Operational');
  for (const [tag, probe] of [
    ['ep.http', 'healthz'],
    ['ep.client', 'livez'],
  ] as const) {
    const address = await node.endpoint(tag);
    assert.equal(await statusOf(`http://${address}/metrics`, 'other.example.com'), 421, tag);
    assert.equal(await statusOf(`http://${address}/${probe}`, 'other.example.com'), 200, tag);
    for (const host of [address, hostname(), 'ops.example.com'])
      assert.equal(await statusOf(`http://${address}/metrics`, host), 200, `${tag} ${host}`);
  }
});
