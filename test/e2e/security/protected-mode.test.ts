/** Tests what another machine on the LAN, or on the internet, can do with an unsecured cluster. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { IS_SOAK } from '../../budget.ts';
import { itInSoak } from '../../support/soak-only.ts';
import { skipWithout } from '../../peers/peer.ts';
import { skipUnlessInstalled } from '../../peers/third-party.ts';
import type { SpawnedProcess } from '../../support/spawned-process.ts';
import { until } from '../../support/until.ts';
import { BUILD, Lan, logs, pressCtrlC } from '../support/lan.ts';
import { addressOf, namespaceOf, skipWithoutNamespaces } from '../support/network-namespaces.ts';

const WALK = fileURLToPath(new URL('../support/walk-ports.js', import.meta.url));
const CHROMIUM = new URL('../management/support/chromium.js', import.meta.url).href;
const TIMEOUT_MS = 60_000;

/** Everything that is public. A new method or route must be refused, unless it is added here on purpose. */
const PUBLIC: readonly string[] = [
  ...named('7948 managepb.ClusterManagement/', 'GetStatus ListNodes ListShards FindEndpoint ListEndpoints'),
  ...named('7948 funk.v1.Node/', 'GetStatus ListMembers ListEndpoints RoundTrip Watch'),
  ...named('7948 funk.v1.Node/', 'Owns GetShardMap LocateKey GetLoad GetShardDistribution PlanShards'),
  // An unsecured node issues no certificates.
  ...named('7948 funk.v1.Security/', 'WhoAmI IssueCertificate'),
  ...named('7948 grpc.health.v1.Health/', 'Check Watch List'),
  ...named('7948 grpc.reflection.', 'v1.ServerReflection/ServerReflectionInfo'),
  ...named('7948 grpc.reflection.', 'v1alpha.ServerReflection/ServerReflectionInfo'),
  ...named('7950 ', '/ /healthz /readyz /metrics /metrics/clusterfunk /sd /status.json'),
  ...named('7950 /console/', 'index.html stream caller routing vitals own'),
  ...named('7950 /console/ask funk.v1.Node/', 'GetStatus ListMembers GetLoad PlanShards RoundTrip'),
];
const PUBLIC_ON_ETCD_PORT: readonly string[] = [
  ...named('2379 etcdserverpb.', 'Cluster/MemberList Maintenance/Status Maintenance/Alarm'),
  ...named('2379 etcdserverpb.', 'Auth/AuthStatus Auth/Authenticate'),
  ...named('2379 /v3/', 'cluster/member/list maintenance/status maintenance/alarm auth/status auth/authenticate'),
  ...named('2379 ', '/version /health /livez /readyz /metrics'),
];

function named(prefix: string, names: string): string[] {
  return names.split(' ').map((name) => prefix + name);
}

function refusalOf(address: string): RegExp {
  return new RegExp(`${address} is neither .* FUNKNODE_SECRET, .* --trusted-clients ${address}/32`);
}

async function outputOf(program: SpawnedProcess): Promise<string> {
  await program.endedOrKilled(TIMEOUT_MS);
  return program.output;
}

/** Runs a module that can import the package's entry points from `SRC/`. */
function script(lan: Lan, at: number, source: string): SpawnedProcess {
  const resolved = source.replaceAll('SRC/', new URL('../../../src/', import.meta.url).href);
  return lan.spawn(at, ['--no-warnings', '--input-type=module', '-e', resolved]);
}

function request(lan: Lan, at: number, url: string, body?: object): Promise<string> {
  const init = JSON.stringify(body ? { method: 'POST', body: JSON.stringify(body) } : {});
  return outputOf(script(lan, at, `console.log(await (await fetch('${url}', ${init})).text())`));
}

function ip(lan: Lan, at: number, command: string): void {
  execFileSync('ip', ['-n', namespaceOf(lan.namespaces.prefix, at), ...command.split(' ')]);
}

