/** The console's lists of keys, queues, dead letters and schedules. */
import { isUtf8 } from 'node:buffer';
import { type FoundJob, parseFailure, parseJob, summarizeQueue, summarizeSchedule } from '../../api/recipe-survey.ts';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import { NO_LEASE } from '../../model/kv/kv.ts';
import { prefixRange } from '../../model/kv/prefix-range.ts';
import { leaseText } from '../../model/workloads/lock-keys.ts';
import { identifyDeadLetter, isOverdue, parseJobKey } from '../../model/workloads/recipe-keys.ts';
import { countKeys, type ListRequest, type ListRules, readPage, toBytes } from './store-pages.ts';
import { readKeys } from './store-reads.ts';
import type { DeadLetterRow, DirectoryRow, KeyRow, ListPage, QueueRow, ScheduleRow } from './view/lists.ts';

const DIRECTORY_BYTES_MAX = 2_048;

/** Lists one level of keys and directories, or all keys with the prefix that contain the search text. */
export function listKeys(request: ListRequest): Promise<ListPage<KeyRow | DirectoryRow>> {
  const { store, prefix, find } = request;
  const directoryOf = (key: string): string | undefined => {
    // A slash directly after the prefix is part of the name, because etcd users often start their keys with one.
    const directory = key.slice(0, key.indexOf('/', prefix.length + 1) + 1);
    // The page could not open a directory whose name is not text, or does not fit in a URL.
    const canOpen = directory !== '' && directory.length <= DIRECTORY_BYTES_MAX && isText(directory);
    return find === '' && canOpen ? directory : undefined;
  };
  const rules: ListRules = {
    itemOf: (key) => directoryOf(key) ?? (key.includes(find) ? key : undefined),
    skipOf: directoryOf,
    countsKeys: find === '',
  };
  return readPage<KeyRow | DirectoryRow>(request, rules, async ({ id, kv: { modRevision, version, lease } }) => {
    const name = displayed(id);
    const bytes = toBytes(id);
    if (directoryOf(id) === id) return { kind: 'directory', name, count: await countKeys(store, prefixRange(bytes)) };
    const keyBase64 = bytes.toString('base64');
    return { kind: 'key', name, keyBase64, modRevision, version, lease: leaseText(lease ?? NO_LEASE) };
  });
}

export function listQueues(request: ListRequest, now: number): Promise<ListPage<QueueRow>> {
  return readPage(request, jobRules('queue', request), ({ kv }) =>
    summarizeQueue((query) => readKeys(request.store, query), parseJob(kv) as FoundJob, now, true),
  );
}

export function listSchedules(request: ListRequest, now: number): Promise<ListPage<ScheduleRow>> {
  return readPage(request, jobRules('schedule', request), async ({ kv }) => {
    const job = parseJob(kv) as FoundJob;
    const { dueAt, ...summary } = await summarizeSchedule((query) => readKeys(request.store, query), job, true);
    const nextRunAt = Number.isFinite(dueAt) ? dueAt : undefined;
    return { ...summary, nextRunAt, isOverdue: isOverdue({ dueAt }, now), failedPrefix: job.failedPrefix };
  });
}

/** Lists the dead letters of the queue whose keys have the request's prefix, and searches their IDs. */
export function listDeadLetters(request: ListRequest): Promise<ListPage<DeadLetterRow>> {
  const { store, prefix: queue, find } = request;
  const prefix = `${queue}failed/`;
  const idOf = (key: string): string => identifyDeadLetter(key.slice(prefix.length), 0).id;
  const rules: ListRules = { itemOf: (key) => (idOf(key).includes(find) ? key : undefined), countsKeys: find === '' };
  return readPage({ ...request, prefix }, rules, async ({ id: key, kv: { modRevision } }) => {
    const logKey = toBytes(`${queue}errors/${key.slice(prefix.length)}`);
    const query = { key: logKey, rangeEnd: EMPTY_BYTES, limit: 0, keysOnly: false, countOnly: false };
    const [log] = (await readKeys(store, query)).kvs;
    const keyBase64 = toBytes(key).toString('base64');
    const ids = { id: displayed(idOf(key)), exactId: toBytes(idOf(key)).toString() };
    return { ...ids, keyBase64, modRevision, ...parseFailure(log?.value ?? EMPTY_BYTES) };
  });
}

function jobRules(kind: 'queue' | 'schedule', { find }: ListRequest): ListRules {
  return {
    itemOf: (key) => {
      const job = jobOf(key);
      return job?.kind === kind && `${job.namespace}/${job.name}`.includes(find) ? job.prefix : undefined;
    },
    skipOf: (key) => jobOf(key)?.prefix,
  };
}

/** Returns the queue or schedule that a key belongs to. Most keys are ruled out without a regular expression. */
export function jobOf(key: string): ReturnType<typeof parseJobKey> {
  return key.includes('/.') ? parseJobKey(key) : undefined;
}

function isText(binary: string): boolean {
  return !/[\u0000-\u001f\u007f]/.test(binary) && (!/[\u0080-\u00ff]/.test(binary) || isUtf8(toBytes(binary)));
}

/** Decodes a binary string. If it is not text, the bytes other than printable ASCII are written as `\xff`. */
export function displayed(binary: string): string {
  if (isText(binary)) return toBytes(binary).toString();
  return binary.replace(/[^ -~]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`);
}
