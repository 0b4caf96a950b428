/** Provides all recipes over one connection and one lease. */
import {
  callback,
  checkCall,
  type Check,
  either,
  InvalidArgumentError,
  isObject,
  isText,
  kind,
  optional,
  signal,
  textOrBytes,
  wholeNumber,
  booleanValue,
  textUpTo,
} from '../base/arguments.ts';
import { optionsWithCredentials } from '../client/client-arguments.ts';
import type { ClusterCredentials } from '../client/client-options.ts';
import { checkArguments } from '../api/checked-methods.ts';
import type { KvBytes } from '../api/kv/kv-arguments.ts';
import { findHost } from '../api/node-host.ts';
import { optionFields } from '../io/option-fields.ts';
import { SystemClock } from '../io/system-clock.ts';
import { barrier } from './locks/barrier.ts';
import { Context, type SimulatedRecipes, type WaitOptions } from './context.ts';
import { Counter } from './counter.ts';
import type { CronTimes } from './schedule/cron.ts';
import { type Leader, lead, leaders, type LeadOptions } from './locks/election.ts';
import { EphemeralKey, type EphemeralOptions } from './ephemeral-key.ts';
import { type KeyEntry, FOLLOW_OPTIONS, type FollowOptions } from './follow.ts';
import { type Health, health, type HealthOptions } from './health.ts';
import { Hold } from './hold.ts';
import { lock, readLock, semaphore, writeLock } from './locks/locks.ts';
import { Mirror } from './mirror.ts';
import { nodeCron, type RunCoordinator } from './schedule/node-cron.ts';
import { OBSERVE_OPTIONS, observe, type ObservedChange, type ObserveOptions } from './observer.ts';
import { ONCE_OPTIONS, once, type OnceJob, type OnceOptions, type OnceResult } from './locks/once.ts';
import { Queue, type QueueOptions } from './queue/queue.ts';
import { RETRY_CHECKS } from './retry-policy.ts';
import type { ScheduledJob } from './schedule/schedule-definition.ts';
import { Schedule, type ScheduleOptions } from './schedule/schedule.ts';
import { ScheduleKeys } from './schedule/schedule-keys.ts';
import { announce, track } from './services.ts';
import { type Service, Singleton, type SingletonOptions } from './locks/singleton.ts';
import { stopWithNode } from './stop-with-node.ts';
import { localProcessesFor, openStore, SOURCE, type StoreSource } from './store/source.ts';
import { type Transaction, transaction, type TransactionOptions } from './transaction.ts';
import { WAIT_CHECKS, WAIT_OPTIONS } from './waiting.ts';
import { KV_REQUEST_BYTES_MAX } from '../model/kv/kv.ts';
import { type GeneratorStream, generatorStream } from '../api/stream.ts';

export interface CoordinationOptions {
  /** The prefix for all keys in the store. Processes that use the same namespace coordinate with each other. */
  readonly namespace: string;
  /**
   * The lease TTL in milliseconds, from 1 second to 24 hours. It determines how long other processes wait for this
   * process's locks after it dies. It is rounded up to whole seconds, and the store may increase it. Default: 10,000.
   */
  readonly ttlMs?: number;
  /**
   * The credentials for a remote secured cluster, as returned by `readCredential` from `funknode/client`. Default:
   * those of the secret in `FUNKNODE_SECRET` or `FUNKNODE_SECRET_FILE`, if there is one.
   */
  readonly credentials?: ClusterCredentials;
  /**
   * How long `node.stop()` waits for running jobs, scheduled runs and singletons before it aborts them, in
   * milliseconds. It applies only if the source is a `FunkNode`. Default: 10,000, or 3,000 in a test cluster.
   */
  readonly stopTimeoutMs?: number;
}

const TTL_MS = 10_000;
const TTL_MS_MIN = 1_000;
const TTL_MS_MAX = 86_400_000;
/** A name is part of each of its recipe's keys, and of its metrics and errors. */
const NAME_BYTES_MAX = 4_096;
/** An expression that lists every value of every field is half as long. */
const CRON_BYTES_MAX = 1_024;

const recipeName: Check = textUpTo(NAME_BYTES_MAX);
const keyText: Check = textUpTo(KV_REQUEST_BYTES_MAX);
const onError: Check = optional(optionFields({ onError: optional(callback) }));
const times: Check = either(
  'a cron expression or an object with nextRun()',
  [isText, textUpTo(CRON_BYTES_MAX)],
  [(value) => isObject(value) && typeof value['nextRun'] === 'function', () => undefined],
);

const EPHEMERAL_OPTIONS: Check = optional(
  optionFields({ ...WAIT_CHECKS, onLost: optional(callback), onRestored: optional(callback) }),
);
const aHold: Check = kind('a lock, permit or leadership', (value) => value instanceof Hold);

/**
 * Coordination recipes for a funknode cluster or any etcd v3 server. The connection is opened on the first call. Calls
 * that wait can reject with their signal's abort reason, or with a `TimedOutError`, an `UnreachableError` or a
 * `StoreRefusedError`.
 */
