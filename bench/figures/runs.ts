/** Runs benchmarks one at a time, and keeps what they have recorded. */
import { execFileSync, spawnSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { availableParallelism, cpus } from 'node:os';
import { join } from 'node:path';
import { ROOT } from '../../test/tools/source-tree.ts';
import { ETCD_VERSION } from '../lib/debian-etcd.ts';
import { computeSpread, print, type Spread } from '../lib/report.ts';

const PRODUCT: readonly string[] = ['src', 'cmd', 'proto', 'package-lock.json'];
const TIMEOUT_MS: number = 20 * 60_000;

export interface Run {
  readonly command: string;
  /** Returns the values that were recorded under the name. It throws unless all of them are finite. */
  values(name: string): readonly number[];
  spread(name: string): Spread;
  median(name: string): number;
}

/** Takes a command line such as `NAME=value form.js --nodes 3`. */
export type Measure = (command: string) => Run;

function output(program: string, ...args: readonly string[]): string {
  return execFileSync(program, args, { cwd: ROOT, encoding: 'utf8' }).trim();
}

function productCommit(): string {
  if (output('git', 'status', '--porcelain', ...PRODUCT) !== '')
    throw new Error(`commit your changes to ${PRODUCT.join(', ')} first, because the figures name their commit`);
  return output('git', 'log', '-1', '--abbrev=8', '--format=%h', '--', ...PRODUCT);
}

export function describeMachine(): string {
  const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { readonly version: string };
  const versionIn = (text: string): string | undefined => /\d+\.\d+\.\d+/.exec(text)?.[0];
  const [serf, redis] = [output('serf', 'version'), output('redis-server', '--version')].map(versionIn);
  return (
    `All figures are from funknode ${version} (source of commit \`${productCommit()}\`) on Node.js ` +
    `${process.versions.node}, beside etcd ${ETCD_VERSION}, Serf ${serf} and Redis ${redis}. All nodes and clients ` +
    `share ${availableParallelism()} cores of an ${cpus()[0]?.model}.`
  );
}

export function measurer(): Measure {
  const benchmarks = output('git', 'ls-files', '--stage', 'bench/*.ts', 'scripts', ':!bench/figures*');
  const state = [productCommit(), benchmarks, process.version, cpus()[0]?.model].join();
  const directory = join(ROOT, 'dist/figures', hash('sha256', state).slice(0, 8));
  mkdirSync(directory, { recursive: true });
  return (command) => {
    const file = join(directory, `${command.replace(/\W+/g, '-')}.jsonl`);
    if (!existsSync(file)) runBenchmark(command, file);
    return readRun(command, file);
  };
}

function runBenchmark(command: string, file: string): void {
  const words = command.split(' ');
  const variables = words.filter((word) => word.includes('='));
  const [program = '', ...args] = words.slice(variables.length);
  const partial = `${file}.partial`;
  writeFileSync(partial, '');
  print(`\n$ ${command}`);
  const environment = ['--unset=BESIDE', `BENCH_RECORDS=${partial}`, ...variables];
  const { status } = spawnSync('env', [...environment, process.execPath, join(ROOT, 'dist/bench', program), ...args], {
    stdio: 'inherit',
    timeout: TIMEOUT_MS,
  });
  if (status !== 0) throw new Error(`${command} has failed, or has not finished in time`);
  renameSync(partial, file);
}

function readRun(command: string, file: string): Run {
  const lines = readFileSync(file, 'utf8').split('\n').slice(0, -1);
  const records = lines.map((line) => JSON.parse(line) as [name: string, values: number[]]);
  const values = (name: string): number[] => {
    const found = records.flatMap((record) => (record[0] === name ? record[1] : []));
    if (found.length > 0 && found.every(Number.isFinite)) return found;
    throw new Error(`${command} has no result for "${name}": delete ${file} to run it again`);
  };
  const spread = (name: string): Spread => computeSpread(values(name));
  return { command, values, spread, median: (name) => spread(name).median };
}
