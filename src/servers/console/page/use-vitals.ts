/** A hook that polls the vitals of some members while they are displayed. */
import { useRef } from 'preact/hooks';
import { type KnownVitals, type VitalsMessage, VITALS_NAMES_MAX } from '../view/vitals.ts';
import { usePolled } from './use-polled.ts';
import { fetchFromNode } from './calls.ts';

/** The query string must stay short, because a node accepts only 8 KiB of headers. */
const QUERY_LENGTH_MAX = 4_000;
/** How long the vitals of members that are not visible are kept. */
const KEPT_MS = 120_000;
const NONE: KnownVitals = new Map();

/**
 * Returns the vitals of `names`, which must be in order of priority. The result also includes recently fetched members.
 */
export function useVitals(names: readonly string[], everyMs: number): KnownVitals {
  const query = buildQuery(names);
  const answers = useRef<readonly (VitalsMessage & { readonly at: number })[]>([]);
  const { answer } = usePolled(
    async () => {
      const fetched = query === '' ? { members: [] } : await fetchFromNode<VitalsMessage>(`console/vitals?${query}`);
      const now = performance.now();
      answers.current = [...answers.current.filter(({ at }) => now - at < KEPT_MS), { ...fetched, at: now }];
      return new Map(answers.current.flatMap(({ members }) => members));
    },
    { inputs: [query], everyMs },
  );
  return answer ?? NONE;
}

/** Builds a query string that does not depend on the order of the names. */
function buildQuery(names: readonly string[]): string {
  const parts = names.slice(0, VITALS_NAMES_MAX).map((name) => new URLSearchParams({ name }).toString());
  while (parts.join('&').length > QUERY_LENGTH_MAX) parts.pop();
  return parts.sort().join('&');
}
