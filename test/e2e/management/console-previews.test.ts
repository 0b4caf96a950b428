/** Tests in a real browser that the console's previews and its timeline agree with what the cluster does. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { skipWithout } from '../../peers/peer.ts';
import { freshClusterName, type NodeProcess, Scratch } from '../support/node-process.ts';
import { accessibilityFaults, type Browser, openPage, type Page, startChromium } from './support/chromium.ts';

describe("the console's previews", { skip: skipWithout('chromium') }, () => {
  const scratch = new Scratch();
  const cluster = freshClusterName();
  const nodes = new Map<string, NodeProcess>();
  let browser: Browser;
  let page: Page;
  let url: string;

  const start = (id: string, ...args: string[]): NodeProcess => {
    const node = scratch.start({ id, cluster, args });
    nodes.set(id, node);
    return node;
  };
  const button = (name: string): ReturnType<Page['getByRole']> => page.getByRole('button', { name, exact: true });
  const shards = (count: string): Promise<void> =>
    page.locator(`.facts div:has(dt:text-is("Shards")) dd:text-is("${count}")`).waitFor();
  async function confirm(name: string): Promise<void> {
    await button(name).click();
    await page.getByText('Done.').waitFor();
    await button('Close').click();
  }

  before(async () => {
    const first = start('n1', '--bootstrap', '--leader-priority', '9');
    await first.operationalUnder({ owners: 1 });
    const join = ['--join', await first.endpoint('ep.serf')];
    await Promise.all(['n2', 'n3'].map((id) => start(id, ...join).operationalUnder({ owners: 3 })));
    url = `http://${await first.endpoint('ep.http')}`;
    browser = await startChromium();
    page = await openPage(browser, url);
    await page.locator('.verdict.healthy:has-text("1 voter failure")').waitFor();
  });
  after(async () => {
    await browser.close();
    await scratch[Symbol.asyncDispose]();
  });

  it('predict the shards of a node that is drained, undrained, excluded and included', async () => {
    await page.goto(`${url}/#/member/n3`);
    for (const name of ['Drain', 'Undrain', 'Exclude', 'Include']) {
      await button(`${name}…`).waitFor();
      if (name === 'Include') assert.equal(await button('Undrain…').count(), 0);
      await button(`${name}…`).click();
      const predicted = await page.locator('.plan tr:has(th:text-is("n3")) td:last-child').textContent();
      await confirm(name);
      await shards(predicted ?? '');
    }
  });

  it('show the state after a timeline event, and call an included node included', async () => {
    await page.goto(`${url}/#/`);
    const owner = page.locator('.owners li:has-text("n3")');
    await page.getByRole('button', { name: /n3 was excluded/ }).click();
    await owner.waitFor({ state: 'detached' });
    await page.getByRole('button', { name: /n3 is no longer excluded/ }).click();
    await owner.waitFor();
    await button('Return to live view').click();
  });

  it('say which moves wait for a pause to end', async () => {
    const { operations } = await (nodes.get('n1') as NodeProcess).client();
    await operations.pause({ holder: 'test', reason: 'test', forMs: 600_000 });
    await page.goto(`${url}/#/shards`);
    await page.getByText('Voluntary moves are paused.').waitFor();
    await page.goto(`${url}/#/member/n3`);
    await button('Exclude…').click();
    await page.getByText('these will wait until the pause ends').waitFor();
    await confirm('Exclude');
    await sleep(2_000);
    assert.equal(await page.locator('.facts dd:text-is("0")').count(), 0);
    await button('Include…').click();
    await confirm('Include');
    await button('Drain…').click();
    await page.getByText(/shards will move/).waitFor();
    assert.equal(await page.getByText('until the pause ends').count(), 0);
    const client = await (nodes.get('n1') as NodeProcess).client();
    await client.configureShards({ nodeWeights: [{ node: 'n2', weight: 9 }] });
    await page.getByText(/only this node's 3,33[34] move now/).waitFor();
    await client.configureShards({ nodeWeights: [{ node: 'n2', weight: 1 }] });
    await confirm('Drain');
    await shards('0');
    await operations.resume('test');
    await button('Undrain…').click();
    await confirm('Undrain');
    await page.locator('.facts dd:text-matches("^3,33[34]$")').waitFor();
  });

  it('count the moves of a pin that changes no shard count', async () => {
    await page.goto(`${url}/#/shards`);
    await page.getByRole('textbox', { name: 'Shards', exact: true }).fill('0-99');
    await page.getByRole('combobox', { name: 'Node', exact: true }).fill('n2');
    await button('Pin…').click();
    await page.getByText(/^\d+ shards will move/).waitFor();
    await button('Cancel').click();
  });

  it('refuse a removal that would fail, and warn that removing a dead voter costs another vote', async () => {
    nodes.get('n3')?.signal('SIGKILL');
    await page.goto(`${url}/#/member/n3`);
    await page.locator('.facts .state.failed').waitFor();
    await shards('0');
    for (const [id, reason] of Object.entries({ n1: /n1 is the leader/, n2: /would have no quorum/ })) {
      await page.goto(`${url}/#/member/${id}`);
      await page.locator(`h1:text-is("${id}")`).waitFor();
      await button('Remove…').click();
      await page.locator('dialog').waitFor();
      assert.match((await page.locator('.outlook').textContent()) ?? '', reason);
      assert.equal(await button('Remove').count(), 0);
      await button('Cancel').click();
    }
    await page.goto(`${url}/#/member/n3`);
    await page.locator('h1:text-is("n3")').waitFor();
    await button('Remove…').click();
    await page.getByText('No shards will move.').waitFor();
    await page.getByText(/n2 also loses its vote, although it is healthy. The cluster will have 1 voter/).waitFor();
    assert.deepEqual(await accessibilityFaults(page), []);
    await page.getByLabel('to confirm').fill('n3');
    await confirm('Remove');
    await page.goto(`${url}/#/members?find=role:voter`);
    await page.getByText(/^1 of \d$/).waitFor();
  });
});
