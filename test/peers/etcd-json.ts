/**
 * Converts store requests and responses to the JSON format of etcd's HTTP gateway, which omits fields that have their
 * default value.
 */
import type { WatchRequest } from '../../src/model/kv/store-request.ts';
import {
  type KeyValue,
  type KvEvent,
  type KvReply,
  type KvResult,
  NO_LEASE,
  type Revision,
  type StoreCompare,
  type StoreOperation,
  type StoreQuery,
} from '../../src/model/kv/kv.ts';
import type { StoreStep } from '../core/kv/store-steps.ts';

export type Json = Readonly<Record<string, unknown>>;

const TARGETS = {
  key: 'KEY',
  version: 'VERSION',
  createRevision: 'CREATE',
  modRevision: 'MOD',
  value: 'VALUE',
  lease: 'LEASE',
};
const RELATIONS = { equal: 'EQUAL', notEqual: 'NOT_EQUAL', less: 'LESS', greater: 'GREATER' };
const OPERANDS = {
  version: 'version',
  createRevision: 'create_revision',
  modRevision: 'mod_revision',
  value: 'value',
  lease: 'lease',
};
const PATHS = { put: 'kv/put', delete: 'kv/deleterange', range: 'kv/range', txn: 'kv/txn' };

/** Returns the request's path under `/v3/` and its body. */
export function toGatewayRequest(step: Exclude<StoreStep, { kind: 'watch' }>): readonly [string, Json] {
  switch (step.kind) {
    case 'read':
      return [PATHS.range, queryToJson(step.query)];
    case 'store':
      return [PATHS[step.operation.kind], operationToJson(step.operation)];
    case 'compact':
      return ['kv/compaction', { revision: step.revision }];
    case 'grantLease':
      return ['lease/grant', { ID: step.id, TTL: step.ttlSeconds }];
    case 'revokeLease':
      return ['lease/revoke', { ID: step.id }];
  }
}

export function watchToJson({ key, rangeEnd, startRevision, prevKv, without = [] }: WatchRequest): Json {
  const filters = without.map((kind) => (kind === 'put' ? 'NOPUT' : 'NODELETE'));
  return { create_request: { ...rangeToJson(key, rangeEnd), start_revision: startRevision, prev_kv: prevKv, filters } };
}

/** Converts a reply to JSON. `before` is the store's revision before the request. */
export function replyToJson(reply: KvReply, before: Revision): Json {
  if (reply.kind === 'refused') return { error: reply.reason };
  const header = { header: { revision: `${reply.revision}` } };
  return { ...resultToJson(reply.result, { begin: before, hasChanged: false }), ...header };
}

export function eventToJson({ kind, kv, prev }: KvEvent): Json {
  return {
    ...(kind === 'delete' && { type: 'DELETE' }),
    kv: kvToJson(kv),
    ...(prev !== undefined && { prev_kv: kvToJson(prev) }),
  };
}

function operationToJson(operation: StoreOperation): Json {
  switch (operation.kind) {
    case 'put': {
      const { key, value, prevKv, lease, ignoreValue, ignoreLease } = operation;
      const flags = { prev_kv: prevKv, ignore_value: ignoreValue, ignore_lease: ignoreLease };
      return { key: base64(key), value: base64(value), lease, ...flags };
    }
    case 'delete':
      return { ...rangeToJson(operation.key, operation.rangeEnd), prev_kv: operation.prevKv };
    case 'range':
      return queryToJson(operation);
    case 'txn': {
      const [success, failure] = [operation.success, operation.failure].map((branch) => branch.map(partOf));
      return { compare: operation.compares.map(compareToJson), success, failure };
    }
  }
}

function partOf(operation: StoreOperation): Json {
  const names = { put: 'request_put', delete: 'request_delete_range', range: 'request_range', txn: 'request_txn' };
  return { [names[operation.kind]]: operationToJson(operation) };
}

function queryToJson(query: StoreQuery): Json {
  return {
    ...rangeToJson(query.key, query.rangeEnd),
    limit: query.limit,
    revision: query.revision,
    sort_order: query.order === undefined ? 'NONE' : `${query.order.toUpperCase()}`,
    sort_target: TARGETS[query.target ?? 'key'],
    keys_only: query.keysOnly,
    count_only: query.countOnly,
    min_mod_revision: query.minModRevision,
    max_mod_revision: query.maxModRevision,
    min_create_revision: query.minCreateRevision,
    max_create_revision: query.maxCreateRevision,
  };
}

function compareToJson({ key, rangeEnd = new Uint8Array(), relation, target, operand }: StoreCompare): Json {
  const value = operand instanceof Uint8Array ? base64(operand) : operand;
  return {
    ...rangeToJson(key, rangeEnd),
    result: RELATIONS[relation],
    target: TARGETS[target],
    [OPERANDS[target]]: value,
  };
}

/**
 * Converts a result to JSON. In a transaction, each operation reports the revision that its result belongs to, which is
 * the transaction's revision once anything has changed.
 */
function resultToJson(result: KvResult, at: { readonly begin: Revision; hasChanged: boolean }): Json {
  switch (result.kind) {
    case 'put':
      at.hasChanged = true;
      return { ...headerToJson(at), ...(result.prev !== undefined && { prev_kv: kvToJson(result.prev) }) };
    case 'delete':
      at.hasChanged ||= result.deleted > 0;
      return {
        ...headerToJson(at),
        ...countField('deleted', result.deleted),
        ...listField('prev_kvs', result.prevs.map(kvToJson)),
      };
    case 'range':
      return {
        ...headerToJson(at),
        ...listField('kvs', result.kvs.map(kvToJson)),
        ...(result.more && { more: true }),
        ...countField('count', result.count),
      };
    case 'txn': {
      const names = {
        put: 'response_put',
        delete: 'response_delete_range',
        range: 'response_range',
        txn: 'response_txn',
        session: '',
      };
      const responses = result.results.map((part) => ({ [names[part.kind]]: resultToJson(part, at) }));
      return { header: {}, ...(result.succeeded && { succeeded: true }), ...listField('responses', responses) };
    }
    case 'session':
      return {};
  }
}

function headerToJson({ begin, hasChanged }: { readonly begin: Revision; readonly hasChanged: boolean }): Json {
  return { header: { revision: `${hasChanged ? begin + 1 : begin}` } };
}

function kvToJson({ key, value, createRevision, modRevision, version, lease = NO_LEASE }: KeyValue): Json {
  return {
    key: base64(key),
    ...countField('create_revision', createRevision),
    mod_revision: `${modRevision}`,
    ...countField('version', version),
    ...(value.length > 0 && { value: base64(value) }),
    ...(lease !== NO_LEASE && { lease }),
  };
}

function countField(name: string, count: number): Json {
  return count === 0 ? {} : { [name]: `${count}` };
}

function listField(name: string, items: readonly Json[]): Json {
  return items.length === 0 ? {} : { [name]: items };
}

function rangeToJson(key: Uint8Array, rangeEnd: Uint8Array): Json {
  return { key: base64(key), range_end: base64(rangeEnd) };
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64');
}
