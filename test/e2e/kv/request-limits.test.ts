/** Sends requests at the limits and far beyond them to real nodes that have a heap of 256 MB. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { describe, it } from 'node:test';
import { Client, credentials as grpcCredentials, type ServiceError } from '@grpc/grpc-js';
import { loadProtos } from '../../../src/api/management/protos.ts';
import { connectKv } from '../../../src/client.ts';
import { coordination } from '../../../src/recipes.ts';
import { encodeMessage } from '../../../src/wire/etcd/message-codec.ts';
import { until } from '../../support/until.ts';
import { E2E_TIMEOUT_MS, freshClusterName, FUNKCTL, type NodeProcess, Scratch } from '../support/node-process.ts';
import { adminEnvironment, funkctlAsAdmin, securedStart } from '../support/secured-start.ts';

const MIB = 1024 * 1024;
const MANAGEMENT = 'ep.clusterfunk.management';
const call = { timeoutMs: E2E_TIMEOUT_MS };
const same = (bytes: Buffer): Buffer => bytes;

async function startNode(scratch: Scratch, args: readonly string[]): Promise<NodeProcess> {
  const env = { ...adminEnvironment(scratch), NODE_OPTIONS: '--max-old-space-size=256' };
  const node = scratch.start({
    id: 'n1',
    cluster: freshClusterName(),
    env,
    args: [...args, '--client-endpoint', '127.0.0.1:0'],
  });
  await node.waitForState('Operational');
  return node;
}

/** Sends one message, and resolves with the status of the call. */
async function send(address: string, path: string, message: Uint8Array): Promise<string> {
  const client = new Client(address, grpcCredentials.createInsecure(), { 'grpc.enable_http_proxy': 0 });
  const stream = client.makeBidiStreamRequest(path, same, same, { deadline: Date.now() + E2E_TIMEOUT_MS });
  const ended = new Promise<ServiceError>((resolve) => stream.on('status', resolve));
  stream
    .on('error', () => undefined)
    .resume()
    .end(Buffer.from(message));
  const { code, details } = await ended.finally(() => client.close());
  return `${code} ${details}`;
}

/** Returns a message in which the field occurs as often as fits, and is always empty. */
function emptyItems(field: number, bytes: number): Buffer {
  return Buffer.alloc(bytes, Buffer.of((field << 3) | 2, 0));
}

