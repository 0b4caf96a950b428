/** Creates a project outside this checkout that has the `npm pack` tarball installed. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { npmOnline } from '../tools/network-isolation.ts';
import { ROOT } from '../tools/source-tree.ts';

/**
 * Creates the project in the directory `project`. Set `FUNKNODE_TARBALL` to install that tarball instead of packing
 * this checkout.
 */
export function createPackedProject(project: string, otherPackages: readonly string[] = []): void {
  mkdirSync(project, { recursive: true });
  writeFileSync(join(project, 'package.json'), '{ "name": "shop", "version": "1.0.0", "type": "module" }');
  const tarball = process.env['FUNKNODE_TARBALL'] ?? pack(project);
  npm(project, ['install', '--prefer-offline', '--no-audit', '--no-fund', tarball, ...otherPackages]);
}

function pack(destination: string): string {
  const printed = npm(ROOT, ['pack', '--ignore-scripts', '--pack-destination', destination]);
  return join(destination, printed.trim().split('\n').at(-1) ?? '');
}

function npm(cwd: string, args: readonly string[]): string {
  return execFileSync(...npmOnline([...args, '--loglevel=error']), {
    cwd,
    encoding: 'utf8',
    stdio: 'pipe',
    timeout: 900_000,
  });
}
