/** Tests how `funkctl check` evaluates the nodes' responses. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type ClusterReading, runChecks, type NodeReading } from '../../cmd/funkctl/checks.ts';
import type { Thresholds } from '../../src/model/health/cluster-facts.ts';
import { type CheckReport, worstGrade } from '../../cmd/funkctl/check-report.ts';
import { plainLines } from '../../cmd/funkctl/commands/monitoring.ts';
import type { ClusterMember, NodeStatus } from '../../src/client.ts';

const LIMITS: Thresholds = {
  spareVoters: { warning: 1, critical: 0 },
  unserved: { warning: 1, critical: 10 },
  clock: { warning: 500, critical: 5_000 },
  loopDelay: { warning: 100, critical: 1_000 },
  certificate: { warning: 20_000, critical: 7_000 },
};

/** Checks a cluster of three healthy nodes with ten shards each, after applying the given changes. */
function check(
  changes: Readonly<Record<string, Partial<NodeStatus> & Partial<NodeReading>>>,
  others: { readonly silent?: string; readonly members?: Readonly<Record<string, Partial<ClusterMember>>> } = {},
  limits: Thresholds = LIMITS,
): CheckReport {
  const names = ['n1', 'n2', 'n3'];
  const nodes = new Map<string, NodeReading>();
  for (const nodeId of names) {
    const { aheadMs = 0, roundTripMs = 0, ...status } = changes[nodeId] ?? {};
    const role = nodeId === 'n1' ? 'Leader' : 'Follower';
    const well = { nodeId, boot: 7, role, voterCount: 3, votersDown: 0, holdsLease: true, room: 'enough', ailment: '' };
    const more = {
      leaderId: 'n1',
      version: '1.2.3',
      loopDelayMs: 5,
      certificateEndsInMs: 0,
      certificateIsOverdue: false,
    };
    if (nodeId !== others.silent)
      nodes.set(nodeId, { status: { ...well, ...more, ...status } as unknown as NodeStatus, aheadMs, roundTripMs });
  }
  const members = names.map(
    (name) =>
      ({
        name,
        serfState: 'alive',
        raftState: 'Voter',
        managementAddress: 'a:1',
        tags: {},
        ...others.members?.[name],
      }) as unknown as ClusterMember,
  );
  const reading: ClusterReading = {
    members,
    nodes,
    owners: names.map((nodeId) => ({ nodeId, boot: 7, shardCount: 10 })),
  };
  return runChecks(reading, limits);
}

function grades(...changes: Parameters<typeof check>): Readonly<Record<string, string>> {
  const { findings } = check(...changes);
  const bad = findings.filter(({ grade }) => grade !== 'ok').map(({ name, grade }) => [name, grade]);
  return { all: worstGrade(findings), ...Object.fromEntries(bad) };
}

