/**
 * Sends pipelined writes to a store that reorders requests, as etcd does because it handles each in its own goroutine.
 * A group of n writes is sent as n copies of one transaction, which performs the first write whose turn it is. The
 * copies can therefore arrive in any order, and each write still gets its own revision.
 */
import { OutcomeUnknownError } from '../../api/handle-errors.ts';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type { StoreCompare, StoreTransaction } from '../../model/kv/kv.ts';
import type { Timers } from '../../model/ports/timers.ts';
import { StoreRefusedError } from '../errors.ts';
import { putting, requestBytes, type TxnResult } from './store.ts';
import { BATCH_PARTS_MAX, type Committed, type LaneWrite } from './write-batches.ts';

/** Groups are small, because their cost grows with the square of their size. */
const WRITES_MAX = 8;
const BYTES_MAX: number = 8 * 1_024;
/** The next group follows after this time for each copy, so that it is unlikely to overtake them. */
const GAP_MS = 3;

export type GroupOutcome =
  | { readonly kind: 'evaluated'; readonly committed: Committed }
  /** No copy has found it to be the write's turn. */
  | { readonly kind: 'skipped' }
  /** The write must be sent on its own. With a `doubt`, a copy may have performed it, or may still do so. */
  | { readonly kind: 'alone'; readonly doubt?: OutcomeUnknownError };

interface Member {
  /** The result of `whenInTurn`. */
  readonly step: StoreTransaction;
  readonly resolve: (outcome: GroupOutcome) => void;
  readonly reject: (error: unknown) => void;
}

interface Group {
  /** It is empty once the group has been sent. */
  readonly members: Member[];
  /** Resolves when the next group can be sent. */
  readonly passed: Promise<void>;
}

export class WriteGroups {
  readonly #send: (transaction: StoreTransaction) => Promise<TxnResult>;
  readonly #timers: Timers;
  readonly #groups: WeakMap<LaneWrite, Group> = new WeakMap();

  constructor(send: (transaction: StoreTransaction) => Promise<TxnResult>, timers: Timers) {
    this.#send = send;
    this.#timers = timers;
  }

  /** Adds a write to the group of those that it follows, or to a new one. Rejects if the store is unreachable. */
  add(write: LaneWrite, after: readonly LaneWrite[], step: StoreTransaction): Promise<GroupOutcome> {
    const earlier = after.filter(({ isEvaluated }) => !isEvaluated).flatMap((one) => this.#groups.get(one) ?? []);
    const [first] = earlier;
    const canJoin = first !== undefined && earlier.every((one) => one === first) && fits(first.members, step);
    const group = canJoin ? first : this.#open(earlier);
    this.#groups.set(write, group);
    return new Promise((resolve, reject) => {
      group.members.push({ step, resolve, reject });
    });
  }

  #open(earlier: readonly Group[]): Group {
    const members: Member[] = [];
    return { members, passed: this.#sendAfter(earlier, members) };
  }

  async #sendAfter(earlier: readonly Group[], gathered: Member[]): Promise<void> {
    await Promise.all(earlier.map(({ passed }) => passed));
    await new Promise<void>((resolve) => void this.#timers.soon(resolve));
    const members = gathered.splice(0);
    await new Promise<void>((resolve) => {
      const gap = this.#timers.after(GAP_MS * members.length, resolve);
      if (members.length === 1) return members[0]?.resolve({ kind: 'alone' });
      void this.#sendCopies(members).then(() => {
        gap.cancel();
        resolve();
      });
    });
  }

  /** Never rejects. Only the first outcome that a member is given counts. */
  async #sendCopies(members: readonly Member[]): Promise<void> {
    const firstInTurn = members.map(({ step }) => step).reduceRight((rest, step) => ({ ...step, failure: [rest] }));
    const transaction = subjectToQuota(firstInTurn);
    const copies = members.map(async () => {
      const response = await this.#send(transaction);
      reportEvaluated(members, response);
      if (response.isRepeated) throw new OutcomeUnknownError('an attempt got no response');
    });
    const errors = (await Promise.allSettled(copies)).flatMap((one): unknown[] =>
      one.status === 'rejected' ? [one.reason] : [],
    );
    const doubt = errors.find((error) => error instanceof OutcomeUnknownError);
    for (const { resolve, reject } of members) {
      if (errors.length === 0) resolve({ kind: 'skipped' });
      else if (doubt !== undefined) resolve({ kind: 'alone', doubt });
      else if (errors[0] instanceof StoreRefusedError) resolve({ kind: 'alone' });
      else reject(errors[0]);
    }
  }
}

/** A full etcd rejects only transactions that have a put at the top level, so this adds one that is never performed. */
function subjectToQuota(transaction: StoreTransaction): StoreTransaction {
  const { key } = transaction.compares[0] as StoreCompare;
  const never: StoreCompare = { key, target: 'version', relation: 'less', operand: 0 };
  return { kind: 'txn', compares: [never], success: [putting(key, EMPTY_BYTES)], failure: [transaction] };
}

/** Finds the write that a copy has performed. */
function reportEvaluated(members: readonly Member[], response: TxnResult): void {
  let [step] = response.results;
  for (const { resolve } of members) {
    if (step?.kind !== 'txn') return;
    const [inner] = step.results;
    if (step.succeeded && inner?.kind === 'txn') {
      const { succeeded, results } = inner;
      const committed = { succeeded, results, revision: response.revision, isFailureRecorded: !succeeded };
      return resolve({ kind: 'evaluated', committed });
    }
    step = inner;
  }
}

function fits(members: readonly Member[], step: StoreTransaction): boolean {
  if (members.length === 0 || members.length >= WRITES_MAX) return false;
  const steps = [...members.map((member) => member.step), step];
  return requestBytes(steps) <= BYTES_MAX && steps.reduce((sum, one) => sum + countParts(one), 0) <= BATCH_PARTS_MAX;
}

/** etcd's limit on operations applies to the sum over the levels of a nested transaction. */
function countParts({ compares, success, failure }: StoreTransaction): number {
  const nested = success.map((part) => (part.kind === 'txn' ? countParts(part) : 0));
  return Math.max(compares.length, success.length, failure.length) + Math.max(0, ...nested);
}
