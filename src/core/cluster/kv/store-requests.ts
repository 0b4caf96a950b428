/** Converts requests to the form that is forwarded between nodes and written to the log. */
import { unreachable } from '../../../base/assert.ts';
import type { BytePool } from '../../../base/byte-pool.ts';
import type { Random } from '../../../base/random.ts';
import { type LeaseId, NO_LEASE, type Revision } from '../../../model/kv/kv.ts';
import type { StoreRequest, StoreResult } from '../../../model/kv/store-request.ts';
import { validateAuthChange } from '../../../wire/kv/auth-checks.ts';
import { decodeKvItem, encodeKvItem, type KvItem } from '../../../wire/kv/batch.ts';
import { leaseOfWords } from '../../../wire/kv/lease.ts';
import { KV_REQUEST_BYTES_MAX, KV_TXN_PARTS_MAX, LEASE_SECONDS_MAX } from '../../../wire/kv/limits.ts';
import { checkForwardedRequest, checkWriteCount, type ForwardedKvRequest } from '../../../wire/kv/request.ts';
import { isReadOnly, markIfLarge, validateStoreRequest } from '../../../wire/kv/store-checks.ts';
import { STORE_ERRORS } from '../../../wire/kv/store-errors.ts';
import type { BaseContext } from '../base-context.ts';
import { DecodeError } from '../../../base/errors.ts';
import { errorMessage } from '../../../model/text/error-text.ts';

interface ForwardedStoreRequest {
  readonly request: ForwardedKvRequest;
  /**
   * The result to return to the client once the request has been applied. If undefined, the store's reply is returned.
   */
  readonly done?: StoreResult | undefined;
}

const DONE: StoreResult = { kind: 'done' };

/**
 * Converts a request, or returns the reason why it is invalid. A request that replicas cannot decode must never reach
 * the log, because each of them would crash on it, and again on every restart.
 */
export function toForwardedRequest(
  request: Exclude<StoreRequest, { kind: 'hash' }>,
  ttlMin: number,
  context: Pick<BaseContext, 'random' | 'pool' | 'config'>,
): ForwardedStoreRequest | string {
  try {
    return convert(request, ttlMin, context);
  } catch (error) {
    return error instanceof DecodeError ? error.message : `failed to encode the request: ${errorMessage(error)}`;
  }
}

function convert(
  request: Exclude<StoreRequest, { kind: 'hash' }>,
  ttlMin: number,
  { random, pool, config }: Pick<BaseContext, 'random' | 'pool' | 'config'>,
): ForwardedStoreRequest | string {
  switch (request.kind) {
    case 'mutate': {
      const item = encodeKvItem(request, pool);
      // A larger item is rejected for its size.
      if (item.length <= KV_REQUEST_BYTES_MAX) decodeKvItem(item);
      const after = request.session?.after ?? [];
      checkWriteCount(after.length);
      return { request: after.length === 0 ? { kind: 'item', item } : { kind: 'item', item, after } };
    }
    case 'read':
      checkForwardedRequest(request);
      return { request };
    case 'openSession':
    case 'closeSession':
      return { request: toItemRequest(request) };
    case 'store': {
      const { txnPartsMax = KV_TXN_PARTS_MAX } = config;
      const problem = validateStoreRequest(request.operation, txnPartsMax);
      if (problem !== undefined) return problem;
      const operation = txnPartsMax > KV_TXN_PARTS_MAX ? markIfLarge(request.operation) : request.operation;
      if (!isReadOnly(operation)) return { request: toItemRequest({ kind: 'store', operation }, pool) };
      return { request: operation === request.operation ? request : { ...request, operation } };
    }
    case 'compact':
      return { request: toItemRequest({ kind: 'compact', revision: asRevision(request.revision) }), done: DONE };
    case 'grantLease': {
      if (request.ttlSeconds > LEASE_SECONDS_MAX) return STORE_ERRORS.leaseTooLong;
      const id = request.id === NO_LEASE ? mintLease(random) : request.id;
      const ttlSeconds = Math.max(ttlMin, request.ttlSeconds);
      const done: StoreResult = { kind: 'lease', id, ttlSeconds, remainingSeconds: ttlSeconds, keys: [] };
      return { request: toItemRequest({ kind: 'grantLease', id, ttlSeconds }), done };
    }
    case 'revokeLease':
      return { request: toItemRequest({ kind: 'revokeLease', id: request.id, term: undefined }), done: DONE };
    case 'changeAlarm':
      return { request: toItemRequest({ kind: 'alarm', change: request.change }), done: DONE };
    case 'changeAuth':
      return (
        validateAuthChange(request.change) ?? {
          request: toItemRequest({ kind: 'auth', change: request.change }),
          done: DONE,
        }
      );
    case 'renewLease':
    case 'readLease':
    case 'listLeases':
    case 'readAuth':
      return { request };
    default:
      return unreachable(request);
  }
}

function toItemRequest(item: KvItem, pool?: BytePool): ForwardedKvRequest {
  return { kind: 'item', item: encodeKvItem(item, pool) };
}

/** Clamps a revision. Clients may request a negative one, which is treated like 0 for compaction. */
function asRevision(revision: Revision): Revision {
  return Math.min(Number.MAX_SAFE_INTEGER, Math.max(0, revision));
}

/** Generates a positive 63-bit lease ID, as etcd does. */
function mintLease(random: Random): LeaseId {
  const id = leaseOfWords(Math.floor(random.next() * 2 ** 31), Math.floor(random.next() * 2 ** 32));
  return id === NO_LEASE ? '1' : id;
}
