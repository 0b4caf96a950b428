/** Finds the queues and schedules in the store and summarizes them, for a node's health, its metrics and its console. */
import { compareBytes, concatBytes, utf8 } from '../base/bytes.ts';
import type { KeyValue, StoreQuery } from '../model/kv/kv.ts';
import { keyAfter, prefixRange } from '../model/kv/prefix-range.ts';
import {
  type JobName,
  type JobSummaries,
  NEVER,
  parseJobKey,
  type QueueSummary,
  recipePrefix,
  type ScheduleSummary,
} from '../model/workloads/recipe-keys.ts';
import { countQueue, type RangeFound } from './queue-counts.ts';

const PAGE_KEYS = 250;
/** After this many keys, the search skips directories that are full of other keys. */
const SURVEYED_KEYS: number = 20 * PAGE_KEYS;
/** The page size after a long queue, because more of them are likely to follow. */
const SHORT_PAGE_KEYS = 8;
/** The maximum number of pages that reveal no further queue or schedule. */
const PAGES_MAX = 60;
/** The default limit on queues, and on schedules. */
export const JOBS_MAX = 100;
/** The number of recent attempt logs in which to look for an error. Those of running jobs have none. */
const RECENT_LOGS = 64;
const SLASH = 0x2f;
const DOT = 0x2e;

export type ReadRange = (query: StoreQuery) => Promise<RangeFound>;

export interface FoundJob extends JobName {
  readonly kind: string;
  readonly prefix: string;
  /** The prefix of a schedule's failed runs. */
  readonly failedPrefix: string;
}

export interface Survey {
  readonly jobs: readonly FoundJob[];
  /** Whether `jobs` is known to be complete. */
  readonly isComplete: boolean;
}

export interface SurveyOptions {
  readonly jobsMax?: number;
  /** The namespaces that are known to have queues or schedules, which are then never skipped. */
  readonly namespaces?: Iterable<string>;
}

/** Namespaces are not registered anywhere, so this searches the keys, with a limited number of reads. */
export async function surveyStore(
  read: ReadRange,
  { jobsMax = JOBS_MAX, namespaces = [] }: SurveyOptions = {},
): Promise<Survey> {
  const search = new Search(read, jobsMax);
  await search.scan('');
  for (const namespace of search.isComplete ? [] : namespaces) {
    await search.scanUnlessSeen(`${namespace}/.queue/`);
    await search.scanUnlessSeen(`${namespace}/.schedule/`);
  }
  return { jobs: [...search.jobs.values()], isComplete: search.isComplete };
}

class Search {
  readonly jobs: Map<string, FoundJob> = new Map();
  isComplete = true;
  readonly #read: ReadRange;
  readonly #jobsMax: number;
  readonly #counts: Map<string, number> = new Map();
  /** The directories in which jobs were found. */
  readonly #seen: Set<string> = new Set();
  #otherKeys = 0;

  constructor(read: ReadRange, jobsMax: number) {
    this.#read = read;
    this.#jobsMax = jobsMax;
  }

