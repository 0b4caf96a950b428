/** Tests the console's Tasks view in a real browser, with 100,000 tasks. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { skipWithout } from '../../peers/peer.ts';
import { until } from '../../support/until.ts';
import { OperatedCluster } from '../applications/support/operated-cluster.ts';
import { E2E_TIMEOUT_MS } from '../support/node-process.ts';
import { accessibilityFaults, startChromium } from './support/chromium.ts';

it('counts, pages, searches and changes tasks', { skip: skipWithout('chromium') }, async (t) => {
  await using cluster = new OperatedCluster(false);
  const { url } = await cluster.start('n1', {});
  await cluster.start('n2', { checks: 100_000 });
  await cluster.ctl('tasks put checks z?<i>&#x {"throws":"<b>bounced"}');

  const browser = await startChromium();
  t.after(() => browser.close());
  const context = await browser.newContext({ viewport: { width: 1200, height: 800 } });
  context.setDefaultTimeout(E2E_TIMEOUT_MS);
  const page = await context.newPage();
  const row = (name: RegExp): Promise<void> => page.getByRole('row', { name }).waitFor();
  const follow = (name: string): Promise<void> => page.getByRole('link', { name, exact: true }).click();
  const perform = async (name: string, outcome = 'Done.'): Promise<void> => {
    await page.getByRole('button', { name: `${name}…`, exact: true }).click();
    if (name === 'Delete' || name === 'Reset') await page.getByLabel('to confirm').fill('checks');
    await page.getByRole('button', { name, exact: true }).click();
    await page.getByText(outcome).waitFor();
    await page.getByRole('button', { name: 'Close' }).click();
  };
  await page.goto(url);
  await follow('Tasks');
  await row(/^checks stored 1 100,001 100,000 1 0 0 /);
  await follow('checks');
  await page.getByText('100 of 100,001 tasks').waitFor();
  await follow('Next page');
  await row(/^site-000199 n2 running 0 /);
  await page.getByLabel('Only failing').click();
  await row(/^z\?<i>&#x n2 \w+ \(failing\) \d+ <b>bounced /);
  assert.equal(await page.locator('.task-list tbody tr').count(), 1);
  assert.deepEqual(await accessibilityFaults(page), []);

  await follow('z?<i>&#x');
  await page.getByLabel('Config').fill('{saves}');
  await perform('Save', 'the config must be JSON');
  await page.getByLabel('Config').fill('{ "saves": true }');
  await perform('Save');
  const stateIs = (text: string): Promise<void> =>
    until(`the state is ${text}`, async () => (await page.getByLabel('State').inputValue()) === text);
  await stateIs('{"seen":{"saves":true}}');
  assert.deepEqual(await accessibilityFaults(page), []);
  const configIs = (text: string): Promise<void> =>
    until(`the config is ${text}`, async () => (await page.getByLabel('Config').inputValue()) === text);
  await configIs('{"saves":true}');
  await page.getByLabel('Config').fill('{"mine":1}');
  await cluster.ctl('tasks put checks z?<i>&#x {"theirs":2}');
  await perform('Save', 'config has changed since it was read');
  await page.getByRole('button', { name: 'Discard' }).click();
  await configIs('{"theirs":2}');
  await page.getByLabel('State').fill('{ "position": 5 }');
  await perform('Set state');
  await stateIs('{"position":5}');
  await perform('Reset');
  await stateIs('');
  await perform('Restart');
  await row(/^z\S+ n2 running 1 /);
  await perform('Pause');
  await row(/^checks stored 1 100,001 100,000 0 1 0 /);
  await perform('Resume');
  await row(/^z\S+ n2 running 0 /);
  await perform('Delete');
  await row(/^checks stored 1 100,000 100,000 0 0 0 /);

  await follow('checks');
  await page.getByLabel('Key contains').fill('77');
  const matches = Array.from({ length: 100_000 }, (_, at) => `${at}`).filter((key) => key.includes('77')).length;
  await page.getByText(`100 of ${matches.toLocaleString('en')} tasks`).waitFor();
  for (const status of [502, 504]) {
    await page.route('**/console/ask', (route) => route.fulfill({ status, body: '<h1>nginx</h1>' }));
    const notice = page.locator('.task-list .load-state:has-text("old, because the node is not responding")');
    await notice.waitFor();
    await page.unroute('**/console/ask');
    await notice.waitFor({ state: 'detached' });
  }
  await page.getByLabel('Key contains').fill('99999');
  await row(/^site-099999 n2 running /);
  cluster.process('n2').signal('SIGUSR2');
  await page.getByText(/This view is incomplete. n2 has not reported/).waitFor();
});
