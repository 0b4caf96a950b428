/** The vitals of some members, asked for again while they are shown. */
import { useRef } from 'preact/hooks';
import { type KnownVitals, type ToldVitals, VITALS_NAMES_MAX } from '../view/vitals.ts';
import { useAsked } from './asked.ts';
import { readTold } from './calls.ts';

/** A node takes 8 KiB of headers. */
const QUERY_LENGTH_MAX = 4_000;
/** Of members that are out of sight. */
const KEPT_MS = 120_000;
const NONE: KnownVitals = new Map();

/** `names`: the most wanted first. The answer also has those of a moment ago. */
export function useVitals(names: readonly string[], everyMs: number): KnownVitals {
  const query = queryOf(names);
  const answers = useRef<readonly (ToldVitals & { readonly at: number })[]>([]);
  const { answer } = useAsked(
    async () => {
      const told = query === '' ? { members: [] } : await readTold<ToldVitals>(`console/vitals?${query}`);
      const now = performance.now();
      answers.current = [...answers.current.filter(({ at }) => now - at < KEPT_MS), { ...told, at: now }];
      return new Map(answers.current.flatMap(({ members }) => members));
    },
    { inputs: [query], everyMs },
  );
  return answer ?? NONE;
}

/** The same for any order of the same names. */
function queryOf(names: readonly string[]): string {
  const parts = names.slice(0, VITALS_NAMES_MAX).map((name) => new URLSearchParams({ name }).toString());
  while (parts.join('&').length > QUERY_LENGTH_MAX) parts.pop();
  return parts.sort().join('&');
}
