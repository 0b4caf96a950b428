/** Tests items that reuse the ID of a dead letter. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { utf8 } from '../../../src/base/bytes.ts';
import type { FailedItem, Queue } from '../../../src/recipes.ts';
import { putting } from '../../../src/recipes/store/store.ts';
import { budget } from '../../budget.ts';
import { FakeWorld } from '../fake-world.ts';

const PREFIX = 'test/.queue/q/';
const IN_USE = { code: 'FUNK_ID_IN_USE' };

function open(world: FakeWorld) {
  const { shared, connection } = world.start();
  return { connection, queue: shared.queue('q', { maxAttempts: 1, onError: () => undefined }) };
}

async function putAndFail(queue: Queue, id: string, value: string): Promise<void> {
  await queue.put(value, { id });
  await (await queue.take({ timeoutMs: 0 })).fail(`no ${value}`);
}

async function failedIn(queue: Queue): Promise<string[]> {
  return (await queue.failed()).map(({ id, text, error }) => `${id} ${text} ${error}`);
}

describe('a dead letter', () => {
  it('is kept while a new item with its ID runs, and can be retried afterward', async () => {
    await using world = new FakeWorld();
    const { queue } = open(world);
    await putAndFail(queue, 'a', 'old');
    const [letter = assert.fail()] = await queue.failed();
    assert.deepEqual(await queue.add('new', { id: 'a' }), { id: 'a', added: true });
    await assert.rejects(letter.retry(), IN_USE);
    const item = await queue.take();
    await assert.rejects(letter.retry(), IN_USE);
    await item.done();
    assert.deepEqual([item.id, item.text, await failedIn(queue)], ['a', 'new', ['a old no old']]);
    await letter.retry();
    const retried = await queue.take();
    assert.deepEqual([retried.id, retried.text, retried.attempt, await failedIn(queue)], ['a', 'old', 1, []]);
  });

  it('does not change the order of the items that are put', async () => {
    await using world = new FakeWorld();
    const { queue } = open(world);
    await putAndFail(queue, 'b', 'old');
    await Promise.all(['c', 'b', 'a'].map((id) => queue.put('', { id })));
    const items = [await queue.take(), await queue.take(), await queue.take()];
    assert.equal(items.map(({ id }) => id).join(), 'c,b,a');
  });

  it('is not overwritten by the next item with its ID', async () => {
    await using world = new FakeWorld();
    const { queue } = open(world);
    await putAndFail(queue, 'a', 'old');
    world.store.apply([putting(`${PREFIX}items/a`, utf8('new'))]);
    await (await queue.take()).fail('no new');
    assert.deepEqual(await failedIn(queue), ['a old no old', 'a new no new']);
  });

  it('is listed however many there are', async () => {
    await using world = new FakeWorld();
    const { queue } = open(world);
    for (let at = 0; at < 1_500; at++) world.store.apply([putting(`${PREFIX}failed/${at}`, utf8('x'))]);
    assert.equal((await queue.failed()).length, 1_500);
    await queue.put('again', { id: '0' });
    assert.equal((await queue.failed({ limit: 3 })).map(({ id }) => id).join(), '0,1,2');
  });

  it('behaves like an entry in a list, through any sequence of calls', async () => {
    const action = fc.constantFrom('put', 'put', 'fail', 'fail', 'done', 'retry', 'discard', 'remove');
    const step = fc.record({ action, id: fc.constantFrom('a', 'a', 'a/b'), pick: fc.nat(), isLost: fc.boolean() });
    const property = fc.property(fc.array(step, { maxLength: 40, size: 'max' }), async (steps) => {
      await using world = new FakeWorld();
      const { queue, connection } = open(world);
      const waiting: { readonly id: string; readonly text: string }[] = [];
      let dead: { readonly id: string; readonly text: string; readonly handle: FailedItem }[] = [];
      const handles: FailedItem[] = [];
      for (const [at, { action, id, pick, isLost }] of steps.entries()) {
        connection.answersLost = Number(isLost);
        const indexOf = (wanted: string): number => waiting.findIndex((item) => item.id === wanted);
        const handle = handles[pick % handles.length];
        const letter = dead.find((one) => one.handle === handle);
        if (action === 'put') {
          assert.equal((await queue.add(`${at}`, { id })).added, indexOf(id) < 0);
          if (indexOf(id) < 0) waiting.push({ id, text: `${at}` });
        } else if (action === 'remove') {
          assert.equal(await queue.remove(id), indexOf(id) >= 0 || dead.some((one) => one.id === id));
          if (indexOf(id) >= 0) waiting.splice(indexOf(id), 1);
          else dead = dead.filter((one) => one.id !== id);
        } else if (action === 'retry' && letter !== undefined && indexOf(letter.id) >= 0) {
          await assert.rejects(letter.handle.retry(), IN_USE);
        } else if (action === 'retry' || action === 'discard') {
          await (action === 'retry' ? handle?.retry() : handle?.remove());
          dead = dead.filter((one) => one !== letter);
          if (action === 'retry' && letter !== undefined) waiting.push({ id: letter.id, text: letter.text });
        } else if (waiting.length > 0) {
          const item = await queue.take();
          assert.deepEqual({ id: item.id, text: item.text }, waiting.shift());
          await (action === 'done' ? item.done() : item.fail(`no ${item.text}`));
          if (action === 'done') continue;
          const newest = (await queue.failed()).at(-1) ?? assert.fail();
          handles.push(newest);
          dead.push({ id: item.id, text: item.text, handle: newest });
        }
        assert.deepEqual(
          await failedIn(queue),
          dead.map((one) => `${one.id} ${one.text} no ${one.text}`),
        );
        assert.deepEqual(await queue.counts(), { waiting: waiting.length, active: 0, delayed: 0, failed: dead.length });
      }
      assert.equal([...world.store.keys.keys()].filter((key) => key.includes('/errors/')).length, dead.length);
    });
    await fc.assert(property, { numRuns: budget({ quick: 30, full: 500, long: 5_000 }) });
  });
});
