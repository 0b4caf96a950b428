/**
 * An order-and-wallet service in two versions, with some deliberately bad entities. Its argument is a
 * {@link ShopSettings} as JSON. It executes the {@link ShopCommands} that its parent sends.
 */
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
import type * as entitiesLibrary from '../../../src/entities.ts';
import type * as library from '../../../src/index.ts';
import { importEntry, openBuild } from '../../compat/build.ts';
import { impatientOptions } from '../support/entity-history.ts';
import { testRandom } from '../support/test-random.ts';

export interface ShopSettings {
  /** The directory of the funknode package. */
  readonly root: string;
  readonly node: library.NodeOptions;
  readonly version: 1 | 2;
  readonly postgres?: string | undefined;
  /** The options for a `pg.Pool` of the application's own, which has no error listener. */
  readonly pool?: object;
  /** How far the wall clock is ahead in all threads of this process. The parent arranges that. */
  readonly skewMs?: number;
}

export interface LoadReport {
  readonly failures: string[];
  readonly paid: number;
  readonly declined: number;
  readonly reminders: string[];
  readonly idleMsMax: number;
  readonly balances: number;
}

const settings = JSON.parse(process.argv[2] ?? '') as ShopSettings;
const build = openBuild(settings.root);
const { FunkNode } = await importEntry<typeof library>(build, '.');
const { Entity, entities } = await importEntry<typeof entitiesLibrary>(build, './entities');
const PATIENT = { timeoutMs: 60_000 };
const WALLETS = Array.from({ length: 20 }, (_, at) => `customer-${at}`);

class Wallet extends Entity {
  state = 0;
  balance(): number {
    return this.state;
  }
  add(amount: number): number {
    this.state += amount;
    return this.state;
  }
  token(): number {
    return this.fencingToken;
  }
}

class Order extends Entity {
  state = { paid: 0, reminders: 0 };
  /** A rerun that saw its own charge would decline an order that it has charged. */
  async pay(customer: string): Promise<boolean> {
    const wallet = this.entities.get(Wallet, customer);
    if ((await wallet.balance()) % 5 === -4) return false;
    await sleep(20);
    await wallet.add(-1);
    await this.entities.get(Wallet, 'shop').add(1);
    this.state.paid += 1;
    return true;
  }
  /** Returns whether it has set an alarm. */
  remind(): boolean {
    return false;
  }
  reminders(): number {
    return this.state.reminders;
  }
}

class NewOrder extends Order {
  override remind(): boolean {
    this.setAlarm(3_000);
    return true;
  }
  onAlarm(): void {
    this.state.reminders += 1;
    console.log(`reminded ${this.key}`);
  }
}

class Trouble extends Entity {
  state = '';
  save(bytes: number): void {
    console.log(`saving ${this.key}`);
    this.state = 'x'.repeat(bytes);
  }
  later(how: string): void {
    this.state = how;
    this.setAlarm(200);
  }
  onAlarm(): Promise<void> {
    return this.cause(this.state);
  }
  async cause(how: string): Promise<void> {
    console.log(`causing ${how}`);
    if (how === 'throw') throw new Error('bad luck');
    if (how === 'forget') void this.entities.get(Trouble, 'other').cause('throw');
    if (how === 'reject') void this.cause('throw');
    if (how === 'timer') setTimeout(() => JSON.parse('bad luck'));
    if (how === 'exit') process.exit(3);
    if (how === 'kill') process.kill(process.pid, 'SIGKILL');
    await sleep(how === 'slow' ? 15_000 : 20);
  }
}

