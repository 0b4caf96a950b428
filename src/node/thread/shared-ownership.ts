/**
 * Publishes the shards that this node may serve in memory that is shared between the node's thread (the writer) and the
 * application's thread (the reader). On each call, the reader compares the lease's expiry with both the monotonic and
 * the wall clock (docs/internals/ownership.md 1), so the lease expires on time even if either thread has stalled.
 *
 * A sequence lock guards the memory. The sequence number is odd during a write. A read is consistent if the number is
 * even and does not change during the read.
 */
import type { LogIndex, ShardId } from '../../model/ids.ts';
import type { KeyLayout } from '../../model/shards/shard-hash.ts';
import type { Ownership, ServingEdition, ShardMap } from '../../model/shards/shard-map.ts';
import { jumpBeyond, type ReadableClock } from '../../io/system-clock.ts';

/** The maximum value of `--shards`. */
const SHARDS_MAX = 65_535;
/** The offsets are in 32-bit words. A floating-point number takes two words. */
const SEQUENCE = 0;
/** A flag that is set to 1 when the application calls `owns`, and is cleared at the end of that event loop turn. */
const OWNS_CALLED = 1;
const UNTIL = 2;
const AHEAD = 4;
/** The number of shards, negated for `murmur3`, or 0 without a map. One word can be read without the lock. */
const LAYOUT = 6;
const EPOCHS = 7;
/**
 * The maximum number of 1 ms waits for a writer that was suspended in the middle of a write. After that, `owns` returns
 * undefined, which is always safe.
 */
const TRIES_MAX = 20;

