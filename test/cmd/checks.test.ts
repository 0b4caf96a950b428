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
  others: {
    readonly silent?: string;
    readonly shardless?: string;
    readonly remote?: readonly string[];
    readonly members?: Readonly<Record<string, Partial<ClusterMember>>>;
  } = {},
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
    remote: new Set(others.remote),
    owners: names.filter((name) => name !== others.shardless).map((nodeId) => ({ nodeId, boot: 7, shardCount: 10 })),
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

  it('says which nodes this machine cannot reach, apart from the verdict', () => {
    const nodesLine = (others: Parameters<typeof check>[1]): string => {
      const { findings } = check({}, others);
      return `${worstGrade(findings)}: ${findings.find(({ name }) => name === 'nodes')?.text}`;
    };
    assert.match(nodesLine({ remote: ['n2', 'n3'] }), /^ok: 3 nodes respond \(this machine cannot reach n2, n3, so/);
    assert.match(
      nodesLine({ remote: ['n1'], silent: 'n1' }),
      /^unknown: 2 nodes respond .* knows n1 only from gossip\)$/,
    );
    assert.match(nodesLine({ remote: ['n2'], silent: 'n3' }), /^warning: n3 did not respond.* cannot reach n2, so/);
  });

  it("says whether the next step of the secret's change is safe", () => {
    const ids: Readonly<Record<string, string>> = { O: '0000aa', N: '1111bb', X: '2222cc' };
    const secretLine = (...values: string[]): string => {
      const members = values.map((value, at) => {
        const tags = value === '' ? {} : { 'fn.secret': value.replace(/[ONX]/g, (letter) => ids[letter] ?? '') };
        return [`n${at + 1}`, { tags }] as const;
      });
      const line = check({}, { members: Object.fromEntries(members) }).findings.find(({ name }) => name === 'secret');
      return `${line?.grade}: ${line?.text}`;
    };
    assert.equal(secretLine('', '', ''), 'undefined: undefined');
    assert.equal(secretLine('O', 'O', 'O'), 'ok: all nodes have the same secret');
    assert.match(secretLine('O', 'O', ''), /^ok: /);
    assert.match(secretLine('O,N+', 'O', 'O'), /^warning: n2, n3 have not done step 1 .* Do not start the next step/);
    assert.match(secretLine('O,N+', 'O,N', 'O,N'), /^ok: all nodes have done step 1 .* the next step is safe/);
    assert.match(secretLine('N+,O', 'O,N+', 'N+,O'), /^warning: n2 has not done step 2 /);
    assert.match(secretLine('N', 'N', 'N+,O'), /^warning: n3 has not done step 3 /);
    assert.match(secretLine('O,N+', 'O,N+', ''), /^unknown: .* check FUNKNODE_SECRET on n3 /);
    assert.match(secretLine('O,N', 'O,N', 'O'), /^warning: .* A,B on n1, n2 and A on n3\./);
    assert.match(secretLine('O,N+', 'O,N+', 'O,X+'), /^warning: .* A,B on n1, n2 and A,C on n3\./);
  });

  it('does not call the next step safe if a failed spare has missed one', () => {
    const grade = (spare: string): string | undefined => {
      const tags = (value: string): Record<string, string> => ({ 'fn.role': 'voter', 'fn.secret': value });
      const done = { tags: tags('1111bb+,0000aa') };
      const n3 = { tags: tags(spare), serfState: 'failed', raftState: '' };
      const { findings } = check({}, { silent: 'n3', shardless: 'n3', members: { n1: done, n2: done, n3 } });
      return findings.find(({ name }) => name === 'secret')?.grade;
    };
    assert.deepEqual([grade('0000aa'), grade('1111bb+,0000aa')], ['unknown', 'ok']);
  });

  it('names a secret or a clock that has cut off a node, and not its ports', () => {
    const causes = (n1: string, n3: Partial<ClusterMember>): string =>
      check({}, { silent: 'n3', members: { n1: { tags: { 'fn.health': n1, 'fn.secret': '0000aa' } }, n3 } })
        .causes.map(({ text }) => text)
        .join('|');
    const secrets = /^n[13] cannot communicate with n[13], because their secrets differ\.[^|]*$/;
    assert.match(causes('stalled=n3 ping=n3:7946 otherSecret=n3', {}), secrets);
    const clock = { tags: { 'fn.health': 'untimely=n3 clock=-43200' } };
    assert.match(causes('stalled=n3', clock), /^The clock on n3 is 30d 0h behind .* certificates are rejected[^|]*$/);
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
