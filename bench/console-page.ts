/**
 * Measures how fast the console renders a large cluster: the time to first paint, and the time between frames while the
 * member list is scrolled and ten updates arrive per second. The cluster is simulated in this process.
 *
 * Usage: `node dist/bench/console-page.js --members 3000 --shards 10000`
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { largeConsole } from '../test/e2e/large-console.ts';
import { type Browser, type Page, startChromium } from '../test/e2e/chromium.ts';
import { inOwnNetwork } from './lib/own-network.ts';
import { load, print, printHead, printSpread } from './lib/report.ts';
import { parseOptions } from './lib/options.ts';

const flags = parseOptions({
  members: { fallback: 3_000, least: 3, most: 10_000 },
  shards: { fallback: 10_000, least: 3, most: 65_535 },
  opens: { fallback: 10, least: 1, most: 1_000 },
});
const CHANGE_MS = 100;
/** Searching for text slows the page down, so the search is delayed until the page has been painted. */
const PAINT_MS = 1_000;

async function open(browser: Browser, url: string): Promise<Page> {
  const page = await (await browser.newContext({ viewport: { width: 1200, height: 800 } })).newPage();
  await page.goto(url);
  return page;
}

async function main(): Promise<void> {
  printHead(`console page: ${flags.members} members, ${flags.shards} shards`);
  await using large = await largeConsole(flags);
  const browser = await startChromium();
  const paints: number[] = [];
  const wholes: number[] = [];
  for (let round = 0; round < flags.opens; round++) {
    const page = await open(browser, large.url);
    await sleep(PAINT_MS);
    await page.getByText('Timeline').first().waitFor();
    paints.push(await page.evaluate(paintedAt));
    wholes.push(await page.evaluate(verdictPaintedAt));
    await page.close();
  }
  printSpread('first paint', paints, 'ms');
  printSpread('the health summary is painted', wholes, 'ms');
  for (const view of ['members', '']) {
    const page = await open(browser, `${large.url}#/${view}`);
    await page.locator(view === '' ? 'canvas' : '.scroll').waitFor();
    for (const isChanging of [false, true]) {
      const timer = isChanging ? setInterval(() => large.change(), CHANGE_MS) : undefined;
      const frames = await page.evaluate(framesWhileScrolling);
      clearInterval(timer);
      const what = `${view === '' ? 'overview' : 'members, scrolled'}${isChanging ? ', 10 changes a second' : ''}`;
      printSpread(`${what}: frame`, frames, 'ms', 1);
    }
    await page.close();
  }
  await browser.close();
  print(`# load average at the end ${load()}`);
}

/** Returns the time of the paint event. Runs in the browser. */
function paintedAt(): number {
  const { performance: clock } = globalThis as unknown as {
    readonly performance: { getEntriesByType(type: 'paint'): readonly { readonly startTime: number }[] };
  };
  return clock.getEntriesByType('paint').at(-1)?.startTime ?? Number.NaN;
}

/** Returns the time at which the verdict, the largest text on the page, was painted. Runs in the browser. */
function verdictPaintedAt(): Promise<number> {
  return new Promise((resolve) => {
    const observer = new PerformanceObserver((list) => resolve(list.getEntries().at(-1)?.startTime ?? Number.NaN));
    observer.observe({ type: 'largest-contentful-paint' as never, buffered: true });
  });
}

/** Records the time between frames, in milliseconds, for five seconds. Runs in the browser. */
async function framesWhileScrolling(): Promise<number[]> {
  const { document, requestAnimationFrame } = globalThis as unknown as {
    readonly document: { querySelector(selector: string): { scrollTop: number; scrollHeight: number } | null };
    readonly requestAnimationFrame: (draw: (at: number) => void) => void;
  };
  const box = document.querySelector('.scroll');
  const times: number[] = [];
  const begin = performance.now();
  let last = begin;
  while (last - begin < 5_000) {
    const at = await new Promise<number>((resolve) => requestAnimationFrame(resolve));
    if (box !== null) box.scrollTop = (box.scrollTop + 90) % box.scrollHeight;
    times.push(at - last);
    last = at;
  }
  return times.slice(1);
}

await inOwnNetwork(main);