/** The part of a `NodeLoop` that is published to the reader. */
export interface OwnershipSource {
  readonly isStopped: boolean;
  readonly watch: { readonly ahead: number };
  readonly cluster: {
    readonly servingEdition: ServingEdition | undefined;
    readonly shownMap?: KeyLayout | undefined;
    readonly activeMap?: Pick<ShardMap, 'epochs'> | undefined;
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
  /**
   * The epoch that was last written for each shard. 0 means that the shard is not served. A negative epoch means that
   * it is no longer served, but has not moved yet.
   */
  readonly #epochs: Float64Array = new Float64Array(SHARDS_MAX);
  #edition: ServingEdition | undefined;
  #shardCount = 0;
  #until = 0;
  #ahead = 0;

  constructor(memory: SharedArrayBuffer) {
    this.#words = new Int32Array(memory);
  }

  /**
   * Publishes the current ownership. Call it before a turn's effects leave the node (O-5), and when the node has
   * stopped.
   */
  publish({ isStopped, cluster, watch }: OwnershipSource): void {
    const edition = isStopped ? undefined : cluster.servingEdition;
    const until = isStopped ? Number.NEGATIVE_INFINITY : cluster.mayServeUntil;
    const map = cluster.shownMap;
    const layout = (map?.shardCount ?? 0) * (map?.shardHash === 'murmur3' ? -1 : 1);
    const isSameMap = edition === this.#edition && layout === Atomics.load(this.#words, LAYOUT);
    if (isSameMap && until === this.#until && watch.ahead === this.#ahead) return;
    Atomics.add(this.#words, SEQUENCE, 1);
    Atomics.store(this.#words, LAYOUT, layout);
    if (edition !== this.#edition) this.#writeEpochs(edition, cluster);
    this.#number.write(this.#words, UNTIL, until);
    this.#number.write(this.#words, AHEAD, watch.ahead);
    Atomics.add(this.#words, SEQUENCE, 1);
    this.#until = until;
    this.#ahead = watch.ahead;
  }

  /**
   * Whether the application may still be acting on an `owns` result that `publish` has just revoked. Read it after
   * `publish`, because any later call to `owns` sees the published state.
   */
  get hasRecentOwnsCall(): boolean {
    return Atomics.load(this.#words, OWNS_CALLED) === 1;
  }

  #writeEpochs(edition: ServingEdition | undefined, cluster: OwnershipSource['cluster']): void {
    const shardCount = edition?.shardCount ?? 0;
    const assigned = cluster.activeMap?.epochs;
    for (let shard = 0; shard < Math.max(shardCount, this.#shardCount); shard++) {
      const before = Math.abs(this.#epochs[shard] as number);
      const unserved = before > 0 && before === assigned?.[shard] ? -before : 0;
      const epoch = shard < shardCount ? (cluster.serving(shard as ShardId) ?? unserved) : 0;
      if (this.#epochs[shard] === epoch) continue;
      this.#epochs[shard] = epoch;
      this.#number.write(this.#words, EPOCHS + 2 * shard, epoch);
    }
    this.#edition = edition;
    this.#shardCount = shardCount;
  }
}

export class OwnershipReader {
  /**
   * The number of shards that this thread has been notified of, or 0. After a resize, nothing is owned until it has
   * caught up, because a caller may have mapped its key with the previous number.
   */
  knownShardCount = 0;
  readonly #words: Int32Array;
  readonly #clock: ReadableClock;
  readonly #onLapse: () => void;
  readonly #number: NumberInWords = new NumberInWords();
  #isCallFlagSet = false;
  #isCallFlagKept = false;

  /** The monotonic time of `clock` must not be behind the writer's. See `ThreadClock` and `Ownerships.onLapse`. */
  constructor(memory: SharedArrayBuffer, clock: ReadableClock, onLapse: () => void = () => undefined) {
    this.#onLapse = onLapse;
    this.#words = new Int32Array(memory);
    this.#clock = clock;
  }

  get keyLayout(): KeyLayout | undefined {
    const layout = Atomics.load(this.#words, LAYOUT);
    return layout === 0 ? undefined : { shardCount: Math.abs(layout), shardHash: layout < 0 ? 'murmur3' : 'crc64' };
  }

  /** Checks whether the node is currently serving `shard` (O-1, O-2). */
  owns(shard: ShardId): Pick<Ownership, 'shard' | 'epoch'> | undefined {
    const epoch = this.#readEpoch(shard);
    return epoch > 0 ? { shard, epoch: epoch as LogIndex } : undefined;
  }

  /** Returns the epoch of a shard that the node is serving or releasing, while its lease is valid. */
  assignedEpoch(shard: ShardId): LogIndex | undefined {
    return (Math.abs(this.#readEpoch(shard)) || undefined) as LogIndex | undefined;
  }

  /** Returns the epoch as it was written, or 0 without a lease. */
  #readEpoch(shard: ShardId): number {
    if (!Number.isInteger(shard) || shard < 0 || shard >= SHARDS_MAX) return 0;
    if (!this.#isCallFlagSet) this.#setCallFlag();
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const sequence = Atomics.load(this.#words, SEQUENCE);
      if (sequence % 2 !== 0) {
        Atomics.wait(this.#words, SEQUENCE, sequence, 1);
        continue;
      }
      const epoch = this.#number.read(this.#words, EPOCHS + 2 * shard);
      const until = this.#number.read(this.#words, UNTIL);
      const ahead = this.#number.read(this.#words, AHEAD);
      const shardCount = Math.abs(Atomics.load(this.#words, LAYOUT));
      if (Atomics.load(this.#words, SEQUENCE) !== sequence) continue;
      if (epoch === 0 || (this.knownShardCount !== 0 && shardCount !== this.knownShardCount)) return 0;
      // Read the clocks last, so that the time spent reading the memory is included.
      if (this.#clock.monotonic() + jumpBeyond(this.#clock, ahead) < until) return epoch;
      break;
    }
    this.#onLapse();
    return 0;
  }

  /** Returns the time until the lease expires, which is not positive if there is no lease. */
  leaseLeftMs(): number {
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const sequence = Atomics.load(this.#words, SEQUENCE);
      const until = this.#number.read(this.#words, UNTIL);
      const ahead = this.#number.read(this.#words, AHEAD);
      if (sequence % 2 !== 0) Atomics.wait(this.#words, SEQUENCE, sequence, 1);
      else if (Atomics.load(this.#words, SEQUENCE) === sequence)
        return until - this.#clock.monotonic() - jumpBeyond(this.#clock, ahead);
    }
    return 0;
  }

  /** Makes every future release wait for the application's thread, so that its signals are aborted first. */
  keepCallFlag(): void {
    this.#isCallFlagKept = true;
    this.#isCallFlagSet = true;
    Atomics.store(this.#words, OWNS_CALLED, 1);
  }

  /**
   * Sets the `OWNS_CALLED` flag until the next `setImmediate` callback, which runs after all synchronous work that
   * follows the call.
   */
  #setCallFlag(): void {
    this.#isCallFlagSet = true;
    Atomics.store(this.#words, OWNS_CALLED, 1);
    setImmediate(() => {
      if (this.#isCallFlagKept) return;
      this.#isCallFlagSet = false;
      Atomics.store(this.#words, OWNS_CALLED, 0);
    }).unref();
  }
}

/**
 * Stores a floating-point number as the two 32-bit halves of its bit pattern, because Atomics do not support floating
 * point.
 */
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
