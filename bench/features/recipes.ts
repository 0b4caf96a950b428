/** Workloads for the recipes, and for their counterparts on Redis. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue, Worker } from 'bullmq';
import { Cron } from 'croner';
import { RedlockMutex, RedlockSemaphore } from 'redis-semaphore';
import type { Queue as FunkQueue, Run } from '../../src/recipes.ts';
import { openRecipes, openRedis } from './clients.ts';
import {
  Arrivals,
  CLIENTS,
  type Context,
  fill,
  pick,
  repeat,
  SMALL,
  sampleHeap,
  startMeter,
  times,
  type Workload,
} from './trial.ts';

const IDLE_SCHEDULES = 500;
const YEARLY = '0 3 1 7 *';
/** The time that new schedules get to read their records, before they are due or count as idle. */
const SCHEDULE_START_MS = 500;

/** Acquires and releases one of `names` locks, or semaphores if there are several permits. */
export function lock(names: number, permits = 1): Workload {
  return repeat(async (context) => {
    const clients = await openRecipes(context);
    return async (caller) => {
      const [client, name] = [pick(clients, caller), `${caller % names}`];
      const hold = await (permits === 1 ? client.lock(name) : client.semaphore(name, permits));
      await hold.release();
    };
  });
}

export function redlock(names: number, permits = 1): Workload {
  return repeat((context) => {
    const servers = context.redlockPorts.map((port) => openRedis(context, port));
    const options = { acquireTimeout: 60_000 };
    return async (caller) => {
      const [clients, name] = [servers.map((server) => pick(server, caller)), `${caller % names}`];
      const hold =
        permits === 1
          ? new RedlockMutex(clients, name, options)
          : new RedlockSemaphore(clients, name, permits, options);
      await hold.acquire();
      await hold.release();
    };
  });
}

export const counter: Workload = repeat(async (context) => {
  const clients = await openRecipes(context);
  return (caller) => pick(clients, caller).counter('counter').add();
});

export const redisCounter: Workload = repeat((context) => {
  const clients = openRedis(context);
  return (caller) => pick(clients, caller).incr('counter');
});

/** Every call has a new name, so it runs its job. */
export const once: Workload = repeat(async (context) => {
  const clients = await openRecipes(context);
  let next = 0;
  return (caller) => pick(clients, caller).once(`${next++}`, () => 'done');
});

/** The usual equivalent of `once` on Redis: claim the name, run the job, and store its result. */
export const redisOnce: Workload = repeat((context) => {
  const clients = openRedis(context);
  let next = 0;
  return async (caller) => {
    const name = `${next++}`;
    if (await pick(clients, caller).set(name, '', 'PX', 10_000, 'NX')) await pick(clients, caller).set(name, 'done');
  };
});

interface QueueClient {
  put(value: string): Promise<unknown>;
  /** Starts consumers, and returns a function that stops them once their items are acknowledged. */
  consume(concurrency: number, job: () => Promise<void>): () => Promise<unknown>;
}

export type OpenQueue = (context: Context) => Promise<QueueClient[]>;

function funkQueue(consume: (queue: FunkQueue) => QueueClient['consume']): OpenQueue {
  return async (context) =>
    (await openRecipes(context))
      .map((client) => client.queue('jobs'))
      .map((queue) => ({ put: (value) => queue.put(value), consume: consume(queue) }));
}

export const work: OpenQueue = funkQueue((queue) => (concurrency, job) => {
  const worker = queue.work(job, { concurrency });
  return () => worker.close();
});

export const take: OpenQueue = funkQueue((queue) => (concurrency, job) => {
  const stop = new AbortController();
  const consumers = times(concurrency, async () => {
    try {
      for (;;) {
        const item = await queue.take({ signal: stop.signal });
        await job();
        await item.done();
      }
    } catch (error) {
      if (error !== stop.signal.reason) throw error;
    }
  });
  return () => {
    stop.abort();
    return Promise.all(consumers);
  };
});

export const bullmq: OpenQueue = async (context) =>
  openRedis(context).map((connection) => {
    const queue = new Queue('jobs', { connection });
    context.defer(() => queue.close());
    return {
      put: (value) => queue.add('job', value, { removeOnComplete: true }),
      consume: (concurrency, job) => {
        const worker = new Worker('jobs', job, { connection, concurrency });
        return () => worker.close();
      },
    };
  });

export function enqueue(open: OpenQueue, value: string = SMALL): Workload {
  return repeat(async (context) => {
    const queues = await open(context);
    return (caller) => pick(queues, caller).put(value);
  });
}

/** A call puts an item, and waits until an idle consumer has it. */
export function deliver(open: OpenQueue, value: string = SMALL): Workload {
  return repeat(async (context) => {
    const queues = await open(context);
    const items = new Arrivals();
    context.defer(pick(queues, 1).consume(context.callers, async () => items.add()));
    return (caller) => Promise.all([items.expect(), pick(queues, caller).put(value)]);
  });
}

export interface Backlog {
  readonly waiting: number;
  readonly taken: number;
  readonly jobMs: number;
}

/** Refills a queue, and measures the time from starting the consumers until `taken` jobs have run. */
export function drain(open: OpenQueue, { waiting, taken, jobMs }: Backlog): Workload {
  return async (context) => {
    const queues = await open(context);
    let missing = waiting;
    return async () => {
      await fill(missing, (at) => pick(queues, at).put(SMALL));
      missing = 0;
      const jobs = new Arrivals();
      const job = async (): Promise<void> => {
        if (jobMs > 0) await sleep(jobMs);
        missing += 1;
        jobs.add();
      };
      const stop = startMeter();
      const closers = queues
        .slice(0, context.callers)
        .map((queue, at) => queue.consume(Math.ceil((context.callers - at) / CLIENTS), job));
      await jobs.expect(taken);
      const sample = stop(taken);
      await Promise.all(closers.map((close) => close()));
      return sample;
    };
  };
}

/** Makes one schedule per caller due at the same time, and measures from then until all of their jobs have started. */
export const dueSchedules: Workload = async (context) => {
  const client = pick(await openRecipes(context), 0);
  return async () => {
    const from = Date.now();
    const nextRun = (after: Date): Date =>
      new Date(from + (Math.floor((+after - from) / SCHEDULE_START_MS) + 1) * SCHEDULE_START_MS);
    const runs = new Arrivals();
    let lateMs = 1;
    const job = ({ at }: Run): void => {
      lateMs = Math.max(lateMs, Date.now() - +at);
      runs.add();
    };
    const schedules = times(context.callers, (at) => client.schedule(`${from}-${at}`, { nextRun }, job));
    await runs.expect(context.callers);
    await Promise.all(schedules.map((schedule) => schedule.close()));
    return { value: (context.callers * 1_000) / lateMs };
  };
};

export const idleSchedules: Workload = async (context) => {
  const client = pick(await openRecipes(context), 0);
  let next = 0;
  return () =>
    sampleHeap(IDLE_SCHEDULES, async () => {
      times(IDLE_SCHEDULES, () => client.schedule(`${next++}`, YEARLY, () => undefined));
      await sleep(SCHEDULE_START_MS);
    });
};

export const idleCronerJobs: Workload =
  async ({ defer }) =>
  () =>
    sampleHeap(IDLE_SCHEDULES, () => {
      for (const job of times(IDLE_SCHEDULES, () => new Cron(YEARLY, () => undefined))) defer(() => job.stop());
    });
