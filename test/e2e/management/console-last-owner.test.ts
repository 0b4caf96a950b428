/** Tests in a real browser the previews and results of actions in a cluster in which only one node accepts shards. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { runHosted } from '../../cmd/funkctl-program.ts';
import { skipWithout } from '../../peers/peer.ts';
import { freshClusterName, type NodeProcess, Scratch } from '../support/node-process.ts';
import {
  accessibilityFaults,
  type Browser,
  confirm,
  openPage,
  type Page,
  perform,
  startChromium,
} from './support/chromium.ts';
import { largeConsole } from './support/large-console.ts';

describe('the console of a cluster with one shard owner', { skip: skipWithout('chromium') }, () => {
  const scratch = new Scratch();
  let first: NodeProcess;
  let seed: NodeProcess;
  let browser: Browser;
  let page: Page;
  let url: string;
  const button = (name: string): ReturnType<Page['getByRole']> => page.getByRole('button', { name, exact: true });

  before(async () => {
    const cluster = freshClusterName();
    first = scratch.start({ id: 'n1', cluster, args: ['--bootstrap'] });
    await first.operationalUnder({ owners: 1 });
    const join = ['--join', await first.endpoint('ep.serf')];
    seed = scratch.start({ id: 'seed', cluster, args: [...join, '--role', 'non-member'] });
    await scratch.start({ id: 'n2', cluster, args: [...join, '--no-shards'] }).waitForState('Operational');
    url = `http://${await first.endpoint('ep.http')}`;
    browser = await startChromium();
    page = await openPage(browser, `${url}/#/member/n1`);
  });
  after(async () => {
    await browser.close();
    await scratch[Symbol.asyncDispose]();
  });

  it('does not offer to drain the owner, and the node refuses it too', async () => {
    await button('Drain…').click();
    await page.getByText('n1 cannot be drained, because no other node can take its shards.').waitFor();
    assert.equal(await button('Drain').count(), 0);
    await button('Cancel').click();
    const client = await first.client();
    await assert.rejects(client.drain({ node: 'n1' }), /no other node to take the shards/);
    assert.equal((await client.status()).status.isDrained, false);
  });

  it('says before and after an exclusion that the owner keeps its shards', async () => {
    await button('Exclude…').click();
    await page.getByText(/n1 keeps its shards until one can/).waitFor();
    assert.equal(await page.getByText('Moves all shards').count(), 0);
    await confirm(page, 'Exclude', 'Done. No other node can take shards, so the excluded nodes keep theirs');
    await page.locator('.facts dd:text-is("10,000")').waitFor();
    await perform(page, 'Include');
  });

  it('promises no shards to a --no-shards node that is undrained', async () => {
    await (await first.client()).drain({ node: 'n2' });
    await page.goto(`${url}/#/member/n2`);
    await button('Undrain…').click();
    await page.getByText(/It still receives no shards, because .* --no-shards/).waitFor();
    await confirm(page, 'Undrain');
  });

  it('keeps a long pause when a short one is added', async () => {
    await page.goto(`${url}/#/shards`);
    await page.getByLabel('Reason').fill('new switch');
    const client = await first.client();
    await client.operations.pause({ holder: 'console', reason: 'all night', forMs: 28_800_000 });
    await page.getByRole('row', { name: /^console all night/ }).waitFor();
    await perform(page, 'Pause moves');
    const { pauses } = (await client.status()).status;
    assert.deepEqual(
      pauses.map(({ endsInMs }) => Math.round(endsInMs / 3_600_000)).sort((a, b) => a - b),
      [2, 8],
    );
    const address = await first.endpoint('ep.clusterfunk.management');
    const { err } = await runHosted(['-e', address, 'pause', '--holder', 'console', '--reason', 'x', '--for', '15m']);
    assert.match(err, /would shorten an active pause .*all night.*funkctl resume/);
    const kept = (await client.status()).status.pauses.find(({ holder }) => holder === 'console');
    assert.equal(kept?.reason, 'all night');
  });

  it("shows the services' addresses", async () => {
    await page.goto(`${url}/#/services`);
    await page.locator(`.endpoints dd:has-text("${await first.endpoint('ep.http')}")`).waitFor();
    assert.deepEqual(await accessibilityFaults(page), []);
  });

  it('looks up the key #42 and a binary key as funkctl does', async () => {
    await page.goto(`${url}/#/`);
    const address = await first.endpoint('ep.clusterfunk.management');
    for (const [type, key, ...flags] of [
      ['Text', '#42'],
      ['Bytes', '00ff2a', '--hex'],
    ] as const) {
      const { out } = await runHosted(['-e', address, '--json', 'owner', key, ...flags]);
      await page.getByRole('radio', { name: type }).click();
      await page.getByLabel('Find the owner of a key').fill(key);
      await page.getByText(`Shard ${(JSON.parse(out) as { shard: number }).shard}, owned by n1`).waitFor();
    }
  });

  it('shows a removed node that still runs as removed', async () => {
    await (await first.client()).removeNode('n2');
    await page.goto(`${url}/#/member/n2`);
    await page.locator('.facts div:has(.state.removed) dd:text-is("still running")').waitFor();
  });

  it("shows the shard counts as unknown in a non-member's console", async () => {
    await page.goto(`http://${await seed.endpoint('ep.http')}/#/members`);
    await page.getByRole('row', { name: /^n1 alive voter or spare unknown / }).waitFor();
  });

  it('counts the rewound time into the age of the data when it is disconnected', async () => {
    let aheadMs = 0;
    const served = await largeConsole({ members: 3, shards: 10 }, { wall: () => Date.now() + aheadMs });
    try {
      await page.goto(served.url);
      await page.locator('.verdict.healthy').waitFor();
      aheadMs = 14 * 60_000;
      served.change();
      await page.getByLabel('Rewind').focus();
      await page.keyboard.press('ArrowLeft');
      await page.locator('.strip.past').waitFor();
    } finally {
      await served[Symbol.asyncDispose]();
    }
    await page.getByText(/The data below is 14m/).waitFor();
  });
});
