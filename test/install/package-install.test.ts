/**
 * Installs the package the way users do, from the `npm pack` tarball and from a git URL, which npm builds. It is
 * installed outside this checkout, with the Node.js version that runs this test. `npm run test:matrix -- install`
 * covers the other versions.
 */
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import { programPath, skipWithout } from '../peers/peer.ts';
import { freePort } from '../support/ports.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { npmOnline } from '../tools/network-isolation.ts';
import { ROOT, trackedPaths } from '../tools/source-tree.ts';
import { writeFiles } from './example-application.ts';
import { assertClusterWorks } from './installed-cluster.ts';

const INSTALL = ['install', '--prefer-offline', '--no-audit', '--no-fund', '--loglevel=error'];
const folder: string = tempDir('install');

/** Puts the Node.js binary that runs this test first, for scripts that look up `node`. */
const PATH = `${dirname(process.execPath)}:${process.env['PATH']}`;

function run(cwd: string, program: string, args: readonly string[], path: string = PATH): string {
  const env = { ...process.env, PATH: path };
  return execFileSync(program, args, {
    cwd,
    env,
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'pipe'],
    timeout: 900_000,
  });
}

function newProject(name: string): string {
  const project = join(folder, name);
  mkdirSync(project);
  writeFileSync(join(project, 'package.json'), '{ "name": "shop", "version": "1.0.0", "type": "module" }');
  return project;
}

const PROGRAM = `import { FunkNode, type NodeOptions } from 'funknode';
import { connectKv, openClusterReader } from 'funknode/client';
import { inspectDirectory } from 'funknode/offline';
import { coordination } from 'funknode/recipes';
import { ShardRouter, shardOfKey } from 'funknode/routing';

const options: NodeOptions = { zeroconf: true };
// @ts-expect-error a wrong type is found: the types are there
const wrong: NodeOptions = { zeroconf: 'perhaps' };
const node: FunkNode = new FunkNode(options);
console.log(node.state, shardOfKey({ shardCount: 10, shardHash: 'crc64' }, 'a'), [wrong, connectKv, openClusterReader, inspectDirectory, coordination, ShardRouter].length);
`;

