/**
 * A wait queue that works like `etcdctl lock`. Each waiter creates a key, and may proceed once there are fewer older
 * keys than permits. The key's create revision serves as the fencing token.
 */
import { TimedOutError } from '../../client/client-errors.ts';
import { toKvBytes, type KvBytes } from '../../api/kv/kv-arguments.ts';
import { toKvEntry } from '../../api/kv/kv-entries.ts';
import type { KeyValue, Revision } from '../../model/kv/kv.ts';
import type { Context, WaitOptions } from '../context.ts';
import { LostError } from '../errors.ts';
import { Hold, toLostError } from '../hold.ts';
import { LocalWaiters } from './local-waiters.ts';
import { SharedByName } from '../shared-by-name.ts';
import { type Caller, counting, decodeText, firstIn, getting, putting, reading } from '../store/store.ts';
import { Waiting } from '../waiting.ts';

const LOCAL_WAITERS: SharedByName<LocalWaiters> = new SharedByName((...parts) => new LocalWaiters(...parts));

/** Waiters that time out together share one lookup of the holder, for which the store sorts all waiters. */
const HOLDERS: SharedByName<Promise<string>> = new SharedByName((context, prefix, onUnused) =>
  describeHolder(context, prefix).finally(onUnused),
);

export interface Waiter {
  /** A description of the resource for error messages, such as `lock invoice-17`. */
  readonly what: string;
  readonly name: string;
  /** The prefix of this waiter's key. */
  readonly keyPrefix: string;
  /** The prefix of the keys to wait for. Default: `keyPrefix`. */
  readonly before?: string;
  /** The prefix of all waiters' keys. Default: `keyPrefix`. */
  readonly resource?: string;
  /** The prefix of another wait queue for the same resource. This waiter also waits for the older keys in it. */
  readonly sibling?: string;
  /** The number of waiters that may proceed at the same time. Default: 1. */
  readonly permits?: number;
  /** The value that identifies this waiter to the others. */
  readonly value: KvBytes;
  /** A key to read while joining. `onRead` is called only if the waiter need not wait, and gets its token. */
  readonly alsoRead?: { readonly key: string; onRead(kv: KeyValue | undefined, token: Revision): void };
  /** Called about every 10 seconds while an outage keeps the waiter from learning of its turn. */
  readonly onOutage?: (error: unknown) => void;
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
    const joined = await joinWaitQueue(context, waiter, waiting);
    const { hold, isFirst, sibling } = joined;
    try {
      const isTurn = isFirst === true || (await waitForTurn(context, waiter, joined, waiting));
      if (isTurn && (sibling === undefined || (await waitForOlderKeys(sibling, hold, waiter.what, waiting)))) {
        if (hold.held()) return hold;
        throw toLostError(hold);
      }
      const blocking = (isTurn ? sibling : waiter.before) ?? waiter.keyPrefix;
      const holder = await waiting.bound(waiter.what, HOLDERS.get(context, blocking));
      throw new TimedOutError(`${waiter.what} ${holder}`);
    } catch (error) {
      await waiting.cleanUp(hold.release());
      context.closed.throwIfAborted();
      if (!(error instanceof LostError) || error === options?.signal?.reason) throw error;
    }
  }
}

interface Joined {
  readonly hold: Hold;
  /** Whether it was this waiter's turn when its key was created, or undefined if that is unknown. */
  readonly isFirst: boolean | undefined;
  /** The waiter's `sibling`, unless that is known to have been empty. */
  readonly sibling: string | undefined;
}

/** Resolves when this waiter's key has been created at the back of the queue. A key that comes too late is removed. */
export function joinWaitQueue(context: Context, waiter: Waiter, waiting: Waiting): Promise<Joined> {
  const { what, keyPrefix, before = keyPrefix, resource = keyPrefix, permits = 1 } = waiter;
  const caller = waiting.caller(what);
  // Exclusive waiters proceed one at a time anyway, so they also join that way, in the order of the calls.
  const isExclusive = permits === 1 && before === resource && !waiting.isSingleAttempt;
  const [writes, reads] = isExclusive ? [[resource], []] : [[], [resource]];
  const joining = context.inOrder(writes, reads, () => join(context, waiter, caller), caller);
  return waiting.bound(what, joining, ({ hold }) => hold.release());
}

