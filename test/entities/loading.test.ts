/** What loading a saved entity does to its alarm and to the fields of its state. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { Entity, type EntityRef, entities } from '../../src/entities.ts';
import { randomBelow, SeededRandom } from '../../src/base/random.ts';
import { budget, TEST_SEED } from '../budget.ts';
import { startEntities } from './entity-cluster.ts';

const EVICTING = { size: 1, idleMs: 50 };

function recordWarnings(t: TestContext): string[] {
  const warnings: string[] = [];
  t.mock.method(process, 'emitWarning', (text: string, { code }: { code: string }) => warnings.push(`${code} ${text}`));
  return warnings;
}

class Bell extends Entity {
  state = { rings: 0 };
  set(ms: number | undefined): void {
    this.setAlarm(ms);
  }
  onAlarm(): void {
    this.state.rings += 1;
  }
  rings(): number {
    return this.state.rings;
  }
}

class Periodic extends Bell {
  onActivate(): void {
    this.setAlarm(1_000);
  }
}

describe('an alarm that onActivate sets', () => {
  it('follows the due alarm, unless onAlarm sets or cancels it', async (t) => {
    class Ticker extends Periodic {
      override onAlarm(): void {
        super.onAlarm();
        if (this.key !== 'kept') this.setAlarm(this.key === 'set' ? 2_000 : undefined);
      }
    }
    const warnings = recordWarnings(t);
    const { cluster, on, errors } = await startEntities(t, { Ticker }, EVICTING);
    const app = on(cluster.leader);
    const keys = ['kept', 'set', 'canceled'];
    await Promise.all(keys.map((key) => app.get(Ticker, key).rings()));
    await cluster.advance(3_500);
    const states = await Promise.all(keys.map(async (key) => (await app.inspect(Ticker, key))?.state));
    assert.deepEqual([states, errors, warnings], [[{ rings: 3 }, { rings: 2 }, { rings: 1 }], [], []]);
  });

  it('does not replace a failed alarm, even if a call loads the entity', async (t) => {
    let attempts = 0;
    class Flaky extends Bell {
      onActivate(): void {
        this.setAlarm(3_600_000);
      }
      override onAlarm(): void {
        super.onAlarm();
        if (++attempts === 1) throw { status: 503 };
      }
    }
    const { cluster, on } = await startEntities(t, { Flaky }, { size: 1 });
    const app = on(cluster.leader);
    await app.get(Flaky, 'a').set(0);
    await cluster.advance(200);
    assert.equal(await app.get(Flaky, 'a').rings(), 0);
    assert.equal((await app.failingAlarms())[0]?.alarmError, '{ status: 503 }');
    await cluster.advance(1_500);
    assert.equal(await app.get(Flaky, 'a').rings(), 1);
    assert.notEqual((await app.inspect(Flaky, 'a'))?.alarm, undefined);
    await app.get(Flaky, 'a').set(0);
    await cluster.advance(200);
    assert.equal((await app.inspect(Flaky, 'a'))?.alarm, undefined);
  });

  it('is saved with the state, although the due alarm fails and the entity moves', async (t) => {
    let loads = 0;
    let isFailing = true;
    class Migrating extends Bell {
      onActivate(): void {
        if (++loads === 2) this.setAlarm(20_000);
      }
      override onAlarm(): void {
        if (isFailing) throw new Error('not yet');
        super.onAlarm();
      }
    }
    const { cluster, on } = await startEntities(t, { Migrating }, { ...EVICTING, size: 2 });
    await on(cluster.leader).get(Migrating, 'a').set(1_000);
    await cluster.advance(1_500);
    for (const node of cluster.nodes) await node.handle.drain().then(() => node.handle.undrain());
    isFailing = false;
    await cluster.advance(25_000);
    assert.equal(await on(cluster.leader).get(Migrating, 'a').rings(), 2);
  });

  it('rings once if it is set for the same time again', async (t) => {
    let dueAt: number | undefined;
    class Deadline extends Bell {
      onActivate(): void {
        dueAt ??= this.now + 500;
        if (this.state.rings === 0) this.setAlarm(Math.max(0, dueAt - this.now));
      }
    }
    const warnings = recordWarnings(t);
    const { cluster, on } = await startEntities(t, { Deadline }, EVICTING);
    for (const rings of [0, 0, 1, 1]) {
      assert.equal(await on(cluster.leader).get(Deadline, 'a').rings(), rings);
      await cluster.advance(350);
    }
    assert.deepEqual(warnings, []);
  });

  it('does not postpone the saved alarm, however often the entity is loaded', async (t) => {
    let loads = 0;
    class Report extends Periodic {
      override onActivate(): void {
        loads += 1;
        super.onActivate();
      }
    }
    const warnings = recordWarnings(t);
    const { cluster, on } = await startEntities(t, { Report }, EVICTING);
    const report = on(cluster.leader).get(Report, 'a');
    for (let round = 0; round < 7; round++) {
      await report.rings();
      await cluster.advance(450);
    }
    assert.ok(loads >= 7, `${loads} loads`);
    assert.deepEqual([await report.rings(), warnings], [3, []]);
  });

  it('replaces a saved alarm that is later', async (t) => {
    const { cluster, on } = await startEntities(t, { Periodic }, EVICTING);
    const bell = on(cluster.leader).get(Periodic, 'a');
    await bell.set(3_600_000);
    await cluster.advance(500);
    await bell.rings();
    await cluster.advance(1_500);
    assert.equal(await bell.rings(), 1);
  });

  it('runs if it is due, although onActivate cancels it', async (t) => {
    class Silenced extends Bell {
      onActivate(): void {
        this.setAlarm(undefined);
      }
    }
    const { cluster, on } = await startEntities(t, { Silenced }, EVICTING);
    const app = on(cluster.leader);
    for (let round = 0; round < 3; round++) {
      await app.get(Silenced, 'a').set(200);
      await cluster.advance(500);
    }
    const { state, alarm } = (await app.inspect(Silenced, 'a')) ?? assert.fail();
    assert.deepEqual([state, alarm], [{ rings: 3 }, undefined]);
  });
});

describe('a class without a state field', () => {
  it('fails its calls if it has other fields, unless it declares that it saves nothing', async (t) => {
    class Forgetful extends Entity {
      count = 0;
      add(): number {
        return ++this.count;
      }
    }
    class Lazy extends Entity {
      declare count: number | undefined;
      add(): number {
        this.count = (this.count ?? 0) + 1;
        return this.count;
      }
    }
    class Cache extends Forgetful {
      state = null;
    }
    class Private extends Entity {
      #count = 0;
      add(): number {
        return ++this.#count;
      }
    }
    class Stateless extends Entity {
      #text = (): string => `
#welcome
`;
      greet(): string {
        return this.#text().trim();
      }
    }
    const { cluster, on } = await startEntities(t, { Forgetful, Lazy, Cache, Private, Stateless }, { size: 1 });
    const app = on(cluster.leader);
    for (const call of [app.get(Forgetful, 'a').add, app.get(Lazy, 'a').add, app.get(Private, 'a').add])
      await assert.rejects(call(), /has the field #?count, but no field named state/);
    assert.equal(await app.get(Cache, 'a').add(), 1);
    assert.equal(await app.get(Stateless, 'a').greet(), '#welcome');
  });
});

class Bag extends Entity {
  state: Record<string, unknown> = { first: 1 };
  set(field: string, value: unknown): void {
    this.state[field] = value;
  }
  remove(field: string): void {
    delete this.state[field];
  }
  replace(state: unknown): void {
    this.state = state as never;
  }
  read(): unknown {
    return this.state;
  }
}

describe('a field that is added to the initial state', () => {
  const saved = { items: [], address: { city: 'Oslo' }, coupon: undefined, gift: null };
  class Old extends Entity {
    state: Record<string, unknown> = {};
    save(): void {
      this.state = saved;
    }
    read(): unknown {
      return this.state;
    }
  }
  class New extends Old {
    override state = {
      items: [1],
      address: { city: '', zip: '' },
      coupon: '',
      gift: { to: '' },
      total: 0,
      note: undefined,
    };
  }
  class Migrated extends New {
    onActivate(): void {
      Object.assign(this.state, { total: this.state.total + 1, note: this.state.note ?? 'x' });
    }
  }

  for (const [title, Cart, added] of [
    ['gets its initial value, at any depth', New, { total: 0 }],
    ['can be computed in onActivate', Migrated, { total: 1, note: 'x' }],
  ] as const)
    it(title, async (t) => {
      const warnings = recordWarnings(t);
      const { cluster, on } = await startEntities(t, { Cart: Old }, { size: 1 });
      await on(cluster.leader).get(Old, 'a').save();
      const state = await entities(cluster.leader, { Cart }).get(Cart, 'a').read();
      assert.deepEqual([state, warnings], [{ ...saved, address: { city: 'Oslo', zip: '' }, ...added }, []]);
    });

  it('is used in calculations, and keeps its first value', async (t) => {
    let ids = 0;
    class Account extends Entity {
      state = { balance: 100 };
      withdraw(amount: number): number {
        this.state.balance -= amount;
        return this.state.balance;
      }
    }
    class WithFee extends Account {
      override state = { balance: 100, fee: 1, id: ++ids };
      override withdraw(amount: number): number {
        return super.withdraw(amount + this.state.fee);
      }
      id(): number {
        return this.state.id;
      }
    }
    const { cluster, on } = await startEntities(t, { Account }, EVICTING);
    await on(cluster.leader).get(Account, 'a').withdraw(10);
    const account = entities(cluster.leader, { Account: WithFee }).get(WithFee, 'a');
    const id = await account.id();
    await cluster.advance(200);
    assert.deepEqual([await account.id(), await account.withdraw(10), ids > id], [id, 79, true]);
  });

  it('does not change a state that is not a plain object', async (t) => {
    const { cluster, on } = await startEntities(t, { Bag }, EVICTING);
    const bag = on(cluster.leader).get(Bag, 'a');
    for (const value of [[1], new Map([['b', 2]]), new Set([1]), new Date(5), Buffer.from('a'), null, undefined, 0]) {
      await bag.replace(value);
      await cluster.advance(200);
      assert.deepEqual(await bag.read(), value);
    }
  });

  it('follows a model through deletions, reloads and versions with other fields', async (t) => {
    const random = new SeededRandom(TEST_SEED);
    const fields = ['a', 'b', 'c', 'd', 'e', 'constructor'];
    const pick = (): string => fields[randomBelow(random, fields.length)] as string;
    const { cluster } = await startEntities(t, { Bag }, EVICTING);
    for (let round = 0; round < budget({ quick: 10, full: 100, long: 1_000 }); round++) {
      const model = new Map<string, unknown>();
      // The fields that stay deleted: those of the running version, and those that an earlier one has deleted.
      const seen = new Set<string>();
      let bag: EntityRef<Bag> | undefined;
      for (let step = 0; step < 20; step++) {
        const field = pick();
        if (bag === undefined || randomBelow(random, 4) === 0) {
          const initial = Object.fromEntries([pick(), pick()].map((name) => [name, [step]]));
          class Version extends Bag {
            override state = initial;
          }
          bag = entities(cluster.leader, { Bag: Version }).get(Version, `bag-${round}`);
          for (const name of Object.keys(initial)) {
            if (!seen.has(name) && !model.has(name)) model.set(name, [step]);
            seen.add(name);
          }
          for (const name of seen) if (!Object.hasOwn(initial, name) && model.has(name)) seen.delete(name);
          model.set('step', step);
          await bag.set('step', step);
        } else if (randomBelow(random, 2) === 0) {
          model.delete(field);
          await bag.remove(field);
        } else if (model.has(field)) {
          model.set(field, undefined);
          await bag.set(field, undefined);
        }
        if (randomBelow(random, 2) === 0) await cluster.advance(200);
        assert.deepEqual(await bag.read(), Object.fromEntries(model), `seed ${TEST_SEED}, ${round}, ${step}`);
      }
    }
  });
});

describe('NaN in the state', () => {
  it('fails the call that would introduce it, wherever it is', async (t) => {
    const { cluster, on } = await startEntities(t, { Bag }, { size: 1 });
    const bag = on(cluster.leader).get(Bag, 'a');
    const state = {
      text: '{"$":"number","v":"NaN"}',
      tagged: { $: 'number', v: 'NaN' },
      limit: Number.POSITIVE_INFINITY,
    };
    await bag.replace(state);
    for (const [value, place] of [
      [Number.NaN, 'the state'],
      [{ items: [{ count: Number.NaN }] }, "the state's property count"],
      [{ stock: new Map([['tea', Number.NaN]]) }, "the state's property tea"],
      [{ due: new Date(Number.NaN) }, "the state's property due"],
      [new Set([Number.NaN]), 'the state'],
    ] as const)
      await assert.rejects(bag.replace(value), { message: new RegExp(`^${place} cannot be saved`) });
    assert.deepEqual(await bag.read(), state);
  });

  it('does not block an entity that was saved with it, until it has been repaired', async (t) => {
    class Damaged extends Bag {
      override state = { balance: Number.NaN };
    }
    const { cluster, on } = await startEntities(t, { Bag: Damaged }, EVICTING);
    await on(cluster.leader).get(Damaged, 'a').set('first', 2);
    await cluster.advance(200);
    const bag = entities(cluster.leader, { Bag }).get(Bag, 'a');
    await bag.set('first', 3);
    assert.deepEqual(await bag.read(), { balance: Number.NaN, first: 3 });
    await bag.set('balance', 0);
    await assert.rejects(bag.set('balance', Number.NaN), { code: 'FUNK_UNSUPPORTED_VALUE' });
  });
});

it('entities do not share an initial state that comes from a constant', async (t) => {
  const empty = { items: [] as string[] };
  class Cart extends Entity {
    state = { ...empty };
    add(item: string): string[] {
      this.state.items.push(item);
      return this.state.items;
    }
  }
  const { cluster, on } = await startEntities(t, { Cart: Bag }, { size: 1 });
  for (const key of ['old-1', 'old-2']) await on(cluster.leader).get(Bag, key).replace({});
  const app = entities(cluster.leader, { Cart });
  for (const key of ['new-1', 'new-2', 'old-1', 'old-2']) assert.deepEqual(await app.get(Cart, key).add(key), [key]);
});
