/** Routine operations and incidents that each start from a new, healthy cluster. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Coordination } from '../../../../src/recipes.ts';
import { PeerProcess } from '../../../peers/peer.ts';
import { IN_EVERY_THREAD } from '../../../support/thread-preload.ts';
import { until } from '../../../support/until.ts';
import { ROOT } from '../../../tools/source-tree.ts';
import { addressOf, MIDDLE } from '../../support/network-namespaces.ts';
import { type MonitoredCluster, PACKAGE, type Setup, VOTERS } from './monitored-cluster.ts';
import { fillStore, kill, restartAll, type Scenario, VALUE } from './states.ts';

const OK = { grade: 'ok', alerts: [] } as const;
const HEALTHY = { ...OK, cause: () => undefined };
const VOTER_DOWN = { grade: 'warning', alerts: ['NodeDown', 'NextLossStopsCluster'], says: /is down/ } as const;
const NO_SPARE = { grade: 'warning', alerts: ['NextLossStopsCluster'], says: /would stop the cluster/ } as const;
const QUIET = { maxAttempts: 1, onError: () => undefined };
const UNREACHABLE_SERVICE = { tag: ['ep.users=127.0.0.1:1'] };
const EVERY_FIVE_SECONDS = '*/5 * * * * *';

const GENERATED_ID = '3'.repeat(16);

/** The third node has a generated ID. */
const UNNAMED: Setup = { options: (at) => (at === 3 ? { nodeId: GENERATED_ID } : {}) };
const DECLARED: Setup = { options: () => ({ minVoters: 3 }) };
const ON_ETCD: Setup = {
  options: () => ({ etcdEndpoints: `http://${MIDDLE}:2379`, bootstrap: undefined }),
  prepare: ({ directory, cleanups }) => {
    const urls = ['listen', 'advertise'].map((use) => `--${use}-client-urls=http://${MIDDLE}:2379`);
    const etcd = new PeerProcess('etcd', [`--data-dir=${join(directory, 'etcd')}`, ...urls]);
    cleanups.push(() => etcd.stop());
  },
};
/** A node's application check fails while a file with its number exists. */
const CHECKED: Setup = {
  options: (at) => ({ appCheck: `http://${MIDDLE}:8080/${at}` }),
  prepare: ({ directory, cleanups }) => {
    const server = createServer(({ url = '' }, response) =>
      response.writeHead(existsSync(join(directory, url)) ? 500 : 200).end(),
    );
    server.listen(8080, MIDDLE);
    cleanups.push(() => server.close().closeAllConnections());
  },
};

function failApplications({ directory }: MonitoredCluster, nodes: readonly number[]): void {
  for (const at of VOTERS)
    if (nodes.includes(at)) writeFileSync(join(directory, String(at)), '');
    else rmSync(join(directory, String(at)), { force: true });
}

function awaitVoters(cluster: MonitoredCluster, count: number): Promise<void> {
  return until(`${count} voters work`, async () => {
    const { status } = await cluster.call(1, (client) => client.status());
    return status.voterCount === count && status.votersDown === 0;
  });
}

function connectRecipes(cluster: MonitoredCluster): Coordination {
  const load = createRequire(join(PACKAGE, 'package.json'));
  const { coordination } = load('funknode/recipes') as typeof import('../../../../src/recipes.ts');
  const shared = coordination([`${addressOf(1)}:2379`], { namespace: 'shop' });
  cluster.cleanups.push(() => shared.close());
  return shared;
}

/** Adds many other keys and queues, which must not hide a problem. */
async function crowdStore(cluster: MonitoredCluster): Promise<void> {
  const shared = connectRecipes(cluster);
  await cluster.withKv(1, async (kv) => {
    for (let from = 0; from < 20_000; from += 500)
      await Promise.all(Array.from({ length: 500 }, (_, at) => kv.put(`key${from + at}`, '')));
  });
  for (let at = 0; at < 120; at++) await shared.queue(`idle-${at}`).put('later', { delayMs: 3_600_000 });
}

async function slowDownDisks(cluster: MonitoredCluster): Promise<void> {
  const library = join(cluster.directory, 'slow-sync.so');
  execFileSync('gcc', ['-shared', '-fPIC', '-o', library, join(ROOT, 'test/e2e/programs/slow-sync.c'), '-ldl']);
  for (const at of [2, 3]) {
    await cluster.stop(at, 'SIGTERM');
    cluster.start(at, { env: { LD_PRELOAD: library, SLOW_SYNC_MS: '1500' } });
    await awaitVoters(cluster, 3);
  }
  const timer = setInterval(() => void cluster.withKv(1, (kv) => kv.put('a', '1')).catch(() => undefined), 3_000);
  cluster.cleanups.push(() => clearInterval(timer));
}

