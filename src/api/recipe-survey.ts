/** Finds the queues and schedules in the store and summarizes them, for a node's metrics and its console. */
import { compareBytes, concatBytes, utf8 } from '../base/bytes.ts';
import type { KeyValue, StoreQuery } from '../model/kv.ts';
import { prefixRange } from '../model/prefix-range.ts';
import {
  type JobName,
  type JobSummaries,
  parseJobKey,
  queueCountQueries,
  recipePrefix,
  toQueueCounts,
} from '../model/recipe-keys.ts';

const PAGE_KEYS = 250;
/** After this many keys, the search skips directories that are full of other keys. */
export const SURVEYED_KEYS: number = 20 * PAGE_KEYS;
const PAGES_MAX = 60;
const JOBS_MAX = 100;
/** The number of recent attempt logs in which to look for an error. Those of running jobs have none. */
const RECENT_LOGS = 64;
const SLASH = 0x2f;

export type ReadRange = (query: StoreQuery) => Promise<{ readonly kvs: readonly KeyValue[]; readonly count: number }>;

interface FoundJob extends JobName {
  readonly kind: string;
  readonly prefix: string;
  /** The prefix of a schedule's failed runs. */
  readonly failedPrefix: string;
}

export interface Survey {
  /** The first keys in the store that do not belong to a queue, without their values. */
  readonly keys: readonly KeyValue[];
  readonly jobs: readonly FoundJob[];
  /** Whether `keys` and `jobs` are known to be complete. */
  readonly isComplete: boolean;
}

/** Namespaces are not registered anywhere, so this searches the keys, with a limited number of reads. */
export async function surveyStore(read: ReadRange): Promise<Survey> {
  const all = { ...under(''), limit: PAGE_KEYS, keysOnly: true };
  const keys: KeyValue[] = [];
  const jobs = new Map<string, FoundJob>();
  let from: Uint8Array | undefined = all.key;
  for (let page = 0; page < PAGES_MAX && from !== undefined; page++) {
    const { kvs } = await read({ ...all, key: from });
    const found = kvs.map(parseJob);
    for (const [at, job] of found.entries()) {
      if (job !== undefined) jobs.set(job.prefix, job);
      if (job?.kind !== 'queue' && keys.length < SURVEYED_KEYS) keys.push(kvs[at] as KeyValue);
    }
    const [first, last, lastJob] = [kvs[0], kvs[PAGE_KEYS - 1], found.at(-1)];
    if (first === undefined || last === undefined) from = undefined;
    else if (lastJob?.kind === 'queue') from = under(lastJob.prefix).rangeEnd;
    else {
      const maySkip = keys.length === SURVEYED_KEYS && !found.some(Boolean);
      from = (maySkip ? skipDirectory(first.key, last.key) : undefined) ?? concatBytes([last.key, Uint8Array.of(0)]);
    }
  }
  const isComplete = from === undefined && keys.length < SURVEYED_KEYS && jobs.size <= JOBS_MAX;
  return { keys, jobs: [...jobs.values()].slice(0, JOBS_MAX), isComplete };
}

/** Returns the next key in the directory of both keys at which recipes may start, or else the directory's end. */
function skipDirectory(first: Uint8Array, last: Uint8Array): Uint8Array | undefined {
  const common = last.subarray(
    0,
    last.findIndex((byte, at) => byte !== first[at]),
  );
  const directory = common.subarray(0, common.lastIndexOf(SLASH) + 1);
  if (directory.length === 0) return undefined;
  const starts = ['.queue/', '.schedule/'].map((name) => concatBytes([directory, utf8(name)]));
  return starts.find((start) => compareBytes(last, start) < 0) ?? prefixRange(directory).rangeEnd;
}

function parseJob({ key }: KeyValue): FoundJob | undefined {
  const job = parseJobKey(toText(key));
  return job && { ...job, failedPrefix: recipePrefix(job.namespace, 'schedule-failed', job.name) };
}

/** `lastError` is empty unless `withErrors` is set, because finding it examines every failure. */
export async function summarizeJobs(
  read: ReadRange,
  { jobs }: Survey,
  now: number,
  withErrors: boolean,
): Promise<JobSummaries> {
  const lastErrorIn = (...prefixes: string[]): Promise<string> => readLastError(read, withErrors ? prefixes : []);
  const summarizeQueue = async ({ namespace, name, prefix }: FoundJob) => ({
    namespace,
    name,
    counts: toQueueCounts(await Promise.all(queueCountQueries(prefix, now).map(read))),
    lastError: await lastErrorIn(`${prefix}attempts/`, `${prefix}errors/`),
  });
  const summarizeSchedule = async ({ namespace, name, prefix, failedPrefix }: FoundJob) => {
    const { kvs } = await read(under(prefix));
    const values = new Map(kvs.map(({ key, value }) => [toText(key).slice(prefix.length), toText(value)]));
    const lastRunAt = Date.parse(values.get('last')?.split(' ')[0] ?? '');
    return {
      namespace,
      name,
      isRunning: values.has('running'),
      lastRunAt: Number.isNaN(lastRunAt) ? undefined : lastRunAt,
      failedRuns: (await read({ ...under(failedPrefix), countOnly: true })).count,
      lastError: await lastErrorIn(failedPrefix),
    };
  };
  return {
    queues: await Promise.all(jobs.filter(({ kind }) => kind === 'queue').map(summarizeQueue)),
    schedules: await Promise.all(jobs.filter(({ kind }) => kind === 'schedule').map(summarizeSchedule)),
  };
}

async function readLastError(read: ReadRange, prefixes: readonly string[]): Promise<string> {
  const newestFirst = { target: 'modRevision', order: 'descend', limit: RECENT_LOGS } as const;
  const pages = await Promise.all(prefixes.map((prefix) => read({ ...under(prefix), ...newestFirst })));
  const logs = pages.flatMap(({ kvs }) => kvs).sort((a, b) => b.modRevision - a.modRevision);
  return logs.map(parseError).find((error) => error !== '') ?? '';
}

function parseError({ value }: KeyValue): string {
  try {
    const { error } = JSON.parse(toText(value)) as { readonly error?: unknown };
    return typeof error === 'string' ? error : '';
  } catch {
    return '';
  }
}

function under(prefix: string): StoreQuery {
  return { ...prefixRange(utf8(prefix)), limit: 0, keysOnly: false, countOnly: false };
}

function toText(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
}
