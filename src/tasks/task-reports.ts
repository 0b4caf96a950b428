/** Describes a set's tasks in this process: for operators, for the metrics, and for its health flags. */
import type { ShardMap } from '../model/shards/shard-map.ts';
import type {
  TaskPage,
  TaskRequest,
  TaskRow,
  TaskSelection,
  TaskStatus,
  TaskTotals,
} from '../model/workloads/task-requests.ts';
import type { TaskCounts } from '../model/workloads/task-sets.ts';
import type { SetSample } from './set-health.ts';
import type { StoredRecords } from './stored-records.ts';
import type { TaskRunner } from './task-runner.ts';

/** A task that fails at once reaches this count after 2 s. Fewer errors are routine, and no reason for an alert. */
const KEEPS_FAILING = 3;

type Key = number | string;

export interface SetSnapshot {
  readonly runner: TaskRunner<Key>;
  readonly records: StoredRecords;
  readonly map: ShardMap | undefined;
  readonly now: number;
}

export function sampleSet({ runner: { keys, runs, histories }, now }: SetSnapshot): SetSample {
  const failures: number[] = [];
  let assigned = 0;
  for (const { phase, key } of runs.values()) if (phase === 'running' && !histories.has(key)) assigned += 1;
  for (const [key, history] of histories) {
    const count = history.failuresAt(now, runs.get(key));
    if (count > 0) failures.push(count);
  }
  return { keys: keys.size, assigned: assigned + histories.size, failures };
}

/** The figures that take a pass over the tasks that have failed. */
export function countProblems({ runner, now }: SetSnapshot): Pick<TaskCounts, 'failing' | 'stalled'> {
  const counts = { failing: 0, stalled: 0 };
  for (const [key, history] of runner.histories) {
    const run = runner.runs.get(key);
    const failures = history.failuresAt(now, run);
    // A task that has stalled once is fine as soon as it has made progress again.
    const isBack = failures === 1 && run?.phase === 'running' && run.progressAt > run.startedAt;
    if (history.lastEnd === 'stalled') counts.stalled += Number(failures > 0 && !isBack);
    else counts.failing += Number(failures >= KEEPS_FAILING);
  }
  return counts;
}

export function respond(request: TaskRequest, snapshot: SetSnapshot): TaskPage {
  const { runner } = snapshot;
  const { keys } = runner;
  if (request.kind === 'count') return { rows: [], more: false, totals: countTasks(snapshot, request) };
  if (request.kind === 'list') {
    const { after, limit, onlyFailing = false, search = '' } = request;
    const matches = (key: Key): boolean => (!onlyFailing || isFailing(key, snapshot)) && String(key).includes(search);
    const page = keys.page(after === undefined ? undefined : keys.parse(after), limit + 1, matches);
    return { rows: page.slice(0, limit).map((key) => describe(key, snapshot)), more: page.length > limit };
  }
  const key = keys.parse(request.key);
  const rows = keys.has(key) ? [describe(key, snapshot)] : [];
  if (request.kind === 'restart' && keys.has(key)) runner.restart(key);
  return { rows, more: false };
}

function countTasks(snapshot: SetSnapshot, { search = '' }: TaskSelection): TaskTotals {
  const { keys, runs, histories, unfinishedRuns } = snapshot.runner;
  const totals = { tasks: 0, running: 0, failing: 0, paused: 0, digest: keys.digest, unfinishedRuns };
  for (const key of keys.all()) {
    if (search !== '' && !String(key).includes(search)) continue;
    totals.tasks += 1;
    if (snapshot.records.isPaused(key)) totals.paused += 1;
    else if (isFailing(key, snapshot)) totals.failing += 1;
    else if (runs.has(key) || histories.has(key)) totals.running += 1;
  }
  return totals;
}

function isFailing(key: Key, { runner, now }: SetSnapshot): boolean {
  return (runner.histories.get(key)?.failuresAt(now, runner.runs.get(key)) ?? 0) > 0;
}

function describe(key: Key, snapshot: SetSnapshot): TaskRow {
  const { runner, map, now } = snapshot;
  const run = runner.runs.get(key);
  const history = runner.histories.get(key);
  return {
    key: String(key),
    status: statusOf(key, snapshot),
    shard: (map && runner.keys.shardOf(key, map)) ?? -1,
    isFailing: isFailing(key, snapshot),
    restarts: history?.restarts ?? 0,
    lastError: history?.lastError ?? '',
    token: run?.token ?? 0,
    runningMs: run === undefined ? 0 : Math.round(now - run.startedAt),
  };
}

function statusOf(key: Key, { runner, records }: SetSnapshot): TaskStatus {
  const run = runner.runs.get(key);
  if (run !== undefined) return run.phase === 'running' ? 'running' : run.reason === 'stalled' ? 'stalled' : 'stopping';
  if (records.isPaused(key)) return 'paused';
  const history = runner.histories.get(key);
  return history === undefined ? 'elsewhere' : history.isBlocked ? 'stalled' : 'restarting';
}
