/** Reads the queues and schedules from a voter's own copy of the store. The leader also assesses them periodically. */
import { withTimeLimit } from '../../api/abortable.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import {
  type FoundJob,
  JOBS_MAX,
  parseJob,
  type ReadRange,
  summarizeJobs,
  surveyStore,
  toText,
  under,
} from '../../api/recipe-survey.ts';
import { CLAIMS_PAGE_KEYS, type RangeFound } from '../../api/queue-counts.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import type { JobList, JobProblems } from '../../model/health/health-report.ts';
import type { Revision, StoreQuery } from '../../model/kv/kv.ts';
import { keyAfter } from '../../model/kv/prefix-range.ts';
import {
  identifyDeadLetter,
  isOverdue,
  type JobName,
  type JobSummaries,
  type QueueSummary,
  recipePrefix,
} from '../../model/workloads/recipe-keys.ts';
import { readLocalStore, StoreUnavailableError } from './local-store.ts';
import { RevisionTimes } from './revision-times.ts';
import { utf8 } from '../../base/bytes.ts';

const POLL_MS = 10_000;
/** After a long poll, the leader rests this many times as long, up to the maximum. */
const REST_FACTOR = 100;
const POLL_MS_MAX = 20_000;
const SCRAPE_LIMIT_MS = 2_000;
/** The maximum number of queues that are assessed, and of schedules and remembered namespaces. */
const ASSESSED_MAX = 2_000;
/** The number of queues and schedules that are read at once. */
const BATCH_JOBS = 25;
const SWEEP_PAGE_KEYS = 500;
const SWEEP_PAGES_PER_POLL = 40;
const SWEEP_REST_MS = 60_000;
/** An idle queue has no keys, so some namespaces are remembered although they are empty. */
const EMPTY_NAMESPACES_MAX = 100;
/** A queue is stalled if items have waited this long and none is claimed. */
const UNCLAIMED_MS = 60_000;
/** With claimed items, the limit is higher, because a long job looks the same as one that hangs. */
const CLAIMED_MS = 900_000;
/** How long a dead letter counts as new. */
const DEAD_LETTER_MS = 900_000;
/** The number of keys in which to look for the newest dead letter. An old one gets a new key when it is set aside. */
const RECENT_DEAD_LETTERS = 100;

interface QueueState {
  readonly summary: QueueSummary;
  /** The revision that created the oldest waiting item, or 0 if there is none. */
  readonly oldest: Revision;
  readonly oldestId?: string | undefined;
  /** When the longest wait started. Like `progressAt`, it is on the monotonic clock. */
  readonly dueSince: number | undefined;
  readonly progressAt: number;
}

type ListedId = readonly [id: string, created: Revision];

export class JobMonitor {
  /** The result of the leader's last poll. */
  problems: JobProblems = {};
  readonly #handle: Pick<NodeHandle, 'view' | 'now'>;
  readonly #store: Pick<StoreAccess, 'submit' | 'revision' | 'isReplaying'>;
  readonly #range: ReadRange;
  readonly #wall: () => number;
  readonly #times: RevisionTimes = new RevisionTimes();
  #namespaces: Set<string> = new Set();
  #jobs: readonly FoundJob[] = [];
  /** The revision at which `#jobs` was known to be complete. A store that was never written to is at revision 1. */
  #searchedAt: Revision = 1;
  #sweep: { key: Uint8Array; readonly revision: Revision } | undefined;
  #sweepAt = 0;
  /** By key prefix. */
  #queues: ReadonlyMap<string, QueueState> = new Map();
  #unhealthy: readonly FoundJob[] = [];
  #pollAt = 0;

  constructor(
    handle: Pick<NodeHandle, 'view' | 'now'>,
    store: Pick<StoreAccess, 'submit' | 'revision' | 'isReplaying'>,
    wall: () => number,
  ) {
    this.#handle = handle;
    this.#store = store;
    this.#range = readLocalStore(store);
    this.#wall = wall;
  }

