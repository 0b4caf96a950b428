/**
 * Reads `equivalent.txt`, which lists the mutants that were reviewed and found to have no observable effect, one per
 * line with a reason.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../source-tree.ts';

/** Returns the reasons by mutant key. */
export function readEquivalent(): Map<string, string> {
  const lines = readFileSync(join(ROOT, 'test/tools/mutants/equivalent.txt'), 'utf8').split('\n');
  return new Map(lines.filter((line) => line.startsWith('src/')).map(parseEntry));
}

function parseEntry(line: string): [string, string] {
  const parts = line.split(' | ');
  return [parts.slice(0, -1).join(' | '), parts.at(-1) ?? ''];
}
