/** Implements funk.v1 ReadEvents, which returns this node's event history. */
import type { ReadEventsRequest__Output } from '../../../../gen/funk/v1/ReadEventsRequest.ts';
import type { ReadEventsResponse } from '../../../../gen/funk/v1/ReadEventsResponse.ts';
import { queryEventHistory } from '../../../../api/event-query.ts';
import { SystemClock } from '../../../../io/system-clock.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';

export async function readEvents(
  { history, access, handle }: HandlerContext,
  { request, caller }: UnaryCall<ReadEventsRequest__Output>,
): Promise<ReadEventsResponse> {
  const nowMs = new SystemClock().wall();
  const { sinceMs, kinds, limit } = request;
  const from = sinceMs === 0 ? 0 : nowMs - sinceMs;
  const events = await queryEventHistory(history, { access, caller }, { from, kinds, limit });
  return { nodeId: handle.view().id, nowMs, events };
}
