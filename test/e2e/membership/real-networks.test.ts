/** Tests clusters behind NAT, behind the manual's firewall, and on machines with two interfaces. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { NodeOptions } from '../../../src/index.ts';
import { skipWithout } from '../../peers/peer.ts';
import type { SpawnedProcess } from '../../support/spawned-process.ts';
import { addressOf, skipWithoutNamespaces } from '../support/network-namespaces.ts';
import { MACHINES, OPERATOR, Site, untilMatches } from './support/network-site.ts';

const skip = skipWithoutNamespaces() || skipWithout('nft') || skipWithout('etcdctl') || skipWithout('curl');
const ALL = 'n1,n2,n3';
const ZEROCONF: NodeOptions = { zeroconf: true };

function joining(at: number): NodeOptions {
  return at === 1 ? { bootstrap: true } : { join: [addressOf(1)] };
}

/** Starts the first node, and the others once it has a cluster with data. */
async function startInTurn(
  site: Site,
  secure: boolean,
  optionsOf: (at: number) => NodeOptions,
): Promise<SpawnedProcess[]> {
  const first = site.start(1, { ...optionsOf(1), secure });
  await site.untilChecked(1, 'entities', 'n1');
  if (secure) await site.issueCredentials(first);
  const nodes = [first, site.start(2, optionsOf(2)), site.start(3, optionsOf(3))];
  for (const at of MACHINES) await site.untilChecked(at, 'owners', ALL);
  return nodes;
}

async function assertWorks(site: Site): Promise<void> {
  for (const at of MACHINES) {
    const host = addressOf(at);
    for (const name of ['owners', 'entities', 'routing']) await site.untilChecked(at, name, ALL);
    await site.untilChecked(at, 'lock', 'released');
    await untilMatches('a put', () => site.etcdctl(OPERATOR, host, 'put', 'key', 'value'), /^OK/);
    await untilMatches('metrics', () => site.curl(OPERATOR, `${host}:7950/metrics`), /funknode_node_info/);
  }
  const funkctl = (verb: string): Promise<string> => site.funkctl(OPERATOR, '-e', `${addressOf(2)}:7948`, verb);
  await untilMatches('three voters', () => funkctl('nodes'), /(?:Voter +alive.*){3}/s);
  const published = (await funkctl('endpoints')).match(/\d+(?:\.\d+){3}/g);
  assert.deepEqual([...new Set(published)].sort(), MACHINES.map(addressOf));
  const health = (): Promise<string> => site.etcdctl(OPERATOR, addressOf(3), 'endpoint', 'health', '--cluster');
  await untilMatches('the advertised etcd endpoints', health, /(?:is healthy.*){3}/s);
}

for (const secure of [false, true]) {
  describe(secure ? 'a secured cluster' : 'an unsecured cluster', { skip }, () => {
    it('works behind NAT', async () => {
      await using site = new Site();
      for (const at of MACHINES) site.addNat(at);
      await startInTurn(site, secure, (at) => ({ ...joining(at), advertise: addressOf(at) }));
      await assertWorks(site);
    });

    it("works behind the manual's firewall", async () => {
      await using site = new Site();
      for (const at of MACHINES) site.addFirewall(at);
      await startInTurn(site, secure, () => ZEROCONF);
      await assertWorks(site);
    });

    it('forms on the second interface, and returns there after a crash', async () => {
      await using site = new Site();
      for (const at of MACHINES) site.addPrivateNetwork(at);
      const nodes = await startInTurn(site, secure, () => ZEROCONF);
      await assertWorks(site);
      await untilMatches('the default address', () => site.etcdctl(1, '10.0.2.15', 'get', 'key'), /value/);
      for (const node of nodes) await node[Symbol.asyncDispose]();
      for (const at of MACHINES) site.start(at, ZEROCONF);
      for (const at of MACHINES) await site.untilChecked(at, 'entities', ALL);
    });

    it('serves the console and clients on loopback', async () => {
      await using site = new Site();
      const node = site.start(1, { bootstrap: true, secure });
      await site.untilChecked(1, 'owners', 'n1');
      if (secure) await site.issueCredentials(node);
      assert.match(await site.curl(1, '127.0.0.1:7950/console/caller'), /"operate"/);
      await untilMatches('a put', () => site.etcdctl(1, '127.0.0.1', 'put', 'key', 'value'), /^OK/);
      await untilMatches('funkctl', () => site.funkctl(1, 'members'), /10\.91\.0\.1:7948/);
      assert.match(await site.funkctl(1, '-e', '127.0.0.1:7948', 'members'), /10\.91\.0\.1:7948/);
    });

    it('ends routed requests whose connections a firewall has forgotten', {
      skip: skipWithout('conntrack'),
    }, async (t) => {
      await using site = new Site();
      for (const at of MACHINES) site.addFirewall(at);
      const [first] = await startInTurn(site, secure, joining);
      await site.untilChecked(1, 'routing', ALL);
      const load = site.check(1, 'load');
      await first?.waitUntil('the load', () => first.output.includes('loadStarted') || undefined);
      await sleep(1_000);
      // Only the routed connections are affected, so that no shard moves.
      site.shell(1, 'echo 0 >/proc/sys/net/netfilter/nf_conntrack_tcp_loose; conntrack -D -p tcp --dport 8080');
      // The check gives up before the router's 60 s timeout for a response.
      assert.match(await load, /^\d+$/);
      t.diagnostic(`the slowest request took ${await load} ms`);
      assert.match(await site.check(1, 'slow'), /^n\d(?:,n\d)+$/, 'a slow owner is not mistaken for a lost connection');
    });
  });
}

