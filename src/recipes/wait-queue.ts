/**
 * A wait queue that works like `etcdctl lock`. Each waiter creates a key, and may proceed once there are fewer older
 * keys than permits. The key's create revision serves as the fencing token.
 */
import { EMPTY_BYTES } from '../base/bytes.ts';
import { TimedOutError } from '../client/client-errors.ts';
import { abortable } from '../api/abortable.ts';
import { toKvBytes, type KvBytes } from '../api/kv/kv-arguments.ts';
import { toKvEntry } from '../api/kv/kv-entries.ts';
import type { Revision, StoreQuery } from '../model/kv.ts';
import type { Context } from './context.ts';
import { LostError } from './errors.ts';
import { Hold, toLostError } from './hold.ts';
import { putting, type ReadAnswer, reading, type Store } from './store.ts';
import { Waiting, type WaitOptions } from './waiting.ts';

export interface Waiter {
  /** A description of the resource for error messages, such as `lock invoice-17`. */
  readonly what: string;
  readonly name: string;
  /** The prefix of this waiter's key. */
  readonly room: string;
  /** The prefix of the keys to wait for. Default: `room`. */
  readonly before?: string;
  /** The number of waiters that may proceed at the same time. Default: 1. */
  readonly permits?: number;
  /** The value that identifies this waiter to the others. */
  readonly value: KvBytes;
}

/**
 * Resolves when it is this waiter's turn. If the session is lost in the meantime, the waiter loses its position and
 * rejoins at the back of the queue.
 */
export async function takeTurn(context: Context, waiter: Waiter, options?: WaitOptions): Promise<Hold> {
  const waiting = new Waiting(context, options);
  for (;;) {
    const joining = joinWaitQueue(context, waiter);
    const { hold, nearest } = await abortable<Joined>(options?.signal, (resolve, reject) => {
      joining.then(resolve, reject);
      // If the caller aborts in the meantime, remove the key once it has been created.
      return () =>
        void joining.then(
          (late) => late.hold.release(),
          () => undefined,
        );
    });
    try {
      if (await waitForTurn(context, { hold, nearest, place: waiter, waiting })) return hold;
      throw new TimedOutError(`${waiter.what} ${await describeHolder(context, waiter)}`);
    } catch (error) {
      await hold.release();
      context.closed.throwIfAborted();
      if (!(error instanceof LostError) || error === options?.signal?.reason) throw error;
    }
  }
}

interface Joined {
  readonly hold: Hold;
  /** The newest keys in the queue right after this waiter's key was created, or undefined if that response was lost. */
  readonly nearest: ReadAnswer | undefined;
}

/** Resolves when this waiter's key has been created at the back of the queue. */
export async function joinWaitQueue(
  context: Context,
  waiter: Pick<Waiter, 'name' | 'room' | 'value' | 'before' | 'permits'>,
): Promise<Joined> {
  const { name, room, value, before = room, permits = 1 } = waiter;
  for (;;) {
    const session = await context.session();
    const number = session.takeNumber();
    const key = `${room}${session.lease}-${number}`;
    const put = putting(key, toKvBytes(value), session.lease);
    try {
      const { revision, results } = await session.commit([], [put, { kind: 'range', ...newest(before, permits + 1) }]);
      const seen = results[1];
      const nearest = seen?.kind === 'range' ? { kvs: seen.kvs, revision } : undefined;
      const onRemoved = (): void => session.giveNumber(number);
      return { hold: new Hold({ name, session, key, token: revision, onRemoved }), nearest };
    } catch (error) {
      // Retry if the session was lost, because any key that was created is deleted with the lease.
      if (!session.signal.aborted || context.closed.aborted) throw error;
    }
  }
}

function newest(prefix: string, limit: number, maxCreateRevision: Revision = 0): StoreQuery {
  return reading({ prefix }, { target: 'createRevision', order: 'descend', maxCreateRevision, limit, keysOnly: true });
}

interface Turn extends Joined {
  readonly place: Waiter;
  readonly waiting: Waiting;
}

/** Waits for this waiter's turn. Resolves with false on timeout. */
async function waitForTurn({ store }: Context, { hold, nearest, place: waiter, waiting }: Turn): Promise<boolean> {
  const { room, before = room, permits = 1 } = waiter;
  for (let seen = nearest; ; seen = undefined) {
    // Read the waiters directly ahead of this one. Watching only the closest one means that a release wakes a single
    // waiter rather than all of them.
    const { kvs, revision } = seen ?? (await store.read(newest(before, permits, hold.token - 1)));
    const older = kvs.filter(({ createRevision }) => createRevision < hold.token);
    hold.signal.throwIfAborted();
    const isFirst = older.length < permits;
    // This waiter's own key may have been deleted while it waited, so an empty queue does not prove that it is first.
    if (isFirst && seen === undefined) await checkStillThere(store, hold);
    if (isFirst && hold.held()) return true;
    const [last] = older;
    const range =
      permits === 1 && last !== undefined ? { key: last.key, rangeEnd: EMPTY_BYTES } : reading({ prefix: before });
    const hasChanged = await waiting.event({ ...range, after: revision, without: 'put' }, hold.signal);
    if (!hasChanged) return false;
  }
}

async function checkStillThere(store: Store, hold: Hold): Promise<void> {
  const [own] = (await store.read(reading(hold.key, { keysOnly: true }))).kvs;
  if (own?.createRevision !== hold.token) throw toLostError(hold);
}

async function describeHolder({ store }: Context, { room, before = room }: Waiter): Promise<string> {
  const oldest = reading({ prefix: before }, { target: 'createRevision', order: 'ascend', limit: 1 });
  const [holder] = (await store.read(oldest)).kvs;
  return holder === undefined ? 'did not become available in time' : `is held by ${toKvEntry(holder).text}`;
}
