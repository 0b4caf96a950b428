/**
 * Measures the overhead of open console pages on the node that serves them. Each of the `--rounds` measures a voter for
 * `--seconds` without pages, and then while a browser shows its `--view`. The browser's own processes are not counted.
 * Opening several pages makes the overhead distinguishable from the cluster's own load.
 *
 * Any `--nodes` beyond the first three only gossip, and one of them then serves the page. Its baseline load is so low
 * that a single page is measurable.
 *
 * Usage: `node dist/bench/console.js --pages 10 --rounds 5 --seconds 60`
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Browser, type Page, startChromium } from '../test/e2e/chromium.ts';
import { formatLastStates, startCluster, whenOperational } from './lib/cluster.ts';
import type { Funknode } from './lib/funknode.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll } from './lib/program.ts';
import { load, print, printHead, printSpread } from './lib/report.ts';
import { parseOptions } from './lib/options.ts';

const FORM_MS = 120_000;
/** The time allowed for garbage from startup to be collected. */
const QUIET_MS = 20_000;

const flags = parseOptions({
  pages: { fallback: 10, least: 1, most: 40 },
  view: { choices: ['overview', 'members'] },
  nodes: { fallback: 3, least: 3, most: 30 },
  rounds: { fallback: 5, least: 1, most: 100 },
  seconds: { fallback: 60, least: 5, most: 3_600 },
});

interface Cost {
  /** The CPU usage as a percentage of one core. */
  readonly percent: number;
  readonly rssMiB: number;
}

const COSTS: readonly (readonly [name: string, unit: string, value: (cost: Cost) => number])[] = [
  ['processor', '% of one core', ({ percent }) => percent],
  ['memory (RSS)', 'MiB', ({ rssMiB }) => rssMiB],
];

async function measureCost(node: Funknode): Promise<Cost> {
  const from = node.use();
  const at = performance.now();
  await sleep(flags.seconds * 1_000);
  const to = node.use();
  return { percent: ((to.cpuMs - from.cpuMs) / (performance.now() - at)) * 100, rssMiB: to.rssMiB };
}

async function main(): Promise<void> {
  printHead(
    `console: ${flags.pages} pages (${flags.view}) on one of ${flags.nodes} nodes, ${flags.rounds} rounds of ${flags.seconds} s with and without them`,
  );
  const nodes = startCluster(`console-${process.pid}`, { voters: 3, nonMembers: flags.nodes - 3 });
  // Watch the logs, because a request to the management port would load code that the page may also need.
  const formed = await whenOperational(nodes.slice(0, 3), 3, FORM_MS);
  const node = nodes.findLast(({ id, standing }) => id !== standing.leader);
  if (formed === undefined || node === undefined) throw new Error(`did not form\n${formatLastStates(nodes)}`);
  const browser = await startChromium();
  await sleep(QUIET_MS);
  const without: Cost[] = [];
  const withPage: Cost[] = [];
  for (let round = 0; round < flags.rounds; round++) {
    without.push(await measureCost(node));
    const pages: Page[] = [];
    // Open the pages one at a time. On a busy machine, a browser that opens many at once exceeds the node's request
    // timeout.
    while (pages.length < flags.pages) pages.push(await openPage(browser, node));
    withPage.push(await measureCost(node));
    await Promise.all(pages.map((page) => page.close()));
    print(
      `round ${round + 1}: ${formatCost(without.at(-1))} without, ${formatCost(withPage.at(-1))} with the pages, load ${load()}`,
    );
  }
  await browser.close();
  for (const [name, unit, value] of COSTS) {
    printSpread(`${name} without a page`, without.map(value), unit, 2);
    const more = withPage.map((cost, round) => (value(cost) - value(without[round] as Cost)) / flags.pages);
    printSpread('additional per page', more, unit, 2);
  }
  await killAll();
}

async function openPage(browser: Browser, node: Funknode): Promise<Page> {
  const context = await browser.newContext({ viewport: { width: 1200, height: 800 } });
  context.setDefaultTimeout(FORM_MS);
  const page = await context.newPage();
  await page.goto(`http://${node.endpoint('ep.http')}/#/${flags.view}`);
  await page.locator('canvas, .scroll').waitFor();
  return page;
}

function formatCost(cost: Cost | undefined): string {
  return `${cost?.percent.toFixed(2)} % ${cost?.rssMiB.toFixed(1)} MiB`;
}

await inOwnNetwork(main);
