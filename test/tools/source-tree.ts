/** Lists the tracked files of this repository, and resolves their imports. */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import { fileURLToPath } from 'node:url';

const IGNORED = /^(?:\.git|node_modules|dist|coverage|.*\.tgz)$/;

/** The root of the checkout, which is found from both the built file and the source. */
export const ROOT: string = checkoutRoot(dirname(fileURLToPath(import.meta.url)));

export interface SourceFile {
  /** The path relative to the root of the checkout, with forward slashes. */
  readonly path: string;
  readonly text: string;
}

/** Returns the files that git tracks, plus untracked files that are not ignored. */
export function trackedPaths(): string[] {
  const hasGit = existsSync(join(ROOT, '.git')) && spawnSync('git', ['--version']).error === undefined;
  return (hasGit ? listWithGit() : listWithoutGit('')).sort();
}

/** Lists the files in an unpacked archive or on a machine without git, skipping the entries named in `.gitignore`. */
function listWithoutGit(folder: string): string[] {
  return readdirSync(join(ROOT, folder), { withFileTypes: true })
    .filter(({ name }) => !IGNORED.test(name))
    .flatMap((entry) => (entry.isDirectory() ? listWithoutGit(`${folder}${entry.name}/`) : [folder + entry.name]));
}

function listWithGit(): string[] {
  const listed = execFileSync('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], {
    cwd: ROOT,
    encoding: 'utf8',
    maxBuffer: 64 << 20,
  });
  return [...new Set(listed.split('\0'))].filter((path) => path !== '' && existsSync(join(ROOT, path)));
}

export function readTracked(path: string): SourceFile {
  return { path, text: readFileSync(join(ROOT, path), 'utf8') };
}

/**
 * Resolves an import such as `../x.ts` in `importer` to a path from the root of the checkout. Returns undefined for a
 * package or a `node:` module.
 */
export function resolveRelative(importer: string, from: string): string | undefined {
  return from.startsWith('.') ? posix.normalize(posix.join(posix.dirname(importer), from)) : undefined;
}

/** Returns the package name of a bare import, as `@scope/name` or `name`. */
export function packageOf(from: string): string {
  return from
    .split('/')
    .slice(0, from.startsWith('@') ? 2 : 1)
    .join('/');
}

function checkoutRoot(start: string): string {
  let folder = start;
  while (!existsSync(join(folder, 'package.json')) || !existsSync(join(folder, 'tsconfig.json'))) {
    const above = dirname(folder);
    if (above === folder) throw new Error(`no repository root found above ${start}`);
    folder = above;
  }
  return folder;
}
