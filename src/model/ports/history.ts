/** Where a node notes what happens. */
import type { HistoryRecord } from '../history.ts';

export interface History {
  /** `ageMs` backdates the record of something that could not be explained when it happened. */
  note(record: Omit<HistoryRecord, 'at'>, ageMs?: number): void;
  /** All that is kept, the oldest first. */
  read(): Promise<readonly HistoryRecord[]>;
}
