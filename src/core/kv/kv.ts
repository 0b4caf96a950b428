/**
 * The replicated key-value store, a state machine over the log. In: batches of requests, in log order (`apply`), and reads (`range`). Out: one reply
 * for each request. Replicas that have applied the same entries have the same state and gave the same replies. raft.md 6.4 and 13; keys, revisions
 * and transactions work as in etcd. Begin with `transaction.ts`.
 *
 *   log entry ── batch ──► sessions: seen before? ──► transaction ──► keyspace (revision + 1)
 *                                   └── yes: the stored reply ◄──────────┘
 *
 * Invariants: a request of a session takes effect at most once (I-23); a refused request changes nothing; log time never goes back.
 */
import { assert, unreachable } from '../../base/assert.ts';
import { ByteWriter } from '../../base/bytes.ts';
import { inOneTurn, type Steps } from '../../base/steps.ts';
import { DecodeError } from '../../base/errors.ts';
import { crc32c } from '../../base/crc32c.ts';
import type { AuthView } from '../../model/auth.ts';
import type { LogIndex, Term } from '../../model/ids.ts';
import type { KvStats, Lease, LeaseId, RangeQuery, Revision, SessionMark, StoreOperation } from '../../model/kv.ts';
import { NO_LEASE } from '../../model/kv.ts';
import { writeLimits } from '../../wire/kv/batch.ts';
import { KV_BATCH_ITEMS_MAX, KV_BYTES_MAX, LEASE_SECONDS_MAX } from '../../wire/kv/limits.ts';
import { isReadOnly } from '../../wire/kv/store-checks.ts';
import { STORE_ERRORS } from '../../wire/kv/store-errors.ts';
import { Auth, readAuthPart } from './auth.ts';
import { type KvImage, readKvImage, writeKvImage } from './image.ts';
import { FIRST_REVISION, Keyspace } from './keyspace.ts';
import type { KvBatch, KvItem, KvReply, KvResult } from './messages.ts';
import { NO_RESULT, ResultBudget, ResultLimits, SESSION_RESULT } from './result-budget.ts';
import { Retention } from './retention.ts';
import { replyGone, Sessions } from './sessions.ts';
import { Watchers } from './watchers.ts';
import {
  estimate,
  growthBy,
  invalid,
  mutate,
  mutateStore,
  problemOfRevision,
  readStore,
  type Refused,
} from './transaction.ts';

export { ResultLimits };

/** What was read from an image. */
export interface RestoredKv extends KvImage {
  readonly auth: Auth;
}

/** Keys in one step of writing or reading an image: about a millisecond, and several where the kernel is slow to give memory. */
const STEP_MAX = 500;

/** Reads an image in steps, for {@link Kv.replaceBy}. Throws {@link DecodeError}. */
export function* readKv(bytes: Uint8Array): Steps<RestoredKv> {
  const { auth, rest } = readAuthPart(bytes);
  return { auth, ...(yield* readKvImage(rest, STEP_MAX)) };
}

/** Version 0.1.0, which reads no history, refuses what goes beyond it: members must decide alike. */
const BYTES_MAX_WITHOUT_HISTORY: number = 64 * 1024 * 1024;

/** What is answered to a request that has nothing to tell. */
const NOTHING: KvResult = { kind: 'session', session: 0 };

/** Once the results of writes add up to this many limits in one turn, further writes return only small results. */
const WRITE_LOAD_MAX = 2;

/** The limits for the results of an entry, or `none` if no caller waits for them on this node. */
export type WantedResults = ResultLimits | 'none';

type WriteItem = Extract<KvItem, { kind: 'mutate' | 'store' }>;
type StoreItem = Exclude<KvItem, { kind: 'mutate' | 'store' | 'openSession' | 'closeSession' | 'expireSessions' }>;

export class Kv {
  #keys: Keyspace = new Keyspace();
  /** They are given what is applied here. */
  readonly watchers: Watchers = new Watchers(() => this.#keys);
  #retention: Retention = new Retention();
  #auth: Auth = new Auth();
  readonly #sessions: Sessions = new Sessions();
  readonly #ownBytesMax: number | undefined;
  #timeMs = 0;

  /** `bytesMax`: for tests, in place of the limits of a cluster. */
  constructor(bytesMax?: number) {
    this.#ownBytesMax = bytesMax;
  }

  get #bytesMax(): number {
    return this.#ownBytesMax ?? (this.#retention.isOn ? KV_BYTES_MAX : BYTES_MAX_WITHOUT_HISTORY);
  }

