/** Calls each kind of node as each kind of caller. No node may allow what a voter refuses. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ServiceDefinition } from '@grpc/grpc-js';
import { loadProtos } from '../../../src/api/management/protos.ts';
import { type ClusterCredentials, connectManagement, type ManagementClient } from '../../../src/client.ts';
import { ClientConnection } from '../../../src/client/client-connection.ts';
import { IS_SOAK } from '../../budget.ts';
import { skipWithout } from '../../peers/peer.ts';
import { until } from '../../support/until.ts';
import { callRpc } from '../support/any-node-calls.ts';
import { EveryKind, fetchPage, type KindOfNode, type Security, WAIT_MS } from './support/every-kind.ts';

type Access = 'nothing' | 'read' | 'everything';
type Rows = Readonly<Record<string, readonly [ClusterCredentials, Access]>>;

/** Longer than a node relies on one confirmation of the users. */
const CONFIRMATION_MS = 300;
const DENIED = /lacks the|may not|does not exist in this cluster|requires a certificate|was removed|invalid, expired/;
const UNCONFIRMED = /cannot check credentials|etcdserver: no leader/;
const CALLS: Readonly<Record<string, readonly [Access, (client: ManagementClient) => Promise<unknown>]>> = {
  members: ['read', (client) => client.members()],
  'the shard map': ['read', (client) => client.shardMap()],
  'an event': ['everything', (client) => client.sendEvent('deploy')],
  undrain: ['everything', (client) => client.undrain()],
  'the audit log': ['everything', (client) => client.audit()],
  'the gossip keys': ['everything', (client) => client.keys('list')],
};

/** Returns the access that each request needs, and its error if it has failed. */
async function tryRequests(node: KindOfNode, credentials: ClusterCredentials): Promise<[string, Access, string][]> {
  const page = async (port: number, path: string, need: Access, body?: string): Promise<[string, Access, string]> => {
    const response = await fetchPage(port, path, credentials, body);
    return [path, need, response.startsWith('200') ? '' : response];
  };
  const requests = ['/metrics', '/sd', '/console/caller'].map((path) => page(node.ports.http, path, 'read'));
  if (node.clientPort !== undefined)
    requests.push(page(node.clientPort, '/v3/kv/range', 'everything', '{"key":"aw==","serializable":true}'));
  if (node.name === 'seed') return await Promise.all(requests);
  using client = await connectManagement(node.management, { credentials, timeoutMs: WAIT_MS });
  for (const [name, [need, call]] of Object.entries(CALLS))
    requests.push(
      call(client)
        .then(() => '', String)
        .then((error) => [name, need, error]),
    );
  return await Promise.all(requests);
}

async function wrongOutcomes(node: KindOfNode, [credentials, access]: Rows[string]): Promise<string[]> {
  return (await tryRequests(node, credentials))
    .filter(([, need, error]) => (access === 'everything' || access === need) !== (error === ''))
    .map(([name, , error]) => `${name} on ${node.name}: ${error || 'allowed'}`);
}

/** Returns the management methods that deny the caller's request. */
async function deniedMethods(node: KindOfNode, credentials: ClusterCredentials): Promise<string[]> {
  const at = { host: '127.0.0.1', port: node.ports.management };
  const connection = new ClientConnection(at, { credentials, timeoutMs: WAIT_MS });
  const services: readonly ServiceDefinition[] = Object.values(loadProtos());
  const calls = services
    .flatMap((service) => Object.entries(service))
    .map(async ([name, method]) => {
      const { error = '' } = await callRpc(connection, name, method);
      // A node that does not vote may name the limit of its role instead.
      return DENIED.test(error) || error.includes('is not a voter') ? [method.path] : [];
    });
  return (await Promise.all(calls).finally(() => connection.close())).flat();
}

