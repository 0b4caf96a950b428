/** Tests `funkctl queues` against real nodes, with queues that the recipes have written. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { type Endpoint, FunkNode, formatEndpoint } from '../../src/index.ts';
import { type Coordination, coordination } from '../../src/recipes.ts';
import { E2E_TIMEOUT_MS, freshClusterName } from '../e2e/support/node-process.ts';
import { tempDir } from '../support/temp-dir.ts';
import type { Ended } from '../tools/hosted-program.ts';
import { runHosted } from './funkctl-program.ts';

const home = tempDir('funkctl-home');
// A secured node writes the credential for the user `root` to this directory.
process.env['XDG_CONFIG_HOME'] = home;
const ODD_NAME = 'a/b 100%';
const ODD_TEXT = '\x1b[2J\nsecond line';

for (const secure of [false, true])
  describe(`funkctl queues with a ${secure ? 'secured' : 'plain'} node`, () => {
    const options = { clusterName: freshClusterName(), interface: '127.0.0.1', bootstrap: true };
    const node = new FunkNode({ ...options, secure, dataDir: tempDir('node') });
    let shared: Coordination;

    const funkctl = (words: readonly string[], config = home): Promise<Ended> => {
      const address = formatEndpoint(node.view().endpoints.get('ep.clusterfunk.management') as Endpoint);
      return runHosted(['-e', address, '--timeout', `${E2E_TIMEOUT_MS}ms`, ...words], { XDG_CONFIG_HOME: config });
    };
    const queues = (...words: string[]): Promise<Ended> => funkctl(['queues', ...words]);
    const json = async (...words: string[]) => JSON.parse((await queues(...words, '--json')).out);

    before(async () => {
      await node.start();
      await node.ready();
      shared = coordination(node, { namespace: 'shop', ttlMs: E2E_TIMEOUT_MS });
      const queue = shared.queue(ODD_NAME, { onError: () => undefined });
      for (const id of ['1', '2', '3', ODD_TEXT]) {
        await queue.put(id === '1' ? Uint8Array.of(0xff) : ODD_TEXT, { id });
        await (await queue.take()).fail(ODD_TEXT, { retry: false });
      }
      await Promise.all(
        Array.from({ length: 1_200 }, (_, at) => shared.queue('Mail').put('x', { delayMs: at < 3 ? 1e9 : 0 })),
      );
      await using other = coordination(node, { namespace: 'team/z', ttlMs: E2E_TIMEOUT_MS });
      await Promise.all(Array.from({ length: 120 }, (_, at) => other.queue(`${at}`).put('x')));
    });

    after(async () => {
      await shared?.close();
      await node.stop();
    });

    it('lists the queues', async () => {
      assert.deepEqual((await queues('list', 'shop')).out.split('\n'), [
        'NAMESPACE QUEUE    WAITING ACTIVE DELAYED FAILED',
        'shop      Mail     1197    0      3       0',
        'shop      a/b 100% 0       0      0       4',
        '',
      ]);
      const all = (await json('list')).queues;
      const first = { namespace: 'team/z', name: '0', waiting: 1, active: 0, delayed: 0, failed: 0 };
      assert.deepEqual([all.length, all[2]], [122, first]);
      assert.match((await queues('list', 'idle')).err, /An empty queue is not stored, so it is not listed/);
    });

    it('lists dead letters in pages, and escapes their text', async () => {
      const escaped = String.raw`\x1b[2J\x0asecond line`;
      const { out, err } = await queues('failed', 'shop', ODD_NAME, '--limit', '2');
      assert.equal(out.split('\n')[1], `${escaped} 1        ${escaped} ${escaped}`);
      assert.match(err, /Continue with --after 1$/m);
      assert.deepEqual(await json('failed', 'shop', ODD_NAME, '--after', ODD_TEXT, '--limit', '1'), {
        items: [{ id: '1', attempts: 1, error: ODD_TEXT, value: '\ufffd', valueBase64: '/w==' }],
        more: true,
      });
      assert.match(
        (await queues('failed', 'shop', 'mial')).err,
        /queue mial in namespace shop is empty or does not exist/,
      );
    });

    it('lets a user who may only read list dead letters, but not change them', {
      skip: !secure && 'has no users',
    }, async () => {
      await funkctl(['role', 'add', 'viewer']);
      await funkctl(['role', 'grant', 'viewer', 'read', 'shop/', '--prefix']);
      const { token } = JSON.parse((await funkctl(['token', 'create', 'ann', '--role', 'viewer', '--json'])).out);
      const config = tempDir('ann');
      assert.equal((await funkctl(['login', '--token', token], config)).code, 0);
      const codes = [];
      for (const words of [
        ['list', 'shop'],
        ['failed', 'shop', ODD_NAME],
        ['remove', 'shop', ODD_NAME, '--all'],
      ])
        codes.push((await funkctl(['queues', ...words], config)).code);
      assert.deepEqual([codes, (await shared.queue(ODD_NAME).counts()).failed], [[0, 0, 1], 4]);
    });

    it('retries and removes dead letters', async () => {
      const queue = shared.queue(ODD_NAME);
      for (const words of [[], ['1', '--all']])
        assert.equal((await queues('remove', 'shop', ODD_NAME, ...words)).code, 2);
      const retried = await queues('retry', 'shop', ODD_NAME, '1', 'unknown');
      assert.deepEqual([retried.code, retried.out], [1, '1 retried\n']);
      assert.match(retried.err, /has no dead letter with the ID unknown/);
      const item = await queue.take();
      assert.deepEqual([item.id, item.attempt, item.value], ['1', 1, Uint8Array.of(0xff)]);
      await item.done();
      assert.deepEqual(await json('remove', 'shop', ODD_NAME, ODD_TEXT), { removed: [ODD_TEXT], missing: [] });
      assert.deepEqual(await json('retry', 'shop', ODD_NAME, '--all'), { retried: ['2', '3'], missing: [] });
      assert.deepEqual(await queue.counts(), { waiting: 2, active: 0, delayed: 0, failed: 0 });
    });

    it('lists, retries and removes dead letters that have the same ID', async () => {
      const queue = shared.queue('reused', { maxAttempts: 1, onError: () => undefined });
      for (const value of ['a1', 'a2', 'a3', 'b1']) {
        await queue.put(value, { id: value.slice(0, 1) });
        await (await queue.take()).fail('no');
      }
      const page = async (...words: string[]): Promise<unknown[]> => {
        const { items, more } = await json('failed', 'shop', 'reused', '--limit', '1', ...words);
        return [...items.map(({ id, value }: Record<string, string>) => `${id} ${value}`).sort(), more];
      };
      assert.deepEqual(await page(), ['a a1', 'a a2', 'a a3', true]);
      assert.deepEqual(await page('--after', 'a'), ['b b1', false]);
      assert.deepEqual(await json('retry', 'shop', 'reused', 'a'), { retried: ['a'], missing: [], inUse: ['a'] });
      const refused = await queues('retry', 'shop', 'reused', 'a');
      assert.deepEqual([refused.code, refused.out], [1, '0 retried\n']);
      assert.match(refused.err, /has an unfinished item with the ID a: retry/);
      const item = await queue.take();
      assert.deepEqual([item.id, item.text], ['a', 'a1']);
      await item.fail('no');
      assert.deepEqual(
        (await queue.failed()).map(({ text, error }) => `${text} ${error}`),
        ['a2 no', 'a3 no', 'b1 no', 'a1 no'],
      );
      assert.equal((await queues('remove', 'shop', 'reused', '--all')).out, '4 removed\n');
      assert.equal((await node.kv.range({ prefix: 'shop/.queue/reused/errors/' })).count, 0);
    });

    it('records the size of a large item that it retries, which limits the size of a claim', async () => {
      const queue = shared.queue('large', { onError: () => undefined });
      await queue.put(new Uint8Array(100_000), { id: 'a' });
      await (await queue.take()).fail('no', { retry: false });
      await queues('retry', 'shop', 'large', 'a');
      const log = await node.kv.get('shop/.queue/large/attempts/a');
      assert.deepEqual(JSON.parse(log?.text ?? '{}'), { attempts: 0, error: '', bytes: 100_000 });
    });
  });
