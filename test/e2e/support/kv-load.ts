/**
 * Key-value clients that record the timing and results of their calls. At the end, the history of every key must be
 * linearizable (testing.md 4), every acknowledged write must be present, and no write may have taken effect twice
 * (I-23).
 */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectKv, type KeyValue } from '../../../src/client.ts';
import { checkLinearizable, partition } from '../../sim/history/linearizability.ts';
import {
  describeIllegal,
  EMPTY_REGISTER,
  REGISTER,
  type RegisterInput,
  type RegisterOperation,
} from '../../sim/history/register.ts';
import { testRandom } from './test-random.ts';

const random = testRandom('kv-load');

/** The limit on operations per key. Each operation makes the history slower to check. */
const OPERATIONS_PER_KEY = 250;
const KEYS = 5;
const CALL_MS = 4_000;
const THINK_MS = 3;
/** The limit on operations with an unknown outcome per key. The checker tries every position for each of them. */
const UNKNOWN_MAX = 8;

export interface LoadFigures {
  readonly operations: number;
  readonly acknowledgedWrites: number;
  readonly unknown: number;
  readonly refused: number;
  readonly keys: number;
  readonly undecided: number;
  /** The longest interval in which no client received a response. */
  readonly longestGapMs: number;
}

/**
 * The client operations that the load uses. A failed write rejects with the code FUNK_OUTCOME_UNKNOWN if it may still
 * have taken effect, and with another code otherwise.
 */
export interface LoadClient {
  get(key: string, options: { readonly timeoutMs: number }): Promise<KeyValue | undefined>;
  put(key: string, value: string, options: { readonly timeoutMs: number }): Promise<unknown>;
  compareAndSet(
    key: string,
    expected: string | undefined,
    value: string,
    options: { readonly timeoutMs: number },
  ): Promise<{ readonly succeeded: boolean; readonly current?: KeyValue | undefined }>;
  close(): Promise<void>;
}

interface Key {
  readonly name: string;
  operations: number;
  unknown: number;
  /** The number of successful writes. `uncertain` counts writes with an unknown outcome. */
  acknowledged: number;
  uncertain: number;
}

export class KvLoad {
  readonly #endpoints: readonly string[];
  readonly #prefix: string;
  readonly #connect: (endpoints: readonly string[]) => LoadClient;
  readonly #clients: LoadClient[] = [];
  readonly #history: RegisterOperation[] = [];
  readonly #keys: Key[] = [];
  readonly #lastRead: Map<string, number> = new Map();
  readonly #loops: Promise<void>[] = [];
  #isOver = false;
  #clock = 0;
  #lastValue = EMPTY_REGISTER;
  #refused = 0;
  #respondedAt = performance.now();
  #longestGapMs = 0;

  /** No other client may use keys that start with `prefix`. */
  constructor(
    endpoints: readonly string[],
    prefix: string,
    connect: (endpoints: readonly string[]) => LoadClient = connectKv,
  ) {
    this.#connect = connect;
    this.#endpoints = endpoints;
    this.#prefix = prefix;
  }

  begin(clients: number): void {
    this.#respondedAt = performance.now();
    for (let client = 0; client < clients; client++) {
      const order = this.#endpoints.map((_, at) => this.#endpoints[(at + client) % this.#endpoints.length] as string);
      const kv = this.#connect(order);
      this.#clients.push(kv);
      this.#loops.push(this.#run(kv, client));
    }
  }

  get answered(): number {
    return this.#history.length;
  }

