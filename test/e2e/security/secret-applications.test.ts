/** Three applications, each in its own process, that are secured by nothing but `FUNKNODE_SECRET`. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { connectManagement, secretCredentials } from '../../../src/client.ts';
import type { NodeOptions } from '../../../src/index.ts';
import { budget } from '../../budget.ts';
import { freePort } from '../../support/ports.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { E2E_TIMEOUT_MS, FUNKCTL, freshClusterName, START } from '../support/node-process.ts';

const PROGRAM = fileURLToPath(new URL('../programs/secret-application.js', import.meta.url));
const MACHINES = ['a', 'b', 'c'];

class Applications implements AsyncDisposable {
  readonly secret: string = randomBytes(32).toString('base64');
  readonly credentials = secretCredentials(this.secret);
  readonly name: string = freshClusterName();
  readonly directory: string = tempDir('secret');
  readonly #started: SpawnedProcess[] = [];

  /** Applications with the same `machine` share their default data directories. */
  start(machine: string, options: NodeOptions, secret: string | null = this.secret): SpawnedProcess {
    const all = JSON.stringify({ clusterName: this.name, interface: '127.0.0.1', ...options });
    return this.#spawn(machine, [PROGRAM, all], secret);
  }

  async run(program: string, ...words: readonly string[]): Promise<string> {
    const command = this.#spawn('operator', [program, ...words], this.secret);
    // A removed node's machine still has the secret.
    assert.equal(await command.exitCode(), words.includes('rm') ? 5 : 0, command.output);
    return command.out;
  }

  #spawn(machine: string, args: readonly string[], secret: string | null): SpawnedProcess {
    const home = join(this.directory, machine);
    const env = { ...process.env, FUNKNODE_SECRET: secret ?? undefined, XDG_STATE_HOME: home, XDG_CONFIG_HOME: home };
    const started = new SpawnedProcess(process.execPath, args, { name: machine, env });
    this.#started.push(started);
    return started;
  }

  /** Waits until the applications are the voters of one secured cluster, and returns its ID. */
  async untilOneCluster(applications: readonly SpawnedProcess[]): Promise<string> {
    const addresses = await Promise.all(applications.map(addressOf));
    const ids = new Set<string>();
    const isOne = async (): Promise<boolean | string> => {
      ids.clear();
      for (const address of addresses) {
        using client = await connectManagement(address, { credentials: this.credentials });
        const { status } = await client.status();
        if (status.state !== 'Operational' || status.voterCount !== applications.length) return JSON.stringify(status);
        ids.add(status.clusterId);
      }
      return ids.size === 1;
    };
    await until('the applications form one cluster', isOne, E2E_TIMEOUT_MS);
    for (const address of addresses) {
      const withoutSecret = connectManagement(address).then((client) => client.status().finally(() => client.close()));
      await assert.rejects(withoutSecret, /belongs to a secured cluster.*set FUNKNODE_SECRET/);
    }
    return [...ids].join();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#started.map((one) => one[Symbol.asyncDispose]()));
    const files = readdirSync(this.directory, { recursive: true }).map((name) => join(this.directory, String(name)));
    const texts = files.filter((path) => statSync(path).isFile()).map((path) => readFileSync(path, 'latin1'));
    for (const text of [...texts, ...this.#started.map(({ output }) => output)]) assert.ok(!text.includes(this.secret));
    const keyFiles = files.filter((path) => /authority\.pem$|gossip-keys|funkctl/.test(path));
    assert.deepEqual(keyFiles, []);
    rmSync(this.directory, { recursive: true });
  }
}

function addressOf(application: SpawnedProcess): Promise<string> {
  return application.waitUntil('ready', () => /^ready (\S+)\n/m.exec(application.out)?.[1], E2E_TIMEOUT_MS);
}

async function stop(applications: readonly SpawnedProcess[]): Promise<void> {
  for (const one of applications) one.signal('SIGTERM');
  for (const one of applications) assert.equal(await one.exitCode(), 0, one.output);
}

async function gossipAddresses(): Promise<string[]> {
  return await Promise.all(MACHINES.map(async () => `127.0.0.1:${await freePort()}`));
}

const WAYS: Readonly<Record<string, (cluster: Applications) => Promise<SpawnedProcess[]>>> = {
  'zeroconf on three machines': async (cluster) => MACHINES.map((one) => cluster.start(one, { zeroconf: true })),
  'zeroconf as workers of one machine': async (cluster) => MACHINES.map(() => cluster.start('a', { zeroconf: true })),
  bootstrapExpect: async (cluster) => {
    const all = await gossipAddresses();
    return MACHINES.map((one, at) => cluster.start(one, { join: all, serfEndpoint: all[at], bootstrapExpect: 3 }));
  },
  join: async (cluster) => {
    const all = await gossipAddresses();
    return MACHINES.map((one, at) =>
      cluster.start(one, { serfEndpoint: all[at], ...(at === 2 ? { bootstrap: true } : { join: all[2] }) }),
    );
  },
};

for (const [way, start] of Object.entries(WAYS))
  it(`form one secured cluster in each simultaneous start: ${way}`, async (test) => {
    const starts = budget({ quick: 1, full: way === 'zeroconf on three machines' ? 20 : 3, long: 20 });
    for (let round = 0; round < starts; round++) {
      await using cluster = new Applications();
      await cluster.untilOneCluster(await start(cluster));
    }
    test.diagnostic(`${starts} of ${starts} starts`);
  });

it('survive a restart of all, a replaced machine, and a restore after all disks were lost', async () => {
  await using cluster = new Applications();
  const dataDirOf = (nodeId: string): string => join(cluster.directory, nodeId, 'data');
  const start = (nodeId: string): SpawnedProcess =>
    cluster.start(nodeId, { nodeId, dataDir: dataDirOf(nodeId), zeroconf: true, minVoters: 3 });
  const funkctl = async (at: SpawnedProcess, ...words: readonly string[]): Promise<string> =>
    await cluster.run(FUNKCTL, '--endpoint', await addressOf(at), ...words);
  let [a, b, c] = [start('a'), start('b'), start('c')];
  const id = await cluster.untilOneCluster([a, b, c]);
  await funkctl(a, 'kv', 'put', 'order', 'paid');

  await stop([a, b, c]);
  [a, b, c] = [start('a'), start('b'), start('c')];
  assert.equal(await cluster.untilOneCluster([a, b, c]), id);

  // The removal revokes the certificates for the ID that the new machine has too.
  await c[Symbol.asyncDispose]();
  rmSync(dataDirOf('c'), { recursive: true });
  const d = start('d');
  await addressOf(d);
  await funkctl(a, 'node', 'rm', 'c');
  await cluster.untilOneCluster([a, b, d]);
  c = start('c');
  assert.match(await funkctl(c, 'kv', 'get', 'order'), /^paid$/m);

  const backup = join(cluster.directory, 'shop.backup');
  await funkctl(b, 'backup', backup);
  await Promise.all([a, b, c, d].map((one) => one[Symbol.asyncDispose]()));
  for (const nodeId of MACHINES) rmSync(dataDirOf(nodeId), { recursive: true });
  await cluster.run(START, 'restore', backup, '--data-dir', dataDirOf('a'), '--node-id', 'a', '--replace');
  a = start('a');
  await addressOf(a);
  [b, c] = [start('b'), start('c')];
  assert.notEqual(await cluster.untilOneCluster([a, b, c]), id);
  assert.match(await funkctl(c, 'kv', 'get', 'order'), /^paid$/m);
});

it('wait beside a running application with the same name and another secret, or none, and say why', async () => {
  for (const [secret, cause] of [
    [randomBytes(32).toString('base64'), 'the secrets or gossip keys differ'],
    [null, 'the peer has no secret or gossip key'],
  ] as const) {
    await using cluster = new Applications();
    await addressOf(cluster.start('stranger', { zeroconf: true }, secret));
    const applications = MACHINES.map((one) => cluster.start(one, { zeroconf: true }));
    for (const one of applications) {
      await one.waitUntil('the cause', () => one.output.includes(cause) || undefined);
      assert.match(one.output, /does not create a second cluster/);
    }
  }
});

it('workers of one machine return to their directories, and refuse one with another secret', async () => {
  await using cluster = new Applications();
  const start = (): SpawnedProcess[] => MACHINES.map(() => cluster.start('a', { zeroconf: true }));
  const workers = start();
  const id = await cluster.untilOneCluster(workers);
  const other = cluster.start('a', { zeroconf: true }, randomBytes(32).toString('base64'));
  assert.equal(await other.exitCode(), 1);
  assert.match(other.err, /has the same cluster name, but not the same secret/);
  await stop(workers);
  assert.equal(await cluster.untilOneCluster(start()), id);
});

it('a worker with a secret does not create an empty cluster beside unsecured ones, but takes over their data', async () => {
  await using cluster = new Applications();
  const plain = MACHINES.map(() => cluster.start('a', { zeroconf: true }, null));
  const [address = ''] = await Promise.all(plain.map(addressOf));
  using client = await connectManagement(address);
  const { status } = await client.status();
  const early = cluster.start('a', { zeroconf: true });
  assert.equal(await early.exitCode(), 1);
  assert.match(early.err, /but not the same secret: follow "Securing a running cluster"/);
  await stop(plain);
  const secured = MACHINES.map(() => cluster.start('a', { zeroconf: true }));
  assert.equal(await cluster.untilOneCluster(secured), status.clusterId);
});
