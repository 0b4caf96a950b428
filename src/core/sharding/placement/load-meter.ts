/**
 * The leader's estimate of each shard's share of the load, and of how much of that estimate is noise (ownership.md
 * PL-10). It lives only in the leader's memory.
 *
 * Reports arrive at unrelated times, so each one is treated as a rate that holds until the sender's next report, and
 * the sum of these rates is sampled once a second. Samples are averaged as shares of their total, so that one absurd
 * report cannot outweigh more than a few seconds, and a burst on all shards at once is not noise.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { NodeId } from '../../../model/ids.ts';
import { LOAD_SPAN_MS, LOAD_SPAN_MS_MAX, type LoadReport } from '../../../model/shards/shard-load.ts';
import type { ShardMap } from '../../../model/shards/shard-map.ts';
import type { Measurement } from './load-estimate.ts';

export const SAMPLE_MS = 1_000;
/** When load appears, samples count only once every busy node has had time to send a report. */
const WARM_UP_MS = LOAD_SPAN_MS + SAMPLE_MS;
/** For this long after shards have moved, the reports count some of them twice and others not at all. */
const MOVED_MS = 2 * LOAD_SPAN_MS;
/** A report holds for this many of its spans, in case the next one is late or lost. */
const HELD_SPANS = 3;
/** The maximum number of entries in the latest reports of all senders. Further reports are dropped. */
const ENTRIES_MAX = 1_000_000;
/** Noise is estimated from how the owners' shares differ between successive blocks of this many samples. */
const BLOCK_SAMPLES = 10;
/** Reports straddle the blocks, so the blocks differ by only this fraction of the true variance. */
const BLOCK_VARIANCE = 0.75;
/** The number of blocks over which the noise is averaged. */
const NOISE_BLOCKS = 8;
/** Lets the estimate grow again after a time without any noise. */
const NOISE_FLOOR = 0.001;

interface Sender {
  readonly report: LoadReport;
  readonly at: MonotonicMs;
  /** The total load per second. */
  readonly rate: number;
}

interface Blocks {
  readonly map: ShardMap;
  samples: number;
  current: Float64Array;
  previous?: Float64Array;
}

export class LoadMeter {
  /** The smoothed share of each shard. The shares add up to 1 after the first sample. */
  readonly shares: Float64Array;
  /** The current load per second of all shards. */
  total = 0;
  /** The number of samples since the last restart. Seconds without load do not count. */
  samples = 0;
  /** The variance of the owners' shares within one second, summed over all owners. Undefined until it is known. */
  noise: number | undefined;
  /** The variance of the average, relative to the variance of one sample. */
  damping = 1;
  /** The smoothed square of each shard's share. */
  readonly #squares: Float64Array;
  /** The smoothed number of samples for which a report holds. */
  #samplesPerReport = 0;
  readonly #senders: Map<NodeId, Sender> = new Map();
  #entries = 0;
  /** The owners' shares in the current and the previous block, under `map`. */
  #blocks: Blocks | undefined;
  #noiseCount = 0;
  #resumeAt: MonotonicMs;
  #movedAt: MonotonicMs = Number.NEGATIVE_INFINITY;

  constructor(shardCount: number, now: MonotonicMs) {
    this.#resumeAt = now + WARM_UP_MS;
    this.#squares = new Float64Array(shardCount);
    this.shares = new Float64Array(shardCount);
  }

  onReport(node: NodeId, report: LoadReport, now: MonotonicMs): void {
    const before = this.#senders.get(node);
    const entries = this.#entries + report.shards.length - (before?.report.shards.length ?? 0);
    if (report.shardCount !== this.shares.length || entries > ENTRIES_MAX) return;
    this.#entries = entries;
    this.#senders.set(node, toSender(report, now));
  }

  /** Makes the next sample replace the average. */
  restart(): void {
    this.samples = 0;
  }

