/** Tests the shipped rules with `promtool`, on the metrics of fake nodes. `e2e/alerts` does so with real ones. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { GRADE_OF, type ProblemName, PROBLEMS } from '../../../src/model/health/problems.ts';
import { scrapeTargets } from '../../../src/servers/metrics/service-discovery.ts';
import { type FakeMember, FakeNodeHandle, fakeShardMap, fakeView } from '../../fake-node-handle.ts';
import { PeerProcess, skipWithout } from '../../peers/peer.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { ROOT } from '../../tools/source-tree.ts';
import { CELLS, type Frame, parseScrape, type Phase, replay, type Scrape } from './replay.ts';
import { sampleMetrics } from './sample-node.ts';

const RULES_PATH = join(ROOT, 'grafana/alerts.yaml');
const RULES = readFileSync(RULES_PATH, 'utf8');
const SOME_CELLS = CELLS.filter(({ isStatic, twinBy }) => twinBy === (isStatic ? 'job' : 'namespace'));
const RELEASED = `ClusterDown NoTargets NoLeader NoQuorum NextLossStopsCluster VoterNotReplicating PortUnreachable
  DiscoveredUnreachable EntitiesUnreachable OwnerWithoutEntities NodeDown SeveralClusters ClusterStopped Waiting
  ShardsUnserved ShardsNotReassigned LeaseLost Elections DiskFull DiskLow StoreFull NodeTooSmall ZoneLossStopsCluster
  PlacementRuleUnmet StoreNearlyFull CertificateOverdue Late GossipUnreadable`;
const OK = { grade: 'ok', alerts: [] } as const;

/** Scrapes the members that have no other status. n1 is the leader. */
async function frame(
  given: Readonly<Record<string, Omit<FakeMember, 'name'>>>,
  owners = ['n1'],
  at = 0,
): Promise<Frame> {
  const members = Object.entries(given).map(([name, one]) => ({
    ...one,
    name,
    tags: { 'fn.role': 'voter', 'ep.http': `${name}:7950`, ...one.tags },
  }));
  const viewAt = (id: string) => ({ ...fakeView({ id, leader: 'n1', members }), shardMap: fakeShardMap(owners) });
  const scrapes = new Map<string, Scrape>();
  for (const { name } of members.filter(({ status }) => status === undefined)) {
    const { body } = await sampleMetrics(new FakeNodeHandle(viewAt(name))).render('text');
    scrapes.set(`${name}:7950`, parseScrape(body, RULES));
  }
  return { at, scrapes, discovered: scrapeTargets(viewAt('n1')) };
}

/** Each case is a job with one node and the given series, one sample a minute. It must raise exactly its alert. */
async function expectAlerts(
  minutes: number,
  cases: readonly (readonly [alert: string, severity: string, series: Record<string, string>])[],
  matchers = '',
): Promise<void> {
  const usual = {
    up: '1x30',
    'funknode_node_info{cluster="c",node="a",kind="voter"}': '1x30',
    funknode_health_view_rank: '3x30',
    funknode_node_uptime_seconds: '900+60x30',
  };
  const series = cases.flatMap(([, , own], job) =>
    Object.entries({ ...usual, ...own }).map(([selector, values]) => {
      const [name, labels = '}'] = selector.split('{');
      return { series: `${name}{job="${job}",instance="a",${labels}`, values };
    }),
  );
  const expected = cases.flatMap(([alert, severity], job) =>
    alert ? [`{job="${job}",alertname="Funknode${alert}",severity="${severity}"}`] : [],
  );
  if (cases.length === 0) expected.push('{alertname="FunknodeNoTargets",severity="critical"}');
  const query = {
    expr: `count by (job, alertname, severity) (last_over_time(ALERTS{alertstate="firing"${matchers}}[${minutes}m]))`,
    eval_time: `${minutes}m`,
    exp_samples: expected.map((labels) => ({ labels, value: 1 })),
  };
  await testRules({ interval: '1m', input_series: series, promql_expr_test: [query] });
}

async function testRules(test: object, interval = '1m'): Promise<void> {
  const file = join(tempDir('alerts'), 'cases.yml');
  writeFileSync(file, JSON.stringify({ rule_files: [RULES_PATH], evaluation_interval: interval, tests: [test] }));
  const run = new PeerProcess('promtool', ['test', 'rules', file]);
  assert.equal((await run.ended).code, 0, run.lines.join('\n'));
}

it('the rules keep every released alert', () => {
  for (const name of RELEASED.split(/\s+/)) assert.ok(RULES.includes(`alert: Funknode${name}\n`), name);
});

