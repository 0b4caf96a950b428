/** Converts read requests to the steps that produce their responses. */
import type { Steps } from '../../../base/steps.ts';
import { type LeaseResult, SMALL_RESULT_BYTES, withLazyArray } from '../../../model/kv/item-list.ts';
import type { KvReply, Revision, StoreOperation } from '../../../model/kv/kv.ts';
import type { ForwardedResponse } from '../../../wire/kv/reply.ts';
import { isResultLimitText } from '../../../wire/kv/store-errors.ts';
import type { Kv, ResultLimits } from '../../kv/kv.ts';
import type { LongRead } from './long-reads.ts';
import { invalid, type KvCaller, refused } from './pending-requests.ts';
import { responseFrom } from '../../../model/kv/store-request.ts';

/** A result up to this size is sent to another node in one message. */
const FORWARDED_RESULT_BYTES: number = 512 * 1024;

/** Reads a range or a read-only transaction, which must be valid. */
export function operationRead(kv: Kv, caller: KvCaller, operation: StoreOperation, limits: ResultLimits): LongRead {
  const delivery = caller.reader?.delivery;
  const listedFrom = caller.kind === 'peer' ? FORWARDED_RESULT_BYTES : SMALL_RESULT_BYTES;
  const budget = limits.budgetFor(operation.kind, kv.stats.bytes, delivery === 'streamed');
  const read = kv.beginRead();
  function* steps(): Steps<ForwardedResponse> {
    const copiedBytesMax = delivery === undefined ? Number.POSITIVE_INFINITY : listedFrom;
    return toResponse(yield* read.perform(operation, budget, copiedBytesMax));
  }
  return { caller, read, steps: steps() };
}

export function hashRead(kv: Kv, caller: KvCaller, revision: Revision): LongRead {
  const read = kv.beginRead();
  function* steps(): Steps<ForwardedResponse> {
    const hash = yield* read.hash(revision);
    if (typeof hash === 'string') return invalid(hash);
    return { kind: 'done', revision: read.revision, result: { kind: 'hash', hash, compacted: read.compacted } };
  }
  return { caller, read, steps: steps() };
}

/** Adds the attached keys to a lease's time to live. */
export function leaseKeysRead(kv: Kv, caller: KvCaller, lease: LeaseResult): LongRead {
  const read = kv.beginRead();
  function* steps(): Steps<ForwardedResponse> {
    const keys = yield* read.leaseKeys(lease.id);
    const result = Array.isArray(keys) ? { ...lease, keys } : withLazyArray({ ...lease }, 'keys', keys);
    return { kind: 'done', revision: read.revision, result };
  }
  return { caller, read, steps: steps() };
}

function toResponse(reply: KvReply): ForwardedResponse {
  const isTooLarge = reply.kind === 'refused' && isResultLimitText(reply.reason);
  return isTooLarge ? refused('TOO_LARGE', reply.reason) : responseFrom(reply);
}