describe('the cluster check', () => {
  it('explains the voters value of the performance data in the first line', () => {
    const findings = [{ name: 'voters', grade: 'ok', text: '3 voters: 1 can fail', value: 1 }] as const;
    const [summary] = plainLines('ok', { findings, causes: [], problems: [] });
    assert.match(summary ?? '', /^FUNKNODE OK - .*3 voters: 1 can fail \| voters=1$/);
  });

  it('states a cause once, before lesser problems, and names its problem and subject', () => {
    const full = check({ n2: { room: 'full' }, n3: { version: '1.2.4' } });
    assert.deepEqual(
      full.causes.map(({ name, problem, subject }) => [name, problem, subject]),
      [
        ['disk', 'DiskFull', 'n2'],
        ['versions', 'MixedVersions', ''],
      ],
    );
    assert.equal(full.findings[0]?.text, 'a consequence of the problem in "disk"');
  });

  it('keeps the cause in the summary if a threshold accepts it on its own line', () => {
    const dead = { silent: 'n3', members: { n3: { serfState: 'failed' } } };
    const { causes } = check({}, dead, {
      ...LIMITS,
      spareVoters: { warning: 0, critical: 0 },
      unserved: { warning: 99, critical: 99 },
    });
    assert.match(causes.map(({ name, text }) => `${name}: ${text}`).join('|'), /^nodes: n3 is down[^|]*$/);
  });

  it('gives a remedy for a measurement that exceeds its threshold', () => {
    const [clocks] = check({ n3: { aheadMs: 600_000 } }).causes;
    assert.deepEqual([clocks?.grade, clocks?.problem, clocks?.subject], ['critical', 'ClockSkew', 'n3']);
    assert.match(clocks?.text ?? '', /ahead of the other nodes' clocks\. Synchronize the clocks with NTP/);
    const [voters] = check({}, {}, { ...LIMITS, spareVoters: { warning: 2, critical: 0 } }).causes;
    assert.match(`${voters?.grade} ${voters?.text}`, /^warning Only 1 of 3 voters can fail\. .* add nodes$/);
  });

  it('reports no problems for a healthy cluster', () => {
    assert.deepEqual(grades({}), { all: 'ok' });
  });

  it('counts how many more voters can fail, according to the leader', () => {
    const stalled = (voters: string) => grades({}, { members: { n1: { tags: { 'fn.health': `stalled=${voters}` } } } });
    assert.deepEqual(stalled('n2'), { all: 'warning', voters: 'warning', replication: 'warning' });
    assert.deepEqual(stalled('n2,n3'), { all: 'critical', voters: 'critical', replication: 'warning' });
    assert.deepEqual(grades({ n1: { role: 'Follower' } }), { all: 'critical', voters: 'critical' });
  });

  it('finds shards whose owner does not serve them', () => {
    assert.deepEqual(grades({ n2: { holdsLease: false } }), { all: 'critical', shards: 'critical' });
    assert.deepEqual(grades({ n2: { boot: 8 } })['shards'], 'critical');
    assert.equal(grades({}, { silent: 'n3', members: { n3: { serfState: 'failed' } } })['shards'], 'critical');
  });

  it('does not report an outage because funkctl alone cannot reach a node, even the leader', () => {
    for (const silent of ['n1', 'n3']) assert.deepEqual(grades({}, { silent }), { all: 'warning', nodes: 'warning' });
  });

  it('finds a voter that is cut off before the leader reports it', () => {
    assert.deepEqual(grades({ n3: { leaderId: '' } }), { all: 'warning', voters: 'warning', replication: 'warning' });
  });

  it('is critical for a cluster that has yielded', () => {
    const waiting = { reason: 'conflict', nodes: ['x'], forMs: 0, advice: 'move this node', remedy: '' };
    assert.deepEqual(grades({ n1: { waiting } }), { all: 'critical', progress: 'critical' });
  });

  it('compares disks, clocks, timers, certificates, versions and applications with their thresholds', () => {
    assert.deepEqual(grades({ n1: { room: 'low' }, n2: { ailment: 'disk' } })['disk'], 'warning');
    assert.deepEqual(grades({ n1: { room: 'full' }, n2: { ailment: 'disk' } })['disk'], 'critical');
    assert.deepEqual(grades({ n1: { aheadMs: -400 }, n2: { aheadMs: 300, roundTripMs: 100 } })['clocks'], 'warning');
    assert.deepEqual(grades({ n1: { aheadMs: -400 }, n2: { aheadMs: 300, roundTripMs: 600 } })['clocks'], undefined);
    assert.deepEqual(grades({ n3: { loopDelayMs: 1_200 } })['loop'], 'critical');
    assert.deepEqual(grades({ n3: { certificateEndsInMs: 10_000 } })['certificates'], 'warning');
    assert.deepEqual(grades({ n3: { certificateEndsInMs: -1 } })['certificates'], 'critical');
    assert.deepEqual(
      grades({ n3: { certificateEndsInMs: 90_000, certificateIsOverdue: true } })['certificates'],
      'warning',
    );
    assert.deepEqual(grades({ n3: { version: '1.2.4' } })['versions'], 'warning');
    assert.deepEqual(grades({}, { members: { n2: { tags: { 'fn.app': 'down' } } } })['applications'], 'warning');
  });
});
