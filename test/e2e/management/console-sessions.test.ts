/** Tests in a real browser that an open page follows its user's permissions, and keeps an edit when its node fails. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { credentialsDirectory, readCredentials } from '../../../src/io/tls/credential-file.ts';
import { coordination } from '../../../src/recipes.ts';
import { skipWithout } from '../../peers/peer.ts';
import { freePort } from '../../support/ports.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { until } from '../../support/until.ts';
import { OperatedCluster } from '../applications/support/operated-cluster.ts';
import { type Browser, confirm, openPage, type Page, perform, startChromium } from './support/chromium.ts';
import { guideLocation, startNginx } from './support/nginx.ts';

const TASK = '#/tasks/checks?key=site-000000';

/** Starts the nodes one after the other, and resolves with the addresses of their consoles. */
async function startAll(cluster: OperatedCluster, ...ids: string[]): Promise<string[]> {
  const addresses: string[] = [];
  for (const id of ids) addresses.push(new URL((await cluster.start(id, { checks: id === 'n1' ? 1 : 0 })).url).host);
  await cluster.expect('status', /Voters: +3: 1 can fail/);
  return addresses;
}

function servedBy(page: Page, id: string): Promise<void> {
  return page.locator(`.fresh:not(.old) a:has-text("${id}")`).waitFor();
}

async function openInNewTab(page: Page, id: string): Promise<Page> {
  const [tab] = await Promise.all([
    page.context().waitForEvent('page'),
    page.locator(`.strip.old a:text-is("${id}")`).click(),
  ]);
  await servedBy(tab, id);
  return tab;
}

async function saveDraft(page: Page, cluster: OperatedCluster, draft: string): Promise<void> {
  await until('the edit is shown', async () => (await page.getByLabel('Config').inputValue()) === draft);
  await cluster.expect('tasks show checks site-000000', /running/);
  await page.getByRole('button', { name: 'Save…' }).click();
  await confirm(page, 'Save', /^Done/);
  assert.ok((await cluster.ctl('tasks show checks site-000000')).includes(JSON.stringify(JSON.parse(draft))));
}

