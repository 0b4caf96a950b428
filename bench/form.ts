/**
 * Measures cluster formation. Starts N processes simultaneously with empty data directories, and measures the time
 * until all are Operational with the same shard map, which includes all of them.
 *
 * Usage: `node dist/bench/form.js --nodes 3 --trials 10`. Set `BESIDE` to repeat the run with another build.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { forEachBuild } from './lib/builds.ts';
import { formatLastStates, startCluster, whenOperational, whenSettled } from './lib/cluster.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll } from './lib/program.ts';
import { print, printHead, printSpread } from './lib/report.ts';
import { parseOptions } from './lib/options.ts';

const FORM_MS = 30_000;
/**
 * How long the cluster is observed after it has formed. Its leader and shard map should not change during this time.
 */
const WATCH_MS = 2_000;

const flags = parseOptions({
  nodes: { fallback: 3, least: 1, most: 25 },
  trials: { fallback: 10, least: 1, most: 1_000 },
});

interface Formed {
  /** The time from the first spawn until all nodes are Operational. */
  readonly operationalMs: number;
  /**
   * The time from the first spawn to the last node's first log line. It covers loading the program and opening the data
   * directory, before any message is sent.
   */
  readonly startedMs: number;
  readonly wavered: boolean;
}

/** Returns the number of voters after all promotions, which is odd and by default at most five. */
function votersAmong(nodes: number): number {
  return Math.min(5, nodes % 2 === 1 ? nodes : nodes - 1);
}

async function form(trial: number, main: string | undefined): Promise<Formed | undefined> {
  const { nodes: count } = flags;
  const nodes = startCluster(
    `form-${process.pid}-${trial}${main === undefined ? '' : '-beside'}`,
    { voters: count },
    main,
  );
  const begunAt = nodes[0]?.startedAt ?? 0;
  const at = await whenOperational(nodes, count, FORM_MS);
  if (at === undefined) {
    print(`trial ${trial}: did not form\n${formatLastStates(nodes)}`);
    return undefined;
  }
  await sleep(WATCH_MS);
  const wavered = nodes.some((node) => node.lines.some((line) => line.at > at && line.event === 'stateChanged'));
  if ((await whenSettled(nodes, { owners: nodes, voters: votersAmong(count), ms: FORM_MS })) === undefined) {
    print(`trial ${trial}: formed, and did not settle\n${formatLastStates(nodes)}`);
    return undefined;
  }
  const startedAt = nodes.map((node) => node.lines.find((line) => line.event === 'started')?.at ?? Number.NaN);
  return { operationalMs: at - begunAt, startedMs: Math.max(...startedAt) - begunAt, wavered };
}

async function run(main: string | undefined): Promise<void> {
  printHead(`formation: ${flags.nodes} nodes at once, ${flags.trials} trials`);
  const formed: Formed[] = [];
  for (let trial = 1; trial <= flags.trials; trial++) {
    const one = await form(trial, main);
    await killAll();
    if (one !== undefined) formed.push(one);
  }
  const times = (of: keyof Formed): number[] => formed.map((one) => Number(one[of]));
  printSpread('spawn -> last process has started', times('startedMs'), 'ms');
  printSpread('spawn -> all Operational under one map', times('operationalMs'), 'ms');
  const { length: wavered } = formed.filter((one) => one.wavered);
  print(`failed: ${flags.trials - formed.length} of ${flags.trials}; changed state again within 2 s: ${wavered}`);
  if (formed.length < flags.trials) process.exitCode = 1;
}

await inOwnNetwork(() => forEachBuild(run));
