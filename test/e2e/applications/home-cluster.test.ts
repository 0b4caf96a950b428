/**
 * Takes every kind of client, idle and busy, through changes of address. The clusters are real single-node processes on
 * loopback addresses, and only the lookup function is replaced. They share a cluster name, as plain stores do.
 */
import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import dns from 'node:dns';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { describe, it, mock } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectKv, connectManagement, openClusterReader, ownShards } from '../../../src/client.ts';
import { FunkNode } from '../../../src/index.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import type { Logger } from '../../../src/model/ports/logger.ts';
import { restoreBackup, storeBackup } from '../../../src/offline.ts';
import { coordination } from '../../../src/recipes.ts';
import { freePort } from '../../support/ports.ts';
import { until } from '../../support/until.ts';
import { E2E_TIMEOUT_MS, type NodeProcess, Scratch } from '../support/node-process.ts';
import { kill } from '../support/program-runs.ts';

/** Each cluster's node ID, and its number of shards. */
const SHARDS = { home: 4, other: 5, restored: 4, recreated: 6 };
type Cluster = keyof typeof SHARDS;
const WAIT_MS = 2 * E2E_TIMEOUT_MS;
const PATIENT = { timeoutMs: WAIT_MS, connectTimeoutMs: WAIT_MS };
const BRIEF = { timeoutMs: 3_000 };
const RECIPES = { namespace: 'app', ttlMs: 300_000 };

const names = new Map<string, () => Promise<readonly string[]>>();
mock.method(dns.promises, 'lookup', async (host: string) => {
  const addresses = await (names.get(host) ?? assert.fail(`${host} is not a test name`))();
  return addresses.map((address) => ({ address, family: 4 }));
});
syncBuiltinESMExports();
const warnings: string[] = [];
mock.method(process, 'emitWarning', (text: unknown) => void warnings.push(String(text)));
const logger: Logger = { log: (_level, _event, { text }) => void warnings.push(String(text)), child: () => logger };
const managementPort = await freePort();
const clientPort = await freePort();

/** A host name, and clusters that can run at the numbered addresses of a subnet. */
class Site implements AsyncDisposable {
  readonly #subnet: string = `127.${randomInt(1, 255)}.${randomInt(255)}`;
  readonly host: string = `store-${this.#subnet.replaceAll('.', '-')}.test`;
  readonly management: string = `${this.host}:${managementPort}`;
  readonly etcd: string = `${this.host}:${clientPort}`;
  readonly nodes: Map<Cluster, NodeProcess> = new Map();
  readonly #scratch: Scratch = new Scratch();

  list(addresses: readonly number[], delayMs = 0): void {
    names.set(this.host, () =>
      sleep(
        delayMs,
        addresses.map((at) => `${this.#subnet}.${at}`),
      ),
    );
  }

  breakDns(how: 'fails' | 'hangs'): void {
    names.set(this.host, () =>
      how === 'fails' ? Promise.reject(new Error('EAI_AGAIN')) : new Promise(() => undefined),
    );
  }

  async start(id: Cluster, at: number): Promise<void> {
    const ip = `${this.#subnet}.${at}`;
    const ports = ['--management-endpoint', `${ip}:${managementPort}`, '--client-endpoint', `${ip}:${clientPort}`];
    const args = ['--bootstrap', '--shards', String(SHARDS[id]), '--flap-hold', '0s', ...ports];
    const node = this.#scratch.start({ id, cluster: 'store', interface: ip, args });
    this.nodes.set(id, node);
    await node.waitForState('Operational');
    await using kv = connectKv(`${ip}:${managementPort}`);
    await kv.put('app/cluster', id, { timeoutMs: WAIT_MS });
  }

  /** Backs the first cluster up, restores the backup into a new directory, and stops the cluster. */
  async stopHome(): Promise<void> {
    const home = this.nodes.get('home') as NodeProcess;
    const { directory } = this.#scratch;
    const backup = await storeBackup(join(directory, 'backup'), (await home.client()).backup());
    await restoreBackup(join(directory, 'restored'), backup, { nodeId: 'restored' as NodeId, replace: true });
    await kill(home);
  }

  warnings(pattern: RegExp): number {
    return warnings.filter((text) => text.includes(this.host) && pattern.test(text)).length;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#scratch[Symbol.asyncDispose]();
  }
}

interface TestClient {
  /** Writes if the client can, and resolves with the cluster that has served it. */
  use(): Promise<string | undefined>;
  close(): unknown;
}

interface Kind {
  readonly open: (site: Site, onLocked: () => void) => TestClient | Promise<TestClient>;
  /** Whether the client uses its connection by itself, and so is never idle. */
  readonly isAlwaysBusy?: true;
  readonly neverFollows?: true;
}

