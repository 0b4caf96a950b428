/**
 * Implements funk.v1 Txn, which atomically performs one of two lists of operations, depending on a set of comparisons.
 */
import type { KvTxnRequest__Output } from '../../../../gen/funk/v1/KvTxnRequest.ts';
import type { KvTxnResponse } from '../../../../gen/funk/v1/KvTxnResponse.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';
import { perform } from './perform.ts';

export async function transact(context: HandlerContext, call: UnaryCall<KvTxnRequest__Output>): Promise<KvTxnResponse> {
  return (await perform(context, { txn: call.request }, call)).txn ?? {};
}
