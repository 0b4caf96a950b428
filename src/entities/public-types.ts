/** The options and results of the methods of `Entities`. */

export interface CallOptions {
  /** The timeout for each call, including its retries, in milliseconds. Default: 10,000. */
  readonly timeoutMs?: number;
  /** Aborts calls, which then reject with the signal's reason. A method that has started still runs to its end. */
  readonly signal?: AbortSignal;
}

/** An entity as it is saved. */
export interface EntityInfo {
  readonly className: string;
  readonly key: string;
  /** The ID of the node that owns the entity's shard. */
  readonly owner: string;
  readonly stateBytes: number;
  /** When the alarm is due, if one is set. */
  readonly alarm: Date | undefined;
  /** How often that alarm has failed. */
  readonly alarmFailures: number;
  /** The reason for its last failure. */
  readonly alarmError: string | undefined;
}

export interface EntityDetails extends EntityInfo {
  readonly state: unknown;
}

export interface EntityListOptions {
  /** Lists only the keys after this one. Pass the last key of a page to get the next page. Default: none. */
  readonly after?: string;
  /** The maximum number of entities. Default: all. */
  readonly limit?: number;
}
