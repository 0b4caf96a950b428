/**
 * A key-value store client that retries automatically. Each write takes effect at most once, because it carries a
 * session ID and a sequence number, which let the cluster recognize a retry and return the original response (raft.md
 * 6.4). Requests go to the node in this process, or to any node over gRPC.
 */
import { callback, checkCall, optional } from '../../base/arguments.ts';
import { backoffMs, withJitter } from '../../base/backoff.ts';
import { binaryText } from '../../base/bytes.ts';
import { errorMessage, withEarlierError } from '../../model/text/error-text.ts';
import { withTimeLimit, sleep } from '../abortable.ts';
import { CallOrder, type Span } from '../call-order.ts';
import type { Turn } from '../turn.ts';
import { checkArguments } from '../checked-methods.ts';
import { assert } from '../../base/assert.ts';
import { FunkError } from '../../base/errors.ts';
import type {
  KeyValue,
  KvConsistency,
  KvMutation,
  KvOperation,
  KvRequest,
  KvResult,
  Revision,
  WriteId,
} from '../../model/kv/kv.ts';
import { END_OF_KEYS } from '../../model/kv/kv.ts';
import { OutcomeUnknownError, TimedOutError } from '../handle-errors.ts';
import {
  KV_ARGUMENTS,
  type KvBytes,
  type KvCompareInput,
  type KvKeys,
  type KvMutationInput,
  type KvOperationInput,
  toKvMutation,
  toKeyRange,
} from './kv-arguments.ts';
import { Deadline } from './kv-deadline.ts';
import { toKvEntries, toKvEntry, type KvOperationResult, type KvText, toOperationResult } from './kv-entries.ts';
import { BusyError, type KvDone, NoLeaderError } from './kv-errors.ts';
import type { NodeHandle } from '../node-handle.ts';
import { type SessionLane, Lanes, type Ticket, WRITES_MAX } from './kv-sessions.ts';
import { unsentErrors } from './unsent-errors.ts';
import { SystemRandom } from '../../io/system-random.ts';
import type { Timers } from '../../model/ports/timers.ts';
import { SYSTEM_TIMERS } from '../../io/system-timers.ts';
import { timersOf } from '../timers-of.ts';

