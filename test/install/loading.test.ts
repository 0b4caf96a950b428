/**
 * Tests the installed tarball's contents, loading it with `require` and `import`, TypeScript's module modes, and
 * esbuild bundles.
 */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { before, describe, it } from 'node:test';
import { brotliDecompressSync, gunzipSync } from 'node:zlib';
import { buildSync } from 'esbuild';
import { IS_SOAK } from '../budget.ts';
import { nodeBinary, OLDEST_NODE } from '../tools/node-releases.ts';
import { ROOT } from '../tools/source-tree.ts';
import {
  assertExampleRuns,
  exampleScript,
  exampleSource,
  run,
  scratchDirectory,
  writeFiles,
} from './example-application.ts';
import { assertNoLatePackages, latePackageProbe } from './late-packages.ts';
import { createPackedProject } from './packed-project.ts';

/** A loose limit, which detects files that are published by mistake. */
const UNPACKED_BYTES_MAX = 15_000_000;

const scratch: string = scratchDirectory();
const project: string = join(scratch, 'project');
const installed: string = join(project, 'node_modules', 'funknode');
const { exports } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { readonly exports: object };
const entries: readonly string[] = Object.keys(exports)
  .filter((path) => !path.endsWith('.json'))
  .map((path) => `funknode${path.slice(1)}`);

// TypeScript 5 is needed because TypeScript 7 does not support the module resolution that `module: commonjs` implies.
// It is slow, so only the soak runs it.
before(() => createPackedProject(project, [...(IS_SOAK ? ['typescript@5.9.3'] : []), '@types/node@26.6.13']));

function installedFiles(): string[] {
  return readdirSync(installed, { recursive: true, encoding: 'utf8' }).filter(
    (name) => !name.startsWith('node_modules') && statSync(join(installed, name)).isFile(),
  );
}

