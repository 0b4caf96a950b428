/** What a deployment that changes the nested objects of an initial state does to saved entities. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { Entity, entities } from '../../src/entities.ts';
import { startEntities } from './entity-cluster.ts';

type Fields = Record<string, unknown>;
type State = { readonly place: Fields };

interface Deployment {
  /** Deploys a version with this initial value of `place`, calls `change` in a method, and returns that value. */
  run(key: string, initial: Fields | (() => Fields), change?: (state: { place: Fields }) => unknown): Promise<Fields>;
  /** Stores an entity as version 0.11.0 does. */
  storeOld(key: string, place: Fields): Promise<unknown>;
  readonly warnings: string[];
}

async function start(t: TestContext): Promise<Deployment> {
  const warnings: string[] = [];
  t.mock.method(process, 'emitWarning', (text: string) => warnings.push(text.split(' ')[0] as string));
  const { cluster } = await startEntities(t, { Account: class extends Entity {} }, { size: 1, idleMs: 50 });
  return {
    warnings,
    storeOld: (key, place) =>
      cluster.leader.kv.put(
        `funknode/entities/state/Account/${key}`,
        `1\n\n["old",null,[],{}]\n${JSON.stringify({ place })}`,
      ),
    run: async (key, initial, change) => {
      class Account extends Entity {
        state = { place: typeof initial === 'function' ? initial() : initial };
        run(): State {
          change?.(this.state);
          return this.state;
        }
      }
      const { place } = await entities(cluster.leader, { Account }).get(Account, key).run();
      await cluster.advance(200);
      return place;
    },
  };
}

const removing = (field: string) => (state: State) => delete state.place[field];
const assigning = (place: Fields) => (state: object) => Object.assign(state, { place });

describe('a nested field that is added to the initial state', () => {
  const card = { kind: 'card', number: '' };
  for (const [title, initial, change, expected] of [
    [
      'reaches an object that was changed',
      { daily: 500 },
      (state: State) => (state.place['daily'] = 1),
      { daily: 1, single: 100 },
    ],
    [
      'reaches a copy',
      { daily: 500, name: '' },
      assigning({ daily: 1, name: 'x', more: 2 }),
      { daily: 1, name: 'x', more: 2, single: 100 },
    ],
    [
      'reaches a copy that leaves out a field',
      { daily: 500, weekly: 9 },
      assigning({ daily: 1 }),
      { daily: 1, single: 100 },
    ],
    ['does not bring back a deleted entry', { tea: 1, milk: 2 }, removing('tea'), { milk: 2, single: 100 }],
    ['does not reach a variant with another tag', card, assigning({ kind: 'cash' }), { kind: 'cash' }],
    ['does not reach a variant with other fields', { left: 1 }, assigning({ right: 2 }), { right: 2 }],
    ['reaches the initial variant', card, assigning({ ...card, number: '4' }), { ...card, number: '4', single: 100 }],
  ] as const)
    it(title, async (t) => {
      const { run, warnings } = await start(t);
      await run('a', initial, change);
      for (let load = 0; load < 2; load++) assert.deepEqual(await run('a', { ...initial, single: 100 }), expected);
      assert.deepEqual(warnings, []);
    });

  it('reaches any depth, and an object from which a field was deleted in an earlier activation', async (t) => {
    const { run } = await start(t);
    const initial = { name: '', nick: '', a: { b: { c: 1 } } };
    await run('a', initial, removing('nick'));
    await run('a', initial, (state) => (state.place['name'] = 'ann'));
    const added = { a: { b: { c: 1, d: { e: 2 } } }, age: 0 };
    assert.deepEqual(await run('a', { ...initial, ...added }), { name: 'ann', ...added });
  });

  it('reaches a copy of an object from which a field was deleted', async (t) => {
    const { run } = await start(t);
    const initial = { name: '', nick: '' };
    await run('a', initial, removing('nick'));
    await run('a', initial, (state) => (state.place = { ...state.place, name: 'ann' }));
    assert.deepEqual(await run('a', { ...initial, age: 0 }), { name: 'ann', age: 0 });
  });

  it('is not an entry whose name differs in each instance', async (t) => {
    const { run } = await start(t);
    let id = 0;
    const saved = await run(
      'a',
      () => ({ [`id${id++}`]: 1 }),
      (state) => (state.place['used'] = 1),
    );
    assert.deepEqual(await run('a', () => ({ [`id${id++}`]: 1, age: 0 })), { ...saved, age: 0 });
  });

  it('stays deleted while a version that does not have it saves the entity', async (t) => {
    const { run } = await start(t);
    await run('a', { daily: 500, single: 100 }, removing('single'));
    await run('a', { daily: 500 }, (state) => (state.place['daily'] = 1));
    assert.deepEqual(await run('a', { daily: 500, single: 100 }), { daily: 1 });
  });
});

describe('an entity that an earlier release has saved', () => {
  it('gets the nested fields that are added after the upgrade, and keeps its deletions', async (t) => {
    const { run, storeOld, warnings } = await start(t);
    await storeOld('unused', { daily: 1 });
    await run('other', { daily: 500, weekly: 9 });
    assert.deepEqual(await run('unused', { daily: 500, weekly: 9, single: 100 }), { daily: 1, single: 100 });
    assert.deepEqual(warnings, ['this.state.place.weekly']);
  });

  it('is loaded as it was saved, with a warning, if the field may be older than the upgrade', async (t) => {
    const { run, storeOld, warnings } = await start(t);
    await storeOld('a', { daily: 1 });
    assert.deepEqual(await run('a', { daily: 500, single: 100 }), { daily: 1 });
    assert.deepEqual(warnings, ['this.state.place.single']);
  });

  it('keeps a variant, and the warning about it, when it is saved again', async (t) => {
    const { run, storeOld, warnings } = await start(t);
    await storeOld('a', { kind: 'cash' });
    await run('a', { kind: 'card', number: '' }, (state) => (state.place['kind'] = 'coins'));
    assert.deepEqual(await run('a', { kind: 'card', number: '', cvc: '' }), { kind: 'coins' });
    assert.deepEqual(warnings, ['this.state.place.number', 'this.state.place.cvc']);
  });

  it('does not take a deleted entry with a computed name for a new one', async (t) => {
    const { run, storeOld } = await start(t);
    await storeOld('bob', {});
    await run('ann', { ann: 1 });
    assert.deepEqual(await run('bob', { bob: 1 }), {});
  });
});
