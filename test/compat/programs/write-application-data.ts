/**
 * Writes the `application` data set with a build's library, prints its revision, the time and `WrittenFacts`, and kills
 * itself. The arguments are the root of the build, the data set's directory and the URL of a PostgreSQL database.
 */
import { readdirSync } from 'node:fs';
import os from 'node:os';
import { join } from 'node:path';
import type * as clientLibrary from '../../../src/client.ts';
import type * as recipes from '../../../src/recipes.ts';
import { until } from '../../support/until.ts';
import {
  DISTANT_ALARM,
  EVERY_SECOND,
  EVERY_TYPE,
  type Journals,
  LEASED,
  NODE_ID,
  openJournals,
  startApplicationNode,
  type StorageLocation,
  WAITING_ITEMS,
  type WrittenFacts,
} from '../application.ts';
import { importEntry, openBuild } from '../build.ts';
import { setClock } from '../shifted-clock.ts';
import { openTransfers, type Transfers } from '../transfers.ts';

const HOUR_MS = 3_600_000;
/**
 * The clock is set back, so that the data is already old on the day it is recorded. A check that depends on the data's
 * age then fails immediately instead of months later.
 */
const AGE_MS = 10 * 365 * 24 * HOUR_MS;
setClock(Date.now() - AGE_MS);

// Recipes store the host name and entities store stack traces, neither of which belongs in the repository.
os.hostname = () => 'recorder';
Error.stackTraceLimit = 0;

const [root = '', directory = '', postgres = ''] = process.argv.slice(2);
const build = openBuild(root);
const { coordination } = await importEntry<typeof recipes>(build, './recipes');
const { connectManagement } = await importEntry<typeof clientLibrary>(build, './client');
// A node in its own thread has the real clock, which it needs to derive a new cluster's fencing tokens.
const creator = await startApplicationNode(build, directory, { bootstrap: true, shards: 16, thread: 'own' });
await creator.ready();
await creator.stop();
// Only this thread has the shifted clock.
const node = await startApplicationNode(build, directory, { thread: 'caller' });
await node.ready();
const stores = [await openJournals(build, node), await openJournals(build, node, { name: 'postgres', postgres })];
const interrupted = new Set<string>();
const transferStores = await Promise.all(
  [undefined, postgres].map((database, index) =>
    openTransfers(build, node, {
      postgres: database,
      afterDebit: (key) => new Promise(() => interrupted.add(`${index} ${key}`)),
    }),
  ),
);

/** The second deposit would change the outcome of each nested call, if the call were executed again. */
async function interruptTransfer(transfers: Transfers, location: StorageLocation): Promise<void> {
  const before = interrupted.size;
  await transfers.deposit(location, 100);
  await transfers.start(location);
  await until('the transfer has debited its payer', () => interrupted.size > before);
  await transfers.deposit(location, 1_000);
}

async function writeEntities(journals: Journals, location: StorageLocation): Promise<void> {
  await journals.get(`${location}/types 🔑`).append(EVERY_TYPE);
  await journals.get(`${location}/overdue`).append('set', HOUR_MS);
  await journals.get(`${location}/postponed`).append('set', HOUR_MS);
  await journals.get(`${location}/postponed`).append('postponed', DISTANT_ALARM);
  await journals.get(`${location}/destroyed`).append('set', HOUR_MS);
  await journals.get(`${location}/destroyed`).remove();
}

async function failNext(queue: recipes.Queue, reason: string): Promise<string> {
  const item = await queue.take();
  await item.fail(reason);
  return item.id;
}

async function writeQueue(shared: recipes.Coordination): Promise<Pick<WrittenFacts, 'deadItemId' | 'retriedItemId'>> {
  const queue = shared.queue('mail/out', { maxAttempts: 2, onError: () => undefined });
  for (const text of ['done', 'dead', 'retried', ...WAITING_ITEMS]) await queue.put(text);
  await (await queue.take()).done();
  await failNext(queue, 'first failure');
  return { deadItemId: await failNext(queue, 'last failure'), retriedItemId: await failNext(queue, 'first failure') };
}

