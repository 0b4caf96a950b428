/**
 * Tests the installed tarball's contents, loading it with `require` and `import`, TypeScript's module modes, and
 * esbuild bundles.
 */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { before, describe, it } from 'node:test';
import { buildSync } from 'esbuild';
import { nodeBinary } from '../tools/node-releases.ts';
import { ROOT } from '../tools/source-tree.ts';
import {
  assertExampleRuns,
  exampleScript,
  exampleSource,
  run,
  scratchDirectory,
  writeFiles,
} from './example-application.ts';
import { createPackedProject } from './packed-project.ts';

const UNPACKED_BYTES_MAX = 6_000_000;

const scratch: string = scratchDirectory();
const project: string = join(scratch, 'project');
const installed: string = join(project, 'node_modules', 'funknode');
const { exports } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { readonly exports: object };
const entries: readonly string[] = Object.keys(exports)
  .filter((path) => !path.endsWith('.json'))
  .map((path) => `funknode${path.slice(1)}`);

// TypeScript 5 is needed because TypeScript 7 does not support the module resolution that `module: commonjs` implies.
before(() => createPackedProject(project, ['typescript@5.9.3', '@types/node@20.19.43']));

function installedFiles(): string[] {
  return readdirSync(installed, { recursive: true, encoding: 'utf8' }).filter(
    (name) => !name.startsWith('node_modules') && statSync(join(installed, name)).isFile(),
  );
}

describe('the package', () => {
  it('is at most 6 MB', (t) => {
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
  it('return the same objects under the same names on Node.js 20.9', async () => {
    const script = `import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
const require = createRequire(import.meta.url);
const seen = new Map();
for (const entry of ${JSON.stringify(entries)}) {
  const [required, imported] = [require(entry), await import(entry)];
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
    assert.match(await run(project, [nodeBinary('20.9.0'), 'both.mjs']), /^\d{2,} undefined\n$/);
  });

  it('run the example from CommonJS on Node.js 20.9', async () => {
    writeFiles(project, { 'example.cjs': exampleScript('cjs') });
    await assertExampleRuns(project, [nodeBinary('20.9.0'), 'example.cjs']);
  });

  it('report the required version on Node.js 18', async () => {
    const message = /requires at least Node\.js 20\.9\.0, .* this runtime is Node\.js 18\.20\.8/;
    for (const args of [
      ['-e', "require('funknode')"],
      ['node_modules/.bin/funknode', '--version'],
    ])
      await assert.rejects(run(project, [nodeBinary('18.20.8'), ...args]), message);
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

  for (const { version, type, ...mode } of modes) {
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

  it('omits the node when the application imports only the recipes', () => {
    const file = bundle('lock.mjs', `export { coordination } from 'funknode/recipes';`);
    assert.doesNotMatch(readFileSync(file, 'utf8'), /node-worker/);
  });
});
