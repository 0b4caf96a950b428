/** The history of events in a cluster, as observed by one node. */

export type HistoryKind = 'member' | 'leader' | 'map' | 'command' | 'refusal' | 'voters' | 'node' | 'warning';

/** A recorded event. The fields are described in `proto/funk/v1/operations.proto`. */
export interface HistoryRecord {
  /** The time of the event, in Unix milliseconds. */
  readonly at: number;
  readonly kind: HistoryKind;
  readonly what?: string;
  readonly node?: string;
  readonly text: string;
  readonly by?: string;
  readonly moved?: number;
}
