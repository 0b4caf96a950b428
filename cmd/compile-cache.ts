/**
 * Enables Node.js's compile cache for a program. Node.js runs the cached code without authenticating it, and its
 * default directory is in the shared temporary directory, so the programs choose a directory themselves.
 */
import type { Stats } from 'node:fs';

// `import` would evaluate every lazy export of these modules.
const { existsSync, lstatSync, mkdirSync, realpathSync } = process.getBuiltinModule('node:fs');
const { dirname, isAbsolute, join } = process.getBuiltinModule('node:path');

const DIRECTORY = 'funknode-compile-cache';
const WRITABLE_BY_OTHERS = 0o022;
/** In a directory with this bit, such as `/tmp`, only an entry's owner can rename or delete it. */
const STICKY = 0o1000;

/** Does nothing if there is no private directory, or if the user has configured the cache. */
export function enableCompileCache(): void {
  const { NODE_COMPILE_CACHE, NODE_DISABLE_COMPILE_CACHE } = process.env;
  // Windows has no user IDs, so the directory's permissions cannot be checked.
  const user = process.geteuid?.();
  if (NODE_COMPILE_CACHE || NODE_DISABLE_COMPILE_CACHE !== undefined || user === undefined) return;
  const directory = privateCacheDirectory(process.env, user);
  if (directory !== undefined) process.getBuiltinModule('node:module').enableCompileCache(directory);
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
