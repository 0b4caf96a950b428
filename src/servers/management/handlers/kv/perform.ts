/** Performs a single `funk.v1.Kv` request. */
import type { KvAsk__Output } from '../../../../gen/funk/v1/KvAsk.ts';
import type { KvTold } from '../../../../gen/funk/v1/KvTold.ts';
import { toKvResponseMessage } from '../../../../api/management/kv-replies.ts';
import { fromKvRequestMessage } from '../../../../api/management/kv-requests.ts';
import { remainingMsUntil } from '../../../../io/deadlines.ts';
import { isLargeResult } from '../../../../model/item-list.ts';
import { largeResponse } from '../../large-responses.ts';
import { askKv } from '../../guarded-kv.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';

/**
 * The fraction of the caller's remaining time that the request may spend waiting for a leader, so that a rejection
 * still arrives before the deadline.
 */
const LEADER_WAIT_FRACTION = 0.8;

export async function perform(
  context: HandlerContext,
  ask: Omit<KvAsk__Output, 'id' | 'leaderWaitMs'>,
  { signal, deadline, caller, isRemote }: Omit<UnaryCall<unknown>, 'request' | 'hops'>,
): Promise<KvTold> {
  const request = fromKvRequestMessage(ask);
  const leaderWaitMs = LEADER_WAIT_FRACTION * remainingMsUntil(deadline);
  const delivery = isRemote === true ? 'streamed' : undefined;
  const done = await askKv(context, caller, request, { signal, leaderWaitMs, delivery });
  if (isRemote === true && isLargeResult(done.result, done.lists)) return { [done.result.kind]: largeResponse(done) };
  return toKvResponseMessage(request, done);
}
