/**
 * The replicated key-value store, which is a state machine over the log (raft.md 6.4 and 13). Its inputs are batches of
 * requests in log order (`apply`) and reads (`range`), and it returns one reply per request. Replicas that have applied
 * the same entries have the same state and have returned the same replies. Keys, revisions and transactions work as in
 * etcd. Start reading at `transaction.ts`.
 *
 * ```
 * log entry ── batch ──► sessions: seen before? ──► transaction ──► keyspace (revision + 1)
 *                                 └── yes: the stored reply ◄──────────┘
 * ```
 *
 * Invariants:
 *
 * - A request in a session takes effect at most once (I-23).
 * - A rejected request changes nothing.
 * - Log time never decreases.
 */
import { assert, unreachable } from '../../base/assert.ts';
import { ByteWriter } from '../../base/bytes.ts';
import { inOneTurn, type Steps, unlimitedWork, type Work } from '../../base/steps.ts';
import { DecodeError } from '../../base/errors.ts';
import { IncomingBytes } from '../../base/incoming-bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import type { Alarm } from '../../model/kv/alarm.ts';
import type { AuthView } from '../../model/security/auth.ts';
import type { LogIndex, Term } from '../../model/ids.ts';
import type {
  HistoryLimits,
  KvStats,
  Lease,
  LeaseId,
  RangeQuery,
  Revision,
  StoreOperation,
  StoreQuery,
  WriteId,
} from '../../model/kv/kv.ts';
import { SMALL_RESULT_BYTES } from '../../model/kv/item-list.ts';
import { NO_LEASE } from '../../model/kv/kv.ts';
import { writeLimits } from '../../wire/kv/batch.ts';
import { KV_BATCH_ITEMS_MAX, KV_BYTES_MAX, KV_LARGE_BYTES_MAX, LEASE_SECONDS_MAX } from '../../wire/kv/limits.ts';
import { isReadOnly, validateStoreRequest } from '../../wire/kv/store-checks.ts';
import { STORE_ERRORS } from '../../wire/kv/store-errors.ts';
import { changeAlarms, readAlarmsPart, writeAlarmsPart } from './alarms.ts';
import { Auth, readAuthPart } from './auth.ts';
import { type CapturedKv, captureKv, type KvImage, readKvImage } from './image.ts';
import { FIRST_REVISION, KEY_OVERHEAD_BYTES, Keyspace } from './keyspace.ts';
import type { KvBatch, KvItem, KvReply, KvResult } from './messages.ts';
import { PinnedRead } from './pinned-read.ts';
import { NO_RESULT, ResultBudget, ResultLimits, SESSION_RESULT } from './result-budget.ts';
import { Retention } from './retention.ts';
import { replyGone, Sessions } from './sessions.ts';
import { Watchers } from './watchers.ts';
import { COST, SLICE_WORK } from './work-costs.ts';
import { changesBy, estimate, invalid, mutate, mutateStore, type Refused, type WriteChanges } from './transaction.ts';

export { type CapturedKv, KEY_OVERHEAD_BYTES, ResultLimits, Retention, SLICE_WORK };
export { buildStore, listContents, summarizeStore } from './store-contents.ts';
export type { PinnedRead, WriteChanges };

/** A decoded image. */
export interface RestoredKv extends KvImage {
  readonly auth: Auth;
  readonly alarms?: readonly Alarm[];
}

/**
 * The number of keys per step when writing or reading an image. A step takes about a millisecond, or several if the
 * kernel is slow to allocate memory.
 */
const STEP_MAX = 500;

/**
 * Reads an image that extends to offset `end` in steps, for {@link Kv.replaceBy}. With `keepsKeys` false, it only
 * checks that the image is readable. Throws {@link DecodeError}.
 */
export function* readKv(input: IncomingBytes, end: number = input.size, keepsKeys = true): Steps<RestoredKv> {
  const alarms = yield* input.read(readAlarmsPart);
  const auth = yield* input.read(readAuthPart);
  return { alarms, auth, ...(yield* readKvImage(input, { end, stepMax: STEP_MAX, keepsKeys })) };
}

/**
 * The size limit while history is disabled. It decides which writes in a stored log were rejected, so it must never
 * change.
 */
const BYTES_MAX_WITHOUT_HISTORY: number = 64 * 1024 * 1024;

/**
 * Before each entry, the store frees this many compacted records, plus three for each key that the previous entry put.
 * A put leaves at most two records behind, so memory is freed even if the store is never idle.
 */