export interface KvTryOptions {
  /** The timeout for this attempt, in milliseconds. */
  readonly timeoutMs: number;
  /**
   * How long the node may wait for a leader, in milliseconds. It is less than `timeoutMs`, so that the response arrives
   * in time.
   */
  readonly leaderWaitMs: number;
  /** Aborts the call, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/**
 * Sends a request once, without retrying. Rejects with an error that has a `code`. If `timeoutMs` elapses, the error is
 * an OutcomeUnknownError or a TimedOutError.
 */
export type KvSend = (request: KvRequest, options: KvTryOptions) => Promise<KvDone>;

/** Returns a function that sends requests to a node in this process. */
export function sendThroughHandle(handle: () => NodeHandle): KvSend {
  return async (request, { timeoutMs, leaderWaitMs, signal }) => {
    const node = handle();
    const response = node.sendKv(request, { leaderWaitMs, ...(signal && { signal }) });
    const createTimeoutError = (): Error => new OutcomeUnknownError('the node did not respond in time');
    return await withTimeLimit(response, timeoutMs, createTimeoutError, undefined, timersOf(node));
  };
}

export interface KvCallOptions {
  /** The total timeout for all attempts, in milliseconds. Default: 10,000. */
  readonly timeoutMs?: number;
  /** Aborts the call, which then rejects with the signal's reason. A write may still take effect. */
  readonly signal?: AbortSignal;
}

export interface KvReadOptions extends KvCallOptions {
  /**
   * How current the result must be. A `linearizable` read sees every completed write; a `stale` read returns the local
   * state immediately. Default: `linearizable`.
   */
  readonly consistency?: KvConsistency;
}

export interface KvRangeOptions extends KvReadOptions {
  /** The maximum number of keys to return. Default: no limit. */
  readonly limit?: number;
  /** Whether to return only the keys, without their values. Default: false. */
  readonly keysOnly?: boolean;
}

export interface KvRangeAnswer {
  readonly revision: Revision;
  readonly kvs: readonly (KeyValue & KvText)[];
  /** Whether the range contains more keys than `limit`. */
  readonly more: boolean;
  /** The total number of keys in the range. */
  readonly count: number;
}

export interface KvTxnAnswer {
  readonly revision: Revision;
  /** Whether all comparisons succeeded. */
  readonly succeeded: boolean;
  readonly results: readonly (KvResult & KvOperationResult)[];
}

/** Error codes that guarantee that the request was not appended to any log, so it is safe to retry. */
const NOT_APPLIED_CODES: ReadonlySet<string> = new Set(['FUNK_NO_LEADER', 'FUNK_BUSY']);
/**
 * Error codes that leave it unknown whether a write took effect. Such a write can be retried safely only within a
 * session.
 */
const UNCERTAIN_CODES: ReadonlySet<string> = new Set(['FUNK_OUTCOME_UNKNOWN', 'FUNK_TIMED_OUT', 'FUNK_UNREACHABLE']);
/**
 * Error codes that come from the store itself, which tracks a session's earlier attempts. Other errors do not reveal
 * whether an earlier attempt took effect.
 */
const DEFINITIVE_CODES: ReadonlySet<string> = new Set([
  'FUNK_STORE_FULL',
  'FUNK_INVALID_KV_REQUEST',
  'FUNK_SESSION_MISUSED',
  'FUNK_REPLY_GONE',
]);
const OUTCOME_UNKNOWN_ADVICE =
  'the write may have taken effect, or may still take effect: read the key before writing again';
/** The timeout for closing a session. A session that stays open expires automatically. */
const CLOSE_TIMEOUT_MS = 1_000;
/**
 * The fraction of an attempt's timeout that the node may spend waiting for a leader. The remainder leaves time for its
 * response to arrive.
 */
const LEADER_WAIT_FRACTION = 0.5;
const BACKOFF_MIN_MS = 5;
const BACKOFF_MAX_MS = 500;

/**
 * A client for the key-value store. A failed call rejects with an error whose `code` indicates whether anything has
 * changed. If a write times out and may have taken effect, the error is an OutcomeUnknownError. An aborted call rejects
 * with the signal's reason. Writes to the same key take effect in the order of the calls.
 */
export class KvClient implements AsyncDisposable {
  static {
    checkArguments(KvClient, { rejecting: KV_ARGUMENTS, throwing: {} });
  }

  readonly #sendRequest: KvSend;
  readonly #end: () => void;
  readonly #timers: () => Timers;
  readonly #sessions: Lanes = new Lanes();
  readonly #random: SystemRandom = new SystemRandom();
  readonly #order: CallOrder<WriteId> = new CallOrder(() => this.#timers().now());
  /** Returns true if `ask` supports `SessionMark.after`. Otherwise, a write waits for the previous one's response. */
  readonly #canPipeline: () => boolean;
  /** The number of unfinished writes that were called while an earlier write to their keys was unfinished. */
  #queuedWrites = 0;
  #completedWrites = 0;

  /** @internal Applications use `node.kv` or `connectKv`. */
  constructor(
    ask: KvSend,
    end: () => void = () => undefined,
    timers: () => Timers = () => SYSTEM_TIMERS,
    canPipeline: () => boolean = () => false,
  ) {
    checkCall({ ask: callback, end: optional(callback) }, ask, end);
    this.#sendRequest = ask;
    this.#end = end;
    this.#timers = timers;
    this.#canPipeline = canPipeline;
  }

  /** Writes a key. Resolves with the revision of the write and the previous entry. */
  async put(
    key: KvBytes,
    value: KvBytes,
    options?: KvCallOptions,
  ): Promise<{ readonly revision: Revision; readonly prev: (KeyValue & KvText) | undefined }> {
    const { revision, result } = await this.#mutate(toKvMutation({ kind: 'put', key, value, prevKv: true }), options);
    assert(result.kind === 'put', 'a put must return a put result');
    return { revision, prev: result.prev && toKvEntry(result.prev) };
  }