/** Its repeating alarm leaves an error unhandled, in the way that its key names. */
class Webhook extends Entity {
  state = { url: '', ringsLeft: 0 };
  readonly #bound = this.notify.bind(this);
  static {
    const { notify } = Webhook.prototype;
    // This is how a decorator replaces a method.
    Webhook.prototype.decorated = function (this: Webhook): Promise<void> {
      return notify.call(this);
    };
  }
  declare decorated: () => Promise<void>;
  start(state: Webhook['state']): void {
    this.state = state;
    this.setAlarm(0);
  }
  async onAlarm(): Promise<void> {
    if (--this.state.ringsLeft > 0) this.setAlarm(300);
    if (this.key === 'private') void this.#notify();
    if (this.key === 'fetch') void fetch(this.state.url);
    // oxlint-disable-next-line typescript/no-misused-promises
    if (this.key === 'forEach') [1].forEach(async () => await this.#notify());
    if (this.key === 'decorated') void this.decorated();
    if (this.key === 'bound') void this.#bound();
    if (this.key === 'string') void Promise.reject('webhook failed');
    if (this.key === 'inTurn') for (const one of [sleep(50), this.#notify()]) await one.catch(() => undefined);
  }
  notify(): Promise<void> {
    return this.#notify();
  }
  async #notify(): Promise<void> {
    await sleep(5);
    throw new Error('webhook failed');
  }
}

const classes = { Wallet, Trouble, Webhook, Order: settings.version === 1 ? Order : NewOrder };
const node = new FunkNode(settings.node);
const createPool = (): entitiesLibrary.PostgresPool =>
  new (createRequire(import.meta.url)('pg').Pool)({ connectionString: settings.postgres, ...settings.pool });
const app = entities(node, classes, {
  ...(settings.postgres !== undefined && { postgres: settings.pool ? createPool() : settings.postgres }),
  onError: (error, operation) => console.log(`onError: ${operation}: ${error}`),
});
const report = { failures: [] as string[], paid: 0, declined: 0, reminders: [] as string[], idleMsMax: 0 };
let loops: Promise<unknown> | undefined;
let isLoading = false;
let orders = 0;
let sent = 0;

async function placeOrder(): Promise<void> {
  const number = orders++;
  const customer = WALLETS[number % WALLETS.length] as string;
  // Some orders share their wallet's key, and therefore its shard.
  const key = number % 3 === 0 ? customer : `order-${number}`;
  const order = app.get(classes.Order, key);
  const isPaid = await order.pay(customer);
  report[isPaid ? 'paid' : 'declined'] += 1;
  if (!isPaid) await app.get(Wallet, customer).add(1);
  if (key !== customer && number % 4 === 0 && (await order.remind())) report.reminders.push(key);
}

async function callIdle(): Promise<void> {
  const start = performance.now();
  await app.get(Wallet, `idle-${Math.floor(start) % 500}`).add(1);
  report.idleMsMax = Math.max(report.idleMsMax, performance.now() - start);
}

/** Sends calls without awaiting each other. */
async function checkOrder(): Promise<void> {
  const calls: Promise<unknown>[] = [];
  for (let step = 0; step < 50; step++, await sleep(10)) {
    const key = `sequence-${sent % 3}`;
    const expected = Math.floor(sent++ / 3) + 1;
    const compare = (found: unknown): unknown =>
      found === expected || report.failures.push(`${key}: ${expected} gave ${found}`);
    calls.push(app.get(Wallet, key).add(1).then(compare, compare));
  }
  await Promise.all(calls);
}

async function repeat(step: () => Promise<void>): Promise<void> {
  for (; isLoading; await sleep(20)) await step().catch((error) => report.failures.push(String(error)));
}

const commands = {
  async ready(): Promise<void> {
    await node.start();
    await node.ready({ timeoutMs: 90_000 });
  },
  call: (name: string, key: string, method: string, argument?: unknown, timeoutMs = 60_000): Promise<unknown> =>
    Reflect.get(app.get(Reflect.get(classes, name), key, { timeoutMs }), method)(argument),
  status: (): { state: string; owners: string; voters: number } => ({
    state: node.state,
    owners:
      node
        .view()
        .shardMap?.owners.map((owner) => owner.node)
        .join() ?? '',
    voters: node.members.filter(({ raft, status }) => raft === 'Voter' && status === 'alive').length,
  }),
  keysOn: (id: string): string[] =>
    Array.from({ length: 90 }, (_, at) => `k${at}`).filter((key) => node.ownerOf(key) === id),
  list: (name: string): Promise<unknown> => app.list(name),
  /** Adds 1 to each of `count` wallets, with the default timeout, and resolves with the sum of their balances. */
  async addToAll(count: number): Promise<number> {
    let next = 0;
    let sum = 0;
    const addInTurn = async (): Promise<void> => {
      while (next < count) {
        const balance = await app.get(Wallet, `many-${next++}`).add(1);
        sum += balance;
      }
    };
    await Promise.all(Array.from({ length: 200 }, addInTurn));
    return sum;
  },
  /** Places orders, of which half are aborted or get a short timeout. Resolves with the outcomes by name. */
  async orderImpatiently(count: number): Promise<Record<string, number>> {
    const random = testRandom(`orders of ${node.id}`);
    const outcomes = {} as Record<string, number>;
    const orderInTurn = async (): Promise<void> => {
      while (orders < count) {
        const options = impatientOptions(() => random.next(), 60);
        const order = app.get(classes.Order, `${node.id}-${orders}`, options);
        const outcome = await order.pay(WALLETS[orders++ % WALLETS.length] as string).then(
          (isPaid) => (isPaid ? 'paid' : 'declined'),
          (error) => (/timed out/.test(error) ? 'timedOut' : options.signal?.aborted ? 'aborted' : `${error}`),
        );
        outcomes[outcome] = (outcomes[outcome] ?? 0) + 1;
        if (outcome !== 'declined') continue;
        await app.get(Wallet, WALLETS[orders % WALLETS.length] as string, PATIENT).add(-1);
        await app.get(Wallet, 'fees', PATIENT).add(1);
      }
    };
    await Promise.all(Array.from({ length: 8 }, orderInTurn));
    return outcomes;
  },
  /** Resolves with what the customers have spent, and with what the shop and the fees have received. */
  async totals(): Promise<[spent: number, received: number]> {
    const sum = async (keys: string[]): Promise<number> =>
      (await Promise.all(keys.map((key) => app.get(Wallet, key, PATIENT).balance()))).reduce((all, one) => all + one);
    return [-(await sum(WALLETS)), await sum(['shop', 'fees'])];
  },
  startLoad(): void {
    isLoading = true;
    loops = Promise.all([...new Array(8).fill(placeOrder), callIdle, callIdle, checkOrder].map(repeat));
  },
  async stopLoad(): Promise<LoadReport> {
    isLoading = false;
    await loops;
    const balances = await Promise.all(WALLETS.map((key) => app.get(Wallet, key).balance()));
    return { ...report, balances: balances.reduce((sum, one) => sum + one) };
  },
};

export type ShopCommands = typeof commands;

type Message = [id: number, name: keyof ShopCommands, ...args: unknown[]];

async function execute([id, name, ...args]: Message): Promise<void> {
  try {
    process.send?.({ id, value: await Reflect.apply(commands[name], undefined, args) });
  } catch (error) {
    process.send?.({ id, error: `${Reflect.get(error as Error, 'code')}: ${error}` });
  }
}

process.on('message', (message: Message) => void execute(message));
process.on('disconnect', () => process.exit(1));
process.on('SIGTERM', () => void node.stop().then(() => process.exit(0)));
