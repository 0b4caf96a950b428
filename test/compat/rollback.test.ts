/** Tests that the oldest peer reads a log that only this version has written, and keeps it in its own snapshot. */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { freePort } from '../support/ports.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';
import { openBuild } from './build.ts';
import { NodeRun, scratchFolder } from './program-runs.ts';
import { OLDEST_PEER, releasedBuildOrSkip } from './released-build.ts';

const SELECTOR = 't='.padEnd(100, 'x');

it(`${OLDEST_PEER} continues with the keys, settings, timing and pause of this version`, async (t) => {
  const released = releasedBuildOrSkip(t, OLDEST_PEER);
  if (released === undefined) return;
  const endpoint = `127.0.0.1:${await freePort()}`;
  const dataDir = scratchFolder();
  const options = ['--data-dir', dataDir, '--client-endpoint', endpoint, '--max-txn-ops', '200'];
  const node = await NodeRun.create(openBuild(ROOT), 'a', options);
  t.after(() => node.stop('SIGKILL'));
  node.start(['--bootstrap', '--raise-tokens=false', '--shard-hash', 'crc64']);
  await node.ready();
  const etcd = async (path: string, request: object): Promise<Record<string, unknown>> => {
    const response = await fetch(`http://${endpoint}/v3/${path}`, { method: 'POST', body: JSON.stringify(request) });
    assert.equal(response.status, 200);
    return (await response.json()) as Record<string, unknown>;
  };
  const success = Array.from({ length: 200 }, (_, at) => ({ request_put: { key: btoa(`k${at}`), value: btoa('v') } }));
  await etcd('kv/txn', { success });
  await etcd('kv/deleterange', { key: btoa('k0') });
  await node.json(['shards', 'set', '--balance', 'load', '--avoid', `0-9=${SELECTOR}`]);
  await node.json(['timing', '--lease', '5s']);
  await node.json(['pause', '--reason', 'test', '--for', '1h']);
  const observe = async (): Promise<unknown[]> => [
    (await etcd('kv/range', { key: btoa('k'), range_end: btoa('l') }))['count'],
    await node.json(['shards', 'settings']),
    (await node.json<{ leaseMs: number }>(['timing'])).leaseMs,
    (await node.json<{ pauses: unknown[] }>(['status'])).pauses.length,
  ];
  const before = await observe();
  assert.deepEqual([before[0], before[2], before[3]], ['199', 5_000, 1]);

  const restart = async (): Promise<void> => {
    await node.stop('SIGKILL');
    node.start();
    await node.ready();
  };
  node.build = released;
  await restart();
  assert.deepEqual(await observe(), before, 'from the log');

  // A snapshot is due after 32 MiB, but the compaction must keep the state small enough not to postpone it.
  for (const mebibytes of [28, 21]) {
    const { header } = await etcd('kv/put', { key: btoa('filler') });
    await etcd('kv/compaction', { revision: (header as { revision: string }).revision });
    for (let count = 0; count < mebibytes; count++)
      await etcd('kv/put', { key: btoa('filler'), value: btoa('x'.repeat(2 ** 20)) });
  }
  await until('a snapshot is written', () => readdirSync(join(dataDir, 'snap')).some((name) => name.endsWith('.snap')));
  await restart();
  assert.deepEqual(await observe(), before, 'from the snapshot');
});
