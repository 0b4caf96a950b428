/** Tests logging in to the console, and its switch to another host, in a real browser on a LAN of network namespaces. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import { skipWithout } from '../../peers/peer.ts';
import type { SpawnedProcess } from '../../support/spawned-process.ts';
import { BUILD, Lan } from '../support/lan.ts';
import { addressOf, namespaceOf, skipWithoutNamespaces } from '../support/network-namespaces.ts';
import { E2E_TIMEOUT_MS } from '../support/node-process.ts';
import { openPage, startChromium } from './support/chromium.ts';

const HEALTHY = '.verdict.healthy:has-text("1 voter failure")';
const SETUP: readonly string[] = [
  'user password ann',
  'role add shop',
  'role grant shop read shop/ --prefix',
  'user grant ann --role shop',
  'kv put shop/open yes',
  'kv put vault/code 1234',
];

describe('the console on a LAN', { skip: skipWithout('chromium') || skipWithoutNamespaces() }, () => {
  it('switches to a host that joined after the page was opened, and again when that host is unplugged', async (t) => {
    await using lan = new Lan(3);
    const first = await lan.serve(1);
    const browser = await startChromium([], namespaceOf(lan.namespaces.prefix, 1));
    t.after(() => browser.close());
    const page = await openPage(browser, 'http://127.0.0.1:7950/');
    await page.locator('.fresh:has-text("pc1")').waitFor();
    await Promise.all([lan.serve(2), lan.serve(3)]);
    await page.locator(HEALTHY).waitFor();
    await page.getByRole('link', { name: 'Members', exact: true }).click();
    await page.getByLabel('Filter').fill('state:alive');

    first.signal('SIGKILL');
    const [, host] = /pc(\d)/.exec((await page.locator('.fresh.live:not(:has-text("pc1"))').textContent()) ?? '') ?? [];
    await page.waitForURL(`http://${addressOf(Number(host))}:7950/#/members?find=*`);
    await page.getByText('2 of 3').waitFor();

    lan.namespaces.unplug(Number(host));
    await page.locator(`.fresh.outage:has-text("pc${5 - Number(host)}")`).waitFor();
  });

  it('lets users log in to a secured cluster, shows only their keys, and links to the other hosts', async (t) => {
    await using lan = new Lan(4);
    const secret = randomBytes(32).toString('hex');
    writeFileSync(`${lan.home(1)}.secret`, secret, { mode: 0o600 });
    const serve = (at: number): Promise<SpawnedProcess> => lan.serve(at, ['--secret-file', `${lan.home(1)}.secret`]);
    const [first] = await Promise.all([serve(1), serve(2), serve(3)]);
    const asAdmin = async (command: string): Promise<string> => {
      const line = `echo correct horse | FUNKNODE_SECRET=${secret} "$@" ${command}`;
      const program = lan.spawnProgram(1, 'sh', ['-c', line, 'sh', process.execPath, BUILD.funkctl]);
      assert.equal(await program.exitCode(E2E_TIMEOUT_MS), 0, program.output);
      return program.output;
    };
    const [token = ''] = /^fnk1-\S+$/m.exec(await asAdmin('token create ann --permission read')) ?? [];
    for (const command of SETUP) await asAdmin(command);
    const browser = await startChromium([], namespaceOf(lan.namespaces.prefix, 4));
    t.after(() => browser.close());
    const url = `https://${addressOf(1)}:7950`;

    const denied = await openPage(browser, url, { username: 'ann', password: 'wrong' });
    await denied.getByText(/Access denied/).waitFor();
    const withToken = await openPage(browser, url, { username: '', password: token });
    await withToken.locator('.fresh:has-text("logged in as ann")').waitFor();
    await withToken.close();
    const page = await openPage(browser, url, { username: 'ann', password: 'correct horse' });
    await page.locator(HEALTHY).waitFor();

    await page.goto(`${url}/#/keys?under=shop/`);
    const row = page.getByRole('row', { name: /^shop\/open / });
    const refusal = page.locator('[role=alert]:has-text("None of your roles grants access")');
    await row.waitFor();
    await page.getByLabel('Key prefix').fill('vault/');
    await refusal.waitFor();
    assert.equal(await page.locator('tbody tr').count(), 0);
    await page.getByLabel('Key prefix').fill('shop/');
    await row.waitFor();
    await asAdmin('user revoke ann --role shop');
    await refusal.waitFor();
    assert.equal(await page.locator('tbody tr').count(), 0);
    assert.doesNotMatch(first.output, /GET \/console\/.*(?:failed|Error)/);

    await asAdmin('user grant ann --role shop');
    first.signal('SIGKILL');
    await page.locator('.strip.old a:text-is("pc2")').click();
    await page.locator('.fresh:has-text("pc2 · logged in as ann")').waitFor();
    await row.waitFor();
  });
});