  /** Stops the load, reads every key one more time, and checks all histories. */
  async end(): Promise<LoadFigures> {
    this.#isOver = true;
    await Promise.all(this.#loops);
    const reader = this.#connect(this.#endpoints);
    for (const key of this.#keys) await this.#readLast(reader, key);
    for (const client of [reader, ...this.#clients]) await client.close();
    let undecided = 0;
    for (const [key, operations] of partition(this.#history, (input) => input.key)) {
      const verdict = checkLinearizable(REGISTER, operations, 1_000_000);
      assert.notEqual(
        verdict.kind,
        'illegal',
        verdict.kind === 'illegal' ? `${key}: ${describeIllegal(operations, verdict)}` : '',
      );
      if (verdict.kind === 'undecided') undecided += 1;
    }
    const sum = (of: (key: Key) => number): number => this.#keys.reduce((total, key) => total + of(key), 0);
    return {
      operations: this.#history.length,
      acknowledgedWrites: sum((key) => key.acknowledged),
      unknown: sum((key) => key.uncertain),
      refused: this.#refused,
      keys: this.#keys.length,
      undecided,
      longestGapMs: Math.round(this.#longestGapMs),
    };
  }

  async #run(kv: LoadClient, client: number): Promise<void> {
    while (!this.#isOver) {
      await this.#once(kv, client);
      await sleep(THINK_MS * (0.5 + random.next()));
    }
  }

  async #once(kv: LoadClient, client: number): Promise<void> {
    const key = this.#key();
    const input = this.#inputFor(key);
    key.operations += 1;
    const call = this.#clock++;
    try {
      const output = await this.#perform(kv, input, key);
      const now = performance.now();
      this.#longestGapMs = Math.max(this.#longestGapMs, now - this.#respondedAt);
      this.#respondedAt = now;
      this.#history.push({ client, input, call, return: this.#clock++, output });
      this.#lastRead.set(key.name, input.kind === 'write' ? input.value : output);
    } catch (error) {
      const { code } = error as { readonly code?: string };
      if (code === undefined) throw error;
      if (code !== 'FUNK_OUTCOME_UNKNOWN' || input.kind === 'read') {
        // A read has no side effects, and all other errors mean that the write was not applied.
        this.#refused += 1;
        return;
      }
      key.unknown += 1;
      key.uncertain += 1;
      this.#history.push({ client, input, call, return: Number.POSITIVE_INFINITY, output: undefined });
    }
  }

  async #perform(kv: LoadClient, input: RegisterInput, key: Key): Promise<number> {
    const options = { timeoutMs: CALL_MS };
    if (input.kind === 'read') return valueOf(await kv.get(input.key, options));
    if (input.kind === 'write') {
      await kv.put(input.key, String(input.value), options);
      key.acknowledged += 1;
      return input.value;
    }
    const expected = input.expected === EMPTY_REGISTER ? undefined : String(input.expected);
    const { succeeded, current } = await kv.compareAndSet(input.key, expected, String(input.value), options);
    if (succeeded) key.acknowledged += 1;
    return succeeded ? input.expected : valueOf(current);
  }

  /** Picks one of the newest keys, and replaces keys that have reached their limits with new ones. */
  #key(): Key {
    const open = this.#keys
      .slice(-KEYS)
      .filter((key) => key.operations < OPERATIONS_PER_KEY && key.unknown < UNKNOWN_MAX);
    if (open.length < KEYS) {
      const made = {
        name: `${this.#prefix}-${this.#keys.length}`,
        operations: 0,
        unknown: 0,
        acknowledged: 0,
        uncertain: 0,
      };
      this.#keys.push(made);
      return made;
    }
    return open[Math.floor(random.next() * open.length)] as Key;
  }

  #inputFor({ name: key }: Key): RegisterInput {
    const draw = random.next();
    if (draw < 0.45) return { kind: 'read', key };
    this.#lastValue += 1;
    const value = this.#lastValue;
    if (draw < 0.75) return { kind: 'write', key, value };
    return { kind: 'exchange', key, value, expected: this.#lastRead.get(key) ?? EMPTY_REGISTER };
  }

  async #readLast(reader: LoadClient, key: Key): Promise<void> {
    const call = this.#clock++;
    const last = await reader.get(key.name, { timeoutMs: 60_000 });
    const input = { kind: 'read', key: key.name } as const;
    this.#history.push({ client: -1, input, call, return: this.#clock++, output: valueOf(last) });
    const version = last?.version ?? 0;
    assert.ok(
      version >= key.acknowledged,
      `${key.name}: ${key.acknowledged} writes were answered, ${version} are there`,
    );
    const most = key.acknowledged + key.uncertain;
    assert.ok(version <= most, `I-23: ${key.name}: ${most} writes can have taken effect, ${version} did`);
  }
}

function valueOf(kv: KeyValue | undefined): number {
  return kv === undefined ? EMPTY_REGISTER : Number(Buffer.from(kv.value).toString());
}
