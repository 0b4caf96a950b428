/**
 * Measures how long a user's test waits for the packaged `funknode/testing`. Each trial is a new process that loads the
 * package, starts two clusters in sequence, and injects faults into the second. It also reports the main thread's CPU
 * time, which depends less on machine load than elapsed time does.
 *
 * Usage: `node dist/bench/test-cluster.js --trials 15 --nodes 3`
 */
import { execFileSync } from 'node:child_process';
import { printHead, printSpread } from './lib/report.ts';
import { parseOptions } from './lib/options.ts';

const ENTRY = new URL('../lib/testing.mjs', import.meta.url).href;

const flags = parseOptions({
  trials: { fallback: 15, least: 1, most: 1_000 },
  nodes: { fallback: 3, least: 3, most: 100 },
});

const TRIAL = `
import { readFileSync } from 'node:fs';
const cpuMs = () => readFileSync('/proc/thread-self/schedstat', 'latin1').split(' ')[0] / 1e6;
const times = { 'start of Node.js, CPU time': cpuMs() };
async function measure(name, work) {
  const startedAt = performance.now();
  const cpuBefore = cpuMs();
  const result = await work();
  times[name] = performance.now() - startedAt;
  times[name + ', CPU time'] = cpuMs() - cpuBefore;
  return result;
}
const { startCluster } = await measure('import', () => import(${JSON.stringify(ENTRY)}));
const first = await measure('first start', () => startCluster({ size: ${flags.nodes} }));
await measure('stop', () => first.stop());
const cluster = await measure('second start', () => startCluster({ size: ${flags.nodes} }));
const { leader } = cluster;
await measure('kill the leader', () => cluster.kill(leader));
await measure('restart it', () => cluster.restart(leader));
await measure('partition the leader', () => cluster.partition(cluster.leader));
await measure('heal', () => cluster.heal());
await measure('advance 10 s', () => cluster.advance(10_000));
await cluster.stop();
console.log(JSON.stringify(times));
`;

printHead(`a test cluster of ${flags.nodes} nodes: ${flags.trials} trials`);
const trials = Array.from({ length: flags.trials }, () => {
  const printed = execFileSync(process.execPath, ['--input-type=module', '-e', TRIAL], { encoding: 'utf8' });
  return JSON.parse(printed) as Record<string, number>;
});
for (const name of Object.keys(trials[0] ?? {}))
  printSpread(
    name,
    trials.map((times) => times[name] ?? Number.NaN),
    'ms',
  );
