/**
 * Measures how quickly the console reports the failure of the leader in a five-node cluster and its impact, and how
 * quickly a page served by the failed node switches to another node. Times are measured from the signal to the frame
 * that shows the message.
 *
 * Usage: `node dist/bench/console-failover.js --trials 10`
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Browser, type Page, startChromium } from '../test/e2e/chromium.ts';
import { formatLastStates, startCluster, startNode, whenSettled } from './lib/cluster.ts';
import type { Funknode } from './lib/funknode.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { killAll } from './lib/program.ts';
import { load, print, printHead, printSpread } from './lib/report.ts';
import { parseOptions } from './lib/options.ts';

const flags = parseOptions({
  trials: { fallback: 10, least: 1, most: 200 },
  page: { choices: ['follower', 'leader'] },
});
const VOTERS = 5;
const FORM_MS = 60_000;
const QUIET_MS = 1_000;

interface VerdictSample {
  /** Unix time in milliseconds. */
  readonly at: number;
  readonly text: string;
}

type Times = readonly (readonly [what: string, ms: number])[];

async function open(browser: Browser, node: Funknode): Promise<Page> {
  const page = await (await browser.newContext({ viewport: { width: 1200, height: 800 } })).newPage();
  await page.goto(`http://${node.endpoint('ep.http')}/`);
  await page.getByText('can tolerate 2 voter failures').waitFor();
  return page;
}

async function measureReporting(page: Page, leader: Funknode): Promise<Times> {
  const watching = page.evaluate(verdicts);
  await sleep(QUIET_MS);
  const killedAt = Date.now();
  await leader.kill();
  const said = await watching;
  const msTo = (pattern: string): number =>
    (said.find(({ text }) => new RegExp(pattern).test(text))?.at ?? Number.POSITIVE_INFINITY) - killedAt;
  const down = `The previous leader, ${leader.id}, is down`;
  return [
    ['reports that it is down', msTo(down)],
    [
      'shows the new leader and the fault tolerance',
      msTo(`${down}: n\\d is now the leader. The cluster can tolerate 1 more voter failure`),
    ],
    ['shows that its shards have new owners', msTo(`${leader.id} no longer owns any`)],
  ];
}

async function measureReconnect(page: Page, own: Funknode): Promise<Times> {
  await sleep(QUIET_MS);
  const killedAt = Date.now();
  await own.kill();
  await page.getByText(new RegExp(`Live as seen by (?!${own.id})n\\d`)).waitFor();
  const liveMs = Date.now() - killedAt;
  await page.getByText(/is down.* The cluster can tolerate 1 more voter failure/).waitFor();
  return [
    ['is connected to another node', liveMs],
    ['reports there that it is down', Date.now() - killedAt],
  ];
}

/** Records the verdict in every frame for three seconds. Runs in the browser. */
async function verdicts(): Promise<VerdictSample[]> {
  const { document, requestAnimationFrame } = globalThis as unknown as {
    readonly document: { querySelector(selector: string): { readonly textContent: string } | null };
    readonly requestAnimationFrame: (draw: (at: number) => void) => void;
  };
  const said: VerdictSample[] = [];
  for (const end = Date.now() + 3_000; Date.now() < end; ) {
    await new Promise<number>((resolve) => requestAnimationFrame(resolve));
    said.push({ at: Date.now(), text: document.querySelector('.verdict')?.textContent ?? '' });
  }
  return said;
}

async function main(): Promise<void> {
  printHead(`console: the leader of ${VOTERS} is killed, page of a ${flags.page}, ${flags.trials} trials`);
  const cluster = `console-${process.pid}`;
  const nodes = startCluster(cluster, { voters: VOTERS });
  const browser = await startChromium();
  const all = new Map<string, number[]>();
  for (let trial = 0; trial < flags.trials; trial++) {
    const leaderId = await whenSettled(nodes, { owners: nodes, voters: VOTERS, ms: FORM_MS });
    const leader = nodes.find(({ id }) => id === leaderId);
    const own = flags.page === 'leader' ? leader : nodes.filter((node) => node !== leader)[trial % (VOTERS - 1)];
    if (leader === undefined || own === undefined) throw new Error(`did not settle\n${formatLastStates(nodes)}`);
    const page = await open(browser, own);
    const times = await (own === leader ? measureReconnect : measureReporting)(page, leader);
    await page.close();
    for (const [what, ms] of times) all.set(what, [...(all.get(what) ?? []), ms]);
    print(`trial ${trial + 1}: ${times.map(([, ms]) => ms).join(', ')} ms, load ${load()}`);
    nodes[nodes.indexOf(leader)] = startNode(cluster, leader.id, 'voter');
  }
  await browser.close();
  for (const [what, times] of all) printSpread(what, times, 'ms');
  await killAll();
}

await inOwnNetwork(main);
