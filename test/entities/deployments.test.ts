/** Entities through graceful moves, mixed versions and mistakes. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { once } from '../../src/base/once.ts';
import { type Entities, type EntitiesOptions, Entity, type EntityClass, entities } from '../../src/entities.ts';
import type { FunkNode } from '../../src/index.ts';
import { startCluster, type TestCluster } from '../../src/testing.ts';
import { until } from '../support/until.ts';
import { gate } from './gate.ts';

/** The count is odd, because short keys hash to few shards otherwise. */
const SHARDS = 25;
const KEYS = Array.from({ length: 200 }, (_, at) => `k${at}`);
const PATIENT = { timeoutMs: 120_000 };

class Wallet extends Entity {
  state = 100;
  balance(): number {
    return this.state;
  }
  charge(amount: number): number {
    if (amount > this.state) throw new RangeError('insufficient funds');
    this.state -= amount;
    return this.state;
  }
  below(amount: number): void {
    this.waitFor(this.state < amount);
  }
}

interface Site {
  readonly cluster: TestCluster;
  readonly errors: string[];
  /** The classes for the nodes that start from now on. */
  classes: Record<string, EntityClass>;
  on(node?: FunkNode): Entities;
}

async function start(
  t: TestContext,
  size: number,
  classes: Site['classes'],
  options: EntitiesOptions = {},
): Promise<Site> {
  const apps = new Map<FunkNode, Entities>();
  const site = { classes, errors: [] as string[] };
  const onError = (error: unknown, operation: string): void => void site.errors.push(`${operation}: ${error}`);
  const setup = (node: FunkNode): void => void apps.set(node, entities(node, site.classes, { onError, ...options }));
  const cluster = await startCluster({ size, nodeOptions: { shards: SHARDS }, setup });
  t.after(() => cluster.stop());
  return Object.assign(site, { cluster, on: (node = cluster.leader) => apps.get(node) as Entities });
}

const followerOf = ({ nodes, leader }: TestCluster): FunkNode => nodes.find((node) => node !== leader) as FunkNode;

/** Returns one key for each of the node's shards. */
function keysOn(node: FunkNode): [string, string, string, ...string[]] {
  const own = KEYS.filter((key) => node.ownerOf(key) === node.id);
  return [...new Map(own.map((key) => [node.shardOf(key), key])).values()] as never;
}