  /**
   * Reads a key. Resolves with the entry, which provides its value as bytes (`value`) and as a string (`text`), or with
   * undefined if the key does not exist.
   */
  async get(key: KvBytes, options?: KvReadOptions): Promise<(KeyValue & KvText) | undefined> {
    const { kvs } = await this.range(key, options);
    return kvs[0];
  }

  /** Reads a key or a range of keys, in the order of the keys. */
  async range(keys: KvKeys, options: KvRangeOptions = {}): Promise<KvRangeAnswer> {
    const { limit = 0, keysOnly = false, consistency = 'linearizable' } = options;
    const query = { ...toKeyRange(keys), limit, keysOnly, countOnly: false };
    const { revision, result } = await this.#read({ kind: 'read', query, consistency }, options);
    assert(result.kind === 'range', 'a range request must return a range result');
    return { revision, kvs: await toKvEntries(result), more: result.more, count: result.count };
  }

  /** Deletes a key or a range of keys. Resolves with the revision and the number of deleted keys. */
  async delete(
    keys: KvKeys,
    options?: KvCallOptions,
  ): Promise<{ readonly revision: Revision; readonly deleted: number }> {
    const { revision, result } = await this.#mutate({ kind: 'delete', ...toKeyRange(keys), prevKv: false }, options);
    assert(result.kind === 'delete', 'a delete must return a delete result');
    return { revision, deleted: result.deleted };
  }

  /**
   * Writes `value` only if the key matches `expected`, which is a value, a `modRevision`, or undefined to require that
   * the key does not exist. If the key does not match, the result has `succeeded` set to false and contains the current
   * entry.
   */
  async compareAndSet(
    key: KvBytes,
    expected: KvBytes | { readonly modRevision: Revision } | undefined,
    value: KvBytes,
    options?: KvCallOptions,
  ): Promise<{
    readonly revision: Revision;
    readonly succeeded: boolean;
    readonly current: (KeyValue & KvText) | undefined;
  }> {
    const { revision, succeeded, results } = await this.txn(
      [comparison(key, expected)],
      [{ kind: 'put', key, value }],
      [{ kind: 'range', key }],
      options,
    );
    const [result] = results;
    return { revision, succeeded, current: result?.kind === 'range' ? result.kvs[0] : undefined };
  }

  /**
   * Performs the `success` operations if all `compares` succeed, and the `failure` operations otherwise. The
   * transaction is atomic and uses a single revision.
   */
  async txn(
    compares: readonly KvCompareInput[],
    success: readonly KvOperationInput[],
    failure: readonly KvOperationInput[] = [],
    options?: KvCallOptions,
  ): Promise<KvTxnAnswer> {
    const { revision, result } = await this.#mutate(toKvMutation({ kind: 'txn', compares, success, failure }), options);
    assert(result.kind === 'txn', 'a transaction must return a transaction result');
    return { revision, succeeded: result.succeeded, results: result.results.map(toOperationResult) };
  }

  /** Performs a put, a delete or a transaction. It takes effect at most once, no matter how often it is retried. */
  async mutate(mutation: KvMutationInput, options?: KvCallOptions): Promise<KvDone> {
    const done = await this.#mutate(toKvMutation(mutation), options);
    // Copy the result, because a node that runs in this thread keeps the original in its session cache.
    const { result } = done;
    if (result.kind !== 'txn') return { ...done, result: toOperationResult(result) };
    return { ...done, result: { ...result, results: result.results.map(toOperationResult) } };
  }

