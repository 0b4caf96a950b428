/** A method that has started runs to its end, whatever its caller and the clocks do. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { type CallOptions, Entity } from '../../../src/entities.ts';
import type { FunkNode } from '../../../src/index.ts';
import { budget } from '../../budget.ts';
import { checkHistory, type Entry, impatientOptions, type Operation } from '../../e2e/support/entity-history.ts';
import { testRandom } from '../../e2e/support/test-random.ts';
import { type EntityCluster, startEntities } from '../entity-cluster.ts';
import { gate } from '../gate.ts';

const SEEDS = budget({ quick: 2, full: 40, long: 400 });
const KEYS = Array.from({ length: 100 }, (_, at) => `k${at}`);

class Wallet extends Entity {
  state = 0;
  add(amount: number, _note?: unknown): number {
    if (amount > 100) throw new RangeError('the amount is too large');
    this.state += amount;
    return this.state;
  }
  above(amount: number): number {
    this.waitFor(this.state > amount, { continueOnTimeout: true });
    return this.state;
  }
}

/** Starts a bank whose transfers from `ann` to `bob` stop halfway, until the test resumes them. */
async function startBank(t: TestContext) {
  const halfway = gate();
  const resumed = gate();
  class Transfer extends Entity {
    state = 0;
    async run(amount: number): Promise<void> {
      await this.entities.get(Wallet, 'ann').add(-amount);
      halfway.open();
      await resumed.opened;
      await this.entities.get(Wallet, 'bob').add(amount);
      this.state += 1;
    }
    async credit(amount: number): Promise<void> {
      await this.entities.get(Wallet, 'bob').add(amount);
    }
    async delegate(key: string): Promise<string> {
      const other = this.entities.get(Transfer, key, { timeoutMs: 500 });
      return await other.run(30).then(String, (error) => error.code);
    }
    async whenApproved(amount: number): Promise<void> {
      await this.entities.get(Wallet, 'ann').add(-amount);
      halfway.open();
      this.waitFor(false, { continueOnTimeout: true });
      await this.credit(amount);
    }
    poll(): Promise<number> {
      return this.entities.get(Wallet, 'ann').above(0);
    }
  }
  const site = await startEntities(t, { Wallet, Transfer });
  const { cluster, on } = site;
  const [caller, owner] = cluster.nodes as [FunkNode, FunkNode];
  const [key = '', otherKey = ''] = KEYS.filter((one) => cluster.ownerOf(one) === owner);
  return {
    ...site,
    caller,
    owner,
    otherKey,
    halfway: halfway.opened,
    transfer: (options: CallOptions = {}, at = key) => on(caller).get(Transfer, at, options),
    /** Makes a later call from the same caller to each wallet. */
    touch: () => Promise.all(['ann', 'bob'].map((name) => on(caller).get(Wallet, name).add(1))),
    /** Resumes the transfers, and resolves with the balances after they have had time to end. */
    finish: async (ms = 500): Promise<number[]> => {
      resumed.open();
      await cluster.advance(ms);
      return await Promise.all(['ann', 'bob'].map((name) => on(cluster.nodes[2]).get(Wallet, name).add(0)));
    },
  };
}

type Bank = Awaited<ReturnType<typeof startBank>>;

async function abortHalfway(bank: Bank, method: 'run' | 'whenApproved' = 'run', amount = 30): Promise<void> {
  const controller = new AbortController();
  const call = bank.transfer(controller)[method](amount);
  await bank.halfway;
  await bank.cluster.advance(10);
  controller.abort();
  await assert.rejects(call, { name: 'AbortError' });
}

