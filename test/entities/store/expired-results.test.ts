/** Tests that the results of old calls leave the store, and what that costs. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { Entity } from '../../../src/entities.ts';
import { startEntities } from '../entity-cluster.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const ROW = 'funknode/entities/state/Cart/c';

async function startCarts(test: TestContext) {
  const events: string[] = [];
  class Cart extends Entity {
    state = { items: [] as string[] };

    add(item: string): string[] {
      this.state.items.push(item);
      return this.state.items;
    }

    takeAll(): string[] {
      return this.state.items.splice(0);
    }

    size(): number {
      return this.state.items.length;
    }

    remindIn(ms: number): void {
      this.setAlarm(ms);
    }

    async work(ms: number): Promise<void> {
      await sleep(ms);
    }

    onActivate(): void {
      events.push('activate');
    }

    onDeactivate(): void {
      events.push('deactivate');
    }

    onAlarm(): void {
      events.push('alarm');
    }
  }
  const { cluster, on, errors, sleep } = await startEntities(test, { Cart }, { size: 1 });
  const [node] = cluster.nodes;
  assert.ok(node);
  const cart = (timeoutMs = 10_000) => on(node).get(Cart, 'c', { timeoutMs });
  const row = async () => (await node.kv.get(ROW)) ?? assert.fail('the row is gone');
  const dueKeys = async (): Promise<number> => (await node.kv.range({ prefix: 'funknode/entities/due/' })).kvs.length;
  return { cluster, cart, row, dueKeys, events, errors };
}

describe("an entity's expired results", () => {
  it('leave the store with one write, which runs no application code', async (test) => {
    const { cluster, cart, row, dueKeys, events, errors } = await startCarts(test);
    await cart().add('secret');
    await cart().takeAll();
    await cart().add('book');
    await cart().takeAll();
    await cluster.advance(2 * MINUTE);
    const before = await row();
    assert.match(before.text, /book/);
    await cluster.advance(5 * MINUTE);
    const after = await row();
    assert.doesNotMatch(after.text, /secret|book/);
    assert.deepEqual([after.version - before.version, await dueKeys()], [1, 0]);
    assert.deepEqual([events, errors], [['activate', 'deactivate'], []]);
    assert.deepEqual(await cart().add('pen'), ['pen']);
  });

  it('leave an entity that is only read, which stays in memory and keeps its alarm', async (test) => {
    const { cluster, cart, row, events, errors } = await startCarts(test);
    await cart().remindIn(2 * HOUR);
    await cart().add('secret');
    await cart().takeAll();
    for (let reads = 0; reads < 2; reads++) {
      await cluster.advance(3.5 * MINUTE);
      await cart().size();
    }
    assert.doesNotMatch((await row()).text, /secret/);
    assert.deepEqual(events, ['activate']);
    await cluster.advance(2 * HOUR);
    assert.deepEqual([events, errors], [['activate', 'alarm'], []]);
  });

  for (const everyMs of [10_000, 4.9 * MINUTE])
    it(`cost no extra write with a call every ${everyMs} ms`, async (test) => {
      const { cluster, cart, row } = await startCarts(test);
      await cart().add('x');
      const { version } = await row();
      const calls = Math.ceil((8 * MINUTE) / everyMs);
      for (let call = 0; call < calls; call++) {
        await cluster.advance(everyMs);
        await cart().add('x');
      }
      assert.equal((await row()).version - version, calls);
    });

  it('wait for a long method without an error', async (test) => {
    const { cluster, cart, row, errors } = await startCarts(test);
    await cart().add('secret');
    await cart().takeAll();
    const working = cart(HOUR).work(8 * MINUTE);
    await cluster.advance(9 * MINUTE);
    await working;
    assert.doesNotMatch((await row()).text, /secret/);
    assert.deepEqual(errors, []);
  });
});
