/**
 * The first of the two checkers for client histories (testing.md 4). It uses the log as the linearization order. It
 * replays the log and requires every reply to match the replay at its position. An operation that returned before
 * another was called must not come after it. A call with an unknown outcome took effect if and only if it is in the
 * log.
 *
 * The check is O(n log n), so histories need no size limit. Wrong revisions cannot mislead it, because the replay would
 * produce different replies for them.
 */
import type { KeyValue, KvReply, KvRequest, KvResult, StoreOperation } from '../../../src/model/kv/kv.ts';
import type { StoreRequest } from '../../../src/model/kv/store-request.ts';
import { fromUtf8 } from '../../../src/base/bytes.ts';
import type { KvBatch, KvItem } from '../../../src/wire/kv/batch.ts';
import { Violation } from '../checkers/violation.ts';
import { type Applied, KvStoreModel, replyText } from './kv-store.ts';

export interface KvEntry {
  readonly index: number;
  readonly term: number;
  readonly batch: KvBatch;
}

/**
 * A request with a session, or a request from an etcd client. The latter is either a range read or a write with a
 * unique value that identifies it in the log.
 */
export type JudgedRequest = KvRequest | Extract<StoreRequest, { kind: 'store' }>;

export interface RecordedKvCall {
  readonly client: number;
  readonly request: JudgedRequest;
  /** The position of the call in the sequence of all calls and returns. */
  readonly call: number;
  /** The position of the return, or Infinity if the outcome is unknown. */
  readonly return: number;
  /** The reply. It is undefined if the outcome is unknown, and `none` if the request definitely had no effect. */
  readonly reply: KvReply | 'none' | undefined;
}

export interface WitnessStats {
  /** The number of replies that were compared with the replay. */
  readonly compared: number;
  /** The number of calls with an unknown outcome that took effect. */
  readonly happened: number;
  /** The number of calls with an unknown outcome that did not take effect. */
  readonly vanished: number;
}

interface Placed {
  readonly asked: RecordedKvCall;
  readonly revision: number;
  /** Whether the operation created its revision, in which case it precedes all operations that saw that revision. */
  readonly hasChanged: boolean;
}

export function judgeByLog(log: readonly KvEntry[], asked: readonly RecordedKvCall[]): WitnessStats {
  checkClients(asked);
  const model = new KvStoreModel();
  const taken = replay(model, log);
  let compared = 0;
  let happened = 0;
  let vanished = 0;
  const placed: Placed[] = [];
  for (const one of asked) {
    const { request, reply } = one;
    const effect = taken.get(writeId(request));
    if (reply === undefined || reply === 'none') {
      if (writeId(request) === '') continue;
      if (effect === undefined) vanished += 1;
      else if (reply === 'none') fail(one, 'it was refused, but it is in the log');
      else {
        happened += 1;
        if (effect.hasChanged) placed.push({ asked: one, revision: revisionOf(effect.reply), hasChanged: true });
      }
      continue;
    }
    if (reply.kind === 'refused') continue;
    compared += 1;
    const query = queryOf(request);
    const expected = query === undefined ? effect?.reply : model.readAt(reply.revision, query);
    if (expected === undefined) fail(one, 'no log entry produces this result');
    else if (replyText(expected) !== replyText(reply)) fail(one, `according to the log it is ${replyText(expected)}`);
    // Stale reads are ordered only within one node (checkers/returned-revisions.ts).
    if (isStale(request)) continue;
    placed.push({ asked: one, revision: reply.revision, hasChanged: effect?.hasChanged === true });
  }
  checkOrder(placed);
  return { compared, happened, vanished };
}

/**
 * Replays the log, and returns each request's effect by session and sequence number. Throws as soon as a request takes
 * effect twice.
 */
function replay(model: KvStoreModel, log: readonly KvEntry[]): ReadonlyMap<string, Applied> {
  const taken = new Map<string, Applied>();
  for (const { index, term, batch } of log)
    for (const applied of model.apply(index, term, batch)) {
      const { item, isFirst, reply } = applied;
      if ((item.kind !== 'mutate' && item.kind !== 'store') || !isFirst || reply.kind === 'refused') continue;
      const mark = writeId(item);
      if (mark === '') continue;
      if (taken.has(mark)) throw new Violation(`I-23: request ${mark} takes effect again at ${index}`);
      taken.set(mark, applied);
    }
  return taken;
}