describe('entities in a graceful move', () => {
  for (const move of ['a follower stops', 'the leader stops', 'a node joins'])
    it(`finish their nested calls, in any shard, when ${move}`, async (t) => {
      const resumed = gate();
      const runs = [] as string[];
      class Order extends Entity {
        state = 'new';
        async pay(wallets: string[]): Promise<void> {
          runs.push(this.key);
          await resumed.opened;
          for (const key of wallets) await this.entities.get(Wallet, key).charge(1);
          this.state = 'paid';
        }
      }
      const { cluster, on } = await start(t, 3, { Order, Wallet });
      const pair = [followerOf(cluster), cluster.leader];
      const [owner, caller] = (move === 'the leader stops' ? pair.reverse() : pair) as [FunkNode, FunkNode];
      const wallets = keysOn(owner);
      const orders = wallets.slice(1);
      const paid = Promise.all(orders.map((key) => on(caller).get(Order, key, PATIENT).pay(wallets)));
      await until(() => runs.length === orders.length);
      owner.subscribe(({ kind }) => kind === 'shardsReleasing' && resumed.open());
      await Promise.all([paid, move === 'a node joins' ? cluster.add() : owner.stop()]);
      assert.deepEqual(runs.sort(), orders.sort());
      for (const key of wallets) assert.equal(await on(caller).get(Wallet, key).balance(), 100 - orders.length);
    });

  it('do not wait for a slow alarm in another shard', async (t) => {
    const reached = gate();
    const resumed = gate();
    class Report extends Entity {
      start(): void {
        this.setAlarm(0);
      }
      async onAlarm(): Promise<void> {
        reached.open();
        await resumed.opened;
      }
    }
    const { cluster, on } = await start(t, 3, { Report, Wallet });
    const owner = followerOf(cluster);
    const [slow, ...others] = keysOn(owner);
    await on().get(Report, slow).start();
    await reached.opened;
    const stopped = owner.stop();
    await until(() => owner.owns(owner.shardOf(slow)) === undefined);
    await Promise.all(others.map((key) => on().get(Wallet, key).charge(1)));
    assert.equal(cluster.leader.ownerOf(slow), owner.id);
    resumed.open();
    await stopped;
    assert.equal(on(owner).stats().alarms, 1);
  });

  it("keep the order of one process's calls", async (t) => {
    class Log extends Entity {
      state = 0;
      next(): number {
        return this.state++;
      }
    }
    const { cluster, on } = await start(t, 3, { Log }, { mailboxMax: 10_000 });
    const owner = followerOf(cluster);
    const logs = keysOn(owner).map((key, at) => ({
      log: on(cluster.nodes[at % 3]).get(Log, key, PATIENT),
      calls: [] as Promise<number>[],
    }));
    const callAll = (): void => {
      for (const { log, calls } of logs) calls.push(log.next());
    };
    const subscriptions = cluster.nodes.map((node) => node.subscribe(({ kind }) => /^shard/.test(kind) && callAll()));
    for (const move of ['drain', 'undrain'] as const) {
      const moved = owner.handle[move]();
      for (let step = 0; step < 10; step++) await cluster.advance(3).then(callAll);
      await moved;
    }
    for (const unsubscribe of subscriptions) unsubscribe();
    for (const { calls } of logs) assert.deepEqual(await Promise.all(calls), [...calls.keys()]);
  });
});

describe('nested calls', () => {
  it('return their first results and errors when the outer method runs again', async (t) => {
    const reached = gate();
    const seen = [] as unknown[];
    class Order extends Entity {
      async pay(): Promise<string> {
        const wallet = this.entities.get(Wallet, 'ann');
        seen.push(await wallet.charge(500).catch(String), await wallet.balance());
        await wallet.charge(80);
        if (seen.length > 2) return 'paid';
        reached.open();
        return await new Promise(() => undefined);
      }
    }
    const { cluster, on } = await start(t, 3, { Order, Wallet });
    const owner = followerOf(cluster);
    const paid = on().get(Order, keysOn(owner)[0], PATIENT).pay();
    await reached.opened;
    await on().get(Wallet, 'ann').charge(-1_000);
    await cluster.kill(owner);
    assert.deepEqual([await paid, await on().get(Wallet, 'ann').balance()], ['paid', 1_020]);
    assert.deepEqual(seen.slice(2), ['RangeError: insufficient funds', 100]);
  });

  it('read afresh when a failed alarm is retried, and report the errors that nobody handles', async (t) => {
    class Order extends Entity {
      start(): void {
        this.setAlarm(0);
      }
      async onAlarm(): Promise<void> {
        await this.entities.get(Order, 'clerk').charge();
      }
      async charge(): Promise<void> {
        await this.entities.get(Wallet, 'ann').charge(150);
      }
      forget(): void {
        const wallet = this.entities.get(Wallet, 'bob');
        void wallet.charge(500);
        void wallet.charge(501).then(String);
        wallet.charge(502).catch(String);
      }
    }
    const { cluster, on, errors } = await start(t, 1, { Order, Wallet });
    await on().get(Order, 'a').forget();
    await cluster.advance(10);
    const report = 'a call that forget of Order/a did not await: RangeError: insufficient funds';
    assert.deepEqual(errors.splice(0), [report, report]);
    await on().get(Order, 'a').start();
    await until(() => errors.length > 0);
    await on().get(Wallet, 'ann').charge(-100);
    await cluster.advance(5_000);
    assert.equal(await on().get(Wallet, 'ann').balance(), 50);
  });
});

