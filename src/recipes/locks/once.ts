/** Runs a job once, in whichever process gets to it first. */
import { type Check, optional, wholeNumber } from '../../base/arguments.ts';
import { optionFields } from '../../io/option-fields.ts';
import type { Context } from '../context.ts';
import { StoreRefusedError } from '../errors.ts';
import { type Hold, toLostError, type Term } from '../hold.ts';
import { sharedTimer } from './shared-timers.ts';
import { takeTurn } from './wait-queue.ts';
import { created, decodeText, encodeText, putting, reading } from '../store/store.ts';
import { WAIT_CHECKS, Waiting, type WaitOptions } from '../waiting.ts';

const EXPIRY_MS_MIN = 1_000;
const EXPIRY_MS_MAX = 3_650 * 86_400_000;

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

export interface OnceResult {
  /** Whether this call ran the job. */
  readonly ranHere: boolean;
  /**
   * What the job returned, or an empty string if it returned nothing. Only strings are stored, so other calls get an
   * empty string in place of another value, or of a string that is too large to store.
   */
  readonly result: string;
}

export type OnceJob = (term: Term) => Promise<string | void> | string | void;

/** The options limit the wait for the job. Once the job has started here, the call waits for it and for its record. */
export async function once(context: Context, name: string, job: OnceJob, options?: OnceOptions): Promise<OnceResult> {
  const keyPrefix = context.keyPrefix('once', name);
  const doneKey = `${keyPrefix}done`;
  const what = `once ${name}`;
  const waiting = new Waiting(context, options);
  const readResult = async (): Promise<OnceResult | undefined> => {
    const [done] = (await waiting.read(what, reading(doneKey))).kvs;
    return done && { ranHere: false, result: decodeText(done.value) };
  };
  const before = await readResult();
  if (before !== undefined) return before;
  const turn = await takeTurn(
    context,
    { what, name, keyPrefix: `${keyPrefix}line/`, value: context.me },
    options,
    waiting,
  );
  let mustRun = false;
  // The caller gets the error if the job outlasts the node.
  const endWork = context.work.add();
  try {
    const meanwhile = await readResult();
    if (meanwhile !== undefined) return meanwhile;
    mustRun = true;
    return await run(context, job, turn, doneKey, options?.expireAfterMs);
  } finally {
    endWork();
    await (mustRun ? turn.release() : waiting.cleanUp(turn.release()));
  }
}

/** A job that has completed is recorded whatever it returns, because it would otherwise run again. */
async function run(
  context: Context,
  job: OnceJob,
  turn: Hold,
  doneKey: string,
  expireAfterMs: number | undefined,
): Promise<OnceResult> {
  let returned: unknown;
  try {
    returned = (await job(turn)) ?? '';
  } catch (error) {
    context.onApplicationError(error);
    throw error;
  }
  // The job may have returned early because of its signal, even though the store still has the key.
  turn.signal.throwIfAborted();
  const lease = expireAfterMs === undefined ? undefined : await sharedTimer(context, expireAfterMs);
  const record = async (text: string, problem: string): Promise<OnceResult> => {
    const value = encodeText(text);
    if (!(await context.write([created(turn.key, turn.token)], [putting(doneKey, value, lease)])))
      throw toLostError(turn);
    if (decodeText(value) !== returned)
      context.warnOnce(
        'once result',
        `once ${turn.name} has completed, but its result was not preserved for other calls: ${problem}`,
      );
    return { ranHere: true, result: returned as string };
  };
  const text = typeof returned === 'string' || Buffer.isBuffer(returned) ? returned.toString() : '';
  const problem =
    typeof returned === 'string'
      ? 'it contains an unpaired surrogate'
      : `its type is ${typeof returned}; return nothing or a string, such as JSON.stringify(value)`;
  try {
    return await record(text, problem);
  } catch (error) {
    if (!(error instanceof StoreRefusedError) || text === '') throw error;
    return await record('', error.message);
  }
}
