/**
 * Waiting in line, as `etcdctl lock` does: each one makes a key, and it is its turn when few enough older keys are left. The revision that made
 * the key is the fencing token.
 */
import { EMPTY_BYTES } from '../base/bytes.ts';
import { TimedOutError } from '../client/client-errors.ts';
import { abortable } from '../api/abortable.ts';
import { bytesOf, type KvBytes } from '../api/kv/kv-arguments.ts';
import { entryOf } from '../api/kv/kv-entries.ts';
import type { Revision, StoreQuery } from '../model/kv.ts';
import type { Context } from './context.ts';
import { LostError } from './errors.ts';
import { Hold, lossOf } from './hold.ts';
import { putting, type ReadAnswer, reading, type Store } from './store.ts';
import { Waiting, type WaitOptions } from './waiting.ts';

export interface Place {
  /** For messages: `lock invoice-17`. */
  readonly what: string;
  readonly name: string;
  /** Prefix of the own key. */
  readonly room: string;
  /** Prefix of the keys that must be waited for; `room` unless given. */
  readonly before?: string;
  /** How many may have their turn at a time; 1 unless given. */
  readonly permits?: number;
  /** Who this is, for the others. */
  readonly value: KvBytes;
}

/** Resolves when it is this one's turn. A session that is lost meanwhile costs the place: it begins anew at the end of the line. */
export async function takeTurn(context: Context, place: Place, options?: WaitOptions): Promise<Hold> {
  const waiting = new Waiting(context, options);
  for (;;) {
    const joining = joinLine(context, place);
    const { hold, nearest } = await abortable<Joined>(options?.signal, (resolve, reject) => {
      joining.then(resolve, reject);
      // Whoever gives up meanwhile leaves no key behind.
      return () =>
        void joining.then(
          (late) => late.hold.release(),
          () => undefined,
        );
    });
    try {
      if (await isTurnOf(context, { hold, nearest, place, waiting })) return hold;
      throw new TimedOutError(`${place.what} ${await holderOf(context, place)}`);
    } catch (error) {
      await hold.release();
      context.closed.throwIfAborted();
      if (!(error instanceof LostError) || error === options?.signal?.reason) throw error;
    }
  }
}

interface Joined {
  readonly hold: Hold;
  /** The newest keys in the line after the own one was made; undefined if that answer was lost. */
  readonly nearest: ReadAnswer | undefined;
}

/** Resolves when the own key is there: behind all others. */
export async function joinLine(
  context: Context,
  place: Pick<Place, 'name' | 'room' | 'value' | 'before' | 'permits'>,
): Promise<Joined> {
  const { name, room, value, before = room, permits = 1 } = place;
  for (;;) {
    const session = await context.session();
    const number = session.takeNumber();
    const key = `${room}${session.lease}-${number}`;
    const put = putting(key, bytesOf(value), session.lease);
    try {
      const { revision, results } = await session.commit([], [put, { kind: 'range', ...newest(before, permits + 1) }]);
      const seen = results[1];
      const nearest = seen?.kind === 'range' ? { kvs: seen.kvs, revision } : undefined;
      const onRemoved = (): void => session.giveNumber(number);
      return { hold: new Hold({ name, session, key, token: revision, onRemoved }), nearest };
    } catch (error) {
      // A key that was made is gone with the lease.
      if (!session.signal.aborted || context.closed.aborted) throw error;
    }
  }
}

function newest(prefix: string, limit: number, maxCreateRevision: Revision = 0): StoreQuery {
  return reading({ prefix }, { target: 'createRevision', order: 'descend', maxCreateRevision, limit, keysOnly: true });
}

interface Turn extends Joined {
  readonly place: Place;
  readonly waiting: Waiting;
}

/** False when time is up. */
async function isTurnOf({ store }: Context, { hold, nearest, place, waiting }: Turn): Promise<boolean> {
  const { room, before = room, permits = 1 } = place;
  for (let seen = nearest; ; seen = undefined) {
    // Those directly in front: the last of them goes last, so that a release wakes one waiter and not all.
    const { kvs, revision } = seen ?? (await store.read(newest(before, permits, hold.token - 1)));
    const older = kvs.filter(({ createRevision }) => createRevision < hold.token);
    hold.signal.throwIfAborted();
    const isFirst = older.length < permits;
    // The own key may have vanished during the wait: then an empty line means nothing.
    if (isFirst && seen === undefined) await checkStillThere(store, hold);
    if (isFirst && hold.held()) return true;
    const [last] = older;
    const range =
      permits === 1 && last !== undefined ? { key: last.key, rangeEnd: EMPTY_BYTES } : reading({ prefix: before });
    const isOver = await waiting.event({ ...range, after: revision, without: 'put' }, hold.signal);
    if (!isOver) return false;
  }
}

async function checkStillThere(store: Store, hold: Hold): Promise<void> {
  const [own] = (await store.read(reading(hold.key, { keysOnly: true }))).kvs;
  if (own?.createRevision !== hold.token) throw lossOf(hold);
}

async function holderOf({ store }: Context, { room, before = room }: Place): Promise<string> {
  const oldest = reading({ prefix: before }, { target: 'createRevision', order: 'ascend', limit: 1 });
  const [holder] = (await store.read(oldest)).kvs;
  return holder === undefined ? 'did not become available in time' : `is held by ${entryOf(holder).text}`;
}