describe('two versions of an application', () => {
  class NewWallet extends Wallet {
    remind(): void {
      this.setAlarm(8_000);
    }
    onAlarm(): void {
      this.state += 1;
    }
  }

  it('keep an alarm until a node can run it, and wait for a new method', async (t) => {
    const site = await start(t, 1, { Wallet: NewWallet });
    const { cluster, on } = site;
    const first = cluster.leader;
    const keys = KEYS.slice(0, 10);
    for (const key of keys) await on().get(NewWallet, key).remind();
    site.classes = { Wallet };
    const old = await cluster.add({ role: 'non-voter' });
    await cluster.advance(9_000);
    assert.equal(on(old).stats().alarms, 0);
    const failing = await on().failingAlarms();
    assert.deepEqual(
      failing.map(({ key }) => key).sort(),
      keys.filter((key) => first.ownerOf(key) === old.id),
    );
    assert.match(String(failing[0]?.alarmError), /node-1 has no method Wallet.onAlarm/);
    await on().whenAvailable(NewWallet);
    const early = assert.rejects(on().whenAvailable(NewWallet, 'remind', { timeoutMs: 900 }), /missing on node-1/);
    await Promise.all([early, cluster.advance(1_000)]);
    site.classes = { Wallet: NewWallet };
    await Promise.all([on().whenAvailable(NewWallet, 'remind'), cluster.restart(old)]);
    await cluster.advance(1_000);
    for (const key of keys) assert.equal(await on().get(NewWallet, key).balance(), 101);
    assert.deepEqual(await on().failingAlarms(), []);
  });

  it('share one runtime in a process, which runs the newest code', async (t) => {
    class Edited extends Wallet {
      override balance(): number {
        return -this.state;
      }
    }
    const { cluster, on } = await start(t, 1, { Wallet });
    await on().get(Wallet, 'ann').charge(1);
    await entities(cluster.leader, { Wallet: Edited }).get(Edited, 'ann').charge(1);
    assert.equal(await on().get(Wallet, 'ann').balance(), -98);
    assert.equal(await entities(cluster.leader, { Wallet }).get(Wallet, 'ann').balance(), -98);
    assert.throws(() => entities(cluster.leader, { Wallet }, { postgres: 'other' }), /options.postgres differs/);
  });

  it('are told apart from an unrelated application, which gets no shards', async (t) => {
    const site = await start(t, 1, { Wallet });
    class Game extends Entity {
      move(): void {}
    }
    site.classes = { Game };
    const { version } = site.cluster.leader.view().shardMap ?? {};
    await assert.rejects(site.cluster.add({ role: 'non-voter' }));
    const stranger = site.cluster.nodes[1] as FunkNode;
    const refusal = { code: 'FUNK_ENTITIES_REFUSED', message: /node-0 runs another application.*clusterName/ };
    await assert.rejects(stranger.ready(), refusal);
    await assert.rejects(site.on(stranger).get(Game, 'a').move(), refusal);
    assert.equal(site.cluster.leader.view().shardMap?.version, version);
  });
});