it('no problem is silenced by a milder one, or by itself', () => {
  const visit = (name: ProblemName, path: readonly string[]): void => {
    assert.ok(!path.includes(name), path.join());
    const { severity, causes = [], localCauses = [] } = PROBLEMS[name];
    for (const cause of [...causes, ...localCauses]) {
      assert.ok(severity === 'warning' || PROBLEMS[cause].severity === 'fault', `${cause} silences ${name}`);
      visit(cause, [...path, name]);
    }
  };
  for (const name of Object.keys(PROBLEMS)) visit(name as ProblemName, []);
});

const healthy = await frame({ n1: {}, n2: {}, n3: {} });

describe('the alerts', { skip: skipWithout('promtool') }, () => {
  const expectPhases = (...phases: Phase[]): Promise<void> => replay(RULES_PATH, healthy, phases, SOME_CELLS);

  it('are critical when every application is down', async () => {
    const down = { tags: { 'fn.app': 'down' } };
    await expectPhases({
      grade: 'critical',
      alerts: ['ApplicationsDown'],
      frames: [await frame({ n1: down, n2: down, n3: down })],
    });
  });

  it('report a dead cluster beside a healthy one with the same name', () =>
    expectPhases({ grade: 'critical', alerts: ['ClusterDown'], frames: [{ ...healthy, scrapes: new Map() }] }));

  it('continue while redundancy gets worse', async () => {
    const noSpare = { grade: 'warning', alerts: ['NextLossStopsCluster'] } as const;
    await expectPhases(
      {
        ...noSpare,
        alerts: ['NodeDown', ...noSpare.alerts],
        frames: [await frame({ n1: {}, n2: {}, n3: { status: 'failed' } })],
      },
      { ...noSpare, frames: [await frame({ n1: {}, n2: {} })] },
      // The leader publishes its report a few seconds after the change.
      {
        ...noSpare,
        frames: [await frame({ n1: {} }), await frame({ n1: { tags: { 'fn.health': 'lastVoter=n1' } } }, ['n1'], 10)],
      },
    );
  });

  it('report a crash loop with long delays between restarts in two alerts', async () => {
    const frames = [await frame({ n1: { tags: { 'fn.health': 'flapping=n3' } }, n2: {}, n3: { status: 'failed' } })];
    await expectPhases({ grade: 'warning', alerts: ['NodeFlapping', 'NextLossStopsCluster'], frames });
  });

  it('ignore one bad sample', async () => {
    const bad = await frame({ n1: {}, n2: {}, n3: { status: 'failed' } }, ['n3']);
    await expectPhases({ ...OK, frames: [bad, { ...healthy, at: 55 }] });
  });

  it('report an outage that keeps returning', async () => {
    const bad = await frame({ n1: { tags: { 'fn.app': 'down' } }, n2: {}, n3: {} });
    const frames = [0, 90, 180, 270].flatMap((at) => [
      { ...bad, at },
      { ...healthy, at: at + 60 },
    ]);
    const fast = SOME_CELLS.filter(({ intervalS }) => intervalS === 15);
    await replay(RULES_PATH, healthy, [{ grade: 'critical', alerts: ['ApplicationsDown'], frames }], fast);
  });

  it('report many stalled queues once, beside one that was already stalled', async () => {
    const stalled = async (queues: string): Promise<Phase> => ({
      grade: 'warning',
      alerts: ['QueueStalled'],
      frames: [await frame({ n1: { tags: { 'fn.health': `stalledQueues=${queues}` } }, n2: {}, n3: {} })],
    });
    await expectPhases(await stalled('a/1'), await stalled('a/1,a/2,a/3,a/4,a/5'));
  });

  it("keep the target's labels if they concern one node", () =>
    expectAlerts(
      4,
      [
        [
          'DiskFull',
          'warning',
          { up: '_', 'up{env="prod"}': '1x9', 'funknode_health_problem{problem="DiskFull",subject="a"}': '1x9' },
        ],
      ],
      ',env="prod",instance="a",node="a"',
    ));

  it('name the machines that are down or whose clock is wrong, and keep the labels of one that has left /sd', async () => {
    const web3 = '3'.repeat(16);
    const problem = (name: string): string => `funknode_health_problem{problem="${name}",subject="${web3}"}`;
    const named = { [`funknode_health_subject_host{subject="${web3}",host_name="web3"}`]: '1x20' };
    const jobs: Record<string, Record<string, Record<string, string>>> = {
      stopped: { a: { ...named, [problem('NodeDown')]: '_ _ 1x18' }, [web3]: { up: '1 1 0x4 stale' } },
      off: { a: { ...named, [problem('NodeDown')]: '1x20', 'funknode_health_problem{problem="NoLeader"}': '1x20' } },
      clock: { a: { ...named, [problem('ClockSkew')]: '1x20' }, [web3]: {} },
    };
    const series = Object.entries(jobs).flatMap(([job, nodes]) =>
      Object.entries(nodes).flatMap(([node, own]) => {
        const lifetime = own['up'] === undefined ? '1x20' : '1 1 stale';
        const info = `funknode_node_info{cluster="c",node="${node}",kind="voter"}`;
        return Object.entries({ up: lifetime, [info]: lifetime, funknode_health_view_rank: lifetime, ...own }).map(
          ([selector, values]) => {
            const [name, labels = '}'] = selector.split('{');
            return { series: `${name}{job="${job}",instance="${node}:7950",${labels}`, values };
          },
        );
      }),
    );
    const fires = (name: ProblemName, job: string, summary: string, command = '') => ({
      eval_time: '165s',
      alertname: `Funknode${name}`,
      exp_alerts: [
        {
          exp_labels: {
            ...{ job, cluster: 'c', problem: name, severity: GRADE_OF[PROBLEMS[name].severity] },
            ...(name !== 'NoLeader' && { instance: `${web3}:7950`, node: web3, subject: web3 }),
          },
          exp_annotations: { summary: `c (${job}): ${summary}`, description: PROBLEMS[name].advice + command },
        },
      ],
    });
    const expected = [
      fires('NodeDown', 'stopped', 'The voter web3 is down or cut off', ': funkctl node rm web3'),
      fires('NoLeader', 'off', 'There is no leader. Down or unreachable: web3'),
      fires('ClockSkew', 'clock', "The clock on web3 differs from the other nodes' clocks"),
    ];
    await testRules({ interval: '15s', input_series: series, alert_rule_test: expected }, '15s');
  });

  it('ignore a replaced node that an outdated list still has', async () => {
    const replaced = await frame({ n1: {}, n3: {}, n4: {} });
    await expectPhases({
      ...OK,
      frames: [{ ...replaced, discovered: [...replaced.discovered, ...healthy.discovered] }],
    });
  });

  it('report many blocked ports on one node once', async () => {
    const blocked = (...peers: string[]) => {
      const fields = ['gossip', 'ping', 'management', 'etcd'].map(
        (name, at) => `${name}=${peers.map((peer) => `${peer}:${at + 1}`)}`,
      );
      return { tags: { 'fn.health': fields.join(' ') } };
    };
    const frames = [await frame({ n1: blocked('n3'), n2: blocked('n3'), n3: blocked('n1', 'n2') })];
    await expectPhases({ grade: 'warning', alerts: ['PortUnreachable'], alertsMax: 1, frames });
  });

  it('cover every problem in the catalog, and newer ones', () => {
    const all = Object.entries({ ...PROBLEMS, Newer: { alert: 'Problem', severity: 'fault' } as const });
    return expectAlerts(
      4,
      all.map(([name, { alert = name, severity }]) => [
        alert || '',
        GRADE_OF[severity],
        { [`funknode_health_problem{problem="${name}",severity="${GRADE_OF[severity]}",subject="a"}`]: '1x30' },
      ]),
    );
  });

  it('cover absence and trends', async () => {
    await expectAlerts(3, []);
    await expectAlerts(25, [
      ['', '', { funknode_kv_bytes: '10x5 60x25', funknode_kv_quota_bytes: '100x30' }],
      ['', '', { funknode_raft_elections_won_total: '0 1 2 3x30', funknode_node_uptime_seconds: '0+60x30' }],
      ['StoreGrowing', 'warning', { funknode_kv_bytes: '30+1x30', funknode_kv_quota_bytes: '100x30' }],
      ['Elections', 'warning', { funknode_raft_elections_won_total: '0+1x30' }],
      ['LeaseLost', 'warning', { funknode_sharding_lease_losses_total: '0+1x30' }],
      ['Restarting', 'warning', { process_start_time_seconds: '0+60x30' }],
      ['GossipUnreadable', 'warning', { 'funknode_swim_dropped_total{reason="noKeyFits"}': '0+3x30' }],
      ['HealthUnknown', 'warning', { funknode_health_view_rank: '_' }],
      ['ClusterDown', 'critical', { up: '1 stale' }],
      ['ScrapeTokenExpiring', 'warning', { funknode_http_token_end_timestamp_seconds: '86400x30' }],
      ['ScrapeTokenExpired', 'critical', { funknode_http_token_end_timestamp_seconds: '30 stale', up: '1 0x30' }],
    ]);
  });
});