  async scanUnlessSeen(directory: string): Promise<void> {
    if (!this.#seen.has(directory)) await this.scan(directory);
  }

  async scan(prefix: string): Promise<void> {
    let query = { ...under(prefix), limit: PAGE_KEYS, keysOnly: true };
    for (let pagesLeft = PAGES_MAX; pagesLeft > 0;) {
      const { kvs } = await this.#read(query);
      const known = this.jobs.size;
      const found = kvs.map((kv) => this.#add(kv));
      const first = kvs[0];
      const last = kvs[query.limit - 1];
      if (first === undefined || last === undefined) return;
      if (this.jobs.size === known) pagesLeft -= 1;
      const job = found.at(-1);
      const isLongQueue = job?.kind === 'queue' && job.prefix === found[0]?.prefix;
      const key = this.#skip(first.key, last.key, job) ?? keyAfter(last.key);
      query = { ...query, key, limit: isLongQueue ? SHORT_PAGE_KEYS : PAGE_KEYS };
    }
    this.isComplete = false;
  }

  #add(kv: KeyValue): FoundJob | undefined {
    const job = parseJob(kv);
    if (job === undefined) this.#otherKeys += 1;
    else if (!this.jobs.has(job.prefix)) {
      const count = this.#counts.get(job.kind) ?? 0;
      this.#counts.set(job.kind, count + 1);
      this.#seen.add(directoryOf(job));
      if (count < this.#jobsMax) this.jobs.set(job.prefix, job);
      else this.isComplete = false;
    }
    return job;
  }

  /** Returns the key at which to continue, if the keys that follow a page need not be read. */
  #skip(first: Uint8Array, last: Uint8Array, job: FoundJob | undefined): Uint8Array | undefined {
    if (job !== undefined && !this.jobs.has(job.prefix)) return under(directoryOf(job)).rangeEnd;
    if (job?.kind === 'queue') return under(job.prefix).rangeEnd;
    if (job !== undefined || this.#otherKeys < SURVEYED_KEYS) return undefined;
    this.isComplete = false;
    return skipSimilar(first, last);
  }
}

/** Skips the keys that resemble a page, but not the recipes in their directory, whose names start with a dot. */
function skipSimilar(first: Uint8Array, last: Uint8Array): Uint8Array | undefined {
  const common = last.subarray(
    0,
    last.findIndex((byte, at) => byte !== first[at]),
  );
  const directory = common.subarray(0, common.lastIndexOf(SLASH) + 1);
  if (directory.length === 0) {
    // Keys such as `user:12ab` and `user123` have a stem instead of a directory.
    const stem = /^[a-z]+[:_-](?=[\da-f-]*$)/i.exec(toText(common))?.[0];
    if (stem !== undefined) return under(stem).rangeEnd;
    const word = /^[a-z]*(?=\d+$)/i.exec(toText(common))?.[0];
    return word === undefined ? undefined : under(`${word}9`).rangeEnd;
  }
  if (last[directory.length] === DOT) return undefined;
  const recipes = concatBytes([directory, Uint8Array.of(DOT)]);
  return compareBytes(last, recipes) < 0 ? recipes : prefixRange(directory).rangeEnd;
}

function directoryOf({ namespace, kind }: FoundJob): string {
  return `${namespace}/.${kind}/`;
}

export function parseJob({ key }: KeyValue): FoundJob | undefined {
  const job = key.includes(DOT) ? parseJobKey(toText(key)) : undefined;
  return job && { ...job, failedPrefix: recipePrefix(job.namespace, 'schedule-failed', job.name) };
}

export async function summarizeJobs(
  read: ReadRange,
  { jobs }: Pick<Survey, 'jobs'>,
  now: number,
  withErrors: boolean,
): Promise<JobSummaries> {
  const ofKind = (wanted: string): FoundJob[] => jobs.filter(({ kind }) => kind === wanted);
  return {
    queues: await Promise.all(ofKind('queue').map((job) => summarizeQueue(read, job, now, withErrors))),
    schedules: await Promise.all(ofKind('schedule').map((job) => summarizeSchedule(read, job, withErrors))),
  };
}

/** `lastError` is empty unless `withErrors` is set, because finding it examines every failure. */
export async function summarizeQueue(
  read: ReadRange,
  { namespace, name, prefix }: FoundJob,
  now: number,
  withErrors: boolean,
): Promise<QueueSummary> {
  return {
    namespace,
    name,
    ...(await countQueue((queries) => Promise.all(queries.map(read)), prefix, now)),
    lastError: withErrors ? await readLastError(read, [`${prefix}attempts/`, `${prefix}errors/`]) : '',
  };
}

export async function summarizeSchedule(
  read: ReadRange,
  { namespace, name, prefix, failedPrefix }: FoundJob,
  withErrors: boolean,
): Promise<ScheduleSummary> {
  const { kvs } = await read(under(prefix));
  const values = new Map(kvs.map(({ key, value }) => [toText(key).slice(prefix.length), toText(value)]));
  const [time, state] = values.get('last')?.split(' ') ?? [];
  const lastRunAt = parseTime(time);
  const nextAt = values.get('next') === NEVER ? Number.POSITIVE_INFINITY : parseTime(values.get('next'));
  const failedRuns = (await read({ ...under(failedPrefix), countOnly: true })).count;
  return {
    namespace,
    name,
    isRunning: values.has('running'),
    lastRunAt,
    // A schedule that last ran before version 0.7.0 has only `last`.
    succeededAt:
      Math.max(parseTime(values.get('succeeded')) ?? 0, state === 'done' ? (lastRunAt ?? 0) : 0) || undefined,
    dueAt: nextAt !== undefined && nextAt <= (lastRunAt ?? 0) ? Number.POSITIVE_INFINITY : nextAt,
    isFailing: failedRuns > 0 && (state === 'failed' || (state !== 'done' && values.has('failing'))),
    failedRuns,
    lastError: withErrors ? await readLastError(read, [failedPrefix]) : '',
  };
}

async function readLastError(read: ReadRange, prefixes: readonly string[]): Promise<string> {
  const newestFirst = { target: 'modRevision', order: 'descend', limit: RECENT_LOGS } as const;
  const pages = await Promise.all(prefixes.map((prefix) => read({ ...under(prefix), ...newestFirst })));
  const logs = pages.flatMap(({ kvs }) => kvs).sort((a, b) => b.modRevision - a.modRevision);
  return logs.map(({ value }) => parseFailure(value).error).find((error) => error !== '') ?? '';
}

/** Parses the log of a queue item or of a failed run. */
export function parseFailure(log: Uint8Array): { readonly attempts: number; readonly error: string } {
  try {
    const { attempts, error } = JSON.parse(toText(log)) as Readonly<Record<string, unknown>>;
    return { attempts: typeof attempts === 'number' ? attempts : 0, error: typeof error === 'string' ? error : '' };
  } catch {
    return { attempts: 0, error: '' };
  }
}

function parseTime(text = ''): number | undefined {
  const at = Date.parse(text);
  return Number.isNaN(at) ? undefined : at;
}

export function under(prefix: string): StoreQuery {
  return { ...prefixRange(utf8(prefix)), limit: 0, keysOnly: false, countOnly: false };
}

export function toText(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
}
