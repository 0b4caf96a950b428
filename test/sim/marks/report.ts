/** Reports the blocks that no seed reached, and those that few seeds reached. */
import { LIST, notReviewed, parseList, type SourceLocation, readSource, SourceLocator } from './holes.ts';
import type { Marks } from './marks.ts';

const LEAST = 10;
/** Marks a reason for a case that the generator does not produce yet. */
const OPEN = 'open: ';

/** Prints the report, and returns the number of unreached blocks that have not been reviewed. */
export function reportMarks(marks: Marks, print: (text: string) => void): number {
  const places = new SourceLocator();
  const blocks = marks.blocks();
  const holes = inOrder(blocks.filter(({ seeds }) => seeds === 0).flatMap((block) => places.of(block)));
  const list = parseList(readSource(LIST));
  const unknown = notReviewed(holes, list);
  // Find the blocks for cases that the generator does not produce yet.
  const open =
    notReviewed(
      holes,
      list.filter(({ reason }) => !reason.includes(OPEN)),
    ).length - unknown.length;
  for (const place of unknown) print(formatLocation(place));
  const reached = blocks.filter(({ seeds }) => seeds > 0).sort((a, b) => a.seeds - b.seeds);
  print(`the ${LEAST} least reached:`);
  for (const place of reached.flatMap((block) => places.of(block)).slice(0, LEAST)) print(formatLocation(place));
  print(
    `${marks.seeds} seeds, ${reached.length} blocks reached, ${holes.length} not: ` +
      `${holes.length - unknown.length} of them as reviewed in ${LIST} (${open} open), ${unknown.length} not reviewed`,
  );
  return unknown.length;
}

/** Sorts the locations, keeping one per line. */
function inOrder(places: readonly SourceLocation[]): SourceLocation[] {
  const byLine = new Map(places.map((place) => [`${place.file}:${place.line}`, place]));
  return [...byLine.values()].sort((a, b) => (a.file === b.file ? a.line - b.line : a.file < b.file ? -1 : 1));
}

function formatLocation({ file, line, text, name, seeds }: SourceLocation): string {
  return `${seeds === 0 ? 'not reached' : `${seeds} seeds`}: ${file}:${line} (${name}) ${text}`;
}