describe('a neighbor of a default cluster', { skip: skipWithoutNamespaces() }, () => {
  const [VOTER, NON_VOTER, SERVICE, NEIGHBOR] = [1, 2, 3, 4];
  const REFUSAL = refusalOf(addressOf(NEIGHBOR));
  let lan: Lan;
  let voter: SpawnedProcess;
  before(async () => {
    lan = new Lan(4);
    voter = await lan.serve(VOTER);
    lan.start(SERVICE, ['--service-name', 'web']);
    await lan.serve(NON_VOTER, ['--role', 'non-voter']);
    await lan.expect(SERVICE, 'kv put color green', /Revision/);
  });
  after(() => lan[Symbol.asyncDispose]());

  async function walk(at: number, ...options: string[]): Promise<[call: string, outcome: string][]> {
    const ports = at === SERVICE ? [] : ['--etcd'];
    const output = await outputOf(lan.spawn(NEIGHBOR, [WALK, `--host=${addressOf(at)}`, ...ports, ...options]));
    assert.match(output, /^\{/);
    return Object.entries(JSON.parse(output) as Record<string, string>);
  }
  const servedOf = (outcomes: readonly [string, string][]): string[] =>
    outcomes.flatMap(([call, outcome]) => (REFUSAL.test(outcome) ? [] : [call])).sort();
  const publicOn = (at: number): string[] => [...PUBLIC, ...(at === SERVICE ? [] : PUBLIC_ON_ETCD_PORT)].sort();

  for (const [kind, at] of Object.entries({ voter: VOTER, 'non-voter': NON_VOTER, 'service node': SERVICE }))
    it(`can call only what is public on a ${kind}, and is told how to get access`, async () => {
      const outcomes = await walk(at);
      const served = servedOf(outcomes);
      assert.deepEqual(served, publicOn(at));
      for (const [call, outcome] of outcomes) {
        if (served.includes(call))
          assert.doesNotMatch(outcome, /^(PERMISSION|UNAUTH|INTERNAL|DEADLINE|40[13]|50)/, call);
        else assert.match(outcome, /^(PERMISSION_DENIED|403)\b/, call);
      }
    });

  it('is logged, at a limited rate', () => {
    const lines = voter.output.split('\n').filter((line) => REFUSAL.test(line));
    // The walk above has caused more than a hundred refusals.
    assert(lines.length >= 1 && lines.length < 20, voter.output);
  });

  it('gains nothing from a made-up token, or from raising an alarm', async () => {
    for (const at of [VOTER, NON_VOTER, SERVICE])
      assert.deepEqual(servedOf(await walk(at, '--token=made-up')), publicOn(at));
    const alarm = { action: 'ACTIVATE', alarm: 'NOSPACE', memberID: '1' };
    assert.match(await request(lan, NEIGHBOR, `http://${addressOf(VOTER)}:2379/v3/maintenance/alarm`, alarm), REFUSAL);
  });

  it('finds the leader and the owner of a shard through any node', async () => {
    const [leader = ''] = await lan.expect(VOTER, 'leader', /^[0-9a-f]{16}$/m);
    const [owner = ''] = await lan.expect(VOTER, 'shards show 8123', /Owner: +[0-9a-f]{16}/);
    assert.equal((await lan.run(NEIGHBOR, 'funkctl', 'leader')).trim(), leader);
    for (const at of [VOTER, NON_VOTER, SERVICE])
      await lan.expect(NEIGHBOR, `--endpoint ${addressOf(at)} shards show 8123`, new RegExp(owner));
    for (const command of ['status', 'members', 'check', 'endpoints'])
      assert.doesNotMatch(await lan.run(NEIGHBOR, 'funkctl', command), /protected mode/, command);
  });

  const skipChromium = IS_SOAK ? skipWithout('chromium') : 'only the soak installs Chromium';
  it('sees the members in the console, and an explanation in place of the data', { skip: skipChromium }, async () => {
    const program = `import { startChromium } from '${CHROMIUM}';
      const browser = await startChromium();
      const page = await (await browser.newContext({})).newPage();
      const show = async (view, selector) => {
        await page.goto('http://${addressOf(VOTER)}:7950/#/' + view);
        console.log(view, await page.locator(selector).first().textContent());
      };
      await show('', 'text=pc${NON_VOTER}');
      await show('', 'text=Earlier events are unavailable');
      for (const view of ['keys', 'locks']) await show(view, '[aria-labelledby=' + view + '] [role=alert]');
      await browser.close();`;
    const output = await outputOf(script(lan, NEIGHBOR, program));
    for (const start of [' Earlier events are unavailable:', 'keys', 'locks'])
      assert.match(output, new RegExp(`^${start} ${REFUSAL.source}`, 'm'));
  });

  const skipGrpcurl = IS_SOAK ? skipUnlessInstalled({ conda: 'grpcurl' }) : 'only the soak installs grpcurl';
  it("finds the leader and a key's owner with the README's grpcurl commands", { skip: skipGrpcurl }, async () => {
    const [leader = ''] = await lan.expect(VOTER, 'leader', /^[0-9a-f]{16}$/m);
    const [, owner = ''] = await lan.expect(VOTER, 'owner cart-17', /Owner: +([0-9a-f]{16})/);
    for (const at of [VOTER, NON_VOTER, SERVICE]) {
      const grpcurl = (method: string, ...options: string[]): Promise<string> =>
        outputOf(lan.spawnProgram(NEIGHBOR, 'grpcurl', ['-plaintext', ...options, `${addressOf(at)}:7948`, method]));
      assert.match(await grpcurl('funk.v1.Node/GetStatus'), new RegExp(`"leader_id": "${leader}"`));
      assert.match(
        await grpcurl('funk.v1.Node/LocateKey', '-d', '{"text": "cart-17"}'),
        new RegExp(`"owner": "${owner}"`),
      );
      assert.match(await grpcurl('funk.v1.Kv/Range'), REFUSAL);
    }
  });

  it('discovers and scrapes all nodes with Prometheus', { skip: skipWithout('prometheus') }, async () => {
    const discovery = { url: `http://${addressOf(VOTER)}:7950/sd`, refresh_interval: '1s' };
    const config = { scrape_configs: [{ job_name: 'funknode', scrape_interval: '1s', http_sd_configs: [discovery] }] };
    mkdirSync(lan.home(NEIGHBOR), { recursive: true });
    writeFileSync(join(lan.home(NEIGHBOR), 'prometheus.yml'), JSON.stringify(config));
    const options = ['--config.file=prometheus.yml', '--storage.tsdb.path=tsdb', '--web.listen-address=127.0.0.1:9090'];
    await using _prometheus = lan.spawnProgram(NEIGHBOR, 'prometheus', options);
    const allUp = async (): Promise<true | string> => {
      const result = await request(lan, NEIGHBOR, 'http://127.0.0.1:9090/api/v1/query?query=sum(up)');
      return result.includes(',"3"]') || result;
    };
    await until('Prometheus scrapes three nodes', allUp, TIMEOUT_MS);
  });

  it('gets the refusal from the clients and the recipes without retries', async () => {
    const program = `import { connectKv, ownShards } from 'SRC/client.js';
      import { coordination } from 'SRC/recipes.js';
      const kv = connectKv('${addressOf(VOTER)}:7948');
      const shared = coordination('${addressOf(VOTER)}:2379', { namespace: 'shop' });
      const calls = {
        get: () => kv.get('color'),
        semaphore: () => shared.semaphore('s', 2),
        lock: () => shared.lock('a'),
        queue: () => shared.queue('mail').put('a'),
        attach: () => ownShards('${addressOf(VOTER)}:7948', {}),
      };
      for (const [name, call] of Object.entries(calls)) {
        const start = performance.now();
        const message = await call().then(() => 'allowed', (error) => error.message);
        console.log(JSON.stringify({ name, message, ms: performance.now() - start }));
      }
      process.exit();`;
    const output = await outputOf(script(lan, NEIGHBOR, program));
    const lines = output.trim().split('\n');
    assert.equal(lines.length, 5, output);
    for (const { name, message, ms } of lines.map((line) => JSON.parse(line) as Record<string, never>)) {
      assert.match(String(message), REFUSAL, name);
      assert(Number(ms) < 4_000, output);
    }
    assert.match(await lan.run(NEIGHBOR, 'funkctl', 'kv', 'get', 'color'), REFUSAL);
  });

  it("does not affect the members' machines, at any of their addresses", async () => {
    for (const from of [VOTER, NON_VOTER, SERVICE])
      for (const to of [VOTER, NON_VOTER, SERVICE])
        assert.match(await lan.run(from, 'funkctl', '--endpoint', addressOf(to), 'kv', 'get', 'color'), /^green$/m);
  });

  it("has a user's permissions after it has logged in", { skip: skipWithout('etcdctl') }, async () => {
    const etcdctl = (at: number, command: string): Promise<string> =>
      outputOf(lan.spawnProgram(at, 'etcdctl', ['--endpoints', `${addressOf(NON_VOTER)}:2379`, ...command.split(' ')]));
    assert.match(await etcdctl(NEIGHBOR, 'get color'), REFUSAL);
    assert.match(await etcdctl(NEIGHBOR, 'endpoint health'), /is healthy/);
    assert.match(await etcdctl(NEIGHBOR, 'member list'), /started/);
    const users = ['user add root:pw', 'user grant-role root root', 'user add ada:pw', 'role add colors'];
    for (const command of [...users, 'role grant-permission colors read color', 'user grant-role ada colors'])
      await etcdctl(VOTER, command);
    assert.match(await etcdctl(VOTER, 'auth enable'), /Enabled/);
    assert.match(await etcdctl(NEIGHBOR, '--user ada:pw get color'), /^green$/m);
    assert.match(await etcdctl(NEIGHBOR, '--user ada:pw put color red'), /permission denied/);
    assert.match(await etcdctl(NEIGHBOR, 'get color'), /user name is empty/);
    const throughService = `import { connectKv } from 'SRC/client.js';
      const kv = connectKv('${addressOf(SERVICE)}:7948', { credentials: { authorities: [], login: { user: 'ada', password: 'pw' } } });
      console.log((await kv.get('color')).text, await kv.put('color', 'red').catch((error) => error.message));
      await kv.close();`;
    assert.match(await outputOf(script(lan, NEIGHBOR, throughService)), /^green .*may not write/);
  });
});

describe('opening an unsecured node', { skip: skipWithoutNamespaces() }, () => {
  const RANGE = { key: btoa('color') };

  it('trusts --trusted-clients on dual-stack ports, and ends their streams when a reload removes them', async () => {
    await using lan = new Lan(3);
    const file = join(lan.home(1), 'node.yaml');
    mkdirSync(lan.home(1), { recursive: true });
    writeFileSync(file, `trusted-clients: ${addressOf(2)}/32\n`);
    const dualStack = ['--management-endpoint', '[::]:7948', '--http-endpoint', '[::]:7950'];
    await lan.serve(1, ['--config', file, ...dualStack]);
    const put = (at: number): Promise<string> =>
      lan.run(at, 'funkctl', '--endpoint', addressOf(1), 'kv', 'put', 'a', 'b');
    assert.match(await put(2), /Revision/);
    assert.match(await put(3), refusalOf(addressOf(3)));
    assert.match(await request(lan, 2, `http://${addressOf(1)}:7950/console/keys`), /"count":1/);
    const watch = `const body = JSON.stringify({ create_request: ${JSON.stringify(RANGE)} });
      const response = await fetch('http://${addressOf(1)}:2379/v3/watch', { method: 'POST', body });
      for await (const chunk of response.body) console.log(Buffer.from(chunk).toString());`;
    const watcher = script(lan, 2, watch);
    const attach = `import { ownShards } from 'SRC/client.js';
      await ownShards('${addressOf(1)}:7948', { onAcquire: () => console.log('acquired'), onLost: () => console.log('lost') });`;
    const application = script(lan, 2, attach);
    await logs(watcher, /"created":true/);
    await logs(application, /acquired/);

    writeFileSync(file, `trusted-clients: ${addressOf(3)}/32\n`);
    await lan.expect(1, 'reload', /trusted-clients/);
    await logs(watcher, refusalOf(addressOf(2)));
    await logs(application, /lost/);
    assert.match(await put(2), refusalOf(addressOf(2)));
    assert.match(await put(3), /Revision/);
  });

  itInSoak('serves the neighbor once both have the secret that the refusal suggests', async () => {
    await using lan = new Lan(3);
    const put = (at: number): Promise<string> =>
      lan.run(at, 'funkctl', '--endpoint', addressOf(1), 'kv', 'put', 'a', 'b');
    const unsecured = await lan.serve(1);
    assert.match(await put(2), refusalOf(addressOf(2)));
    assert.match(await lan.run(1, 'funkctl', 'kv', 'put', 'color', 'green'), /Revision/);
    await pressCtrlC(unsecured);

    const secret = `FUNKNODE_SECRET=${randomBytes(32).toString('base64')}`;
    const withSecret = (at: number, ...args: string[]): SpawnedProcess =>
      lan.spawnProgram(at, 'env', [secret, process.execPath, ...args]);
    await logs(withSecret(1, BUILD.funknode, '--zeroconf', '--log-format', 'text'), /state Operational/);
    assert.match(
      await outputOf(withSecret(2, BUILD.funkctl, '--endpoint', addressOf(1), 'kv', 'get', 'color')),
      /^green$/m,
    );
    assert.match(await put(3), /FUNKNODE_SECRET/);
  });

  it('opens only the etcd addresses that --listen-client-urls names', async () => {
    await using lan = new Lan(3);
    await lan.serve(1, ['--listen-client-urls', `http://127.0.0.1:2379,http://${addressOf(1)}:2379`]);
    await lan.serve(2, ['--extra-client-endpoints', '0.0.0.0:12379']);
    const range = (address: string): Promise<string> => request(lan, 3, `http://${address}/v3/kv/range`, RANGE);
    assert.match(await range(`${addressOf(1)}:2379`), /"header"/);
    assert.match(await range(`${addressOf(2)}:12379`), /"header"/);
    assert.match(await range(`${addressOf(2)}:2379`), refusalOf(addressOf(3)));
    const lock = `import { coordination } from 'SRC/recipes.js';
      await coordination('${addressOf(1)}:2379', { namespace: 'shop' }).lock('a');
      console.log('locked');
      process.exit();`;
    assert.match(await outputOf(script(lan, 3, lock)), /^locked/);
    const get = await lan.run(3, 'funkctl', '--endpoint', addressOf(1), 'kv', 'get', 'color');
    assert.match(get, refusalOf(addressOf(3)));
  });

  itInSoak('serves a member that connects from another address, and its machine while it restarts', async () => {
    await using lan = new Lan(2);
    ip(lan, 2, 'address add 10.91.0.102/24 dev eth0');
    await lan.serve(1);
    const member = await lan.serve(2, ['--role', 'non-voter', '--interface', '10.91.0.102']);
    assert.match(await lan.run(2, 'funkctl', 'shards', 'set', '--move-cap', '77'), /77/);
    await pressCtrlC(member);
    const restarting = await lan.serve(2, ['--role', 'non-voter', '--interface', addressOf(2)]);
    await pressCtrlC(restarting);
    assert.match(await lan.run(2, 'funkctl', '--endpoint', addressOf(1), 'kv', 'put', 'a', 'b'), /Revision/);
  });
});

describe('an application with entities', { skip: skipWithoutNamespaces() }, () => {
  const application = (options: object): string => `import { FunkNode } from 'SRC/index.js';
    import { Entity, entities } from 'SRC/entities.js';
    class Cart extends Entity { state = { count: 0 }; add() { return ++this.state.count; } }
    const logger = { child: () => logger, log: (level, event, { text }) => console.log(event, text) };
    const node = new FunkNode({ zeroconf: true, ...${JSON.stringify(options)} }, { logger });
    const app = entities(node, { Cart });
    await node.start();
    console.log('count', await app.get(Cart, 'ann').add(), JSON.stringify([node.view().clusterId, node.id]));`;

  it("serves the other nodes' calls, and refuses a neighbor's", async () => {
    await using lan = new Lan(3);
    const owner = script(lan, 1, application({}));
    const [, ids = ''] = await logs(owner, /count 1 (.*)/);
    ip(lan, 2, 'address add 10.91.0.102/24 dev eth0');
    await logs(script(lan, 2, application({ role: 'non-voter', noShards: true, interface: '10.91.0.102' })), /count 2/);

    const call = `import { connect } from 'node:net';
      import { controlRequest, encodeRequest } from 'SRC/entities/calls/messages.js';
      const greeting = JSON.stringify(['funknode-entities', 1, 'entities', ...${ids}]);
      const socket = connect(7951, '${addressOf(1)}').once('data', (line) => { console.log(String(line)); socket.destroy(); });
      socket.write(greeting + '\\n' + encodeRequest(1, controlRequest('describe')) + '\\n');`;
    assert.match(await outputOf(script(lan, 1, call)), /Cart/);
    assert.match(await outputOf(script(lan, 3, call)), refusalOf(addressOf(3)));
    await logs(owner, refusalOf(addressOf(3)));
    assert.match(await lan.run(3, 'funkctl', 'entities', 'show', 'Cart', 'ann'), refusalOf(addressOf(3)));
  });
});

describe('peers with public addresses', { skip: skipWithoutNamespaces() }, () => {
  /** Documentation addresses (RFC 5737), which exist only in the namespaces. Each is in its own subnet. */
  const PUBLIC_ADDRESSES = ['', '203.0.113.1', '198.51.100.2', '192.0.2.3'];

  function internet(): Lan {
    const lan = new Lan(3);
    for (const at of [1, 2, 3]) {
      lan.namespaces.readdress(at, addressOf(at), PUBLIC_ADDRESSES[at] ?? '');
      ip(lan, at, 'route add default dev eth0');
    }
    return lan;
  }

  const start = (lan: Lan, at: number, ...args: string[]): SpawnedProcess =>
    lan.spawn(at, [BUILD.funknode, '--log-format', 'text', ...args]);

  it('are refused on the gossip and Raft ports, unless --cidrs-allowed names them', async () => {
    await using lan = internet();
    const first = start(lan, 1, '--bootstrap');
    await logs(first, /state Operational/);
    const second = start(lan, 2, '--join', '203.0.113.1');
    await logs(first, /refused a peer at 198\.51\.100\.2, .*FUNKNODE_SECRET.*--join.*--cidrs-allowed/);
    assert.doesNotMatch(await lan.run(1, 'funkctl', 'members'), /198\.51\.100\.2/);
    const dial = `import { connect } from 'node:http2';
      const session = connect('http://203.0.113.1:7947').on('error', () => undefined).on('close', () => console.log('closed'));
      session.on('remoteSettings', () => { console.log('accepted'); process.exit(); });`;
    assert.match(await outputOf(script(lan, 3, dial)), /^closed/);
    assert.match(await outputOf(script(lan, 1, dial)), /^accepted/);

    await pressCtrlC(first);
    start(lan, 1, '--bootstrap', '--cidrs-allowed', '203.0.113.0/24,198.51.100.0/24');
    await logs(second, /state Operational/);
  });

  itInSoak('form a cluster if --join names them', async () => {
    await using lan = internet();
    for (const at of [1, 2, 3]) start(lan, at, '--bootstrap-expect', '3', '--join', PUBLIC_ADDRESSES.slice(1).join());
    await lan.expect(1, 'check', /1 of 3 voters can fail/);
  });
});
