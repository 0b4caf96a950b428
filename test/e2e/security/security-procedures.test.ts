/** Follows the guides on security, certificates and gossip encryption in a cluster that has each kind of node. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { appendFileSync, copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { type ClusterCredentials, secretCredentials } from '../../../src/client.ts';
import { run } from '../../compat/program-runs.ts';
import { CA, issue, leafFor } from '../../io/tls/openssl-authority.ts';
import { programPath, skipWithout } from '../../peers/peer.ts';
import { freePort } from '../../support/ports.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { until } from '../../support/until.ts';
import { ROOT } from '../../tools/source-tree.ts';
import { BUILD } from '../support/built-cluster.ts';
import { EveryKind, fetchPage, type KindOfNode, WAIT_MS } from './support/every-kind.ts';

async function untilAllRespond(nodes: Iterable<KindOfNode>, caller: ClusterCredentials, status: number): Promise<void> {
  for (const { name, ports } of nodes) {
    const check = async (): Promise<string | true> => {
      const response = await fetchPage(ports.http, '/sd', caller);
      return response.startsWith(String(status)) || response.slice(0, 200);
    };
    await until(`${name} responds with ${status}`, check, WAIT_MS);
  }
}

/** A new user's certificate works only on a node that is in contact with the leader. */
async function untilAllWork(cluster: EveryKind): Promise<void> {
  const user = await cluster.addUser(`user-${randomBytes(4).toString('hex')}`, 'read');
  await untilAllRespond(cluster.nodes.values(), user, 200);
  await untilAllRespond(cluster.nodes.values(), cluster.anonymous, 401);
  await untilSucceeds(cluster, 'check', '--loop-delay', '10s:20s', '--clock', '5s:10s');
}

function untilSucceeds(cluster: EveryKind, ...args: string[]): Promise<void> {
  return until(args.join(' '), () => cluster.funkctl('n1', ...args).then(() => true, String), WAIT_MS);
}