const KINDS: Readonly<Record<string, Kind>> = {
  recipes: {
    open: (site, onLocked) => {
      const shared = coordination(site.etcd, RECIPES);
      const use = async (): Promise<string | undefined> => {
        const found = await shared.transaction((tx) => tx.get('cluster'), {
          signal: AbortSignal.timeout(BRIEF.timeoutMs),
        });
        const hold = await shared.lock('contested', { timeoutMs: 0 }).catch(() => undefined);
        if (hold?.held()) onLocked();
        await hold?.release();
        return found?.text;
      };
      return { use, close: () => shared.close() };
    },
  },
  'key-value': {
    open: (site) => {
      const kv = connectKv(site.management);
      const use = async (): Promise<string | undefined> => {
        await kv.put('written', 'yes', BRIEF);
        return (await kv.get('app/cluster', BRIEF))?.text;
      };
      return { use, close: () => kv.close() };
    },
  },
  management: {
    open: async (site) => {
      const client = await connectManagement(site.management, PATIENT);
      const use = async (): Promise<string> => (await client.configureShards({ moveCap: 77 }, BRIEF)).leaderId;
      return { use, close: () => client.close() };
    },
  },
  reader: {
    isAlwaysBusy: true,
    open: (site) => {
      const reader = openClusterReader(site.management);
      return { use: async () => reader.watched && reader.leader, close: () => reader.close() };
    },
  },
  ownShards: {
    isAlwaysBusy: true,
    open: async (site) => {
      const shards = await ownShards(site.management, { logger }, PATIENT);
      const latest = (): Cluster | undefined => [...site.nodes.keys()].findLast((id) => SHARDS[id] === shards.count);
      return { use: async () => shards.owns(0) && latest(), close: () => shards.close() };
    },
  },
  '--etcd-endpoints': {
    isAlwaysBusy: true,
    neverFollows: true,
    open: async (site) => {
      // The replaced lookup function exists only in this thread.
      const options = { interface: '127.0.0.1', clusterName: site.host, shards: 1, thread: 'caller' } as const;
      let hasStopped = false;
      const onFailure = (): void => {
        hasStopped = true;
      };
      const node = new FunkNode({ ...options, etcdEndpoints: [`http://${site.etcd}`] }, { logger, onFailure });
      await node.start();
      const use = async (): Promise<string> =>
        hasStopped ? 'a stopped node' : await node.kv.put('written', 'yes', BRIEF).then(() => 'home');
      return { use, close: () => node.stop() };
    },
  },
};

interface Story {
  /** Runs when the first cluster, which the name lists at address 1, has stopped. `poke` uses the idle clients once. */
  readonly run: (site: Site, poke: () => Promise<unknown>) => Promise<unknown>;
  readonly endsAt?: Cluster;
}

const STORIES: Readonly<Record<string, Story>> = {
  'its address changes': {
    run: async (site) => {
      await site.start('home', 2);
      site.list([2]);
    },
  },
  'it swaps addresses with another cluster': {
    run: (site) => {
      site.list([2]);
      return Promise.all([site.start('other', 1), site.start('home', 2)]);
    },
  },
  'it swaps addresses while DNS is slow': {
    run: (site) => {
      site.list([2], 2_000);
      return Promise.all([site.start('other', 1), site.start('home', 2)]);
    },
  },
  'it swaps addresses while DNS is stale': {
    run: async (site, poke) => {
      await site.start('other', 1);
      await poke();
      site.list([2]);
      await site.start('home', 2);
    },
  },
  'it swaps addresses after a long outage, and DNS is stale for 20 s': {
    run: async (site, poke) => {
      await Promise.all([sleep(31_000), site.start('home', 2)]);
      await Promise.all([site.start('other', 1).then(poke), sleep(20_000).then(() => site.list([2]))]);
    },
  },
  'it swaps addresses while DNS fails': {
    run: async (site, poke) => {
      site.breakDns('fails');
      await Promise.all([site.start('other', 1), site.start('home', 2)]);
      await poke();
      await until(() => site.warnings(/different cluster/) >= Object.keys(KINDS).length);
      site.list([2]);
    },
  },
  'another cluster reuses one of the addresses of the name': {
    run: async (site, poke) => {
      site.list([1, 2]);
      await site.start('other', 1);
      await Promise.all([poke(), site.start('home', 2)]);
    },
  },
  'it restarts while DNS fails': {
    run: (site) => {
      site.breakDns('fails');
      return site.start('home', 1);
    },
  },
  'it restarts while DNS hangs': {
    run: (site) => {
      site.breakDns('hangs');
      return site.start('home', 1);
    },
  },
  'it is restored at a new address': {
    endsAt: 'restored',
    run: async (site) => {
      await site.start('restored', 2);
      site.list([2]);
    },
  },
  'it is restored in place': { endsAt: 'restored', run: (site) => site.start('restored', 1) },
  'it is recreated at one of several addresses': {
    endsAt: 'recreated',
    run: (site) => {
      site.list([1, 2, 3]);
      return site.start('recreated', 3);
    },
  },
};

