/** Tests in a real browser that the console's lists are complete with 100,000 keys, and say when they are old. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { connectKv } from '../../../src/client.ts';
import { type Coordination, coordination } from '../../../src/recipes.ts';
import { skipWithout } from '../../peers/peer.ts';
import { E2E_TIMEOUT_MS, freshClusterName, type NodeProcess, Scratch } from '../support/node-process.ts';
import { SeverableProxy } from '../support/severable-proxy.ts';
import { accessibilityFaults, type Browser, openPage, type Page, startChromium } from './support/chromium.ts';

const TXN_KEYS = 125;

describe("the console's lists", { skip: skipWithout('chromium') }, () => {
  const scratch = new Scratch();
  let node: NodeProcess;
  let shared: Coordination;
  let browser: Browser;
  let page: Page;
  let url: string;

  async function putAll(keys: readonly (string | Uint8Array)[], value = 'x'): Promise<void> {
    await using kv = connectKv(await node.endpoint('ep.clusterfunk.management'));
    for (let from = 0; from < keys.length; from += TXN_KEYS) {
      const puts = keys.slice(from, from + TXN_KEYS).map((key) => ({ kind: 'put', key, value }) as const);
      await kv.txn([], puts, [], { timeoutMs: E2E_TIMEOUT_MS });
    }
  }
  const numbers = (count: number): string[] => Array.from({ length: count }, (_, at) => `${at}`.padStart(6, '0'));
  const row = (name: RegExp): Promise<void> => page.getByRole('row', { name }).waitFor();
  const position = (text: string): Promise<void> => page.locator(`.pager span:text-is("${text}")`).waitFor();
  const follow = (name: string): Promise<void> => page.getByRole('link', { name, exact: true }).click();

  before(async () => {
    node = scratch.start({ id: 'n1', cluster: freshClusterName(), args: ['--bootstrap'] });
    await node.operationalUnder({ owners: 1 });
    await putAll([...numbers(100_000).map((n) => `funknode/entities/state/Cart/${n}`), 'z/1', 'z/2']);
    shared = coordination(await node.endpoint('ep.client'), { namespace: 'shop', ttlMs: E2E_TIMEOUT_MS });
    url = `http://${await node.endpoint('ep.http')}`;
    browser = await startChromium();
    page = await openPage(browser, `${url}/#/keys`);
  });
  after(async () => {
    await browser.close();
    await shared.close();
    await scratch[Symbol.asyncDispose]();
  });

  it('count, page and search 100,000 keys', async () => {
    await position('100,002 keys');
    await row(/^funknode\/ 100,000 keys$/);
    await row(/^z\/ 2 keys$/);
    await page.getByLabel('Key prefix').fill('funknode/entities/state/Cart/');
    await follow('Next page');
    await position('101–200 of 100,000 keys');
    await page.getByLabel('Key contains').fill('/0999');
    await position('100 keys');
    await row(/Cart\/099999 /);
    assert.deepEqual(await accessibilityFaults(page), []);
  });

  it('show the value of a binary key, and keep their columns beside a long value', async () => {
    await putAll([Buffer.from('odd/\xff\x01', 'latin1')], 'binary name');
    await putAll(['odd/long-value'], 'x'.repeat(100_000));
    await page.goto(`${url}/#/keys?under=odd/`);
    await page.getByRole('button', { name: 'Show the value of odd/\\xff\\x01' }).click();
    await page.locator('pre:text-is("binary name")').waitFor();
    const name = page.locator('th:has-text("odd/long-value")');
    const before = await name.boundingBox();
    await page.getByRole('button', { name: 'Show the value of odd/long-value' }).click();
    await page.locator('pre:has-text("xxxx")').waitFor();
    assert.equal((await name.boundingBox())?.width, before?.width);
  });

  it('have all of 150 locks, queues and schedules', async () => {
    for (const n of numbers(150)) {
      await shared.lock(`lock-${n}`);
      await shared.queue(`queue-${n}`).put('x');
      shared.schedule(`schedule-${n}`, '0 5 1 3 *', () => undefined);
    }
    for (const noun of ['lock', 'queue', 'schedule']) {
      await page.goto(`${url}/#/${noun}s`);
      await position(`1–100 of 150 ${noun}s`);
      await follow('Next page');
      await position(`101–150 of 150 ${noun}s`);
      await page.getByLabel('Name contains').fill('149');
      await position(`1 ${noun}`);
      await row(new RegExp(`^${noun}-000149 `));
      assert.deepEqual(await accessibilityFaults(page), []);
    }
  });

  it('have all dead letters', async () => {
    const queue = shared.queue('mail', { maxAttempts: 1, onError: () => undefined });
    await Promise.all(numbers(120).map((id) => queue.put('x', { id })));
    for (const _ of numbers(120)) await (await queue.take()).fail(new Error('bounced'));
    await page.goto(`${url}/#/queues?find=mail`);
    await follow('120');
    await follow('Next page');
    await position('101–120 of 120 dead letters');
    await row(/^000119 1 bounced /);
  });

  it('say that they are old while the network is cut, and are current as soon as the page says so', async () => {
    await using proxy = await SeverableProxy.to(Number(new URL(url).port));
    const far = await openPage(browser, `http://127.0.0.1:${proxy.port}/#/keys?under=z/`);
    await far.getByText('2 keys').waitFor();
    proxy.cut();
    await far.locator('.fresh.old').waitFor({ timeout: 15_000 });
    await far.getByText(/^This data is \S+ old, because the node is not responding/).waitFor();
    await putAll(['z/3']);
    proxy.mend();
    await far.locator('.fresh.live').waitFor();
    await far.getByText('3 keys').waitFor({ timeout: 5_000 });
    assert.equal(await far.locator('.load-state').count(), 0);
  });
});
