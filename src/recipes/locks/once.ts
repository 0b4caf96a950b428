/** Runs a job once, in whichever process gets to it first. */
import { type Check, optional, wholeNumber } from '../../base/arguments.ts';
import { optionFields } from '../../io/option-fields.ts';
import type { KeyValue, Revision } from '../../model/kv/kv.ts';
import type { Context, WaitOptions } from '../context.ts';
import { ResultNotStoredError, StoreRefusedError } from '../errors.ts';
import { Hold, toLostError, type Term } from '../hold.ts';
import { formatProblem, formatResult, parseOnceRecord } from './once-record.ts';
import { sharedTimer } from './shared-timers.ts';
import { takeTurn } from './wait-queue.ts';
import { created, deleting, isLeaseNotFound, putting, reading } from '../store/store.ts';
import { WAIT_CHECKS, Waiting } from '../waiting.ts';

const EXPIRY_MS_MIN = 1_000;
const EXPIRY_MS_MAX = 3_650 * 86_400_000;
/** The maximum number of attempts to write a record, each with a different timer. */
const TIMERS_MAX = 3;

export interface OnceOptions extends WaitOptions {
  /**
   * How long the store remembers that the job has completed, in milliseconds, from 1 second to 10 years. After that,
   * the next call runs the job again. Only the call that runs the job sets this. Default: forever.
   */
  readonly expireAfterMs?: number;
}

export const ONCE_OPTIONS: Check = optional(
  optionFields({ ...WAIT_CHECKS, expireAfterMs: optional(wholeNumber(EXPIRY_MS_MIN, EXPIRY_MS_MAX)) }),
);

export interface OnceResult<Result = string> {
  /** Whether this call ran the job. */
  readonly ranHere: boolean;
  /**
   * A copy of what the job returned, or an empty string if it returned nothing. It is the same for every call, and can
   * contain JSON values, `Map`, `Set`, `Date`, bigints and bytes.
   */
  readonly result: Result extends void ? string : Result;
}

export type OnceJob<Result = string | void> = (term: Term) => Promise<Result> | Result;

/** The options limit the wait for the job. Once the job has started here, the call waits for it and for its record. */
export async function once<Result>(
  context: Context,
  name: string,
  job: OnceJob<Result>,
  options?: OnceOptions,
): Promise<OnceResult<Result>> {
  const keyPrefix = context.keyPrefix('once', name);
  const doneKey = `${keyPrefix}done`;
  const line = `${keyPrefix}line/`;
  const what = `once ${name}`;
  const waiting = new Waiting(context, options);
  const toResult = (record: Uint8Array, ranHere: boolean): OnceResult<Result> => {
    const parsed = parseOnceRecord(record);
    if ('result' in parsed) return { ranHere, result: parsed.result as OnceResult<Result>['result'] };
    throw new ResultNotStoredError(
      `${what} has completed and does not run again, but its result could not be stored (${parsed.problem}). To give later calls a result, write a string to the key ${JSON.stringify(doneKey)}`,
    );
  };
  const readResult = async (): Promise<OnceResult<Result> | undefined> => {
    const [done] = (await waiting.read(what, reading(doneKey))).kvs;
    return done && toResult(done.value, false);
  };
  const before = await readResult();
  if (before !== undefined) return before;
  /** The token of a turn at whose start the job had no record. */
  let checkedToken: Revision | undefined;
  const onRead = (done: KeyValue | undefined, token: Revision): void => {
    checkedToken = done === undefined ? token : undefined;
  };
  const waiter = { what, name, keyPrefix: line, value: context.me, alsoRead: { key: doneKey, onRead } };
  const turn = await takeTurn(context, waiter, options, waiting);
  let mustRun = false;
  // The caller gets the error if the job outlasts the node.
  const endWork = context.work.add();
  try {
    const meanwhile = checkedToken === turn.token ? undefined : await readResult();
    if (meanwhile !== undefined) return meanwhile;
    mustRun = true;
    const record = await run(context, job, turn);
    return toResult(await writeRecord(context, turn, { doneKey, line }, record, options?.expireAfterMs), true);
  } finally {
    endWork();
    await (mustRun ? turn.release() : waiting.cleanUp(turn.release()));
  }
}

/** Resolves with the job's record. It is written whatever the job returns, because the job would otherwise run again. */
async function run(context: Context, job: OnceJob<unknown>, turn: Hold): Promise<Uint8Array> {
  let record: Uint8Array;
  try {
    const returned = await job(turn);
    record = formatResult(returned === undefined ? '' : returned);
  } catch (error) {
    context.onApplicationError(error);
    throw error;
  }
  // The job may have returned early because of its signal, even though the store still has the key.
  turn.signal.throwIfAborted();
  if (!turn.held()) throw toLostError(turn);
  return record;
}

/**
 * Stores the record and ends the turn in one write. Resolves with the record, or with the reason that was stored
 * instead because the store refused it.
 */
async function writeRecord(
  context: Context,
  turn: Hold,
  { doneKey, line }: { readonly doneKey: string; readonly line: string },
  record: Uint8Array,
  expireAfterMs: number | undefined,
): Promise<Uint8Array> {
  const compares = [created(turn.key, turn.token)];
  let value = record;
  let lease = expireAfterMs === undefined ? undefined : await sharedTimer(context, expireAfterMs);
  let timers = 1;
  for (;;) {
    try {
      const operations = [putting(doneKey, value, lease), deleting(turn.key)];
      // It has the waiters' subject, because one that joined earlier in the same revision would miss the deletion.
      const write = { compares, operations, subject: line };
      await Hold.releaseBy(turn, async () => (await context.commit(write)).succeeded);
      return value;
    } catch (error) {
      if (expireAfterMs !== undefined && isLeaseNotFound(error)) {
        // The timer expired or was revoked before the write reached the store, which would have deleted the record too.
        if (timers === TIMERS_MAX) return value;
        timers += 1;
        lease = await sharedTimer(context, expireAfterMs, lease);
      } else if (error instanceof StoreRefusedError && value === record && record.length > 0) {
        value = formatProblem(error);
      } else throw error;
    }
  }
}
