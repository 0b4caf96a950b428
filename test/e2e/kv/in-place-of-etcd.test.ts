/** Starts real nodes with etcd's command line, certificates and data directory. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { connect, type IncomingHttpHeaders } from 'node:http2';
import { request } from 'node:https';
import { join } from 'node:path';
import { it } from 'node:test';
import { utf8 } from '../../../src/base/bytes.ts';
import { CA, type Issued, issue, leafFor } from '../../io/tls/openssl-authority.ts';
import { runProgram, skipWithout } from '../../peers/peer.ts';
import { freePort } from '../../support/ports.ts';
import { until } from '../../support/until.ts';
import { EtcdCaller, startVoters } from '../support/etcd-caller.ts';
import { E2E_TIMEOUT_MS, freshClusterName, type NodeProcess, Scratch } from '../support/node-process.ts';
import { funkctlInProcess, funknode, kill } from '../support/program-runs.ts';

const skip = skipWithout('openssl') || skipWithout('etcdctl');
const COMMON = ['--raft-profile=steady', `--encrypt=${Buffer.alloc(32, 1).toString('base64')}`];
/** Without an extended key usage, which is openssl's default, a certificate is valid for all purposes. */
const ANY_USE = ['subjectAltName=IP:127.0.0.1'];

function filesOf({ certFile, keyFile }: Issued, prefix = ''): string[] {
  return [`--${prefix}cert-file=${certFile}`, `--${prefix}key-file=${keyFile}`];
}

function tlsOf({ certFile, keyFile }: Issued): { cert: Buffer; key: Buffer } {
  return { cert: readFileSync(certFile), key: readFileSync(keyFile) };
}

function etcdctl(at: string, ca: Issued, { certFile, keyFile }: Issued, command: string): Promise<string> {
  const files = ['--cacert', ca.certFile, '--cert', certFile, '--key', keyFile];
  const timeouts = ['--dial-timeout=30s', '--command-timeout=30s'];
  return runProgram('etcdctl', [`--endpoints=https://${at}`, ...files, ...timeouts, ...command.split(' ')]);
}

