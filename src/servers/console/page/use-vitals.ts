/** Hooks that poll the vitals of the members that are being displayed, and their load. */
import { useRef } from 'preact/hooks';
import { type KnownVitals, type VitalsMessage, VITALS_NAMES_MAX } from '../view/vitals.ts';
import { type PolledResult, usePolled } from './use-polled.ts';
import { callNode, fetchFromNode } from './calls.ts';

/** The query string must stay short, because a proxy may accept only 8 KiB for the request line. */
const QUERY_LENGTH_MAX = 4_000;
/** How long to keep a member's vitals after it is no longer visible. */
const CACHE_TTL_MS = 120_000;

/**
 * Returns vitals for the members in `names`, which must be sorted by priority. The result also includes other members
 * whose vitals were fetched recently.
 */
export function useVitals(names: readonly string[], everyMs: number): PolledResult<KnownVitals> {
  const query = buildQuery(names);
  const responses = useRef<readonly (VitalsMessage & { readonly at: number })[]>([]);
  return usePolled<KnownVitals>(
    async (signal) => {
      const fetched =
        query === '' ? { members: [] } : await fetchFromNode<VitalsMessage>(`console/vitals?${query}`, signal);
      const now = performance.now();
      responses.current = [...responses.current.filter(({ at }) => now - at < CACHE_TTL_MS), { ...fetched, at: now }];
      return new Map(responses.current.flatMap(({ members }) => members));
    },
    { refreshOn: query, everyMs },
  );
}

/** Builds a query string that does not depend on the order of the names. */
function buildQuery(names: readonly string[]): string {
  const parts = names.slice(0, VITALS_NAMES_MAX).map((name) => new URLSearchParams({ name }).toString());
  while (parts.join('&').length > QUERY_LENGTH_MAX) parts.pop();
  return parts.sort().join('&');
}

/** The response to `GetLoad`. */
interface MeasuredLoad {
  readonly state: string;
  readonly nodes: readonly { readonly nodeId: string; readonly load: number }[];
  readonly hottest: readonly { readonly nodeId: string; readonly shard: number; readonly load: number }[];
}

/** Polls the load that the leader has measured. If it has not measured any, the lists are empty and `state` says why. */
export function useLoad(isWanted: boolean): PolledResult<MeasuredLoad | undefined> {
  const read = async (signal: AbortSignal): Promise<MeasuredLoad | undefined> =>
    isWanted ? await callNode<MeasuredLoad>('funk.v1.Node/GetLoad', {}, { signal }) : undefined;
  return usePolled(read, { subject: String(isWanted), everyMs: isWanted ? 2_000 : 0 });
}
