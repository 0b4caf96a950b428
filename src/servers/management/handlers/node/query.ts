/**
 * Implements funk.v1 Query, which sends a query from this node and streams its acks and responses as they arrive. The
 * stream ends when the query times out or the caller disconnects.
 */
import type { ServerWritableStream } from '@grpc/grpc-js';
import type { QueryRequest__Output } from '../../../../gen/funk/v1/QueryRequest.ts';
import type { QueryResponse } from '../../../../gen/funk/v1/QueryResponse.ts';
import type { QueryParameters } from '../../../../model/gossip-request.ts';
import { askQuery } from '../../../../api/query-call.ts';
import type { HandlerContext } from '../../rpc.ts';

/** A query produces only a few small responses, so they are written as they arrive, without flow control. */
export async function query(
  { handle }: HandlerContext,
  call: ServerWritableStream<QueryRequest__Output, QueryResponse>,
  signal: AbortSignal,
): Promise<void> {
  const answers = askQuery(handle, toQueryParameters(call.request), { signal });
  for (;;) {
    const { done, value } = await answers.next();
    if (done === true) {
      call.write({ end: value });
      return;
    }
    const { from } = value;
    call.write(value.kind === 'ack' ? { ack: { from } } : { response: { from, payload: Buffer.from(value.payload) } });
  }
}

function toQueryParameters(request: QueryRequest__Output): QueryParameters {
  const { name, payload, nodes, tags, wantsAck, relayFactor, timeoutMs } = request;
  return {
    name,
    payload,
    nodes,
    tags: new Map(tags.map((tag) => [tag.name, tag.value])),
    wantsAck,
    relayFactor,
    ...(timeoutMs === 0 ? {} : { timeoutMs }),
  };
}
