/** Runs a job once, in whichever process gets to it first. */
import { utf8 } from '../base/bytes.ts';
import { toKvEntry } from '../api/kv/kv-entries.ts';
import type { Context } from './context.ts';
import { type Hold, toLostError, type Term } from './hold.ts';
import { takeTurn } from './wait-queue.ts';
import { created, putting, reading } from './store.ts';
import { Waiting, type WaitOptions } from './waiting.ts';

export interface OnceResult {
  /** Whether this call ran the job. */
  readonly ranHere: boolean;
  /**
   * The value that the job returned, in this process or another one. It is an empty string if the job returned nothing.
   */
  readonly result: string;
}

export type OnceJob = (term: Term) => Promise<string | void> | string | void;

/** The options limit the wait for the job. Once the job has started here, the call waits for it and for its record. */
export async function once(context: Context, name: string, job: OnceJob, options?: WaitOptions): Promise<OnceResult> {
  const keyPrefix = context.keyPrefix('once', name);
  const doneKey = `${keyPrefix}done`;
  const what = `once ${name}`;
  const waiting = new Waiting(context, options);
  const readResult = async (): Promise<OnceResult | undefined> => {
    const [done] = (await waiting.read(what, reading(doneKey))).kvs;
    return done && { ranHere: false, result: toKvEntry(done).text };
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
  try {
    const meanwhile = await readResult();
    if (meanwhile !== undefined) return meanwhile;
    mustRun = true;
    return await run(context, job, turn, doneKey);
  } finally {
    await (mustRun ? turn.release() : waiting.cleanUp(turn.release()));
  }
}

async function run(context: Context, job: OnceJob, turn: Hold, doneKey: string): Promise<OnceResult> {
  const result = (await job(turn)) ?? '';
  // The job may have returned early because of its signal, even though the store still has the key.
  turn.signal.throwIfAborted();
  const isStillHeld = await context.write([created(turn.key, turn.token)], [putting(doneKey, utf8(result))]);
  if (!isStillHeld) throw toLostError(turn);
  return { ranHere: true, result };
}
