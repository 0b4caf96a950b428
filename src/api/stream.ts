/** Gives each stream of the library two interfaces: that of an RxJS observable, and that of an async iterable. */
import { createRequire } from 'node:module';
import type { Observable } from 'rxjs';
import { onAbort } from './abortable.ts';
import { type FollowOptions, pullValues } from './watch-iterator.ts';

/**
 * A sequence of values that is both an RxJS observable and an async iterable, so you can read it with `subscribe` and
 * `pipe`, or with `for await`. The result of `pipe` is a plain observable.
 */
export type Stream<T> = Observable<T> & AsyncIterable<T>;

/**
 * A {@link Stream} that is an async generator. Nothing happens until it is read. Each subscription reads from the source
 * separately, without waiting for its subscriber, and ends when it is unsubscribed.
 */
export type GeneratorStream<T, Result = void> = Observable<T> & AsyncGenerator<T, Result, undefined>;

/** The number of values that are buffered for a slow reader. When it is exceeded, the oldest are dropped. */
export const BUFFERED_MAX = 10_000;
const OBSERVABLE_METHODS = ['subscribe', 'pipe', 'forEach', 'lift', 'toPromise'] as const;

/** RxJS consists of two hundred files, and loading it eagerly would account for a tenth of the startup time. */
export function loadRxjs(): typeof import('rxjs') {
  return createRequire(import.meta.url)('rxjs') as typeof import('rxjs');
}

/** Returns the generator that `open` creates, with the methods of an observable. Only those methods load RxJS. */
export function generatorStream<T, Result, Options extends FollowOptions>(
  open: (options: Options) => AsyncGenerator<T, Result, undefined>,
  options: Options = {} as Options,
): GeneratorStream<T, Result> {
  const stream = open(options);
  const observable = (): Observable<T> => observe((signal) => open({ ...options, signal }), options.signal);
  const define = (name: PropertyKey, value: unknown): boolean => Reflect.defineProperty(stream, name, { value });
  for (const name of OBSERVABLE_METHODS)
    define(name, (...args: unknown[]): unknown => {
      const target = observable();
      return Reflect.apply(target[name], target, args);
    });
  // RxJS's `from` and its operators look for this method first.
  define((Symbol.observable as symbol | undefined) ?? '@@observable', observable);
  return stream as GeneratorStream<T, Result>;
}

/** RxJS's own conversion would end the generator only after its next value, and so keep a watch open until then. */
function observe<T>(open: (signal: AbortSignal) => AsyncIterable<T>, given: AbortSignal | undefined): Observable<T> {
  return new (loadRxjs().Observable)<T>((subscriber) => {
    const ended = new AbortController();
    const read = async (): Promise<void> => {
      given?.throwIfAborted();
      for await (const value of open(ended.signal)) {
        subscriber.next(value);
        if (subscriber.closed) return;
      }
      subscriber.complete();
    };
    subscriber.add(onAbort(given, () => ended.abort(given?.reason)));
    subscriber.add(() => ended.abort());
    read().catch((error: unknown) => subscriber.error(error));
  });
}

/** Adds iteration to an observable that never fails. A slow reader gets only the latest `bufferedMax` values. */
export function observableStream<T>(observable: Observable<T>, bufferedMax: number = BUFFERED_MAX): Stream<T> {
  const subscribe: PushSource<T> = (next, complete) => {
    const subscription = observable.subscribe({ next, complete });
    return () => subscription.unsubscribe();
  };
  return Object.assign(observable, { [Symbol.asyncIterator]: () => bufferedValues(subscribe, {}, bufferedMax) });
}

/** Starts to deliver values, and returns a function that stops it. */
type PushSource<T> = (next: (value: T) => void, complete: () => void) => () => void;

/** Yields the values of a source that does not wait for its reader. It subscribes on the first call to `next()`. */
export async function* bufferedValues<T>(
  source: PushSource<T>,
  { signal }: FollowOptions,
  bufferedMax: number = BUFFERED_MAX,
): AsyncGenerator<T, void, undefined> {
  const buffer: { readonly value: T }[] = [];
  let hasEnded = false;
  const subscribe = (onChange: () => void): (() => void) =>
    source(
      (value) => {
        if (buffer.push({ value }) > bufferedMax) buffer.shift();
        onChange();
      },
      () => {
        hasEnded = true;
        onChange();
      },
    );
  for await (const { value } of pullValues({ take: () => buffer.shift(), hasEnded: () => hasEnded, subscribe }, signal))
    yield value;
}