  get revision(): Revision {
    return this.#keys.revision;
  }

  /** Reads below this revision are refused. */
  get compacted(): Revision {
    return this.#keys.compacted;
  }

  get stats(): KvStats {
    const { revision, size, bytes } = this.#keys;
    return { revision, keys: size, bytes, bytesMax: this.#bytesMax, sessions: this.#sessions.size };
  }

  /** No request was ever applied. */
  get isUntouched(): boolean {
    return this.#timeMs === 0 && this.#keys.revision === FIRST_REVISION;
  }

  /** How long the least recently used session has been idle at `nowMs`; 0 without sessions. */
  idleMs(nowMs: number): number {
    const oldest = this.#sessions.oldestActiveMs;
    return oldest === undefined ? 0 : Math.max(0, nowMs - oldest);
  }

  /** Returns one reply for each request, in their order. A write whose result was not built has the reply {@link replyGone}. */
  apply(
    index: LogIndex,
    term: Term,
    { timeMs, items }: KvBatch,
    wanted: WantedResults = new ResultLimits(),
  ): KvReply[] {
    this.#timeMs = Math.max(this.#timeMs, timeMs);
    this.#keys.free();
    const replies = items.map((item, at) => this.#applyOne(item, sessionIdOf(index, at), term, wanted));
    this.watchers.publish();
    this.#limitHistory();
    return replies;
  }

  /** For `node.kv`. A result beyond the limits is refused. */
  range(query: RangeQuery, limits: ResultLimits = new ResultLimits()): KvReply {
    const budget = limits.budgetFor('range', this.#keys.bytes);
    return this.#answerRead(this.#keys.range(query, budget), budget, limits);
  }

  /** For clients of etcd: a range, or a transaction that only reads. A result beyond the limits is refused. */
  read(operation: StoreOperation, limits: ResultLimits = new ResultLimits()): KvReply {
    assert(isReadOnly(operation), 'requests that change the store must go through the log');
    const budget = limits.budgetFor(operation.kind, this.#keys.bytes);
    return this.#answerRead(readStore(this.#keys, operation, budget), budget, limits);
  }

  /** Measures the result that a write would have now, without performing it. */
  estimate(item: WriteItem, limits: ResultLimits): ResultBudget {
    const operation = item.kind === 'mutate' ? item.mutation : item.operation;
    const budget = limits.budgetFor(operation.kind, this.#keys.bytes);
    const isRepeated = item.kind === 'mutate' && item.session !== undefined && this.#sessions.hasReply(item.session);
    if (!isRepeated) estimate(this.#keys, operation, budget);
    return budget;
  }

  /** By how much the request, as the next one, would change `stats.bytes`, but for what it deletes. */
  growthBy(item: KvItem): number {
    if (item.kind === 'mutate') return growthBy(this.#keys, item.mutation);
    return item.kind === 'store' ? growthBy(this.#keys, item.operation) : 0;
  }

  /** Users and roles. */
  get auth(): AuthView {
    return this.#auth.view;
  }

  /** Old revisions can be read. */
  get keepsHistory(): boolean {
    return this.#retention.isOn;
  }

  lease(id: LeaseId): Lease | undefined {
    return this.#keys.leases.get(id);
  }

  get leaseCount(): number {
    return this.#keys.leases.size;
  }

  keyCountOfLease(id: LeaseId): number {
    return this.#keys.leases.keyCountOf(id);
  }

  leases(): Lease[] {
    return this.#keys.leases.all();
  }

  /** The keys that a lease holds, in their order; undefined if there is no such lease. */
  keysOfLease(id: LeaseId): Uint8Array[] | undefined {
    return this.#keys.leases.keysOf(id);
  }

  /** A checksum of the keys as they were at a revision, 0 for the newest; equal in replicas that have it. Or why there is none. */
  hash(revision: Revision): number | string {
    return problemOfRevision(this.#keys, revision) ?? this.#keys.sumAt(revision);
  }

  /** A checksum of the state, equal in replicas that have applied the same entries. Takes constant time. */
  digest(): number {
    const { revision, size, bytes, sum } = this.#keys;
    const { trace, size: sessions } = this.#sessions;
    const out = new ByteWriter(64).varint(revision).varint(size).varint(bytes).u32(sum);
    out.varint(this.#timeMs).u32(trace).varint(sessions);
    if (this.#isExtended) {
      const { compacted, leases } = this.#keys;
      out.varint(compacted).varint(leases.size).u32(leases.sum);
      writeLimits(out, this.#retention.limits);
    }
    if (this.#auth.isUsed) out.u32(this.#auth.sum);
    return crc32c(out.finish());
  }

  writeImage(out: ByteWriter): void {
    inOneTurn(this.imageSteps(out));
  }

  /**
   * The same in steps, each of which takes a few milliseconds at most. The store may change between them: the image is of the state at the first one.
   * `stepMax`: see {@link ImageOptions}.
   */
  *imageSteps(out: ByteWriter, stepMax: number = STEP_MAX): Steps<void> {
    const retention = this.#isExtended ? this.#retention : undefined;
    if (this.#auth.isUsed) this.#auth.writePart(out);
    yield* writeKvImage(out, this.#keys, this.#sessions, { timeMs: this.#timeMs, retention, stepMax });
  }

  /** An image has hardly more: memory for it can be reserved. */
  get imageBytes(): number {
    return this.#keys.memory + this.#sessions.bytes;
  }

  /** Replaces everything. Throws {@link DecodeError}, and then nothing has changed. */
  restore(bytes: Uint8Array): void {
    this.replaceBy(inOneTurn(readKv(bytes)));
  }

  /** Replaces everything by what {@link readKv} has returned, which must not be used again: the state goes on in it. */
  replaceBy({ auth, keys, timeMs, sessions, trace, retention }: RestoredKv): void {
    this.#auth = auth;
    this.#keys = keys;
    this.#retention = retention;
    this.#sessions.reset(sessions, trace);
    this.#timeMs = timeMs;
    this.watchers.onReplaced();
  }

  clear(): void {
    this.#auth = new Auth();
    this.#keys = new Keyspace();
    this.#retention = new Retention();
    this.#sessions.reset([], 0);
    this.#timeMs = 0;
    this.watchers.onReplaced();
  }

  /**
   * The state was restored into a new cluster: raises the revisions of keys and of users above those that the old cluster may have reached since,
   * and ends all sessions, since their last requests may be missing here (raft.md 14, R-4 and R-5).
   */
  jump(by: number, authRevision = 0): void {
    this.#auth.raiseRevision(authRevision);
    this.#keys.jumpTo(this.#keys.revision + by);
    this.watchers.onReplaced();
    this.#sessions.reset([], 0);
  }

  #applyOne(item: KvItem, sessionId: number, term: Term, wanted: WantedResults): KvReply {
    switch (item.kind) {
      case 'mutate':
        return item.session === undefined ? this.#write(item, wanted) : this.#writeOnce(item.session, item, wanted);
      case 'store':
        return this.#write(item, wanted);
      case 'openSession':
        return this.#sessions.open(sessionId, this.#timeMs) ?? this.#done({ kind: 'session', session: sessionId });
      case 'closeSession':
        this.#sessions.close(item.session);
        return this.#done({ kind: 'session', session: item.session });
      case 'expireSessions':
        // Ignored if the leader that proposed it has lost its term: its time may be wrong (raft.md 6.5).
        if (item.term === term) this.#sessions.expire(this.#timeMs, item.idleMs);
        return this.#done(NOTHING);
      default:
        return this.#answer(this.#applyToStore(item, term));
    }
  }

  #applyToStore(item: StoreItem, term: Term): KvResult | Refused {
    const keys = this.#keys;
    switch (item.kind) {
      case 'compact':
        if (item.revision <= keys.compacted) return invalid(STORE_ERRORS.compacted);
        if (item.revision > keys.revision) return invalid(STORE_ERRORS.futureRevision);
        keys.compact(item.revision);
        return NOTHING;
      case 'keepHistory':
        // A snapshot omits the limits while history is off, so none may be kept then.
        this.#retention =
          item.limits.revisions > 0 ? new Retention(item.limits, this.#retention.marks) : new Retention();
        return NOTHING;
      case 'grantLease':
        // The server chooses an ID for a client that names none.
        if (item.id === NO_LEASE) return invalid(STORE_ERRORS.leaseNotFound);
        if (item.ttlSeconds > LEASE_SECONDS_MAX) return invalid(STORE_ERRORS.leaseTooLong);
        if (keys.leases.has(item.id)) return invalid(STORE_ERRORS.leaseExists);
        keys.leases.grant({ id: item.id, ttlSeconds: item.ttlSeconds, remainingMs: item.ttlSeconds * 1_000 });
        return NOTHING;
      case 'revokeLease':
        // As with sessions: the clock of a leader that has lost its term may be wrong.
        if (item.term !== undefined && item.term !== term) return NOTHING;
        return keys.revoke(item.id) ? NOTHING : invalid(STORE_ERRORS.leaseNotFound);
      case 'checkpointLeases':
        if (item.term !== term) return NOTHING;
        for (const { id, remainingMs } of item.leases) keys.leases.setRemaining(id, remainingMs);
        return NOTHING;
      case 'auth': {
        const refusal = this.#auth.apply(item.change);
        return refusal === undefined ? NOTHING : invalid(refusal);
      }
      default:
        return unreachable(item);
    }
  }

  /** What was written before there was history, or is beyond its limits, is compacted. */
  #limitHistory(): void {
    const { revision, written } = this.#keys;
    const now = { revision, timeMs: this.#timeMs, written };
    this.#keys.compact(this.#retention.isOn ? this.#retention.next(now) : revision);
  }

  /** There is something that members of older versions do not know. */
  get #isExtended(): boolean {
    return this.#retention.isOn || this.#keys.leases.size > 0;
  }

  #writeOnce(mark: SessionMark, item: WriteItem, wanted: WantedResults): KvReply {
    const answered = this.#sessions.begin(mark, this.#timeMs);
    if (answered !== undefined) return answered;
    const reply = this.#write(item, wanted);
    this.#sessions.keep(mark, reply);
    return reply;
  }

  #write(item: WriteItem, wanted: WantedResults): KvReply {
    const budget = this.#budgetFor(item, wanted);
    const result =
      item.kind === 'mutate'
        ? mutate(this.#keys, item.mutation, this.#bytesMax, budget)
        : mutateStore(this.#keys, item.operation, this.#bytesMax, budget);
    if (result.kind === 'refused') return result;
    if (wanted !== 'none' && result.kind !== 'put') wanted.charge(budget);
    return budget.isExceeded ? replyGone(this.#keys.revision) : this.#done(result);
  }

  #budgetFor(item: WriteItem, wanted: WantedResults): ResultBudget {
    // The reply that a session keeps is part of the replicated state.
    if (wanted === 'none')
      return new ResultBudget(item.kind === 'mutate' && item.session !== undefined ? SESSION_RESULT : NO_RESULT);
    const { kind } = item.kind === 'mutate' ? item.mutation : item.operation;
    // A put returns only the value that it replaces.
    const isAffordable = kind === 'put' || wanted.load < WRITE_LOAD_MAX;
    return isAffordable ? wanted.budgetFor(kind, this.#keys.bytes) : new ResultBudget(SESSION_RESULT);
  }

  #answerRead(result: KvResult | Refused, budget: ResultBudget, limits: ResultLimits): KvReply {
    limits.charge(budget);
    return budget.isExceeded ? invalid(budget.problem) : this.#answer(result);
  }

  #answer(result: KvResult | Refused): KvReply {
    return result.kind === 'refused' ? result : this.#done(result);
  }

  #done(result: KvResult): KvReply {
    return { kind: 'done', revision: this.#keys.revision, result };
  }
}

/** The index of the entry and the position in it. It stays a safe integer, and so repeats after 2^43 entries. */
function sessionIdOf(index: LogIndex, at: number): number {
  assert(at < KV_BATCH_ITEMS_MAX, 'a batch must not exceed its size limit');
  return (index % (2 ** 53 / KV_BATCH_ITEMS_MAX)) * KV_BATCH_ITEMS_MAX + at;
}
