/** Tests job timeouts, the options of `fail`, adding and removing items, and what consumers report. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { utf8 } from '../../../src/base/bytes.ts';
import type { ItemAttempt, Queue, QueueItem, QueueOptions } from '../../../src/recipes.ts';
import { putting } from '../../../src/recipes/store/store.ts';
import { FakeWorld, settled, sleep, TTL_MS } from '../fake-world.ts';

const SECOND = 1_000;
const EMPTY = { waiting: 0, active: 0, delayed: 0, failed: 0 };
const INVALID = { code: 'FUNK_INVALID_ARGUMENT' };

const upTo = (length: number): number[] => Array.from({ length }, (_, at) => at);
const forever = (): Promise<never> => new Promise(() => undefined);

function keysOf({ store }: FakeWorld): string[] {
  return [...store.keys.keys()].flatMap((key) => /^test\/\.queue\/q\/(.*)/.exec(key)?.[1] ?? []).sort();
}

/** Opens the queue in a new process, and collects its reports as `ID ATTEMPT ERROR`. */
function open(world: FakeWorld, options?: QueueOptions) {
  const { shared, connection } = world.start();
  const reports: string[] = [];
  const onError = (error: unknown, item?: ItemAttempt): void =>
    void reports.push(`${item?.id} ${item?.attempt} ${String(error)}`);
  return { shared, connection, reports, queue: shared.queue('q', { ...options, onError }) };
}

/** Runs the job for each delivery, and returns the seconds at which the deliveries started. */
async function deliveryTimes(world: FakeWorld, queue: Queue, job: (item: QueueItem) => unknown): Promise<number[]> {
  const start = Date.now();
  const times = [] as number[];
  await queue.put('x', { id: 'a' });
  queue.work((item) => times.push((Date.now() - start) / SECOND) && job(item));
  await world.pass(40 * SECOND, SECOND);
  return times;
}

describe('a hung job', () => {
  it('is aborted and fails when it times out, and frees its slot', async () => {
    await using world = new FakeWorld();
    const { queue, reports } = open(world, { maxAttempts: 2 });
    for (const id of ['hung', 'good']) await queue.put(id, { id });
    const hung: QueueItem[] = [];
    const job = (item: QueueItem): unknown => item.id === 'hung' && hung.push(item) && item.signal && forever();
    const worker = queue.work(job, { timeoutMs: 2 * SECOND });
    await world.pass(5 * SECOND, SECOND);
    await worker.close();
    const [failed] = await queue.failed();
    assert.deepEqual([keysOf(world).length, failed?.attempts], [2, 2]);
    assert.equal(failed?.error, 'item hung of queue q timed out after 2000 ms');
    assert.match(reports[0] ?? '', /^hung 1 TimedOutError/);
    assert.deepEqual([hung[0]?.signal.reason.code, hung[0]?.held()], ['FUNK_TIMED_OUT', false]);
    await assert.rejects(hung[0]?.done() ?? assert.fail(), { code: 'FUNK_LOST' });
  });

  it('counts its attempt if it stops on its signal, and what it throws then is ignored', async () => {
    await using world = new FakeWorld();
    const { queue, reports } = open(world, { maxAttempts: 1 });
    await queue.put('x');
    const job = (item: QueueItem): Promise<void> =>
      new Promise((_, reject) => item.signal.addEventListener('abort', () => void item.release().then(reject)));
    queue.work(job, { timeoutMs: SECOND });
    await world.pass(3 * SECOND, SECOND);
    assert.deepEqual([await queue.counts(), reports.length], [{ ...EMPTY, failed: 1 }, 2]);
  });

  it('is named by a close() that waits for it, which ends when the coordination is closed', async () => {
    await using world = new FakeWorld();
    const { shared, queue, reports } = open(world);
    await queue.put('x', { id: 'hung' });
    const worker = queue.work(forever);
    await settled();
    let isClosed = false;
    void worker.close().then(() => (isClosed = true));
    await world.pass(30 * SECOND, SECOND);
    assert.match(reports.join(), /^hung 1 WorkFailedError: close\(\) is still waiting .* pass timeoutMs/);
    void shared.close();
    await world.pass(TTL_MS, SECOND);
    assert.equal(isClosed, true);
  });
});