async function runStory({ run, endsAt = 'home' }: Story): Promise<void> {
  await using site = new Site();
  site.list([1]);
  await site.start('home', 1);
  await using holder = coordination(site.etcd, RECIPES);
  const lock = await holder.lock('contested');
  const faults = new Set<string>();
  const rows = Object.entries(KINDS).flatMap(([name, kind]) =>
    (kind.isAlwaysBusy ? [true] : [true, false]).map(async (isBusy) => {
      const label = `${isBusy ? 'busy' : 'idle'} ${name}`;
      // A recreated cluster knows nothing of the lock, and its holder finds that out only with its next request.
      const onLocked = (): unknown => lock.held() && endsAt !== 'recreated' && faults.add(`${label} got a held lock`);
      const client = await kind.open(site, onLocked);
      const use = async (): Promise<string | undefined> => {
        const cluster = await client.use().catch(() => undefined);
        if (![undefined, 'home', endsAt].includes(cluster)) faults.add(`${label} was served by ${cluster}`);
        return cluster;
      };
      const reach = (cluster: Cluster): Promise<void> =>
        until(`${label} reaches ${cluster}`, async () => (await use()) === cluster || faults.size > 0, WAIT_MS);
      return { kind, isBusy, client, use, reach };
    }),
  );
  const clients = await Promise.all(rows);
  const over = new AbortController();
  const loops = clients.map(async ({ isBusy, use }) => {
    while (isBusy && !over.signal.aborted) await use().then(() => sleep(200));
  });
  try {
    await Promise.all(clients.map(({ reach }) => reach('home')));
    await site.stopHome();
    await run(site, () => Promise.all(clients.map(({ use }) => use())));
    const arriving = clients.filter(({ kind }) => endsAt === 'home' || !kind.neverFollows);
    const readByHolder = (): Promise<boolean> =>
      holder
        .transaction((tx) => tx.get('cluster'))
        .then(
          () => true,
          () => false,
        );
    await Promise.all([
      ...arriving.map(({ reach }) => reach(endsAt)),
      until('the holder reads', readByHolder, WAIT_MS),
    ]);
    assert.deepEqual([...faults], []);
    await assertUntouched(site.nodes.get('other'));
    assert.equal(lock.held(), endsAt === 'home');
    assert.equal(site.warnings(/restored or replaced/), endsAt === 'home' ? 0 : arriving.length + 1);
    if (endsAt === 'home') return;
    assert.match(String(lock.signal.reason), /restored/);
    await until(() => site.warnings(/different cluster.*--etcd-endpoints/) > 0);
    for (const { kind, use } of clients) if (kind.neverFollows) assert.equal(await use(), undefined);
    assert.deepEqual([...faults], []);
  } finally {
    over.abort();
    await Promise.all([...loops, ...clients.map(({ client }) => client.close())]);
  }
}

async function assertUntouched(node: NodeProcess | undefined): Promise<void> {
  if (node === undefined) return;
  const post = async (path: string, body: object): Promise<Record<string, unknown>> => {
    const url = `http://${await node.endpoint('ep.client')}/v3/${path}`;
    return (await (await fetch(url, { method: 'POST', body: JSON.stringify(body) })).json()) as Record<string, unknown>;
  };
  assert.equal((await post('kv/range', { key: 'AA==', range_end: 'AA==' }))['count'], '1');
  assert.deepEqual((await post('lease/leases', {}))['leases'] ?? [], []);
  assert.notEqual((await (await node.client()).shardMap()).settings?.moveCap, 77);
}

describe('every client', { concurrency: 2, timeout: 900_000, skip: process.platform === 'darwin' }, () => {
  for (const [change, story] of Object.entries(STORIES)) {
    it(`${story.endsAt ? 'follows' : 'stays with'} its cluster when ${change}`, () => runStory(story));
  }

  it('returns to its cluster after DNS has led it to another', async () => {
    await using site = new Site();
    site.list([1]);
    await Promise.all([site.start('home', 1), site.start('other', 2)]);
    await using kv = connectKv(site.management);
    const reach = (cluster: Cluster): Promise<void> =>
      until(cluster, () => kv.get('app/cluster').then((found) => found?.text === cluster, String), WAIT_MS);
    await reach('home');
    site.list([2]);
    await site.stopHome();
    await reach('other');
    await site.start('home', 1);
    site.list([1]);
    await reach('home');
    assert.equal(site.warnings(/is back/), 1);
  });

  it('does not use its key-value session in a recreated cluster, where another client has that ID', async () => {
    await using site = new Site();
    site.list([1]);
    await Promise.all([site.start('home', 1), site.start('recreated', 2)]);
    await using kv = connectKv(site.management);
    await kv.put('mine', 'old');
    const address = await (site.nodes.get('recreated') as NodeProcess).endpoint('ep.clusterfunk.management');
    await using other = connectKv(address);
    for (const value of ['a', 'b']) await other.put('theirs', value);
    await site.stopHome();
    await assert.rejects(kv.put('mine', 'lost', { timeoutMs: 300 }), { code: 'FUNK_OUTCOME_UNKNOWN' });
    // The first attempts never connect, so the write can be sent in a new session.
    const written = kv.put('mine', 'new', { timeoutMs: 60_000 });
    await sleep(200);
    site.list([2]);
    await written;
    assert.equal((await other.get('mine'))?.text, 'new');
  });
});
