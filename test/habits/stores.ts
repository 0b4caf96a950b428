/** Starts the stores that the table runs against, and the processes that run it. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { it } from 'node:test';
import { build, type Plugin } from 'esbuild';
import { type Endpoint, formatEndpoint } from '../../src/index.ts';
import { EtcdMembers } from '../peers/etcd-members.ts';
import { skipWithout } from '../peers/peer.ts';
import { tempDir } from '../support/temp-dir.ts';
import { ROOT } from '../tools/source-tree.ts';
import type { RemoteStore } from './habits.ts';
import { startNode } from './tables.ts';

const RUN_TIMEOUT_MS = 1_800_000;

/** Defines a test for each kind of store. */
export function onEachStore(run: (remote?: RemoteStore) => Promise<void>): void {
  const directory = tempDir('habits');
  it('hold on an embedded node', () => run());
  it('hold on a remote node', async () => {
    await using node = await startNode();
    const address = (tag: string): string => formatEndpoint(node.view().endpoints.get(tag) as Endpoint);
    await run({ kind: 'remote', client: address('ep.client'), management: address('ep.clusterfunk.management') });
  });
  it('hold on etcd', { skip: skipWithout('etcd') }, async () => {
    await using etcd = await EtcdMembers.start(directory, 1, undefined, ['--unsafe-no-fsync']);
    await run({ kind: 'etcd', client: etcd.urls[0] ?? '', management: '' });
  });
}

/** Bundles a program in this directory. It imports the built package's entry points from where `locate` says. */
export async function bundleCases(contents: string, outfile: string, locate: (entry: string) => string): Promise<void> {
  const builtPackage: Plugin = {
    name: 'built-package',
    setup: (bundler) =>
      bundler.onResolve({ filter: /\/src\// }, ({ path }) => ({
        path: locate(path.replace(/.*\/src\/(.*)\.js$/, '$1')),
        external: true,
      })),
  };
  await build({
    stdin: { contents, resolveDir: join(ROOT, 'dist/test/habits') },
    outfile,
    bundle: true,
    platform: 'node',
    format: outfile.endsWith('.cjs') ? 'cjs' : 'esm',
    ignoreAnnotations: true,
    plugins: [builtPackage],
  });
}

/** Runs Node.js, which must succeed and exit on its own. */
export async function assertPasses(args: readonly string[], cwd?: string): Promise<void> {
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined, NO_COLOR: '1' };
  const options = { cwd, env, timeout: RUN_TIMEOUT_MS, maxBuffer: 2 ** 26 };
  const [error, output] = await new Promise<[unknown, string]>((resolve) => {
    execFile(process.execPath, args, options, (failure, stdout, stderr) => resolve([failure, stdout + stderr]));
  });
  const hasWarned = /MaxListenersExceeded|failed to exit|did not exit|close timed out/.test(output);
  assert.ok(error === null && !hasWarned, output.replace(/^ *[✔✓].*\n/gm, ''));
}
