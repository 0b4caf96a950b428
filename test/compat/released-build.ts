/**
 * Provides builds of released versions to run alongside this one. Each is checked out from this repository's history,
 * compiled once, and cached by commit in `$FUNKNODE_RELEASES`, or in `funknode/releases` under the user's cache
 * directory.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { OLDEST_PEER_VERSION } from '../../src/model/cluster/features.ts';
import { type Build, openBuild } from './build.ts';

/** The commit of each release. Its data is recorded in `data/`, and its API, from the oldest peer on, in `surface/`. */
export const RELEASES = {
  '0.1.0': '74fbfdf',
  '0.2.0': 'b159bd6',
  '0.3.0': 'cd1d986',
  '0.4.0': 'd0c4733',
  '0.5.0': 'b017455',
  '0.6.0': 'ceb0fbb',
  '0.7.0': 'b049af2',
  '0.8.0': 'ea5ac7b',
  '0.9.0': 'e6ff757',
  '0.10.0': 'ecebc0e',
  '0.11.0': 'dc081a2',
} as const;
export type Release = keyof typeof RELEASES;
export const LATEST_RELEASE: Release = Object.keys(RELEASES).at(-1) as Release;
/** The oldest release whose nodes and clients must work beside this version. */
export const OLDEST_PEER: Release = OLDEST_PEER_VERSION;

const BUILD_RELEASE: string = fileURLToPath(new URL('programs/build-release.js', import.meta.url));

function cacheFolder(): string {
  const cache = process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache');
  return process.env['FUNKNODE_RELEASES'] ?? join(cache, 'funknode', 'releases');
}

/**
 * Returns the build, or the reason why it is unavailable, such as a checkout without history or an unreachable package
 * registry.
 */
export function releasedBuild(release: Release): Build | string {
  const folder = join(cacheFolder(), RELEASES[release]);
  if (existsSync(folder)) return openBuild(folder);
  mkdirSync(cacheFolder(), { recursive: true });
  // Several test files need the same build, so the first one compiles it while the others wait.
  const command = [`${folder}.lock`, process.execPath, BUILD_RELEASE, RELEASES[release], folder];
  const { status, stderr, error } = spawnSync('flock', command, { encoding: 'utf8' });
  return status === 0 ? openBuild(folder) : `version ${release} cannot be built: ${error?.message ?? stderr.trim()}`;
}

/** If the build is unavailable, skips the test, or fails it if `FUNKNODE_PEERS` is `required`, as in CI. */
export function releasedBuildOrSkip(test: TestContext, release: Release): Build | undefined {
  const released = releasedBuild(release);
  if (typeof released !== 'string') return released;
  assert.notEqual(process.env['FUNKNODE_PEERS'], 'required', released);
  test.skip(released);
  return undefined;
}