function checkOrder(placed: Placed[]): void {
  placed.sort(
    (a, b) => a.revision - b.revision || Number(b.hasChanged) - Number(a.hasChanged) || a.asked.call - b.asked.call,
  );
  let latest: RecordedKvCall | undefined;
  let before: Placed | undefined;
  for (const each of placed) {
    const { asked } = each;
    if (each.hasChanged && before?.hasChanged === true && before.revision === each.revision)
      fail(asked, `client ${before.asked.client} received the same revision for another write`);
    if (latest !== undefined && asked.return < latest.call)
      fail(
        asked,
        `it completed before this request started, but this request is ordered before it: ${formatCall(latest)}`,
      );
    if (latest === undefined || asked.call > latest.call) latest = asked;
    before = each;
  }
}

/**
 * Checks what each client can verify on its own (testing.md 4): its reads never go back in time, and every value that
 * it reads was written.
 */
function checkClients(asked: readonly RecordedKvCall[]): void {
  const written = new Set(asked.flatMap(({ request }) => valuesOf(request)));
  const newest = new Map<number, RecordedKvCall>();
  for (const one of [...asked].sort((a, b) => a.call - b.call)) {
    const { reply, request, client } = one;
    if (reply === undefined || reply === 'none' || reply.kind === 'refused') continue;
    for (const { key, value } of shownIn(reply.result))
      if (value.length > 0 && !written.has(fromUtf8(value)))
        fail(one, `${fromUtf8(value)} of ${fromUtf8(key)} was never written`);
    if (isStale(request)) continue;
    const earlier = newest.get(client);
    if (earlier !== undefined && earlier.return < one.call && revisionOf(earlier.reply) > reply.revision)
      fail(one, `this client had seen revision ${revisionOf(earlier.reply)} before`);
    if (earlier === undefined || reply.revision >= revisionOf(earlier.reply)) newest.set(client, one);
  }
}

function valuesOf(request: JudgedRequest): string[] {
  if (request.kind === 'store') return valuesIn(request.operation);
  return request.kind === 'mutate' ? valuesIn(request.mutation) : [];
}

function valuesIn(operation: StoreOperation): string[] {
  if (operation.kind === 'txn') return [...operation.success, ...operation.failure].flatMap(valuesIn);
  return operation.kind === 'put' ? [fromUtf8(operation.value)] : [];
}

/** Returns the query of a request that reads a range. */
function queryOf(request: JudgedRequest): Extract<StoreOperation, { kind: 'range' }> | undefined {
  if (request.kind === 'read') return { kind: 'range', ...request.query };
  return request.kind === 'store' && request.operation.kind === 'range' ? request.operation : undefined;
}

function isStale(request: JudgedRequest): boolean {
  return 'consistency' in request && request.consistency === 'stale';
}

function shownIn(result: KvResult): readonly KeyValue[] {
  if (result.kind === 'range') return result.kvs;
  if (result.kind === 'put') return result.prev === undefined ? [] : [result.prev];
  if (result.kind === 'delete') return result.prevs;
  return result.kind === 'txn' ? result.results.flatMap(shownIn) : [];
}

/** Returns the identifier of a write in the log, or an empty string for a read. */
function writeId(request: JudgedRequest | KvItem): string {
  if (request.kind === 'store') return valuesIn(request.operation).join();
  if (request.kind !== 'mutate' || request.session === undefined) return '';
  return `${request.session.session}/${request.session.seq}`;
}

function revisionOf(reply: RecordedKvCall['reply']): number {
  return reply !== undefined && reply !== 'none' && reply.kind === 'done' ? reply.revision : 0;
}

function fail(asked: RecordedKvCall, why: string): never {
  throw new Violation(`WITNESS: ${formatCall(asked)}: ${why}`);
}

function formatCall({ client, call, return: end, request, reply }: RecordedKvCall): string {
  const what = JSON.stringify(request, (_, value: unknown) => (value instanceof Uint8Array ? fromUtf8(value) : value));
  const heard = reply === undefined ? 'unknown' : reply === 'none' ? 'refused' : replyText(reply);
  return `[${call}..${end}] client ${client} ${what} = ${heard}`;
}