async function join(context: Context, waiter: Waiter, caller: Caller | undefined): Promise<Joined> {
  const { name, keyPrefix, value, before = keyPrefix, resource = keyPrefix, permits = 1, sibling, alsoRead } = waiter;
  for (;;) {
    const session = await context.session();
    const number = session.takeNumber();
    const key = `${keyPrefix}${session.lease}-${number}`;
    const operations = [counting(before), putting(key, toKvBytes(value), session.lease)];
    const others = LOCAL_WAITERS.find(context, resource);
    const listing = others?.listingForJoin();
    if (listing !== undefined) operations.push(listing);
    const siblingAt = sibling === undefined ? -1 : operations.push(counting(sibling)) - 1;
    if (alsoRead !== undefined) operations.push(getting(alsoRead.key));
    try {
      // Waiters for the same resource have the same subject, so that each gets its own revision. So does a sibling's
      // waiter, because different kinds of recipes share no transaction.
      const { revision, results } = await session.write({ compares: [], operations, subject: resource, caller });
      const [ahead, , keys] = results;
      if (listing !== undefined) others?.onJoined(keys, revision);
      const onRemoved = (): void => session.giveNumber(number);
      const hold = new Hold({ name, session, key, token: revision, onRemoved });
      const isFirst = ahead?.kind === 'range' ? ahead.count < permits : undefined;
      if (isFirst === true && alsoRead !== undefined)
        alsoRead.onRead(firstIn(results[operations.length - 1]), revision);
      const siblings = results[siblingAt];
      return { hold, isFirst, sibling: siblings?.kind === 'range' && siblings.count === 0 ? undefined : sibling };
    } catch (error) {
      // Retry if the session was lost, because any key that was created is deleted with the lease.
      if (!session.signal.aborted || context.closed.aborted) throw error;
      if (caller?.isOver() === true) throw caller.giveUp();
    }
  }
}

/** Waits for this waiter's turn. Resolves with false on timeout. */
async function waitForTurn(context: Context, waiter: Waiter, joined: Joined, waiting: Waiting): Promise<boolean> {
  const { what, keyPrefix, before = keyPrefix, resource = keyPrefix, permits = 1, onOutage } = waiter;
  const { key, token, signal } = joined.hold;
  if (joined.isFirst === undefined) {
    // The response was lost. The call must succeed if the resource is free, even if there is no time left to wait.
    const { kvs } = await waiting.read(what, reading({ prefix: resource }, { keysOnly: true }));
    const ahead = kvs.filter((kv) => kv.createRevision < token && decodeText(kv.key).startsWith(before));
    if (ahead.length < permits && kvs.some((kv) => kv.createRevision === token && decodeText(kv.key) === key))
      return true;
  }
  return await waiting.waitFor(
    (resolve, reject) =>
      LOCAL_WAITERS.get(context, resource).add({ key, token, before, permits, resolve, reject, onOutage }),
    signal,
  );
}

/** Waits until the prefix has no key that is older than this waiter's. Resolves with false on timeout. */
async function waitForOlderKeys(prefix: string, hold: Hold, what: string, waiting: Waiting): Promise<boolean> {
  for (;;) {
    const { kvs, revision } = await waiting.read(what, oldestIn(prefix));
    const [oldest] = kvs;
    if (oldest === undefined || oldest.createRevision > hold.token) return true;
    const deletion = { ...reading(decodeText(oldest.key)), after: revision, without: 'put' } as const;
    if (!(await waiting.event(deletion, hold.signal))) return false;
  }
}

function oldestIn(prefix: string): ReturnType<typeof reading> {
  return reading({ prefix }, { target: 'createRevision', order: 'ascend', limit: 1 });
}

async function describeHolder({ store }: Context, prefix: string): Promise<string> {
  const [holder] = (await store.read(oldestIn(prefix))).kvs;
  return holder === undefined ? 'did not become available in time' : `is held by ${toKvEntry(holder).text}`;
}
