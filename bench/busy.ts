/**
 * Runs a stable cluster on a machine whose CPUs are busy with other work. All nodes stay up, so every election, lost
 * lease and member reported dead is a false alarm. `--busy` is the load on each CPU, in percent.
 *
 * Usage: `node dist/bench/busy.js --voters 3 --minutes 30 --busy 80`
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatLastStates, startCluster, whenSettled } from './lib/cluster.ts';
import type { Funknode } from './lib/funknode.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll } from './lib/program.ts';
import { load, print, printHead } from './lib/report.ts';
import { parseOptions } from './lib/options.ts';

const SETTLE_MS = 60_000;
/** The time allowed for the initial elections and the first shard map. */
const QUIET_MS = 5_000;
const FALSE_ALARMS = [
  'leaderLost',
  'leaderChanged',
  'leaseLost',
  'memberFailed',
  'memberSuspected',
  'stateChanged',
] as const;
/** A script that uses the CPU for the fraction `share` of every 100 ms, and exits after `ms`. */
const HOG = `
const [share, ms] = process.argv.slice(1).map(Number);
const end = performance.now() + ms;
const work = () => {
  const from = performance.now();
  while (performance.now() - from < share) Math.sqrt(from);
  if (from < end) setTimeout(work, 100 - share);
};
work();`;

const flags = parseOptions({
  voters: { fallback: 3, least: 1, most: 7 },
  minutes: { fallback: 5, least: 1, most: 120 },
  busy: { fallback: 80, least: 0, most: 99 },
});

async function main(): Promise<void> {
  const ms = flags.minutes * 60_000;
  printHead(
    `busy: ${flags.voters} voters, ${availableParallelism()} CPUs each ${flags.busy} % busy, ${flags.minutes} min`,
  );
  const hogs = flags.busy === 0 ? [] : Array.from({ length: availableParallelism() }, () => hog(ms + SETTLE_MS));
  try {
    const nodes = startCluster(`busy-${process.pid}`, { voters: flags.voters });
    const leader = await whenSettled(nodes, { owners: nodes, voters: flags.voters, ms: SETTLE_MS });
    if (leader === undefined) throw new Error(`did not settle\n${formatLastStates(nodes)}`);
    await sleep(QUIET_MS);
    const from = performance.now();
    await sleep(ms);
    report(nodes, from);
    await killAll();
  } finally {
    for (const process of hogs) process.kill('SIGKILL');
  }
}

function hog(ms: number): ChildProcess {
  return spawn(process.execPath, ['--eval', HOG, String(flags.busy), String(ms)], { stdio: 'ignore' });
}

function report(nodes: readonly Funknode[], from: number): void {
  for (const event of FALSE_ALARMS) {
    const counts = nodes.map((node) => node.count(event, from));
    print(`${event.padEnd(16)} ${counts.reduce((sum, count) => sum + count, 0)}  (by node: ${counts.join(' ')})`);
  }
  for (const { id, lines } of nodes)
    for (const { at, event, fields } of lines)
      if (at >= from && event === 'leaderLost')
        print(`  ${id} after ${Math.round((at - from) / 1_000)} s: ${String(fields['msg'])}`);
  print(`# load average at the end ${load()}`);
}

await inOwnNetwork(main);
