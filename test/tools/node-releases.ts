/**
 * Provides other Node.js releases for Linux from npm's `node-linux-*` packages. Each is downloaded once, into
 * `funknode/node` in the user's cache directory.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { npmOnline } from './network-isolation.ts';

/** The range of supported releases. */
export const OLDEST_NODE = '26.0.0';
export const LATEST_NODE = '26.15.1';

/**
 * Returns the path of the binary, in a directory that contains nothing else. `version` must be exact, such as `26.0.0`.
 */
export function nodeBinary(version: string, arch: string = process.arch): string {
  const cache = process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache');
  const folder = join(cache, 'funknode', 'node', `${version}-${arch}`);
  const binary = join(folder, 'node');
  if (existsSync(binary)) return binary;
  mkdirSync(folder, { recursive: true });
  const draft = mkdtempSync(`${folder}-draft-`);
  try {
    const name = `node-linux-${arch}`;
    // `--force` permits a package for another architecture.
    const flags = ['--force', '--ignore-scripts', '--no-save', '--no-audit', '--no-fund', '--loglevel=error'];
    execFileSync(...npmOnline(['install', ...flags, '--prefix', draft, `${name}@${version}`]), { stdio: 'pipe' });
    renameSync(join(draft, 'node_modules', name, 'bin', 'node'), binary);
  } finally {
    rmSync(draft, { recursive: true, force: true });
  }
  return binary;
}
