/** Serf queries that this node received and can respond to. serf-wire.md 16.3. */
import { checkCall, textOrBytes } from '../../base/arguments.ts';
import { utf8 } from '../../base/bytes.ts';
import type { NodeEvent } from '../../model/node-event.ts';
import { RefusedError } from '../../api/handle-errors.ts';
import type { NodeHandle } from '../../api/node-handle.ts';

/** `respond` can be called once, before `deadline` (monotonic milliseconds, as `node.now()`). */
export interface IncomingQuery {
  readonly name: string;
  readonly payload: Uint8Array;
  /** The member that sent the query. */
  readonly source: string;
  readonly lamportTime: number;
  readonly deadline: number;
  /** Text is sent as UTF-8. Rejects with RefusedError when the response is too long (1,024 bytes as encoded), too late, or the second. */
  respond(payload: Uint8Array | string): Promise<void>;
}

/** Undefined for other events. */
export function incomingQuery(event: NodeEvent, handle: NodeHandle): IncomingQuery | undefined {
  if (event.kind !== 'queryAsked') return undefined;
  const { token, name, payload, source, lamportTime, deadline } = event;
  const respond = async (answer: Uint8Array | string): Promise<void> => {
    checkCall({ payload: textOrBytes }, answer);
    const bytes = typeof answer === 'string' ? utf8(answer) : answer;
    const outcome = await handle.gossip({ kind: 'respond', token, payload: bytes });
    if (outcome.kind === 'refused') throw new RefusedError(outcome.reason);
  };
  return { name, payload, source, lamportTime, deadline, respond };
}
