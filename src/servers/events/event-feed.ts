/** An async iterator over a node's events. */
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { CallOptions, NodeHandle } from '../../api/node-handle.ts';
import { pullValues } from '../../api/watch-iterator.ts';

/** The maximum number of events buffered for a slow reader. When it is exceeded, the oldest are dropped. */
const WAITING_MAX = 10_000;

/**
 * Yields the result of `pick` for each event, in order. It subscribes on the first `next()`, which also calls
 * `getHandle`. The iteration finishes when the node stops or the caller exits the loop, and throws the signal's reason
 * if it is aborted.
 */
export async function* eventFeed<T extends object>(
  getHandle: () => NodeHandle,
  pick: (event: NodeEvent, handle: NodeHandle) => T | undefined,
  { signal }: CallOptions = {},
): AsyncGenerator<T, void, undefined> {
  const waiting: T[] = [];
  let isOver = false;
  const handle = getHandle();
  const subscribe = (onChange: () => void): (() => void) =>
    handle.subscribe((event) => {
      isOver ||= event.kind === 'stopped';
      const picked = pick(event, handle);
      if (picked !== undefined) waiting.push(picked);
      if (waiting.length > WAITING_MAX) waiting.shift();
      onChange();
    });
  yield* pullValues({ take: () => waiting.shift(), hasEnded: () => isOver, subscribe }, signal);
}
