/** What becomes of a call that its caller has given up: its outcome, its long poll, its ID and its failure. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { type CallOptions, Entity } from '../../../src/entities.ts';
import { ClusterStore } from '../../../src/entities/store/cluster-store.ts';
import { readMeta } from '../../../src/entities/store/stored-entity.ts';
import type { FunkNode } from '../../../src/index.ts';
import { type EntityCluster, startEntities } from '../entity-cluster.ts';
import { gate } from '../gate.ts';

const KEYS = Array.from({ length: 200 }, (_, at) => `k${at}`);
const codeOf = (call: Promise<unknown>): Promise<unknown> =>
  call.then(
    () => 'ok',
    (error) => (typeof error.code === 'string' ? error.code : error.name),
  );

class Wallet extends Entity {
  state = 0;
  add(amount: number, _note?: unknown): number {
    this.state += amount;
    return this.state;
  }
  above(amount: number): void {
    this.waitFor(this.state > amount);
  }
}

class Queue extends Entity {
  state: string[] = [];
  put(item: string): void {
    this.state.push(item);
  }
  all(): string[] {
    return this.state;
  }
  async take(via: 'nothing' | 'a read' | 'an indirect read'): Promise<string | undefined> {
    if (via === 'a read') await this.read();
    if (via === 'an indirect read') await this.entities.get(Queue, 'other').read();
    this.waitFor(this.state.length > 0);
    return this.state.shift();
  }
  async read(): Promise<void> {
    await this.entities.get(Wallet, 'settings').add(0);
  }
}

class CountedQueue extends Queue {
  async onActivate(): Promise<void> {
    await this.entities.get(Wallet, 'activations').add(1);
  }
}

/** Starts a bank whose transfers from `ann` to `bob` stop halfway, until the test resumes them. */
async function startBank(t: TestContext) {
  const halfway = gate();
  const resumed = gate();
  const returned = gate();
  class Transfer extends Entity {
    state = 0;
    async run(): Promise<void> {
      await this.entities.get(Wallet, 'ann').add(-30);
      await this.alone();
      await this.entities.get(Wallet, 'bob').add(30);
    }
    async alone(): Promise<void> {
      halfway.open();
      await resumed.opened;
      this.state += 1;
    }
    async whenApproved(): Promise<void> {
      await this.entities.get(Wallet, 'ann').add(-30);
      halfway.open();
      this.waitFor(false, { continueOnTimeout: true });
      await this.entities.get(Wallet, 'bob').add(30);
    }
    async delegate(key: string): Promise<void> {
      await codeOf(this.entities.get(Transfer, key, { timeoutMs: 500 }).run());
      await returned.opened;
      this.state += 1;
    }
    async relay(key: string, next: string): Promise<void> {
      await site.sleep(9_000);
      const other = this.entities.get(Transfer, key, { timeoutMs: 60_000 });
      await (next === '' ? other.run() : other.relay(next, ''));
    }
    async hedge(loser: 'waits' | 'runs'): Promise<void> {
      const controller = new AbortController();
      const slow =
        loser === 'waits'
          ? this.entities.get(Wallet, 'idle', controller).above(5)
          : this.entities.get(Transfer, `slow ${this.state}`, controller).nap();
      await this.entities.get(Wallet, 'settings').add(0);
      controller.abort();
      await codeOf(slow);
      this.state += 1;
    }
    nap(): Promise<void> {
      return site.sleep(50);
    }
  }
  class Billing extends Entity {
    state = { rings: 0, lastRing: 0, transferKey: '' };
    start(transferKey: string, lastRing: number): void {
      this.state = { rings: 0, lastRing, transferKey };
      this.setAlarm(0);
    }
    async onAlarm(): Promise<void> {
      const { rings, lastRing, transferKey } = this.state;
      if (rings > 0) await this.entities.get(Wallet, 'bob').add(1, rings);
      else {
        await codeOf(this.entities.get(Transfer, transferKey, { timeoutMs: 500 }).run());
        await returned.opened;
      }
      if (this.state.rings++ < lastRing) this.setAlarm(rings === 0 ? 500 : 0);
    }
  }
  const classes = { Wallet, Queue, CountedQueue, Transfer, Billing };
  const site: EntityCluster = await startEntities(t, classes);
  const { cluster, on } = site;
  const [caller, owner, third] = cluster.nodes as [FunkNode, FunkNode, FunkNode];
  const keysOn = (node: FunkNode): string[] => KEYS.filter((one) => cluster.ownerOf(one) === node);
  const key = keysOn(owner)[0] ?? '';
  const thirdKeys = keysOn(third);
  const { read } = ClusterStore.prototype;
  return {
    ...site,
    caller,
    owner,
    third,
    key,
    thirdKeys: thirdKeys as [string, string, string],
    halfway: halfway.opened,
    letReturn: returned.open,
    transfer: (options: CallOptions = {}, from = caller) => on(from).get(Transfer, key, options),
    billing: () => on(caller).get(Billing, key),
    /** Makes a later call from the same caller, which raises its floor at the payee. */
    touch: () => on(caller).get(Wallet, 'bob').add(1),
    /** Makes loading the transfer fail, after `delay`. Returns a function that ends the fault. */
    failLoads: (delay?: Promise<void>): (() => void) => {
      const { mock } = t.mock.method(ClusterStore.prototype, 'read', async function (this: ClusterStore, id: string) {
        if (id !== `Transfer/${key}`) return await read.call(this, id);
        await delay;
        throw new Error('the store is down');
      });
      return () => mock.restore();
    },
    countReceipts: async (entity: string): Promise<number> => {
      const row = await new ClusterStore(third.kv, 'entities').read(entity);
      return (row && readMeta(row))?.receipts.flatMap((one) => one[3]).length ?? Number.NaN;
    },
    /** Resumes the transfers, and resolves with the balances after they have had time to end. */
    finish: async (): Promise<number[]> => {
      resumed.open();
      await cluster.advance(2_000);
      return await Promise.all(['ann', 'bob'].map((name) => on(third).get(Wallet, name).add(0)));
    },
  };
}

