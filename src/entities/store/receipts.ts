/**
 * Receipts make a retried call take effect once. A call that changes an entity saves its ID and result together with
 * the state, and a retry gets that result instead of running again.
 *
 * A caller numbers its calls (`seq`). Two rules limit the number of receipts. Each call reports the caller's oldest
 * unfinished call (`floor`), below which nothing is retried. Each call also occupies a `slot`, which the caller reuses
 * only once that call has ended, so one receipt per slot is enough even while a long call holds the floor down.
 *
 * Nested calls have the `seq` of the outermost call, and slots that are derived from its slot, their `root`. A call
 * that its caller has given up therefore counts as unfinished for as long as any method runs under its ID
 * (outgoing-call.ts), and so does an alarm (alarm-ids.ts).
 */
import { EntityError } from '../errors.ts';
import type { CallId } from '../calls/messages.ts';

/**
 * Owners refuse a call this long after its deadline, and keep its receipt twice as long. A call therefore takes effect
 * once as long as the owners' clocks differ by less than this.
 */
export const CLOCK_SKEW_MS = 60_000;
/** It leaves space for the IDs that stay in use after a failover (outgoing-call.ts). */
const RECEIPTS_MAX = 4_000;
/**
 * Once an entity has this many receipts, a call also replaces the earlier ones with the same root. It does not do so
 * sooner, because a delayed copy of a call gets its result only while its receipt exists.
 */
const CROWDED = 200;
/** Results are kept up to this total length. Beyond it, the oldest are dropped and only their IDs remain. */
const RESULTS_LENGTH_MAX = 64 * 1024;
/** A call's journal (method-run.ts) is kept like a receipt, in a slot with this prefix, and within its own limit. */
const JOURNAL = '?';
export const JOURNALS_LENGTH_MAX: number = 128 * 1024;

type Receipt = readonly [slot: string, seq: number, result: string | null, root?: string, wasBusy?: 1];
type CallerReceipts = readonly [caller: string, floor: number, expiresAt: number, calls: readonly Receipt[]];
/** The most recent caller comes first, as does each caller's most recent call. */
export type Receipts = readonly CallerReceipts[];

/** `isBusy` is as in `Reply`. */
export type FinishedCall = CallId & { readonly deadline: number; readonly isBusy?: boolean };

/** Returns the result of a call that has taken effect, or undefined for a new call. Throws if the result is gone. */
export function findResult(receipts: Receipts, { caller, slot, seq, root }: CallId): string | undefined {
  const [, floor = 0, , calls = []] = receipts.find((one) => one[0] === caller) ?? [];
  const [, lastSeq = -1, result] = calls.find((one) => one[0] === slot) ?? [];
  const isRootReused = root !== undefined && calls.some((one) => one[1] > seq && (one[3] ?? one[0]) === root);
  if (seq < floor || seq < lastSeq || isRootReused)
    throw new EntityError('FUNK_OUTCOME_UNKNOWN', 'the caller has stopped waiting');
  if (seq > lastSeq) return undefined;
  if (typeof result === 'string') return result;
  throw new EntityError('FUNK_REPLY_GONE', 'the call took effect, but its result was lost in a failover');
}

/** Returns true if nested calls were still running when the call's result was saved. */
export function wasBusy(receipts: Receipts, { caller, slot }: CallId): boolean {
  return receipts.find((one) => one[0] === caller)?.[3].find((one) => one[0] === slot)?.[4] === 1;
}

export function withReceipt(receipts: Receipts, call: FinishedCall, result: string, now: number): Receipts {
  const [, oldFloor = 0, expiresAt = 0, calls = []] = receipts.find((one) => one[0] === call.caller) ?? [];
  const floor = Math.max(oldFloor, call.floor);
  const journal = JOURNAL + call.slot;
  const { root = call.slot } = call;
  const isCrowded = receipts.reduce((count, one) => count + one[3].length, 0) >= CROWDED;
  const isReplaced = ([slot, seq, , itsRoot]: Receipt): boolean =>
    slot === call.slot || slot === journal || (isCrowded && itsRoot === root && seq < call.seq);
  const extras: [root?: string, wasBusy?: 1] = call.isBusy === true ? [root, 1] : root === call.slot ? [] : [root];
  const own: CallerReceipts = [
    call.caller,
    floor,
    Math.max(expiresAt, call.deadline + 2 * CLOCK_SKEW_MS),
    [[call.slot, call.seq, result, ...extras], ...calls.filter((one) => one[1] >= floor && !isReplaced(one))],
  ];
  return withinLimits([own, ...unexpired(receipts, now).filter((one) => one[0] !== call.caller)]);
}

export function findJournal(receipts: Receipts, { caller, slot, seq }: CallId): string | undefined {
  const calls = receipts.find((one) => one[0] === caller)?.[3];
  const text = calls?.find((one) => one[0] === JOURNAL + slot && one[1] === seq)?.[2];
  // In a row that version 0.3.0 has saved, a journal can lack its text.
  return text === null ? '0' : text;
}

export function withJournal(...[receipts, call, text, now]: Parameters<typeof withReceipt>): Receipts {
  return withReceipt(receipts, { ...call, slot: JOURNAL + call.slot }, text, now);
}

export function unexpired(receipts: Receipts, now: number): Receipts {
  return receipts.filter((one) => one[2] > now);
}

export function firstExpiry(receipts: Receipts): number {
  return receipts.reduce((first, one) => Math.min(first, one[2]), Number.POSITIVE_INFINITY);
}

/** Returns the time in Unix milliseconds after which none of these receipts is needed. */
export function lastExpiry(receipts: Receipts): number {
  return Math.max(0, ...receipts.map((one) => one[2]));
}

function withText([slot, seq, , ...extras]: Receipt, text: string | null): Receipt {
  return [slot, seq, text, ...extras];
}

function withinLimits(receipts: Receipts): Receipts {
  let count = 0;
  let length = 0;
  let journalsLength = 0;
  const limit = (receipt: Receipt): Receipt => {
    count += 1;
    if (count > RECEIPTS_MAX)
      throw new EntityError('FUNK_BUSY', `the entity already tracks ${RECEIPTS_MAX} recent calls; try again later`);
    const size = receipt[2]?.length ?? 0;
    if (receipt[0][0] === JOURNAL) {
      journalsLength += size;
      // Only the first line of a dropped journal remains.
      return journalsLength > JOURNALS_LENGTH_MAX ? withText(receipt, receipt[2]?.split('\n', 1)[0] ?? null) : receipt;
    }
    if (length + size > RESULTS_LENGTH_MAX) return withText(receipt, null);
    length += size;
    return receipt;
  };
  return receipts.map(([caller, floor, expiresAt, calls]) => [caller, floor, expiresAt, calls.map(limit)]);
}
