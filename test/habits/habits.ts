/**
 * The habits of JavaScript programmers that every public method must support. The `*-rows.ts` files show how to call
 * each method. They also run in Jest and Vitest against the tarball, so they import only the public entry points.
 */
import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { getEventListeners } from 'node:events';
import { inspect, isDeepStrictEqual } from 'node:util';
import type { FunkNode } from '../../src/index.ts';

/** A store in another process. etcd has no management address. */
export interface RemoteStore {
  readonly kind: 'remote' | 'etcd';
  readonly client: string;
  readonly management: string;
}

export type Store = RemoteStore | { readonly kind: 'embedded'; readonly node: FunkNode };

export interface OrderedWrites {
  /** Starts a write. The values are unique, and some are large. */
  write(value: string, index: number): Promise<unknown>;
  /** Given the results of the writes, returns their values in the order in which they took effect. */
  applied(results: readonly unknown[]): Promise<readonly string[]> | readonly string[];
}

/** Each habit gives the row a new `name` for its key, queue or entity, and passes it to all calls. */
export interface Row<Subject> {
  /** The methods that the row covers, such as `Queue.put`. */
  readonly methods: readonly string[];
  /** Calls the methods, checks the results and cleans up. Calls may overlap, and are numbered by `index`. */
  use(subject: Subject, name: string, options: { readonly signal: AbortSignal }, index: number): Promise<unknown>;
  /** For methods that write. */
  order?(subject: Subject, name: string): Promise<OrderedWrites> | OrderedWrites;
  /**
   * For methods that call application code. It has `callback` called, and settles with what the application then
   * receives, as a result or as a reported error. Calls may overlap, and are numbered by `index`.
   */
  call?(subject: Subject, name: string, callback: () => unknown, index: number): Promise<unknown>;
  /** The outcomes of the callback that `call` passes on. The others must only be harmless. */
  readonly preserves?: readonly ('returned' | 'thrown')[];
  /** Matches the message of an error that clearly refuses a value. */
  readonly refusal?: RegExp;
  /** Compares a value with its copy. Default: strict deep equality. */
  isSame?(received: unknown, original: unknown): boolean;
}

export interface Table<Subject = unknown> {
  readonly title: string;
  /** The module whose exported classes and interfaces the rows must cover, such as `src/recipes`. */
  readonly api: string;
  /** The exported types whose methods the application implements. */
  readonly implementedByUsers?: readonly string[];
  readonly stores: readonly Store['kind'][];
  open(store: Store): Promise<Subject> | Subject;
  close(subject: Subject): Promise<unknown>;
  /** Stops what the cases have shared, after the last of them. */
  stop?(): Promise<unknown>;
  readonly rows: readonly Row<Subject>[];
}

/** What the habits need from the test runner. A habit is left out if the runner lacks what it needs. */
export interface Runner {
  /** Installs fake timers, and returns a function that removes them. */
  readonly fakeTimers?: () => () => void;
  /** Collects garbage, and returns the size of the live data. */
  readonly heapBytes?: () => Promise<number>;
  /** The number of calls in each round of the heap measurement. */
  readonly loopCalls?: number;
}

export interface Trial {
  readonly row: Row<unknown>;
  readonly subject: unknown;
  readonly name: string;
  readonly runner: Runner;
}

interface Habit {
  readonly title: string;
  appliesTo(row: Row<unknown>, runner: Runner): boolean;
  check(trial: Trial): Promise<void>;
}

/** More than the 10 listeners at which Node.js warns, and enough for `10` to sort before `2`. */
const OVERLAPPING = 12;
const LARGE_CHARS = 300_000;
const STARVING_CALLS = 20_000;
const LEAK_BYTES_PER_CALL = 100;
const HEAP_ROUNDS_MAX = 12;

export const HABITS: readonly Habit[] = [
  { title: 'keeps the order of calls', appliesTo: (row) => 'order' in row, check: keepsOrder },
  { title: "hides other callers' async context", appliesTo: (row) => 'call' in row, check: isolatesContext },
  { title: 'preserves or refuses any value', appliesTo: (row) => 'call' in row, check: preservesValues },
  { title: 'shares a long-lived signal', appliesTo: () => true, check: sharesSignal },
  { title: 'works with fake timers', appliesTo: (_, runner) => 'fakeTimers' in runner, check: survivesFakeTimers },
  { title: 'lets timers run during a loop', appliesTo: () => true, check: letsTimersRun },
  { title: 'keeps the heap level', appliesTo: (_, runner) => 'heapBytes' in runner, check: keepsHeapLevel },
];

function times<T>(count: number, create: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => create(index));
}

async function keepsOrder({ row, subject, name }: Trial): Promise<void> {
  const patterns = [
    { count: OVERLAPPING, large: [] },
    { count: OVERLAPPING, large: [0, 5] },
    { count: 150, large: [70] },
    { count: 30, large: [3, 4], awaitsEvery: 7 },
  ];
  for (const [at, { count, large, awaitsEvery = count }] of patterns.entries()) {
    const writes = (await row.order?.(subject, `${name}-${at}`)) as OrderedWrites;
    const calls: Promise<unknown>[] = [];
    for (let index = 0; index < count; index++) {
      calls.push(writes.write(`${index}`.padEnd(large.some((one) => one === index) ? LARGE_CHARS : 0), index));
      if ((index + 1) % awaitsEvery === 0) await calls.at(-awaitsEvery);
    }
    const applied = await writes.applied(await Promise.all(calls));
    assert.equal(applied.map((value) => value.trim()).join(), times(count, String).join());
  }
}

