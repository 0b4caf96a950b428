/** Reads a node's event history and filters it for a caller. */
import { whenBudgetAllows } from '../io/pacing/job-queues.ts';
import type { Caller } from '../model/security/access.ts';
import type { HistoryRecord } from '../model/node/history.ts';
import type { History } from '../model/ports/history.ts';
import { type AccessControl, decide, firstRefusal } from './access/access-control.ts';
import { toAccessError } from './access/access-errors.ts';

const LIMIT = 1_000;
/** The upper bound for the limit. More events would not fit in one gRPC message. */
const LIMIT_MAX = 10_000;

/** Corresponds to `funk.v1.ClusterEvent`. */
export interface ReportedEvent {
  /** The time of the event, in Unix milliseconds. */
  readonly atMs: number;
  readonly kind: string;
  readonly what: string;
  readonly nodeId: string;
  readonly text: string;
  readonly by: string;
  readonly moved: number;
}

export interface EventQuery {
  /** The earliest time to include, in Unix milliseconds. */
  readonly from: number;
  /** The kinds of events to include. An empty list selects all kinds. */
  readonly kinds: readonly string[];
  /** The maximum number of events to return, starting from the newest. 0 selects the default of 1,000. */
  readonly limit: number;
}

const withCallers: WeakMap<readonly HistoryRecord[], readonly ReportedEvent[]> = new WeakMap();
const withoutCallers: WeakMap<readonly HistoryRecord[], readonly ReportedEvent[]> = new WeakMap();

interface EventReader {
  readonly access: AccessControl;
  readonly caller: Caller;
}

/** Returns the matching events, oldest first. `more` is true if the limit has omitted older ones. */
export async function queryEventHistory(
  history: History | undefined,
  reader: EventReader,
  { from, kinds, limit }: EventQuery,
): Promise<{ readonly events: ReportedEvent[]; readonly more: boolean }> {
  const matching = (await readEventHistory(history, reader)).filter(
    ({ atMs, kind }) => atMs >= from && (kinds.length === 0 || kinds.includes(kind)),
  );
  const events = matching.slice(-Math.min(limit === 0 ? LIMIT : limit, LIMIT_MAX));
  return { events, more: events.length < matching.length };
}

/** Returns all events, oldest first. Rejects with an error from `access-errors.ts` if protected mode refuses the caller. */
export async function readEventHistory(
  history: History | undefined,
  { access, caller }: EventReader,
): Promise<readonly ReportedEvent[]> {
  // The history names the operators' commands and the application's events, so it is not part of the public status.
  const refusal = access.isRestricted(caller) ? await decide(access, caller, [{ kind: 'known' }]) : undefined;
  if (refusal !== undefined) {
    access.record(caller, 'funk.v1.Operations/ReadEvents', refusal);
    throw toAccessError(refusal);
  }
  const records = (await history?.read()) ?? [];
  await whenBudgetAllows();
  // As in the audit log, only administrators may see who made which request.
  const seesCallers = firstRefusal(access, caller, [{ kind: 'manage', permission: 'admin' }]) === undefined;
  return reportedEvents(records, seesCallers);
}

/** Callers share the events, because thousands of responses can be waiting to be sent. */
function reportedEvents(records: readonly HistoryRecord[], seesCallers: boolean): readonly ReportedEvent[] {
  const known = seesCallers ? withCallers : withoutCallers;
  const events =
    known.get(records) ??
    records
      .filter(({ kind }) => seesCallers || kind !== 'refusal')
      .map(({ at, kind, what = '', node = '', text, by = '', moved = 0 }) => ({
        atMs: at,
        kind,
        what,
        nodeId: node,
        text,
        moved,
        by: seesCallers ? by : '',
      }));
  known.set(records, events);
  return events;
}
