/** An async iterator over events of a node. */
import type { NodeEvent } from '../../model/node-event.ts';
import type { CallOptions, NodeHandle } from '../../api/node-handle.ts';
import { pulled } from '../../api/watch-iterator.ts';

/** Events that are kept for a slow reader; then the oldest are dropped. */
const WAITING_MAX = 10_000;

/**
 * The results of `pick` for each event, in order, from the first `next()` on, which also calls `handleNow`. Ends when the node stops or the loop is left;
 * throws the reason of an aborted signal.
 */
export async function* eventFeed<T extends object>(
  handleNow: () => NodeHandle,
  pick: (event: NodeEvent, handle: NodeHandle) => T | undefined,
  { signal }: CallOptions = {},
): AsyncGenerator<T, void, undefined> {
  const waiting: T[] = [];
  let isOver = false;
  const handle = handleNow();
  const subscribe = (onChange: () => void): (() => void) =>
    handle.subscribe((event) => {
      isOver ||= event.kind === 'stopped';
      const picked = pick(event, handle);
      if (picked !== undefined) waiting.push(picked);
      if (waiting.length > WAITING_MAX) waiting.shift();
      onChange();
    });
  yield* pulled({ take: () => waiting.shift(), hasEnded: () => isOver, subscribe }, signal);
}
