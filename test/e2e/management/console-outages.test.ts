/** Tests in a real browser what the console shows during a partition and after a power cut, on a LAN of namespaces. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { skipWithout } from '../../peers/peer.ts';
import { Lan, logs } from '../support/lan.ts';
import { addressOf, cutOff, namespaceOf, reconnect, skipWithoutNamespaces } from '../support/network-namespaces.ts';
import { confirm, openPage, type Page, startChromium } from './support/chromium.ts';

const HEALTHY = '.verdict.healthy:has-text("1 voter failure")';

function fact(page: Page, name: string, text: string): Promise<void> {
  return page.locator(`.facts div:has(dt:text-is("${name}")) dd:text-is("${text}")`).waitFor();
}

describe('the console during an outage', { skip: skipWithout('chromium') || skipWithoutNamespaces() }, () => {
  it('shows each side of a partition as funkctl does there, and the recovery', async (t) => {
    await using lan = new Lan(4);
    const { prefix } = lan.namespaces;
    await Promise.all([1, 2, 3].map((at) => lan.serve(at)));
    const browser = await startChromium([], namespaceOf(prefix, 4));
    t.after(() => browser.close());
    const majority = await openPage(browser, `http://${addressOf(1)}:7950/`);
    const minority = await openPage(browser, `http://${addressOf(3)}:7950/`);
    for (const page of [majority, minority]) await page.locator(HEALTHY).waitFor();

    for (const at of [1, 2, 3]) cutOff({ prefix, at, hook: 'input', others: at === 3 ? [1, 2] : [3] });
    await minority.getByText(/^No quorum: pc3 cannot reach/).waitFor();
    assert.equal(await minority.getByText('tolerates').count(), 0);
    await fact(minority, 'Voters', 'no quorum');
    await minority.locator('.shards .unserved').waitFor();
    await lan.expect(3, 'status', /no majority/);
    await majority.getByText(/^pc3 .*is down or unreachable/).waitFor();
    await fact(majority, 'Live members', '1 down: pc3');
    await fact(majority, 'Voters', 'no fault tolerance');
    await lan.expect(1, 'status', /1 is down \(pc3\), and no further failure/);

    for (const at of [1, 2, 3]) reconnect(prefix, at);
    for (const page of [majority, minority]) {
      await page.locator(HEALTHY).waitFor();
      await fact(page, 'Live members', 'none failed');
    }
  });

  it('lists the voter that has not returned after a power cut, and removes it', async (t) => {
    await using lan = new Lan(3);
    const nodes = await Promise.all([1, 2, 3].map((at) => lan.serve(at)));
    await lan.expect(1, 'status', /Voters: +3: 1 can fail/);
    const [, id = ''] = await lan.expect(1, 'members', /^([\da-f]{16}) .*pc3/m);
    for (const node of nodes) node.signal('SIGKILL');
    await Promise.all(nodes.map((node) => node.endedOrKilled()));
    lan.namespaces.unplug(3);
    await Promise.all([1, 2].map((at) => logs(lan.start(at), /state Operational/)));
    const browser = await startChromium([], namespaceOf(lan.namespaces.prefix, 1));
    t.after(() => browser.close());
    const page = await openPage(browser, 'http://127.0.0.1:7950/');

    await page.getByText(/^pc3 .*is down or unreachable/).waitFor();
    await fact(page, 'Live members', '1 down: pc3');
    await page.getByRole('link', { name: 'Members', exact: true }).click();
    await page.getByRole('row', { name: /^pc3 unknown voter 0 / }).waitFor();
    await lan.expect(1, 'members', new RegExp(`^${id} .*Follower .*unknown`, 'm'));
    await page.getByRole('link', { name: 'pc3', exact: true }).click();
    await page.getByRole('button', { name: 'Remove…' }).click();
    await page.getByLabel('to confirm').fill(id);
    assert.equal(await page.locator('dialog .failed').count(), 0);
    await confirm(page, 'Remove');
    await page.getByText('has no record of a member with this name').waitFor();
    assert.doesNotMatch(await lan.run(1, 'funkctl', 'members'), new RegExp(id));
  });
});
