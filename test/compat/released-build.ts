/**
 * Released versions as builds, to run beside this one. Each is taken from this checkout's history, compiled once, and kept under its commit in
 * `$FUNKNODE_RELEASES`, or in `funknode/releases` of the user's cache directory.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { type Build, openBuild } from './build.ts';

/** The commit of each release. Its options, types and data are recorded in `surface/` and `data/`. */
export const RELEASES = { '0.1.0': '74fbfdf', '0.2.0': 'b159bd6' } as const;
export type Release = keyof typeof RELEASES;

const BUILD_RELEASE: string = fileURLToPath(new URL('programs/build-release.js', import.meta.url));

function cacheFolder(): string {
  const cache = process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache');
  return process.env['FUNKNODE_RELEASES'] ?? join(cache, 'funknode', 'releases');
}

/** Returns the build, or why there is none: this checkout has no history, or no package registry is reachable. */
export function releasedBuild(release: Release): Build | string {
  const folder = join(cacheFolder(), RELEASES[release]);
  if (existsSync(folder)) return openBuild(folder);
  mkdirSync(cacheFolder(), { recursive: true });
  // Several test files need the same build: the first compiles it while the others wait.
  const command = [`${folder}.lock`, process.execPath, BUILD_RELEASE, RELEASES[release], folder];
  const { status, stderr, error } = spawnSync('flock', command, { encoding: 'utf8' });
  return status === 0 ? openBuild(folder) : `version ${release} cannot be built: ${error?.message ?? stderr.trim()}`;
}

/** Without the build, the test is skipped, or fails if `FUNKNODE_PEERS` is `required`, as in CI. */
export function releasedBuildOrSkip(test: TestContext, release: Release): Build | undefined {
  const released = releasedBuild(release);
  if (typeof released !== 'string') return released;
  assert.notEqual(process.env['FUNKNODE_PEERS'], 'required', released);
  test.skip(released);
  return undefined;
}
