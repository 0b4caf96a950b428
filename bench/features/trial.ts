/** Defines what a workload is, and the ways to measure one. */
import { readFileSync } from 'node:fs';
import type { Build } from '../../test/compat/build.ts';
import type { Application } from './application.ts';

/** The callers of a recipe, or of Redis, are spread over this many clients, as if they ran in several processes. */
export const CLIENTS = 4;
export const SMALL: string = 'x'.repeat(100);
export const LARGE: string = 'x'.repeat(64 * 1_024);

/** What a worker process connects to. Each list of nodes starts with the leader. */
export interface Target {
  readonly build: Build;
  /** The addresses of the etcd API, which belong to etcd itself in the peers' process. */
  readonly etcd: readonly string[];
  readonly management: readonly string[];
  /** The hosts of the three applications. */
  readonly hosts: readonly string[];
  readonly redisPort: number;
  readonly redlockPorts: readonly number[];
}

export interface Context extends Target {
  /** The application, if this process embeds a node. */
  readonly application: Application | undefined;
  readonly callers: number;
  /** A name that no other trial uses. The keys under `namespace/` are deleted after the row. */
  readonly namespace: string;
  /** Registers a function that runs after the row. */
  defer(close: () => unknown): void;
}

export interface Sample {
  /** Operations per second, or bytes of heap per object. */
  readonly value: number;
  /** The CPU time of the callers' thread per operation. */
  readonly cpuUs?: number;
}

/** Takes one sample, in about `ms` unless it has a fixed amount of work. */
export type Trial = (ms: number) => Promise<Sample>;
/** Prepares a trial. Resolves with undefined if the build lacks the feature. */
export type Workload = (context: Context) => Promise<Trial | undefined>;
export type Call = (caller: number) => unknown;

export function times<T>(length: number, create: (index: number) => T): T[] {
  return Array.from({ length }, (_, index) => create(index));
}

export function pick<T>(items: readonly T[], index: number): T {
  return items[index % items.length] as T;
}

/** Calls `call` with each index below `count`, many at a time. */
export async function fill(count: number, call: (index: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  await Promise.all(
    times(256, async () => {
      while (next < count) await call(next++);
    }),
  );
}

/** `process.cpuUsage()` would include the threads of an embedded node. */
function threadCpuUs(): number {
  return Number.parseInt(readFileSync('/proc/thread-self/schedstat', 'latin1'), 10) / 1_000;
}

/** Starts a measurement, and returns a function that ends it. */
export function startMeter(): (operations: number) => Sample {
  const cpuUs = threadCpuUs();
  const from = performance.now();
  return (operations) => ({
    value: (operations * 1_000) / (performance.now() - from),
    cpuUs: (threadCpuUs() - cpuUs) / operations,
  });
}

/** Makes each caller repeat a call. */
export function repeat(open: (context: Context) => Call | undefined | Promise<Call | undefined>): Workload {
  return async (context) => {
    const call = await open(context);
    return call && ((ms) => sampleCalls(call, context.callers, ms));
  };
}

/**
 * A sample starts and ends with a response, because responses arrive in batches. It leaves out the first calls, which
 * all start at once, and the time in which the callers finish one by one.
 */
async function sampleCalls(call: Call, callers: number, ms: number): Promise<Sample> {
  let stop: ((operations: number) => Sample) | undefined;
  let sample: Sample | undefined;
  let endAt = Infinity;
  let calls = callers === 1 ? -1 : -callers - 1;
  const loop = async (caller: number): Promise<void> => {
    while (sample === undefined) {
      await call(caller);
      if (++calls === 0) {
        stop = startMeter();
        endAt = performance.now() + ms;
      } else if (performance.now() >= endAt) sample ??= stop?.(calls);
    }
  };
  await Promise.all(times(callers, loop));
  return sample as Sample;
}

/** Measures the heap that each of `count` objects retains in this thread. `create` must keep them alive. */
export async function sampleHeap(count: number, create: () => unknown): Promise<Sample> {
  const liveBytes = (): number => {
    globalThis.gc?.();
    globalThis.gc?.();
    const { heapUsed, external } = process.memoryUsage();
    return heapUsed + external;
  };
  const before = liveBytes();
  await create();
  return { value: (liveBytes() - before) / count };
}

/** Lets callers wait for events that arrive in the order in which they were caused. */
export class Arrivals {
  readonly #waiters: { readonly total: number; readonly resolve: () => void }[] = [];
  #expected = 0;
  #arrived = 0;

  /** Resolves when `count` more events have arrived than all earlier calls expect. */
  expect(count = 1): Promise<void> {
    this.#expected += count;
    return new Promise((resolve) => this.#waiters.push({ total: this.#expected, resolve }));
  }

  add(count = 1): void {
    this.#arrived += count;
    while ((this.#waiters[0]?.total ?? Infinity) <= this.#arrived) this.#waiters.shift()?.resolve();
  }
}
