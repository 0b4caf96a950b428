/** Tests that the oldest peer and this version can use the same schedules, `once` records and entities. */
// Runs in its own process, because it shifts the clock.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import * as entitiesApi from '../../src/entities.ts';
import * as nodeApi from '../../src/index.ts';
import * as recipesApi from '../../src/recipes.ts';
import { freshClusterName } from '../e2e/support/node-process.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { importEntry } from './build.ts';
import { OLDEST_PEER, releasedBuildOrSkip } from './released-build.ts';

const OPTIONS = { interface: '127.0.0.1', bootstrap: true, thread: 'caller', shards: 7 } as const;
const MINUTE = 60_000;

// A packaged build keeps the clock that it finds when it is loaded.
const clock = { aheadMs: 0 };
const realNow = Date.now;
Date.now = () => realNow() + clock.aheadMs;

it('a timetable is changed, rolled back and changed again while both versions run', async (test) => {
  const build = releasedBuildOrSkip(test, OLDEST_PEER);
  if (build === undefined) return;
  const released = await importEntry<typeof recipesApi>(build, './recipes');
  await using node = new nodeApi.FunkNode({ ...OPTIONS, clusterName: freshClusterName(), inMemory: true });
  await node.start();
  await node.ready();
  await using older = released.coordination(node, { namespace: 'shop', ttlMs: MINUTE });
  await using newer = recipesApi.coordination(node, { namespace: 'shop', ttlMs: MINUTE });
  const times: number[] = [];
  const errors: unknown[] = [];
  const unplanned: Date[] = [];
  const start = (shared: recipesApi.Coordination, cron: string): recipesApi.Schedule => {
    const deployedAt = Date.now();
    const job = ({ at, missed }: recipesApi.Run): void => {
      times.push(at.getTime());
      const early = [at, ...missed].filter((time) => time.getTime() <= deployedAt && time.getSeconds() % 2 === 1);
      if (shared === newer) unplanned.push(...early);
    };
    return shared.schedule('tick', cron, job, { catchUp: true, onError: (error) => errors.push(error) });
  };
  const awaitRuns = async (): Promise<void> => {
    const count = times.length + 2;
    await until(() => times.length >= count);
  };
  await using even = start(older, '0/2 * * * * *');
  for (let round = 0; round < 2; round++) {
    await awaitRuns();
    // The new timetable starts just after one of its own times.
    await until(() => Date.now() % 2_000 > 1_100 && Date.now() % 2_000 < 1_800);
    await using _odd = start(newer, '1/2 * * * * *');
    await awaitRuns();
  }
  await even.stop();
  assert.deepEqual([unplanned, errors], [[], []]);
  assert.equal(new Set(times).size, times.length);
  assert.ok(times.some((time) => time % 2_000 === 1_000));

  await newer.once('mail', () => 'newer', { expireAfterMs: 10 * MINUTE });
  assert.equal((await older.once('mail', () => 'older')).result, 'newer');
  await newer.once('brief', () => 'newer', { expireAfterMs: 1_000 });
  await until('the record expires', async () => (await older.once('brief', () => 'older')).ranHere);
});

it('the oldest peer keeps an entity whose results are due to be dropped, and its own are dropped later', async (test) => {
  const build = releasedBuildOrSkip(test, OLDEST_PEER);
  if (build === undefined) return;
  const older = {
    ...(await importEntry<typeof nodeApi>(build, '.')),
    ...(await importEntry<typeof entitiesApi>(build, './entities')),
  };
  const newer = { ...nodeApi, ...entitiesApi };
  const options = { ...OPTIONS, clusterName: freshClusterName(), dataDir: tempDir('records'), raiseTokens: false };
  const errors: unknown[] = [];
  const open = async ({ FunkNode, Entity, entities }: typeof newer) => {
    class Cart extends Entity {
      state = { item: '' };

      replace(item: string): string {
        const previous = this.state.item;
        this.state.item = item;
        return previous;
      }

      read(): string {
        return this.state.item;
      }
    }
    const node = new FunkNode(options);
    test.after(() => node.stop());
    const cart = entities(node, { Cart }, { port: 0, onError: (error) => errors.push(error) }).get(Cart, 'c');
    await node.start();
    await node.ready();
    const row = async (): Promise<string> => (await node.kv.get('funknode/entities/state/Cart/c'))?.text ?? 'gone';
    const isDue = async (): Promise<boolean> =>
      (await node.kv.range({ prefix: 'funknode/entities/due/' })).kvs.length > 0;
    return { node, cart, row, isDue };
  };

  const first = await open(newer);
  await first.cart.replace('book');
  assert.ok(await first.isDue());
  await first.node.stop();

  clock.aheadMs += 10 * MINUTE;
  const second = await open(older);
  await until('the older version has woken the entity', async () => !(await second.isDue()));
  assert.equal(await second.cart.replace('pen'), 'book');
  await second.node.stop();

  const third = await open(newer);
  assert.equal(await third.cart.read(), 'pen');
  assert.match(await third.row(), /book/);
  await third.node.stop();

  clock.aheadMs += 10 * MINUTE;
  const fourth = await open(newer);
  await until('the result is dropped', async () => !(await fourth.row()).includes('book'));
  assert.deepEqual([await fourth.cart.read(), errors], ['pen', []]);
});