/** Asserts that the types, the library and both programs work in a project that has installed the package. */
async function assertUsable(project: string): Promise<void> {
  assert.match(run(project, 'npx', ['--no-install', 'funknode', '--version']), /^\d+\.\d+\.\d+$/m);
  assert.match(run(project, 'npx', ['--no-install', 'funkctl', '--help']), /status/);

  mkdirSync(join(project, 'node_modules', '@types'), { recursive: true });
  const types = join(project, 'node_modules', '@types', 'node');
  if (!existsSync(types)) cpSync(join(ROOT, 'node_modules', '@types', 'node'), types, { recursive: true });
  writeFileSync(join(project, 'shop.ts'), PROGRAM);
  const strict = [
    '--strict',
    '--module',
    'nodenext',
    '--target',
    'es2025',
    '--types',
    'node',
    '--skipLibCheck',
    'false',
  ];
  run(project, process.execPath, [join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc'), ...strict, 'shop.ts']);
  assert.equal(run(project, process.execPath, ['shop.js']), 'Invalid 4 6\n');
  assert.ok(existsSync(join(project, 'node_modules', 'funknode', 'THIRD-PARTY-NOTICES')));
  await assertRuns(project, PATH);
  for (const isSecured of [false, true]) await assertClusterWorks(project, { isSecured });
}

/** Asserts that a node with a data directory starts, responds to `funkctl`, and stops gracefully. */
async function assertRuns(project: string, path: string): Promise<void> {
  const management = `127.0.0.1:${await freePort()}`;
  const cluster = ['--cluster-name', `install-${process.pid}`, '--interface', '127.0.0.1', '--bootstrap'];
  const place = ['--management-endpoint', management, '--data-dir', join(project, 'data')];
  const program = join(project, 'node_modules', '.bin', 'funknode');
  const bundle = join(project, 'node_modules', 'funknode', 'dist', 'bundle', 'funknode.cjs');
  assert.ok(existsSync(bundle), 'the programs are bundled');
  const node = spawn(program, [...cluster, ...place], {
    env: { ...process.env, PATH: path },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let output = '';
  for (const stream of [node.stdout, node.stderr])
    stream.on('data', (bytes: Buffer) => {
      output += bytes.toString();
    });
  const ended = new Promise<number | null>((resolve) => node.once('close', resolve));
  try {
    await until(
      'the node is Operational',
      () => (node.exitCode === null ? output.includes('"to":"Operational"') || output : assert.fail(output)),
      120_000,
    );
    assert.match(
      run(project, 'npx', ['--no-install', 'funkctl', '--endpoint', management, 'status'], path),
      /Operational/,
    );
    node.kill('SIGTERM');
    assert.equal(await ended, 0, output);
  } finally {
    node.kill('SIGKILL');
  }
}

describe('installing the package', () => {
  it('works from the tarball', async () => {
    run(ROOT, 'npm', ['pack', '--ignore-scripts', '--loglevel=error', '--pack-destination', folder]);
    const tarball = readdirSync(folder).find((name) => name.endsWith('.tgz')) ?? '';
    const project = newProject('from-tarball');
    run(project, ...npmOnline([...INSTALL, join(folder, tarball)]));
    await assertUsable(project);
  });

  it('works from a git URL', async () => {
    const repository = join(folder, 'repository');
    for (const path of trackedPaths()) cpSync(join(ROOT, path), join(repository, path));
    const git = (...args: readonly string[]): string =>
      run(repository, 'git', ['-c', 'user.name=t', '-c', 'user.email=t@localhost', ...args]);
    git('init', '--quiet');
    git('add', '--all');
    git('commit', '--quiet', '--message', 'as it is');
    const project = newProject('from-git');
    run(project, ...npmOnline([...INSTALL, `git+file://${repository}`]));
    await assertUsable(project);
  });

  it('works with the BusyBox tools', { skip: skipWithout('busybox') }, async () => {
    const tools = join(folder, 'busybox');
    mkdirSync(tools);
    const busybox = programPath('busybox') as string;
    const names = run(folder, busybox, ['--list']).trim().split('\n');
    for (const name of names) symlinkSync(busybox, join(tools, name));
    // Debian builds BusyBox without `flock`, while Alpine includes it. `test/io/storage/data-directory.test.ts` covers
    // the options of the BusyBox version.
    if (!names.includes('flock')) symlinkSync(programPath('flock') as string, join(tools, 'flock'));
    symlinkSync(process.execPath, join(tools, 'node'));
    symlinkSync(programPath('npx') as string, join(tools, 'npx'));
    await assertRuns(join(folder, 'from-tarball'), tools);
  });
});

/** Copies the build scripts, but stubs out the console, the bundles and the option types, which need the whole project. */
function copyBuild(checkout: string): void {
  const scripts = ['build.mjs', 'tsconfig.package.json', 'test-globals.d.ts'].map((name) => `scripts/${name}`);
  for (const path of [...scripts, 'package.json', 'tsconfig.json']) cpSync(join(ROOT, path), join(checkout, path));
  writeFiles(checkout, {
    'THIRD-PARTY-NOTICES': '',
    'scripts/generate-option-types.mjs': 'export const writeOptionTypes = () => undefined;\n',
    'scripts/build-page.mjs': 'export const buildPage = () => [];\n',
    'scripts/build-package.mjs': `export const buildPackage = () => { console.log('bundled'); return true; };\n`,
  });
}

function createCheckout(name: string, files: Readonly<Record<string, string>>): string {
  const checkout = join(folder, name);
  copyBuild(checkout);
  symlinkSync(join(ROOT, 'node_modules'), join(checkout, 'node_modules'));
  writeFiles(checkout, {
    'src/one.ts': 'export const one = 1;\n',
    'src/servers/console/page/tsconfig.json': '{ "compilerOptions": { "noEmit": true, "lib": ["es5"] } }',
    'src/servers/console/page/main.ts': '',
    ...files,
  });
  return checkout;
}

function runScript(checkout: string, name: string): string {
  return run(checkout, 'npm', ['run', '--silent', name]);
}

describe('building a checkout', () => {
  it('builds only the package on installation, and does not build it again for the tests', () => {
    const checkout = createCheckout('stages', { 'test/one.test.ts': "import 'esbuild';\nimport 'express';\n" });
    assert.equal(runScript(checkout, 'prepare'), 'bundled\n');
    assert.equal(runScript(checkout, 'prestart'), '');
    assert.ok(!existsSync(join(checkout, 'dist/test')));
    const emittedMs = statSync(join(checkout, 'dist/src/one.js')).mtimeMs;
    assert.equal(runScript(checkout, 'build'), '');
    assert.equal(statSync(join(checkout, 'dist/src/one.js')).mtimeMs, emittedMs);

    writeFiles(checkout, { 'test/two.test.ts': 'export const two = 2;\n' });
    assert.equal(runScript(checkout, 'build'), '');
    assert.match(readFileSync(join(checkout, 'dist/test/two.test.js'), 'utf8'), /two = 2/);
    writeFiles(checkout, { 'src/one.ts': 'export const one = 3;\n' });
    assert.equal(runScript(checkout, 'build'), 'bundled\n');
  });

  it('reports the type errors that installation ignored', () => {
    for (const [index, path] of ['src/one.ts', 'src/servers/console/page/main.ts'].entries()) {
      const checkout = createCheckout(`type-error-${index}`, { [path]: 'export const one: string = 1;\n' });
      runScript(checkout, 'prepare');
      assert.throws(() => runScript(checkout, 'build'), { stdout: new RegExp(`${path}.*TS2322`) });
    }
  });

  it('waits for a build in progress, and removes output whose source is gone', async () => {
    const checkout = createCheckout('checkout', { 'dist/src/gone.js': '' });
    const other = spawn('flock', [join(checkout, 'dist', '.lock'), 'cat'], { stdio: ['pipe', 'pipe', 'inherit'] });
    // Once the process echoes the input, it holds the lock.
    other.stdin.write('building');
    await once(other.stdout, 'data');
    const build = spawn(process.execPath, ['scripts/build.mjs'], { cwd: checkout, stdio: 'inherit' });
    await new Promise((resolve) => setTimeout(resolve, 2_000));
    assert.deepEqual(readdirSync(join(checkout, 'dist', 'src')), ['gone.js'], 'nothing is written beside the other');
    other.stdin.end();
    const [code] = (await once(build, 'exit')) as [number];
    assert.equal(code, 0);
    const built = readdirSync(join(checkout, 'dist', 'src'));
    assert.deepEqual([built.includes('one.js'), built.includes('gone.js')], [true, false]);
  });

  it('is skipped when npm triggers it automatically and development dependencies are missing', () => {
    const checkout = join(folder, 'production');
    copyBuild(checkout);
    run(checkout, process.execPath, ['scripts/build.mjs', '--if-possible']);
    assert.throws(() => run(checkout, process.execPath, ['scripts/build.mjs']), /run npm ci/);
  });
});