describe('a node with a small heap', () => {
  it('counts a queue that has more items in back-off than fit in one result', async () => {
    await using scratch = new Scratch();
    const node = await startNode(scratch, ['--bootstrap']);
    await using kv = connectKv(await node.endpoint(MANAGEMENT));
    const [items, prefix] = [160_000, 'shop/.queue/mail/'];
    // Every thousandth item is active, and the last ten are waiting.
    const puts = Array.from({ length: items + 10 }, (_, at) => [
      { kind: 'put', key: `${prefix}items/${at}`, value: 'x' } as const,
      ...(at < items
        ? [{ kind: 'put', key: `${prefix}taken/${at}`, value: at % 1_000 ? 'back-off' : 'me' } as const]
        : []),
    ]).flat();
    for (let at = 0; at < puts.length; at += 128) await kv.txn([], puts.slice(at, at + 128), [], call);

    const counts = { waiting: 10, active: 160, delayed: items - 160, failed: 0 };
    await using shared = coordination(await node.endpoint('ep.client'), { namespace: 'shop' });
    assert.deepEqual(await shared.queue('mail').counts(), counts);
    const listed = await funkctlAsAdmin(scratch, node, 'queues', 'ls', 'shop', '--json');
    assert.deepEqual(JSON.parse(listed.out), { queues: [{ namespace: 'shop', name: 'mail', ...counts }] });
    const read = async (path: string): Promise<string> =>
      await (await fetch(`http://${await node.endpoint('ep.http')}${path}`)).text();
    assert.deepEqual(JSON.parse(await read('/console/queues')).rows[0].counts, counts);
    await until('the leader has found the oldest waiting item', async () =>
      /^funknode_recipes_queue_oldest_due_age_seconds\{.*\} [1-9]/m.test(await read('/metrics')),
    );
  });

  it('rejects huge lists on the management port, whichever method gets them', async () => {
    await using scratch = new Scratch();
    const node = await startNode(scratch, ['--bootstrap']);
    const address = await node.endpoint(MANAGEMENT);
    const { kv, node: methods } = loadProtos();
    const puts = (count: number) => ({
      success: Array.from({ length: count }, (_, at) => ({ put: { key: Buffer.from(count > 129 ? 'k' : `k${at}`) } })),
    });
    assert.match(await send(address, kv.Txn.path, kv.Txn.requestSerialize(puts(128))), /^0 /);
    assert.match(await send(address, kv.Txn.path, kv.Txn.requestSerialize(puts(129))), /^3 .* at most 128/);
    for (const [path, message] of [
      [kv.Txn.path, kv.Txn.requestSerialize(puts(590_000))],
      [kv.Exchange.path, emptyItems(1, 4 * MIB)],
      [methods.ReportLoad.path, emptyItems(1, 4 * MIB)],
      [methods.Query.path, emptyItems(4, 4 * MIB)],
    ] as const)
      assert.match(await send(address, path, message), /^3 a request may contain at most \d+ items/, path);
    assert.match(await send(address, kv.Exchange.path, emptyItems(1, 2 * 65_536)), /^0 /);
    assert.match(await send(address, methods.ReportLoad.path, emptyItems(1, 2 * 262_144)), /^[03] (?!a request may)/);
    // Every other method gets the same in each of its first fields. The messages are invalid, or ask for nothing.
    for (const service of Object.values(loadProtos()))
      for (const { path } of Object.values<{ path: string }>(service).filter(({ path }) =>
        /Get|List|Read|Plan|Own$/.test(path),
      ))
        for (const field of [1, 2, 3]) await send(address, path, emptyItems(field, 4 * MIB));
    await using client = connectKv(address);
    assert.equal((await client.range({ prefix: 'k' }, call)).count, 128);
  });

  it('executes a transaction at the highest --max-txn-ops', async () => {
    await using scratch = new Scratch();
    const node = await startNode(scratch, [
      '--bootstrap',
      '--max-txn-ops',
      '65536',
      '--max-request-bytes',
      `${10 * MIB}`,
    ]);
    const keys = Array.from({ length: 65_536 }, (_, at) => ({ key: Buffer.from(`k${at}`) }));
    const message = encodeMessage('etcdserverpb.TxnRequest', {
      compare: keys,
      success: keys.map((requestPut) => ({ requestPut })),
      failure: keys.map((requestRange) => ({ requestRange })),
    });
    assert.match(await send(await node.endpoint('ep.client'), '/etcdserverpb.KV/Txn', message), /^0 /);
  });

  for (const bytesMax of [1.5 * MIB, 10 * MIB])
    it(`rejects huge lists on the etcd port, with --max-request-bytes ${bytesMax}`, async () => {
      await using scratch = new Scratch();
      const node = await startNode(scratch, ['--bootstrap', '--max-request-bytes', `${bytesMax}`]);
      const address = await node.endpoint('ep.client');
      const txn = (message: Uint8Array): Promise<string> => send(address, '/etcdserverpb.KV/Txn', message);
      assert.match(await txn(emptyItems(1, bytesMax)), /^3 .*too many operations/);
      // Each level is within the operation limit.
      const nested = (depth: number): object => ({
        success: Array(25).fill(
          depth === 0 ? { requestRange: { key: Buffer.from('k') } } : { requestTxn: nested(depth - 1) },
        ),
      });
      const branch = encodeMessage('etcdserverpb.TxnRequest', { success: [{ requestTxn: nested(2) }] });
      const copies = (count: number): Buffer => Buffer.concat(Array(count).fill(branch));
      assert.match(await txn(copies(2)), /^0 /);
      assert.match(await txn(copies(Math.min(28, Math.floor(bytesMax / branch.length)))), /too many operations/);
      const filters = encodeMessage('etcdserverpb.WatchRequest', {
        createRequest: { filters: Array(bytesMax - 20).fill('NOPUT') },
      });
      assert.match(await send(address, '/etcdserverpb.Watch/Watch', filters), /more than 1024 elements/);
      const post = async (count: number): Promise<string> => {
        const body = `{"compare":[${'{},'.repeat(count - 1)}{}]}`;
        return await (await fetch(`http://${address}/v3/kv/txn`, { method: 'POST', body })).text();
      };
      assert.match(await post(199_000), /too many operations/);
      assert.match(await post(Math.floor((2 * bytesMax) / 3) - 10), /at most 400000 values/);
      assert.match(await send(address, '/etcdserverpb.KV/Put', Buffer.of(0x0a, 1, 0x6b)), /^0 /);
    });
});