describe('a node', { skip }, () => {
  it('advertises all endpoints at a translated gossip address', async () => {
    await using site = new Site();
    for (const at of MACHINES) site.addNat(at);
    await startInTurn(site, false, (at) => ({ ...joining(at), serfEndpointAdvertise: addressOf(at) }));
    await assertWorks(site);
  });

  it('publishes its entities and router behind NAT when each endpoint has its own option', async () => {
    await using site = new Site();
    for (const at of MACHINES) site.addNat(at);
    const names = ['serf', 'raft', 'management', 'liveness', 'http', 'client'];
    await startInTurn(site, false, (at) => ({
      ...joining(at),
      ...Object.fromEntries(names.map((name) => [`${name}EndpointAdvertise`, addressOf(at)])),
    }));
    for (const name of ['entities', 'routing']) await site.untilChecked(1, name, ALL);
  });

  it('keeps its entities, router and recipes when its address changes', async () => {
    await using site = new Site();
    await startInTurn(site, false, joining);
    await site.untilChecked(2, 'lock', 'released');
    site.namespaces.readdress(2, addressOf(2), addressOf(22));
    for (const name of ['entities', 'routing']) await site.untilChecked(1, name, ALL);
    await site.untilChecked(2, 'lock', 'released');
  });

  it('gets a certificate for its new address even if it cannot sign one', async () => {
    await using site = new Site();
    site.addPrivateNetwork(2);
    await site.issueCredentials(site.start(1, { ...ZEROCONF, secure: true }), 'non-voter');
    site.start(2, { ...ZEROCONF, role: 'non-voter', dataDir: undefined });
    await untilMatches('a put', () => site.etcdctl(OPERATOR, addressOf(2), 'put', 'key', 'value'), /^OK/);
  });

  it('meets workers that start together on machines with two interfaces', async () => {
    await using site = new Site();
    for (const at of [1, 2]) {
      site.addPrivateNetwork(at);
      for (const worker of [0, 1]) site.start(at, ZEROCONF, worker);
    }
    for (const name of ['owners', 'entities', 'routing'])
      for (const at of [1, 2]) await site.untilChecked(at, name, 'n1,n1-1,n2,n2-1');
  });

  it('stays on the interface that it was given', async () => {
    await using site = new Site();
    for (const at of MACHINES) site.addPrivateNetwork(at);
    site.shell(
      1,
      `nft 'table inet seen { chain c { type filter hook output priority 0; oifname eth0 udp dport 5353 counter; }; }'`,
    );
    site.start(1, { ...ZEROCONF, interface: 'eth1' });
    await site.untilChecked(1, 'owners', 'n1');
    site.start(2, ZEROCONF);
    await site.untilChecked(2, 'owners', 'n2');
    site.start(3, { ...ZEROCONF, interface: 'eth0' });
    await site.untilChecked(3, 'owners', 'n2,n3');
    await site.untilChecked(1, 'owners', 'n1');
    site.shell(1, `nft list table inet seen | grep -q 'packets 0 '`);
  });
});
