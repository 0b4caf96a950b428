/**
 * Enables Node.js's compile cache for a program. Node.js runs the cached code without authenticating it, and its
 * default directory is in the shared temporary directory, so the programs choose a directory themselves.
 */
import type { Stats } from 'node:fs';
import { createRequire } from 'node:module';

// `import` would evaluate every lazy export of these modules.
const builtIn: NodeJS.Require = createRequire(import.meta.url);
const { existsSync, lstatSync, mkdirSync, readdirSync, realpathSync, rmSync, writeFileSync } = builtIn(
  'node:fs',
) as typeof import('node:fs');
const { dirname, isAbsolute, join } = builtIn('node:path') as typeof import('node:path');
const modules = builtIn('node:module') as typeof import('node:module');

const DIRECTORY = 'funknode-compile-cache';
const ENTRY_AGE_MAX_MS = 30 * 24 * 3_600_000;
const WRITABLE_BY_OTHERS = 0o022;
/** In a directory with this bit, such as `/tmp`, only an entry's owner can rename or delete it. */
const STICKY = 0o1000;

/**
 * Enables the cache, unless there is no private directory or the user has configured it. If the program's `files` are
 * not in it yet, this returns the steps that add them, which should run once the program has done its usual work.
 *
 * Node.js caches a file as it is when it has been loaded, but V8 compiles most functions on their first call, which
 * takes a quarter of a node's startup. So the files are first loaded without the cache. When they are loaded again, V8
 * reuses the functions that it has compiled in the meantime, and Node.js caches those too.
 */
export function enableCompileCache(files: readonly string[], load: NodeJS.Require): (() => void)[] {
  const { NODE_COMPILE_CACHE, NODE_DISABLE_COMPILE_CACHE, NODE_V8_COVERAGE } = process.env;
  // Windows has no user IDs, so the directory's permissions cannot be checked.
  const user = process.geteuid?.();
  // V8's coverage is less precise for cached code.
  const isUnwanted = NODE_COMPILE_CACHE || NODE_V8_COVERAGE || NODE_DISABLE_COMPILE_CACHE !== undefined;
  if (isUnwanted || user === undefined || 'Bun' in globalThis || 'Deno' in globalThis) return [];
  const directory = privateCacheDirectory(process.env, user);
  if (directory === undefined) return [];
  // The marker only saves time. Node.js checks that an entry matches its source.
  const marker = join(directory, [process.version, ...files.map((file) => lstatSync(file).ctimeMs)].join('-'));
  const isFilled = existsSync(marker);
  if (!isFilled) for (const file of files) load(file);
  const { status } = modules.enableCompileCache(directory);
  if (isFilled || status !== modules.constants.compileCacheStatus.ENABLED) return [];
  const write = (): void => {
    modules.flushCompileCache();
    writeFileSync(marker, '');
  };
  const steps = [() => removeOldEntries(directory), ...files.map((file) => () => loadAgain(file, load)), write];
  return steps.map((step) => () => {
    try {
      // Another process may have been faster.
      if (!existsSync(marker)) step();
    } catch {
      // The disk is full, or the package has been removed. The next start tries again.
    }
  });
}

/** Each installation path and Node.js version leaves its own entries. One that is still in use is written again. */
function removeOldEntries(directory: string): void {
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    const stats = lstatSync(join(directory, name));
    if (stats.isFile() && Date.now() - stats.mtimeMs > ENTRY_AGE_MAX_MS) rmSync(join(directory, name));
  }
}

/** Loading a file of `dist/bundle` runs none of its modules. The second copy is discarded. */
function loadAgain(file: string, load: NodeJS.Require): void {
  const first = load.cache[file];
  Reflect.deleteProperty(load.cache, file);
  try {
    load(file);
  } finally {
    load.cache[file] = first;
  }
}

/**
 * Creates the directory in `$XDG_CACHE_HOME` or `~/.cache`, and returns its real path. Returns undefined if that fails, or
 * if anyone but `user` and root could change its contents.
 */
export function privateCacheDirectory({ XDG_CACHE_HOME, HOME }: NodeJS.ProcessEnv, user: number): string | undefined {
  const base = XDG_CACHE_HOME || (HOME && join(HOME, '.cache'));
  if (!base || !isAbsolute(base)) return undefined;
  try {
    // Each parent is checked first, so that root creates nothing in another user's home directory under `sudo -E`.
    const create = (path: string): string | undefined => {
      if (!existsSync(path)) {
        if (!isProtected(realpathSync.native(dirname(path)), user)) return undefined;
        mkdirSync(path, { recursive: true, mode: 0o700 });
      }
      return realpathSync.native(path);
    };
    const directory = create(base) && create(join(base, DIRECTORY));
    if (directory === undefined || !isProtected(directory, user)) return undefined;
    const { uid, mode } = lstatSync(directory);
    // Node.js creates its subdirectory with the umask's permissions, so others must not even enter this one.
    return uid === user && (mode & 0o077) === 0 ? directory : undefined;
  } catch {
    // The file system is read-only, the home directory does not exist, or --permission denies access.
    return undefined;
  }
}

/** Returns true if only `user` and root can replace this directory, or any entry of theirs in it. */
function isProtected(directory: string, user: number): boolean {
  const stats: Stats = lstatSync(directory);
  if (!stats.isDirectory() || (stats.uid !== user && stats.uid !== 0)) return false;
  if ((stats.mode & WRITABLE_BY_OTHERS) !== 0 && (stats.mode & STICKY) === 0) return false;
  return dirname(directory) === directory || isProtected(dirname(directory), user);
}