describe('a call that times out between two owners', () => {
  it('has an unknown outcome if its method has started', async (t) => {
    const bank = await startBank(t);
    const code = codeOf(bank.transfer({ timeoutMs: 3_000 }).whenApproved());
    await bank.halfway;
    await bank.cluster.advance(100);
    const repair = bank.failLoads();
    await bank.owner.stop();
    await bank.cluster.advance(3_000);
    repair();
    assert.deepEqual([await code, await bank.finish()], ['FUNK_OUTCOME_UNKNOWN', [-30, 30]]);
  });
});

describe('an aborted long poll takes nothing', () => {
  const cases = [
    ['after a graceful move', Queue, 'a read'],
    ['after a failover', Queue, 'a read'],
    ['after a read through another entity', Queue, 'an indirect read'],
    ['after a nested call in onActivate', CountedQueue, 'nothing'],
  ] as const;
  for (const [when, Class, via] of cases)
    it(when, async (t) => {
      const { cluster, on, caller, owner, key, errors } = await startBank(t);
      const queue = on(caller).get(Class, key);
      const controller = new AbortController();
      const code = codeOf(on(caller).get(Class, key, { signal: controller.signal, timeoutMs: 60_000 }).take(via));
      await cluster.advance(200);
      if (when === 'after a graceful move') await owner.stop();
      if (when === 'after a failover') await cluster.kill(owner);
      await cluster.advance(2_000);
      controller.abort();
      await cluster.advance(100);
      await queue.put('item');
      assert.deepEqual([await code, await queue.all(), errors], ['AbortError', ['item'], []]);
    });
});

describe('the ID of a call', () => {
  for (const loser of ['waits', 'runs'] as const)
    it(`is reused soon after its method has aborted a call that ${loser}`, async (t) => {
      const bank = await startBank(t);
      for (let count = 0; count < 30; count++) await bank.transfer().hedge(loser);
      await bank.cluster.advance(200);
      await bank.transfer().hedge(loser);
      assert.equal(await bank.countReceipts(`Transfer/${bank.key}`), 1);
    });

  it('stays valid for a nested call that was given up before a failover', async (t) => {
    const bank = await startBank(t);
    const call = bank.transfer().delegate(bank.thirdKeys[0]);
    await bank.cluster.advance(800);
    await bank.cluster.kill(bank.owner);
    bank.letReturn();
    await call;
    await bank.touch();
    assert.deepEqual(await bank.finish(), [-30, 31]);
  });

  it('stays valid for methods that outlive their callers, three levels deep', async (t) => {
    const bank = await startBank(t);
    const [first, second] = bank.thirdKeys;
    const code = codeOf(bank.transfer({ timeoutMs: 500 }).relay(first, second));
    await bank.cluster.advance(25_000);
    await bank.touch();
    assert.deepEqual([await code, await bank.finish()], ['FUNK_OUTCOME_UNKNOWN', [-30, 31]]);
  });
});