const FREED_PER_ENTRY = 256;
const FREED_PER_PUT = 3;

const KEY_RESULT = { keys: 1, bytes: SMALL_RESULT_BYTES, scanned: 1 } as const;

/** The result of a request that returns no data. */
const EMPTY_RESULT: KvResult = { kind: 'session', session: 0 };

/**
 * Once the write results in one turn add up to this multiple of the result limit, further writes may return only small
 * results.
 */
const WRITE_LOAD_MAX = 2;

/** The limits for the results of an entry, or `none` if no caller on this node is waiting for them. */
export type WantedResults = ResultLimits | 'none';

/** Everything outside the store that affects an entry. Later entries of other kinds may have been applied already. */
export interface EntryFacts {
  readonly index: LogIndex;
  readonly term: Term;
  /** The value that {@link Kv.isLarge} had at this entry. */
  readonly isLarge: boolean;
}

type WriteItem = Extract<KvItem, { kind: 'mutate' | 'store' }>;
type StoreItem = Exclude<
  KvItem,
  { kind: 'mutate' | 'store' | 'revokeLease' | 'openSession' | 'closeSession' | 'expireSessions' }
>;

export class Kv {
  #keys: Keyspace = new Keyspace();
  /** The watchers, which receive the changes that are applied to this store. */
  readonly watchers: Watchers = new Watchers(() => this.#keys);
  #retention: Retention = new Retention();
  #auth: Auth = new Auth();
  #alarms: readonly Alarm[] = [];
  readonly #sessions: Sessions = new Sessions();
  readonly #quotaOverride: number | undefined;
  #timeMs = 0;
  /** Whether the `large-store` feature is enabled. */
  isLarge = false;
  /** The work to spend on freeing compacted history before the next entry. */
  #freeingDue = 0;

  /** Tests can pass `bytesMax` to override the cluster's quota. */
  constructor(bytesMax?: number) {
    this.#quotaOverride = bytesMax;
  }

  /** Whether the store has used half of the space that it has without history. */
  get needsFullQuota(): boolean {
    return !this.#retention.isOn && this.#keys.bytes > BYTES_MAX_WITHOUT_HISTORY / 2;
  }

  #bytesMax(isLarge: boolean): number {
    if (this.#quotaOverride !== undefined) return this.#quotaOverride;
    if (!this.#retention.isOn) return BYTES_MAX_WITHOUT_HISTORY;
    return isLarge ? KV_LARGE_BYTES_MAX : KV_BYTES_MAX;
  }

  get revision(): Revision {
    return this.#keys.revision;
  }

  /** The compacted revision. Reads below it are rejected. */
  get compacted(): Revision {
    return this.#keys.compacted;
  }

  get stats(): KvStats {
    const { revision, size, bytes } = this.#keys;
    return { revision, keys: size, bytes, bytesMax: this.#bytesMax(this.isLarge), sessions: this.#sessions.size };
  }

  /** The figures that determine when the history is compacted. */
  get position(): Pick<
    Keyspace,
    | 'revision'
    | 'firstRevision'
    | 'compacted'
    | 'eventsFrom'
    | 'bytes'
    | 'historyBytes'
    | 'uncompactedBytes'
    | 'supersededBytes'
  > {
    return this.#keys;
  }

  /** The limits beyond which every replica compacts the history without being told to. */
  get historyLimits(): HistoryLimits {
    return this.#retention.limits;
  }

  /** Whether the store is still in its initial state, with no requests applied. */
  get isUntouched(): boolean {
    return this.isUntouchedAt(this.#keys.firstRevision);
  }

  /** The same for a store that started at `revision`. */
  isUntouchedAt(revision: number): boolean {
    return this.#timeMs === 0 && this.#keys.revision === revision;
  }

  /** Whether the store has been secured, and has received nothing else. */
  get hasOnlyRoot(): boolean {
    const keys = this.#keys;
    return this.#auth.hasOnlyRoot && keys.revision === keys.firstRevision && keys.leases.size === 0;
  }

  /** Returns how long the least recently used session has been idle at `nowMs`, or 0 if there are no sessions. */
  idleMs(nowMs: number): number {
    const oldest = this.#sessions.oldestActiveMs;
    return oldest === undefined ? 0 : Math.max(0, nowMs - oldest);
  }

  /** Returns true if the write has been applied, and its client has not acknowledged the reply yet. */
  hasReply(write: WriteId): boolean {
    return this.#sessions.hasReply(write);
  }

  /** Returns one reply per request, in order. A write whose result was not built gets the reply {@link replyGone}. */
  apply(index: LogIndex, term: Term, batch: KvBatch, wanted: WantedResults = new ResultLimits()): KvReply[] {
    return inOneTurn(this.applySteps({ index, term, isLarge: this.isLarge }, batch, wanted, unlimitedWork()));
  }

  /**
   * Like `apply`, but yields whenever `work` is used up. Between the steps, the store can be read only at a revision
   * that is named explicitly, and must not be changed, except by replacing it and abandoning the steps.
   */
  *applySteps(
    { index, term, isLarge }: EntryFacts,
    { timeMs, items }: KvBatch,
    wanted: WantedResults,
    work: Work,
  ): Steps<KvReply[]> {
    this.#timeMs = Math.max(this.#timeMs, timeMs);
    this.#freeingDue += FREED_PER_ENTRY * COST.free;
    while (!this.#freeWhatIsDue(work)) yield;
    const { puts } = this.#keys;
    const replies: KvReply[] = [];
    for (const item of items) {
      if (work.left <= 0) yield;
      work.left -= COST.request;
      if (item.kind === 'mutate' || item.kind === 'store')
        replies.push(yield* this.#write(item, wanted, work, isLarge));
      else if (item.kind === 'revokeLease') replies.push(this.#respond(yield* this.#revoke(item, term, work)));
      else replies.push(this.#applyOther(item, deriveSessionId(index, replies.length), term));
      if (item.kind === 'checkpointLeases') work.left -= item.leases.length * COST.put;
    }
    this.#freeingDue = (this.#keys.puts - puts) * FREED_PER_PUT * COST.free;
    yield* this.watchers.publish(work);
    this.#limitHistory();
    return replies;
  }

  /** Whether {@link free} has work to do. */
  get hasGarbage(): boolean {
    return this.#keys.hasGarbage;
  }

  /** Frees compacted history until the work is used up. It must not be called between the steps of an entry. */
  free(work: Work): void {
    this.#keys.free(work);
  }

  /** Returns false if the work was used up first. */
  #freeWhatIsDue(work: Work): boolean {
    const share = Math.min(work.left, this.#freeingDue);
    const rest = { left: share };
    this.#keys.free(rest);
    work.left -= share - rest.left;
    this.#freeingDue -= share - rest.left;
    return this.#freeingDue <= 0 || !this.#keys.hasGarbage;
  }

  /** Starts a read at the current revision. The caller must release it. */
  beginRead(): PinnedRead {
    return new PinnedRead(this.#keys);
  }

  /**
   * Reads the latest value of one key, which is the most common read and needs no steps. Returns undefined if the query
   * is for anything else, or if the value is large.
   */
  readKey(query: StoreQuery, limits: ResultLimits): KvReply | undefined {
    if (query.rangeEnd.length > 0 || (query.revision ?? 0) !== 0) return undefined;
    const budget = new ResultBudget(KEY_RESULT);
    const result = this.#keys.range(query, budget);
    if (budget.isExceeded) return undefined;
    limits.charge(budget);
    return this.#done(result);
  }

  /** Like `read`, but for `node.kv`, whose queries need no validation. */
  range(query: RangeQuery, limits: ResultLimits = new ResultLimits()): KvReply {
    return this.#readAtOnce({ kind: 'range', ...query }, limits);
  }

  /**
   * Performs a range request or a read-only transaction in one turn. The request is rejected if its result exceeds the
   * limits.
   */
  read(operation: StoreOperation, limits: ResultLimits = new ResultLimits()): KvReply {
    assert(isReadOnly(operation), 'requests that change the store must go through the log');
    const problem = validateStoreRequest(operation);
    return problem === undefined ? this.#readAtOnce(operation, limits) : invalid(problem);
  }

  /** Measures the result that a write would have now, without performing it. The store may change between steps. */
  *estimate(item: WriteItem, limits: ResultLimits, work: Work): Steps<ResultBudget> {
    const operation = item.kind === 'mutate' ? item.mutation : item.operation;
    const budget = limits.budgetFor(operation.kind, this.#keys.bytes);
    const isRepeated = item.kind === 'mutate' && item.session !== undefined && this.#sessions.hasReply(item.session);
    if (!isRepeated) yield* estimate(this.#keys, operation, budget, work);
    return budget;
  }

  /**
   * Returns how the write would change `stats.bytes` if it were applied next. Returns undefined for a transaction that
   * compares too many keys to find that out quickly.
   */
  changesBy(operation: StoreOperation): WriteChanges | undefined {
    return changesBy(this.#keys, operation);
  }

  /** The users and roles. */
  get auth(): AuthView {
    return this.#auth.view;
  }

  /** The alarms that etcd clients have raised. */
  get alarms(): readonly Alarm[] {
    return this.#alarms;
  }

  /** Whether old revisions can be read. */
  get keepsHistory(): boolean {
    return this.#retention.isOn;
  }

  lease(id: LeaseId): Lease | undefined {
    return this.#keys.leases.get(id);
  }

  get leaseCount(): number {
    return this.#keys.leases.size;
  }

  leaseIds(): LeaseId[] {
    return this.#keys.leases.ids();
  }

  keyCountOfLease(id: LeaseId): number {
    return this.#keys.leases.keyCountOf(id);
  }

  leases(): Lease[] {
    return this.#keys.leases.all();
  }

  /** Iterates over the leases, including those that are granted in the meantime. */
  eachLease(): Iterator<Lease> {
    return this.#keys.leases.each();
  }

  /** Returns the keys attached to a lease in sorted order, or undefined if the lease does not exist. */
  keysOfLease(id: LeaseId): Uint8Array[] | undefined {
    if (!this.#keys.leases.has(id)) return undefined;
    const keys = inOneTurn(this.#keys.leaseKeys(id, unlimitedWork()));
    return Array.isArray(keys) ? keys : [...keys.read(0, keys.length, Number.POSITIVE_INFINITY)];
  }

  /**
   * Returns a checksum of the keys as of a revision (0 for the latest), which is equal on all replicas that have that
   * revision. Returns an error message if the revision is not available.
   */
  hash(revision: Revision): number | string {
    return this.#inOneTurn((read) => read.hash(revision));
  }

  /** Returns a checksum of the state in constant time. It is equal on replicas that have applied the same entries. */
  digest(): number {
    const { revision, size, bytes, sum } = this.#keys;
    const { trace, size: sessions } = this.#sessions;
    const out = new ByteWriter(64).varint(revision).varint(size).varint(bytes).u32(sum);
    out.varint(this.#timeMs).u32(trace).varint(sessions);
    if (this.#isExtended()) {
      const { compacted, leases } = this.#keys;
      out.varint(compacted).varint(leases.size).u32(leases.sum);
      writeLimits(out, this.#retention.limits);
    }
    if (this.#auth.isUsed) out.u32(this.#auth.sum);
    writeAlarmsPart(out, this.#alarms);
    return crc32c(out.finish());
  }

  writeImage(out: ByteWriter): void {
    inOneTurn(this.imageSteps(out));
  }

  /**
   * Like `writeImage`, but works in steps of at most a few milliseconds. The store may change between steps, and the
   * image reflects the state at the first one. See {@link CapturedKv} for `stepMax`.
   */
  *imageSteps(out: ByteWriter, stepMax: number = STEP_MAX): Steps<void> {
    const captured = this.capture();
    try {
      yield* captured.write(out, stepMax);
    } finally {
      captured.release();
    }
  }

  /** Captures the current state for an image. The result must be released. */
  capture(): CapturedKv {
    const retention = this.#isExtended() ? this.#retention : undefined;
    const prefix = new ByteWriter();
    writeAlarmsPart(prefix, this.#alarms);
    if (this.#auth.isUsed) this.#auth.writePart(prefix);
    return captureKv(prefix.finish(), this.#keys, this.#sessions, { timeMs: this.#timeMs, retention });
  }

  /** Discards the keys, to free their memory for an image that is about to replace the state. */
  unloadKeys(): void {
    const { revision, firstRevision } = this.#keys;
    this.#keys = new Keyspace(revision, revision, revision + 1);
    this.#keys.firstRevision = firstRevision;
    this.watchers.onUnloaded();
  }

  /** An estimate of the image size, used to preallocate memory. The actual image is at most slightly larger. */
  get imageBytes(): number {
    return this.#keys.memory + this.#sessions.bytes;
  }

  /** Replaces the whole state. If it throws {@link DecodeError}, nothing has changed. */
  restore(bytes: Uint8Array): void {
    this.replaceBy(inOneTurn(readKv(new IncomingBytes(bytes))));
  }

  /**
   * Replaces the whole state with the result of {@link readKv}. The store takes ownership of that object, so it must
   * not be reused.
   */
  replaceBy(
    { alarms = [], auth, keys, timeMs, sessions, trace, retention }: RestoredKv,
    firstRevision: Revision = FIRST_REVISION,
  ): void {
    keys.firstRevision = firstRevision;
    this.#alarms = alarms;
    this.#auth = auth;
    this.#keys = keys;
    this.#retention = retention;
    this.#sessions.reset(sessions, trace);
    this.#timeMs = timeMs;
    this.watchers.onReplaced();
  }

  /** Replaces the state with an empty store, in which reads and watches can also start at revision 1. */
  clear(firstRevision: Revision = FIRST_REVISION): void {
    this.#alarms = [];
    this.#auth = new Auth();
    this.#keys = new Keyspace(firstRevision, FIRST_REVISION);
    this.#keys.firstRevision = firstRevision;
    this.#retention = new Retention();
    this.#sessions.reset([], 0);
    this.#timeMs = 0;
    this.watchers.onReplaced();
  }

  /**
   * Prepares a state that was restored into a new cluster. Raises the key and auth revisions above any that the old
   * cluster may have reached after the backup was taken. It also closes all sessions, because their last requests may
   * be missing from this state (raft.md 14, R-4 and R-5).
   */
  jump(by: number, authRevision = 0): void {
    this.#auth.raiseRevision(authRevision);
    this.#keys.skipTo(this.#keys.revision + by);
    this.#keys.compact(this.#keys.revision);
    this.watchers.onReplaced();
    this.#sessions.reset([], 0);
  }

  #applyOther(item: Exclude<KvItem, WriteItem | { kind: 'revokeLease' }>, sessionId: number, term: Term): KvReply {
    switch (item.kind) {
      case 'openSession':
        return this.#sessions.open(sessionId, this.#timeMs) ?? this.#done({ kind: 'session', session: sessionId });
      case 'closeSession':
        this.#sessions.close(item.session);
        return this.#done({ kind: 'session', session: item.session });
      case 'expireSessions':
        // Ignore the command if it was proposed by the leader of a different term, because that leader's clock may be
        // wrong (raft.md 6.5).
        if (item.term === term) this.#sessions.expire(this.#timeMs, item.idleMs);
        return this.#done(EMPTY_RESULT);
      default:
        return this.#respond(this.#applyToStore(item, term));
    }
  }

  #applyToStore(item: StoreItem, term: Term): KvResult | Refused {
    const keys = this.#keys;
    switch (item.kind) {
      case 'compact':
        if (item.revision <= keys.compacted) return invalid(STORE_ERRORS.compacted);
        if (item.revision > keys.revision) return invalid(STORE_ERRORS.futureRevision);
        keys.compact(item.revision);
        return EMPTY_RESULT;
      case 'raiseRevision':
        keys.skipTo(item.revision);
        return EMPTY_RESULT;
      case 'keepHistory':
        // A snapshot omits the limits while history is disabled, so they must be reset in that case.
        this.#retention =
          item.limits.revisions > 0 ? new Retention(item.limits, this.#retention.marks) : new Retention();
        return EMPTY_RESULT;
      case 'grantLease':
        // The server assigns an ID if the client does not specify one.
        if (item.id === NO_LEASE) return invalid(STORE_ERRORS.leaseNotFound);
        if (item.ttlSeconds > LEASE_SECONDS_MAX) return invalid(STORE_ERRORS.leaseTooLong);
        if (keys.leases.has(item.id)) return invalid(STORE_ERRORS.leaseExists);
        keys.leases.grant({ id: item.id, ttlSeconds: item.ttlSeconds, remainingMs: item.ttlSeconds * 1_000 });
        return EMPTY_RESULT;
      case 'checkpointLeases':
        if (item.term !== term) return EMPTY_RESULT;
        for (const { id, remainingMs } of item.leases) keys.leases.setRemaining(id, remainingMs);
        return EMPTY_RESULT;
      case 'alarm': {
        const changed = changeAlarms(this.#alarms, item.change);
        if (typeof changed === 'string') return invalid(changed);
        this.#alarms = changed;
        return EMPTY_RESULT;
      }
      case 'auth': {
        const refusal = this.#auth.apply(item.change);
        return refusal === undefined ? EMPTY_RESULT : invalid(refusal);
      }
      default:
        return unreachable(item);
    }
  }

  /** Compacts the history that exceeds the retention limits, or all of it if history is disabled. */
  #limitHistory(): void {
    const { revision, firstRevision, written } = this.#keys;
    const now = { revision, timeMs: this.#timeMs, written };
    const oldest = this.#retention.isOn ? this.#retention.next(now) : revision;
    // Compacting the skipped revisions would free nothing, and would only fail a watch from revision 1.
    if (oldest > firstRevision) this.#keys.compact(oldest);
  }

  /** Whether the state contains anything that the original image format lacks. */
  #isExtended(): boolean {
    return this.#retention.isOn || this.#keys.leases.size > 0 || this.#keys.firstRevision > FIRST_REVISION;
  }

  *#revoke(item: Extract<KvItem, { kind: 'revokeLease' }>, term: Term, work: Work): Steps<KvResult | Refused> {
    // As with sessions, ignore the command if it was proposed by the leader of a different term, whose clock may be
    // wrong.
    if (item.term !== undefined && item.term !== term) return EMPTY_RESULT;
    return (yield* this.#keys.revoke(item.id, work)) ? EMPTY_RESULT : invalid(STORE_ERRORS.leaseNotFound);
  }

  *#write(item: WriteItem, wanted: WantedResults, work: Work, isLarge: boolean): Steps<KvReply> {
    const mark = item.kind === 'mutate' ? item.session : undefined;
    const responded = mark && this.#sessions.begin(mark, this.#timeMs);
    if (responded !== undefined) return responded;
    const budget = this.#budgetFor(item, wanted);
    const limits = { bytesMax: this.#bytesMax(isLarge), budget, work };
    const result = yield* item.kind === 'mutate'
      ? mutate(this.#keys, item.mutation, limits)
      : mutateStore(this.#keys, item.operation, limits);
    const reply = this.#respondToWrite(result, budget, wanted);
    if (mark !== undefined) this.#sessions.keep(mark, reply);
    return reply;
  }

  #respondToWrite(result: KvResult | Refused, budget: ResultBudget, wanted: WantedResults): KvReply {
    if (result.kind === 'refused') return result;
    if (wanted !== 'none' && result.kind !== 'put') wanted.charge(budget);
    return budget.isExceeded ? replyGone(this.#keys.revision) : this.#done(result);
  }

  #budgetFor(item: WriteItem, wanted: WantedResults): ResultBudget {
    // A reply that is cached in a session is part of the replicated state, so it must be built even if no caller is
    // waiting for it.
    if (wanted === 'none')
      return new ResultBudget(item.kind === 'mutate' && item.session !== undefined ? SESSION_RESULT : NO_RESULT);
    const { kind } = item.kind === 'mutate' ? item.mutation : item.operation;
    // A put is always allowed its full result, because it returns at most the one value that it replaces.
    const isAffordable = kind === 'put' || wanted.load < WRITE_LOAD_MAX;
    return isAffordable ? wanted.budgetFor(kind, this.#keys.bytes) : new ResultBudget(SESSION_RESULT);
  }

  #readAtOnce(operation: StoreOperation, limits: ResultLimits): KvReply {
    const budget = limits.budgetFor(operation.kind, this.#keys.bytes);
    return this.#inOneTurn((read) => read.perform(operation, budget, Number.POSITIVE_INFINITY));
  }

  #inOneTurn<T>(stepsOf: (read: PinnedRead) => Steps<T>): T {
    const read = this.beginRead();
    read.work.left = Number.POSITIVE_INFINITY;
    const result = inOneTurn(stepsOf(read));
    read.release();
    return result;
  }

  #respond(result: KvResult | Refused): KvReply {
    return result.kind === 'refused' ? result : this.#done(result);
  }

  #done(result: KvResult): KvReply {
    return { kind: 'done', revision: this.#keys.revision, result };
  }
}

/**
 * Derives a session ID from the entry's index and the position within it. The ID must be a safe integer, so it wraps
 * around after 2^43 entries.
 */
function deriveSessionId(index: LogIndex, at: number): number {
  assert(at < KV_BATCH_ITEMS_MAX, 'a batch must not exceed its size limit');
  return (index % (2 ** 53 / KV_BATCH_ITEMS_MAX)) * KV_BATCH_ITEMS_MAX + at;
}
