/**
 * Publishes the shards that this node may serve in memory that is shared between the node's thread (the writer) and the
 * application's thread (the reader). On each call, the reader compares the lease's expiry with both the monotonic and
 * the wall clock (docs/internals/ownership.md 1), so the lease expires on time even if either thread has stalled.
 *
 * The memory holds two copies of the state, and the parity of a sequence number selects the one to read. The writer
 * updates the other one, switches, and then updates the first. A read is consistent if the number does not change during
 * it. With one copy, a reader would have to wait or deny its shards whenever the writer was descheduled in mid-update.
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
const FIRST_COPY = 2;
/** These offsets are relative to the start of a copy. */
const UNTIL = 0;
const AHEAD = 2;
/** The number of shards, negated for `murmur3`, or 0 without a map. */
const LAYOUT = 4;
const EPOCHS = 5;
const COPY_WORDS = EPOCHS + 2 * SHARDS_MAX;

function copyAt(sequence: number): number {
  return FIRST_COPY + (sequence & 1) * COPY_WORDS;
}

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
  return new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT * (FIRST_COPY + 2 * COPY_WORDS));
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
  #layout = 0;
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
    const isSameMap = edition === this.#edition && layout === this.#layout;
    if (isSameMap && until === this.#until && watch.ahead === this.#ahead) return;
    const changed = edition === this.#edition ? [] : this.#updateEpochs(edition, cluster);
    const write = (copy: number): void => {
      Atomics.store(this.#words, copy + LAYOUT, layout);
      for (const shard of changed)
        this.#number.write(this.#words, copy + EPOCHS + 2 * shard, this.#epochs[shard] as number);
      this.#number.write(this.#words, copy + UNTIL, until);
      this.#number.write(this.#words, copy + AHEAD, watch.ahead);
    };
    const sequence = Atomics.load(this.#words, SEQUENCE);
    write(copyAt(sequence + 1));
    Atomics.add(this.#words, SEQUENCE, 1);
    write(copyAt(sequence));
    this.#layout = layout;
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

  /** Returns the shards whose epoch has changed. */
  #updateEpochs(edition: ServingEdition | undefined, cluster: OwnershipSource['cluster']): number[] {
    const changed: number[] = [];
    const shardCount = edition?.shardCount ?? 0;
    const assigned = cluster.activeMap?.epochs;
    for (let shard = 0; shard < Math.max(shardCount, this.#shardCount); shard++) {
      const before = Math.abs(this.#epochs[shard] as number);
      const unserved = before > 0 && before === assigned?.[shard] ? -before : 0;
      const epoch = shard < shardCount ? (cluster.serving(shard as ShardId) ?? unserved) : 0;
      if (this.#epochs[shard] === epoch) continue;
      this.#epochs[shard] = epoch;
      changed.push(shard);
    }
    this.#edition = edition;
    this.#shardCount = shardCount;
    return changed;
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
    // Every key lookup reads this, and `#read` would take twice as long.
    let sequence: number;
    let layout: number;
    do {
      sequence = Atomics.load(this.#words, SEQUENCE);
      layout = Atomics.load(this.#words, copyAt(sequence) + LAYOUT);
    } while (Atomics.load(this.#words, SEQUENCE) !== sequence);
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
    const { epoch, until, ahead, layout } = this.#read(shard);
    if (epoch === 0 || (this.knownShardCount !== 0 && Math.abs(layout) !== this.knownShardCount)) return 0;
    // Read the clocks last, so that the time spent reading the memory is included.
    if (this.#clock.monotonic() + jumpBeyond(this.#clock, ahead) < until) return epoch;
    this.#onLapse();
    return 0;
  }

  /** Returns the time until the lease expires, which is not positive if there is no lease. */
  leaseLeftMs(): number {
    const { until, ahead } = this.#read(0);
    return until - this.#clock.monotonic() - jumpBeyond(this.#clock, ahead);
  }

  /** Never waits for the writer. It reads again only if the writer has published an update in the meantime. */
  #read(shard: number): Readonly<Record<'epoch' | 'until' | 'ahead' | 'layout', number>> {
    for (;;) {
      const sequence = Atomics.load(this.#words, SEQUENCE);
      const copy = copyAt(sequence);
      const epoch = this.#number.read(this.#words, copy + EPOCHS + 2 * shard);
      const until = this.#number.read(this.#words, copy + UNTIL);
      const ahead = this.#number.read(this.#words, copy + AHEAD);
      const layout = Atomics.load(this.#words, copy + LAYOUT);
      if (Atomics.load(this.#words, SEQUENCE) === sequence) return { epoch, until, ahead, layout };
    }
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