  /**
   * Reads the figures for a scrape. Resolves with undefined if this node's copy may be outdated, or if it cannot be read
   * in time, because the other metrics matter most then.
   */
  async read(): Promise<JobSummaries | undefined> {
    const { kind, leader, room: diskSpace } = this.#handle.view();
    const isWorkingVoter = kind === 'voter' && leader !== undefined && diskSpace !== 'full';
    if (!isWorkingVoter || this.#store.revision <= 1) return undefined;
    return await withTimeLimit(this.#summarize(), SCRAPE_LIMIT_MS, () => new StoreUnavailableError()).catch(
      () => undefined,
    );
  }

  /** Updates `problems` if a poll is due. Call it every few seconds. */
  async poll(): Promise<void> {
    const { role, leader } = this.#handle.view();
    const startedAt = this.#handle.now();
    const isCurrent = (role === 'Leader' || role === 'Follower') && leader !== undefined && !this.#store.isReplaying;
    if (isCurrent) this.#times.note(this.#store.revision, startedAt);
    if (!isCurrent || role !== 'Leader') {
      this.problems = {};
      this.#queues = new Map();
      this.#unhealthy = [];
      return;
    }
    if (startedAt < this.#pollAt) return;
    this.#pollAt = Number.POSITIVE_INFINITY;
    try {
      await this.#search();
      await this.#assess();
    } catch (error) {
      if (!(error instanceof StoreUnavailableError)) throw error;
    } finally {
      const now = this.#handle.now();
      this.#pollAt = now + Math.min(POLL_MS_MAX, Math.max(POLL_MS, REST_FACTOR * (now - startedAt)));
    }
  }

  async #summarize(): Promise<JobSummaries> {
    const survey = await surveyStore(this.#range);
    // The limit on series must not drop a job that has a problem.
    const found = survey.isComplete
      ? survey.jobs
      : [...this.#unhealthy, ...survey.jobs, ...(this.#handle.view().role === 'Leader' ? this.#jobs : [])];
    const distinct = [...new Map(found.map((job) => [job.prefix, job])).values()];
    const jobs = ['queue', 'schedule'].flatMap((kind) =>
      distinct.filter((job) => job.kind === kind).slice(0, JOBS_MAX),
    );
    const { queues, schedules } = await summarizeJobs(this.#range, { jobs }, this.#wall(), false);
    const now = this.#handle.now();
    const withAge = (queue: QueueSummary): QueueSummary => {
      const state = this.#queues.get(recipePrefix(queue.namespace, 'queue', queue.name));
      return { ...queue, oldestDueMs: state && (queue.counts.waiting === 0 ? 0 : now - (state.dueSince ?? now)) };
    };
    return { queues: queues.map(withAge), schedules };
  }

  async #search(): Promise<void> {
    const { revision } = this.#store;
    if (revision === this.#searchedAt) return;
    const sweptAt = await this.#continueSweep();
    const { jobs, isComplete } = await surveyStore(this.#range, {
      jobsMax: ASSESSED_MAX,
      namespaces: this.#namespaces,
    });
    this.#jobs = jobs;
    const active = new Set(jobs.map(({ namespace }) => namespace));
    const empty = [...this.#namespaces].filter((namespace) => !active.has(namespace));
    this.#namespaces = new Set([...empty.slice(-EMPTY_NAMESPACES_MAX), ...active]);
    if (isComplete || sweptAt === revision) {
      this.#searchedAt = revision;
      this.#sweep = undefined;
    } else this.#sweep ??= { key: under('').key, revision };
  }

  /**
   * A survey skips parts of a large store, so this reads every key over several polls to find the namespaces in them.
   * At the end of the store, it resolves with the revision at which the sweep started.
   */
  async #continueSweep(): Promise<Revision | undefined> {
    const sweep = this.#sweep;
    if (sweep === undefined || this.#handle.now() < this.#sweepAt) return undefined;
    for (let page = 0; page < SWEEP_PAGES_PER_POLL; page++) {
      const { kvs } = await this.#range({ ...under(''), key: sweep.key, limit: SWEEP_PAGE_KEYS, keysOnly: true });
      const jobs = kvs.map(parseJob);
      for (const job of jobs)
        if (job !== undefined && this.#namespaces.size < ASSESSED_MAX) this.#namespaces.add(job.namespace);
      const last = kvs[SWEEP_PAGE_KEYS - 1];
      if (last === undefined) {
        this.#sweep = undefined;
        this.#sweepAt = this.#handle.now() + SWEEP_REST_MS;
        return sweep.revision;
      }
      const job = jobs.at(-1);
      sweep.key = job === undefined ? keyAfter(last.key) : under(job.prefix).rangeEnd;
    }
    return undefined;
  }

  async #assess(): Promise<void> {
    const problems: Record<JobList, JobName[]> = {
      stalledQueues: [],
      deadLetters: [],
      overdueSchedules: [],
      failingSchedules: [],
    };
    const states = new Map<string, QueueState>();
    const unhealthy: FoundJob[] = [];
    const assessJob = async (job: FoundJob): Promise<void> => {
      const report = (list: JobList): void => {
        problems[list].push(job);
        unhealthy.push(job);
      };
      const wall = this.#wall();
      const { queues, schedules } = await summarizeJobs(this.#range, { jobs: [job] }, wall, false);
      for (const { dueAt, isFailing } of schedules) {
        // An operator has retired the schedule, or its keys do not record a due time.
        if (dueAt === undefined) continue;
        if (isOverdue({ dueAt }, wall)) report('overdueSchedules');
        if (isFailing) report('failingSchedules');
      }
      for (const queue of queues) {
        const state = await this.#readProgress(job.prefix, queue);
        states.set(job.prefix, state);
        const limitMs = queue.counts.active > 0 ? CLAIMED_MS : UNCLAIMED_MS;
        if (this.#handle.now() - state.progressAt >= limitMs) report('stalledQueues');
        const hasNewDeadLetter = queue.counts.failed > 0 && (await this.#hasNewDeadLetter(job.prefix));
        if (hasNewDeadLetter) report('deadLetters');
      }
    };
    for (let at = 0; at < this.#jobs.length; at += BATCH_JOBS)
      await Promise.all(this.#jobs.slice(at, at + BATCH_JOBS).map(assessJob));
    this.problems = problems;
    this.#queues = states;
    this.#unhealthy = unhealthy;
  }

  async #readProgress(prefix: string, summary: QueueSummary): Promise<QueueState> {
    const now = this.#handle.now();
    if (summary.counts.waiting === 0) return { summary, oldest: 0, dueSince: undefined, progressAt: now };
    const before = this.#queues.get(prefix);
    const [oldestId, oldest = 0] = (await this.#findOldestWaiting(prefix, before)) ?? [];
    const [timer] = await this.#list(`${prefix}timers/`, { limit: 1 });
    const timerAgeMs = this.#wall() - Number.parseInt(timer?.[0] ?? '', 10) || 0;
    const dueSince = now - Math.max(oldest === 0 ? 0 : this.#times.ageMs(oldest, now), timerAgeMs);
    const isUnchanged =
      before?.dueSince !== undefined &&
      before.oldest === oldest &&
      before.oldestId === oldestId &&
      before.summary.claimRevision >= summary.claimRevision &&
      before.summary.counts.active === summary.counts.active &&
      before.summary.counts.waiting <= summary.counts.waiting;
    return {
      summary,
      oldest,
      oldestId,
      dueSince,
      progressAt: isUnchanged ? Math.max(before.progressAt, dueSince) : now,
    };
  }

  async #findOldestWaiting(prefix: string, before: QueueState | undefined): Promise<ListedId | undefined> {
    const claims = `${prefix}taken/`;
    const items = `${prefix}items/`;
    const taken = new Set<string>();
    for (let key: Uint8Array | undefined = utf8(claims); key !== undefined;) {
      const { kvs }: RangeFound = await this.#range({ ...under(claims), key, keysOnly: true, limit: CLAIMS_PAGE_KEYS });
      for (const kv of kvs) taken.add(toText(kv.key).slice(claims.length));
      const last = kvs[CLAIMS_PAGE_KEYS - 1];
      key = last && keyAfter(last.key);
    }
    // Sorting examines every item, which is unnecessary while the oldest one is still waiting.
    const [previous] = await this.#list(items, { key: utf8(items + (before?.oldestId ?? '')), limit: 1 });
    if (previous !== undefined && previous[1] === before?.oldest && !taken.has(previous[0])) return previous;
    const limit = Math.min(taken.size + 1, CLAIMS_PAGE_KEYS);
    for (let minCreateRevision = 0; ;) {
      const page = await this.#list(items, { target: 'createRevision', order: 'ascend', limit, minCreateRevision });
      const waiting = page.find(([id]) => !taken.has(id));
      const lastCreated = page[limit - 1]?.[1];
      if (waiting !== undefined || lastCreated === undefined) return waiting;
      // The page may end among the items of one write, so the next one starts with that write.
      minCreateRevision = Math.max(lastCreated, minCreateRevision + 1);
    }
  }

  async #list(directory: string, query: Partial<StoreQuery>): Promise<ListedId[]> {
    const { kvs } = await this.#range({ ...under(directory), keysOnly: true, ...query });
    return kvs.map(({ key, createRevision }) => [toText(key).slice(directory.length), createRevision]);
  }

  async #hasNewDeadLetter(prefix: string): Promise<boolean> {
    const newestFirst = {
      target: 'createRevision',
      order: 'descend',
      limit: RECENT_DEAD_LETTERS,
      keysOnly: true,
    } as const;
    const { kvs } = await this.#range({ ...under(`${prefix}failed/`), ...newestFirst });
    const revision = Math.max(0, ...kvs.map((kv) => identifyDeadLetter(toText(kv.key), kv.createRevision).failedAt));
    return this.#times.hasWitnessed(revision) && this.#times.ageMs(revision, this.#handle.now()) < DEAD_LETTER_MS;
  }
}
