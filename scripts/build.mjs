/**
 * Compiles the project. It runs for `npm run build` and before every script that uses the built code. Concurrent builds
 * would write the same files, so a second build waits for the first and then has nothing to do. In a checkout,
 * `npx` runs this script every time, so the script checks modification times before it starts the compiler.
 *
 * With `--package`, it builds only what is needed to run the programs and the library, and does not check types.
 * Installation, `npm pack` and `npm start` use this flag.
 *
 * With `--if-possible`, the build is skipped if its tools are not installed. This flag is passed by the `prepare`
 * script, which npm runs in a checkout and when installing from a git URL. `prepack` omits it, so that a tarball never
 * lacks the programs.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildPackage } from './build-package.mjs';
import { buildPage } from './build-page.mjs';
import { writeOptionTypes } from './generate-option-types.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));
const dist = join(root, 'dist');
const PACKAGE_SOURCES = ['src', 'cmd', 'scripts', 'tsconfig.json', 'package.json', 'package-lock.json'];
const ALL_SOURCES = [...PACKAGE_SOURCES, 'test', 'examples', 'bench'];
/** The modification time of each marker file is the start time of the last successful build of that kind. */
const PACKAGE_MARKER = join(dist, '.package-built');
const FULL_MARKER = join(dist, '.built');

/**
 * Returns true if none of the sources has been changed, added or deleted since the marker's build. Adding or deleting a
 * file updates its directory's modification time.
 */
function isCurrent(marker, sources) {
  const builtMs = statSync(marker, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  const isOlder = (path) => statSync(path).mtimeMs < builtMs;
  return sources
    .map((name) => join(root, name))
    .every((path) => {
      if (!existsSync(path)) return true;
      if (!isOlder(path)) return false;
      return (
        statSync(path).isFile() || readdirSync(path, { recursive: true }).every((name) => isOlder(join(path, name)))
      );
    });
}

function findCompiler() {
  try {
    return join(dirname(createRequire(import.meta.url).resolve('typescript/package.json')), 'bin', 'tsc');
  } catch {
    return undefined; // The development packages are not installed.
  }
}

/** Returns true if the compiler succeeded. */
function compile(tsc, project) {
  const options = { cwd: root, stdio: 'inherit' };
  const command = [tsc, '-p', project];
  mkdirSync(dist, { recursive: true });
  const locked = spawnSync('flock', [join(dist, '.lock'), process.execPath, ...command], options);
  // Without `flock`, builds run unlocked, which is a problem only if they run concurrently.
  const { status, error } = locked.error?.code === 'ENOENT' ? spawnSync(process.execPath, command, options) : locked;
  if (error !== undefined) console.error(`failed to start the compiler: ${error.message}`);
  return status === 0;
}

/** Removes output whose source no longer exists. Otherwise, a renamed test would run under both names. */
function removeOrphans() {
  for (const name of readdirSync(dist, { recursive: true })) {
    const source = /^(.*)(?:\.d\.ts|\.js)(?:\.map)?$/.exec(name)?.[1];
    if (source !== undefined && !existsSync(join(root, `${source}.ts`))) rmSync(join(dist, name), { force: true });
  }
}

function mark(marker, time) {
  writeFileSync(marker, '');
  utimesSync(marker, time, time);
}

function isPackageCurrent() {
  return existsSync(join(root, 'THIRD-PARTY-NOTICES')) && isCurrent(PACKAGE_MARKER, PACKAGE_SOURCES);
}

/** Returns true if the build may be skipped. */
function reportMissing(tool) {
  console.error(`funknode was not built, because ${tool} is not installed: run npm ci first`);
  return process.argv.includes('--if-possible');
}

/** Resolves with true if the build succeeded. */
async function build(tsc, isFull) {
  if (isPackageCurrent() && (!isFull || isCurrent(FULL_MARKER, ALL_SOURCES))) return true;
  await writeOptionTypes();
  const startedAt = new Date();
  if (!compile(tsc, isFull ? '.' : 'scripts/tsconfig.package.json')) return false;
  removeOrphans();
  if (!isPackageCurrent()) {
    const pageInputs = await buildPage(root);
    if (!(await buildPackage(root, pageInputs))) return reportMissing('esbuild');
    mark(PACKAGE_MARKER, startedAt);
  }
  // `cmd/bundle.ts` runs the bundle only if the compiler has not run since this file was written.
  writeFileSync(join(dist, '.bundled'), '');
  if (!isFull) return true;
  if (!isCurrent(FULL_MARKER, PACKAGE_SOURCES) && !compile(tsc, 'src/servers/console/page')) return false;
  mark(FULL_MARKER, startedAt);
  return true;
}

const tsc = findCompiler();
const isOk = tsc === undefined ? reportMissing('TypeScript') : await build(tsc, !process.argv.includes('--package'));
if (!isOk) process.exitCode = 1;
