/** Records the events that a node observes. */
import type { HistoryRecord } from '../node/history.ts';

export interface History {
  /** Records an event. `ageMs` backdates the record, for an event whose cause was not known when it happened. */
  note(record: Omit<HistoryRecord, 'at'>, ageMs?: number): void;
  /** Returns all retained records, oldest first. Callers can share the array, and it never changes. */
  read(): Promise<readonly HistoryRecord[]>;
}
