/** Exposes a Serf query as an async iterator. */
import { randomInt } from 'node:crypto';
import type { NodeEvent } from '../model/node/node-event.ts';
import type { GossipOutcome, QueryParameters } from '../model/gossip/gossip-request.ts';
import { RefusedError } from './handle-errors.ts';
import type { CallOptions, NodeHandle } from './node-handle.ts';

export type QueryAnswer =
  | { readonly kind: 'ack'; readonly from: string }
  | { readonly kind: 'response'; readonly from: string; readonly payload: Uint8Array };

export interface QueryCounts {
  readonly acks: number;
  readonly responses: number;
}

/** The upper bound for query IDs. IDs are random because several threads generate them independently. */
const QUERY_ID_LIMIT = 2 ** 47;

/**
 * Yields acks and responses as they arrive, at most one of each per member, and returns their counts when the query
 * times out. Breaking out of the loop closes the query. Throws RefusedError if the query was not sent, StoppedError if
 * the node has stopped, or the abort reason if the signal is aborted.
 */
export async function* runQuery(
  handle: NodeHandle,
  parameters: QueryParameters,
  options: CallOptions = {},
): AsyncGenerator<QueryAnswer, QueryCounts, undefined> {
  const query = randomInt(QUERY_ID_LIMIT);
  const waiting: QueryAnswer[] = [];
  let wake: () => void = () => undefined;
  let outcome: GossipOutcome | undefined;
  let failure: unknown;
  const unsubscribe = handle.subscribe((event) => {
    const response = toQueryResponse(event, query);
    if (response === undefined) return;
    waiting.push(response);
    wake();
  });
  handle
    .gossip({ kind: 'query', query, parameters }, options)
    .then(
      (value) => {
        outcome = value;
      },
      (error: unknown) => {
        failure = error ?? new RefusedError('the query was aborted');
      },
    )
    .finally(() => wake());
  try {
    for (;;) {
      for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) yield next;
      if (failure !== undefined) throw failure;
      if (outcome !== undefined) return toQueryCounts(outcome);
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
  } finally {
    unsubscribe();
    // The caller exited the loop early, so close the query. This fails if the node has stopped, but in that case the
    // query has already ended.
    if (outcome === undefined) handle.gossip({ kind: 'closeQuery', query }).catch(() => undefined);
  }
}

function toQueryCounts(outcome: GossipOutcome): QueryCounts {
  if (outcome.kind === 'refused') throw new RefusedError(outcome.reason);
  return outcome.kind === 'queryEnded'
    ? { acks: outcome.acks, responses: outcome.responses }
    : { acks: 0, responses: 0 };
}

function toQueryResponse(event: NodeEvent, query: number): QueryAnswer | undefined {
  if (event.kind === 'queryAck' && event.query === query) return { kind: 'ack', from: event.from };
  if (event.kind !== 'queryResponse' || event.query !== query) return undefined;
  return { kind: 'response', from: event.from, payload: event.payload };
}
