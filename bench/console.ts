/**
 * What open pages of the console cost the node that serves them. A browser shows a `--view` of a voter in every second of `--rounds` pairs of
 * `--seconds`; its own processes are not counted. With several pages the cost stands out from that of the cluster.
 * `--nodes` beyond three only gossip, and one of them serves the page: it needs so little that a single page stands out.
 * `node dist/bench/console.js --pages 10 --rounds 5 --seconds 60`.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Browser, type Page, startChromium } from '../test/e2e/chromium.ts';
import { lastWords, startCluster, whenOperational } from './lib/cluster.ts';
import type { Funknode } from './lib/funknode.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { endAll } from './lib/program.ts';
import { load, print, printHead, printSpread } from './lib/report.ts';
import { wordsOf } from './lib/words.ts';

const FORM_MS = 120_000;
/** Until start-up garbage is collected. */
const QUIET_MS = 20_000;

const words = wordsOf({
  pages: { fallback: 10, least: 1, most: 40 },
  view: { choices: ['overview', 'members'] },
  nodes: { fallback: 3, least: 3, most: 30 },
  rounds: { fallback: 5, least: 1, most: 100 },
  seconds: { fallback: 60, least: 5, most: 3_600 },
});

interface Cost {
  /** Of one core. */
  readonly percent: number;
  readonly rssMiB: number;
}

const COSTS: readonly (readonly [name: string, unit: string, value: (cost: Cost) => number])[] = [
  ['processor', '% of one core', ({ percent }) => percent],
  ['memory (RSS)', 'MiB', ({ rssMiB }) => rssMiB],
];

async function costOf(node: Funknode): Promise<Cost> {
  const [from, at] = [node.use(), performance.now()];
  await sleep(words.seconds * 1_000);
  const to = node.use();
  return { percent: ((to.cpuMs - from.cpuMs) / (performance.now() - at)) * 100, rssMiB: to.rssMiB };
}

async function main(): Promise<void> {
  printHead(
    `console: ${words.pages} pages (${words.view}) on one of ${words.nodes} nodes, ${words.rounds} rounds of ${words.seconds} s with and without them`,
  );
  const nodes = startCluster(`console-${process.pid}`, { voters: 3, nonMembers: words.nodes - 3 });
  // By their log lines: a question to the management port would load what the page may need, too.
  const formed = await whenOperational(nodes.slice(0, 3), 3, FORM_MS);
  const node = nodes.findLast(({ id, standing }) => id !== standing.leader);
  if (formed === undefined || node === undefined) throw new Error(`did not form\n${lastWords(nodes)}`);
  const browser = await startChromium();
  await sleep(QUIET_MS);
  const [without, withPage]: [Cost[], Cost[]] = [[], []];
  for (let round = 0; round < words.rounds; round++) {
    without.push(await costOf(node));
    const pages: Page[] = [];
    // One by one: on a busy machine a browser that opens many is too slow for the node's limit for a request.
    while (pages.length < words.pages) pages.push(await openPage(browser, node));
    withPage.push(await costOf(node));
    await Promise.all(pages.map((page) => page.close()));
    print(
      `round ${round + 1}: ${told(without.at(-1))} without, ${told(withPage.at(-1))} with the pages, load ${load()}`,
    );
  }
  await browser.close();
  for (const [name, unit, value] of COSTS) {
    printSpread(`${name} without a page`, without.map(value), unit, 2);
    const more = withPage.map((cost, round) => (value(cost) - value(without[round] as Cost)) / words.pages);
    printSpread('additional per page', more, unit, 2);
  }
  await endAll();
}

async function openPage(browser: Browser, node: Funknode): Promise<Page> {
  const context = await browser.newContext({ viewport: { width: 1200, height: 800 } });
  context.setDefaultTimeout(FORM_MS);
  const page = await context.newPage();
  await page.goto(`http://${node.endpoint('ep.http')}/#/${words.view}`);
  await page.locator('canvas, .scroll').waitFor();
  return page;
}

function told(cost: Cost | undefined): string {
  return `${cost?.percent.toFixed(2)} % ${cost?.rssMiB.toFixed(1)} MiB`;
}

await inOwnNetwork(main);
