/** Converts between `funk.v1.Kv` messages and key-value store requests. */
import type { KvAsk, KvAsk__Output } from '../../gen/funk/v1/KvAsk.ts';
import type { KvCompare as CompareMessage, KvCompare__Output } from '../../gen/funk/v1/KvCompare.ts';
import type { KvMark__Output } from '../../gen/funk/v1/KvMark.ts';
import type { KvOperation as OperationMessage, KvOperation__Output } from '../../gen/funk/v1/KvOperation.ts';
import type { KvRangeRequest, KvRangeRequest__Output } from '../../gen/funk/v1/KvRangeRequest.ts';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import {
  EARLIER_WRITES_MAX,
  type KvCompare,
  type KvMutation,
  type KvOperation,
  type KvRelation,
  type KvRequest,
  type RangeQuery,
  type SessionMark,
  KV_TXN_PARTS_MAX,
} from '../../model/kv/kv.ts';
import { InvalidRequestError } from './errors.ts';

const RELATIONS: readonly string[] = ['equal', 'notEqual', 'less', 'greater'] satisfies readonly KvRelation[];

// Server side

/**
 * Converts a message to a store request.
 *
 * @throws {InvalidRequestError} if the message is empty or invalid.
 */
export function fromKvRequestMessage(message: Omit<KvAsk__Output, 'id' | 'leaderWaitMs'>): KvRequest {
  if (message.put)
    return mutating(
      { kind: 'put', key: message.put.key, value: message.put.value, prevKv: message.put.prevKv },
      message.put,
    );
  if (message.range) {
    const consistency = message.range.stale ? 'stale' : 'linearizable';
    return { kind: 'read', query: parseQuery(message.range), consistency };
  }
  if (message.delete) {
    const { key, rangeEnd, prevKv } = message.delete;
    return mutating({ kind: 'delete', key, rangeEnd, prevKv }, message.delete);
  }
  if (message.txn) {
    const { compares, success, failure } = message.txn;
    if (Math.max(compares.length, success.length, failure.length) > KV_TXN_PARTS_MAX)
      throw new InvalidRequestError(`a transaction can have at most ${KV_TXN_PARTS_MAX} comparisons and operations`);
    const mutation: KvMutation = {
      kind: 'txn',
      compares: compares.map(parseCompare),
      success: success.map(parseOperation),
      failure: failure.map(parseOperation),
    };
    return mutating(mutation, message.txn);
  }
  if (message.openSession) return { kind: 'openSession' };
  if (message.closeSession) return { kind: 'closeSession', session: message.closeSession.session };
  throw new InvalidRequestError('the request is empty');
}

function mutating(mutation: KvMutation, { mark }: { readonly mark: KvMark__Output | null }): KvRequest {
  return { kind: 'mutate', mutation, session: mark === null ? undefined : parseSessionMark(mark) };
}

function parseSessionMark({ session, seq, ackedBelow, after }: KvMark__Output): SessionMark {
  if (after.length > EARLIER_WRITES_MAX)
    throw new InvalidRequestError(`a write can follow at most ${EARLIER_WRITES_MAX} others`);
  const numbers = [session, seq, ackedBelow, ...after.flatMap((write) => [write.session, write.seq])];
  if (!numbers.every(isSafe)) throw new InvalidRequestError('a session number is too large');
  return after.length === 0 ? { session, seq, ackedBelow } : { session, seq, ackedBelow, after };
}

function parseQuery({ key, rangeEnd, limit, keysOnly, countOnly }: KvRangeRequest__Output): RangeQuery {
  if (key.length === 0) throw new InvalidRequestError('a key is empty');
  if (!isSafe(limit)) throw new InvalidRequestError('the range limit is too large');
  return { key, rangeEnd, limit, keysOnly, countOnly };
}

function parseOperation({ put, delete: remove, range }: KvOperation__Output): KvOperation {
  if (put) return { kind: 'put', key: put.key, value: put.value, prevKv: put.prevKv };
  if (remove) return { kind: 'delete', key: remove.key, rangeEnd: remove.rangeEnd, prevKv: remove.prevKv };
  if (range) return { kind: 'range', ...parseQuery(range) };
  throw new InvalidRequestError('a transaction operation is empty');
}

function parseCompare({ key, target, relation, number, value }: KvCompare__Output): KvCompare {
  if (!isRelation(relation)) throw new InvalidRequestError(`"${relation}" is not a comparison operator`);
  if (target === 'value') return { key, relation, target, operand: value };
  if (target !== 'version' && target !== 'createRevision' && target !== 'modRevision')
    throw new InvalidRequestError(`"${target}" cannot be compared`);
  if (!isSafe(number)) throw new InvalidRequestError('a comparison value is too large');
  return { key, relation, target, operand: number };
}

function isRelation(text: string): text is KvRelation {
  return RELATIONS.includes(text);
}

function isSafe(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 0;
}

// Client side

export function toKvRequestMessage(id: number, request: KvRequest): KvAsk {
  switch (request.kind) {
    case 'read':
      return { id, range: { ...rangeMessage(request.query), stale: request.consistency === 'stale' } };
    case 'openSession':
      return { id, openSession: {} };
    case 'closeSession':
      return { id, closeSession: { session: request.session } };
    case 'mutate': {
      const { mutation, session } = request;
      const mark = session === undefined ? null : { ...session, after: [...(session.after ?? [])] };
      if (mutation.kind === 'txn') {
        const { compares, success, failure } = mutation;
        const parts = { success: success.map(operationMessage), failure: failure.map(operationMessage) };
        return { id, txn: { compares: compares.map(compareMessage), ...parts, mark } };
      }
      const { put, delete: remove } = operationMessage(mutation);
      return put ? { id, put: { ...put, mark } } : { id, delete: { ...remove, mark } };
    }
  }
}

function operationMessage(operation: KvOperation): OperationMessage {
  switch (operation.kind) {
    case 'put':
      return { put: { key: bufferOf(operation.key), value: bufferOf(operation.value), prevKv: operation.prevKv } };
    case 'delete': {
      const { key, rangeEnd, prevKv } = operation;
      return { delete: { key: bufferOf(key), rangeEnd: bufferOf(rangeEnd), prevKv } };
    }
    case 'range':
      return { range: rangeMessage(operation) };
  }
}

function rangeMessage({ key, rangeEnd, limit, keysOnly, countOnly }: RangeQuery): KvRangeRequest {
  return { key: bufferOf(key), rangeEnd: bufferOf(rangeEnd), limit, keysOnly, countOnly };
}

function compareMessage(compare: KvCompare): CompareMessage {
  const { key, target, relation, operand } = compare;
  const isValue = typeof operand !== 'number';
  const value = bufferOf(isValue ? operand : EMPTY_BYTES);
  return { key: bufferOf(key), target, relation, number: isValue ? 0 : operand, value };
}

/** Returns a Buffer that shares the same memory. */
export function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
