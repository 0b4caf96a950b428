/**
 * A wait queue that works like `etcdctl lock`. Each waiter creates a key, and may proceed once there are fewer older
 * keys than permits. The key's create revision serves as the fencing token.
 */
import { TimedOutError } from '../client/client-errors.ts';
import { abortable } from '../api/abortable.ts';
import { toKvBytes, type KvBytes } from '../api/kv/kv-arguments.ts';
import { toKvEntry } from '../api/kv/kv-entries.ts';
import type { Context } from './context.ts';
import { LostError } from './errors.ts';
import { Hold, toLostError } from './hold.ts';
import { LocalWaiters } from './local-waiters.ts';
import { SharedByName } from './shared-by-name.ts';
import { counting, decodeText, putting, reading } from './store.ts';
import { Waiting, type WaitOptions } from './waiting.ts';

const LOCAL_WAITERS: SharedByName<LocalWaiters> = new SharedByName(
  ({ store }, prefix, onUnused) => new LocalWaiters(store, prefix, onUnused),
);

export interface Waiter {
  /** A description of the resource for error messages, such as `lock invoice-17`. */
  readonly what: string;
  readonly name: string;
  /** The prefix of this waiter's key. */
  readonly room: string;
  /** The prefix of the keys to wait for. Default: `room`. */
  readonly before?: string;
  /** The prefix of all waiters' keys. Default: `room`. */
  readonly resource?: string;
  /** The number of waiters that may proceed at the same time. Default: 1. */
  readonly permits?: number;
  /** The value that identifies this waiter to the others. */
  readonly value: KvBytes;
}

/**
 * Resolves when it is this waiter's turn. If the session is lost in the meantime, the waiter loses its position and
 * rejoins at the back of the queue.
 */
export async function takeTurn(
  context: Context,
  waiter: Waiter,
  options?: WaitOptions,
  waiting: Waiting = new Waiting(context, options),
): Promise<Hold> {
  for (;;) {
    const joining = joinWaitQueue(context, waiter);
    const { hold, isFirst } = await (options?.signal === undefined ? joining : unlessAborted(joining, options.signal));
    try {
      if (isFirst === true || (await waitForTurn(context, waiter, { hold, isFirst }, waiting))) {
        if (hold.held()) return hold;
        throw toLostError(hold);
      }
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
  /** Whether it was this waiter's turn when its key was created, or undefined if that is unknown. */
  readonly isFirst: boolean | undefined;
}

function unlessAborted(joining: Promise<Joined>, signal: AbortSignal): Promise<Joined> {
  return abortable<Joined>(signal, (resolve, reject) => {
    joining.then(resolve, reject);
    return () => undefined;
  }).catch((error: unknown) => {
    // Remove the key once it has been created.
    joining.then(
      (late) => late.hold.release(),
      () => undefined,
    );
    throw error;
  });
}

/** Resolves when this waiter's key has been created at the back of the queue. */
export async function joinWaitQueue(context: Context, waiter: Omit<Waiter, 'what'>): Promise<Joined> {
  const { name, room, value, before = room, resource = room, permits = 1 } = waiter;
  for (;;) {
    const session = await context.session();
    const number = session.takeNumber();
    const key = `${room}${session.lease}-${number}`;
    const operations = [counting(before), putting(key, toKvBytes(value), session.lease)];
    try {
      // Waiters for the same resource have the same subject, so that each gets its own revision.
      const { revision, results } = await session.write({ compares: [], operations, subject: resource });
      const [ahead] = results;
      const onRemoved = (): void => session.giveNumber(number);
      const hold = new Hold({ name, session, key, token: revision, onRemoved });
      return { hold, isFirst: ahead?.kind === 'range' ? ahead.count < permits : undefined };
    } catch (error) {
      // Retry if the session was lost, because any key that was created is deleted with the lease.
      if (!session.signal.aborted || context.closed.aborted) throw error;
    }
  }
}

/** Waits for this waiter's turn. Resolves with false on timeout. */
async function waitForTurn(context: Context, waiter: Waiter, joined: Joined, waiting: Waiting): Promise<boolean> {
  const { room, before = room, resource = room, permits = 1 } = waiter;
  const { key, token, signal } = joined.hold;
  if (joined.isFirst === undefined) {
    // The response was lost. The call must succeed if the resource is free, even if there is no time left to wait.
    const { kvs } = await context.store.read(reading({ prefix: resource }, { keysOnly: true }));
    const ahead = kvs.filter((kv) => kv.createRevision < token && decodeText(kv.key).startsWith(before));
    if (ahead.length < permits && kvs.some((kv) => kv.createRevision === token && decodeText(kv.key) === key))
      return true;
  }
  return await waiting.waitFor(
    (resolve, reject) => LOCAL_WAITERS.get(context, resource).add({ key, token, before, permits, resolve, reject }),
    signal,
  );
}

async function describeHolder({ store }: Context, { room, before = room }: Waiter): Promise<string> {
  const oldest = reading({ prefix: before }, { target: 'createRevision', order: 'ascend', limit: 1 });
  const [holder] = (await store.read(oldest)).kvs;
  return holder === undefined ? 'did not become available in time' : `is held by ${toKvEntry(holder).text}`;
}
