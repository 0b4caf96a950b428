/** Finds the build that an option names, and compiles it if it is a release or a commit. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { type Build, openBuild } from '../../test/compat/build.ts';
import { RELEASES, type Release, releasedBuild } from '../../test/compat/released-build.ts';
import { ROOT } from '../../test/tools/source-tree.ts';
import { BENCH_CACHE } from '../lib/debian-etcd.ts';

const BUILD_COMMIT: string = join(ROOT, 'dist/test/compat/programs/build-release.js');

export interface NamedBuild extends Build {
  readonly name: string;
}

function findCommit(name: string): string {
  if (Object.hasOwn(RELEASES, name)) return RELEASES[name as Release];
  try {
    const args = ['rev-parse', '--verify', '--short=7', '--end-of-options', `${name}^{commit}`];
    return execFileSync('git', args, { cwd: ROOT, encoding: 'utf8', stdio: 'pipe' }).trim();
  } catch {
    throw new Error(`${name} is not a release, a commit, or a directory with a package.json`);
  }
}

function commitBuild(commit: string): Build | string {
  const release = Object.entries(RELEASES).find(([, released]) => commit.startsWith(released));
  if (release !== undefined) return releasedBuild(release[0] as Release);
  const directory = join(BENCH_CACHE, `commit-${commit}`);
  mkdirSync(BENCH_CACHE, { recursive: true });
  execFileSync('flock', [`${directory}.lock`, process.execPath, BUILD_COMMIT, commit, directory], { stdio: 'pipe' });
  return openBuild(directory);
}

export function findBuild(name: string): NamedBuild {
  // npm runs scripts in the package's directory, and sets this variable to the user's.
  const directory = resolve(process.env['INIT_CWD'] ?? '.', name);
  const isDirectory = existsSync(join(directory, 'package.json'));
  const build = isDirectory ? openBuild(directory) : commitBuild(findCommit(name));
  if (typeof build === 'string') throw new Error(build);
  if (!existsSync(build.funknode)) throw new Error(`${name} has not been built: run npm run build there`);
  return { ...build, name: isDirectory ? `${basename(directory)}@${build.manifest.version}` : name };
}