/** Restarts the third node on a machine named web3. */
async function restartOnWeb3(cluster: MonitoredCluster, clockAheadMs = 0): Promise<void> {
  const preload = join(cluster.directory, 'web3.cjs');
  const host = "require('node:os').hostname = () => 'web3'; require('node:module').syncBuiltinESMExports();";
  writeFileSync(preload, `${IN_EVERY_THREAD} ${host} const { now } = Date; Date.now = () => now() + ${clockAheadMs};`);
  await cluster.stop(3, 'SIGTERM');
  cluster.start(3, { env: { NODE_OPTIONS: `--require ${preload}` } });
  await until('web3 serves', async () => / alive .*web3/.test((await cluster.funkctl([1], 'members')).text));
  await awaitVoters(cluster, 3);
}

const ROUTINE: readonly Scenario[] = [
  { name: 'one node', setup: { size: 1 }, ...HEALTHY },
  { name: 'two nodes', setup: { size: 2 }, ...HEALTHY },
  { name: 'a standalone etcd', setup: ON_ETCD, ...HEALTHY },
  {
    name: 'a non-voter and a non-member, which are then killed',
    setup: {
      size: 5,
      options: (at) => (at > 3 ? { role: at === 4 ? 'non-voter' : 'non-member', dataDir: undefined } : {}),
    },
    ...HEALTHY,
    later: [{ ...OK, cause: (cluster) => kill(cluster, [4, 5]) }],
  },
  { name: 'a rolling restart with application checks', setup: CHECKED, ...OK, cause: restartAll },
  {
    name: 'a rolling restart with 30 s of downtime each',
    setup: DECLARED,
    ...OK,
    cause: async (cluster) => {
      for (const at of VOTERS) {
        await cluster.stop(at, 'SIGTERM');
        await sleep(30_000);
        cluster.start(at);
        await until('the check passes', async () => (await cluster.check([at])).code === 0);
      }
    },
  },
  {
    name: 'a scale-in from five voters',
    setup: { size: 5 },
    ...OK,
    cause: async (cluster) => {
      await awaitVoters(cluster, 5);
      for (const at of [2, 5]) await cluster.stop(at, 'SIGTERM');
    },
  },
  {
    name: 'a replaced node that served /sd',
    setup: DECLARED,
    ...OK,
    cause: async (cluster) => {
      cluster.start(4);
      await until('n4 has joined', async () => (await cluster.check([4])).code === 0);
      await cluster.stop(2, 'SIGTERM');
    },
  },
  {
    name: 'a drain and a resize',
    ...OK,
    cause: (cluster) => cluster.follow('funkctl drain n2'),
    later: ['funkctl undrain n2 && funkctl shards resize 512', 'funkctl shards resize --done'].map((command) => ({
      ...OK,
      cause: (cluster) => cluster.follow(command),
    })),
  },
];