export class Coordination implements AsyncDisposable {
  static {
    checkArguments(Coordination, {
      rejecting: {
        lock: { name: recipeName, options: WAIT_OPTIONS },
        semaphore: { name: recipeName, permits: wholeNumber(1, 10_000), options: WAIT_OPTIONS },
        readLock: { name: recipeName, options: WAIT_OPTIONS },
        writeLock: { name: recipeName, options: WAIT_OPTIONS },
        lead: { name: recipeName, options: optional(optionFields({ ...WAIT_CHECKS, value: optional(textOrBytes) })) },
        once: { name: recipeName, job: callback, options: ONCE_OPTIONS },
        // Earlier versions accepted names of any length.
        deleteSchedule: { name: keyText },
        ephemeral: { key: keyText, value: textOrBytes, options: EPHEMERAL_OPTIONS },
        announce: { service: recipeName, value: textOrBytes, options: EPHEMERAL_OPTIONS },
        sync: { prefix: keyText, options: FOLLOW_OPTIONS },
        transaction: {
          run: callback,
          options: optional(
            optionFields({ signal: optional(signal), holding: optional(aHold), readOwnWrites: optional(booleanValue) }),
          ),
        },
        barrier: { name: recipeName, count: wholeNumber(1, 10_000), options: WAIT_OPTIONS },
      },
      throwing: {
        leaders: { name: recipeName, options: FOLLOW_OPTIONS },
        singleton: { name: recipeName, service: callback, options: onError },
        schedule: {
          name: recipeName,
          times,
          job: callback,
          options: optional(
            optionFields({ ...RETRY_CHECKS, catchUp: optional(booleanValue), timezone: optional(recipeName) }),
          ),
        },
        track: { service: recipeName, options: FOLLOW_OPTIONS },
        health: {
          options: optional(optionFields({ signal: optional(signal), everyMs: optional(wholeNumber(10, TTL_MS_MAX)) })),
        },
        observe: { prefix: keyText, options: OBSERVE_OPTIONS },
        counter: { name: recipeName },
        queue: { name: recipeName, options: optional(optionFields(RETRY_CHECKS)) },
      },
    });
  }

  readonly #context: Context;

  /** To create an instance, use {@link coordination}. */
  constructor(context: Context) {
    this.#context = context;
  }

  /** Acquires an exclusive lock, which also excludes `readLock` and `writeLock`. Resolves once it has been acquired. */
  lock(name: string, options?: WaitOptions): Promise<Hold> {
    return this.#context.guardWait(lock(this.#context, name, options), options);
  }

  /** Acquires one of a semaphore's `permits`. Resolves as soon as a permit is available. */
  semaphore(name: string, permits: number, options?: WaitOptions): Promise<Hold> {
    return this.#context.guardWait(semaphore(this.#context, name, permits, options), options);
  }

  /** Acquires a shared lock for reading. Resolves when no writer holds the lock or is queued ahead of this call. */
  readLock(name: string, options?: WaitOptions): Promise<Hold> {
    return this.#context.guardWait(readLock(this.#context, name, options), options);
  }

  /** Acquires an exclusive lock for writing. Resolves when no other reader or writer holds the lock. */
  writeLock(name: string, options?: WaitOptions): Promise<Hold> {
    return this.#context.guardWait(writeLock(this.#context, name, options), options);
  }

  /** Campaigns in an election. Resolves when this process is the leader. */
  lead(name: string, options?: LeadOptions): Promise<Hold> {
    // The stop ends a leadership, and the usual loop then campaigns again while the node is still stopping.
    return this.#context.guardWait(lead(this.#context, name, options), options, this.#context.closing);
  }

