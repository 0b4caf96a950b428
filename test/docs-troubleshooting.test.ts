/** Checks that the messages quoted in docs/guides/troubleshooting.md still exist in the source. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { readTracked, trackedPaths } from './tools/source-tree.ts';

/** Values that the page uses as examples, and that the source inserts at run time. */
const EXAMPLE_VALUE = /\b(?:n\d|db1|eth0|etcd(?= port)|\d[\d.:]*s?)\b|"[a-z]+"/;
/** Messages are assembled from parts, which are joined at punctuation. */
const SEPARATOR = /\.\.\.|[:;,.](?: |$)|[()]/;
/** Parts that the source builds from several strings, with the strings to look for instead. */
const ASSEMBLED: ReadonlyMap<string, readonly string[]> = new Map([
  ['that is a funknode Raft port', ['that is ${', 'a funknode Raft port']],
  ['and was there first', ['was there first']],
  ['so this process is temporarily running voter', ['this process is temporarily running voter']],
]);

/** Returns the code spans in the first column of each table. */
function findQuotes(page: string): string[] {
  const cells = [...page.matchAll(/^\| (.*?) \|/gm)].map(([, cell = '']) => cell);
  return cells.flatMap((cell) => [...cell.matchAll(/`([^`]+)`/g)].map(([, quote = '']) => quote));
}

/** Returns the parts of a quote that do not occur in `source`. */
function findMissingParts(quote: string, source: string): string[] {
  return quote
    .split(EXAMPLE_VALUE)
    .flatMap((text) => text.split(SEPARATOR))
    .map((part) => part.trim())
    .flatMap((part) => ASSEMBLED.get(part) ?? [part])
    .filter((part) => !source.includes(part));
}

/** Removes comment lines and escapes, and joins string literals that are concatenated with `+`. */
function normalize(source: string): string {
  return source
    .replace(/^\s*(?:\/\/|\/?\*).*$/gm, '')
    .replace(/['"`] \+\s+['"`]/g, '')
    .replaceAll("\\'", "'");
}

describe('docs/guides/troubleshooting.md', () => {
  it('quotes only messages that exist in the source', () => {
    const source = trackedPaths()
      .filter((path) => /^(?:src|cmd)\/.*\.ts$/.test(path) && !path.startsWith('src/gen/'))
      .map((path) => normalize(readTracked(path).text))
      .join('\n');
    const quotes = findQuotes(readTracked('docs/guides/troubleshooting.md').text);
    assert.ok(quotes.length > 40, `found only ${quotes.length} quotes`);
    const stale = quotes.flatMap((quote) => findMissingParts(quote, source).map((part) => `"${part}" in: ${quote}`));
    assert.deepEqual(stale, []);
  });

  it('detects a reworded message, and ignores comments and example values', () => {
    const source = normalize("// has gone away\nwarn('the node ' +\n 'is not responding');");
    assert.deepEqual(findMissingParts('n1: the node is not responding...', source), []);
    assert.deepEqual(findMissingParts('the node n1 has gone away', source), ['has gone away']);
  });
});
