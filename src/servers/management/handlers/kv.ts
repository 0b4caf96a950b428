/** Implements the unary methods of funk.v1.Kv. */
import { toKvResponseMessage } from '../../../api/management/kv-replies.ts';
import { fromKvRequestMessage } from '../../../api/management/kv-requests.ts';
import type { KvAsk__Output } from '../../../gen/funk/v1/KvAsk.ts';
import type { KvCloseSessionRequest__Output } from '../../../gen/funk/v1/KvCloseSessionRequest.ts';
import type { KvCloseSessionResponse } from '../../../gen/funk/v1/KvCloseSessionResponse.ts';
import type { KvDeleteRequest__Output } from '../../../gen/funk/v1/KvDeleteRequest.ts';
import type { KvDeleteResponse } from '../../../gen/funk/v1/KvDeleteResponse.ts';
import type { KvOpenSessionRequest__Output } from '../../../gen/funk/v1/KvOpenSessionRequest.ts';
import type { KvOpenSessionResponse } from '../../../gen/funk/v1/KvOpenSessionResponse.ts';
import type { KvPutRequest__Output } from '../../../gen/funk/v1/KvPutRequest.ts';
import type { KvPutResponse } from '../../../gen/funk/v1/KvPutResponse.ts';
import type { KvRangeRequest__Output } from '../../../gen/funk/v1/KvRangeRequest.ts';
import type { KvRangeResponse } from '../../../gen/funk/v1/KvRangeResponse.ts';
import type { KvTold } from '../../../gen/funk/v1/KvTold.ts';
import type { KvTxnRequest__Output } from '../../../gen/funk/v1/KvTxnRequest.ts';
import type { KvTxnResponse } from '../../../gen/funk/v1/KvTxnResponse.ts';
import { remainingMsUntil } from '../../../io/deadlines.ts';
import { isLargeResult } from '../../../model/kv/item-list.ts';
import { callKv } from '../guarded-kv.ts';
import { largeResponse } from '../large-responses.ts';
import type { HandlerContext } from '../rpc.ts';
import type { UnaryCall } from '../unary-call.ts';

/** Implements funk.v1 Range, which reads the keys in a range. */
export async function range(
  context: HandlerContext,
  call: UnaryCall<KvRangeRequest__Output>,
): Promise<KvRangeResponse> {
  return (await perform(context, { range: call.request }, call)).range ?? {};
}

/** Implements funk.v1 Put, which writes a key. */
export async function put(context: HandlerContext, call: UnaryCall<KvPutRequest__Output>): Promise<KvPutResponse> {
  return (await perform(context, { put: call.request }, call)).put ?? {};
}

/** Implements funk.v1 Delete, which deletes the keys in a range. */
export async function deleteKeys(
  context: HandlerContext,
  call: UnaryCall<KvDeleteRequest__Output>,
): Promise<KvDeleteResponse> {
  return (await perform(context, { delete: call.request }, call)).delete ?? {};
}

/**
 * Implements funk.v1 Txn, which atomically performs one of two lists of operations, depending on a set of comparisons.
 */
export async function txn(context: HandlerContext, call: UnaryCall<KvTxnRequest__Output>): Promise<KvTxnResponse> {
  return (await perform(context, { txn: call.request }, call)).txn ?? {};
}

// Implements funk.v1 OpenSession and CloseSession.

export async function openSession(
  context: HandlerContext,
  call: UnaryCall<KvOpenSessionRequest__Output>,
): Promise<KvOpenSessionResponse> {
  return (await perform(context, { openSession: call.request }, call)).openSession ?? {};
}

export async function closeSession(
  context: HandlerContext,
  call: UnaryCall<KvCloseSessionRequest__Output>,
): Promise<KvCloseSessionResponse> {
  return (await perform(context, { closeSession: call.request }, call)).closeSession ?? {};
}

/**
 * The fraction of the caller's remaining time that the request may spend waiting for a leader, so that a rejection
 * still arrives before the deadline.
 */
const LEADER_WAIT_FRACTION = 0.8;

/** Performs a single `funk.v1.Kv` request. */
async function perform(
  context: HandlerContext,
  message: Omit<KvAsk__Output, 'id' | 'leaderWaitMs'>,
  { signal, deadline, caller, isRemote }: Omit<UnaryCall<unknown>, 'request' | 'hops'>,
): Promise<KvTold> {
  const request = fromKvRequestMessage(message);
  const leaderWaitMs = LEADER_WAIT_FRACTION * remainingMsUntil(deadline);
  const delivery = isRemote === true ? 'streamed' : undefined;
  const done = await callKv(context, caller, request, {
    signal,
    leaderWaitMs,
    delivery,
    isFromConsole: isRemote !== true,
  });
  if (isRemote === true && isLargeResult(done.result, done.lists)) return { [done.result.kind]: largeResponse(done) };
  return toKvResponseMessage(request, done);
}
