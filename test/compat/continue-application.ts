/** Checks that an application continues with the entities, queues, schedules and counters that a release wrote. */
import { cpSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { inspect, isDeepStrictEqual } from 'node:util';
import type { FunkNode } from '../../src/index.ts';
import type * as recipes from '../../src/recipes.ts';
import { until } from '../support/until.ts';
import {
  DISTANT_ALARM,
  EVERY_SECOND,
  EVERY_TYPE,
  EVERY_TYPE_AND_NAN,
  type JournalOptions,
  LEASED,
  LOCATIONS,
  openJournals,
  startApplicationNode,
  TIMEOUT_MS,
  WAITING_ITEMS,
  type WrittenFacts,
} from './application.ts';
import { importEntry } from './build.ts';
import type { OpenedDataSet } from './data-sets.ts';
import { run, scratchFolder } from './program-runs.ts';
import type { Resumed } from './programs/resume-application.ts';

type Check = Pick<OpenedDataSet, 'findings' | 'what'>;

const WAIT = { timeoutMs: TIMEOUT_MS };
const RESUME: string = fileURLToPath(new URL('programs/resume-application.js', import.meta.url));

/** Checks a copy of the data as it would be found immediately after the release was killed. */
export async function resumeApplication(opened: OpenedDataSet, postgres?: string): Promise<void> {
  const { build, findings, what, folder, expected } = opened;
  if (expected.killedAt === undefined) return;
  const copy = scratchFolder();
  cpSync(folder, copy, { recursive: true });
  const args = [build.root, copy, String(expected.killedAt), ...(postgres === undefined ? [] : [postgres])];
  const { code, out, err } = await run(RESUME, args);
  if (code !== 0) throw new Error(`the resumed application ended with ${code}: ${err}`);
  const resumed = JSON.parse(out) as readonly Resumed[];
  for (const [index, location] of LOCATIONS.entries()) {
    findings.same(`${what}, in the ${location}: an interrupted transfer`, resumed[index]?.transfer, {
      outcomes: [100, 'the balance is only 100', 85, 70, 30],
      payer: 1_070,
      payee: 30,
    });
    findings.same(`${what}, in the ${location}: items that are due`, resumed[index]?.delivered, ['waiting']);
  }
}

/** Continues with everything that is in the cluster's store. */
export async function continueApplication(opened: OpenedDataSet): Promise<void> {
  const { build, findings, what, folder, expected } = opened;
  const { coordination } = await importEntry<typeof recipes>(build, './recipes');
  await using node = await startApplicationNode(build, folder);
  await node.ready(WAIT);
  await findings.part(`${what}: entities`, () => continueEntities(opened, node));
  for (const location of LOCATIONS) {
    await using shared = coordination(node, { namespace: location });
    const check = { findings, what: `${what}, in the ${location}` };
    for (const part of [continueCounters, continueQueue, continueSchedule, continueTimetable])
      await findings.part(check.what, () => part(check, shared, expected.written?.[location] as WrittenFacts));
    if (expected.killedAt !== undefined) await findings.part(check.what, () => continueReminders(check, shared));
  }
  await using leased = coordination(node, { namespace: LEASED });
  const items = (await consume(leased.queue('jobs'), 2)).map(describeItem).sort();
  findings.same(`${what}: items whose leases have expired`, items, ['claimed, attempt 2', 'delayed, attempt 3']);
  await until('a record expires', async () => (await leased.once('brief', () => 'again', WAIT)).ranHere, TIMEOUT_MS);
}

/** Continues with the entities in a database into which the recorded table has been loaded. */
export async function continuePostgresEntities(opened: OpenedDataSet, postgres: string): Promise<void> {
  await using node = await startApplicationNode(opened.build, opened.folder);
  await node.ready(WAIT);
  await continueEntities(opened, node, { name: 'postgres', postgres });
}

async function continueEntities(
  { build, findings, what, expected }: OpenedDataSet,
  node: FunkNode,
  options: JournalOptions = {},
): Promise<void> {
  const fired = new Set<string>();
  const errors: string[] = [];
  await using journals = await openJournals(build, node, {
    ...options,
    onAlarm: (key) => void fired.add(key),
    onError: (error, operation) => void errors.push(`${operation}: ${String(error)}`),
  });
  const alarmFires = (key: string): Promise<void> =>
    until(`the alarm of ${key} fires`, () => fired.has(key) || errors.join(), TIMEOUT_MS);
  const compare = async (key: string, entries: readonly unknown[], alarm?: Date): Promise<void> => {
    const found = await journals.get(key).read();
    findings.holds(
      `${what}: entity ${key}`,
      isDeepStrictEqual(found, { entries, alarm }),
      inspect(found, { depth: 5 }),
    );
  };
  for (const location of LOCATIONS) {
    // The entity has not been called yet, so only the stored index of alarms can wake it.
    await alarmFires(`${location}/overdue`);
    await compare(`${location}/overdue`, ['set', 'alarm']);
    await compare(`${location}/types 🔑`, [expected.written?.[location].omitsNaN ? EVERY_TYPE : EVERY_TYPE_AND_NAN]);
    await compare(`${location}/destroyed`, []);
    const key = `${location}/postponed`;
    await compare(key, ['set', 'postponed'], DISTANT_ALARM);
    findings.same(`${what}: ${key} has a higher fencing token`, await journals.get(key).hasHigherToken(), true);
    await journals.get(key).append('advanced', 1);
    await alarmFires(key);
    await compare(key, ['set', 'postponed', 'advanced', 'alarm']);
  }
  findings.same(`${what}: entities whose alarm fired`, fired.size, 2 * LOCATIONS.length);
}

async function continueCounters(
  { findings, what }: Check,
  shared: recipes.Coordination,
  written: WrittenFacts,
): Promise<void> {
  findings.same(`${what}: a counter continues`, await shared.counter('orders').add(), 42);
  findings.same(
    `${what}: the lowest counter continues`,
    await shared.counter('debt').add(),
    1 - Number.MAX_SAFE_INTEGER,
  );
  const { ranHere, result } = await shared.once('migration', () => 'repeated', WAIT);
  findings.same(`${what}: a job that ran once`, [ranHere, result], [false, 'migrated']);
  if (written.firstPlannedAt !== undefined) {
    const welcome = await shared.once('welcome', () => 'repeated', WAIT);
    findings.same(`${what}: a record that has not expired`, welcome.result, 'sent');
  }
  await using lock = await shared.lock('ledger', WAIT);
  findings.holds(
    `${what}: a lock's fencing token is above ${written.lockToken}`,
    lock.token > written.lockToken,
    lock.token,
  );
}

async function consume(queue: recipes.Queue, count: number): Promise<recipes.QueueItem[]> {
  const items: recipes.QueueItem[] = [];
  while (items.length < count) {
    const item = await queue.take(WAIT);
    await item.done();
    items.push(item);
  }
  return items;
}

function describeItem({ text, attempt }: recipes.QueueItem): string {
  return `${text}, attempt ${attempt}`;
}

async function continueQueue(
  { findings, what }: Check,
  shared: recipes.Coordination,
  written: WrittenFacts,
): Promise<void> {
  const queue = shared.queue('mail/out', { maxAttempts: 2 });
  const dead = await queue.failed();
  const listed = dead.map(({ id, text, attempts, error }) => [id, text, attempts, error]);
  findings.same(`${what}: dead letters`, listed, [[written.deadItemId, 'dead', 2, 'last failure']]);
  await queue.put('new');
  await dead[0]?.retry();
  const expected = ['retried, attempt 2', ...[...WAITING_ITEMS, 'new', 'dead'].map((text) => `${text}, attempt 1`)];
  const items = await consume(queue, expected.length);
  findings.same(`${what}: items in the order of delivery`, items.map(describeItem), expected);
  findings.same(`${what}: ID of the retried item`, items[0]?.id, written.retriedItemId);
  const further = await queue.take({ timeoutMs: 0 }).then(describeItem, (error: recipes.FunkError) => error.code);
  findings.same(`${what}: the queue is empty`, [further, await queue.failed()], ['FUNK_TIMED_OUT', []]);
}

async function continueReminders({ findings, what }: Check, shared: recipes.Coordination): Promise<void> {
  const queue = shared.queue('reminders');
  for (const id of ['waiting/1', 'delayed/1 🔑']) {
    await queue.add('a duplicate', { id });
    await queue.add('a delayed duplicate', { id, delayMs: 1 });
  }
  await queue.put('in two hours', { id: 'delayed/1 🔑', delayMs: 1 });
  await queue.put('the ID of a completed item', { id: 'done/1' });
  const items = await consume(queue, 4);
  findings.same(
    `${what}: waiting and delayed items, without duplicates`,
    items.map(({ text }) => text),
    ['waiting', 'the ID of a completed item', 'in one hour', 'in two hours'],
  );
  findings.same(`${what}: ID of a delayed item`, items[3]?.id, 'delayed/1 🔑');
  const { waiting, delayed, active, failed } = await queue.counts();
  findings.same(`${what}: only the dead letter remains`, [waiting, delayed, active, failed], [0, 0, 0, 1]);
  await queue.put('the ID of a dead letter', { id: 'dead/1' });
  const [reused] = await consume(queue, 1);
  const deadIds = (await queue.failed()).map(({ id }) => id);
  findings.same(
    `${what}: a dead letter's ID is free`,
    [reused?.text, deadIds],
    ['the ID of a dead letter', ['dead/1']],
  );
}

/** Only the stored timetable can tell a process with other times which runs were planned. */
async function continueTimetable(
  { findings, what }: Check,
  shared: recipes.Coordination,
  { firstPlannedAt }: WrittenFacts,
): Promise<void> {
  if (firstPlannedAt === undefined) return;
  const runs: recipes.Run[] = [];
  await using _changed = shared.schedule('billing', '0 0 1 7 *', (run) => void runs.push(run), { catchUp: true });
  await until('the changed schedule catches up', () => runs.length > 0, TIMEOUT_MS);
  findings.same(`${what}: the first missed time of a replaced timetable`, Number(runs[0]?.missed[0]), firstPlannedAt);
}

async function continueSchedule(
  { findings, what }: Check,
  shared: recipes.Coordination,
  written: WrittenFacts,
): Promise<void> {
  const runs: recipes.Run[] = [];
  // The schedule ends three seconds after the failed run, so the result does not depend on today's date.
  const lastAt = written.failedRunAt + 3_000;
  const nextRun = (after: Date): Date | null => {
    const next = (Math.floor(after.getTime() / 1_000) + 1) * 1_000;
    return next > lastAt ? null : new Date(next);
  };
  await using catchingUp = shared.schedule('report', { nextRun }, (run) => void runs.push(run), { catchUp: true });
  await until('the schedule catches up', () => runs.length > 0, TIMEOUT_MS);
  const missed: number[] = [];
  for (let at = written.completedRunAt + 1_000; at < lastAt; at += 1_000) missed.push(at);
  const caughtUp = runs.map((run) => [Number(run.at), run.missed.map(Number)]);
  findings.same(`${what}: the latest missed run, and those before it`, caughtUp, [[lastAt, missed]]);
  const failed = await catchingUp.failed();
  const listed = failed.map(({ at, state, attempts, error }) => [Number(at), state, attempts, error]);
  findings.same(`${what}: failed runs`, listed, [[written.failedRunAt, 'failed', 1, 'out of paper']]);
  await catchingUp.stop();

  await failed[0]?.retry();
  await using schedule = shared.schedule('report', EVERY_SECOND, (run) => void runs.push(run), { catchUp: true });
  await until('the failed run is retried', async () => (await schedule.failed()).length === 0, TIMEOUT_MS);
  const attempts = runs.filter(({ at }) => Number(at) === written.failedRunAt).map(({ attempt }) => attempt);
  findings.same(`${what}: further attempts of the failed run`, attempts, [2]);
  await until('the schedule runs today', () => runs.some(({ at }) => Number(at) > lastAt), TIMEOUT_MS);
}