async function scrapeWithPrometheus(cluster: EveryKind, omitted = ''): Promise<void> {
  const { directory, nodes } = cluster;
  const guide = readFileSync(join(ROOT, 'docs/guides/monitoring.md'), 'utf8');
  const [, yaml = ''] = /# Secured clusters\n.*?```yaml\n(.*?)```/s.exec(guide) ?? [];
  const config = yaml.replace(omitted, '').replace('10.0.0.1:7950', `127.0.0.1:${cluster.node('service').ports.http}`);
  writeFileSync(join(directory, 'prometheus.yml'), config.replaceAll('15s', '5s'));
  writeFileSync(join(directory, 'token'), await cluster.token('prometheus', '--permission', 'read', '--for', '8760h'));
  if (!cluster.hasOwnCa) await cluster.funkctl('service', 'certificate', directory);
  const address = `127.0.0.1:${await freePort()}`;
  await using _prometheus = new SpawnedProcess(programPath('prometheus') as string, [
    `--config.file=${join(directory, 'prometheus.yml')}`,
    `--storage.tsdb.path=${join(directory, 'series')}`,
    `--web.listen-address=${address}`,
  ]);
  const areAllUp = async (): Promise<string | true> => {
    const text = await fetch(`http://${address}/api/v1/targets`).then((response) => response.text(), String);
    assert.doesNotMatch(text, /"scrapeUrl":"http:/, 'the token is sent without TLS');
    return text.match(/"health":"up"/g)?.length === nodes.size || String(text.match(/"lastError":"[^"]+"/g));
  };
  await until('Prometheus scrapes every node', areAllUp, WAIT_MS);
}

async function assertOnlyKey(cluster: EveryKind, key: string): Promise<void> {
  const { size } = cluster.nodes;
  const listed = await cluster.funkctl('service', 'keys', 'list');
  assert.deepEqual(
    listed.match(/\S+= +\[\d+\/\d+\]/g)?.map((line) => line.split(/ +/)),
    [[key, `[${size}/${size}]`]],
  );
}

async function rotateGossipKey(cluster: EveryKind): Promise<void> {
  const key = (await cluster.funkctl('service', 'keygen')).trim();
  const old = cluster.gossipKey;
  for (const step of [
    ['install', key],
    ['use', key],
    ['remove', old],
  ])
    await cluster.funkctl('service', 'keys', ...step);
  await assertOnlyKey(cluster, key);
  for (const keys of [[key, old], [old, key], [old]]) {
    for (const id of cluster.nodes.keys())
      writeFileSync(join(cluster.directory, `${id}.keyring`), JSON.stringify(keys));
    await reloadAll(cluster);
  }
  await assertOnlyKey(cluster, old);
}

async function reloadAll(cluster: EveryKind): Promise<void> {
  for (const id of cluster.nodes.keys()) if (id !== 'seed') await cluster.funkctl(id, 'reload');
  const seed = cluster.node('seed');
  const reloads = (): number => seed.log.split('"event":"reload').length;
  const before = reloads();
  seed.signal('SIGHUP');
  await until('the seed reloads', () => reloads() > before || seed.log.slice(-500), WAIT_MS);
}

async function revokeAndReadmit(cluster: EveryKind): Promise<void> {
  // With the built-in CA, a seed keeps its certificate in memory.
  for (const id of ['non-voter', 'non-member', 'service', 'seed']) {
    const others = [...cluster.nodes.values()].filter(({ name }) => name !== id);
    const certificate = id === 'seed' && !cluster.hasOwnCa ? undefined : cluster.credentialsOf(id);
    await cluster.funkctl('n1', 'node', 'rm', id);
    if (certificate !== undefined) await untilAllRespond(others, certificate, 401);
    assert.match(await cluster.funkctl('n1', 'members'), new RegExp(`^${id} .* removed`, 'm'));
    await until(`${id} logs its removal`, () => /was removed .*by .*root/.test(cluster.node(id).log), WAIT_MS);
    await cluster.funkctl('n1', 'node', 'add', id);
    if (certificate !== undefined) await untilAllRespond(others, certificate, 200);
  }
  await untilAllWork(cluster);
}

async function restartEach(cluster: EveryKind, options: (id: string) => readonly string[] = () => []): Promise<void> {
  for (const node of cluster.nodes.values()) {
    await node.stop();
    await cluster.start(node, options(node.name));
    await node.ready(WAIT_MS);
    if (node.name === 'n1' && cluster.security === 'the built-in CA') await untilSucceeds(cluster, 'token', 'list');
  }
}

describe("the guides' procedures", { skip: skipWithout('openssl') || skipWithout('prometheus') }, () => {
  it('with the built-in CA', async (t) => {
    await using cluster = new EveryKind('no CA');
    await cluster.startAll();
    await t.test('securing a running cluster', async () => {
      cluster.security = 'the built-in CA';
      await restartEach(cluster);
      // Earlier manuals left the scheme to /sd.
      await scrapeWithPrometheus(cluster, 'scheme: https');
      await untilSucceeds(cluster, 'secure');
      await untilAllWork(cluster);
    });
    await t.test('Prometheus', () => scrapeWithPrometheus(cluster));
    await t.test('revoking a token', async () => {
      const caller = { ...cluster.anonymous, token: await cluster.token('ann', '--permission', 'read') };
      await untilAllRespond(cluster.nodes.values(), caller, 200);
      await cluster.funkctl('service', 'token', 'rotate');
      await untilAllRespond(cluster.nodes.values(), caller, 401);
    });
    await t.test("revoking a node's access", () => revokeAndReadmit(cluster));
    await t.test('rotating the CA', async () => {
      const former = cluster.root;
      await cluster.funkctl('n1', 'certificate', 'rotate-ca');
      await cluster.funkctl('n1', 'certificate', 'rotate-ca', '--drop-old');
      await untilAllRespond(cluster.nodes.values(), former, 401);
      await untilAllWork(cluster);
    });
    await t.test('recovering admin access', async () => {
      await cluster.funkctl('n1', 'logout');
      const { code, err } = await run(
        BUILD.funknode,
        ['recover', 'admin', join(cluster.directory, 'n1')],
        cluster.node('n1'),
      );
      assert.equal(code, 0, err);
      await untilAllRespond(cluster.nodes.values(), cluster.root, 200);
    });
    await t.test('replacing all certificates', async () => {
      const former = cluster.root;
      await cluster.funkctl('n1', 'kv', 'put', 'kept', 'value');
      await cluster[Symbol.asyncDispose]();
      for (const id of cluster.nodes.keys())
        rmSync(join(cluster.directory, id, 'tls'), { recursive: true, force: true });
      const secret = randomBytes(32).toString('base64');
      for (const node of cluster.nodes.values())
        Object.assign(node, { env: { ...node.env, FUNKNODE_SECRET: secret } }).start();
      for (const node of cluster.nodes.values()) await node.ready(WAIT_MS);
      await untilAllRespond(cluster.nodes.values(), secretCredentials(secret), 200);
      await untilAllRespond(cluster.nodes.values(), former, 401);
      assert.match(await cluster.funkctl('service', 'kv', 'get', 'kept'), /value/);
    });
  });

  it('with an own CA', async (t) => {
    await using cluster = new EveryKind('no CA');
    const { directory, caFile } = cluster;
    await cluster.startAll();
    await t.test('enabling gossip encryption', async () => {
      const lenient = ['--gossip-verify-incoming=false', '--gossip-verify-outgoing=false'];
      for (const count of [2, 1, 0])
        await restartEach(cluster, (id) => [
          '--keyring-file',
          join(directory, `${id}.keyring`),
          ...lenient.slice(0, count),
        ]);
      await assertOnlyKey(cluster, cluster.gossipKey);
    });
    await t.test('securing a running cluster', async () => {
      cluster.security = 'an own CA';
      await restartEach(cluster, () => ['--plain-connections', 'sent']);
      await untilSucceeds(cluster, 'secure');
      await untilAllWork(cluster);
    });
    await t.test('Prometheus', () => scrapeWithPrometheus(cluster));
    await t.test('rotating the gossip key', () => rotateGossipKey(cluster));
    await t.test("revoking a node's access", () => revokeAndReadmit(cluster));
    await t.test('replacing the CA', async () => {
      const former = cluster.root;
      const by = issue(directory, 'issuer', { extensions: CA, subject: '/CN=next issuer' });
      appendFileSync(caFile, readFileSync(by.certFile));
      await reloadAll(cluster);
      for (const id of cluster.nodes.keys()) issue(directory, id, { by });
      issue(directory, 'root', { by, extensions: leafFor('clientAuth') });
      await reloadAll(cluster);
      copyFileSync(by.certFile, caFile);
      await untilAllRespond(cluster.nodes.values(), former, 401);
      await untilAllWork(cluster);
    });
  });
});