describe('the ID of an alarm stays valid for a nested call that was given up', () => {
  for (const when of ['on the same owner', 'after a graceful move', 'after a failover'])
    it(when, async (t) => {
      const bank = await startBank(t);
      if (when !== 'after a failover') bank.letReturn();
      await bank.billing().start(bank.thirdKeys[0], 1);
      await bank.cluster.advance(700);
      if (when === 'after a graceful move') await bank.owner.stop();
      if (when === 'after a failover') {
        await bank.cluster.kill(bank.owner);
        await bank.cluster.restart(bank.owner);
      }
      bank.letReturn();
      await bank.cluster.advance(4_000);
      assert.equal(await bank.on(bank.third).get(Wallet, 'bob').add(0), 1);
      assert.deepEqual(await bank.finish(), [-30, 31]);
    });

  it('while the receipts of later alarms replace each other', async (t) => {
    const bank = await startBank(t);
    bank.letReturn();
    await bank.billing().start(bank.thirdKeys[0], 230);
    await bank.on(bank.third).get(Wallet, 'bob').above(229);
    assert.ok((await bank.countReceipts('Wallet/bob')) <= 200);
    assert.deepEqual([await bank.finish(), bank.errors], [[-30, 260], []]);
  });
});

describe('a method whose caller has stopped', () => {
  it('finishes its waitFor before a graceful move', async (t) => {
    const bank = await startBank(t);
    const code = codeOf(bank.transfer({ timeoutMs: 60_000 }).whenApproved());
    await bank.halfway;
    await bank.cluster.advance(100);
    await bank.caller.stop();
    await bank.cluster.restart(bank.caller);
    await bank.owner.stop();
    assert.deepEqual([await code, await bank.finish(), bank.errors], ['FUNK_OUTCOME_UNKNOWN', [-30, 30], []]);
  });

  it('is reported if its save fails', async (t) => {
    const bank = await startBank(t);
    const controller = new AbortController();
    const code = codeOf(bank.transfer(controller).alone());
    await bank.halfway;
    controller.abort();
    await bank.caller.stop();
    await bank.cluster.advance(200);
    bank.interceptSave(() => Promise.reject(new Error('the disk has failed')));
    await Promise.all([code, bank.finish()]);
    assert.match(bank.errors.join('\n'), /the call to alone of Transfer\/.*the disk has failed/);
  });

  /** Aborts a transfer halfway and kills its owner. The next owner's load fails when `loaded` opens. */
  async function abortAndFailOver(t: TestContext) {
    const bank = await startBank(t);
    const web = await bank.cluster.add({ role: 'non-member' });
    const controller = new AbortController();
    const loaded = gate();
    const code = codeOf(bank.transfer(controller, web).run());
    await bank.halfway;
    await bank.cluster.advance(20);
    controller.abort();
    bank.failLoads(loaded.opened);
    await bank.cluster.kill(bank.owner);
    await bank.cluster.advance(2_000);
    return { bank, web, loaded, code };
  }

  it('is reported if the next owner cannot load the entity', async (t) => {
    const { bank, web, loaded, code } = await abortAndFailOver(t);
    await bank.on(web).close();
    await bank.cluster.advance(100);
    loaded.open();
    await Promise.all([code, bank.cluster.advance(100)]);
    assert.match(bank.errors.join('\n'), /the call to run of Transfer\/.*the store is down/);
  });

  it('is reported by that caller if the owner has just asked for a retry', async (t) => {
    const { bank, web, loaded, code } = await abortAndFailOver(t);
    loaded.open();
    await Promise.all([code, bank.on(web).close()]);
    assert.deepEqual(await bank.finish(), [-30, 0]);
    assert.match(bank.errors.join('\n'), /the call to run of Transfer\/.*may be incomplete.*have been closed/);
  });
});

describe('a caller that has only asked an owner for its classes', () => {
  it('reports an aborted call if that owner is lost', async (t) => {
    const bank = await startBank(t);
    const controller = new AbortController();
    await bank.on(bank.caller).whenAvailable(Wallet);
    const code = codeOf(bank.transfer(controller).alone());
    await bank.halfway;
    controller.abort();
    await bank.cluster.kill(bank.owner);
    await Promise.all([code, bank.cluster.advance(2_000)]);
    assert.match(bank.errors.join('\n'), /the call was given up and its owner was lost/);
  });
});