/** Opens an empty stream on the Raft port, and returns whether the node accepted it. */
async function isPeerOf(node: NodeProcess, who: Issued): Promise<boolean> {
  const session = connect(`https://${await node.endpoint('ep.raft')}`, { ...tlsOf(who), rejectUnauthorized: false });
  try {
    const call = session.request({
      ':method': 'POST',
      ':path': '/funk.v1.Peer/Exchange',
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    const [headers] = (await once(call.end(), 'response')) as [IncomingHttpHeaders];
    return (headers['grpc-status'] ?? '0') === '0';
  } finally {
    session.destroy();
  }
}

it("a user's certificate that is also valid for servers has only the user's permissions", { skip }, async () => {
  await using scratch = new Scratch();
  const by = issue(scratch.directory, 'ca', { extensions: CA });
  const named = (name: string): Issued => issue(scratch.directory, name, { by, extensions: ANY_USE });
  const root = named('root');
  const ann = named('ann');
  const two = named('host-2');
  const cluster = freshClusterName();
  const ca = `--ca-file=${by.certFile}`;
  const start = (id: string, own: Issued, how: string): NodeProcess =>
    scratch.start({ id, cluster, args: [how, ca, ...filesOf(own), ...COMMON] });
  const first = start('n1', named('host-1'), '--bootstrap');
  const second = start('n2', two, `--join=${await first.endpoint('ep.serf')}`);
  await second.waitForState('Operational');
  await first.waitFor('secured', ({ event }) => event === 'secured');
  const at = await first.endpoint('ep.client');
  const setup = ['user add ann --no-password', 'role add shop', 'role grant-permission shop read shop/ --prefix'];
  for (const command of [...setup, 'user grant-role ann shop', 'put shop/1 tea']) await etcdctl(at, by, root, command);

  assert.match(await etcdctl(at, by, ann, 'get shop/1'), /tea/);
  await assert.rejects(etcdctl(at, by, ann, 'put shop/1 x'), /permission denied/);
  assert.match((await funkctlInProcess(first, ca, ...filesOf(ann), 'status')).stderr, /user ann lacks/);
  assert.deepEqual([await isPeerOf(first, ann), await isPeerOf(first, two)], [false, true]);

  await etcdctl(at, by, root, 'user delete ann');
  await assert.rejects(etcdctl(at, by, ann, 'get shop/1'), /etcdserver:/);
  assert.equal(await isPeerOf(first, ann), false);

  const renamed = issue(scratch.directory, 'host-2', { by, subject: '/CN=renamed' });
  second.signal('SIGHUP');
  await until('the new name', () => isPeerOf(first, renamed), E2E_TIMEOUT_MS);
});

it("kubeadm's command line starts a cluster, here with a separate peer CA", { skip }, async () => {
  await using scratch = new Scratch();
  const { directory } = scratch;
  const by = issue(directory, 'ca', { extensions: CA });
  const peerCa = issue(directory, 'peer-ca', { extensions: CA });
  const server = issue(directory, 'server', { by });
  const client = issue(directory, 'kube-apiserver-etcd-client', { by, extensions: leafFor('clientAuth') });
  const address = async (): Promise<string> => `127.0.0.1:${await freePort()}`;
  const members = [];
  for (const id of ['a', 'b', 'c'])
    members.push({
      id,
      peer: await address(),
      main: await address(),
      extra: await address(),
      metrics: await address(),
    });
  const cluster = freshClusterName();
  const initial = members.map(({ id, peer }) => `${id}=https://${peer}`).join();
  const nodes = members.map(({ id, peer, main, extra, metrics }) => {
    const args = [
      `--advertise-client-urls=https://${main}`,
      '--client-cert-auth=true',
      '--experimental-initial-corrupt-check=true',
      `--initial-advertise-peer-urls=https://${peer}`,
      `--initial-cluster=${initial}`,
      `--listen-client-urls=https://${main},https://${extra}`,
      `--listen-metrics-urls=http://${metrics}`,
      `--listen-peer-urls=https://${peer}`,
      '--peer-client-cert-auth=true',
      '--peer-cert-allowed-cn=a,b,c',
      `--peer-trusted-ca-file=${peerCa.certFile}`,
      '--snapshot-count=10000',
      `--trusted-ca-file=${by.certFile}`,
      ...filesOf(server),
      ...filesOf(issue(directory, id, { by: peerCa }), 'peer-'),
    ];
    return scratch.start({ id, cluster, args: [...args, ...COMMON] });
  });
  await Promise.all(nodes.map((node) => node.waitForState('Operational')));
  for (const { main, extra, metrics } of members) {
    await etcdctl(main, by, client, 'put key value');
    assert.match(await etcdctl(extra, by, client, 'get key'), /value/);
    // Followers relay this call to the leader's etcd port.
    await assert.rejects(etcdctl(main, by, client, 'member promote 1234'), /member not found/);
    assert.equal((await fetch(`http://${metrics}/livez`)).status, 200);
    assert.match(await (await fetch(`http://${metrics}/metrics`)).text(), /etcd_server_has_leader/);
    assert.equal((await fetch(`http://${metrics}/v3/kv/range`, { method: 'POST', body: '{}' })).status, 501);
  }

  const node = nodes[0] as NodeProcess;
  const at = await node.endpoint('ep.client');
  const getWithTls12 = (who?: Issued): Promise<unknown> => {
    const options = { ca: readFileSync(by.certFile), maxVersion: 'TLSv1.2', agent: false } as const;
    return once(
      request(`https://${at}/version`, { ...options, ...(who && tlsOf(who)) }, (reply) => reply.resume()).end(),
      'response',
    );
  };
  await getWithTls12(client);
  await assert.rejects(getWithTls12());
  await assert.rejects(getWithTls12(issue(directory, 'self-signed')));
  const unlisted = issue(directory, 'root', { by: peerCa });
  assert.equal(await isPeerOf(node, unlisted), false);
  await assert.rejects(etcdctl(at, by, unlisted, 'get key'), /etcdserver:/);
  assert.equal(await isPeerOf(node, issue(directory, 'namesake', { by, subject: '/CN=b' })), false);
});

it("etcd's file starts a cluster whose members list two peer URLs in different orders", async () => {
  await using scratch = new Scratch();
  const url = async (): Promise<string> => `http://127.0.0.1:${await freePort()}`;
  const members = [];
  for (const id of ['a', 'b', 'c'])
    members.push({ id, peers: [await url(), await url()], client: await url(), http: await url() });
  const initial = members.flatMap(({ id, peers }) => peers.toReversed().map((peer) => `${id}=${peer}`)).join();
  const cluster = freshClusterName();
  const nodes = members.map(({ id, peers, client, http }) => {
    const file = join(scratch.directory, `${id}.yaml`);
    const settings = {
      'initial-cluster': initial,
      'listen-peer-urls': peers.join(),
      'initial-advertise-peer-urls': peers.toReversed().join(),
      'listen-client-urls': client,
      'listen-client-http-urls': http,
      'advertise-client-urls': client.replace('127.0.0.1', '0.0.0.0'),
      'experimental-watch-progress-notify-interval': 5_000_000_000,
      'socket-options': { 'reuse-port': true },
    };
    writeFileSync(file, JSON.stringify(settings));
    return scratch.start({ id, cluster, args: ['-config-file', file, ...COMMON] });
  });
  await Promise.all(nodes.map((node) => node.waitForState('Operational')));
  for (const [index, { client, http }] of members.entries()) {
    assert.equal(`http://${await nodes[index]?.endpoint('ep.client')}`, client);
    const put = (): Promise<Response> =>
      fetch(`${http}/v3/kv/put`, { method: 'POST', body: JSON.stringify({ key: btoa('key') }) });
    await until('a write succeeds', async () => (await put()).ok, E2E_TIMEOUT_MS);
  }
});

it("a node refuses etcd's data directory, unless it already has a cluster there", async () => {
  await using scratch = new Scratch();
  const etcdDir = join(scratch.directory, 'etcd');
  const cluster = freshClusterName();
  mkdirSync(join(etcdDir, 'member/snap'), { recursive: true });
  const { code, stderr } = await funknode('--interface=127.0.0.1', '--bootstrap', `--data-dir=${etcdDir}`);
  assert.equal(code, 78);
  assert.match(stderr, /contains etcd's data.*funknode restore etcd\.db/);
  assert.deepEqual(readdirSync(etcdDir), ['member']);

  const options = { id: 'n1', cluster, args: ['--bootstrap'] };
  const earlier = scratch.start(options);
  await earlier.waitForState('Operational');
  await kill(earlier);
  mkdirSync(join(scratch.directory, 'n1/member'));
  const restarted = scratch.start(options);
  await restarted.waitForState('Operational');
  assert.match(restarted.output, /contains etcd's data/);
});

it('watch streams do not block other calls on their connection', async () => {
  await using scratch = new Scratch();
  const [node] = (await startVoters(scratch, 1, [])) as [NodeProcess];
  using caller = new EtcdCaller(await node.endpoint('ep.client'));
  const key = utf8('key');
  await caller.callUntilDone('/etcdserverpb.KV/Range', { key });
  const watches = Array.from({ length: 1_100 }, () => caller.watch({ key }));
  await until('all watches', () => watches.every(({ responses }) => responses.length > 0), E2E_TIMEOUT_MS);
  await caller.callUntilDone('/etcdserverpb.KV/Put', { key });
  await until('all events', () => watches.every(({ responses }) => responses.length > 1), E2E_TIMEOUT_MS);
});
