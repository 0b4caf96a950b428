/** Tests in a real browser that users can log in to the console of an unsecured cluster that has passwords. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { programPath, skipWithout } from '../../peers/peer.ts';
import { freshClusterName, Scratch } from '../support/node-process.ts';
import { openPage, startChromium } from './support/chromium.ts';

const skip = skipWithout('chromium') || skipWithout('etcdctl');

it('does not repeat a refused request, and shows the keys after a login', { skip }, async (t) => {
  await using scratch = new Scratch();
  const args = ['--bootstrap', '--client-endpoint', '127.0.0.1:0'];
  const node = scratch.start({ id: 'n1', cluster: freshClusterName(), args });
  await node.waitForState('Operational');
  const endpoint = await node.endpoint('ep.client');
  for (const command of ['put shop open', 'user add root:secret', 'user grant-role root root', 'auth enable'])
    execFileSync(programPath('etcdctl') as string, ['--endpoints', endpoint, ...command.split(' ')], { stdio: 'pipe' });
  const browser = await startChromium();
  t.after(() => browser.close());
  const url = `http://${await node.endpoint('ep.http')}`;
  // The browser sends these credentials only once it has been challenged.
  const page = await openPage(browser, `${url}/#/keys`, { username: 'root', password: 'secret' });
  await page.getByText('This cluster has users. Log in to see its keys.').waitFor();
  const requests: string[] = [];
  page.on('request', (request) => requests.push(request.url()));
  await sleep(5_000);
  assert.deepEqual(
    requests.filter((one) => one.includes('/console/keys')),
    [],
  );

  await page.getByRole('link', { name: 'Log in' }).click();
  await page.locator('.fresh:has-text("logged in as root")').waitFor();
  await page.goto(`${url}/#/keys`);
  await page.getByRole('button', { name: 'Show the value of shop' }).click();
  await page.locator('pre:text-is("open")').waitFor();
});
