/**
 * The leader's estimate of each shard's share of the load, and of how much of that estimate is noise (ownership.md
 * PL-10). It lives only in the leader's memory.
 *
 * Reports arrive at unrelated times, so each one is treated as a rate that holds until the sender's next report, and
 * the sum of these rates is sampled once a second. Samples are averaged as shares of their total, so that one absurd
 * report cannot outweigh more than a few seconds.
 */
import type { MonotonicMs } from '../../base/machine.ts';
import type { NodeId } from '../../model/ids.ts';
import { LOAD_SPAN_MS_MAX, type LoadReport } from '../../model/shard-load.ts';

export const SAMPLE_MS = 1_000;
/** The maximum number of entries in the latest reports of all senders. Further reports are dropped. */
const ENTRIES_MAX = 1_000_000;

interface Sender {
  readonly report: LoadReport;
  readonly at: MonotonicMs;
  /** The total load per second. */
  readonly rate: number;
  /** The variance of one second's load, estimated from the difference to the previous report. */
  readonly variance: number;
}

export class LoadMeter {
  /** The smoothed share of each shard. The shares add up to 1 after the first sample. */
  readonly shares: Float64Array;
  /** The current load per second of all shards. */
  total = 0;
  /** The number of samples since the last restart. Seconds without load do not count. */
  samples = 0;
  /** The number of samples, regardless of restarts. */
  allSamples = 0;
  /** The variance of one sample's total, relative to its square. */
  noise = 0;
  /** The variance of the average, relative to the variance of one sample. */
  damping = 1;
  readonly #senders: Map<NodeId, Sender> = new Map();
  #entries = 0;

  constructor(shardCount: number) {
    this.shares = new Float64Array(shardCount);
  }

  onReport(node: NodeId, report: LoadReport, now: MonotonicMs): void {
    const before = this.#senders.get(node);
    const entries = this.#entries + report.shards.length - (before?.report.shards.length ?? 0);
    if (report.shardCount !== this.shares.length || entries > ENTRIES_MAX) return;
    const seconds = report.spanMs / 1_000;
    const rate = report.loads.reduce((sum, load) => sum + load, 0) / seconds;
    const variance = (seconds * (rate - (before?.rate ?? rate)) ** 2) / 2;
    this.#entries = entries;
    this.#senders.set(node, { report, at: now, rate, variance });
  }

  /** Makes the next sample replace the average. */
  restart(): void {
    this.samples = 0;
  }

  /** Adds a sample. The first `memory` samples count equally, and older ones then fade exponentially. */
  sample(now: MonotonicMs, memory: number): void {
    const current = this.#currentSenders(now);
    const total = current.reduce((sum, { rate }) => sum + rate, 0);
    this.total = total;
    if (total === 0) return;
    const weight = 1 / Math.min(++this.samples, memory);
    const { shares } = this;
    for (let shard = 0; shard < shares.length; shard++) shares[shard] = (shares[shard] as number) * (1 - weight);
    for (const { report } of current) {
      const scale = (weight * 1_000) / report.spanMs / total;
      for (let i = 0; i < report.shards.length; i++) {
        const shard = report.shards[i] as number;
        shares[shard] = (shares[shard] as number) + (report.loads[i] as number) * scale;
      }
    }
    this.damping = this.damping * (1 - weight) ** 2 + weight ** 2;
    const noise = current.reduce((sum, { variance }) => sum + variance, 0) / total ** 2;
    // A change of the load looks like noise for one report, so a single sample can raise the estimate only so far.
    const isLearning = ++this.allSamples <= memory / 2 || this.noise === 0;
    const bounded = Math.min(noise, isLearning ? 1 : 3 * this.noise);
    this.noise += (bounded - this.noise) / Math.min(this.allSamples, memory);
  }

  /** Returns the senders whose next report is not overdue, and forgets those that have stopped reporting. */
  #currentSenders(now: MonotonicMs): Sender[] {
    const current: Sender[] = [];
    for (const [node, sender] of this.#senders) {
      if (now - sender.at <= 2 * sender.report.spanMs) current.push(sender);
      else if (now - sender.at > 2 * LOAD_SPAN_MS_MAX) {
        this.#entries -= sender.report.shards.length;
        this.#senders.delete(node);
      }
    }
    return current;
  }
}
