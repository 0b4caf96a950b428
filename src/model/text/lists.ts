/** Formats at most `max` items and counts the rest, as in "a, b and 3 more". */
export function formatList(items: readonly string[], max: number): string {
  const shown = items.slice(0, max).join(', ');
  return items.length > max ? `${shown} and ${items.length - max} more` : shown;
}
