/** Tests that the oldest peer and this version can share a queue, even if its items reuse dead letters' IDs. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { FunkNode } from '../../src/index.ts';
import * as recipesApi from '../../src/recipes.ts';
import { E2E_TIMEOUT_MS, freshClusterName } from '../e2e/support/node-process.ts';
import { until } from '../support/until.ts';
import { importEntry } from './build.ts';
import { OLDEST_PEER, releasedBuildOrSkip } from './released-build.ts';

const IDS = Array.from({ length: 200 }, (_, at) => `order-${at}`);
const ROUNDS = [1, 2, 3];

it('no dead letter is lost while older workers fail the items of a newer producer', async (test) => {
  const build = releasedBuildOrSkip(test, OLDEST_PEER);
  if (build === undefined) return;
  const released = await importEntry<typeof recipesApi>(build, './recipes');
  const clusterName = freshClusterName();
  await using node = new FunkNode({ clusterName, interface: '127.0.0.1', bootstrap: true, inMemory: true });
  await node.start();
  await node.ready();
  await using older = released.coordination(node, { namespace: 'shop', ttlMs: E2E_TIMEOUT_MS });
  await using newer = recipesApi.coordination(node, { namespace: 'shop', ttlMs: E2E_TIMEOUT_MS });
  const options = { maxAttempts: 1, onError: () => undefined };
  const queue = newer.queue('q', options);
  await using _worker = older.queue('q', options).work(({ text }) => assert.fail(`no ${text}`), { concurrency: 20 });
  for (const round of ROUNDS) {
    await Promise.all(IDS.map((id) => queue.put(`${round}`, { id })));
    await until(`round ${round} has failed`, async () => (await queue.counts()).failed === round * IDS.length);
  }
  const letters = (await queue.failed()).map(({ id, text, error }) => `${id} ${text} ${error}`);
  assert.deepEqual(letters.sort(), ROUNDS.flatMap((round) => IDS.map((id) => `${id} ${round} no ${round}`)).sort());
  assert.equal((await older.queue('q').failed({ limit: 1_000 })).length, letters.length);
});

it('each item runs once while older and newer workers drain a backlog together', async (test) => {
  const build = releasedBuildOrSkip(test, OLDEST_PEER);
  if (build === undefined) return;
  const released = await importEntry<typeof recipesApi>(build, './recipes');
  const clusterName = freshClusterName();
  await using node = new FunkNode({ clusterName, interface: '127.0.0.1', bootstrap: true, inMemory: true });
  await node.start();
  await node.ready();
  await using older = released.coordination(node, { namespace: 'shop', ttlMs: E2E_TIMEOUT_MS });
  await using newer = recipesApi.coordination(node, { namespace: 'shop', ttlMs: E2E_TIMEOUT_MS });
  const texts = ROUNDS.flatMap((round) => IDS.map((id) => `${id} ${round}`));
  await Promise.all(texts.map((text) => newer.queue('q').put(text)));
  const runs: string[][] = [[], []];
  for (const [at, shared] of [older, newer].entries())
    shared.queue('q').work(({ text, attempt }) => runs[at]?.push(`${text}: ${attempt}`), { concurrency: 8 });
  await until('all items have run', () => runs.flat().length >= texts.length);
  assert.deepEqual(runs.flat().sort(), texts.map((text) => `${text}: 1`).sort());
  assert.ok(runs.every(({ length }) => length > 0));
});
