/** The requests with which operators inspect and repair entities, and their results. */

/** The default and maximum length of one page of a list. */
export const ENTITY_LIST_MAX = 1_000;

export type EntityRequest =
  | { readonly kind: 'list'; readonly className: string; readonly after: string; readonly limit: number }
  | { readonly kind: 'show' | 'delete'; readonly className: string; readonly key: string }
  | { readonly kind: 'failingAlarms'; readonly after?: string; readonly limit: number };

/** An entity as it is saved. */
export interface EntityRecord {
  readonly className: string;
  readonly key: string;
  /** The ID of the node that owns the entity's shard. */
  readonly owner: string;
  readonly stateBytes: number;
  /** The encoded state. It is empty in lists. */
  readonly stateJson: string;
  /** When the alarm is due, in Unix milliseconds, or 0 if none is set. */
  readonly alarmAtMs: number;
  readonly alarmFailures: number;
  readonly alarmError: string;
}

export interface EntityPage {
  readonly records: readonly EntityRecord[];
  /** If a list has reached its limit, the `after` that continues it. */
  readonly next?: string | undefined;
}

export type EntityOutcome = EntityPage | { readonly problem: string; readonly code?: string };
