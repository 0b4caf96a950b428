import type { CumulativeBuckets } from '../../base/histogram.ts';

/** The counters of `funknode/entities` in one process. All but `live` count from the start of the process. */
export interface EntityCounts {
  /** The entities that are in memory. */
  live: number;
  /** The calls from this process that succeeded, and those that failed for any reason. */
  calls: number;
  failedCalls: number;
  /** The attempts that were repeated because an entity was moving or unreachable. */
  retries: number;
  /** The retries that received the saved result of an earlier attempt. */
  duplicates: number;
  /** How often an entity was loaded. */
  activations: number;
  /** The idle entities that were discarded because of `idleMs` or `entitiesMax`, or because they moved. */
  evictions: number;
  saves: number;
  /** The loads and saves that were rejected because the entity had moved. */
  fenced: number;
  /** The loads and saves that failed for other reasons. */
  storeErrors: number;
  /** The alarms that ran successfully. */
  alarms: number;
}

/** The figures for one class on its owner. Times are in seconds. */
export interface EntityClassStats {
  readonly name: string;
  /** The number of calls that wait for the busiest entity. */
  readonly mailboxDepth: number;
  readonly callDurations: CumulativeBuckets;
  readonly alarmLateness: CumulativeBuckets;
}

export function noEntityCounts(): EntityCounts {
  return {
    live: 0,
    calls: 0,
    failedCalls: 0,
    retries: 0,
    duplicates: 0,
    activations: 0,
    evictions: 0,
    saves: 0,
    fenced: 0,
    storeErrors: 0,
    alarms: 0,
  };
}
