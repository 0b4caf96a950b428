/** A barrier that lets a given number of processes proceed together. */
import { EMPTY_BYTES } from '../../base/bytes.ts';
import { TimedOutError } from '../../client/client-errors.ts';
import type { Context, WaitOptions } from '../context.ts';
import { LostError } from '../errors.ts';
import { joinWaitQueue } from './wait-queue.ts';
import { putting, reading } from '../store/store.ts';
import { Waiting } from '../waiting.ts';

/**
 * Resolves when `count` processes have arrived, after which the barrier stays open. A process that loses its lease
 * while it is waiting registers again.
 */
export async function barrier(context: Context, name: string, count: number, options?: WaitOptions): Promise<void> {
  const waiting = new Waiting(context, options);
  for (;;) {
    try {
      return await arrive(context, { name, count }, waiting);
    } catch (error) {
      if (!(error instanceof LostError) || context.closed.aborted || error === options?.signal?.reason) throw error;
    }
  }
}

async function arrive(
  context: Context,
  { name, count }: { readonly name: string; readonly count: number },
  waiting: Waiting,
): Promise<void> {
  const keyPrefix = context.keyPrefix('barrier', name);
  const open = `${keyPrefix}open`;
  const what = `barrier ${name}`;
  const { hold } = await joinWaitQueue(
    context,
    { what, name, keyPrefix: `${keyPrefix}here/`, permits: count, value: context.me },
    waiting,
  );
  const countArrivals = async (): Promise<number> =>
    (await waiting.read(what, reading({ prefix: `${keyPrefix}here/` }, { countOnly: true }))).count;
  try {
    for (;;) {
      // Start the wait at this revision, because another process may open the barrier and leave before the next read.
      const { kvs: opened, revision } = await waiting.read(what, reading(open));
      if (opened.length > 0) return;
      if ((await countArrivals()) >= count) {
        await waiting.bound(what, context.write([], [putting(open, EMPTY_BYTES)]));
        return;
      }
      // The last process to arrive opens the barrier, so the others need not be notified of each arrival.
      if (!(await waiting.event({ ...reading(open), after: revision, without: 'delete' }, hold.signal)))
        throw new TimedOutError(`${what}: only ${await countArrivals()} of ${count} participants arrived in time`);
    }
  } finally {
    await waiting.cleanUp(hold.release());
  }
}
