/** What a caller is told of the history of a node. */
import type { Caller } from '../model/access.ts';
import type { History } from '../model/ports/history.ts';
import { type AccessControl, refusalOf } from './access/access-control.ts';

const LIMIT = 1_000;
/** More would not fit into one message of gRPC. */
const LIMIT_MAX = 10_000;

/** As `funk.v1.ClusterEvent`. */
export interface ToldEvent {
  /** Milliseconds since 1970. */
  readonly atMs: number;
  readonly kind: string;
  readonly what: string;
  readonly nodeId: string;
  readonly text: string;
  readonly by: string;
  readonly moved: number;
}

export interface EventQuery {
  /** Milliseconds since 1970. */
  readonly from: number;
  /** Empty for all. */
  readonly kinds: readonly string[];
  /** Of the newest; 0 for 1,000. */
  readonly limit: number;
}

/** The oldest first. */
export async function toldEvents(
  history: History | undefined,
  { access, caller }: { readonly access: AccessControl; readonly caller: Caller },
  { from, kinds, limit }: EventQuery,
): Promise<ToldEvent[]> {
  // As in the audit log: who asks what is for those who give the rights.
  const seesCallers = refusalOf(access, caller, [{ kind: 'manage', right: 'admin' }]) === undefined;
  const records = (await history?.read()) ?? [];
  const asked = records.filter(
    ({ at, kind }) => at >= from && (kinds.length === 0 || kinds.includes(kind)) && (seesCallers || kind !== 'refusal'),
  );
  return asked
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
