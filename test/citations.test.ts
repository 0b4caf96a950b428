/** Checks that the links in the manual, and the pages and sections that comments cite, exist. */
import assert from 'node:assert/strict';
import { basename, posix } from 'node:path';
import { describe, it } from 'node:test';
import { lineAt } from './tools/source-text.ts';
import { readTracked, type SourceFile, trackedPaths } from './tools/source-tree.ts';

const paths: readonly string[] = trackedPaths();
const documents: readonly SourceFile[] = paths.filter((path) => path.endsWith('.md')).map(readTracked);
const sources: readonly SourceFile[] = paths
  .filter((path) => /^(?:src|cmd|test|examples|bench)\/.*\.ts$/.test(path) && !path.startsWith('src/gen/'))
  .map(readTracked);

const DOCUMENTS_IN_COMMENTS = /\b[a-z][a-z-]*\.md\b(?<=(?:^ *\*|\/\*|\/\/ ).*)/gm;
/**
 * Matches `raft.md 9.2`, `raft.md §9.2` and `ownership.md section 10`, as well as lists such as `raft.md 9.2, 10.4`.
 */
const SECTIONS = /\b([a-z][a-z-]*\.md),? (?:sections? |§)?(\d+(?:\.\d+)*(?:(?:,| and) \d+\.\d+)*)/g;

describe('citations', () => {
  it('refer only to documents that exist', () => {
    const known = new Set(documents.map(({ path }) => basename(path)));
    const missing = sources.flatMap(({ path, text }) =>
      [...text.matchAll(DOCUMENTS_IN_COMMENTS)]
        .filter(([name]) => !known.has(name))
        .map((match) => `${path}:${lineAt(text, match.index)}: there is no document ${match[0]}`),
    );
    assert.deepEqual(missing, []);
  });

  it('refer only to sections that exist', () => {
    const headings = new Map<string, Set<string>>();
    for (const { path, text } of documents) {
      const name = basename(path);
      headings.set(name, new Set([...(headings.get(name) ?? []), ...headingsOf(text)]));
    }
    const missing = sources.flatMap(({ path, text }) =>
      [...text.matchAll(SECTIONS)].flatMap((match) => {
        const [, document = '', numbers = ''] = match;
        const has = headings.get(document);
        const wrong = numbers.split(/, | and /).filter((number) => has !== undefined && !has.has(number));
        return wrong.map((number) => `${path}:${lineAt(text, match.index)}: ${document} has no section ${number}`);
      }),
    );
    assert.deepEqual(missing, []);
  });

  it('link only to files and headings that exist', () => {
    const anchors = new Map(
      documents.map(({ path, text }) => [
        path,
        new Set([...text.matchAll(/^#+ (.*)$/gm)].map(([, heading]) => toAnchor(heading as string))),
      ]),
    );
    const known = new Set(paths.flatMap((path) => [path, ...foldersOf(path)]));
    const broken = documents.flatMap(({ path, text }) => {
      const prose = text.replace(/```[\s\S]*?```/g, (block) => block.replace(/[^\n]/g, ''));
      return [...prose.matchAll(/\]\(([^)\s#]*)(?:#([^)\s]*))?\)/g)].flatMap((match) => {
        const [whole, file = '', anchor] = match;
        if (/^[a-z]+:/.test(file)) return [];
        const to = file === '' ? path : posix.join(posix.dirname(path), file).replace(/\/$/, '');
        const isThere = known.has(to) && (anchor === undefined || anchors.get(to)?.has(anchor) === true);
        return isThere ? [] : [`${path}:${lineAt(prose, match.index)}: ${whole.slice(2, -1)}`];
      });
    });
    assert.deepEqual(broken, []);
  });
});

function foldersOf(path: string): string[] {
  const parts = path.split('/');
  return parts.slice(1).map((_, at) => parts.slice(0, at + 1).join('/'));
}

/** Converts a heading to an anchor in the same way as GitHub. */
function toAnchor(heading: string): string {
  const text = heading.replaceAll('`', '').replace(/\[([^\]]*)\]\([^)]*\)/g, '$1');
  return text
    .trim()
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, '')
    .replaceAll(' ', '-');
}

/**
 * Returns the numbers of all headings and of the numbered list items under them. For example, the fourth item in
 * section 15 is 15.4.
 */
function headingsOf(text: string): Set<string> {
  const found = new Set<string>();
  let section: string | undefined;
  for (const line of text.split('\n')) {
    const heading = /^#+ (?:(\d+(?:\.\d+)*)\.?\s)?/.exec(line);
    if (heading !== null) section = heading[1];
    const item = heading === null ? /^(\d+)\. /.exec(line)?.[1] : undefined;
    if (section !== undefined) found.add(item === undefined ? section : `${section}.${item}`);
  }
  return found;
}
