/**
 * Runs an embedded node, followed by `programs/checks.ts`, as the application of a project that has
 * installed the package.
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { after } from 'node:test';
import { transformSync } from 'esbuild';
import type { NodeOptions } from '../../src/index.ts';
import { tempDir } from '../support/temp-dir.ts';
import { ROOT } from '../tools/source-tree.ts';

const ENDPOINTS = ['serf', 'raft', 'management', 'liveness', 'http', 'client'];
/** Without these variables, Bun and Deno would send crash reports and check for updates. */
const OFFLINE = { DO_NOT_TRACK: '1', DENO_NO_UPDATE_CHECK: '1', NO_COLOR: '1', CI: '1' };

const STEPS = `
  const node = new FunkNode({ shardHash: 'murmur3', zeroconf: true, ...OPTIONS });
  await node.start();
  await node.ready();
  console.log('cart-17 is served here, fencing token ' + node.owns(node.shardOf('cart-17'))?.epoch);
  await check(node);
  await node.stop();
`;

export interface RunOptions {
  readonly node?: NodeOptions;
  /** The checks to run. `recipe` is faster because it skips the servers and the second node. */
  readonly checks?: 'all' | 'recipe';
}

/** Returns a directory that is deleted after all tests in the file have run. */
export function scratchDirectory(): string {
  const directory = tempDir('loading');
  after(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

export function writeFiles(directory: string, files: Readonly<Record<string, string>>): void {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text);
  }
}

/** Returns a TypeScript module that exports the example as `async function example()`, followed by `end`. */
export function exampleSource(end = 'void example();'): string {
  const checks = readFileSync(join(ROOT, 'test/install/programs/checks.ts'), 'utf8');
  return `${checks}\nexport async function example(): Promise<void> {${STEPS}}\n${end}\n`;
}

export function exampleScript(format: 'cjs' | 'esm', end?: string): string {
  return transformSync(exampleSource(end), { loader: 'ts', format, target: 'node26' }).code;
}

/**
 * Runs a command with an empty home directory. Its nodes use a unique cluster name and stay on the loopback interface.
 * Rejects unless the exit code is 0.
 */
export function run(
  cwd: string,
  [command = '', ...args]: readonly string[],
  { node, checks = 'all' }: RunOptions = {},
): Promise<string> {
  const home = tempDir('home');
  const ports = Object.fromEntries(ENDPOINTS.map((name) => [`${name}Endpoint`, '127.0.0.1:0']));
  const own = { interface: '127.0.0.1', clusterName: `example-${randomUUID().slice(0, 8)}`, ...ports, ...node };
  const PATH = `${dirname(process.execPath)}:${process.env['PATH']}`;
  const env = { ...OFFLINE, PATH, HOME: home, EXAMPLE_OPTIONS: JSON.stringify(own), EXAMPLE_CHECKS: checks };
  return new Promise((resolve, reject) => {
    execFile(command, args, { cwd, env, timeout: 300_000, killSignal: 'SIGKILL' }, (error, stdout, stderr) => {
      rmSync(home, { recursive: true, force: true });
      if (error === null) resolve(stdout + stderr);
      else
        reject(new Error(`${command} ${args.join(' ')} ended with ${error.signal ?? error.code}:\n${stdout}${stderr}`));
    });
  });
}

/** Asserts that the command runs the example successfully, and returns its output. */
export async function assertExampleRuns(
  cwd: string,
  command: readonly string[],
  options?: RunOptions,
): Promise<string> {
  const output = await run(cwd, command, options);
  assert.match(output, /cart-17 is served here, fencing token \d+/);
  assert.match(output, /all checks passed/);
  return output;
}
