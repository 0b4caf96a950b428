/**
 * Async iterators over cluster changes, which advance at the reader's pace. They read the latest state when the reader
 * requests the next value, so a slow reader skips intermediate states, nothing is queued, and the source never waits.
 */
import { onAbort } from './abortable.ts';
import type { ClusterState, ClusterSource } from '../model/node/cluster-source.ts';
import { endpointTag, publishedEndpoints } from '../model/node/cluster-source.ts';
import { type EndpointChange, EndpointTable, currentEndpoints } from '../model/gossip/endpoint-table.ts';
import type { Timer } from '../model/ports/timers.ts';
import { timersOf } from './timers-of.ts';

/** A source that can be closed. Iterators over it finish when it ends. */
export interface ClosableSource extends ClusterSource {
  readonly hasEnded: boolean;
}

export interface FollowOptions {
  /** Aborts the iteration, which then throws the signal's reason. */
  readonly signal?: AbortSignal;
}

export interface EndpointFollowOptions extends FollowOptions {
  /**
   * Restricts the results to endpoints with this name. The `ep.` prefix is optional. By default, all endpoints are
   * reported.
   */
  readonly name?: string;
}

/**
 * Yields the values that `take` returns. When `take` returns undefined, the generator waits for `subscribe` to report a
 * change. It finishes when no values are left and `hasEnded` returns true, and throws the abort reason if the signal is
 * aborted.
 */
export async function* pullValues<T extends object>(
  { take, hasEnded, subscribe }: PullSource<T>,
  signal: AbortSignal | undefined,
): AsyncGenerator<T, void, undefined> {
  let wake: () => void = () => undefined;
  const unsubscribe = subscribe(() => wake());
  const stopListening = onAbort(signal, () => wake());
  try {
    for (;;) {
      signal?.throwIfAborted();
      const next = take();
      if (next !== undefined) yield next;
      else if (hasEnded()) return;
      else
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
    }
  } finally {
    stopListening();
    unsubscribe();
  }
}

interface PullSource<T> {
  readonly take: () => T | undefined;
  readonly hasEnded: () => boolean;
  readonly subscribe: (onChange: () => void) => () => void;
}

/**
 * Yields the current cluster state as soon as there is one, and then every newer state. Finishes when the source ends.
 */
export function clusterStates(
  source: ClosableSource,
  { signal }: FollowOptions = {},
): AsyncGenerator<ClusterState, void, undefined> {
  let lastYielded: ClusterState | undefined;
  const take = (): ClusterState | undefined => {
    const clusterState = source.clusterState();
    if (clusterState === lastYielded) return undefined;
    lastYielded = clusterState;
    return clusterState;
  };
  const subscribe = (onChange: () => void): (() => void) => source.subscribe(onChange);
  return pullValues({ take, hasEnded: () => source.hasEnded, subscribe }, signal);
}

/** Yields the result of `read` for each cluster state, skipping consecutive duplicates. */
export async function* distinctValues<T>(
  source: ClosableSource,
  read: (clusterState: ClusterState) => T,
  options: FollowOptions = {},
): AsyncGenerator<T, void, undefined> {
  let last: { readonly value: T } | undefined;
  for await (const clusterState of clusterStates(source, options)) {
    const value = read(clusterState);
    if (last !== undefined && Object.is(last.value, value)) continue;
    last = { value };
    yield value;
  }
}

/**
 * Yields every current endpoint as `added`, and then every change. An endpoint that appears and disappears between two
 * reads is not reported.
 */
export async function* endpointChanges(
  source: ClosableSource,
  { name, signal }: EndpointFollowOptions = {},
): AsyncGenerator<EndpointChange, void, undefined> {
  const table = new EndpointTable([]);
  for await (const clusterState of clusterStates(source, signal === undefined ? {} : { signal })) {
    yield* table.replace(endpointsIn(clusterState, name));
  }
}

/**
 * Calls `listener` with every current endpoint as `added`, and then with every change. The listener is never called
 * synchronously. Returns a function that unsubscribes, which can be called from within the listener.
 */
export function observeEndpoints(
  source: ClosableSource,
  listener: (change: EndpointChange) => void,
  { name }: { readonly name?: string } = {},
): () => void {
  const table = new EndpointTable([]);
  let hasEnded = false;
  let soon: Timer | undefined;
  const check = (): void => {
    soon = undefined;
    const clusterState = source.clusterState();
    if (clusterState === undefined) return;
    for (const change of table.replace(endpointsIn(clusterState, name))) {
      if (hasEnded) return;
      listener(change);
    }
  };
  const scheduleCheck = (): void => {
    soon ??= timersOf(source).soon(check);
  };
  const unsubscribe = source.subscribe(scheduleCheck);
  scheduleCheck();
  return () => {
    hasEnded = true;
    soon?.cancel();
    unsubscribe();
  };
}

function endpointsIn(clusterState: ClusterState, name: string | undefined): EndpointChange[] {
  if (name === undefined) return currentEndpoints(clusterState.members);
  const endpoints = [...publishedEndpoints(clusterState.members, name)];
  return endpoints.map(([node, endpoint]) => ({ change: 'added', node, name: endpointTag(name), endpoint }));
}
