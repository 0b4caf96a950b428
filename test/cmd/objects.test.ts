import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { LogFile } from '../../cmd/funknode/log-file.ts';
import { readObjects } from '../../cmd/funknode/object-files.ts';
import { readFileSync } from 'node:fs';
import { tempDir } from '../support/temp-dir.ts';

function inFolder<Result>(work: (folder: string) => Result): Result {
  const folder = tempDir('objects');
  return work(folder);
}

describe('initial objects', () => {
  const read = (text: string): { readonly found: object; readonly said: readonly string[] } =>
    inFolder((folder) => {
      const said: string[] = [];
      writeFileSync(join(folder, 'o.yaml'), text);
      const found = readObjects([join(folder, 'o.yaml')], { say: (_level, _event, line) => void said.push(line) });
      return { found: Object.fromEntries(found), said };
    });

  it('are YAML documents with a name, as in Easegress', () => {
    const { found, said } = read('kind: HTTPServer\nname: demo\nport: 10080\n---\nname: other\n---\n');
    assert.deepEqual(found, { demo: '{"kind":"HTTPServer","name":"demo","port":10080}', other: '{"name":"other"}' });
    assert.deepEqual(said, []);
  });

  it('can be read from an earlier dump', () => {
    const dump = { demo: '{"name":"demo"}', other: '{"name":"other"}' };
    assert.deepEqual(read(JSON.stringify(dump, null, 2)).found, dump);
  });

  it('are not mistaken for a dump when the name is missing', () => {
    for (const text of ['kind: HTTPServer\nhost: a\n', '{"kind": "HTTPServer", "host": "a"}']) {
      const { found, said } = read(text);
      assert.deepEqual(found, {});
      assert.match(said.join(), /a map with a name.* at 1:1 has none/);
    }
  });

  it('can be read from a dump with an object called "name", or with a value that is not JSON', () => {
    for (const dump of [
      { name: '{"name":"name"}', b: '{"port":1}' },
      { demo: '{"name":"demo"}', note: 'text' },
    ])
      assert.deepEqual(read(JSON.stringify(dump)).found, dump);
  });

  it('preserve the full precision of numbers', () => {
    const { found } = read('name: a\nn: [9007199254740993, 0xFFFFFFFFFFFFFFFF, +.12345678901234567890, 1e400, 1.50]\n');
    assert.deepEqual(found, {
      a: '{"name":"a","n":[9007199254740993,18446744073709551615,0.12345678901234567890,1e400,1.5]}',
    });
    assert.match(read('name: a\nn: .inf\n').said.join(), /o\.yaml:2:4: \.inf cannot be represented/);
  });

  it('cause a warning if two have the same name', () => {
    const { found, said } = read('name: a\nn: 1\n---\nname: a\nn: 2\n');
    assert.deepEqual(found, { a: '{"name":"a","n":2}' });
    assert.match(said.join(), /object a is defined more than once/);
  });

  it('are reported if invalid, while the valid ones are still loaded', () => {
    const { found, said } = read('name: demo\n---\n- a\n---\nport: 1\n');
    assert.deepEqual(found, { demo: '{"name":"demo"}' });
    assert.equal(said.length, 2);
    assert.match(said[0] ?? '', /o\.yaml: an object must be a map with a name/);
    assert.match(read('a: [1\n').said.join(), /o\.yaml:\d+:\d+: /);
  });
});

it('the log file is rotated at its size limit, and the previous file is kept', () => {
  inFolder((folder) => {
    const log = new LogFile(join(folder, 'log'), 10);
    for (const line of ['one\n', 'two two two\n', 'three\n']) log.write(line);
    assert.equal(readFileSync(join(folder, 'log/funknode.log.1'), 'utf8'), 'one\ntwo two two\n');
    assert.equal(readFileSync(join(folder, 'log/funknode.log'), 'utf8'), 'three\n');
    assert.throws(() => new LogFile(join(folder, 'log/funknode.log')), /log-dir: /);
    log.destroy();
  });
});

it('the log file loses no lines while it cannot be rotated', () => {
  inFolder((folder) => {
    mkdirSync(join(folder, 'funknode.log.1', 'in-the-way'), { recursive: true });
    const log = new LogFile(folder, 2);
    for (const line of ['one\n', 'two\n']) log.write(line);
    log.destroy();
    assert.equal(readFileSync(join(folder, 'funknode.log'), 'utf8'), 'one\ntwo\n');
  });
});