  /** Yields the current leader, and then each new one. Yields undefined while there is no leader. */
  leaders(name: string, options?: FollowOptions): GeneratorStream<Leader | undefined> {
    return generatorStream((given) => leaders(this.#context, name, given), options);
  }

  /** Runs the service in one of the processes that call this method, until `stop` is called. */
  singleton(name: string, service: Service, options?: SingletonOptions): Singleton {
    return new Singleton(this.#context, name, service, options);
  }

  /**
   * Runs a named job once across all processes. Resolves when the job has completed, whether in this process or another
   * one, and even if it completed earlier, unless that result has expired. If the job returns something that cannot be
   * stored, it still counts as completed, and every call rejects with a `ResultNotStoredError`.
   */
  once<Result = string | void>(name: string, job: OnceJob<Result>, options?: OnceOptions): Promise<OnceResult<Result>> {
    return this.#context.guardWait(once(this.#context, name, job, options), options);
  }

  /**
   * Runs the job at each of the given times, in one of the processes that call this method. Cron expressions use UTC
   * unless `timezone` is given.
   */
  schedule(name: string, times: string | CronTimes, job: ScheduledJob, options?: ScheduleOptions): Schedule {
    return new Schedule(...this.#context.prepareSchedule({ name, times, job }, options?.timezone), options);
  }

  /**
   * Deletes the records and failed runs of a schedule or node-cron task that has been removed or renamed, which also
   * ends its metrics and alerts. It does nothing if there are none. A run in progress continues, and a process that
   * still has the schedule creates it again with its next run.
   */
  deleteSchedule(name: string): Promise<void> {
    return this.#context.guardCall(new ScheduleKeys(this.#context, name).delete());
  }

  /** Returns a coordinator to pass to node-cron's `setRunCoordinator`. */
  nodeCron(): RunCoordinator {
    return nodeCron(this.#context);
  }

  /** Creates a key that exists for as long as this process is alive. Resolves when the key has been created. */
  ephemeral(key: string, value: KvBytes, options?: EphemeralOptions): Promise<EphemeralKey> {
    return this.#context.guardCall(EphemeralKey.make(this.#context, this.#context.key(key), value, options), options);
  }

  /** Registers an instance of a service for as long as this process is alive. */
  announce(service: string, value: KvBytes, options?: EphemeralOptions): Promise<EphemeralKey> {
    return this.#context.guardCall(announce(this.#context, service, value, options), options);
  }

  /** Yields all instances of a service, oldest first, and yields them again after each change. */
  track(service: string, options?: FollowOptions): GeneratorStream<readonly KeyEntry[]> {
    return generatorStream((given) => track(this.#context, service, given), options);
  }

  /** Reports whether the store is responding. Yields the current state, and then each change. */
  health(options?: HealthOptions): GeneratorStream<Health> {
    return generatorStream((given) => health(this.#context, given), options);
  }

  /** Yields all keys that start with `prefix`, and then every change to them. `from` resumes an earlier observer. */
  observe(prefix: string, options?: ObserveOptions): GeneratorStream<ObservedChange> {
    return generatorStream((given) => observe(this.#context, this.#area(prefix), given), options);
  }

  /** Resolves with a local copy of all keys that start with `prefix`. The copy is kept up to date. */
  sync(prefix: string, options?: FollowOptions): Promise<Mirror> {
    return this.#context.guardCall(Mirror.open(this.#context, this.#area(prefix), options), options);
  }

  /**
   * Runs the function as a transaction, retrying it if another writer changes a key that it has read. Resolves with the
   * function's result.
   */
  transaction<T>(run: (tx: Transaction) => Promise<T> | T, options?: TransactionOptions): Promise<T> {
    return this.#context.guardCall(transaction(this.#context, run, options), options);
  }

  counter(name: string): Counter {
    return new Counter(this.#context, name);
  }

  queue(name: string, options?: QueueOptions): Queue {
    return new Queue(this.#context, name, options);
  }

  /** Resolves when `count` processes have reached the barrier. */
  barrier(name: string, count: number, options?: WaitOptions): Promise<void> {
    return this.#context.guardWait(barrier(this.#context, name, count, options), options);
  }

  /**
   * Releases everything that this coordination holds, and disconnects. Any active iterators over changes complete. If
   * queue items are being worked on, it first aborts their signals and waits up to 10 seconds for them.
   *
   * A coordination that was created on a `FunkNode` also closes when `node.stop()` is called, after its running work.
   */
  close(): Promise<void> {
    return this.#context.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  #area(prefix: string): { readonly prefix: string; readonly base: string } {
    return { prefix: this.#context.key(prefix), base: this.#context.key('') };
  }
}

/**
 * Creates a {@link Coordination} on the given store.
 *
 * ```ts
 * const shared = coordination(['10.0.0.1:2379', '10.0.0.2:2379'], { namespace: 'shop' });
 * await using lock = await shared.lock('invoice-17');
 * ```
 * @throws {InvalidArgumentError} if the namespace or an address is not valid. The call does not contact the store.
 */
export function coordination(source: StoreSource, options: CoordinationOptions): Coordination {
  const ttl = optional(wholeNumber(TTL_MS_MIN, TTL_MS_MAX));
  const stopTimeoutMs = optional(wholeNumber(0, TTL_MS_MAX));
  const fields = optionsWithCredentials({ namespace: recipeName, ttlMs: ttl, stopTimeoutMs });
  checkCall({ source: SOURCE, options: fields }, source, options);
  const { namespace, ttlMs = TTL_MS } = options;
  if (namespace === '') throw new InvalidArgumentError('options.namespace must not be empty');
  const store = openStore(source, options.credentials);
  const settings = { namespace, ttlSeconds: Math.ceil(ttlMs / 1_000) };
  const context =
    findHost<SimulatedRecipes>(source)?.simulation?.openRecipeContext(settings) ??
    new Context({
      store,
      clocks: new SystemClock(),
      processes: localProcessesFor(source),
      ...settings,
    });
  stopWithNode(source, context, options.stopTimeoutMs ?? context.stopTimeoutMs);
  return new Coordination(context);
}
