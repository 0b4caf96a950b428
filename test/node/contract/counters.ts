/** A plain application that keeps a counter for each shard in memory, and knows only what its hooks tell it. */
import type { ShardHooks } from '../../../src/index.ts';

export interface Job {
  readonly shard: number;
  readonly shardCount: number;
  readonly epoch: number;
  readonly isNext: boolean;
}

export interface CountersOptions {
  /** Stands in for the time that a hook takes. It may reject. */
  readonly work: (hook: 'acquire' | 'release') => Promise<void>;
  /** Default: true. */
  readonly preparesForResize?: boolean | undefined;
  readonly onProblem: (problem: string) => void;
}

export function nameOf({ shard, shardCount }: Pick<Job, 'shard' | 'shardCount'>): string {
  return `${shard} of ${shardCount}`;
}

export class Counters {
  readonly values: Map<string, number> = new Map();
  /** The shards that the application is working on. */
  readonly jobs: Map<string, Job> = new Map();
  readonly hooks: ShardHooks;

  constructor({ work, preparesForResize = true, onProblem }: CountersOptions) {
    const start = (job: Job): void => {
      if (this.jobs.has(nameOf(job))) onProblem(`work on shard ${nameOf(job)} was started twice`);
      if (job.isNext && !preparesForResize) onProblem(`shard ${nameOf(job)} belongs to the new set`);
      this.jobs.set(nameOf(job), job);
    };
    this.hooks = {
      preparesForResize,
      onAcquire: async ({ shards, epoch, isNext }) => {
        await work('acquire');
        for (const { state, ...one } of shards) {
          this.values.set(nameOf(one), Number(Buffer.from(state ?? []).toString()));
          start({ ...one, epoch, isNext });
        }
      },
      onRelease: async (_numbers, _deadlineMs, { shards, handOver }) => {
        for (const one of shards) this.jobs.delete(nameOf(one));
        await work('release');
        for (const one of shards) {
          const value = this.values.get(nameOf(one));
          if (value !== undefined) handOver(one.shard, Buffer.from(String(value)));
          this.values.delete(nameOf(one));
        }
      },
      onLost: ({ shards }) => {
        for (const one of shards) this.jobs.delete(nameOf(one));
      },
      onResume: ({ shards, isNext }) => {
        for (const one of shards) start({ ...one, isNext });
      },
    };
  }

  /** Returns the shard's next value, which is NaN if the shard was never loaded. */
  increment(shard: Pick<Job, 'shard' | 'shardCount'>): number {
    const value = (this.values.get(nameOf(shard)) ?? Number.NaN) + 1;
    this.values.set(nameOf(shard), value);
    return value;
  }
}
