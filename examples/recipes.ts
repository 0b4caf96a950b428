/**
 * Runs every recipe in the manual in turn, exactly as it is shown there. After `npm run build`, run it against the
 * client endpoint of etcd or funknode: `node dist/examples/recipes.js 127.0.0.1:2379`. The example exits when it is
 * done, so its loops end with `break` where a service would keep running.
 */
import { EventEmitter, once as nextEvent } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { coordination, type QueueItem } from 'funknode/recipes';

const shared = coordination(process.argv[2] ?? '127.0.0.1:2379', { namespace: `example-${process.pid}` });

/** A placeholder for the application's work. It only prints what it would do. */
async function work(what: string, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted();
  console.log(what);
}

async function lock(): Promise<void> {
  await using lock = await shared.lock('invoice-17', { timeoutMs: 5_000 });
  await work(`pay with fencing token ${lock.token}`, lock.signal);
}

async function semaphore(): Promise<void> {
  await using permit = await shared.semaphore('mail-server', 3);
  await work('send a receipt', permit.signal);
}

async function readWriteLock(): Promise<void> {
  await using readLock = await shared.readLock('catalog');
  await work('read the catalog', readLock.signal);
}

async function election(): Promise<void> {
  await using leadership = await shared.lead('shop', { value: 'http://10.0.0.1:8080' });
  leadership.signal.addEventListener('abort', () => console.log('lost leadership'));
  for await (const leader of shared.leaders('shop')) {
    console.log(`${leader?.text ?? 'no one'} is the leader`);
    break;
  }
}

async function singleton(): Promise<void> {
  const emails = new EventEmitter();
  async function handleNextEmail(token: number, signal: AbortSignal): Promise<void> {
    await work(`process an email with fencing token ${token}`, signal);
    emails.emit('handled');
    await sleep(100);
  }

  await using consumer = shared.singleton('mail-consumer', async ({ signal, token }) => {
    while (!signal.aborted) await handleNextEmail(token, signal);
  });
  await nextEvent(emails, 'handled');
  console.log(`${consumer.name} is running in this process: ${consumer.held()}`);
}

async function once(): Promise<void> {
  const { ranHere } = await shared.once('migration-7', ({ token, signal }) =>
    work(`migrate with token ${token}`, signal),
  );
  console.log(ranHere ? 'migrated' : 'already migrated');
}

async function schedule(): Promise<void> {
  await using report = shared.schedule('report', '* * * * * *', async ({ at, missed, signal }) => {
    await work(`send the report for ${at.toISOString()}`, signal);
    if (missed.length > 0) console.log(`${missed.length} reports were not sent`);
  });
  await sleep(1_500);
  await report.stop();
}

async function ephemeralKey(): Promise<void> {
  await using key = await shared.ephemeral('workers/a', 'idle', {
    onLost: (error) => console.log(error.message),
    onRestored: () => console.log('the key was restored'),
  });
  await key.set('busy');
}

async function serviceTracker(): Promise<void> {
  await using announcement = await shared.announce('search', '10.0.0.1:9200');
  for await (const instances of shared.track('search')) {
    console.log(`search instances: ${instances.map(({ text }) => text).join()}`);
    break;
  }
  await announcement.set('10.0.0.1:9201');
}

async function healthMonitor(): Promise<void> {
  for await (const { state, reason } of shared.health({ everyMs: 5_000 })) {
    console.log(`store health: ${state} ${reason}`);
    break;
  }
}

async function transaction(): Promise<void> {
  const remaining = await shared.transaction(async (tx) => {
    const stock = Number((await tx.get('stock/apples'))?.text ?? 10);
    if (stock > 0) tx.put('stock/apples', `${stock - 1}`);
    return (await tx.get('stock/apples'))?.text;
  });
  console.log(`apples remaining: ${remaining}`);
}

async function observer(): Promise<void> {
  // Keep buying apples, so that there is a change to observe.
  const buying = setInterval(() => transaction().catch(console.error), 200);
  for await (const change of shared.observe('stock/')) {
    if (change.kind === 'list') console.log(`initial keys: ${change.entries.length}`);
    if (change.kind === 'put') console.log(`${change.entry.keyText} is ${change.entry.text}`);
    if (change.kind === 'put') break;
  }
  clearInterval(buying);
}

/** A placeholder for a file or a database row that outlives the process. */
const saved = new Map<string, string>();

async function resumedObserver(): Promise<void> {
  for await (const change of shared.observe('stock/', { from: saved.get('position') })) {
    console.log(`${change.kind} at revision ${change.revision}`);
    saved.set('position', change.position);
    break;
  }
}

async function syncer(): Promise<void> {
  using stock = await shared.sync('stock/');
  console.log(`apples in stock: ${stock.get('stock/apples')?.text}`);
}

async function counter(): Promise<void> {
  const id = await shared.counter('orders').add();
  console.log(`order ID: ${id}`);
}

async function queue(): Promise<void> {
  const send = (email: QueueItem): Promise<void> => work(`send ${email.text}`, email.signal);
  const emails = shared.queue('emails');
  await emails.put('welcome email for Ann');
  for await (const email of emails) {
    await send(email);
    await email.done();
    break;
  }
}

async function workers(): Promise<void> {
  const receipts = shared.queue('receipts');
  const options = { concurrency: 10, timeoutMs: 60_000 };
  const worker = receipts.work(({ text, signal }) => work(`send ${text}`, signal), options);
  await receipts.put('receipt for Ann');
  await worker.close(); // waits for running jobs, and leaves the others in the queue
}

async function delayedItems(): Promise<void> {
  const reminders = shared.queue('reminders');
  await reminders.put('remind Ann', { id: 'cart-17', delayMs: 60_000 });
  const { added } = await reminders.add('remind Ann', { id: 'cart-17', delayMs: 60_000 });
  console.log(added); // false
  console.log(await reminders.counts()); // { waiting: 0, active: 0, delayed: 1, failed: 0 }
  console.log(await reminders.remove('cart-17')); // true
  await reminders.clear();
}

async function failedItems(): Promise<void> {
  const send = (letter: QueueItem): Promise<void> => Promise.reject(new Error(`cannot deliver ${letter.text}`));
  const letters = shared.queue('letters', { maxAttempts: 1, onError: (error) => console.log(`${error}`) });
  await letters.put('unaddressed letter');
  for await (const letter of letters) {
    await send(letter).catch((error) => letter.fail(error));
    break;
  }
  for (const failed of await letters.failed()) {
    console.log(`${failed.text} failed (attempts: ${failed.attempts}): ${failed.error}`);
    await failed.remove(); // or failed.retry()
  }
}

async function barrier(): Promise<void> {
  const others = [1, 2].map(() => shared.barrier('load-test', 3));
  await shared.barrier('load-test', 3, { timeoutMs: 60_000 });
  await Promise.all(others);
  console.log('all three participants reached the barrier');
}

try {
  await lock();
  await semaphore();
  await readWriteLock();
  await election();
  await singleton();
  await once();
  await schedule();
  await ephemeralKey();
  await serviceTracker();
  await healthMonitor();
  await transaction();
  await observer();
  await resumedObserver();
  await transaction();
  await resumedObserver();
  await syncer();
  await counter();
  await queue();
  await workers();
  await delayedItems();
  await failedItems();
  await barrier();
} finally {
  // Closing releases everything that this process still holds, without waiting for its lease to expire.
  await shared.close();
}
console.log('done');