  /** Closes the client's sessions on a best-effort basis. Sessions that cannot be closed expire after an hour. */
  async close(): Promise<void> {
    if (this.#queuedWrites > 0) await this.#drain();
    const closing = this.#sessions.all.map(async (lane) => {
      const session = await lane.opened();
      if (session !== undefined)
        await this.#sendRequest({ kind: 'closeSession', session }, attemptTimeouts(CLOSE_TIMEOUT_MS));
    });
    await Promise.allSettled(closing);
    this.#end();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  /** Waits for the current writes, for as long as they make progress. Writes that remain report their own errors. */
  async #drain(): Promise<void> {
    const turn = this.#order.afterAll();
    const deadline = new Deadline({ timeoutMs: CLOSE_TIMEOUT_MS }, this.#timers(), () => this.#completedWrites);
    while (!turn.isFirst && deadline.leftMs > 0) await deadline.waitInLine(turn.changed());
  }

  async #mutate(mutation: KvMutation, options: KvCallOptions = {}): Promise<KvDone> {
    const turn = this.#order.enter(...spansOf(mutation));
    const isQueued = !turn.isFirst;
    const progress = options.timeoutMs === undefined ? () => this.#completedWrites : undefined;
    const write: Write = { mutation, turn, deadline: new Deadline(options, this.#timers(), progress) };
    if (isQueued) this.#queuedWrites += 1;
    try {
      if (isQueued && this.#queuedWrites > WRITES_MAX)
        throw new BusyError(
          `${WRITES_MAX} writes from this client are already waiting for earlier writes to their keys`,
        );
      const done = await this.#mutateInSession(write);
      this.#completedWrites += 1;
      return done;
    } finally {
      if (isQueued) this.#queuedWrites -= 1;
      if (write.ticket !== undefined) this.#sessions.release(write.ticket);
      turn.end();
    }
  }

  /** Begins an attempt, and returns the writes that it follows. Returns undefined if the write has to wait. */
  #begin({ mutation, turn }: Write): readonly WriteId[] | undefined {
    return turn.isFirst || this.#canPipeline() ? turn.begin(valueBytes(mutation)) : undefined;
  }

  /** Waits until an attempt has begun. Resolves with undefined on timeout. */
  async #awaitTurn(write: Write): Promise<readonly WriteId[] | undefined> {
    for (;;) {
      await write.deadline.waitInLine(write.turn.changed());
      if (write.deadline.leftMs <= 0) return undefined;
      const after = this.#begin(write);
      if (after !== undefined) return after;
    }
  }

  async #waitFor(taken: Promise<Ticket>, deadline: Deadline): Promise<Ticket> {
    try {
      return await deadline.within(
        taken,
        () => new BusyError('earlier writes from this client are still waiting for responses'),
      );
    } catch (error) {
      void taken.then((ticket) => this.#sessions.release(ticket));
      throw error;
    }
  }

  async #mutateInSession(write: Write): Promise<KvDone> {
    const { turn, deadline } = write;
    // Whether an earlier attempt got no response, and whether a server may have received such an attempt.
    let isUncertain = false;
    let mayHaveArrived = false;
    let retries = 0;
    for (;;) {
      const after = this.#begin(write) ?? (await this.#awaitTurn(write));
      if (after === undefined)
        throw timeoutError(
          isUncertain,
          new BusyError('an earlier write to the same key is still waiting for its response'),
        );
      const tried = await this.#attemptInSession(write, after);
      if (tried.kind === 'done') {
        turn.applied();
        return tried.done;
      }
      turn.failed();
      const { error } = tried;
      if (codeOf(error) !== 'FUNK_TIMED_OUT') write.lastError = error;
      if (tried.kind === 'failed') {
        if (!isUncertain || DEFINITIVE_CODES.has(codeOf(error))) throw error;
        deadline.signal?.throwIfAborted();
        const refusal = errorMessage(error);
        throw new OutcomeUnknownError(`the retry was refused (${refusal}); ${OUTCOME_UNKNOWN_ADVICE}`, {
          cause: error,
        });
      }
      if (tried.kind === 'expired' && mayHaveArrived)
        throw new OutcomeUnknownError('the session ended before it was known whether the write took effect', {
          cause: error,
        });
      if (tried.kind === 'uncertain') {
        isUncertain = true;
        mayHaveArrived ||= !unsentErrors.has(error as Error);
      }
      if (after.length === 0) {
        await this.#backOff(retries, deadline, isUncertain, error);
        retries += 1;
      } else {
        // Only the first write backs off, because the others wait for it.
        deadline.renew();
        if (deadline.leftMs <= 0) throw timeoutError(isUncertain, error);
      }
    }
  }

