/** An item's attempt log, and how each delivery changes it. */
import type { KeyValue, StoreOperation } from '../../model/kv/kv.ts';
import { initialAttemptLog, LARGE_ITEM_BYTES } from '../../model/workloads/recipe-keys.ts';
import type { QueueKeys } from './queue-keys.ts';
import { isInteger, parseDetails } from '../schedule/run-record.ts';
import { decodeText, encodeText, putting } from '../store/store.ts';

const CONSUMER_LOST_MESSAGE = 'its consumer died or lost its lease';
const COUNTS = ['crashes', 'releases', 'bytes', 'rank'] as const;
const FLAGS = ['isReleased', 'isFinal'] as const;

export interface AttemptLog {
  /** The number of times that the item has been delivered, without the deliveries that were released. */
  readonly attempts: number;
  /** The reason why the last delivery failed. It is empty during a delivery, and so remains empty after a crash. */
  readonly error: string;
  /** The number of consecutive earlier deliveries that ended in a crash. */
  readonly crashes?: number;
  /** The number of consecutive deliveries that the application has released. */
  readonly releases?: number;
  /** The size of the value, if it is large. */
  readonly bytes?: number;
  /** Orders the items that one write has added: by rank, which defaults to 0, and then by ID. A claim drops it. */
  readonly rank?: number;
  /** Whether the last delivery was released. */
  readonly isReleased?: boolean;
  /** Whether the item has failed for good, but could not be moved to the list of failed items. */
  readonly isFinal?: boolean;
  /** Identifies the claim that has written this log, for a consumer that has missed the response. */
  readonly claim?: string;
}

/** A log as it was read from the store. `kv` is undefined if the item has none. */
export interface StoredLog {
  readonly kv: KeyValue | undefined;
  readonly log: AttemptLog;
}

export const NO_LOG: StoredLog = { kv: undefined, log: { attempts: 0, error: '' } };

export function formatLog(log: AttemptLog): Uint8Array {
  return encodeText(JSON.stringify(log));
}

export function parseLog(kv: KeyValue | undefined): AttemptLog {
  const details = kv === undefined ? {} : parseDetails(decodeText(kv.value));
  const { attempts, error } = details;
  const known = [
    ...COUNTS.filter((name) => isInteger(details[name])),
    ...FLAGS.filter((name) => details[name] === true),
  ];
  return {
    attempts: isInteger(attempts) ? attempts : 0,
    error: typeof error === 'string' ? error : '',
    ...Object.fromEntries(known.map((name) => [name, details[name]])),
  };
}

export function sizeHint({ length }: Uint8Array): Pick<AttemptLog, 'bytes'> {
  return length > LARGE_ITEM_BYTES ? { bytes: length } : {};
}

/** Returns the operations that add an item to the back of the queue. */
export function puttingItem({ items, attempts }: QueueKeys, id: string, value: Uint8Array, rank = 0): StoreOperation[] {
  const item = putting(items + id, value);
  const log = rank === 0 ? initialAttemptLog(value) : formatLog({ ...NO_LOG.log, ...sizeHint(value), rank });
  return log === undefined ? [item] : [item, putting(attempts + id, log)];
}

/** For an item that is not claimed, returns how many of its latest deliveries have ended in a crash. */
export function countCrashes(log: AttemptLog): number {
  return (log.crashes ?? 0) + Number(hasCrashed(log));
}

/** Returns the reason why the item must not be delivered again, if there is one. */
export function finalErrorOf(log: AttemptLog, maxAttempts: number): string | undefined {
  return log.isFinal === true || log.attempts >= maxAttempts ? log.error || CONSUMER_LOST_MESSAGE : undefined;
}

/** Returns the log for the next delivery. */
export function claimedLog(log: AttemptLog): AttemptLog {
  const { attempts, releases, bytes } = log;
  const crashes = countCrashes(log);
  return {
    attempts: attempts + 1,
    error: '',
    ...(crashes > 0 && { crashes }),
    ...(releases !== undefined && { releases }),
    ...(bytes !== undefined && { bytes }),
  };
}

export function failedLog({ attempts, bytes }: AttemptLog, error: string): AttemptLog {
  return { attempts, error, ...(bytes !== undefined && { bytes }) };
}

export function releasedLog(log: AttemptLog): AttemptLog {
  return { ...log, attempts: log.attempts - 1, isReleased: true };
}

/** A delivery whose outcome was not recorded counts as a crash, even if its process has only lost its lease. */
function hasCrashed({ attempts, error, isReleased }: AttemptLog): boolean {
  return attempts > 0 && error === '' && isReleased !== true;
}
