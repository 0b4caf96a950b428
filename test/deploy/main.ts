/**
 * `npm run test:deploy [-- ENVIRONMENT[/SCENARIO]...]` runs the guides' commands and the files in examples/deploy/ on
 * real systemd, podman and Kubernetes. Each environment is a file of `node:test` tests that runs in a sandbox of its
 * own. `SCENARIO` is a part of a test's title.
 *
 * With `--keep`, the sandbox stays up after its tests, until Ctrl-C or its time limit. `FUNKNODE_TARBALL` tests that
 * tarball, with its own guides and files, instead of this checkout.
 */
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { parseArgs } from 'node:util';
import { ROOT } from '../tools/source-tree.ts';
import { parseOrExit } from '../tools/test-run.ts';
import { buildRoots } from './roots.ts';
import { runInSandbox, type SandboxOptions } from './sandbox.ts';

interface Environment extends Pick<SandboxOptions, 'cgroupVersion' | 'limitMinutes'> {
  /** The name of the file in `environments/`. */
  readonly name: string;
}

const ENVIRONMENTS: readonly Environment[] = [
  { name: 'sandbox', cgroupVersion: 2, limitMinutes: 2 },
  { name: 'systemd', cgroupVersion: 2, limitMinutes: 40 },
  { name: 'containers', cgroupVersion: 1, limitMinutes: 30 },
  { name: 'kubernetes', cgroupVersion: 1, limitMinutes: 120 },
];
const OUTPUT = join(ROOT, 'dist/deploy');

const { keep, selected } = parseOrExit(() => {
  const { values, positionals } = parseArgs({ options: { keep: { type: 'boolean' } }, allowPositionals: true });
  if (process.platform !== 'linux' || process.arch !== 'x64' || process.getuid?.() !== 0)
    throw new Error('the deployment tests must run as root on x86-64 Linux');
  const names = ENVIRONMENTS.map(({ name }) => name);
  const scenarios = new Map<string, string[]>();
  for (const argument of positionals.length > 0 ? positionals : names) {
    const [name = '', ...scenario] = argument.split('/');
    if (!names.includes(name)) throw new Error(`unknown environment "${name}": choose from ${names.join(', ')}`);
    scenarios.set(name, [...(scenarios.get(name) ?? []), scenario.join('/')]);
  }
  return { keep: values.keep === true, selected: scenarios };
});

/** Puts the tarball and its contents into `directory`. */
function pack(directory: string): void {
  mkdirSync(directory, { recursive: true });
  const given = process.env['FUNKNODE_TARBALL'];
  if (given !== undefined) copyFileSync(given, join(directory, basename(given)));
  else execFileSync('npm', ['pack', '--ignore-scripts', '--silent', '--pack-destination', directory], { cwd: ROOT });
  execFileSync('sh', ['-c', 'tar -xf ./*.tgz'], { cwd: directory });
}

const roots = parseOrExit(buildRoots);
const interruption = new AbortController();
for (const name of ['SIGINT', 'SIGTERM'] as const) process.on(name, () => interruption.abort());
const { signal } = interruption;
const results: string[] = [];

for (const { name, ...limits } of ENVIRONMENTS) {
  const scenarios = selected.get(name);
  if (scenarios === undefined || signal.aborted) continue;
  const input = join(OUTPUT, name, 'input');
  const logs = join(OUTPUT, name, 'logs');
  rmSync(join(OUTPUT, name), { recursive: true, force: true });
  pack(input);
  const tests = [
    ...['node', '--enable-source-maps', '--test-reporter=spec'],
    ...[`/checkout/dist/test/deploy/environments/${name}.js`, ...scenarios],
  ];
  const keeper = [
    'sh',
    '-c',
    '"$@"; echo "To enter the sandbox, run nsenter -at PID for its catatonit."; sleep 1d',
    '-',
  ];
  const startedAt = performance.now();
  const code = await runInSandbox([...(keep ? keeper : []), ...tests], { roots, input, logs, signal, ...limits });
  const seconds = Math.round((performance.now() - startedAt) / 1_000);
  const outcome = code === 0 ? 'passed' : `${signal.aborted ? 'interrupted' : 'FAILED'} (logs in ${logs})`;
  results.push(`${name}: ${outcome} after ${seconds} s`);
  if (code !== 0) process.exitCode = 1;
}
console.log(results.join('\n'));
if (signal.aborted) process.exitCode = 130;
