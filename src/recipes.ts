/**
 * Locks, leader election, schedules and other coordination recipes for a funknode cluster or any etcd v3 server. To use
 * them, write `import { coordination } from 'funknode/recipes'`.
 */
export { InvalidArgumentError } from './base/arguments.ts';
export { FunkError } from './base/errors.ts';
export { TimedOutError, UnreachableError } from './client/client-errors.ts';
export { OutcomeUnknownError } from './api/handle-errors.ts';
export { BusyError } from './api/kv/kv-errors.ts';
export type { KvBytes } from './api/kv/kv-arguments.ts';
export { type Coordination, coordination, type CoordinationOptions } from './recipes/coordination.ts';
export type { Counter } from './recipes/counter.ts';
export type { CronTimes } from './recipes/schedule/cron.ts';
export type { Leader, LeadOptions } from './recipes/locks/election.ts';
export type { EphemeralKey, EphemeralOptions } from './recipes/ephemeral-key.ts';
export {
  ClockSkewError,
  CoordinationClosedError,
  IdInUseError,
  LostError,
  ResultNotStoredError,
  StoreRefusedError,
  TransactionEndedError,
  WorkFailedError,
} from './recipes/errors.ts';
export type { KeyEntry, FollowOptions, KeyChange } from './recipes/follow.ts';
export type { Health, HealthOptions } from './recipes/health.ts';
export type { Hold, Term } from './recipes/hold.ts';
export type { Mirror } from './recipes/mirror.ts';
export type { RunCoordinator } from './recipes/schedule/node-cron.ts';
export type { ObservedChange, ObserveOptions } from './recipes/observer.ts';
export type { OnceJob, OnceOptions, OnceResult } from './recipes/locks/once.ts';
export type { FailedItem, Queue, QueueAddResult, QueueOptions, QueuePutOptions } from './recipes/queue/queue.ts';
export type { ItemAttempt } from './recipes/queue/queue-delivery.ts';
export type { QueueItem } from './recipes/queue/queue-item.ts';
export type { FailOptions } from './recipes/queue/queue-delivery.ts';
export type { QueueJob, QueueWorker, WorkOptions } from './recipes/queue/queue-worker.ts';
export type { QueueCounts } from './model/workloads/recipe-keys.ts';
export type { RetryOptions } from './recipes/retry-policy.ts';
export type { Schedule, ScheduleOptions } from './recipes/schedule/schedule.ts';
export type { Run, ScheduledJob } from './recipes/schedule/schedule-definition.ts';
export type { FailedRun } from './recipes/schedule/schedule-keys.ts';
export type { Service, Singleton, SingletonOptions } from './recipes/locks/singleton.ts';
export { NoClientEndpointError, type NodeWithClients, type StoreSource } from './recipes/store/source.ts';
export type { StoreAddress } from './recipes/store/store-address.ts';
export type { Transaction, TransactionOptions } from './recipes/transaction.ts';
export type { WaitOptions } from './recipes/context.ts';
export type { GeneratorStream } from './api/stream.ts';
