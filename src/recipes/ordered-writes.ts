/** Pipelines the writes that must take effect in the order of their calls (api/turn.ts). */
import { BusyError } from '../api/kv/kv-errors.ts';
import type { Turn } from '../api/turn.ts';
import { UnreachableError } from '../client/client-errors.ts';
import type { Context } from './context.ts';
import { LostError, StoreRefusedError } from './errors.ts';
import type { Session } from './session.ts';
import { isNoSpace } from './store/store.ts';
import type { Committed, LaneWrite, Write } from './store/write-batches.ts';

/** A key is overloaded if this many writes are waiting, and they take this long. A burst of any size is accepted. */
const BACKLOG_WRITES = 1_000;
const BACKLOG_MS = 10_000;
export const BACKLOG_WRITES_MAX = 10_000;
/** Writes are sent in groups if more than this many were recently rejected. One can be due to a change of leader. */
const REJECTIONS_MAX = 1.5;
const OVER_LIMIT = /too many operations|too large|larger than max/;

export interface OrderedWrite extends Omit<Write, 'pipeline'> {
  /** The session that the write depends on. Default: any live session. */
  readonly session?: Session;
  readonly onSent?: () => void;
}

export function isOverLimit(error: unknown): error is StoreRefusedError {
  return error instanceof StoreRefusedError && OVER_LIMIT.test(error.message);
}

/** Returns true if writes to the key have been arriving faster than the store applies them. */
export function isOverloaded({ order }: Context, key: string, lagMsMax: number = BACKLOG_MS): boolean {
  const { writers, lagMs } = order.backlogOf(key);
  return writers >= BACKLOG_WRITES && lagMs >= lagMsMax;
}

/** Warns if the key is overloaded, and throws a {@link BusyError} if its backlog is also full. */
export function checkBacklog(context: Context, key: string): void {
  if (!isOverloaded(context, key)) return;
  const { writers } = context.order.backlogOf(key);
  const problem = `${writers} writes to the key ${JSON.stringify(key)} are waiting, because they have arrived faster than the store could apply them in order`;
  if (writers >= BACKLOG_WRITES_MAX) throw new BusyError(`${problem}, so this call was rejected`);
  context.warnOnce('backlog', `${problem}; from ${BACKLOG_WRITES_MAX}, further calls fail with FUNK_BUSY`);
}

/** Like `Context.inOrder`, for a single write. It does not wait for the responses to the earlier writes. */
export async function writeInOrder(
  context: Context,
  keys: { readonly writes: readonly string[]; readonly reads?: readonly string[] },
  write: OrderedWrite,
): Promise<Committed> {
  for (const key of keys.writes) checkBacklog(context, key);
  const turn = context.order.enter(keys.writes, keys.reads);
  try {
    return await writeInTurn(context, turn, write);
  } catch (error) {
    if (error instanceof UnreachableError) turn.outage = error;
    throw error;
  } finally {
    turn.end();
  }
}

/** Applies the write exactly once, after the writes before its turn. The caller must end the turn. */
export async function writeInTurn(context: Context, turn: Turn<LaneWrite>, write: OrderedWrite): Promise<Committed> {
  for (;;) {
    if (turn.outage !== undefined) throw turn.outage;
    // The store's flow control already limits the bytes in flight.
    const after = turn.begin(0);
    if (after === undefined) {
      await turn.changed();
      continue;
    }
    try {
      const committed = await attempt(context, turn, write, after);
      const isEvaluated = committed.succeeded || committed.isFailureRecorded === true;
      if (isEvaluated) turn.applied();
      else turn.failed();
      if (isEvaluated || after.length === 0) return committed;
    } catch (error) {
      turn.failed();
      // The additional comparisons may have pushed the request over one of the store's limits.
      if (isOverLimit(error)) return await writeAlone(context, turn, write);
      // The earlier writes may free some space.
      if (after.length > 0 && isNoSpace(error)) continue;
      // If the lease expired before the write, nothing has changed.
      const needsNewSession = error instanceof LostError && write.session === undefined && !context.closed.aborted;
      if (!needsNewSession) throw error;
    }
  }
}

async function attempt(
  context: Context,
  turn: Turn<LaneWrite>,
  write: OrderedWrite,
  after: readonly LaneWrite[],
): Promise<Committed> {
  const session = write.session ?? (await context.session());
  const onSent = (sent: LaneWrite): void => {
    turn.sent(sent);
    write.onSent?.();
  };
  const isAlone = after.length === 0 && !turn.hasLater;
  const needsGroup = !isAlone && context.order.window.recentRejections > REJECTIONS_MAX;
  const subject = after.length === 0 ? write.subject : undefined;
  return await session.write({ ...write, subject, pipeline: { after, isAlone, needsGroup, onSent } });
}

/** Like {@link writeInTurn}, but the write is sent only when it is first, and later writes do not follow it. */
export async function writeAlone(context: Context, turn: Turn<LaneWrite>, write: OrderedWrite): Promise<Committed> {
  await turn.untilFirst();
  if (turn.outage !== undefined) throw turn.outage;
  return await (write.session?.write(write) ?? context.commit(write));
}
