/** Places a fault at each point of a call where it could lose a change or apply it twice. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Entity } from '../../src/entities.ts';
import { EntityError } from '../../src/entities/errors.ts';
import type { FunkNode } from '../../src/index.ts';
import { startEntities } from './entity-cluster.ts';
import { gate } from './gate.ts';

class Counter extends Entity {
  state = 0;
  add(_label?: number): number {
    return ++this.state;
  }
  read(): number {
    return this.state;
  }
  token(): number {
    return this.fencingToken;
  }
}

const FOREVER: Promise<never> = new Promise(() => undefined);

describe('entities in a failover', () => {
  for (const isSaved of [true, false])
    it(`apply a call once if the owner dies ${isSaved ? 'after' : 'before'} saving it`, async (t) => {
      const { cluster, on, awayFrom, interceptSave } = await startEntities(t, { Counter });
      const counter = on(awayFrom('a')).get(Counter, 'a');
      await counter.add();
      const token = await counter.token();
      const reached = gate();
      interceptSave(async (write) => {
        if (isSaved) await write();
        reached.open();
        return await FOREVER;
      });
      const call = counter.add();
      await reached.opened;
      await cluster.kill(cluster.ownerOf('a'));
      assert.deepEqual([await call, await counter.read()], [2, 2]);
      assert.equal(on(cluster.ownerOf('a')).stats().duplicates, isSaved ? 1 : 0);
      assert.ok((await counter.token()) > token);
    });

  it('stay reachable on an owner that is wrongly reported to be leaving', async (t) => {
    const { cluster, on, awayFrom } = await startEntities(t, { Counter });
    const owner = cluster.ownerOf('a');
    const caller = awayFrom('a');
    // The new endpoint makes the caller reread the members before the owner has refuted the leave.
    await Promise.all([caller.gossip.forceLeave(owner.id), caller.setEndpoint('other', { host: 'a', port: 1 })]);
    assert.equal(await on(caller).get(Counter, 'a').add(), 1);
  });

  it('reject the delayed save of a previous owner, even if the new owner has only read', async (t) => {
    const { cluster, on, awayFrom, interceptSave } = await startEntities(t, { Counter });
    const old = cluster.ownerOf('a');
    const other = awayFrom('a');
    const reached = gate();
    const resumed = gate();
    const landed = gate();
    let versions: unknown;
    interceptSave(async (write) => {
      reached.open();
      await resumed.opened;
      const written = await write();
      versions = written;
      landed.open();
      return written;
    });
    const controller = new AbortController();
    const call = on(old).get(Counter, 'a', { signal: controller.signal }).add();
    await reached.opened;
    controller.abort();
    await assert.rejects(call, { name: 'AbortError' });
    await cluster.partition(old);
    assert.equal(await on(other).get(Counter, 'a').read(), 0);
    await cluster.heal();
    resumed.open();
    await landed.opened;
    assert.deepEqual(versions, [undefined]);
    assert.equal(await on(other).get(Counter, 'a').add(), 1);
  });

  it('apply a call once if the outcome of its save is unknown, and report a refused save', async (t) => {
    const { on, awayFrom, interceptSave } = await startEntities(t, { Counter });
    const counter = on(awayFrom('a')).get(Counter, 'a');
    interceptSave(async (write) => {
      await write();
      throw new Error('connection lost');
    });
    assert.equal(await counter.add(), 1);
    interceptSave(() => Promise.reject(new EntityError('FUNK_STORE_REFUSED', 'the disk is full')));
    await assert.rejects(counter.add(), { code: 'FUNK_STORE_REFUSED' });
    assert.equal(await counter.add(), 2);
  });

  it('release no result, error or nested call that depends on an unsaved change', async (t) => {
    const held = gate();
    const ran = gate();
    class Source extends Counter {
      fail(): void {
        throw new Error(`failed at ${this.state}`);
      }
      async copy(): Promise<void> {
        ran.open();
        await this.entities.get(Counter, `copy of ${this.state}`).add();
      }
    }
    const { cluster, on, interceptSave } = await startEntities(t, { Counter, Source }, { size: 1 });
    const app = on(cluster.leader);
    const source = app.get(Source, 'a');
    interceptSave(() => held.opened.then(() => Promise.reject(new EntityError('FUNK_STORE_REFUSED', 'full'))));
    const calls = [source.add(), source.read(), source.fail(), source.copy()].map((call) => call.catch(String));
    await ran.opened;
    await cluster.advance(100);
    held.open();
    assert.deepEqual(await Promise.all(calls), ['EntityError: full', 0, 'Error: failed at 0', undefined]);
    assert.deepEqual(
      (await app.list(Counter)).map(({ key }) => key),
      ['copy of 0'],
    );
  });

  it('undo only the call that throws among calls that are saved together', async (t) => {
    class Picky extends Counter {
      addAndThrow(): number {
        throw new Error(String(this.add()));
      }
    }
    const { cluster, on } = await startEntities(t, { Picky }, { size: 1 });
    const picky = on(cluster.leader).get(Picky, 'a');
    assert.deepEqual(await Promise.all([picky.add(), picky.addAndThrow().catch(String), picky.add()]), [
      1,
      'Error: 2',
      2,
    ]);
  });

  it('give way when a nested call waits for the end of a resize', async (t) => {
    const reached = gate();
    const resumed = gate();
    class Order extends Entity {
      async place(): Promise<number> {
        reached.open();
        await resumed.opened;
        return await this.entities.get(Counter, 'stock').add();
      }
    }
    const { cluster, on } = await startEntities(t, { Counter, Order }, { size: 1 });
    const node = cluster.leader;
    await node.handle.configureShards({ resize: { kind: 'begin', to: 50 } });
    await cluster.advance(1_000);
    const call = on(node).get(Order, 'a').place();
    await reached.opened;
    node.subscribe(({ kind }) => kind === 'shardsReleasing' && resumed.open());
    await node.handle.configureShards({ resize: { kind: 'done' } });
    assert.deepEqual([await call, await on(node).get(Counter, 'stock').read()], [1, 1]);
  });

  it('apply the nested calls of a method once when it runs again', async (t) => {
    let runs = 0;
    const reached = gate();
    class Order extends Entity {
      async place(): Promise<number[]> {
        const stock = this.entities.get(Counter, 'stock');
        const results = [await stock.add(), await stock.add()];
        await this.entities.get(Counter, 'runs').add(++runs);
        if (runs > 1) return results;
        reached.open();
        return await FOREVER;
      }
    }
    const { cluster, on, awayFrom } = await startEntities(t, { Counter, Order });
    const app = on(awayFrom('a'));
    const call = app.get(Order, 'a').place();
    await reached.opened;
    await cluster.kill(cluster.ownerOf('a'));
    assert.deepEqual(await call, [1, 2]);
    assert.equal(await app.get(Counter, 'runs').read(), 2, 'a call with other arguments is a new call');
    assert.deepEqual(await app.get(Order, 'a').place(), [3, 4]);
  });

  it('finish a running method before a graceful move, and abort it when the lease is lost', async (t) => {
    const signals: AbortSignal[] = [];
    let reached = gate();
    let resumed = gate();
    class Slow extends Counter {
      async slowAdd(): Promise<number> {
        signals.push(this.signal);
        reached.open();
        await resumed.opened;
        return this.add();
      }
    }
    const { cluster, on, awayFrom } = await startEntities(t, { Slow }, { size: 4 });
    await on(awayFrom('a')).get(Slow, 'a').add();
    let call = on(awayFrom('a')).get(Slow, 'a').slowAdd();
    await reached.opened;
    const drained = cluster.ownerOf('a').handle.drain();
    await cluster.advance(3_000);
    resumed.open();
    await drained;
    assert.deepEqual([await call, signals.map(({ aborted }) => aborted)], [2, [false]]);

    [reached, resumed] = [gate(), gate()];
    call = on(awayFrom('a')).get(Slow, 'a', { timeoutMs: 60_000 }).slowAdd();
    await reached.opened;
    await cluster.partition(cluster.ownerOf('a'));
    assert.equal(signals[1]?.reason.code, 'FUNK_OWNERSHIP_ENDED');
    resumed.open();
    assert.equal(await call, 3);
  });

  it('keep their state when the number of shards changes', async (t) => {
    const { cluster, on } = await startEntities(t, { Counter });
    const keys = Array.from({ length: 30 }, (_, at) => `k${at}`);
    const addAll = () => Promise.all(keys.map((key) => on(cluster.nodes[0]).get(Counter, key).add()));
    await cluster.add();
    await addAll();
    const { handle } = cluster.leader as FunkNode;
    await handle.configureShards({ resize: { kind: 'begin', to: 50 } });
    await cluster.advance(1_000);
    await addAll();
    await handle.configureShards({ resize: { kind: 'done' } });
    const during = addAll();
    await cluster.advance(1_000);
    await during;
    assert.equal(cluster.nodes[0]?.shards.count, 50);
    assert.deepEqual(await addAll(), new Array(30).fill(4));
  });
});
