/** Tests machines as they are installed: the host name is 127.0.1.1, a VPN starts late, and a default port is taken. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { describe, it } from 'node:test';
import { skipWithout } from '../../peers/peer.ts';
import { BUILD, Lan, logs } from '../support/lan.ts';
import { addressOf, namespaceOf, skipWithoutNamespaces } from '../support/network-namespaces.ts';
import { itInSoak } from '../../support/soak-only.ts';

const MACHINES = [1, 2, 3];
const THREE_VOTERS = /Voters: +3: 1 can fail/;

function startWith(lan: Lan, at: number, options: string): ReturnType<Lan['spawn']> {
  return lan.spawn(at, [BUILD.funknode, '--log-format', 'text', ...options.split(' ')]);
}

function shell(lan: Lan, at: number, script: string): void {
  execFileSync('ip', ['netns', 'exec', namespaceOf(lan.namespaces.prefix, at), 'sh', '-ec', script]);
}

async function fetched(lan: Lan, at: number, url: string): Promise<string> {
  const client = lan.spawn(at, ['-e', 'fetch(process.argv[1]).then((r) => r.text()).then(console.log)', url]);
  await client.endedOrKilled();
  return client.output;
}

describe("a machine's own name, which Debian maps to 127.0.1.1", { skip: skipWithoutNamespaces() }, () => {
  it('works for clients, in a join list and in listen addresses', async () => {
    await using lan = new Lan(3, { hasDebianHosts: true });
    const shared = '--join pc1,pc2,pc3 --bootstrap-expect 3';
    const own = ['', ' --raft-endpoint pc2:7947 --http-endpoint pc2.lan:7950', ' --serf-endpoint PC3:7946'];
    const nodes = MACHINES.map((at) => startWith(lan, at, `${shared}${own[at - 1]}`));
    await Promise.all(nodes.map((node) => logs(node, /state Operational/)));
    for (const at of MACHINES) {
      await lan.expect(at, `--endpoint pc${at} status`, THREE_VOTERS);
      const targets = await fetched(lan, at, `http://pc${at}:7950/sd`);
      for (const other of MACHINES) assert.ok(targets.includes(`"${addressOf(other)}:7950"`), targets);
    }
    const second = startWith(lan, 1, '--join pc1 --role non-voter');
    const third = startWith(lan, 2, '--join http://pc2:7947 --role non-voter');
    await Promise.all([second, third].map((node) => logs(node, /state Operational/)));
  });

  itInSoak('reaches a node on loopback', async () => {
    await using lan = new Lan(1, { hasDebianHosts: true });
    await lan.serve(1, ['--interface', '127.0.0.1']);
    await lan.expect(1, '--endpoint pc1 status', /Operational/);
  });

  it("can be listed in the client URLs together with the machine's address", async () => {
    await using lan = new Lan(1, { hasDebianHosts: true });
    const urls = ['pc1', addressOf(1), '127.0.0.1'].map((host) => `http://${host}:2379`);
    await logs(startWith(lan, 1, `--bootstrap --listen-client-urls ${urls.join()}`), /state Operational/);
    for (const url of urls) assert.match(await fetched(lan, 1, `${url}/health`), /"health":"true"/);
  });

  itInSoak('works with a token, and passes TLS verification', async () => {
    await using lan = new Lan(2, { hasDebianHosts: true });
    await logs(startWith(lan, 1, '--secure'), /root user's credential/);
    const [token] = await lan.expect(1, '--endpoint pc1 token create', /fnk1-\S+/);
    const joined = [1, 2].map((at) => startWith(lan, at, `--join pc1 --token ${token}`));
    await Promise.all(joined.map((node) => logs(node, /state Operational/)));
    await lan.run(1, 'funkctl', 'certificate', 'certs');
    const get = `https.get(process.argv[1], { ca: fs.readFileSync('certs/ca.crt') }, (r) => console.log(r.resume().statusCode))`;
    for (const name of ['pc1', 'pc1.lan', 'pc2']) {
      const client = lan.spawn(1, ['-e', get, `https://${name}:7950/healthz`]);
      await client.endedOrKilled();
      assert.equal(client.output.trim(), '200', name);
    }
  });
});

describe('a VPN that starts after the node', { skip: skipWithoutNamespaces() }, () => {
  it('is used when it appears, whether it was given by name, by address or with --advertise', async () => {
    await using lan = new Lan(1);
    const waiting = ['wg0', '100.64.0.3'].map((on) => startWith(lan, 1, `--bootstrap --in-memory --interface ${on}`));
    const advertising = startWith(lan, 1, '--bootstrap --advertise 100.64.0.3 --management-endpoint :8948');
    for (const node of waiting)
      assert.match((await logs(node, /this machine has .*\n/))[0], /eth0 10\.91\.0\.1: .*wait/);
    await logs(advertising, /state Operational/);
    shell(
      lan,
      1,
      'ip link add wg0 type veth; ip address add 100.64.0.3/32 dev wg0; ip link set veth0 up; ip link set wg0 up',
    );
    for (const node of waiting) await logs(node, /gossip +100\.64\.0\.3:.*state Operational/s);
    await lan.expect(1, '--endpoint 100.64.0.3:8948 status', /Operational/);
  });
});

describe('a default port that another program has', { skip: skipWithoutNamespaces() || skipWithout('nft') }, () => {
  it('is named in the log, and in the advice when a firewall keeps the nodes apart', async () => {
    await using lan = new Lan(2);
    const rules = 'policy drop; iifname lo accept; ct state established accept; th dport { 5353, 7946-7950 } accept';
    const nodes = [];
    for (const at of [1, 2]) {
      shell(lan, at, `nft 'table ip host { chain c { type filter hook input priority 0; ${rules}; }; }'`);
      await logs(lan.spawn(at, ['-e', `net.createServer().listen(7946, () => console.log('bound'))`]), /bound/);
      nodes.push(at === 1 ? await lan.serve(at) : lan.start(at));
    }
    for (const node of nodes) {
      await logs(node, /but cannot reach it \(another program may have its default gossip port, 7946\)/);
      assert.match(node.output, /in use by another program or node, so serf has \d+ instead of 7946:/);
    }
    await logs(nodes[1] ?? assert.fail(), /timed out; a firewall .* does not create a second cluster/);
  });

  itInSoak('is no cause for a warning if that program is another node', async () => {
    await using lan = new Lan(1);
    const nodes = await Promise.all(MACHINES.map(() => lan.serve(1, ['--interface', '127.0.0.1'])));
    const lines = nodes.flatMap(({ output }) => output.split('\n')).filter((line) => line.includes('in use'));
    assert.ok(lines.length >= 2, 'at least two nodes use other ports');
    for (const line of lines) assert.doesNotMatch(line, /warn/i);
  });
});
