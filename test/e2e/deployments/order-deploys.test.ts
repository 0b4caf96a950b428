/**
 * Deploys `examples/orders` behind haproxy, and compares what the back office received with the customers' own ledger.
 * `FUNKNODE_PACKAGE` selects another build of funknode.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { inspect } from 'node:util';
import { budget } from '../../budget.ts';
import { skipWithout } from '../../peers/peer.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { until } from '../../support/until.ts';
import { ROOT } from '../../tools/source-tree.ts';
import { OrderService, REPORT_PERIOD_MS } from './support/order-service.ts';
import { HOSTS } from '../support/shop-processes.ts';

const DEPLOYS = budget({ full: 3, long: 10 });
const CUSTOMERS = 4;
const WARM_UP_MS = 12_000;
/** Jobs take this long, so that most stops interrupt one. */
const RECEIPT_MS = 200;
const REPORT_MS = 2_000;
/** The jobs that are running when all processes stop outlast the drain, but not `stopTimeoutMs`. */
const LAST_JOB_MS = 6_000;
/** A singleton that is not handed over pauses for its lease of 10 s. */
const STOCK_GAP_MS_MAX = 8_000;

/** Customers who each fill a cart and check out, again and again, and who never retry a request. */
class Customers {
  /** The acknowledged orders, as `CART CENTS`. */
  readonly orders: string[] = [];
  readonly failures: string[] = [];
  readonly #service: OrderService;
  readonly #running: Promise<unknown>;
  #isStopped = false;
  #carts = 0;

  constructor(service: OrderService) {
    this.#service = service;
    this.#running = Promise.all(Array.from({ length: CUSTOMERS }, () => this.#shop()));
  }

  async order(): Promise<void> {
    const count = ++this.#carts;
    const cart = `cart-${count}`;
    for (const cents of [count, 100]) await this.#service.post(`/carts/${cart}/items`, { cents });
    await this.#service.post(`/carts/${cart}/checkout`);
    this.orders.push(`${cart} ${count + 100}`);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  async #shop(): Promise<void> {
    while (!this.#isStopped) {
      await this.order().catch((error: unknown) => this.failures.push(`${new Date().toISOString()} ${inspect(error)}`));
      await sleep(200);
    }
  }
}

async function deploy(service: OrderService, number: number): Promise<void> {
  for (const id of HOSTS) {
    await service.stop(id);
    if (number === DEPLOYS && id === 'n3') {
      service.handlers.connect = () => Promise.reject(new Error('closed for maintenance'));
      await service.launch(id);
      assert.equal(await service.process(id).exitCode(60_000), 1);
      assert.match(service.process(id).err, /closed for maintenance/);
    }
    service.handlers.connect = () => sleep(number === 1 && id === 'n2' ? WARM_UP_MS : 0);
    await service.launch(id);
    await service.settled();
  }
}

/** Once the queue is empty, no receipt can be sent again. */
async function checkReceipts(service: OrderService, { orders }: Customers): Promise<void> {
  const sent = (): string[] => service.calls.receipt.map(({ body }) => `${body['cart']} ${body['cents']}`);
  await until(
    'every order has a receipt',
    () => new Set(sent()).size >= orders.length || String(sent().length),
    60_000,
  );
  await until('the queue is empty', async () => {
    const { queues } = JSON.parse(await service.ctl('queues list shop --json')) as { queues: Record<string, number>[] };
    return queues.every(({ waiting, active, failed }) => [waiting, active, failed].every((count) => count === 0));
  });
  assert.deepEqual(sent().sort(), orders.toSorted());
  assert.equal(new Set(service.calls.receipt.map(({ body }) => body['number'])).size, orders.length);
  assert.deepEqual(
    service.calls.receipt.filter(({ hasResponded }) => !hasResponded),
    [],
  );
}

function reportTimes({ calls }: OrderService): number[] {
  return calls.report.map(({ body }) => Date.parse(String(body['at'])));
}

async function checkRollingDeploys(t: TestContext, service: OrderService, customers: Customers): Promise<void> {
  await until(() => service.calls.report.length > 0 && service.calls.stock.length > 0);
  for (let number = 1; number <= DEPLOYS; number++) await deploy(service, number);
  const endedAt = Date.now();
  await customers.stop();
  assert.deepEqual(customers.failures.slice(0, 10), []);
  assert.ok(customers.orders.length > 10 * DEPLOYS);
  await checkReceipts(service, customers);

  await until(() => reportTimes(service).some((at) => at > endedAt));
  const times = reportTimes(service);
  const irregular = times.filter((at, index) => index > 0 && at - REPORT_PERIOD_MS !== times[index - 1]);
  assert.deepEqual(
    irregular.map((at) => `the report of ${new Date(at).toISOString()} is repeated, or follows a lost one`),
    [],
  );

  const { stock } = service.calls;
  const tokens = stock.map(({ body }) => Number(body['token']));
  assert.deepEqual(
    tokens,
    tokens.toSorted((a, b) => a - b),
  );
  const gapMs = Math.max(...stock.map(({ receivedAt }, at) => (stock[at + 1]?.receivedAt ?? Date.now()) - receivedAt));
  t.diagnostic(`${customers.orders.length} orders, ${times.length} reports, longest singleton pause ${gapMs} ms`);
  assert.ok(new Set(tokens).size > DEPLOYS && gapMs < STOCK_GAP_MS_MAX, `the singleton paused for ${gapMs} ms`);
}

/** One process is sending a receipt and one is sending a report, so at least one is idle and could take the quorum. */
async function checkFullStop(service: OrderService, customers: Customers): Promise<void> {
  const stopRequested = new AbortController();
  const finished = once(stopRequested.signal, 'abort').then(() => sleep(LAST_JOB_MS));
  const reports = service.calls.report.length;
  service.handlers.receipt = () => finished;
  service.handlers.report = () => finished;
  await customers.order();
  await until(() => service.calls.receipt.length === customers.orders.length && service.calls.report.length > reports);
  stopRequested.abort();
  await Promise.all(HOSTS.map((id) => service.stop(id)));

  const restartedAt = Date.now();
  for (const id of HOSTS) await service.launch(id);
  await service.settled();
  await checkReceipts(service, customers);
  await until(() => reportTimes(service).some((at) => at > restartedAt));
  assert.equal(new Set(reportTimes(service)).size, reportTimes(service).length, 'a report was repeated');
  assert.deepEqual(
    service.calls.report.slice(0, -1).filter(({ hasResponded }) => !hasResponded),
    [],
  );
}

describe('the order service', { concurrency: true }, () => {
  it('passes its own tests', async () => {
    await using tests = new SpawnedProcess(process.execPath, [join(ROOT, 'dist/examples/orders/orders.test.js')], {
      env: { ...process.env, NODE_TEST_CONTEXT: undefined },
    });
    assert.equal(await tests.exitCode(), 0, tests.output);
    assert.match(tests.out, /pass 3$/m);
  });

  for (const security of ['plain', 'secured'])
    it(`loses and repeats nothing in deployments and a full stop (${security})`, {
      skip: skipWithout('haproxy'),
    }, async (t) => {
      await using service = new OrderService(security === 'secured');
      service.handlers.receipt = () => sleep(RECEIPT_MS);
      service.handlers.report = () => sleep(REPORT_MS);
      await service.form();
      const customers = new Customers(service);
      t.after(() => customers.stop());
      await checkRollingDeploys(t, service, customers);
      await checkFullStop(service, customers);
      // The recipes, the entities and the router report their errors as process warnings.
      assert.deepEqual(service.output.match(/^.*FunknodeWarning.*$/gm), null);
    });
});
