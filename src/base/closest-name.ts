/** Finds the name that a misspelled name is closest to. */

/** Returns the closest name in `known`, or undefined if none is close enough. The cost is quadratic in the length. */
export function closestName(given: string, known: Iterable<string>): string | undefined {
  const words = splitWords(given);
  const ranked = [...known]
    .map((name) => ({ name, distance: nameDistance(words, splitWords(name)) }))
    .filter(({ distance }) => distance < Number.POSITIVE_INFINITY)
    .sort((a, b) => a.distance - b.distance);
  return ranked[0]?.name;
}

/** Splits a name into words, with the same result for `clusterName`, `cluster-name` and `CLUSTER_NAME`. */
export function splitWords(name: string): string[] {
  const hyphenated = /[a-z]/.test(name) ? name.replace(/(?<=[a-z0-9])(?=[A-Z])/g, '-') : name;
  return hyphenated.toLowerCase().split(/[-_]/);
}

/** Returns the distance between two names, or Infinity if any word has too many typos. */
function nameDistance(given: readonly string[], known: readonly string[]): number {
  const pairs = given.length === known.length ? given.map((word, at) => [word, known[at] as string] as const) : [];
  // A different number of dashes counts as one error.
  let sum = pairs.length === 0 ? 1 : 0;
  if (pairs.length === 0) pairs.push([given.join(''), known.join('')]);
  for (const [a, b] of pairs) {
    const distance = editDistance(a, b);
    if (distance > toleratedTypos(Math.min(a.length, b.length))) return Number.POSITIVE_INFINITY;
    sum += distance;
  }
  return sum;
}

/** Returns the number of typos that are tolerated in a word of this length. */
function toleratedTypos(length: number): number {
  if (length <= 2) return 0;
  return length <= 5 ? 1 : 2;
}

/**
 * Counts insertions, deletions, substitutions and transpositions of adjacent characters (optimal string alignment
 * distance).
 */
function editDistance(a: string, b: string): number {
  const rows: number[][] = [Array.from({ length: b.length + 1 }, (_, j) => j)];
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    const above = rows[i - 1] as number[];
    for (let j = 1; j <= b.length; j++) {
      const change = (above[j - 1] as number) + (a[i - 1] === b[j - 1] ? 0 : 1);
      let best = Math.min((above[j] as number) + 1, (row[j - 1] as number) + 1, change);
      const isSwap = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      if (isSwap) best = Math.min(best, ((rows[i - 2] as number[])[j - 2] as number) + 1);
      row.push(best);
    }
    rows.push(row);
  }
  return (rows[a.length] as number[])[b.length] as number;
}