async function checkTable(cluster: EveryKind, rows: Rows): Promise<void> {
  const nodes = [...cluster.nodes.values()];
  for (const [caller, row] of Object.entries(rows)) {
    const check = async (): Promise<string | true> =>
      (await Promise.all(nodes.map((node) => wrongOutcomes(node, row)))).flat().join('\n') || true;
    await until(`all nodes treat ${caller} alike`, check, 20_000);
    if (row[1] === 'everything') continue;
    const byVoter = await deniedMethods(cluster.node('n1'), row[0]);
    assert.ok(byVoter.length > 30, `a voter denies ${caller} ${byVoter.length} methods`);
    for (const node of nodes.filter(({ name }) => name !== 'seed' && name !== 'n1')) {
      const denied = await deniedMethods(node, row[0]);
      assert.deepEqual(
        byVoter.filter((path) => !denied.includes(path)),
        [],
        `${caller} on ${node.name}`,
      );
    }
  }
}

/** A node that cannot confirm the users must refuse every privileged call. */
async function checkUnconfirmed(
  node: KindOfNode,
  credentials: ClusterCredentials,
  refusal = UNCONFIRMED,
): Promise<void> {
  using client = await connectManagement(node.management, { credentials, timeoutMs: WAIT_MS });
  const checks = Object.entries(CALLS)
    .filter(([, [need]]) => need === 'everything')
    .map(([name, [, call]]) => assert.rejects(call(client), refusal, `${name} on ${node.name}`));
  if (node.clientPort !== undefined) {
    const snapshot = fetchPage(node.clientPort, '/v3/maintenance/snapshot', credentials, '{}');
    checks.push(snapshot.then((response) => assert.match(response, refusal)));
  }
  await Promise.all(checks);
}

/** Pauses a majority of the voters, which the other nodes cannot tell from a blocked Raft port. */
async function checkCutOff(cluster: EveryKind, administrator: ClusterCredentials): Promise<void> {
  const nodes = [...cluster.nodes.values()].filter(({ name }) => name !== 'seed');
  const paused = nodes.filter(({ name }) => ['n1', 'n2', 'n3'].includes(name));
  for (const node of paused) node.signal('SIGSTOP');
  try {
    await sleep(CONFIRMATION_MS);
    const checks = nodes
      .filter((node) => !paused.includes(node))
      .map(async (node) => {
        await checkUnconfirmed(node, administrator);
        using root = await connectManagement(node.management, { credentials: cluster.root, timeoutMs: WAIT_MS });
        await root.audit();
      });
    await Promise.all(checks);
  } finally {
    for (const node of paused) node.signal('SIGCONT');
  }
  await checkTable(cluster, { 'an administrator': [administrator, 'everything'] });
}

/** Restarts the nodes without enough voters to elect a leader. */
async function checkWithoutLeader(cluster: EveryKind, rows: Rows): Promise<void> {
  await cluster[Symbol.asyncDispose]();
  // With the built-in CA, a seed cannot start without a voter to issue its certificate.
  const ids = [...(IS_SOAK ? ['n1'] : []), 'non-voter', 'non-member', 'service', ...(cluster.hasOwnCa ? ['seed'] : [])];
  const checks = ids
    .map((id) => cluster.node(id))
    .map(async (node) => {
      if (cluster.hasOwnCa) await cluster.start(node);
      else node.start();
      const admitsRoot = async (): Promise<boolean> =>
        (await fetchPage(node.ports.http, '/metrics', cluster.root)).startsWith('200');
      await until(`${node.name} admits root`, admitsRoot, WAIT_MS);
      const [reason, ...wrong] = await Promise.all([
        fetchPage(node.ports.http, '/metrics', rows['an administrator']?.[0] as ClusterCredentials),
        ...Object.values(rows).map(([credentials]) => wrongOutcomes(node, [credentials, 'nothing'])),
      ]);
      assert.deepEqual(wrong.flat(), []);
      assert.match(
        reason,
        /^503 .*cannot check credentials, because it (has had no leader|knows no voter|cannot reach)/,
      );
    });
  await Promise.all(checks);
}

