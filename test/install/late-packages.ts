/** Detects packages that a running node loads, which would block its thread. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { buildSync } from 'esbuild';
import { IN_EVERY_THREAD } from '../support/thread-preload.ts';
import { ROOT } from '../tools/source-tree.ts';

/** Writes the probe to the project, and returns the Node.js flag that loads it. */
export function latePackageProbe(project: string): string {
  const outfile = join(project, 'late-packages.cjs');
  buildSync({
    entryPoints: [join(ROOT, 'test/install/programs/late-packages.ts')],
    format: 'cjs',
    banner: { js: IN_EVERY_THREAD },
    outfile,
  });
  return `--require=${outfile}`;
}

export function assertNoLatePackages(output: string): void {
  assert.match(output, /watching for late packages/);
  assert.deepEqual(output.match(/late package: .*/g) ?? [], []);
}
