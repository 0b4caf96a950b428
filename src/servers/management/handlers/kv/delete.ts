/** Implements funk.v1 Delete, which deletes the keys in a range. */
import type { KvDeleteRequest__Output } from '../../../../gen/funk/v1/KvDeleteRequest.ts';
import type { KvDeleteResponse } from '../../../../gen/funk/v1/KvDeleteResponse.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';
import { perform } from './perform.ts';

export async function deleteKeys(
  context: HandlerContext,
  call: UnaryCall<KvDeleteRequest__Output>,
): Promise<KvDeleteResponse> {
  return (await perform(context, { delete: call.request }, call)).delete ?? {};
}
