/** Tests that a node shows a remote client's queues and schedules in its metrics and its console. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { coordination } from '../../../src/recipes.ts';
import { skipWithout } from '../../peers/peer.ts';
import { until } from '../../support/until.ts';
import { accessibilityFaults, confirm, perform, startChromium } from './support/chromium.ts';
import { E2E_TIMEOUT_MS, freshClusterName, Scratch } from '../support/node-process.ts';

it('reports the backlog, the dead letters and the last errors', { skip: skipWithout('chromium') }, async (t) => {
  await using scratch = new Scratch();
  const node = scratch.start({ id: 'n1', cluster: freshClusterName(), args: ['--bootstrap'] });
  await node.operationalUnder({ owners: 1 });
  await using shared = coordination(await node.endpoint('ep.client'), { namespace: 'shop', ttlMs: E2E_TIMEOUT_MS });
  const options = { maxAttempts: 1, onError: () => undefined };
  const queue = shared.queue('mail', options);
  await Promise.all(Array.from({ length: 6_004 }, (_, at) => queue.put('x', { delayMs: at < 2 ? 3_600_000 : 0 })));
  const bounced = await queue.take();
  await bounced.fail(new Error('<b>bounced'));
  await using _active = await queue.take();
  shared.schedule('report', '* * * * * *', () => Promise.reject(new Error('no paper')), options);
  shared.schedule('yearly', '0 5 1 3 *', () => undefined);

  const url = `http://${await node.endpoint('ep.http')}`;
  const expected = [
    /^funknode_recipes_queue_items\{recipe_namespace="shop",queue="mail",state="waiting"\} 6000$/m,
    /^funknode_recipes_schedule_failed_runs\{recipe_namespace="shop",schedule="report"\} [1-9]/m,
  ];
  const findMissing = async (): Promise<string | true> => {
    const text = await (await fetch(`${url}/metrics`)).text();
    return expected.find((pattern) => !pattern.test(text))?.source ?? true;
  };
  await until('the metrics show the jobs', findMissing, E2E_TIMEOUT_MS);

  const browser = await startChromium();
  t.after(() => browser.close());
  const context = await browser.newContext({ viewport: { width: 1000, height: 700 } });
  context.setDefaultTimeout(E2E_TIMEOUT_MS);
  const page = await context.newPage();
  await page.goto(url);
  await page.getByRole('link', { name: 'Queues', exact: true }).click();
  await page.getByRole('row', { name: /^mail in shop 6,000 1 2 1 <b>bounced$/ }).waitFor();
  await page.getByRole('link', { name: '1', exact: true }).click();
  await page.getByRole('row', { name: new RegExp(`^${bounced.id} 1 <b>bounced`) }).waitFor();
  await page.getByRole('button', { name: /^Show the value/ }).click();
  await page.locator('pre:text-is("x")').waitFor();
  assert.deepEqual(await accessibilityFaults(page), []);
  await perform(page, 'Retry');
  await page.getByText('0 dead letters').waitFor();
  assert.deepEqual(await queue.counts(), { waiting: 6_001, active: 1, delayed: 2, failed: 0 });

  const other = shared.queue('sms', options);
  const bytes = Uint8Array.of(0, 255, 128);
  for (const id of ['é/\n1', 'b', 'c']) {
    await other.put(bytes, { id });
    await (await other.take()).fail(new Error('no signal'));
  }
  await other.put('newer', { id: 'c' });
  await page.goto(`${url}/#/queues?namespace=shop&queue=sms`);
  await page.locator('tr:has(th:has(:text-is("b"))) button:text-is("Remove…")').click();
  await page.getByLabel('to confirm').fill('sms');
  await confirm(page, 'Remove');
  await perform(page, 'Retry all', 'Done, but 1 could not be retried, because an unfinished item has the same ID');
  assert.deepEqual(
    (await other.failed()).map(({ id }) => id),
    ['c'],
  );
  await (await other.take()).done();
  await using retried = await other.take();
  assert.deepEqual([retried.id, [...retried.value]], ['é/\n1', [...bytes]]);

  await page.goto(`${url}/#/queues?under=empty/`);
  await page.getByText('An empty queue is not stored').waitFor();
  await page.getByRole('link', { name: 'Schedules', exact: true }).click();
  await page.getByRole('row', { name: /^report in shop .* no paper$/ }).waitFor();
  await page.getByRole('row', { name: /^yearly in shop never \w+, March 1(, \d+)?, 05:00:00 0 none$/ }).waitFor();
  assert.deepEqual(await accessibilityFaults(page), []);
});