describe('a failed attempt', () => {
  it('is reported with the ID of its item, also in a process warning', async (t) => {
    await using world = new FakeWorld();
    const warn = t.mock.method(process, 'emitWarning', () => undefined);
    const { queue, reports } = open(world);
    for (const one of [queue, world.start().shared.queue('other')]) {
      await one.put('x', { id: 'a' });
      one.work(({ attempt }) => attempt === 1 && Promise.reject(new Error('no')));
    }
    await settled();
    assert.deepEqual([reports, warn.mock.calls[0]?.arguments[0]], [['a 1 Error: no'], 'queue other, item a: no']);
  });

  it('waits for retryDelayMs before the first retry', async () => {
    await using world = new FakeWorld();
    const { queue } = open(world, { maxAttempts: 4, retryDelayMs: 5 * SECOND });
    assert.deepEqual(await deliveryTimes(world, queue, (item) => item.fail()), [0, 5, 15, 35]);
  });

  it('waits for the delay that the job has chosen', async () => {
    await using world = new FakeWorld();
    const { queue } = open(world, { maxAttempts: 3, retryDelayMs: 20 * SECOND });
    const job = (item: QueueItem): unknown => item.fail('busy', { retryDelayMs: item.attempt === 1 ? 7 * SECOND : -1 });
    assert.deepEqual(await deliveryTimes(world, queue, job), [0, 7, 7]);
    assert.deepEqual(await queue.counts(), { ...EMPTY, failed: 1 });
  });

  it('is not retried if the job says so, even if the item cannot be moved at first', async () => {
    await using world = new FakeWorld();
    const { queue, connection } = open(world);
    await queue.put('x'.repeat(500));
    let runs = 0;
    connection.valueBytesMax = 400;
    queue.work((item) => ++runs && item.fail(new Error('no such user'), { retry: false }));
    await settled();
    connection.valueBytesMax = 1_000;
    await world.pass(61 * SECOND, SECOND);
    const [failed] = await queue.failed();
    assert.deepEqual([runs, failed?.attempts, failed?.error], [1, 1, 'no such user']);
  });

  it('rejects invalid options', async () => {
    await using world = new FakeWorld();
    const { queue } = open(world);
    await queue.put('x');
    const item = await queue.take();
    await assert.rejects(item.fail('no', { retryDelayMs: Number.NaN }), /options.retryDelayMs must be at most/);
    await assert.rejects(item.fail('no', { retry: 0 as unknown as boolean }), INVALID);
    await assert.rejects(queue.remove(''), INVALID);
    assert.throws(() => queue.work(forever, { timeoutMs: 0 }), INVALID);
    await item.done();
  });
});

describe('a producer', () => {
  for (const answersLost of [0, 1])
    it(`learns whether its item was added, with ${answersLost} lost responses`, async () => {
      await using world = new FakeWorld();
      const { queue, connection } = open(world);
      const added: boolean[] = [];
      for (const options of [{ id: 'a' }, { id: 'a' }, { id: 'b', delayMs: 5 }, { id: 'b', delayMs: 5 }, { id: 'b' }]) {
        connection.answersLost = answersLost;
        added.push((await queue.add('x', options)).added);
      }
      assert.deepEqual(added, [true, false, true, false, false]);
      const generated = await queue.add('x');
      assert.deepEqual([generated.added, keysOf(world).includes(`items/${generated.id}`)], [true, true]);
    });

  it('is warned once when a job puts its own ID', async () => {
    await using world = new FakeWorld();
    const { queue, reports } = open(world);
    for (const id of 'ab') await queue.put('x', { id });
    queue.work(({ id }) => queue.put('x', { id }));
    await settled();
    assert.match(reports.join('\n'), /^a 1 WorkFailedError: put\(\) had no effect, .* give it a new ID.*$/);
  });

  it('is rejected when a job reschedules itself with its own ID and value', async () => {
    await using world = new FakeWorld();
    const { queue } = open(world);
    await queue.put('x', { id: 'a' });
    const { id, text } = await open(world).queue.take();
    await assert.rejects(queue.put(text, { id, delayMs: SECOND }), { code: 'FUNK_ID_IN_USE' });
  });

  it('may pass a delay that has just become negative', async () => {
    await using world = new FakeWorld();
    const { queue } = open(world);
    await queue.put('x', { delayMs: -3 });
    assert.deepEqual(await queue.counts(), { ...EMPTY, waiting: 1 });
  });

  it('has its overdue items run in the order of their due times', async () => {
    await using world = new FakeWorld();
    const { queue } = open(world);
    await Promise.all(upTo(100).map((at) => queue.put(`${(at * 37) % 100}`, { delayMs: 1 + ((at * 37) % 100) })));
    await world.pass(SECOND, SECOND);
    const seen: number[] = [];
    queue.work(({ text }) => seen.push(Number(text)), { concurrency: 8 });
    await world.pass(100);
    assert.deepEqual(seen, upTo(100));
  });
});

