/**
 * Async iterators over changes of a cluster, at the pace of the reader. They read the newest state when the reader asks for more, so a slow reader skips
 * intermediate states, nothing queues up, and the source never waits.
 */
import type { ClusterState, ClusterSource } from '../model/cluster-source.ts';
import { endpointTag } from '../model/cluster-source.ts';
import { type EndpointChange, EndpointTable, endpointsNow } from '../model/endpoint-table.ts';
import type { Timer } from '../model/ports/timers.ts';
import { timersOf } from './timers-of.ts';

/** A source that can end; iterators over it end then, too. */
export interface EndingSource extends ClusterSource {
  readonly hasEnded: boolean;
}

export interface FollowOptions {
  /** Ends the iteration, which then throws the reason of the signal. */
  readonly signal?: AbortSignal;
}

export interface EndpointFollowOptions extends FollowOptions {
  /** Reports only endpoints with this name, with or without `ep.`. Default: all endpoints. */
  readonly name?: string;
}

/**
 * Yields what `take` returns; when that is nothing, waits until `subscribe` reports a change. Ends when there is nothing more and `hasEnded`; throws the
 * reason of an aborted signal.
 */
export async function* pulled<T extends object>(
  { take, hasEnded, subscribe }: PulledFrom<T>,
  signal: AbortSignal | undefined,
): AsyncGenerator<T, void, undefined> {
  let wake: () => void = () => undefined;
  const unsubscribe = subscribe(() => wake());
  const onAbort = (): void => wake();
  signal?.addEventListener('abort', onAbort);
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
    signal?.removeEventListener('abort', onAbort);
    unsubscribe();
  }
}

interface PulledFrom<T> {
  readonly take: () => T | undefined;
  readonly hasEnded: () => boolean;
  readonly subscribe: (onChange: () => void) => () => void;
}

/** The current state of the cluster as soon as there is one, then every newer one. Ends when the source does. */
export function pictures(
  source: EndingSource,
  { signal }: FollowOptions = {},
): AsyncGenerator<ClusterState, void, undefined> {
  let shown: ClusterState | undefined;
  const take = (): ClusterState | undefined => {
    const picture = source.picture();
    if (picture === shown) return undefined;
    shown = picture;
    return picture;
  };
  const subscribe = (onChange: () => void): (() => void) => source.subscribe(onChange);
  return pulled({ take, hasEnded: () => source.hasEnded, subscribe }, signal);
}

/** The results of `read` for each state of the cluster, without repeated ones. */
export async function* readings<T>(
  source: EndingSource,
  read: (picture: ClusterState) => T,
  options: FollowOptions = {},
): AsyncGenerator<T, void, undefined> {
  let last: { readonly value: T } | undefined;
  for await (const picture of pictures(source, options)) {
    const value = read(picture);
    if (last !== undefined && Object.is(last.value, value)) continue;
    last = { value };
    yield value;
  }
}

/** Every current endpoint as `added`, then every change. An endpoint that appears and disappears between two reads is left out. */
export async function* endpointChanges(
  source: EndingSource,
  { name, signal }: EndpointFollowOptions = {},
): AsyncGenerator<EndpointChange, void, undefined> {
  const table = new EndpointTable([]);
  for await (const picture of pictures(source, signal === undefined ? {} : { signal })) {
    yield* table.replace(endpointsIn(picture, name));
  }
}

/**
 * Calls `listener` with every current endpoint as `added`, then with every change; never synchronously. Returns the function that ends it, which may be
 * called from the listener.
 */
export function observeEndpoints(
  source: EndingSource,
  listener: (change: EndpointChange) => void,
  { name }: { readonly name?: string } = {},
): () => void {
  const table = new EndpointTable([]);
  let hasEnded = false;
  let soon: Timer | undefined;
  const look = (): void => {
    soon = undefined;
    const picture = source.picture();
    if (picture === undefined) return;
    for (const change of table.replace(endpointsIn(picture, name))) {
      if (hasEnded) return;
      listener(change);
    }
  };
  const lookSoon = (): void => {
    soon ??= timersOf(source).soon(look);
  };
  const unsubscribe = source.subscribe(lookSoon);
  lookSoon();
  return () => {
    hasEnded = true;
    soon?.cancel();
    unsubscribe();
  };
}

function endpointsIn(picture: ClusterState, name: string | undefined): EndpointChange[] {
  const all = endpointsNow(picture.members);
  return name === undefined ? all : all.filter((one) => one.name === endpointTag(name));
}