const INCIDENTS: readonly Scenario[] = [
  {
    name: 'a stopped voter with a generated ID',
    setup: UNNAMED,
    before: restartOnWeb3,
    ...VOTER_DOWN,
    summary: /instance=\S+:7950 [^.]*The voter web3 is down/,
    cause: (cluster) => cluster.stop(3, 'SIGTERM'),
  },
  {
    name: 'two of three machines off',
    setup: UNNAMED,
    before: restartOnWeb3,
    grade: 'critical',
    alerts: ['NoLeader'],
    says: /No quorum/,
    summary: /There is no leader\. Down or unreachable: n2, web3\./,
    cause: async (cluster) => {
      for (const at of [2, 3]) for (const hook of ['input', 'output'] as const) cluster.block(at, hook, '');
      await kill(cluster, [2, 3]);
      await sleep(30_000);
    },
  },
  {
    name: 'a clock that is ten minutes ahead',
    setup: UNNAMED,
    grade: 'warning',
    alerts: ['ClockSkew'],
    summary: /The clock on web3 differs/,
    // `failures/incidents.test.ts` covers the other tools. By default, `check` finds such a clock critical.
    through: [],
    cause: (cluster) => restartOnWeb3(cluster, 600_000),
  },
  {
    name: 'one voter stopped, and then a second',
    ...VOTER_DOWN,
    cause: (cluster) => cluster.stop(3, 'SIGTERM'),
    later: [
      { grade: 'critical', alerts: ['NoLeader'], says: /No quorum/, cause: (cluster) => cluster.stop(2, 'SIGTERM') },
      { ...OK, cause: (cluster) => cluster.repair() },
    ],
  },
  {
    name: 'one voter stopped, and then a second, in a cluster that may shrink',
    setup: { options: () => ({ minVoters: 1 }) },
    ...VOTER_DOWN,
    cause: (cluster) => cluster.stop(3, 'SIGTERM'),
    later: [{ ...OK, cause: (cluster) => cluster.stop(2, 'SIGTERM') }],
  },
  ...[DECLARED, {}].map(
    (setup): Scenario => ({
      name: `a dead voter is removed and replaced, ${setup === DECLARED ? 'with' : 'without'} a declared size`,
      setup,
      ...VOTER_DOWN,
      cause: (cluster) => kill(cluster, [2]),
      later: [
        { ...NO_SPARE, cause: 'NodeDown' },
        { ...OK, cause: (cluster) => cluster.start(4) },
      ],
    }),
  ),
  {
    name: 'a dead spare that is part of the declared size',
    setup: { size: 4, options: () => ({ minVoters: 4 }) },
    grade: 'warning',
    alerts: ['NodeDown'],
    cause: async (cluster) => {
      const { members } = await cluster.call(1, (client) => client.members());
      await kill(cluster, [Number(members.find(({ raftState }) => raftState !== 'Voter')?.name.slice(1))]);
    },
    later: [{ ...OK, cause: 'NodeDown' }],
  },
  {
    name: 'a node that is cut off',
    ...VOTER_DOWN,
    through: [1, 2],
    cause: (cluster) => {
      const others = `{ ${addressOf(1)}, ${addressOf(2)} }`;
      cluster.block(3, 'input', `ip saddr ${others}`);
      cluster.block(3, 'output', `ip daddr ${others}`);
      return sleep(30_000);
    },
  },
  {
    name: 'a node that only Prometheus cannot reach',
    grade: 'warning',
    alerts: ['ScrapeFailing'],
    isOnlyInPrometheus: true,
    through: [2],
    cause: (cluster) => cluster.block(1, 'input', `ip saddr ${MIDDLE} tcp dport 7950`),
  },
  {
    name: 'eight crashes of one voter',
    grade: 'warning',
    alerts: ['NodeFlapping'],
    says: /n3 has failed repeatedly/,
    cause: async (cluster) => {
      for (let crash = 0; crash < 8; crash++) {
        await kill(cluster, [3]);
        cluster.start(3);
        // On a busy machine, the node could otherwise be killed again before it has rejoined.
        const hasLease = (): Promise<boolean> =>
          cluster.call(3, async (client) => (await client.status()).status.holdsLease).catch(() => false);
        await Promise.all([sleep(13_000), until('n3 has rejoined', hasLease)]);
      }
    },
  },
  {
    name: 'syncs of 1.5 s',
    grade: 'warning',
    alerts: ['DiskSlow'],
    says: /syncs are slow on n2, n3/,
    cause: slowDownDisks,
  },
  {
    name: 'a store that is full of history',
    setup: { options: () => ({ autoCompactionRetention: 1 }) },
    grade: 'critical',
    alerts: ['StoreFull'],
    says: /mostly with history/,
    cause: async (cluster) => {
      await cluster.follow('etcdctl put a 1');
      const filling = cluster.withKv(1, async (kv) => {
        for (let count = 0; count < 60; count++) await kv.put('same', VALUE);
      });
      await assert.rejects(filling, /quota/);
    },
    later: [
      { ...OK, cause: 'StoreFull' },
      { grade: 'warning', alerts: ['StoreNearlyFull'], says: /80%/, cause: (cluster) => fillStore(cluster, 42) },
    ],
  },
  {
    name: 'an etcd alarm',
    grade: 'critical',
    alerts: ['StoreFull'],
    says: /raised an alarm/,
    cause: async () => {
      const body = JSON.stringify({ action: 'ACTIVATE', memberID: '1', alarm: 'NOSPACE' });
      assert.ok((await fetch(`http://${addressOf(1)}:2379/v3/maintenance/alarm`, { method: 'POST', body })).ok);
    },
    later: [{ ...OK, cause: 'StoreFull' }],
  },
  {
    name: 'a scrape token that expires',
    setup: { isEmbedded: true },
    grade: 'warning',
    alerts: ['ScrapeTokenExpiring'],
    isOnlyInPrometheus: true,
    cause: (cluster) => cluster.renewReadToken('240h'),
    later: [
      {
        grade: 'critical',
        alerts: ['ScrapeTokenExpired'],
        isOnlyInPrometheus: true,
        through: [],
        cause: (cluster) => cluster.renewReadToken('75s'),
      },
      { ...OK, cause: 'ScrapeTokenExpired' },
    ],
  },
];