describe('an entity', () => {
  it('is served even if the views that follow the events of its node lack the leader', async (t) => {
    const setup = (node: FunkNode): void => {
      const view = node.view.bind(node);
      node.view = () => (node.now() < 1_000 + startedAt() ? { ...view(), leader: undefined } : view());
      const startedAt = once(() => node.now());
      entities(node, { Wallet });
    };
    const cluster = await startCluster({ size: 1, nodeOptions: { shards: SHARDS }, setup });
    t.after(() => cluster.stop());
    assert.equal(await entities(cluster.leader, { Wallet }).get(Wallet, 'a').charge(1), 99);
  });

  it('has the same state after a reload, or refuses to save it', async (t) => {
    const item = { count: -0, tags: Object.assign(Object.create(null), { a: 1 }), slots: new Array(2) };
    class Cart extends Entity {
      state: Record<string, unknown> = {};
      fill(): void {
        this.state = { items: [item], last: item, index: new Map([[item, item.slots]]) };
      }
      check(): void {
        const { items, last, index } = this.state as {
          items: unknown[];
          last: typeof item;
          index: Map<unknown, unknown>;
        };
        assert.ok(last !== item && items[0] === last && index.get(last) === last.slots);
        assert.deepEqual(last, item);
      }
      keep(at: unknown): void {
        const getter = Object.defineProperty({}, 'total', { get: () => 1, enumerable: true });
        this.state['lost'] = [this.entities.get(Cart, 'b'), getter, { [Symbol('id')]: 1 }, /a/.exec('a')][Number(at)];
      }
    }
    const { cluster, on } = await start(t, 1, { Cart }, { idleMs: 100 });
    const cart = on().get(Cart, 'a');
    await cart.fill();
    await cluster.advance(500);
    await cart.check();
    for (const at of [0, 1, 2, 3, cart]) await assert.rejects(cart.keep(at), { code: 'FUNK_UNSUPPORTED_VALUE' });
  });

  it('saves queued calls together, and drops aborted calls from its mailbox', async (t) => {
    const { cluster, on } = await start(t, 2, { Wallet }, { mailboxMax: 50 });
    const [key] = keysOn(followerOf(cluster));
    const wallet = on().get(Wallet, key);
    const revision = async (): Promise<number> => (await cluster.leader.kv.range({ prefix: 'none' })).revision;
    const before = await revision();
    await Promise.all(Array.from({ length: 50 }, () => wallet.charge(1)));
    assert.ok((await revision()) - before < 10);
    for (const node of cluster.nodes) {
      const controller = new AbortController();
      const polls = Array.from({ length: 49 }, () => on(node).get(Wallet, key, controller).below(0).catch(String));
      await on(node).get(Wallet, key).balance();
      controller.abort();
      for (const error of await Promise.all(polls)) assert.match(String(error), /AbortError/);
      await on(node).get(Wallet, key).balance();
    }
  });

  it('can be called, listed, inspected and deleted from a non-member, even if it cannot activate', async (t) => {
    let isBroken = false;
    class Fragile extends Wallet {
      onActivate(): void {
        if (isBroken && this.state !== 100) throw new Error('cannot migrate');
      }
    }
    const { cluster, on } = await start(t, 1, { Fragile, Wallet }, { idleMs: 100 });
    const web = on(await cluster.add({ role: 'non-member' }));
    const keys = KEYS.slice(0, 50).sort();
    await Promise.all([web.get(Wallet, 'other').charge(1), ...keys.map((key) => web.get(Fragile, key).charge(1))]);
    isBroken = true;
    await cluster.advance(1_100);
    await assert.rejects(web.get(Fragile, 'k0').balance(), /cannot migrate/);
    assert.equal((await web.inspect(Fragile, 'k0'))?.state, 99);
    assert.deepEqual([await web.delete(Fragile, 'k0'), await web.delete('Gone', 'k0')], [true, false]);
    assert.deepEqual([await web.inspect(Fragile, 'k0'), await web.get(Fragile, 'k0').balance()], [undefined, 100]);
    assert.deepEqual(
      (await web.list('Fragile')).map(({ key }) => key),
      keys.slice(1),
    );
    assert.deepEqual(
      (await on().list(Fragile, { after: 'k1', limit: 2 })).map(({ key }) => key),
      ['k10', 'k11'],
    );
    for (const bad of [web.list('a/b'), web.list(Fragile, { limit: 0 }), web.delete(Fragile, '')])
      await assert.rejects(bad, { code: 'FUNK_INVALID_ARGUMENT' });
    const figures = cluster.leader.handle.stats().entities?.[0]?.classes?.at(-1);
    assert.deepEqual([figures?.name, figures?.callDurations.count], ['Wallet', 1]);
  });
});