describe('a method that has started', () => {
  it('makes its nested calls after its caller has aborted it and made later calls', async (t) => {
    const bank = await startBank(t);
    await abortHalfway(bank);
    await bank.transfer({}, bank.otherKey).credit(30);
    await bank.touch();
    assert.deepEqual([await bank.finish(), bank.errors], [[-29, 61], []]);
  });

  it('makes its nested calls after its deadline, although the clock of its caller is 59 s behind', async (t) => {
    const bank = await startBank(t);
    bank.skew(bank.caller, -59_000);
    const call = assert.rejects(bank.transfer({ timeoutMs: 500 }).run(30), { code: 'FUNK_OUTCOME_UNKNOWN' });
    await Promise.all([call, bank.cluster.advance(8_000)]);
    await bank.touch();
    assert.deepEqual([await bank.finish(), bank.errors], [[-29, 31], []]);
  });

  it('finishes on the next owner if its caller has given up and its owner dies', async (t) => {
    const bank = await startBank(t);
    bank.skew(bank.caller, -59_000);
    const call = assert.rejects(bank.transfer({ timeoutMs: 500 }).run(30), { code: 'FUNK_OUTCOME_UNKNOWN' });
    await Promise.all([call, bank.cluster.advance(2_000)]);
    await bank.touch();
    await bank.cluster.kill(bank.owner);
    assert.deepEqual(await bank.finish(3_000), [-29, 31]);
  });

  it('finishes after the method that called it has timed out and returned', async (t) => {
    const bank = await startBank(t);
    const [code] = await Promise.all([bank.transfer().delegate(bank.otherKey), bank.cluster.advance(1_000)]);
    await bank.touch();
    assert.deepEqual([code, await bank.finish(), bank.errors], ['FUNK_OUTCOME_UNKNOWN', [-29, 31], []]);
  });

  it('is not dropped from waitFor once a nested call has changed something', async (t) => {
    const bank = await startBank(t);
    await abortHalfway(bank, 'whenApproved');
    assert.deepEqual([await bank.finish(10_000), bank.errors], [[-30, 30], []]);
  });

  it('ends a nested long poll before the deadline of its own caller', async (t) => {
    const bank = await startBank(t);
    const [balance] = await Promise.all([bank.transfer({ timeoutMs: 3_000 }).poll(), bank.cluster.advance(3_000)]);
    assert.equal(balance, 0);
  });

  for (const how of ['has aborted it', 'has exited'])
    it(`reports its error once if its caller ${how}`, async (t) => {
      const bank = await startBank(t);
      if (how === 'has aborted it') await abortHalfway(bank, 'run', 500);
      else {
        const call = assert.rejects(bank.transfer().run(500), { code: 'FUNK_OUTCOME_UNKNOWN' });
        await bank.halfway;
        await Promise.all([call, bank.cluster.kill(bank.caller)]);
      }
      assert.deepEqual(await bank.finish(3_000), [-500, 0]);
      assert.equal(bank.errors.length, 1);
      assert.match(bank.errors.join(), /run of Transfer\/.*RangeError: the amount is too large/);
    });

  it('is reported by its caller if no owner can finish it', async (t) => {
    const bank = await startBank(t);
    await abortHalfway(bank);
    await bank.cluster.partition(bank.caller);
    await bank.cluster.advance(22_000);
    assert.match(bank.errors.join('\n'), /the call to run of Transfer\/.*may be incomplete/);
  });

  it('is reported by its caller if it may have started on an owner that was cut off', async (t) => {
    const bank = await startBank(t);
    const controller = new AbortController();
    await bank.transfer().credit(1);
    const call = assert.rejects(bank.transfer(controller).run(30), { name: 'AbortError' });
    // The request is on its way, and no reply comes back.
    const cutOff = bank.cluster.partition(bank.owner);
    controller.abort();
    await Promise.all([call, cutOff]);
    await bank.finish(3_000);
    assert.match(bank.errors.join('\n'), /the call to run of Transfer\/.*may be incomplete/);
  });

  it('makes the nested calls of an alarm after the clock has been set back', async (t) => {
    class Subscription extends Entity {
      renew(): void {
        this.setAlarm(0);
      }
      async onAlarm(): Promise<void> {
        await this.entities.get(Wallet, 'bob').add(1);
        if (this.key === 'destroyed') this.destroy();
      }
    }
    const { cluster, on, skew, errors } = await startEntities(t, { Wallet, Subscription }, { size: 1, idleMs: 100 });
    const app = on(cluster.leader);
    for (const ms of [50_000, 0]) {
      skew(cluster.leader, ms);
      for (const key of ['kept', 'destroyed']) await app.get(Subscription, key).renew();
      await cluster.advance(500);
    }
    assert.deepEqual([await app.get(Wallet, 'bob').add(0), errors], [4, []]);
  });

  it("makes the nested calls of a failing alarm once for two minutes, although the callee's clock is ahead", async (t) => {
    let isFailing = true;
    class Subscription extends Entity {
      renew(): void {
        this.setAlarm(0);
      }
      async onAlarm(): Promise<void> {
        await this.entities.get(Wallet, 'bob').add(1);
        if (isFailing) throw new Error('not yet');
      }
    }
    const { cluster, on, skew, awayFrom } = await startEntities(t, { Wallet, Subscription }, { size: 2 });
    const owner = awayFrom('bob');
    const key = KEYS.find((one) => cluster.ownerOf(one) === owner) ?? '';
    skew(cluster.ownerOf('bob'), 59_000);
    await on(owner).get(Subscription, key).renew();
    await cluster.advance(100_000);
    isFailing = false;
    // The next owner retries at once.
    skew(owner, 59_000);
    await cluster.advance(15_000);
    assert.deepEqual([await on(owner).get(Wallet, 'bob').add(0), await on(owner).failingAlarms()], [1, []]);
  });
});

