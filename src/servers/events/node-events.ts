/** Lets streams and listeners subscribe to a node's events at any time, even before the node has a handle. */
import { callListener, callListenerSoon } from '../../api/guarded-calls.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { bufferedValues } from '../../api/stream.ts';
import type { FollowOptions } from '../../api/watch-iterator.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';

type Listener = (event: NodeEvent) => void;

export class NodeEvents {
  readonly handle: () => NodeHandle | undefined;
  /** These listeners never move to the handle, whose subscriptions skip the events that its first view reflects. */
  readonly #early: Set<Listener> = new Set();
  #stopped: NodeEvent | undefined;

  constructor(handle: () => NodeHandle | undefined) {
    this.handle = handle;
  }

  /** Returns a function that unsubscribes. The last event is always `stopped`, even for a late subscriber. */
  subscribe(listener: Listener): () => void {
    if (this.#stopped !== undefined) return callListenerSoon(listener, this.#stopped);
    const handle = this.handle();
    if (handle !== undefined) return handle.subscribe(listener);
    this.#early.add(listener);
    return () => this.#early.delete(listener);
  }

  /** Yields what `pick` returns for each event, other than undefined, until the node stops. */
  picked<T>(pick: (event: NodeEvent) => T | undefined, options: FollowOptions): AsyncGenerator<T, void, undefined> {
    return bufferedValues<T>(
      (next, complete) =>
        this.subscribe((event) => {
          const value = pick(event);
          if (value !== undefined) next(value);
          if (event.kind === 'stopped') complete();
        }),
      options,
    );
  }

  /** Takes each of the node's events. Its owner adds a `stopped` event if the node ends without having run. */
  onEvent(event: NodeEvent): void {
    if (this.#stopped !== undefined) return;
    if (event.kind === 'stopped') this.#stopped = event;
    for (const listener of this.#early) callListener(listener, event);
  }
}
