/** Tests the webhook service as its author would: in a test cluster, through the public API only. */
import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import { runTasks, taskStore } from '../../src/tasks.ts';
import { startCluster } from '../../src/testing.ts';
import { type Cursor, type Customer, deliverEvents } from './webhook-service.ts';

const MINUTE_MS = 60_000;
const customer = (url: string): Customer => ({ url, account: url, topics: [] });

async function startService(t: TestContext) {
  const log = { last: 3 };
  const down = new Set<string>();
  const posts: string[] = [];
  const task = deliverEvents({
    pollMs: 10_000,
    lastPosition: () => log.last,
    post: async ({ customer: { url }, cursor }) => {
      posts.push(`${url} ${cursor.position + 1}`);
      return !down.has(url);
    },
  });
  const cluster = await startCluster({ setup: (node) => void runTasks(node, 'hooks', 'stored', task) });
  t.after(() => cluster.stop());
  /** Returns the requests that have been made by the end of this time. */
  const postsAfter = async (ms: number): Promise<string[]> => {
    await cluster.advance(ms);
    return posts.splice(0);
  };
  return { hooks: taskStore<Customer, Cursor>(cluster.leader, 'hooks'), log, down, postsAfter };
}

it('rewinds, pauses, edits and deletes a customer', async (t) => {
  const { hooks, log, postsAfter } = await startService(t);
  await hooks.put('acme', customer('a'));
  assert.deepEqual(await postsAfter(1_000), ['a 1', 'a 2', 'a 3']);
  await hooks.setState('acme', { position: 1 });
  assert.deepEqual(await postsAfter(1_000), ['a 2', 'a 3']);
  await hooks.pause('acme');
  log.last = 4;
  await hooks.update('acme', (config) => ({ ...config, url: 'b' }));
  assert.deepEqual(await postsAfter(1_000), []);
  await hooks.resume('acme');
  assert.deepEqual(await postsAfter(1_000), ['b 4']);
  await hooks.delete('acme');
  log.last = 5;
  assert.deepEqual([await postsAfter(11_000), await hooks.get('acme')], [[], undefined]);
});

it('backs off for an hour from a customer that is down, and keeps serving the others', async (t) => {
  const { hooks, log, down, postsAfter } = await startService(t);
  down.add('a');
  await hooks.put('acme', customer('a'));
  await hooks.put('bolt', customer('b'));
  await postsAfter(1_000);
  // The attempts are due after 1, 11 and 71 minutes.
  log.last = 4;
  assert.deepEqual(await postsAfter(70 * MINUTE_MS), ['b 4', 'a 1', 'a 1']);
  assert.deepEqual(await postsAfter(60 * MINUTE_MS), ['a 1']);
  down.clear();
  assert.deepEqual(await postsAfter(60 * MINUTE_MS), ['a 1', 'a 2', 'a 3', 'a 4']);
});
