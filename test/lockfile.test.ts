/**
 * Checks that the lock file is complete for every platform, and independent of the registry that it is installed from.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { ROOT } from './tools/source-tree.ts';

interface LockedPackage {
  readonly version?: string;
  readonly resolved?: string;
  readonly integrity?: string;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
  readonly hasInstallScript?: boolean;
  readonly engines?: { readonly node?: string };
}

const lock = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8')) as {
  readonly packages: Readonly<Record<string, LockedPackage>>;
};
const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as {
  readonly allowScripts: Readonly<Record<string, boolean>>;
};
const locked: readonly (readonly [string, LockedPackage])[] = Object.entries(lock.packages);

describe('package-lock.json', () => {
  it('lists every optional platform package, because npm silently skips any that the lock file omits', () => {
    const missing = locked.flatMap(([path, entry]) =>
      Object.keys(entry.optionalDependencies ?? {})
        .filter(
          (name) => !foldersAbove(path).some((folder) => lock.packages[`${folder}node_modules/${name}`] !== undefined),
        )
        .map((name) => `${path} wants ${name}`),
    );
    assert.deepEqual(missing, []);
  });

  it('contains no URLs, and has a checksum for every package', () => {
    assert.deepEqual(
      locked.filter(([, entry]) => entry.resolved !== undefined).map(([path]) => path),
      [],
    );
    assert.deepEqual(
      locked.filter(([path, entry]) => path !== '' && entry.integrity === undefined).map(([path]) => path),
      [],
    );
  });

  it('has an allowScripts entry for every package with an install script', () => {
    const undecided = locked
      .filter(([, entry]) => entry.hasInstallScript === true)
      .map(([path]) => path.slice(path.lastIndexOf('node_modules/') + 'node_modules/'.length))
      .filter((name) => manifest.allowScripts[name] === undefined);
    assert.deepEqual(undecided, []);
  });
});

/**
 * Returns the directories in which npm looks for a dependency, nearest first. For `node_modules/a/node_modules/b`,
 * these are its own directory, `a`'s directory and the root.
 */
function foldersAbove(path: string): string[] {
  const folders = [''];
  for (let at = path.indexOf('node_modules/'); at !== -1; at = path.indexOf('node_modules/', at + 1)) {
    if (at > 0) folders.push(path.slice(0, at));
  }
  if (path !== '') folders.push(`${path}/`);
  return folders;
}