describe('removing', () => {
  /** Creates an item in each state, named after it. Returns the active one. */
  async function fillAllStates(world: FakeWorld, queue: Queue): Promise<QueueItem> {
    for (const id of ['failed', 'backing-off', 'active', 'waiting']) await queue.put(id, { id });
    await (await queue.take()).fail('no', { retry: false });
    await (await queue.take()).fail('no', { retryDelayMs: 60 * SECOND });
    await queue.put(new Uint8Array(100_000), { id: 'large' });
    await queue.put('x', { id: 'delayed', delayMs: 60 * SECOND });
    const timers = `test/.queue/q/timers/000${Date.now() + 60 * SECOND}`;
    const fromOldVersion = (id: string) => [
      putting(`${timers}/${id}`, utf8('x')),
      putting(`test/.queue/q/delayed/${id}`, utf8('')),
    ];
    world.store.apply([...fromOldVersion('old/1'), ...fromOldVersion('old/2')]);
    return await queue.take();
  }

  it('an item works in every state but active, and leaves no keys behind', async () => {
    await using world = new FakeWorld();
    const { queue, connection } = open(world);
    const active = await fillAllStates(world, queue);
    for (const id of ['failed', 'backing-off', 'waiting', 'large', 'delayed', 'old/2', 'old/1']) {
      connection.answersLost = 2;
      assert.deepEqual([id, await queue.remove(id), await queue.remove(id)], [id, true, false]);
    }
    assert.equal(await queue.remove('active'), false);
    await active.done();
    assert.deepEqual(keysOf(world), []);
  });

  it('an item either succeeds or lets a consumer run it, but not both', async () => {
    await using world = new FakeWorld();
    const { queue } = open(world);
    await Promise.all(upTo(200).map((at) => queue.put('x', { id: `${at}`, delayMs: at % 2 })));
    await world.pass(100);
    const ran: number[] = [];
    open(world).queue.work(({ id }) => ran.push(Number(id)) && sleep(100), { concurrency: 50 });
    await settled();
    const removals = Promise.all(upTo(200).map((at) => sleep(100).then(() => queue.remove(`${at}`))));
    await world.pass(2 * SECOND);
    const removed = (await removals).flatMap((isRemoved, at) => (isRemoved ? [at] : []));
    assert.ok(removed.length > 0);
    assert.deepEqual(
      [...ran, ...removed].sort((a, b) => a - b),
      upTo(200),
    );
  });

  it('all items leaves the active and failed ones, and other queues', async () => {
    await using world = new FakeWorld();
    const { shared, queue } = open(world);
    const active = await fillAllStates(world, queue);
    world.store.apply(upTo(2_000).map((at) => putting(`test/.queue/q/items/${at}`, utf8('x'))));
    await shared.queue('q2').put('x');
    const { requests } = world.store;
    await Promise.all(upTo(1_000).map(() => queue.clear()));
    assert.ok(world.store.requests - requests < 50, 'concurrent calls do not share their requests');
    assert.deepEqual(await queue.counts(), { ...EMPTY, active: 1, failed: 1 });
    await active.done();
    assert.deepEqual(
      [keysOf(world), (await shared.queue('q2').counts()).waiting],
      [['errors/failed', 'failed/failed'], 1],
    );
  });
});

describe('in an outage', () => {
  for (const isWarm of [false, true])
    it(`take ends on time ${isWarm ? 'after' : 'before'} its first request, and uses up no attempt`, async () => {
      await using world = new FakeWorld();
      const { queue, connection } = open(world);
      await open(world).queue.put('x');
      if (isWarm) await (await queue.take()).release();
      connection.isCut = true;
      let code: unknown;
      queue.take({ timeoutMs: 500 }).catch((error: { code: string }) => (code = error.code));
      await world.pass(SECOND);
      assert.equal(code, 'FUNK_TIMED_OUT');
      connection.mend();
      await world.pass(SECOND);
      assert.equal((await queue.take({ timeoutMs: 0 })).attempt, 1);
    });

  it('a loop ends soon after its signal is aborted, and its last item is recorded later', async () => {
    await using world = new FakeWorld();
    const { queue, connection } = open(world);
    await queue.put('x');
    const controller = new AbortController();
    const items = queue.items({ signal: controller.signal });
    await items.next();
    connection.isCut = true;
    let reason: unknown;
    items.next().catch((error: unknown) => (reason = error));
    controller.abort('stop');
    await world.pass(500);
    assert.equal(reason, 'stop');
    connection.mend();
    await world.pass(500);
    assert.deepEqual(await queue.counts(), EMPTY);
  });

  for (const [what, consume] of [
    ['a worker', (queue) => void queue.work(forever, { concurrency: 50 })],
    ['a loop', (queue) => void queue.items().next()],
  ] as readonly [string, (queue: Queue) => void][])
    it(`${what} reports the cause once a minute`, async () => {
      await using world = new FakeWorld();
      const { queue, connection, reports } = open(world);
      connection.isCut = true;
      consume(queue);
      await world.pass(100 * SECOND, SECOND);
      assert.deepEqual(
        reports,
        Array(2).fill('undefined undefined UnreachableError: no response: cut off by the test'),
      );
    });
});