/** Leaves an item with an ID in each state. The delayed items are added in another order than they are due. */
async function writeReminders(shared: recipes.Coordination): Promise<void> {
  const queue = shared.queue('reminders', { maxAttempts: 1, onError: () => undefined });
  await queue.put('done', { id: 'done/1' });
  await (await queue.take()).done();
  await queue.put('dead', { id: 'dead/1' });
  await failNext(queue, 'no recipient');
  await queue.put('in two hours', { id: 'delayed/1 🔑', delayMs: 2 * HOUR_MS });
  await queue.put('in one hour', { delayMs: HOUR_MS });
  await queue.put('waiting', { id: 'waiting/1' });
}

/** Completes one run, and fails the next one. */
async function writeSchedule(
  shared: recipes.Coordination,
): Promise<Pick<WrittenFacts, 'completedRunAt' | 'failedRunAt'>> {
  const times: number[] = [];
  const job = ({ at }: recipes.Run): void => {
    if (times.push(at.getTime()) > 1) throw new Error('out of paper');
  };
  await new Promise((resolve) => {
    const schedule: recipes.Schedule = shared.schedule('report', EVERY_SECOND, job, {
      onError: () => resolve(schedule.stop()),
    });
  });
  const [completedRunAt = 0, failedRunAt = 0] = times;
  return { completedRunAt, failedRunAt };
}

/** Deploys a timetable for 09:00 on New Year's Day in Tokyo, which is midnight in UTC. Returns its first time. */
async function writeTimetable(shared: recipes.Coordination, location: StorageLocation): Promise<number> {
  await using _yearly = shared.schedule('billing', '0 9 1 1 *', () => undefined, {
    timezone: 'Asia/Tokyo',
    catchUp: true,
  });
  await until('the timetable is stored', async () =>
    (await node.kv.range({ prefix: location })).kvs.some(({ text }) => text.includes('Asia/Tokyo')),
  );
  return Date.UTC(new Date(Date.now()).getUTCFullYear() + 1, 0, 1);
}

async function writeToLocation(location: StorageLocation): Promise<WrittenFacts> {
  for (const journals of stores) await writeEntities(journals, location);
  for (const transfers of transferStores) await interruptTransfer(transfers, location);
  await using shared = coordination(node, { namespace: location });
  await writeReminders(shared);
  await shared.counter('orders').add(40);
  await shared.counter('orders').add();
  await shared.counter('debt').add(-Number.MAX_SAFE_INTEGER);
  await shared.once('migration', () => 'migrated');
  await shared.once('welcome', () => 'sent', { expireAfterMs: 24 * HOUR_MS });
  const firstPlannedAt = await writeTimetable(shared, location);
  await using lock = await shared.lock('ledger');
  const facts = { ...(await writeQueue(shared)), ...(await writeSchedule(shared)) };
  return { ...facts, lockToken: lock.token, firstPlannedAt, omitsNaN: true };
}

/** The node writes a snapshot after 32 to 48 MiB of entries. These fail their comparison, so the store stays small. */
async function forceSnapshot(): Promise<void> {
  for (let count = 0; count < 49; count += 1) await node.kv.compareAndSet('filler', 'absent', 'x'.repeat(2 ** 20));
  const snapshots = join(directory, NODE_ID, 'snap');
  await until('a snapshot is written', () => readdirSync(snapshots).some((name) => name.endsWith('.snap')));
}

/** Leaves one item with a consumer that is about to die, and another one in its back-off. */
async function writeLeasedItems(): Promise<void> {
  const queue = coordination(node, { namespace: LEASED, ttlMs: 3_000 }).queue('jobs', { retryDelayMs: 3_000 });
  for (const text of ['claimed', 'delayed']) await queue.put(text);
  await queue.take();
  await failNext(queue, 'first failure');
  await failNext(queue, 'second failure');
}

const client = await connectManagement(`127.0.0.1:${node.view().endpoints.get('ep.clusterfunk.management')?.port}`);
await client.operations.setTiming({ leaseMs: 1_900, heartbeatMs: 60, electionMs: 360, isAdaptive: false });
const snapshot = await writeToLocation('snapshot');
await forceSnapshot();
const log = await writeToLocation('log');
await writeLeasedItems();
await coordination(node, { namespace: LEASED }).once('brief', () => 'recorded', { expireAfterMs: 3_000 });
const { revision } = await node.kv.put('last of all', 'acknowledged before the end');
process.stdout.write(JSON.stringify({ revision, killedAt: Date.now(), written: { snapshot, log } }), () =>
  process.kill(process.pid, 'SIGKILL'),
);
