/** What loading a saved entity does to its alarm and to the fields of its state. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { Entity, entities } from '../../src/entities.ts';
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
        if (++attempts === 1) throw { reason: 'not yet' };
      }
    }
    const { cluster, on } = await startEntities(t, { Flaky }, { size: 1 });
    const app = on(cluster.leader);
    await app.get(Flaky, 'a').set(0);
    await cluster.advance(200);
    assert.equal(await app.get(Flaky, 'a').rings(), 0);
    assert.equal((await app.failingAlarms())[0]?.alarmError, "{ reason: 'not yet' }");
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

  it('causes one warning if it postpones the saved alarm, or cancels a due one', async (t) => {
    class Silenced extends Bell {
      onActivate(): void {
        this.setAlarm(undefined);
      }
    }
    const warnings = recordWarnings(t);
    const { cluster, on } = await startEntities(t, { Periodic, Silenced }, EVICTING);
    const app = on(cluster.leader);
    for (let round = 0; round < 3; round++) {
      await Promise.all([app.get(Periodic, 'a').rings(), app.get(Silenced, 'a').set(200)]);
      await cluster.advance(500);
    }
    assert.deepEqual([app.stats().alarms, warnings.length], [0, 2]);
    assert.match(`${warnings[0]}`, /^FUNK_ALARM_REPLACED .* canceled the due alarm of Silenced\/a/);
    assert.match(`${warnings[1]}`, /^FUNK_ALARM_REPLACED .* postponed the alarm of Periodic\/a/);
  });
});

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
      this.state.total ??= 0;
    }
  }

  for (const [title, Cart, state, fields] of [
    ['stays undefined in saved entities, with one warning', New, saved, ['address.zip', 'total']],
    ['causes no warning if onActivate sets it', Migrated, { ...saved, total: 0 }, ['address.zip']],
  ] as const)
    it(title, async (t) => {
      const warnings = recordWarnings(t);
      const { cluster, on } = await startEntities(t, { Cart: Old }, { size: 1 });
      for (const key of ['a', 'b']) await on(cluster.leader).get(Old, key).save();
      const app = entities(cluster.leader, { Cart });
      for (const key of ['a', 'b']) assert.deepEqual(await app.get(Cart, key).read(), state);
      assert.deepEqual(
        warnings.map((text) => text.split(',')[0]),
        fields.map((field) => `FUNK_MISSING_STATE_FIELD this.state.${field} is undefined in Cart/a`),
      );
    });
});