describe('every kind of node enforces the same permissions', { skip: skipWithout('openssl') }, () => {
  const kinds: Security[] = ['the built-in CA', 'an own CA and --client-cert-auth', 'an own CA'];
  for (const security of IS_SOAK ? kinds : kinds.slice(0, 1))
    it(`with ${security}`, async (t) => {
      await using cluster = new EveryKind(security);
      await cluster.startAll();
      const removed = await cluster.add('removed');
      const rows = {
        'an administrator': [await cluster.addUser('ada', 'admin'), 'everything'],
        'a read-only user': [await cluster.addUser('ann', 'read'), 'read'],
        'a scrape token': [
          { ...cluster.anonymous, token: await cluster.token('prometheus', '--permission', 'read') },
          'read',
        ],
        'a deleted user': [await cluster.addUser('eve', 'admin'), 'nothing'],
        'a removed node': [cluster.credentialsOf('removed'), 'nothing'],
        'an anonymous caller': [cluster.anonymous, 'nothing'],
      } satisfies Rows;
      await cluster.funkctl('n1', 'node', 'rm', 'removed');
      await removed.stop();
      cluster.nodes.delete('removed');
      await cluster.funkctl('n1', 'user', 'delete', 'eve');

      await t.test('a removed node cannot drain a voter through a service node', async () => {
        const [credentials] = rows['a removed node'];
        using client = await connectManagement(cluster.node('service').management, { credentials });
        // The node also closes the connection when it learns of the removal.
        await assert.rejects(client.drain({ node: 'n1' }));
        assert.equal(JSON.parse(await cluster.funkctl('n1', '--json', 'status')).isDrained, false);
      });
      // Every other secured cluster enables authentication automatically, and none can disable it.
      if (security === 'an own CA and --client-cert-auth') {
        // As in etcd, every user's certificate has full access until then.
        const trusted = (['a read-only user', 'a deleted user'] as const).map((name) => [
          name,
          [rows[name][0], 'everything'],
        ]);
        await t.test('without authentication', () => checkTable(cluster, { ...rows, ...Object.fromEntries(trusted) }));
        await cluster.funkctl('n1', 'user', 'add', 'root', '--permission', 'admin');
        assert.match(
          await fetchPage(cluster.node('n1').clientPort ?? 0, '/v3/auth/enable', cluster.root, '{}'),
          /^200/,
        );
      }
      await t.test("a deleted user's next change fails, and the user's watch ends", async () => {
        const credentials = await cluster.addUser('ben', 'operate');
        using client = await connectManagement(cluster.node('service').management, { credentials });
        await client.undrain();
        const watch = client.watch({ signal: AbortSignal.timeout(20_000) })[Symbol.asyncIterator]();
        await watch.next();
        await cluster.funkctl('n1', 'user', 'delete', 'ben');
        await assert.rejects(client.undrain(), DENIED);
        await assert.rejects(async () => {
          while ((await watch.next()).done !== true);
        }, DENIED);
      });
      await t.test('with authentication', () => checkTable(cluster, rows));
      await t.test('cut off', () => checkCutOff(cluster, rows['an administrator'][0]));
      await t.test('removed but running', async () => {
        const credentials = await cluster.addUser('kim', 'admin');
        const ids = [...(IS_SOAK ? ['n4'] : []), 'non-voter', 'non-member', 'service'];
        const nodes = ids.map((id) => cluster.node(id));
        await checkTable(cluster, { 'a new administrator': [credentials, 'everything'] });
        for (const id of ids) await cluster.funkctl('n1', 'node', 'rm', id);
        await cluster.funkctl('n1', 'user', 'delete', 'kim');
        // A removed node's connections close after a grace period, in which it can still learn of the deletion.
        const refusal = new RegExp(`${UNCONFIRMED.source}|does not exist in this cluster|invalid auth token`);
        await Promise.all(nodes.map((node) => checkUnconfirmed(node, credentials, refusal)));
      });
      await t.test('after a start without a leader', () => checkWithoutLeader(cluster, rows));
    });
});