describe('an open page', { skip: skipWithout('chromium') }, () => {
  let browser: Browser;
  before(async () => {
    browser = await startChromium();
  });
  after(() => browser.close());

  it('stays on a failed node until its unsaved config is discarded', async () => {
    await using cluster = new OperatedCluster(false);
    const [, second] = await startAll(cluster, 'n1', 'n2', 'n3');
    const page = await openPage(browser, `http://${second}/${TASK}`);
    await page.getByLabel('Config').fill('{ "note": "100% #1" }');
    await page.getByText('Unsaved edit').waitFor();
    cluster.process('n2').signal('SIGKILL');
    await page.getByText('You have unsaved edits').waitFor();
    const tab = await openInNewTab(page, 'n3');
    assert.equal(new URL(tab.url()).hash, TASK);
    assert.doesNotMatch(await tab.getByLabel('Config').inputValue(), /note/);
    await tab.close();
    // The page would switch after its first failed attempt to reconnect.
    for (const _ of [1, 2]) await page.waitForEvent('requestfailed', (request) => request.method() === 'GET');
    assert.equal(page.url(), `http://${second}/${TASK}`);
    assert.equal(await page.locator('.unsaved pre').textContent(), '{ "note": "100% #1" }');
    await page.locator('.unsaved button').click();
    await page.locator('.fresh:not(.old) a:not(:has-text("n2"))').waitFor();
    await page.close();
  });

  describe('in a secured cluster', () => {
    const cluster = new OperatedCluster(true);
    let addresses: string[];
    const tokenOf = async (user: string, permission: string): Promise<{ username: string; password: string }> => ({
      username: '',
      password: await cluster.ctl(`token create ${user} --permission ${permission}`),
    });
    const etcdEndpoint = async (): Promise<string> =>
      /^n1\..*\.ep\.client=(\S+)$/m.exec(await cluster.ctl('endpoints --format namevalue'))?.[1] ?? '';
    before(async () => {
      addresses = await startAll(cluster, 'n1', 'n2', 'n3');
    });
    after(() => cluster[Symbol.asyncDispose]());

    it('follows changed permissions, and lets someone else log in after a revocation', async () => {
      const ann = await tokenOf('ann', 'read');
      const page = await openPage(browser, `https://${addresses[1]}/#/member/n3`, ann);
      const drain = page.getByRole('button', { name: 'Drain…', exact: true });
      await page.locator('.fresh:has-text("logged in as ann")').waitFor();
      assert.equal(await drain.count(), 0);
      await cluster.ctl('user grant ann --permission operate');
      await drain.waitFor();
      await cluster.ctl('user revoke ann --permission operate');
      await drain.waitFor({ state: 'detached' });

      await page.context().setHTTPCredentials(await tokenOf('bob', 'admin'));
      await cluster.ctl(`token revoke ${ann.password}`);
      await page.getByRole('button', { name: 'Log in again' }).click();
      await page.locator('.fresh:has-text("logged in as bob")').waitFor();
      await page.getByRole('button', { name: 'Remove…', exact: true }).waitFor();
      await page.close();
    });

    it('has forced releases audited, from the page and from funkctl', async () => {
      await cluster.ctl('kv put shop/.lock/invoice/5-1 w1');
      await cluster.ctl('kv del shop/.lock/invoice/5-1');
      assert.match(await cluster.ctl('audit'), /root .*Kv\/Delete \(force-release: lock\) .*allowed/);
      await cluster.ctl('kv put app/.lock/invoice/5-1 w1');
      await cluster.ctl('kv del --prefix app/');
      assert.match(await cluster.ctl('audit'), /root .*Kv\/Delete \(delete a range\) .*allowed/);

      const page = await openPage(browser, `https://${addresses[0]}/#/locks`, await tokenOf('cid', 'admin'));
      const credentials =
        readCredentials(credentialsDirectory({ XDG_CONFIG_HOME: join(cluster.directory, 'root') })).credentials[0] ??
        assert.fail();
      await using shared = coordination(await etcdEndpoint(), { namespace: 'shop', credentials });
      await shared.lock('report');
      await perform(page, 'Release');
      assert.match(await cluster.ctl('audit'), /cid .*Kv\/Txn \(force-release: lock\) .*allowed/);
      assert.match(await cluster.ctl('events --kind command'), /force-release: lock.*cid/);
      await page.close();
    });

    it("has the release of an etcd client's lock audited", { skip: skipWithout('etcdctl') }, async () => {
      const certs = join(cluster.directory, 'certs');
      await cluster.ctl(`certificate ${certs}`);
      const files = ['--cacert', `${certs}/ca.crt`, '--cert', `${certs}/tls.crt`, '--key', `${certs}/tls.key`];
      await using holder = new SpawnedProcess('etcdctl', [
        '--endpoints',
        `https://${await etcdEndpoint()}`,
        ...files,
        'lock',
        'jobs',
      ]);
      const key = await holder.waitUntil('the lock', () => /^jobs\/\w+$/m.exec(holder.out)?.[0]);
      assert.equal(await cluster.ctl(`kv del ${key}`), '1 deleted');
      assert.match(await cluster.ctl('audit'), /root .*Kv\/Delete \(force-release: etcd lock\) .*allowed/);
    });

    it('lets a user who may only write delete a key that looks like a lock', async () => {
      await cluster.ctl('kv put inbox/694d7e2a1f0c3b15 w1');
      await cluster.ctl('role add inbox');
      await cluster.ctl('role grant inbox write inbox/ --prefix');
      const { password } = await tokenOf('eve', 'read');
      await cluster.ctl('user grant eve --role inbox');
      await cluster.ctl(`login --token ${password}`, { user: 'eve' });
      await assert.rejects(cluster.ctl('kv get inbox/694d7e2a1f0c3b15', { user: 'eve' }));
      assert.equal(await cluster.ctl('kv del inbox/694d7e2a1f0c3b15', { user: 'eve' }), '1 deleted');
    });

    it('links to another node over HTTPS, where the unsaved config can be pasted', async () => {
      const page = await openPage(browser, `https://${addresses[1]}/${TASK}`, await tokenOf('dan', 'admin'));
      await page.getByLabel('Config').fill(`{\n  "url": "https://example.com/?a=1&b=2",\n  "every": 5\n}`);
      const draft = await page.getByLabel('Config').inputValue();
      cluster.process('n2').signal('SIGKILL');
      const tab = await openInNewTab(page, 'n3');
      await tab.getByLabel('Config').fill((await page.locator('.unsaved pre').textContent()) ?? '');
      await saveDraft(tab, cluster, draft);
      await tab.close();
      await page.close();
    });

    it('continues on the next node behind a proxy, and says when none is left', {
      skip: skipWithout('nginx'),
    }, async () => {
      const [second] = await startAll(cluster, 'n2');
      const proxy = `127.0.0.1:${await freePort()}`;
      await using _nginx = startNginx(`upstream nodes { server ${second}; server ${addresses[2]} backup; }
        server { listen ${proxy}; ${guideLocation('https://nodes')} }`);
      await until('nginx reaches a node', () =>
        fetch(`http://${proxy}/healthz`).then(
          ({ ok }) => ok,
          () => false,
        ),
      );
      const page = await openPage(browser, `http://${proxy}/${TASK}`, await tokenOf('eve', 'admin'));
      await servedBy(page, 'n2');
      await page.getByLabel('Config').fill('{"proxied":true}');
      cluster.process('n2').signal('SIGKILL');
      await servedBy(page, 'n3');
      await saveDraft(page, cluster, '{"proxied":true}');

      cluster.process('n3').signal('SIGKILL');
      await page.getByText('Not connected: the node is not responding.').waitFor();
      assert.equal(page.url(), `http://${proxy}/${TASK}`);
      await page.locator('.strip.old a:text-is("n1")').click();
      await page.waitForURL(`https://${addresses[0]}/**`);
    });
  });
});
