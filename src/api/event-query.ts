/** Reads a node's event history and filters it for a caller. */
import type { Caller } from '../model/access.ts';
import type { History } from '../model/ports/history.ts';
import { type AccessControl, firstRefusal } from './access/access-control.ts';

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

/** Returns the matching events, oldest first. */
export async function queryEventHistory(
  history: History | undefined,
  { access, caller }: { readonly access: AccessControl; readonly caller: Caller },
  { from, kinds, limit }: EventQuery,
): Promise<ReportedEvent[]> {
  // As in the audit log, only administrators may see who made which request.
  const seesCallers = firstRefusal(access, caller, [{ kind: 'manage', right: 'admin' }]) === undefined;
  const records = (await history?.read()) ?? [];
  const matching = records.filter(
    ({ at, kind }) => at >= from && (kinds.length === 0 || kinds.includes(kind)) && (seesCallers || kind !== 'refusal'),
  );
  return matching
    .slice(-Math.min(limit === 0 ? LIMIT : limit, LIMIT_MAX))
    .map(({ at, kind, what = '', node = '', text, by = '', moved = 0 }) => ({
      atMs: at,
      kind,
      what,
      nodeId: node,
      text,
      moved,
      by: seesCallers ? by : '',
    }));
}
