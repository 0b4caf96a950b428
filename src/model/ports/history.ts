/** Records the events that a node observes. */
import type { HistoryRecord } from '../history.ts';

export interface History {
  /** `ageMs` backdates the record of something that could not be explained when it happened. */
  note(record: Omit<HistoryRecord, 'at'>, ageMs?: number): void;
  /** Returns all retained records, oldest first. */
  read(): Promise<readonly HistoryRecord[]>;
}
