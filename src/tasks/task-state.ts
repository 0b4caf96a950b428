/**
 * One run's access to its task's state. On first use, the run stores a claim, unless that of a later run is there. Each
 * write then depends on the claim, so the store itself rejects an earlier run, and one whose task has been deleted.
 */
import type { KvCompareInput } from '../api/kv/kv-arguments.ts';
import { claimKey, encodeTaskValue, type TaskKv, taskPrefix } from '../api/task-store.ts';
import { decodeValue } from '../api/value-codec.ts';
import type { StoredConfig } from './stored-records.ts';
import type { TaskState } from './task.ts';

/** Tokens and run numbers are below 2^53. With a fixed width, the store can compare claims as text. */
const DIGITS = 16;

/**
 * The number of a node's state transactions that may be under way. A failover starts thousands of tasks at once, which
 * would otherwise exceed the client's limit, and make the application's own writes fail too.
 */
const IN_FLIGHT_MAX = 1_024;
const SLOTS: WeakMap<TaskKv, Slots> = new WeakMap();

/** Admits calls in the order of their arrival. */
class Slots {
  #free = IN_FLIGHT_MAX;
  #arrived: (() => void)[] = [];
  /** The calls that arrived earlier, with the oldest at the end. */
  #due: (() => void)[] = [];

  async run<Result>(call: () => Promise<Result>): Promise<Result> {
    if (this.#free > 0) this.#free -= 1;
    else await new Promise<void>((resolve) => this.#arrived.push(resolve));
    try {
      return await call();
    } finally {
      if (this.#due.length === 0) [this.#due, this.#arrived] = [this.#arrived.reverse(), this.#due];
      const next = this.#due.pop();
      if (next === undefined) this.#free += 1;
      else next();
    }
  }
}

export interface StateOwner {
  readonly key: number | string;
  readonly token: number;
  /** Orders the runs that have the same token, which are all in this process. */
  readonly number: number;
  readonly config: StoredConfig | undefined;
  /** Throws if the run is no longer the task's current one, as far as this process knows. */
  checkCurrent(): void;
  /** Returns the error for a write that the store has rejected. */
  onRejected(reason: 'removed' | 'replaced'): Error;
  progress(): void;
}

export function openTaskState<State>(kv: TaskKv, set: string, run: StateOwner): TaskState<State> {
  const stateKey = `${taskPrefix(set)}state/${run.key}`;
  const configKey = `${taskPrefix(set)}config/${run.key}`;
  const key = claimKey(set, run.key);
  const claim = [run.token, run.number].map((part) => String(part).padStart(DIGITS, '0')).join('.');
  const isSameTask: KvCompareInput[] =
    run.config === undefined
      ? []
      : [{ key: configKey, target: 'createRevision', relation: 'equal', operand: run.config.createRevision }];
  const slots = SLOTS.get(kv) ?? new Slots();
  SLOTS.set(kv, slots);
  let claiming: Promise<string | undefined> | undefined;
  /** The stored text once the latest call has finished. It is undefined if that call's outcome is unknown. */
  let latest: Promise<string | undefined> | undefined;

  async function write(condition: KvCompareInput, operation: 'claim' | { text: string | undefined }) {
    const change =
      operation === 'claim'
        ? ([
            { kind: 'put', key, value: claim },
            { kind: 'range', key: stateKey },
          ] as const)
        : operation.text === undefined
          ? ([{ kind: 'delete', key: stateKey }] as const)
          : ([{ kind: 'put', key: stateKey, value: operation.text }] as const);
    const conditions = operation === 'claim' ? [condition, ...isSameTask] : [condition];
    const { succeeded, results } = await slots.run(() => {
      run.checkCurrent();
      return kv.txn(conditions, change, [{ kind: 'range', key }]);
    });
    const last = results.at(-1);
    return { succeeded, text: last?.kind === 'range' ? last.kvs[0]?.text : undefined };
  }

  async function takeClaim(): Promise<string | undefined> {
    const isEarlier: KvCompareInput = { key, target: 'value', relation: 'less', operand: `${claim}\0` };
    const isFirst: KvCompareInput = { key, target: 'version', relation: 'equal', operand: 0 };
    let found: string | undefined;
    // The last attempt is for an earlier run whose claim has arrived between the other two.
    for (const condition of [isEarlier, isFirst, isEarlier]) {
      const { succeeded, text } = await write(condition, 'claim');
      if (succeeded) return text;
      found = text;
    }
    throw run.onRejected(found !== undefined && found > claim ? 'replaced' : 'removed');
  }

  async function save(text: string | undefined, claimed: Promise<unknown>): Promise<string | undefined> {
    await claimed;
    const result = await write({ key, target: 'value', relation: 'equal', operand: claim }, { text });
    if (!result.succeeded) throw run.onRejected(result.text === undefined ? 'removed' : 'replaced');
    run.progress();
    return text;
  }

  function track(call: Promise<string | undefined>): Promise<string | undefined> {
    latest = call;
    call.catch(() => {
      if (latest === call) [latest, claiming] = [undefined, undefined];
    });
    return call;
  }

  return {
    get: async () => {
      claiming ??= takeClaim();
      const text = await (latest ?? track(claiming));
      return text === undefined ? undefined : (decodeValue(text) as State);
    },
    set: async (value) => {
      const text = value === undefined ? undefined : encodeTaskValue(value, 'state');
      claiming ??= takeClaim();
      await track(save(text, claiming));
    },
  };
}
