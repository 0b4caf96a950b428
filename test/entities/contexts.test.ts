/** What one call leaves behind for the next. `test/habits/` has the cases that entities share with other APIs. */
import assert from 'node:assert/strict';
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { describe, it } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { EntityRef } from '../../src/entities.ts';
import { gate } from './gate.ts';

const storage = new AsyncLocalStorage<string>();
// Frameworks load modules during their first request.
const [{ Entity }, { startEntities }] = await storage.run('the loader', () =>
  Promise.all([import('../../src/entities.ts'), import('./entity-cluster.ts')]),
);

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

class Counter extends Entity {
  state = 0;
  add(): number {
    return ++this.state;
  }
}

describe('entities', () => {
  it('run all application code in an empty async context, even after enterWith', async (t) => {
    const seen = new Set<string>();
    const record = (place: string): void => {
      seen.add(`${place} ${storage.getStore()}`);
      storage.enterWith(place);
    };
    class Spy extends Entity {
      onActivate(): void {
        record('onActivate');
      }
      run(): void {
        record('method');
        this.setAlarm(0);
      }
      async listen(): Promise<void> {
        await new Promise((resolve) => this.signal.addEventListener('abort', () => resolve(record('listener'))));
      }
      onAlarm(): void {
        record('onAlarm');
      }
      onDeactivate(): void {
        record('onDeactivate');
        throw new Error('reported');
      }
    }
    const options = { size: 1, entitiesMax: 1, onError: () => record('onError') };
    const { cluster, on, interceptSave } = await storage.run('setup', () => startEntities(t, { Spy }, options));
    const app = on(cluster.leader);
    interceptSave((write) => {
      record('store');
      return write();
    });
    await Promise.all(['ann', 'bob'].map((user) => storage.run(user, app.get(Spy, 'a').run)));
    await cluster.advance(100);
    await Promise.allSettled([storage.run('cy', app.get(Spy, 'b', { timeoutMs: 50 }).listen), cluster.advance(100)]);
    const places = ['onActivate', 'method', 'store', 'onAlarm', 'onDeactivate', 'onError', 'listener'];
    assert.deepEqual(seen, new Set(places.map((place) => `${place} undefined`)));
  });

  it("tell their own callbacks on a shared connection from other code's", async (t) => {
    const server = createServer((peer) => peer.pipe(peer));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    let socket: Socket | undefined;
    t.after(() => void [socket?.end(), server.close()]);
    const inCallback = <Result>(callback: () => Promise<Result>): Promise<Result> =>
      new Promise((resolve) => {
        socket ??= connect((server.address() as AddressInfo).port, '127.0.0.1');
        socket.once('data', () => resolve(callback())).write('query');
      });
    const [connected, finished] = [gate(), gate()];
    class Cart extends Entity {
      async open(): Promise<void> {
        await inCallback(async () => connected.open());
        await finished.opened;
      }
      remind(): Promise<boolean> {
        return inCallback(async () => {
          this.setAlarm(60_000);
          return this.alarm !== undefined;
        });
      }
      callItself(): Promise<boolean> {
        const itself = this.entities.get(Cart, this.key);
        return inCallback(() => itself.remind());
      }
      onAlarm(): void {
        this.destroy();
      }
    }
    const { cluster, on } = await startEntities(t, { Cart }, { size: 1 });
    const cart = on(cluster.leader).get(Cart, 'a');
    const opening = cart.open();
    await connected.opened;
    const { unrelated } = await inCallback(async () => ({ unrelated: cart.remind() }));
    await nextTurn();
    finished.open();
    assert.deepEqual(await Promise.all([unrelated, opening]), [true, undefined]);
    await assert.rejects(cart.callItself(), { code: 'FUNK_CALL_CYCLE' });
  });

  it("apply every call through the application's object, even in the context of an alarm that is retried", async (t) => {
    const results: number[] = [];
    let pool = new AsyncResource('pool');
    let attempts = 0;
    let opened = gate();
    let mayEnd = gate();
    class Report extends Entity {
      schedule(): void {
        this.setAlarm(0);
      }
      async onAlarm(): Promise<void> {
        pool = new AsyncResource('pool');
        opened.open();
        await mayEnd.opened;
        if (++attempts === 1) throw new Error('not yet');
      }
    }
    const { cluster, on } = await startEntities(t, { Counter, Report }, { size: 1 });
    const app = on(cluster.leader);
    await app.get(Report, 'daily').schedule();
    for (let attempt = 0; attempt < 2; attempt++) {
      await Promise.all([cluster.advance(1_500), opened.opened]);
      for (let call = 0; call < 3; call++) results.push(await pool.runInAsyncScope(app.get(Counter, 'hits').add));
      mayEnd.open();
      [opened, mayEnd] = [gate(), gate()];
    }
    assert.deepEqual([results, (await app.inspect(Counter, 'hits'))?.state], [[1, 2, 3, 4, 5, 6], 6]);
  });

  it('nest the calls of a kept reference in the running method, and refuse them between methods', async (t) => {
    let kept: EntityRef<Counter> | undefined;
    let attempts = 0;
    class Order extends Entity {
      pay(): void {
        kept = this.entities.get(Counter, 'charges');
        this.setAlarm(0);
      }
      async onAlarm(): Promise<void> {
        await kept?.add();
        if (++attempts === 1) throw new Error('not yet');
      }
    }
    const { cluster, on } = await startEntities(t, { Counter, Order }, { size: 1 });
    const app = on(cluster.leader);
    await app.get(Order, 'a').pay();
    await cluster.advance(3_000);
    await assert.rejects(async () => await kept?.add(), /only while one of the entity's methods is running/);
    assert.deepEqual([attempts, (await app.inspect(Counter, 'charges'))?.state], [2, 1]);
  });

  it("refuse an earlier method's leftover calls, which a rerun would mistake for its own", async (t) => {
    const started = gate();
    let leftovers: Promise<PromiseSettledResult<number>[]> = Promise.resolve([]);
    let attempts = 0;
    let acknowledged = 0;
    class Order extends Entity {
      pay(): void {
        const kept = this.entities.get(Counter, 'charges');
        leftovers = started.opened.then(() =>
          Promise.allSettled([kept.add(), this.entities.get(Counter, 'charges').add()]),
        );
        this.setAlarm(0);
      }
      async onAlarm(): Promise<void> {
        started.open();
        await leftovers;
        if (++attempts === 1) throw new Error('not yet');
        await this.entities.get(Counter, 'charges').add();
        acknowledged += 1;
      }
    }
    const { cluster, on } = await startEntities(t, { Counter, Order }, { size: 1 });
    const app = on(cluster.leader);
    await app.get(Order, 'a').pay();
    await cluster.advance(3_000);
    acknowledged += (await leftovers).filter(({ status }) => status === 'fulfilled').length;
    assert.deepEqual([acknowledged, (await app.inspect(Counter, 'charges'))?.state], [1, 1]);
  });

  it("let a method's call through the application's object wait for that method, until it times out", async (t) => {
    class Loop extends Counter {
      async viaOther(): Promise<number> {
        return await app.get(Loop, 'b', { timeoutMs: 2_000 }).back();
      }
      back(): Promise<number> {
        return app.get(Loop, 'a', { timeoutMs: 1_000 }).add();
      }
      later(): void {
        void app.get(Loop, this.key).add();
      }
    }
    const { cluster, on } = await startEntities(t, { Loop }, { size: 1 });
    const app = on(cluster.leader);
    const cycle = assert.rejects(app.get(Loop, 'a').viaOther(), /the call to add of Loop\/a timed out/);
    await Promise.all([cycle, cluster.advance(3_000)]);
    await app.get(Loop, 'a').later();
    assert.equal(await app.get(Loop, 'a').add(), 2);
  });

  it('let no leftover code destroy a later call, or make calls for an abandoned method', async (t) => {
    const [started, resumed] = [gate(), gate()];
    let leftover: Promise<unknown> = Promise.resolve();
    class Wallet extends Entity {
      state = 0;
      arm(): void {
        leftover = started.opened.then(() => this.destroy());
      }
      async add(): Promise<number> {
        started.open();
        await Promise.allSettled([leftover]);
        return ++this.state;
      }
      async hang(): Promise<void> {
        const other = this.entities.get(Wallet, 'c');
        leftover = resumed.opened.then(() => other.arm());
        await leftover;
      }
    }
    const { cluster, on } = await startEntities(t, { Wallet }, { size: 1 });
    const app = on(cluster.leader);
    const wallet = app.get(Wallet, 'a');
    await wallet.arm();
    assert.deepEqual([await wallet.add(), await wallet.add()], [1, 2]);
    await assert.rejects(leftover, /call this.destroy in the method itself/);
    await Promise.allSettled([app.get(Wallet, 'b', { timeoutMs: 500 }).hang(), cluster.advance(11_000)]);
    resumed.open();
    await assert.rejects(leftover, /abandoned/);
  });

  for (const method of ['tick', 'tickLater', 'tickNested'] as const)
    it(`release the finished calls of a timer loop (${method})`, async (t) => {
      const signals: WeakRef<AbortSignal>[] = [];
      const done = gate();
      let latest: Promise<void> | undefined;
      class Ticker extends Entity {
        tick(): void {
          const next = on(cluster.leader).get(Ticker, 'a')[method];
          if (signals.push(new WeakRef(this.signal)) < 100)
            return void setImmediate(() => {
              latest = next();
            });
          const timer = setInterval(done.open, 1);
          t.after(() => clearInterval(timer));
        }
        async tickLater(): Promise<void> {
          await nextTurn();
          this.tick();
        }
        async tickNested(): Promise<void> {
          await this.entities.get(Ticker, 'b').tick();
        }
      }
      const { cluster, on } = await startEntities(t, { Ticker }, { size: 1 });
      await on(cluster.leader).get(Ticker, 'a')[method]();
      await done.opened;
      await latest;
      collectGarbage();
      const kept = signals.filter((signal) => signal.deref() !== undefined).length;
      assert.ok(kept < 10, `${kept} calls are still in memory`);
    });

  it('let a method finish while a loop retries the calls that its mailbox refuses', async (t) => {
    class Slow extends Entity {
      run(): Promise<void> {
        return nextTurn();
      }
    }
    const { cluster, on } = await startEntities(t, { Slow }, { size: 1, mailboxMax: 1 });
    const slow = on(cluster.leader).get(Slow, 'a');
    const retry = async (): Promise<void> => {
      for (let attempt = 0; (await slow.run().catch(({ code }) => code)) === 'FUNK_BUSY'; attempt++)
        assert.ok(attempt < 30_000, 'the event loop is starved');
    };
    await slow.run();
    await Promise.all([retry(), retry(), retry()]);
  });
});
