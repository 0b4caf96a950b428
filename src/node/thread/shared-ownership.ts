/**
 * The shards that this node may serve, in memory shared by the thread of the node (writer) and the thread of the application (reader). The reader
 * compares the end of the lease with both clocks at each call (docs/ownership.md 1), so data written before a stall of either thread expires in time.
 *
 * A sequence lock guards the memory: its number is odd during a write. Values read between two equal even numbers are of one instant.
 */
import type { LogIndex, ShardId } from '../../model/ids.ts';
import type { Ownership, ServingEdition } from '../../model/shard-map.ts';
import { jumpBeyond, type ReadableClock } from '../../io/system-clock.ts';

/** `--shards` goes no higher. */
const SHARDS_MAX = 65_535;
/** Offsets in 32-bit words. A number takes two words. */
const SEQUENCE = 0;
/** 1 from a call of `owns` until the end of that turn of the application's event loop. */
const ASKING = 1;
const UNTIL = 2;
const AHEAD = 4;
const EPOCHS = 6;
/** Waits of 1 ms each for a writer that was suspended half-way. After them `owns` says no, which is always safe. */
const TRIES_MAX = 20;

/** The part of a `NodeLoop` that is published. */
export interface OwnershipSource {
  readonly isStopped: boolean;
  readonly watch: { readonly ahead: number };
  readonly cluster: {
    readonly servingEdition: ServingEdition | undefined;
    readonly mayServeUntil: number;
    serving(shard: ShardId): LogIndex | undefined;
  };
}

export function ownershipMemory(): SharedArrayBuffer {
  return new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT * (EPOCHS + 2 * SHARDS_MAX));
}

export class OwnershipWriter {
  readonly #words: Int32Array;
  readonly #number: NumberInWords = new NumberInWords();
  /** The last written epoch of each shard; 0: not served. */
  readonly #epochs: Float64Array = new Float64Array(SHARDS_MAX);
  #edition: ServingEdition | undefined;
  #shardCount = 0;
  #until = 0;
  #ahead = 0;

  constructor(memory: SharedArrayBuffer) {
    this.#words = new Int32Array(memory);
  }

  /** Call it before the effects of a turn leave the node (O-5), and when the node has stopped. */
  publish({ isStopped, cluster, watch }: OwnershipSource): void {
    const edition = isStopped ? undefined : cluster.servingEdition;
    const until = isStopped ? Number.NEGATIVE_INFINITY : cluster.mayServeUntil;
    if (edition === this.#edition && until === this.#until && watch.ahead === this.#ahead) return;
    Atomics.add(this.#words, SEQUENCE, 1);
    if (edition !== this.#edition) this.#writeEpochs(edition, cluster);
    this.#number.write(this.#words, UNTIL, until);
    this.#number.write(this.#words, AHEAD, watch.ahead);
    Atomics.add(this.#words, SEQUENCE, 1);
    this.#until = until;
    this.#ahead = watch.ahead;
  }

  /**
   * Whether the application may still act on an `owns` that `publish` has just revoked. Read it after `publish`: a later `owns` reads what was
   * published.
   */
  get isAsking(): boolean {
    return Atomics.load(this.#words, ASKING) === 1;
  }

  #writeEpochs(edition: ServingEdition | undefined, cluster: OwnershipSource['cluster']): void {
    const shardCount = edition?.shardCount ?? 0;
    for (let shard = 0; shard < Math.max(shardCount, this.#shardCount); shard++) {
      const epoch = shard < shardCount ? (cluster.serving(shard as ShardId) ?? 0) : 0;
      if (this.#epochs[shard] === epoch) continue;
      this.#epochs[shard] = epoch;
      this.#number.write(this.#words, EPOCHS + 2 * shard, epoch);
    }
    this.#edition = edition;
    this.#shardCount = shardCount;
  }
}

export class OwnershipReader {
  readonly #words: Int32Array;
  readonly #clock: ReadableClock;
  readonly #number: NumberInWords = new NumberInWords();
  #isAsking = false;

  /** The monotonic time of `clock` must not be behind the writer's: see `ThreadClock`. */
  constructor(memory: SharedArrayBuffer, clock: ReadableClock) {
    this.#words = new Int32Array(memory);
    this.#clock = clock;
  }

  /** Whether the node serves `shard` at this instant (O-1, O-2). */
  owns(shard: ShardId): Ownership | undefined {
    if (!Number.isInteger(shard) || shard < 0 || shard >= SHARDS_MAX) return undefined;
    if (!this.#isAsking) this.#beginAsking();
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const sequence = Atomics.load(this.#words, SEQUENCE);
      if (sequence % 2 !== 0) {
        Atomics.wait(this.#words, SEQUENCE, sequence, 1);
        continue;
      }
      const epoch = this.#number.read(this.#words, EPOCHS + 2 * shard);
      const until = this.#number.read(this.#words, UNTIL);
      const ahead = this.#number.read(this.#words, AHEAD);
      if (Atomics.load(this.#words, SEQUENCE) !== sequence) continue;
      if (epoch === 0) return undefined;
      // The clocks are read last, so that time spent reading counts, too.
      const isHeld = this.#clock.monotonic() + jumpBeyond(this.#clock, ahead) < until;
      return isHeld ? { shard, epoch: epoch as LogIndex } : undefined;
    }
    return undefined;
  }

  /** Immediates run after all synchronous work that followed the call. */
  #beginAsking(): void {
    this.#isAsking = true;
    Atomics.store(this.#words, ASKING, 1);
    setImmediate(() => {
      this.#isAsking = false;
      Atomics.store(this.#words, ASKING, 0);
    }).unref();
  }
}

/** Atomics have no floating point: a number is stored as the two halves of its bits. */
class NumberInWords {
  readonly #value: Float64Array = new Float64Array(1);
  readonly #halves: Int32Array = new Int32Array(this.#value.buffer);

  write(words: Int32Array, at: number, value: number): void {
    this.#value[0] = value;
    Atomics.store(words, at, this.#halves[0] as number);
    Atomics.store(words, at + 1, this.#halves[1] as number);
  }

  read(words: Int32Array, at: number): number {
    this.#halves[0] = Atomics.load(words, at);
    this.#halves[1] = Atomics.load(words, at + 1);
    return this.#value[0] as number;
  }
}
