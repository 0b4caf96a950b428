/**
 * Combines writes into one transaction. A batch succeeds or fails as a whole, so its outcome is known even if a
 * response is lost. A batch that fails is split until each failure belongs to a single write.
 */
import type { KvResult, Revision, StoreCompare, StoreOperation } from '../../model/kv/kv.ts';
import { StoreRefusedError } from '../errors.ts';
import type { FlowCall, Permit } from './flow-control.ts';
import { type Caller, responseBytes } from './store.ts';

/** etcd allows 128 comparisons and operations. The rest is left for duplicate detection and nested transactions. */
export const BATCH_PARTS_MAX = 120;
export const BATCH_BYTES_MAX: number = 256 * 1024;

export interface Write {
  readonly compares: readonly StoreCompare[];
  readonly operations: readonly StoreOperation[];
  /**
   * Lets the write share a transaction, and thus a revision, with writes that have other subjects. They must be
   * independent, because all comparisons are evaluated first. Omit it if the comparisons often fail.
   */
  readonly subject?: string | undefined;
  /** Whether other processes compete for the same keys, so that this write is the likely cause if its batch fails. */
  readonly isContended?: boolean;
  /** The operations to perform if a comparison fails. They must be safe to repeat, and exclude a `subject`. */
  readonly otherwise?: readonly StoreOperation[];
  /** Whether a second copy of the write has no effect, so that it needs no duplicate detection. */
  readonly isIdempotent?: boolean;
  readonly caller?: Caller | undefined;
  /** Set if the write is ordered with others that are in flight. */
  readonly pipeline?: Pipeline;
}

/** Identifies a transaction by the lane in which it records its outcome (lane-records.ts). */
export interface LaneWrite {
  readonly lane: string;
  readonly number: number;
  /** Once this is known, later writes must not compare the lane, because it may have been reused. */
  isEvaluated: boolean;
}

export interface Pipeline {
  /** The transactions that must have been evaluated before this one. If there are any, it cannot have a `subject`. */
  readonly after: readonly LaneWrite[];
  /** Whether it has neither earlier nor later writes so far. */
  readonly isAlone: boolean;
  /** Whether the store is likely to reorder it with those writes (write-groups.ts). */
  readonly needsGroup?: boolean;
  onSent(write: LaneWrite): void;
}

export interface Committed {
  /** False if a condition failed, in which case none of the operations was performed. */
  readonly succeeded: boolean;
  /** The revision of the write. */
  readonly revision: Revision;
  /**
   * The results of the operations, or of `otherwise`. The list is empty if the write succeeded in an earlier attempt
   * whose response was lost.
   */
  readonly results: readonly KvResult[];
  /** Whether a pipelined write was evaluated in its turn, and has recorded that its comparisons failed. */
  readonly isFailureRecorded?: boolean;
}

/** Applies a write at most once. */
export interface Writer {
  send(write: Write): Promise<Committed>;
}

export interface PendingWrite extends FlowCall {
  readonly isWrite: true;
  readonly write: Write;
  readonly writer: Writer;
  readonly caller: Caller | undefined;
  /** The position among all of the client's writes. */
  readonly order: number;
  readonly resolve: (committed: Committed) => void;
  readonly reject: (error: unknown) => void;
}

/** Returns a function that adds a write to a new batch, or returns false if it does not fit. */
export function newBatch(): (pending: PendingWrite, bytes: number) => boolean {
  const subjects = new Set<string | undefined>();
  let ownWriter: Writer | undefined;
  let allParts = 0;
  let allBytes = 0;
  return ({ write: { subject, compares, operations }, writer }, bytes) => {
    const parts = Math.max(compares.length, operations.length);
    const mayShare =
      writer === ownWriter && subject !== undefined && !subjects.has(undefined) && !subjects.has(subject);
    const fits = allParts + parts <= BATCH_PARTS_MAX && allBytes + bytes <= BATCH_BYTES_MAX;
    if (subjects.size > 0 && !(mayShare && fits)) return false;
    subjects.add(subject);
    ownWriter = writer;
    allParts += parts;
    allBytes += bytes;
    return true;
  };
}

/** Sends the writes of one batch, and settles each of them. Never rejects. */
export function sendBatch(members: readonly PendingWrite[], permit: Permit<FlowCall>): Promise<void> {
  // Releases come first, so that a waiter that joins in the same batch finds the lock free, and needs no watch.
  const rank = ({ write }: PendingWrite): number => (write.isIdempotent === true ? 0 : 1);
  return settle(
    members.toSorted((a, b) => rank(a) - rank(b) || a.order - b.order),
    permit,
  );
}

async function settle(members: readonly PendingWrite[], permit: Permit<FlowCall>): Promise<void> {
  try {
    const committed = await (members[0] as PendingWrite).writer.send(combine(members));
    const { succeeded, results } = committed;
    if (succeeded || members.length === 1) {
      let at = 0;
      for (const member of members) {
        const own = members.length === 1 ? results : results.slice(at, at + member.write.operations.length);
        at += own.length;
        permit.received(member, responseBytes(own));
        member.resolve({ ...committed, results: own });
      }
      return;
    }
  } catch (error) {
    if (!(error instanceof StoreRefusedError) || members.length === 1) {
      for (const { reject } of members) reject(error);
      return;
    }
  }
  await split(members, permit);
}

/**
 * The halves are sent one after the other, to keep the order of the calls. Releases need no order, and would take
 * hundreds of round trips, because all of their comparisons fail when they are retried after a lost response.
 * Contended writes are separated first, because a search for one lost claim among 32 acknowledgements takes ten.
 */
async function split(members: readonly PendingWrite[], permit: Permit<FlowCall>): Promise<void> {
  const byContention = [...Map.groupBy(members, ({ write }) => write.isContended === true).values()];
  if (byContention.length > 1) return void (await Promise.all(byContention.map((part) => settle(part, permit))));
  const releases = members.filter(({ write }) => write.isIdempotent === true);
  const others = members.filter(({ write }) => write.isIdempotent !== true);
  const half = members.length >> 1;
  const halves = [members.slice(0, half), members.slice(half)];
  if (others.length === 0) await Promise.all(halves.map((part) => settle(part, permit)));
  else for (const part of releases.length > 0 ? [releases, others] : halves) await settle(part, permit);
}

function combine(members: readonly PendingWrite[]): Write {
  if (members.length === 1) return (members[0] as PendingWrite).write;
  const compares: StoreCompare[] = [];
  const operations: StoreOperation[] = [];
  for (const { write } of members) {
    compares.push(...write.compares);
    operations.push(...write.operations);
  }
  const isIdempotent = members.every(({ write }) => write.isIdempotent === true);
  if (members.every(({ write }) => write.pipeline === undefined)) return { compares, operations, isIdempotent };
  const onSent = (sent: LaneWrite): void => {
    for (const { write } of members) write.pipeline?.onSent(sent);
  };
  // The batch counts as alone, so that it does not record a failure: its writes would still be sent again.
  return { compares, operations, pipeline: { after: [], isAlone: true, onSent } };
}