/** Returns the code, followed by the compressed worker scripts and console files that it contains. */
function unpack(code: string): string[] {
  const find = (pattern: RegExp): Buffer[] =>
    [...code.matchAll(pattern)].map(([, text = '']) => Buffer.from(text, 'base64'));
  const workers = find(/brotliDecompressSync\(Buffer\.from\('([^']+)'/g).map((bytes) => brotliDecompressSync(bytes));
  const pages = find(/\.gz": "([^"]+)"/g).map((bytes) => gunzipSync(bytes));
  return [code, ...[...workers, ...pages].flatMap((bytes) => unpack(bytes.toString()))];
}

function bundledCode(part: string): string {
  return readFileSync(join(installed, 'dist/bundle', part), 'utf8');
}

/** Returns the directories of the packages in the code. esbuild starts each module with a comment that has its path. */
function embeddedPackages(code: string): string[] {
  return [...code.matchAll(/^\/\/ \S*?((?:node_modules\/(?:@[^/]+\/)?[^/]+\/)+)/gm)].map(([, path = '']) => path);
}

const BCRYPT_LOGIN: string = readFileSync(new URL('programs/bcrypt-login.js', import.meta.url), 'utf8');

describe('the shipped code', () => {
  it('has a notice with the version and license text of every embedded package', () => {
    const code = readdirSync(join(installed, 'dist/bundle')).flatMap((part) => unpack(bundledCode(part)));
    const directories = new Set(code.flatMap(embeddedPackages));
    // These are in the console, the packed workers and funkctl.
    for (const name of ['preact', 'bcryptjs', 'prom-client', 'cli-table3'])
      assert.ok(directories.has(`node_modules/${name}/`), name);
    const notices = readFileSync(join(installed, 'THIRD-PARTY-NOTICES'), 'utf8').split(/^={80}\n(?=.+\n={80}$)/m);
    for (const directory of directories) {
      const read = (file: string): string => readFileSync(join(ROOT, directory, file), 'utf8').replaceAll('\r', '');
      const { name, version } = JSON.parse(read('package.json')) as Record<string, string>;
      const notice = notices.find((text) => text.startsWith(`${name} ${version}`));
      const files = readdirSync(join(ROOT, directory)).filter((file) => /licen[cs]e|copying|notice/i.test(file));
      assert.ok(files.length > 0 && files.every((file) => notice?.includes(read(file).trim())), directory);
    }
  });

  it('embeds packages only in funkctl and in the compressed scripts', () => {
    const parts = readdirSync(join(installed, 'dist/bundle')).sort();
    const embedding = parts.filter((part) => embeddedPackages(bundledCode(part)).length > 0);
    assert.deepEqual(embedding, ['funkctl.cjs', 'grpc-for-funkctl.cjs']);
  });

  it('is not minified, including the workers and the console', () => {
    for (const part of readdirSync(join(installed, 'dist/bundle'))) {
      for (const code of unpack(bundledCode(part))) {
        const text = code.replace(/[\w+/]{200,}/g, '');
        assert.ok(text.length < 2_000 || text.length / text.split('\n').length < 60, `${part}: ${text.slice(0, 200)}`);
      }
    }
  });

  it('has stack traces that point to readable source', async () => {
    const script = "new (require('funknode').FunkNode)({ shards: -1 })";
    const output = await run(project, [process.execPath, '-e', script]).catch(String);
    const [, file = '', line] =
      /at resolveNodeConfig \((.*):(\d+):\d+\)\n(?:.*\n)? +at new FunkNode /.exec(output) ?? [];
    assert.ok(file.includes('node_modules'), output);
    const lines = readFileSync(file, 'utf8').split('\n').slice(0, Number(line));
    const statement = lines.at(-1)?.trim() ?? '';
    assert.match(statement, /^throw new ConfigError\(/);
    assert.ok(output.includes(statement), output);
    const module = lines.findLast((text) => text.startsWith('// src/'))?.slice('// '.length, -'.js'.length);
    assert.ok(readFileSync(join(ROOT, `${module}.ts`), 'utf8').includes(statement), `${module}: ${statement}`);
  });

  it('starts the bcrypt thread', async () => {
    writeFiles(project, { 'bcrypt.mjs': BCRYPT_LOGIN });
    assert.match(await run(project, [process.execPath, 'bcrypt.mjs']), /"token":/);
  });
});

describe('the package', () => {
  it('is at most 15 MB', (t) => {
    const files = installedFiles();
    const bytes = files.reduce((sum, name) => sum + statSync(join(installed, name)).size, 0);
    t.diagnostic(`${bytes} bytes in ${files.length} files`);
    assert.ok(bytes <= UNPACKED_BYTES_MAX, `${bytes} bytes`);
  });

  it('contains every file that the README links to', () => {
    const links = [...readFileSync(join(installed, 'README.md'), 'utf8').matchAll(/\]\((?!\w+:)([^)#]+)/g)];
    assert.ok(links.length > 20);
    const missing = links.map(([, path = '']) => path).filter((path) => !existsSync(join(installed, path)));
    assert.deepEqual(missing, []);
  });

  it('contains every manual page that another page links to', () => {
    const missing = installedFiles()
      .filter((name) => name.startsWith('docs') && name.endsWith('.md'))
      .flatMap((name) =>
        [...readFileSync(join(installed, name), 'utf8').matchAll(/\]\((?!\w+:)([^)#]+\.md)/g)]
          .map(([, path = '']) => join(dirname(name), path))
          .filter((path) => !path.startsWith('test') && !existsSync(join(installed, path))),
      );
    assert.deepEqual(missing, []);
  });
});

describe('require and import', () => {
  it('return the same objects under the same names on the oldest Node.js', async () => {
    const script = `import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
const require = createRequire(import.meta.url);
const seen = new Map();
for (const entry of ${JSON.stringify(entries)}) {
  const required = require(entry);
  const imported = await import(entry);
  assert.deepEqual(Object.keys(required).sort(), Object.keys(imported).sort());
  for (const [name, value] of Object.entries(imported)) {
    assert.equal(required[name], value, name);
    assert.equal(seen.get(name) ?? value, value, name);
    if (typeof value === 'function' && String(value).startsWith('class')) assert.equal(value.name, name);
    seen.set(name, value);
  }
}
assert.ok(require('funknode/recipes').LostError.prototype instanceof seen.get('FunkError'));
console.log(seen.size, typeof globalThis.require);`;
    writeFiles(project, { 'both.mjs': script });
    assert.match(await run(project, [nodeBinary(OLDEST_NODE), 'both.mjs']), /^\d{2,} undefined\n$/);
  });

  it('run the example from CommonJS on the oldest Node.js, with no package loaded by a running node', async () => {
    writeFiles(project, { 'example.cjs': exampleScript('cjs') });
    const command = ['env', `NODE_OPTIONS=${latePackageProbe(project)}`, nodeBinary(OLDEST_NODE), 'example.cjs'];
    assertNoLatePackages(await assertExampleRuns(project, command));
  });

  if (IS_SOAK)
    it('report the required version on Node.js 20', async () => {
      const message = /requires at least Node\.js 26\.0\.0, .* this runtime is Node\.js 20\.20\.2/;
      for (const args of [
        ['-e', "require('funknode')"],
        ['node_modules/.bin/funknode', '--version'],
      ])
        await assert.rejects(run(project, [nodeBinary('20.20.2'), ...args]), message);
    });
});

describe('TypeScript', { concurrency: 2 }, () => {
  const compilers = { 5: join(project, 'node_modules'), 7: join(ROOT, 'node_modules') };
  const modes = [
    { version: 5, type: 'commonjs', module: 'commonjs' },
    { version: 5, type: 'commonjs', module: 'node16' },
    { version: 7, type: 'module', module: 'nodenext' },
    { version: 7, type: 'module', module: 'esnext', moduleResolution: 'bundler' },
  ] as const;
  const everyEntry = entries.map((entry, index) => `export type * as entry${index} from '${entry}';`).join('\n');
  const wrongOption = `// @ts-expect-error the types are there\nexport const wrong: NodeOptions = { zeroconf: 'perhaps' };`;

  for (const { version, type, ...mode } of modes.filter(({ version }) => IS_SOAK || version === 7)) {
    it(`${version} checks the types and compiles the example with ${Object.values(mode).join(' and ')}`, async () => {
      const directory = join(project, mode.module);
      const skipLibCheck = mode.module === 'node16';
      const compilerOptions = {
        ...mode,
        target: 'es2022',
        lib: ['es2022'],
        types: ['node'],
        strict: true,
        skipLibCheck,
      };
      writeFiles(directory, {
        'package.json': JSON.stringify({ type }),
        'tsconfig.json': JSON.stringify({ compilerOptions }),
        'example.ts': [exampleSource(), everyEntry, wrongOption].join('\n'),
      });
      await run(directory, [process.execPath, join(compilers[version], 'typescript/bin/tsc')]);
      await assertExampleRuns(directory, [process.execPath, 'example.js'], { checks: 'recipe' });
    });
  }

  it('accepts a node from an ES module where a CommonJS module expects one', async () => {
    const directory = join(project, 'mixed');
    writeFiles(directory, {
      'plugin.cts': `import { FunkNode } from 'funknode';\nexport const use = (node: FunkNode) => node.state;`,
      'main.mts': `import { FunkNode } from 'funknode';\nimport { use } from './plugin.cjs';\nconsole.log(use(new FunkNode({})));`,
    });
    const flags = ['--strict', '--module', 'nodenext', '--types', 'node', '--skipLibCheck'];
    await run(directory, [process.execPath, join(compilers[7], 'typescript/bin/tsc'), ...flags, 'main.mts']);
    assert.equal(await run(directory, [process.execPath, 'main.mjs']), 'Invalid\n');
  });
});

describe('a single-file esbuild bundle', { concurrency: 2 }, () => {
  /** Writes a bundle to an otherwise empty directory from which no node_modules can be resolved. */
  function bundle(name: string, contents: string, minify = false): string {
    const outfile = join(scratch, name.replace('.', '-'), name);
    const format = name.endsWith('.mjs') ? 'esm' : 'cjs';
    const stdin = { contents, resolveDir: project };
    const { warnings } = buildSync({ stdin, bundle: true, platform: 'node', format, minify, outfile });
    assert.deepEqual(warnings, []);
    return outfile;
  }

  it('runs the example as a minified ES module', async () => {
    const file = bundle('minified.mjs', exampleScript('esm'), true);
    await assertExampleRuns(dirname(file), [process.execPath, file]);
  });

  it('runs the example as CommonJS in a secured cluster', async () => {
    const file = bundle('secured.cjs', exampleScript('cjs'));
    await assertExampleRuns(dirname(file), [process.execPath, file], { node: { secure: true } });
  });

  it("runs the example in the caller's thread", async () => {
    const file = bundle('caller.cjs', exampleScript('esm'));
    await assertExampleRuns(dirname(file), [process.execPath, file], { node: { thread: 'caller' }, checks: 'recipe' });
  });

  it('starts the bcrypt thread', async () => {
    const file = bundle('bcrypt.mjs', BCRYPT_LOGIN);
    assert.match(await run(dirname(file), [process.execPath, file]), /"token":/);
  });

  it('omits the node when the application imports only the recipes', () => {
    const file = bundle('lock.mjs', `export { coordination } from 'funknode/recipes';`);
    assert.doesNotMatch(readFileSync(file, 'utf8'), /node-worker/);
  });
});
