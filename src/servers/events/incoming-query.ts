/** Serf queries that this node has received and can respond to. See serf-wire.md 16.3. */
import { checkCall, textOrBytes } from '../../base/arguments.ts';
import { utf8 } from '../../base/bytes.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import { RefusedError } from '../../api/handle-errors.ts';
import type { NodeHandle } from '../../api/node-handle.ts';

/**
 * A Serf query that this node has received. Call `respond` at most once, and before `deadline`. The deadline is in
 * milliseconds on the same monotonic clock as `node.now()`.
 */
export interface IncomingQuery {
  readonly name: string;
  readonly payload: Uint8Array;
  /** The member that sent the query. */
  readonly source: string;
  readonly lamportTime: number;
  readonly deadline: number;
  /**
   * Sends the response. A string is encoded as UTF-8. Rejects with `RefusedError` if the encoded response exceeds 1,024
   * bytes, the deadline has passed, or a response has already been sent.
   */
  respond(payload: Uint8Array | string): Promise<void>;
}

/** Converts a query event to an `IncomingQuery`. Returns undefined for other events. */
export function incomingQuery(event: NodeEvent, handle: NodeHandle | undefined): IncomingQuery | undefined {
  if (event.kind !== 'queryAsked' || handle === undefined) return undefined;
  const { token, name, payload, source, lamportTime, deadline } = event;
  const respond = async (response: Uint8Array | string): Promise<void> => {
    checkCall({ payload: textOrBytes }, response);
    const bytes = typeof response === 'string' ? utf8(response) : response;
    const outcome = await handle.gossip({ kind: 'respond', token, payload: bytes });
    if (outcome.kind === 'refused') throw new RefusedError(outcome.reason);
  };
  return { name, payload, source, lamportTime, deadline, respond };
}