  /** Never rejects. */
  async #attemptInSession(write: Write, after: readonly WriteId[]): Promise<AttemptResult> {
    const { mutation, turn, deadline } = write;
    try {
      // The leader can put a write into the same log entry as the previous one only if they share a session.
      const taken = write.ticket ?? this.#sessions.take(after[0]?.session);
      write.ticket = taken instanceof Promise ? await this.#waitFor(taken, deadline) : taken;
    } catch (error) {
      return { kind: 'failed', error };
    }
    const { lane, seq } = write.ticket;
    let session: number;
    try {
      session = lane.known ?? (await this.#openSession(lane, write));
    } catch (error) {
      if (deadline.signal?.aborted === true) return { kind: 'failed', error: deadline.signal.reason };
      // The session could not be opened, so the write has not been sent.
      return {
        kind: NOT_APPLIED_CODES.has(codeOf(error)) || UNCERTAIN_CODES.has(codeOf(error)) ? 'notDone' : 'failed',
        error,
      };
    }
    try {
      const mark = { session, seq, ackedBelow: lane.ackedBelow, ...(after.length > 0 && { after }) };
      turn.sent({ session, seq });
      return { kind: 'done', done: await this.#try({ kind: 'mutate', mutation, session: mark }, deadline) };
    } catch (error) {
      const code = codeOf(error);
      if (code === 'FUNK_SESSION_EXPIRED') {
        await lane.forget(session);
        return { kind: 'expired', error };
      }
      if (NOT_APPLIED_CODES.has(code)) return { kind: 'notDone', error };
      return { kind: UNCERTAIN_CODES.has(code) ? 'uncertain' : 'failed', error };
    }
  }

  async #read(request: KvRequest, options: KvCallOptions): Promise<KvDone> {
    const deadline = new Deadline(options, this.#timers());
    let refusal: unknown;
    let unreachable: unknown;
    for (let retries = 0; ; retries++) {
      try {
        return await this.#try(request, deadline);
      } catch (error) {
        const code = codeOf(error);
        if (NOT_APPLIED_CODES.has(code)) refusal = error;
        else if (code === 'FUNK_UNREACHABLE') unreachable = error;
        else if (!UNCERTAIN_CODES.has(code)) throw error;
        const hidesCause = code === 'FUNK_TIMED_OUT' && unreachable !== undefined;
        const latest = hidesCause ? new TimedOutError(withEarlierError(errorMessage(error), unreachable)) : error;
        // Prefer an earlier rejection that gives a reason, because it is more informative than a timeout on the last
        // attempt.
        await this.#backOff(retries, deadline, false, refusal ?? latest);
      }
    }
  }

  #try(request: KvRequest, deadline: Deadline): Promise<KvDone> {
    deadline.signal?.throwIfAborted();
    return this.#sendRequest(request, {
      ...attemptTimeouts(isRangeRead(request) ? deadline.rangeTryMs : deadline.tryMs),
      ...(deadline.signal && { signal: deadline.signal }),
    });
  }

  /** Waits before a retry. Throws if there is no time left for another attempt. */
  async #backOff(retries: number, deadline: Deadline, isUncertain: boolean, cause: unknown): Promise<void> {
    deadline.signal?.throwIfAborted();
    const pauseMs = withJitter(backoffMs(retries, BACKOFF_MIN_MS, BACKOFF_MAX_MS), this.#random.next());
    if (deadline.leftMs <= pauseMs) throw timeoutError(isUncertain, cause);
    await sleep(pauseMs, deadline.signal, this.#timers());
  }

  /**
   * Opens the lane's session. All waiting requests share one attempt, each with its own deadline, because a duplicate
   * session would occupy a slot until it expired.
   */
  async #openSession(lane: SessionLane, { deadline, lastError }: Write): Promise<number> {
    const opening = lane.session(async () => {
      const { result } = await this.#sendRequest({ kind: 'openSession' }, attemptTimeouts(deadline.tryMs));
      assert(result.kind === 'session', 'opening a session must return a session result');
      return result.session;
    });
    return await deadline.within(
      opening,
      () => new NoLeaderError(withEarlierError('timed out while opening a session; nothing was written', lastError)),
    );
  }
}

