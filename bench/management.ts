/**
 * Measures what clients cost a three-node cluster with default timing. It exits with 1 if they cause an election, a
 * lost lease or a longer lease in this build.
 *
 *   node dist/bench/management.js [--parts bursts,fleet,cost] [--cases TEXT] [--security tls] [--host embedded]
 */
import { forEachBuild } from './lib/builds.ts';
import { parseOptions } from './lib/options.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { printHead } from './lib/report.ts';
import { measureBursts } from './management/bursts.ts';
import { measureCallCost } from './management/call-cost.ts';
import { Cluster } from './management/cluster.ts';
import { measureFleet } from './management/fleet.ts';

const flags = parseOptions({
  parts: { text: 'a comma-separated list of bursts, fleet and cost (all)' },
  cases: { text: 'a regular expression for the names of the bursts and restarts (all)' },
  program: { text: 'the start.js of an installed package, to measure in place of this build' },
  security: { choices: ['none', 'tls'] },
  host: { choices: ['program', 'embedded'] },
  // The stall probe wakes a node every millisecond, so turn it off to measure idle nodes or the cost of a call.
  stalls: { choices: ['on', 'off'] },
  shards: { fallback: 10_000, least: 3, most: 65_535 },
  seconds: { fallback: 2, least: 1, most: 60 },
  callers: { fallback: 1_000, least: 1, most: 6_000 },
  watchers: { fallback: 1_000, least: 0, most: 5_376 },
  'watchers-on': { choices: ['leader', 'all'] },
  pairs: { fallback: 5, least: 1, most: 1_000 },
  depth: { fallback: 64, least: 1, most: 128 },
  readers: { fallback: 300, least: 0, most: 6_000 },
});

function includes(part: string): boolean {
  return flags.parts === '' || flags.parts.split(',').includes(part);
}

await inOwnNetwork(async () => {
  printHead(`clients of three nodes: ${flags.host}, security ${flags.security}, ${flags.shards} shards`);
  const options = {
    ...flags,
    cases: new RegExp(flags.cases),
    isSpread: flags['watchers-on'] === 'all',
    ms: flags.seconds * 1_000,
  };
  await forEachBuild(async (beside) => {
    const main = beside ?? (flags.program || undefined);
    const isSecured = flags.security === 'tls';
    const isEmbedded = flags.host === 'embedded';
    // The probe does not run in an embedded node's thread.
    const hasProbe = flags.stalls === 'on' && !isEmbedded;
    const cluster = new Cluster({ main, isSecured, isEmbedded, hasProbe, shards: flags.shards });
    await cluster.settle();
    if (includes('cost')) await measureCallCost(cluster, options);
    if (includes('bursts')) await measureBursts(cluster, options);
    if (includes('fleet')) await measureFleet(cluster, options);
    if (beside === undefined && cluster.wasDisrupted) process.exitCode = 1;
  });
});