/** Transfers money between ledgers, directly, in parallel, through a second order, or from an alarm. */
async function runShop(t: TestContext, seed: number, hasFailovers: boolean): Promise<void> {
  const random = testRandom(`started-methods ${seed}`);
  const pick = (count: number): number => Math.floor(random.next() * count);
  const history: Operation[] = [];
  class Ledger extends Entity {
    state: Entry[] = [];
    append(id: string): void {
      this.state.push([id, this.fencingToken, 0]);
    }
  }
  class Order extends Entity {
    state: [id: string, from: string][] = [];
    async pay(id: string, from: string, depth: number): Promise<void> {
      for (const key of [from, 'shop']) history.push({ kind: 'started', key, id, start: 0, end: 0 });
      const debit = this.entities.get(Ledger, from).append(id);
      if (depth % 2 === 0) await debit;
      await Promise.all([debit, this.credit(id, depth)]);
    }
    async credit(id: string, depth: number): Promise<void> {
      await site.sleep(pick(30));
      if (depth === 0) await this.entities.get(Ledger, 'shop').append(id);
      else await this.entities.get(Order, `${id}/${depth}`).credit(id, depth - 1);
    }
    payLater(id: string, from: string): void {
      this.state.push([id, from]);
      this.setAlarm(new Date(0));
    }
    async onAlarm(): Promise<void> {
      for (const [id, from] of this.state.splice(0)) await this.pay(id, from, 0);
    }
  }
  const site: EntityCluster = await startEntities(t, { Ledger, Order });
  const { cluster, on, sleep, errors } = site;
  const web = await cluster.add({ role: 'non-member' });
  const customers = KEYS.slice(0, 5);
  let orders = 0;
  let givenUp = 0;
  const placeOrders = async (caller: FunkNode): Promise<void> => {
    for (let step = 0; step < 12; step++) {
      const id = `order-${orders++}`;
      const from = customers[pick(customers.length)] as string;
      const options = impatientOptions(
        () => random.next(),
        60,
        (abort, ms) => sleep(ms).then(abort),
      );
      const order = (key: string) => on(caller).get(Order, key, options);
      const isLater = !hasFailovers && pick(5) === 0;
      await (isLater ? order(from).payLater(id, from) : order(id).pay(id, from, pick(4))).catch((error) => {
        if (options.signal?.aborted !== true && options.timeoutMs === undefined) throw error;
        givenUp += 1;
      });
    }
  };
  const disturb = async (): Promise<void> => {
    for (let step = 0; step < 8; step++, await sleep(50))
      for (const node of cluster.nodes) site.skew(node, pick(2) * 50_000);
  };
  const failOver = async (): Promise<void> => {
    await sleep(50 + pick(200));
    await cluster.kill(cluster.nodes[1 + pick(2)] as FunkNode);
  };
  await on(web).get(Ledger, 'shop').append('opening');
  const callers = [web, web, web, cluster.nodes[0], cluster.nodes[0]] as FunkNode[];
  await Promise.all([...callers.map(placeOrders), disturb(), hasFailovers ? failOver() : cluster.advance(1_000)]);
  await cluster.advance(12_000);
  const ledgers = new Map<string, Entry[]>();
  for (const key of ['shop', ...customers])
    ledgers.set(key, ((await on(cluster.nodes[0]).inspect(Ledger, key))?.state ?? []) as Entry[]);
  assert.deepEqual(checkHistory(history, ledgers, new Map()), []);
  assert.equal(customers.flatMap((key) => ledgers.get(key)).length, Number(ledgers.get('shop')?.length) - 1);
  assert.ok(givenUp > 5 && history.length > 60, `${givenUp} calls were given up, and ${history.length / 2} started`);
  // A node that is killed in a test cluster still reports the methods that it was running.
  if (!hasFailovers) assert.deepEqual(errors, []);
}

describe('orders that are aborted or time out while the clocks jump by 50 s', () => {
  for (let seed = 0; seed < SEEDS; seed++)
    it(`lose no money${seed % 2 === 1 ? ' when an owner dies' : ''} (seed ${seed})`, (t) =>
      runShop(t, seed, seed % 2 === 1));
});