for (const mode of ['--bootstrap', '--secure'])
  describe(`a node that was started with ${mode}`, () => {
    async function open(scratch: Scratch) {
      const node = await startNode(scratch, [mode]);
      const options = mode === '--secure' ? { credentials: (await securedStart(scratch, node)).credentials } : {};
      return {
        node,
        kv: connectKv(await node.endpoint(MANAGEMENT), options),
        shared: coordination(await node.endpoint('ep.client'), {
          namespace: 'shop',
          ttlMs: E2E_TIMEOUT_MS,
          ...options,
        }),
        funkctl: (...words: string[]) => funkctlAsAdmin(scratch, node, ...words),
      };
    }

    it('gets no request that its client knows to be too large', async () => {
      await using scratch = new Scratch();
      const { node, ...clients } = await open(scratch);
      await using kv = clients.kv;
      await using _shared = clients.shared;
      await kv.put('a', new Uint8Array(1.5 * MIB - 100), call);
      for (const size of [1.5 * MIB - 1, 1.5 * MIB, 200 * MIB])
        await assert.rejects(kv.put('a', new Uint8Array(size), call), { code: 'FUNK_TOO_LARGE' });
      await assert.rejects(kv.get('k'.repeat(5 * MIB), call), { code: 'FUNK_TOO_LARGE' });
      for (const count of [129, 590_000])
        await assert.rejects(kv.txn([], Array(count).fill({ kind: 'delete', key: 'a' }), [], call), /the limit is 128/);
      const endless = openSync('/dev/zero', 'r');
      const put = spawnSync(
        process.execPath,
        [FUNKCTL, '--endpoint', await node.endpoint(MANAGEMENT), 'kv', 'put', 'a', '-'],
        {
          stdio: [endless, 'pipe', 'pipe'],
          env: { ...process.env, ...adminEnvironment(scratch) },
          encoding: 'utf8',
          timeout: 10_000,
        },
      );
      closeSync(endless);
      assert.match(`${put.status} ${put.stderr}`, /^1 .*must not exceed 1572864 bytes\n$/);
    });

    it('lets every interface list, read and delete a long key', async () => {
      await using scratch = new Scratch();
      const { funkctl, ...clients } = await open(scratch);
      await using kv = clients.kv;
      await using shared = clients.shared;
      const [long, huge] = [20_000, MIB].map((length) => 'k'.repeat(length)) as [string, string];
      for (const key of [long, huge]) await shared.transaction((tx) => tx.put(key, 'v'));
      assert.equal((await kv.range({ prefix: 'shop/k' }, call)).count, 2);
      assert.equal((await kv.get(`shop/${huge}`, call))?.text, 'v');
      assert.equal((await kv.delete(`shop/${huge}`, call)).deleted, 1);
      assert.equal((await funkctl('kv', 'get', `shop/${long}`)).out, 'v\n');
      assert.equal((await funkctl('kv', 'del', `shop/${long}`)).out, '1 deleted\n');
    });

    it('can turn the largest job that it accepts into a dead letter, and back', async () => {
      await using scratch = new Scratch();
      const { funkctl, ...clients } = await open(scratch);
      await using _kv = clients.kv;
      await using shared = clients.shared;
      const error = '\x01'.repeat(1_000);
      for (const [name, options] of [
        ['q', {}],
        ['/'.repeat(4_096), { id: '€'.repeat(256), delayMs: 1 }],
      ] as const) {
        const queue = shared.queue(name, { maxAttempts: 1, onError: () => undefined });
        let [fits, fails] = [MIB, 1.5 * MIB];
        while (fails - fits > 1) {
          const size = (fits + fails) >> 1;
          if (
            await queue.put(new Uint8Array(size), options).then(
              () => true,
              () => false,
            )
          )
            fits = size;
          else fails = size;
          await queue.clear();
        }
        await assert.rejects(queue.put(new Uint8Array(fits + 8), options), /too large.*the item has \d+ bytes.* 8 KiB/);
        // The numbers in a request can grow by a few bytes.
        const value = new Uint8Array(fits - 8);
        for (const count of [1, 2]) {
          await queue.put(value, options);
          await (await queue.take(call)).fail(error);
          await until('the item has failed', async () => (await queue.counts()).failed === count);
        }
        const letters = await queue.failed();
        assert.deepEqual(
          letters.map((letter) => [letter.value.length, letter.error]),
          Array(2).fill([value.length, error]),
        );
        await letters[0]?.retry();
        await (await queue.take(call)).done();
        const retried = await funkctl('queues', 'retry', 'shop', name, '--all');
        assert.equal(retried.out, '1 retried\n', retried.err);
        await (await queue.take(call)).done();
      }
    });
  });