const WORKLOADS: readonly Scenario[] = [
  {
    name: 'every application down, and then only one',
    setup: CHECKED,
    grade: 'critical',
    alerts: ['ApplicationsDown'],
    says: /10,000 of 10,000 shards are not served/,
    panels: { 'Unserved shards': 10_000 },
    cause: (cluster) => failApplications(cluster, VOTERS),
    later: [
      {
        grade: 'warning',
        alerts: ['ApplicationUnhealthy'],
        says: /check is failing on n3/,
        cause: async (cluster) => {
          const ready = await Promise.all(
            VOTERS.map(async (at) => (await cluster.get(at, '/readyz')).resume().statusCode),
          );
          assert.ok(ready.includes(200), 'an application may need a ready node to recover');
          failApplications(cluster, [3]);
        },
      },
      { ...OK, cause: (cluster) => failApplications(cluster, []) },
    ],
  },
  {
    name: 'no application attached',
    setup: { size: 1 },
    grade: 'critical',
    alerts: ['ApplicationsDown'],
    says: /No application is attached/,
    cause: async (cluster) => {
      await cluster.stop(1, 'SIGTERM');
      cluster.start(1, { options: { waitForApp: true } });
    },
  },
  {
    name: 'an owner that does not publish a routed service',
    setup: { isEmbedded: true, options: (at) => (at === 3 ? {} : UNREACHABLE_SERVICE) },
    grade: 'critical',
    alerts: ['OwnerWithoutEndpoint'],
    says: /n3 owns shards but does not publish its endpoint/,
    cause: (cluster) => cluster.nodes.get(2)?.signal('SIGUSR2'),
  },
  {
    name: 'an owner that does not run a task set',
    setup: { isEmbedded: true },
    grade: 'critical',
    alerts: ['OwnerWithoutTasks'],
    says: /n3 owns shards but does not run the task set relay/,
    cause: (cluster) => {
      for (const at of [1, 2]) cluster.nodes.get(at)?.signal('SIGHUP');
    },
  },
  {
    name: 'failing routed requests',
    setup: { isEmbedded: true, options: () => UNREACHABLE_SERVICE },
    grade: 'critical',
    alerts: ['RoutedRequestsFailing'],
    says: /Routed requests are failing on n2/,
    cause: (cluster) => cluster.nodes.get(2)?.signal('SIGUSR2'),
  },
  {
    name: '501 stuck jobs',
    before: crowdStore,
    grade: 'warning',
    alerts: ['QueueStalled'],
    says: /without progress in queue shop mail/,
    summary: /queue shop mail/,
    cause: async (cluster) => {
      const queue = connectRecipes(cluster).queue('mail');
      await Promise.all(Array.from({ length: 501 }, () => queue.put('letter')));
    },
  },
  {
    name: 'seven dead letters',
    before: crowdStore,
    grade: 'warning',
    alerts: ['DeadLetters'],
    says: /new dead letters in queue shop "new mail"/,
    cause: async (cluster) => {
      const queue = connectRecipes(cluster).queue('new mail', QUIET);
      for (let count = 0; count < 7; count++) {
        await queue.put('letter');
        await (await queue.take()).fail('no');
      }
      queue.work(() => undefined);
    },
    later: [{ ...OK, cause: 'DeadLetters' }],
  },
  {
    name: 'a failing schedule that recovers',
    before: crowdStore,
    grade: 'warning',
    alerts: ['ScheduleFailing'],
    says: /latest run has failed for shop\/.schedule\/report/,
    cause: (cluster) => {
      const job = (): void => assert.ok(existsSync(join(cluster.directory, 'fixed')));
      connectRecipes(cluster).schedule('report', EVERY_FIVE_SECONDS, job, QUIET);
    },
    later: [{ ...OK, cause: ({ directory }) => writeFileSync(join(directory, 'fixed'), '') }],
  },
  {
    name: 'a hung and a stopped schedule',
    before: crowdStore,
    grade: 'warning',
    alerts: ['ScheduleOverdue'],
    says: /overdue for \S+hung, \S+stopped/,
    cause: async (cluster) => {
      const shared = connectRecipes(cluster);
      shared.schedule('hung', EVERY_FIVE_SECONDS, () => new Promise(() => undefined), QUIET);
      await using _stopped = shared.schedule('stopped', EVERY_FIVE_SECONDS, () => undefined, QUIET);
      await sleep(6_000);
    },
    later: [
      {
        grade: 'warning',
        alerts: ['ScheduleOverdue'],
        summary: /^(?!.*hung.*stopped|.*stopped.*hung)/,
        cause: 'ScheduleOverdue',
      },
      { ...OK, cause: 'ScheduleOverdue' },
    ],
  },
];

export const SCENARIOS: Readonly<Record<string, readonly Scenario[]>> = {
  routine: ROUTINE,
  incidents: INCIDENTS,
  workloads: WORKLOADS,
};