interface Write {
  readonly mutation: KvMutation;
  readonly turn: Turn<WriteId>;
  readonly deadline: Deadline;
  /** It is taken for the first attempt, so that waiting writes do not use up the sessions. */
  ticket?: Ticket;
  /** The latest failure other than an attempt's timeout, which would not explain anything. */
  lastError?: unknown;
}

type AttemptResult =
  | { readonly kind: 'done'; readonly done: KvDone }
  /**
   * `notDone` means that the write is definitely not in any log. `expired` means that this attempt is not in any log,
   * but an earlier one may be.
   */
  | { readonly kind: 'notDone' | 'expired' | 'uncertain' | 'failed'; readonly error: unknown };

/** Returns the timeouts for one attempt, such that the node responds before the client gives up. */
function attemptTimeouts(timeoutMs: number): Pick<KvTryOptions, 'timeoutMs' | 'leaderWaitMs'> {
  return { timeoutMs, leaderWaitMs: Math.floor(timeoutMs * LEADER_WAIT_FRACTION) };
}

/** Returns the keys that a mutation may change, and the others that it reads. */
function spansOf(mutation: KvMutation): [writes: Span[], reads: Span[]] {
  if (mutation.kind !== 'txn') return [[spanOf(mutation)], []];
  const operations = [...mutation.success, ...mutation.failure];
  const writes = new Set(operations.filter(({ kind }) => kind !== 'range').map(spanOf));
  const reads = [...mutation.compares, ...operations.filter(({ kind }) => kind === 'range')].map(spanOf);
  return [[...writes], reads.filter((span) => !writes.has(span))];
}

function spanOf({ key, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd?: Uint8Array }): Span {
  if (rangeEnd === undefined || rangeEnd.length === 0) return binaryText(key);
  const end = binaryText(rangeEnd);
  return { start: binaryText(key), end: end === '\0' ? END_OF_KEYS : end };
}

function valueBytes(operation: KvMutation | KvOperation): number {
  if (operation.kind !== 'txn') return operation.kind === 'put' ? operation.value.length : 0;
  const compared = operation.compares.reduce((sum, one) => sum + (one.target === 'value' ? one.operand.length : 0), 0);
  return [...operation.success, ...operation.failure].reduce((sum, part) => sum + valueBytes(part), compared);
}

function timeoutError(isUncertain: boolean, cause: unknown): unknown {
  if (!isUncertain) return cause;
  return new OutcomeUnknownError(`timed out (${errorMessage(cause)}); ${OUTCOME_UNKNOWN_ADVICE}`, { cause });
}

function isRangeRead(request: KvRequest): boolean {
  return request.kind === 'read' && request.query.rangeEnd.length > 0;
}

function codeOf(error: unknown): string {
  return error instanceof FunkError ? error.code : '';
}

function comparison(key: KvBytes, expected: KvBytes | { readonly modRevision: Revision } | undefined): KvCompareInput {
  if (expected === undefined) return { key, target: 'createRevision', relation: 'equal', operand: 0 };
  if (typeof expected === 'string' || expected instanceof Uint8Array)
    return { key, target: 'value', relation: 'equal', operand: expected };
  return { key, target: 'modRevision', relation: 'equal', operand: expected.modRevision };
}
