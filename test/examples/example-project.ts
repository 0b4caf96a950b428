/** Creates a user project that installs the packed tarball and compiles the examples against its types. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { createPackedProject } from '../install/packed-project.ts';
import { importsOf } from '../tools/source-text.ts';
import { packageOf, ROOT } from '../tools/source-tree.ts';
import type { Program } from './example-programs.ts';

const COMPILER_OPTIONS = {
  module: 'nodenext',
  target: 'es2025',
  lib: ['es2025'],
  types: ['node'],
  strict: true,
  skipLibCheck: true,
  allowJs: true,
  outDir: 'out',
  rootDir: '.',
  rewriteRelativeImportExtensions: true,
};

/** Creates the project, and compiles `programs` from the checkout at `root` into the project's `out/` directory. */
export function createExampleProject(project: string, root: string, programs: readonly Program[]): void {
  createPackedProject(project);
  cpSync(join(root, 'examples'), join(project, 'examples'), { recursive: true });
  const sources = new Map(programs.map(({ file, text }) => [file, text]));
  for (const name of readdirSync(join(root, 'examples'), { recursive: true, encoding: 'utf8' }))
    if (name.endsWith('.ts')) sources.set(`examples/${name}`, readFileSync(join(root, 'examples', name), 'utf8'));
  sources.set('manual/shop.ts', readFileSync(join(ROOT, 'test/examples/programs/shop.ts'), 'utf8'));
  for (const [file, source] of sources) {
    const text = source.replace(/'(?:\.\.\/)+src\/(\w+)\.ts'/gu, (_, entry: string) => `'${entryPoint(entry)}'`);
    write(join(project, file), text);
    for (const { from } of importsOf(text)) if (!/^(?:\.|node:)/u.test(from)) linkPackage(project, packageOf(from));
  }
  // The package and the checkout's tracing SDK must share one copy of the API, as they do in a user's project.
  rmSync(join(project, 'node_modules/@opentelemetry/api'), { recursive: true, force: true });
  linkPackage(project, '@opentelemetry/api');
  write(
    join(project, 'tsconfig.json'),
    JSON.stringify({ compilerOptions: COMPILER_OPTIONS, files: [...sources.keys()] }),
  );
  const compiler = [join(ROOT, 'node_modules/typescript/bin/tsc'), '-p', project];
  const { status, stdout } = spawnSync(process.execPath, compiler, { encoding: 'utf8' });
  assert.equal(status, 0, `the examples do not compile:\n${stdout}`);
  installVariants(project);
}

function entryPoint(name: string): string {
  return name === 'index' ? 'funknode' : `funknode/${name}`;
}

/** Links a third-party package that an example uses, and its types, from the checkout. */
function linkPackage(project: string, name: string): void {
  for (const one of [name, `@types/${name}`]) {
    const from = join(ROOT, 'node_modules', one);
    const to = join(project, 'node_modules', one);
    if (existsSync(to) || !existsSync(from)) continue;
    mkdirSync(dirname(to), { recursive: true });
    symlinkSync(from, to);
  }
}

/**
 * Installs a wrapper package named `funknode` that the compiled examples resolve before the installed one. The wrapper
 * adapts the real package to the cell (see `programs/variant.ts`).
 */
function installVariants(project: string): void {
  cpSync(join(ROOT, 'dist/test/examples/programs'), join(project, 'variant'), { recursive: true });
  const nearer = join(project, 'out/node_modules/funknode');
  const installed = JSON.parse(readFileSync(join(project, 'node_modules/funknode/package.json'), 'utf8')) as {
    readonly exports: Readonly<Record<string, unknown>>;
  };
  const exports: Record<string, string> = {};
  for (const entry of Object.keys(installed.exports).filter((name) => !name.endsWith('.json'))) {
    const name = entry === '.' ? 'index' : entry.slice(2);
    const variant = join(project, 'variant', `variant-${name}.js`);
    if (!existsSync(variant)) write(variant, `export * from '${entryPoint(name)}';\n`);
    write(join(nearer, `${name}.js`), `export * from '${variant}';\n`);
    exports[entry] = `./${name}.js`;
  }
  write(join(nearer, 'package.json'), JSON.stringify({ name: 'funknode', type: 'module', exports }));
}

function write(file: string, text: string): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}
