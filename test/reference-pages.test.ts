// Command: npm run test:real
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { it } from 'node:test';
import { referencePages } from './tools/reference-pages.ts';

interface Entry {
  readonly title: string;
  readonly group: string;
  readonly text: string;
}

/** These functions have no errors of their own, apart from those for invalid arguments. */
const NEVER_FAIL = /^\w+\.md (?:describeEntry|encodeBackup|formatEndpoint|parseEndpoint|portKindAt|servedOwnership)$/;

const pages: ReadonlyMap<string, string> = referencePages();
const entries: readonly Entry[] = [...pages]
  .filter(([path]) => path.includes('/api/'))
  .flatMap(([path, page]) =>
    page.split(/^## /m).flatMap((section) => {
      const [head = '', ...texts] = section.split(/^### /m);
      return texts.map((text) => ({
        title: `${basename(path)} ${text.split('\n', 1)[0]}`,
        group: head.trim(),
        text: text.slice(text.indexOf('\n')).trim(),
      }));
    }),
  )
  .filter(({ text }) => !text.startsWith('See ['));

function find(isWrong: (entry: Entry) => boolean): string[] {
  return entries.filter(isWrong).map(({ title }) => title);
}

it('the generated reference is current', () => {
  for (const [path, text] of pages)
    assert.ok(readFileSync(path, 'utf8') === text, `${path} is outdated: run "npm run docs"`);
});

it('every entry of the API reference has a declaration or members, each with a type', () => {
  assert.ok(entries.length > 300, `${entries.length} entries`);
  assert.deepEqual(
    find(({ text }) => !/^```ts\n\w|^- \*\*`/m.test(text)),
    [],
  );
  assert.deepEqual(
    find(({ text }) => /^- \*\*`[^`]+`\*\*(?! `+ ?[^`\s])/m.test(text)),
    [],
  );
});

it('every function and class is described, and every function names its errors', () => {
  const prose = (text: string): string => text.replace(/^```.*?^```|^(?:- | {2}|It supports )[^\n]*/gms, '').trim();
  assert.deepEqual(
    find(({ group, text }) => /^(?:Functions|Classes|Errors)$/.test(group) && prose(text) === ''),
    [],
  );
  assert.deepEqual(
    find(
      ({ group, title, text }) => group === 'Functions' && !NEVER_FAIL.test(title) && !/(?:throw|reject)s/i.test(text),
    ),
    [],
  );
});

it('the API reference says what can be disposed of, and has the types that signatures mention', () => {
  const disposable = find(({ text }) => text.includes('It supports `await using`.'));
  for (const title of ['index.md FunkNode', 'index.md KvClient', 'recipes.md Hold', 'testing.md TestCluster'])
    assert.ok(disposable.includes(title), title);
  assert.deepEqual(
    find(({ title }) => title.endsWith(' KvRelation')),
    ['types.md KvRelation'],
  );
});
