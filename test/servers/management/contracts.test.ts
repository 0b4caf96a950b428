/** Tests that numbers in the `proto/` contracts are never reused, and that the types in `src/gen` are up to date. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { describe, it } from 'node:test';
import { loadSync } from '@grpc/proto-loader';
import { REFLECTED_FILES } from '../../../src/gen/reflection-definitions.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { ROOT } from '../../tools/source-tree.ts';

interface Field {
  readonly name: string;
  readonly number: number;
  readonly label: string;
  readonly type: string;
  readonly typeName: string;
}

interface Enum {
  readonly name: string;
  readonly value: readonly { readonly name: string; readonly number: number }[];
}

interface Message {
  readonly field: readonly Field[];
  readonly enumType: readonly Enum[];
  readonly nestedType: readonly object[];
  readonly oneofDecl: readonly object[];
}

const RECORD = join(ROOT, 'test/servers/management/contract-record.txt');

function filesBelow(folder: string, ending: string): string[] {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name.endsWith(ending))
    .map((entry) => relative(folder, join(entry.parentPath, entry.name)))
    .sort();
}

/** Returns one line for each field, enum value and method in all contracts. */
function contractLines(): string[] {
  const folder = join(ROOT, 'proto');
  const loaded = loadSync(filesBelow(folder, '.proto'), { includeDirs: [folder], keepCase: true });
  return Object.entries(loaded)
    .flatMap(([name, definition]) => {
      if (!('format' in definition)) {
        return Object.values(definition).map((method) => {
          const stream = (isStream: boolean): string => (isStream ? 'stream ' : '');
          const types = method as unknown as Record<'requestType' | 'responseType', { type: { name: string } }>;
          const { requestType, responseType } = types;
          return `rpc ${method.path} (${stream(method.requestStream)}${requestType.type.name}) returns (${stream(method.responseStream)}${responseType.type.name})`;
        });
      }
      const message = definition.type as unknown as Partial<Message>;
      const fields = (message.field ?? []).map((field) => {
        const type = field.typeName === '' ? field.type.replace('TYPE_', '').toLowerCase() : field.typeName;
        return `${name} ${field.number} ${field.name}: ${field.label === 'LABEL_REPEATED' ? 'repeated ' : ''}${type}`;
      });
      const values = (message.enumType ?? []).flatMap((one) =>
        one.value.map((value) => `${name}.${one.name} ${value.number} ${value.name}`),
      );
      return [...fields, ...values];
    })
    .sort();
}

describe('proto/', () => {
  it('matches the recorded messages, field numbers, enum values and methods (record new ones, and never change old ones)', () => {
    const recorded = readFileSync(RECORD, 'utf8')
      .split('\n')
      .filter((line) => line !== '');
    const lines = contractLines();
    const added = lines.filter((line) => !recorded.includes(line));
    assert.ok(added.length === 0, `add these lines to contract-record.txt, which is sorted:\n${added.join('\n')}`);
    assert.deepEqual(lines, recorded);
  });

  it('gives each package its own Go import path', () => {
    for (const file of filesBelow(join(ROOT, 'proto'), '.proto')) {
      const text = readFileSync(join(ROOT, 'proto', file), 'utf8');
      const path = /^package (.+);$/m.exec(text)?.[1]?.replaceAll('.', '/');
      assert.match(text, new RegExp(`^option go_package = "funknode/proto/${path}(;\\w+)?";$`, 'm'), file);
    }
  });

  it('has map fields that reflection describes with the entry names that its clients require', () => {
    const described = REFLECTED_FILES.map(({ descriptor }) => atob(descriptor)).join('');
    const fields = filesBelow(join(ROOT, 'proto'), '.proto').flatMap((file) => [
      ...readFileSync(join(ROOT, 'proto', file), 'utf8').matchAll(/\bmap\s*<.*?>\s*(\w+)/g),
    ]);
    assert.ok(fields.length > 0);
    for (const [, field = ''] of fields) {
      const entry = `${field.replace(/(?:^|_)(.)/g, (_, first: string) => first.toUpperCase())}Entry`;
      assert.ok(described.includes(entry), entry);
    }
  });
});

describe('src/gen', () => {
  it("matches the generator's current output", () => {
    const scratch = tempDir('gen');
    execFileSync(process.execPath, [join(ROOT, 'scripts/generate-types.mjs'), scratch], { stdio: 'pipe' });
    const committed = join(ROOT, 'src/gen');
    assert.deepEqual(filesBelow(committed, '.ts'), filesBelow(scratch, '.ts'));
    for (const file of filesBelow(scratch, '.ts')) {
      assert.equal(
        readFileSync(join(committed, file), 'utf8'),
        readFileSync(join(scratch, file), 'utf8'),
        `${file}: run npm run gen`,
      );
    }
  });
});