async function isolatesContext({ row, subject, name }: Trial): Promise<void> {
  const storage = new AsyncLocalStorage<number>();
  const seen: [caller: number, context: number | undefined][] = [];
  const call = async (caller: number): Promise<unknown> =>
    await storage.run(caller, () =>
      row.call?.(subject, name, () => void seen.push([caller, storage.getStore()]), caller),
    );
  await Promise.all(times(3, call));
  await call(3);
  storage.disable();
  assert.equal(new Set(seen.map(([caller]) => caller)).size, 4);
  assert.deepEqual(
    seen.filter(([caller, context]) => context !== undefined && context !== caller),
    [],
  );
}

function awkwardValues(): unknown[] {
  const circular: Record<string, unknown> = {};
  circular['self'] = circular;
  return [
    ...[undefined, null, false, 0, 17, Number.NaN, 10n, '', 'text', '\ufeffé😀', '\ud800', Symbol('symbol')],
    ...[[1, 'two'], { total: 3 }, Object.create(null), circular, Buffer.from([0, 255]), new Date(5), new Map([[1, 2]])],
    ...[() => 1, Object.assign(new RangeError('outer', { cause: new Error('inner') }), { code: 'E_OWN' })],
  ];
}

async function preservesValues({ row, subject, name }: Trial): Promise<void> {
  const problems: string[] = [];
  const attempt = async (how: 'returned' | 'thrown', value: unknown, index: number): Promise<void> => {
    let runs = 0;
    const callback = (): unknown => {
      runs += 1;
      if (how === 'thrown') throw value;
      return value;
    };
    const [outcome] = await Promise.allSettled([row.call?.(subject, `${name}-${how}-${index}`, callback, index)]);
    const isRejected = outcome.status === 'rejected';
    const received: unknown = isRejected ? outcome.reason : outcome.value;
    const isRefused = isRejected && row.refusal?.test(String((received as Error | undefined)?.message)) === true;
    const isRight =
      row.preserves?.includes(how) === true
        ? isRejected === (how === 'thrown') && (row.isSame?.(received, value) ?? isDeepStrictEqual(received, value))
        : !isRejected;
    if (runs !== 1 || !(isRight || isRefused))
      problems.push(`${how} ${summarize(value)}: ran ${runs} times, ${outcome.status} with ${summarize(received)}`);
  };
  for (const how of ['returned', 'thrown'] as const)
    await Promise.all(awkwardValues().map((value, index) => attempt(how, value, index)));
  assert.equal(problems.length, 0, problems.join('\n'));
}

function summarize(value: unknown): string {
  return inspect(value, { breakLength: Number.POSITIVE_INFINITY }).split('\n')[0] ?? '';
}

async function sharesSignal({ row, subject, name }: Trial): Promise<void> {
  const { signal } = new AbortController();
  const add = signal.addEventListener.bind(signal);
  let listenersMax = 0;
  signal.addEventListener = (...args: Parameters<typeof add>): void => {
    add(...args);
    listenersMax = Math.max(listenersMax, getEventListeners(signal, 'abort').length);
  };
  await Promise.all(times(OVERLAPPING, (index) => row.use(subject, name, { signal }, index)));
  assert.ok(listenersMax <= 10, `the signal had ${listenersMax} listeners, which makes Node.js warn`);
  assert.equal(getEventListeners(signal, 'abort').length, 0);
}

/** The fake timers are installed before the subject's first call, and again once it is in use. */
async function survivesFakeTimers({ row, subject, name, runner }: Trial): Promise<void> {
  const { signal } = new AbortController();
  for (const index of [0, 3]) {
    const restore = runner.fakeTimers?.();
    try {
      await Promise.all(times(2, (offset) => row.use(subject, name, { signal }, index + offset)));
    } finally {
      restore?.();
    }
    await row.use(subject, name, { signal }, index + 2);
  }
}

async function letsTimersRun({ row, subject, name }: Trial): Promise<void> {
  const { signal } = new AbortController();
  await row.use(subject, name, { signal }, 0);
  let hasFired = false;
  setTimeout(() => {
    hasFired = true;
  }, 1);
  for (let index = 1; index < STARVING_CALLS && !hasFired; index++) await row.use(subject, name, { signal }, index);
  assert.ok(hasFired, `no timer ran during ${STARVING_CALLS} calls`);
}

/** A leak grows the heap in every round, whereas caches and type feedback level off. */
async function keepsHeapLevel({ row, subject, name, runner: { heapBytes, loopCalls = 0 } }: Trial): Promise<void> {
  const { signal } = new AbortController();
  const sizes: number[] = [];
  let index = 0;
  for (let round = 1; round <= HEAP_ROUNDS_MAX; round++) {
    const loop = async (): Promise<void> => {
      while (index < round * loopCalls) await row.use(subject, name, { signal }, index++);
    };
    await Promise.all(times(OVERLAPPING, loop));
    sizes.push((await heapBytes?.()) ?? 0);
    if (round > 2 && Number(sizes.at(-1)) - Number(sizes.at(-3)) < 2 * loopCalls * LEAK_BYTES_PER_CALL) return;
  }
  assert.fail(`the heap grew with every ${loopCalls} calls: ${sizes.join(', ')} bytes`);
}
