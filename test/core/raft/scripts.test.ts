import assert from 'node:assert/strict';
import { readFileSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { runScript } from './scripts.ts';

/** The scripts are read from the source tree. Tests run from the project root. */
const folder: string = join(process.cwd(), 'test/scenarios/raft');
const files: string[] = readdirSync(folder)
  .filter((file) => file.endsWith('.txt'))
  .sort();

describe('raft scripts', () => {
  it('exist', () => assert.ok(files.length > 0));

  for (const file of files) {
    const text = readFileSync(join(folder, file), 'utf8');
    const title = text.split('\n', 1)[0]?.replace(/^#\s*/, '') ?? file;
    it(title, () => runScript(text));
  }

  it('cover every catalog item in test/scenarios/README.md, unless a test or the table there names it', () => {
    const page = readFileSync(join(process.cwd(), 'test/scenarios/README.md'), 'utf8');
    const [table = '', catalog = ''] = page.split('\n## Catalog\n');
    const wanted = new Set(catalog.match(/(?<=^\| |\/ )[EH]-\d+(?= )/gm));
    const tests = readdirSync(join(process.cwd(), 'test'), { recursive: true, encoding: 'utf8' });
    const places = tests.filter((file) => /\.(ts|txt)$/.test(file)).map((file) => join('test', file));
    const texts = [table, ...places.map((file) => readFileSync(join(process.cwd(), file), 'utf8'))];
    const named = texts.flatMap((text) => text.match(/\b[EH]-\d+\b/g) ?? []);
    assert.ok(wanted.size > 90, `${wanted.size}`);
    assert.deepEqual(
      [...wanted].filter((id) => !named.includes(id)),
      [],
    );
  });
});
