/**
 * Tests the console in a real browser against a running cluster. When nodes are killed, the page reports it and keeps
 * working.
 */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { OPEN_ACCESS } from '../../../src/api/access/access-control.ts';
import { expectedShard } from '../../support/expected-shard.ts';
import { PageFiles } from '../../../src/servers/console/page-files.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { skipWithout } from '../../peers/peer.ts';
import { accessibilityFaults, type Browser, type Page, startChromium, tabTo } from './support/chromium.ts';
import { largeConsole } from './support/large-console.ts';
import { freshClusterName, type NodeProcess, Scratch } from '../support/node-process.ts';
import { adminEnvironment, funkctlAsAdmin, securedStart } from '../support/secured-start.ts';

/** This timeout only guards against hangs. It is generous because other tests keep the machine busy. */
const WAIT_TIMEOUT_MS = 90_000;
/** The limit on the total compressed size of all files. */
const PAGE_BYTES_MAX = 150_000;
const MARKUP = '<img src=x onerror=alert(1)>';

type Box = Readonly<Record<'scrollWidth' | 'clientWidth' | 'clientHeight', number>>;

describe('the console in Chromium', { skip: skipWithout('chromium') }, () => {
  const scratch = new Scratch();
  const nodes = new Map<string, NodeProcess>();
  let browser: Browser;
  let page: Page;
  const faults: string[] = [];

  before(async () => {
    const cluster = freshClusterName();
    for (const id of ['n1', 'n2', 'n3'])
      nodes.set(id, scratch.start({ id, cluster, args: ['--zeroconf', '--tag', `note=${MARKUP}`] }));
    browser = await startChromium();
    await Promise.all([...nodes.values()].map((node) => node.operationalUnder({ owners: 3 })));
  });
  after(async () => {
    await browser.close();
    await scratch[Symbol.asyncDispose]();
  });

  async function open(id: string): Promise<Page> {
    const context = await browser.newContext({ viewport: { width: 1000, height: 700 } });
    context.setDefaultTimeout(WAIT_TIMEOUT_MS);
    const opened = await context.newPage();
    opened.on('pageerror', ({ message }) => faults.push(message));
    opened.on('dialog', (dialog) => {
      faults.push(`a dialog: ${dialog.message()}`);
      void dialog.dismiss();
    });
    await opened.goto(`http://${await (nodes.get(id) as NodeProcess).endpoint('ep.http')}/`);
    return opened;
  }

  it('reports a healthy cluster, and finds the owner of a key using the keyboard', async () => {
    page = await open('n1');
    await page.locator('.verdict.healthy:has-text("1 voter failure")').waitFor();
    await page.getByLabel('Find the owner of a key').focus();
    await page.keyboard.type('cart-17');
    const found = page.getByText(/^Shard \d+, owned by n[123], epoch \d+, no standby \(murmur3, text key\)$/);
    assert.match(
      (await found.textContent()) ?? '',
      new RegExp(`^Shard ${expectedShard('murmur3', 'cart-17', 10_000)},`),
    );
    await page.getByLabel('Find the owner of a key').fill('12345');
    await page.getByLabel('Integer').click();
    await page
      .getByText(new RegExp(`^Shard ${expectedShard('murmur3', 12_345, 10_000)}, .* \\(murmur3, integer key\\)$`))
      .waitFor();
  });

  it('renders user-supplied markup as text', async () => {
    await page.getByRole('link', { name: 'Members', exact: true }).click();
    await page.getByLabel('Filter').fill('role:leader');
    await page.locator('.row .name a').first().click();
    await page.getByRole('cell', { name: MARKUP }).waitFor();
    assert.deepEqual(faults, []);
  });

  it('shows the lease age, event loop delay, free disk space and version of every member', async () => {
    await page.getByRole('link', { name: 'Members', exact: true }).click();
    for (const id of nodes.keys())
      await page.getByRole('row', { name: new RegExp(`^${id} .* ms \\S+ ms \\S+ .iB \\d+\\.\\d+`) }).waitFor();
  });

  it('has no accessibility violations', async () => {
    for (const view of [
      'Members',
      'Shards',
      'Services',
      'Tasks',
      'Keys',
      'Locks',
      'Queues',
      'Schedules',
      'Routing',
      'Security',
      'Overview',
    ]) {
      await page.getByRole('link', { name: view, exact: true }).click();
      assert.deepEqual(await accessibilityFaults(page), [], view);
    }
  });

  it('applies a change to the cluster after showing the plan', async () => {
    await page.getByRole('link', { name: 'Members', exact: true }).click();
    await page.getByRole('link', { name: 'n2', exact: true }).click();
    await page.getByLabel('Weight').fill('2');
    let outcome = '';
    // On a busy machine, the leader may have just changed, in which case the page reports that nothing was done.
    for (let tries = 0; tries < 5 && outcome !== 'Done.'; tries++) {
      await page.getByRole('button', { name: 'Set weight…', exact: true }).click();
      await page.getByText('funkctl shards set --weight n2=2').waitFor();
      await page.getByText(/shards? will move|moves are unavailable/).waitFor();
      if (tries === 0) assert.deepEqual(await accessibilityFaults(page), []);
      await page.getByRole('button', { name: 'Set weight', exact: true }).click();
      outcome = (await page.locator('dialog .done, dialog .failed').textContent()) ?? '';
      await page.keyboard.press('Escape');
    }
    assert.equal(outcome, 'Done.');
    const { settings } = await (await (nodes.get('n1') as NodeProcess).client()).configureShards({});
    assert.deepEqual(settings.nodeWeights, [{ nodeId: 'n2', weight: 2 }]);
  });

  it("marks a drained node in another node's console, and offers to undrain it", async () => {
    const client = await (nodes.get('n1') as NodeProcess).client();
    await client.drain({ node: 'n3' });
    await page.getByRole('link', { name: 'Members', exact: true }).click();
    await page.locator('.row:has(.state.drained) a:has-text("n3")').click();
    await page.locator('.facts .state.drained').waitFor();
    await page.getByRole('button', { name: 'Undrain…', exact: true }).waitFor();
    await client.undrain({ node: 'n3' });
    await page.locator('.facts .state.alive').waitFor();
  });

  it('preserves focus when a link or button disappears, and supports keyboard scrolling of long values', async () => {
    const body = JSON.stringify({ key: btoa('config/long'), value: btoa('line\n'.repeat(50)) });
    const put = `http://${await (nodes.get('n1') as NodeProcess).endpoint('ep.client')}/v3/kv/put`;
    // Retry, because the leader may have just changed on a busy machine.
    for (let tries = 0; tries < 5; tries++) if ((await fetch(put, { method: 'POST', body })).ok) break;
    const steps = [
      ['nav a:text-is("Keys")', 'a:has-text("config/")'],
      ['a:has-text("config/")', 'section:focus-visible tbody button'],
      ['button:text-is("Show")', 'td:focus-visible pre:has-text("line")'],
    ] as const;
    for (const [pressed, shown] of steps) {
      await tabTo(page, pressed);
      await page.keyboard.press('Enter');
      await page.locator(shown).waitFor();
    }
    assert.deepEqual(await accessibilityFaults(page), []);
  });

  it('revokes a token using the keyboard, removes it from the list, and preserves focus', async () => {
    let tokens = ['one', 'two'].map((id) => ({ id, nodeRole: 'voter', user: '', endsInMs: 60_000 }));
    await using secured = await largeConsole(
      { members: 3, shards: 10 },
      {
        access: {
          ...OPEN_ACCESS,
          isEnforced: true,
          principalOf: (caller) => ({ ...OPEN_ACCESS.principalOf(caller), rights: ['read', 'operate', 'admin'] }),
        },
        callManagement: ({ method }) => {
          if (method.endsWith('/RevokeTokens')) tokens = tokens.slice(1);
          return Promise.resolve({ kind: 'done', response: { tokens, users: [], roles: [], entries: [] } });
        },
      },
    );
    const opened = await (await browser.newContext({ viewport: { width: 1000, height: 700 } })).newPage();
    await opened.goto(`${secured.url}#/security`);
    await opened.locator('th:text-is("one")').waitFor();
    await tabTo(opened, '.acts button');
    await opened.keyboard.press('Enter');
    await opened.locator('dialog[open]').waitFor();
    await tabTo(opened, 'dialog .main');
    await opened.keyboard.press('Enter');
    await opened.locator('dialog:has(.done) button:focus-visible').waitFor();
    await opened.keyboard.press('Escape');
    await opened.locator('tbody:focus-visible tr:only-child th:text-is("two")').waitFor();
    await opened.close();
  });

  it('renders only the visible rows of thousands of members, and stays within its size budget', async () => {
    await using large = await largeConsole({ members: 3_000, shards: 10_000 });
    const opened = await (await browser.newContext({ viewport: { width: 1000, height: 700 } })).newPage();
    await opened.goto(`${large.url}#/members`);
    await opened.getByText('3,000 total').waitFor();
    await opened.locator('.scroll').focus();
    await opened.keyboard.press('End');
    await opened.getByRole('row', { name: /^node-2999 .* 1\.2\.3/ }).waitFor();
    large.change();
    await opened.getByLabel('Filter').fill('status:failed');
    await opened.getByText('1 of 3,000').waitFor();
    await opened.getByLabel('Filter').fill('');
    await opened.getByText('3,000 total').waitFor();
    assert.ok((await opened.locator('.row').count()) < 100);
    const files = new PageFiles();
    const names = ['/index.html', '/page.js', '/page.css', '/icon.svg'];
    const sizes = await Promise.all(names.map(async (name) => (await files.read(name))?.packed.length ?? Number.NaN));
    assert.ok(sizes.reduce((sum, size) => sum + size, 0) < PAGE_BYTES_MAX, `the page has ${sizes.join(' + ')} bytes`);
    await opened.close();
  });

  it('shows host names in place of generated IDs, also in commands', async () => {
    const [own, leader, down] = ['3fa9c0de11223344', 'b70e5d2a99aabbcc', 'c41d00ff55667788'] as const;
    const long = 'ip-192-168-100-211.eu-central-1.compute.internal';
    const members = [
      { name: own, tags: { 'fn.host': long } },
      { name: leader, tags: { 'fn.host': long } },
      { name: down, status: 'failed', tags: { 'fn.host': 'pi3' } },
      { name: 'kitchen', raft: 'Nonvoter', tags: { 'fn.host': 'pi4' } },
      { name: 'd00d000000000001', raft: 'Nonvoter', tags: { 'fn.host': MARKUP } },
    ] as const;
    const handle = new FakeNodeHandle(fakeView({ id: own, leader, members }));
    await using served = await largeConsole({ members: 3, shards: 10 }, { handle });
    for (const width of [1920, 375]) {
      const opened = await (await browser.newContext({ viewport: { width, height: 700 } })).newPage();
      await opened.goto(served.url);
      await opened.getByText(/pi3 .*is down or unreachable/).waitFor();
      await opened.locator('code:text-is("funkctl node rm pi3")').waitFor();
      assert.equal(await opened.locator('.facts a').first().textContent(), `${long} (b70e)`);
      const fits = (): boolean => {
        const { document } = globalThis as unknown as { document: { querySelector(selector: string): Box } };
        const [root, name] = [document.querySelector('html'), document.querySelector('.facts dd')];
        return root.scrollWidth === root.clientWidth && name.clientHeight < 36;
      };
      assert.ok(await opened.evaluate(fits), `the leader's name takes one line at ${width} px`);
      await opened.getByRole('link', { name: 'Members', exact: true }).click();
      for (const name of [`${long} (3fa9)`, 'kitchen', 'd00d000000000001'])
        await opened.locator(`.row .name:has-text("${name}")`).waitFor();
      await opened.getByRole('link', { name: 'pi3', exact: true }).click();
      await opened.getByText(`Node ID ${down}`).waitFor();
      await opened.close();
    }
  });

  it('reports that the leader is down, and switches to another node when its own node dies', async () => {
    const leader = (await (await (nodes.get('n1') as NodeProcess).client()).status()).status.leaderId;
    const [own = '', last = ''] = [...nodes.keys()].filter((id) => id !== leader);
    await page.goto(`http://${await (nodes.get(own) as NodeProcess).endpoint('ep.http')}/`);
    await page.locator('.verdict.healthy').waitFor();
    nodes.get(leader)?.signal('SIGKILL');
    // Only the last three events are shown, so the loss of the old leader may already be gone.
    await page.locator(`.recent:text-matches("(${own}|${last}) was elected leader")`).waitFor();
    await page.getByText(new RegExp(`^${leader} .*is down or unreachable`)).waitFor();
    nodes.get(own)?.signal('SIGKILL');
    const address = await (nodes.get(last) as NodeProcess).endpoint('ep.http');
    await page.waitForURL(`http://${address}/**`);
    await page.getByText(/^No quorum: \w+ cannot reach/).waitFor();
  });

  it('shows the lost quorum in every view', async () => {
    await page.locator('.shards .unserved').waitFor();
    assert.deepEqual(await accessibilityFaults(page), []);
    for (const view of [
      'Members',
      'Shards',
      'Services',
      'Keys',
      'Locks',
      'Queues',
      'Schedules',
      'Routing',
      'Security',
    ]) {
      await page.getByRole('link', { name: view, exact: true }).click();
      await page.locator(`nav a[aria-current]:text-is("${view}")`).waitFor();
      await page.locator('.strip.outage:has-text("No quorum")').waitFor();
      assert.equal(await page.locator('.fresh.live').count(), 0, view);
    }
    assert.deepEqual(await accessibilityFaults(page), []);
  });

  it('does not show a verdict when no node is reachable', async () => {
    await page.getByRole('link', { name: 'Overview', exact: true }).click();
    for (const node of nodes.values()) node.signal('SIGKILL');
    for (const shown of ['.strip.old', '.fresh.old', '.verdict.unknown']) await page.locator(shown).waitFor();
    assert.deepEqual(await accessibilityFaults(page), []);
  });

  it('opens with the token of a read-only user, and closes when the token is revoked', async () => {
    const node = scratch.start({
      id: 'secured',
      cluster: freshClusterName(),
      env: adminEnvironment(scratch),
      args: ['--secure'],
    });
    await securedStart(scratch, node);
    const created = await funkctlAsAdmin(scratch, node, 'token', 'create', 'ann', '--permission', 'read');
    const password = created.out.trim();
    const url = `https://${await node.endpoint('ep.http')}`;
    assert.ok(created.err.includes(url), created.err);
    const context = await browser.newContext({
      viewport: { width: 1000, height: 700 },
      ignoreHTTPSErrors: true,
      httpCredentials: { username: '', password },
    });
    context.setDefaultTimeout(WAIT_TIMEOUT_MS);
    const opened = await context.newPage();
    await opened.goto(`${url}/#/member/secured`);
    await opened.locator('.fresh:has-text("ann")').waitFor();
    await opened.locator('th:text-is("Applied log index")').waitFor();
    assert.equal(await opened.locator('.actions button').count(), 0);
    const audit = (await funkctlAsAdmin(scratch, node, 'audit')).out;
    assert.match(audit, /ann .*GET \/ .*allowed/);
    assert.equal((await funkctlAsAdmin(scratch, node, 'token', 'rotate')).code, 0);
    await opened.getByRole('button', { name: 'Log in again' }).waitFor();
    assert.equal(await opened.locator('main *').count(), 0);
    for (const secret of [password.slice(-29), btoa(`:${password}`)])
      assert.ok(!(node.output + audit).includes(secret));
  });
});
