/** Tests requests with large results against real nodes that have a small heap. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { connectKv } from '../../../src/client.ts';
import { freshClusterName, type NodeProcess, E2E_TIMEOUT_MS, Scratch } from '../support/node-process.ts';

const KEYS = 10_000;
const timeoutMs = E2E_TIMEOUT_MS;

interface Response {
  readonly message?: string;
  readonly prev_kvs?: readonly { readonly value: string }[];
}

function prefix(text: string): { readonly key: string; readonly range_end: string } {
  return { key: btoa(`${text}/`), range_end: btoa(`${text}0`) };
}

async function post(node: NodeProcess, path: string, body: object): Promise<Response> {
  const url = `http://${await node.endpoint('ep.client')}/v3/kv/${path}`;
  return (await (await fetch(url, { method: 'POST', body: JSON.stringify(body) })).json()) as Response;
}

it('nodes survive requests for huge results, and forward large ones', async () => {
  await using scratch = new Scratch();
  const cluster = freshClusterName();
  const env = { NODE_OPTIONS: '--max-old-space-size=256' };
  // With a single voter, no election can interrupt a request on a busy machine.
  const voter = scratch.start({ id: 'n1', cluster, env, args: ['--bootstrap', '--client-endpoint', '127.0.0.1:0'] });
  await voter.waitForState('Operational');
  const args = ['--role', 'non-voter', '--join', await voter.endpoint('ep.serf'), '--client-endpoint', '127.0.0.1:0'];
  const nonVoter = scratch.start({ id: 'n2', cluster, env, dataDir: null, args });
  await nonVoter.waitForState('Operational');
  await using kv = connectKv(await nonVoter.endpoint('ep.clusterfunk.management'));
  for (let from = 0; from < KEYS; from += 125) {
    const puts = Array.from({ length: 125 }, (_, at) => ({ kind: 'put', key: `k/${from + at}`, value: 'v' }) as const);
    await kv.txn([], puts, [], { timeoutMs });
  }

  const ranges = Array(127).fill({ request_range: prefix('k') });
  for (const success of [ranges, [{ request_put: { key: btoa('written') } }, ...ranges]])
    assert.match((await post(voter, 'txn', { success })).message ?? 'done', /response is too large/);
  const list = { kind: 'range', prefix: 'k/' } as const;
  const write = kv.txn([], [{ kind: 'put', key: 'written', value: '' }, ...Array(127).fill(list)], [], { timeoutMs });
  await assert.rejects(write, { code: 'FUNK_TOO_LARGE' });
  assert.equal(await kv.get('written', { timeoutMs }), undefined);

  for (let at = 0; at < 6; at++) await kv.put(`jobs/${at}`, new Uint8Array(1_000_000), { timeoutMs });
  // Together, these results exceed the queue limit of the link between the nodes.
  const reads = Array.from({ length: 4 }, () => kv.range({ prefix: 'jobs/' }, { timeoutMs }));
  assert.deepEqual(
    (await Promise.all(reads)).map(({ kvs }) => kvs.length),
    [6, 6, 6, 6],
  );
  const deleted = await post(nonVoter, 'deleterange', { ...prefix('jobs'), prev_kv: true });
  assert.equal(deleted.prev_kvs?.length, 6, deleted.message);
});