  /** Adds a sample. The first `memory` samples, or two reports, count equally. Older ones then fade exponentially. */
  sample(now: MonotonicMs, map: ShardMap, memory: number): void {
    const blocks = this.#blocks?.map === map ? this.#blocks : this.#onMap(map, now);
    const current = this.#currentSenders(now, map);
    const total = current.reduce((sum, { rate }) => sum + rate, 0);
    this.total = total;
    if (total === 0) this.#resumeAt = Math.max(this.#resumeAt, now + WARM_UP_MS);
    if (now < this.#resumeAt) return;
    const weight = 1 / Math.min(++this.samples, Math.max(memory, 2 * this.#samplesPerReport));
    const { shares } = this;
    const latest = new Float64Array(shares.length);
    this.#samplesPerReport *= 1 - weight;
    for (const { report, rate } of current) {
      this.#samplesPerReport += ((weight * rate) / total) * (report.spanMs / SAMPLE_MS);
      for (let i = 0; i < report.shards.length; i++) {
        const shard = report.shards[i] as number;
        const owner = map.ownerOf[shard] as number;
        const share = (1_000 * (report.loads[i] as number)) / report.spanMs / total;
        latest[shard] = (latest[shard] as number) + share;
        blocks.current[owner] = (blocks.current[owner] as number) + share / BLOCK_SAMPLES;
      }
    }
    for (let shard = 0; shard < shares.length; shard++) {
      const share = latest[shard] as number;
      shares[shard] = (shares[shard] as number) * (1 - weight) + share * weight;
      this.#squares[shard] = (this.#squares[shard] as number) * (1 - weight) + share * share * weight;
    }
    this.damping = this.damping * (1 - weight) ** 2 + weight ** 2;
    blocks.samples += 1;
    if (blocks.samples % BLOCK_SAMPLES !== 0) return;
    if (blocks.previous !== undefined) this.#compareBlocks(blocks.previous, blocks.current);
    blocks.previous = blocks.current;
    blocks.current = new Float64Array(map.owners.length);
  }

  /** Returns undefined until the average covers two reports, because their difference is what shows the variance. */
  measure(): Measurement | undefined {
    const reports = 1 / (this.damping * this.#samplesPerReport);
    if (this.samples === 0 || reports < 2) return undefined;
    const shares = this.shares.slice();
    const variances = this.#squares.map(
      (square, shard) => Math.max(0, square - (shares[shard] as number) ** 2) / (reports - 1),
    );
    return { shares, variances };
  }

  #onMap(map: ShardMap, now: MonotonicMs): Blocks {
    if (this.#blocks !== undefined) {
      this.#movedAt = now;
      this.#resumeAt = now + MOVED_MS;
      const remaining = new Set(map.owners.map(({ node }) => node));
      for (const { node } of this.#blocks.map.owners) if (!remaining.has(node)) this.#forget(node);
    }
    this.#blocks = { map, samples: 0, current: new Float64Array(map.owners.length) };
    return this.#blocks;
  }

  #forget(node: NodeId): void {
    this.#entries -= this.#senders.get(node)?.report.shards.length ?? 0;
    this.#senders.delete(node);
  }

  #compareBlocks(previous: Float64Array, current: Float64Array): void {
    const squares = current.reduce((sum, share, owner) => sum + (share - (previous[owner] as number)) ** 2, 0);
    const latest = ((squares / 2) * BLOCK_SAMPLES) / BLOCK_VARIANCE;
    // A change of the load looks like noise once, so no block counts for much more than the others, not even the first.
    const bound = (value: number, others: number): number => Math.min(value, 4 * others + NOISE_FLOOR);
    const { noise: before = latest } = this;
    const noise = this.#noiseCount === 1 ? bound(before, latest) : before;
    this.noise = noise + (bound(latest, noise) - noise) / Math.min(++this.#noiseCount, NOISE_BLOCKS);
  }

  /** Returns the senders whose next report is not overdue, and forgets those that have stopped reporting. */
  #currentSenders(now: MonotonicMs, map: ShardMap): Sender[] {
    const current: Sender[] = [];
    for (const [node, sender] of this.#senders) {
      const { spanMs } = sender.report;
      // A node that has lost its busy shards may send no further report. If they stayed in its last one, they would
      // count twice, and the nodes that get them next would seem to fall short, as if they were saturated.
      const isOutdated = now - sender.at > spanMs && sender.at - spanMs < this.#movedAt;
      if (now - sender.at <= HELD_SPANS * spanMs) current.push(isOutdated ? withOwnShards(sender, node, map) : sender);
      else if (now - sender.at > HELD_SPANS * LOAD_SPAN_MS_MAX) this.#forget(node);
    }
    return current;
  }
}

function toSender(report: LoadReport, at: MonotonicMs): Sender {
  return { report, at, rate: (1_000 * report.loads.reduce((sum, load) => sum + load, 0)) / report.spanMs };
}

function withOwnShards({ report, at }: Sender, node: NodeId, { owners, ownerOf }: ShardMap): Sender {
  const isOwn = (shard: number): boolean => owners[ownerOf[shard] as number]?.node === node;
  const loads = report.loads.map((load, i) => (isOwn(report.shards[i] as number) ? load : 0));
  return toSender({ ...report, loads }, at);
}
