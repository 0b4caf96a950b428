/** Limits the number of label values. */

const OTHER = 'other';

/** Returns at most `namesMax` entries, plus one entry with the sum of the rest. */
export function boundedEntries(counts: Readonly<Record<string, number>>, namesMax: number): [string, number][] {
  const all = Object.entries(counts);
  if (all.length <= namesMax) return all;
  const rest = all.slice(namesMax).reduce((sum, [, count]) => sum + count, 0);
  return [...all.slice(0, namesMax), [OTHER, rest]];
}
