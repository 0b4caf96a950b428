/** `funkctl check`, `funkctl top`, the console and the metrics give the same cluster the same severity and the same wording. */
import { markDispensable, type MemberFacts } from '../../src/model/health/member-facts.ts';
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { runChecks } from '../../cmd/funkctl/checks.ts';
import type { Thresholds } from '../../src/model/health/cluster-facts.ts';
import { worstGrade } from '../../cmd/funkctl/check-report.ts';
import { TopState } from '../../cmd/funkctl/top-screen.ts';
import type { ClusterMember, NodeStatus, WatchChange } from '../../src/client.ts';
import type { NodeView } from '../../src/model/node/node-view.ts';
import type { Finding } from '../../src/model/health/finding.ts';
import { allFindings, diagnoseCluster } from '../../src/model/health/verdict.ts';
import { toClusterFacts } from '../../src/servers/console/view/cluster-state.ts';
import { memberMessages, shardMapMessage, statusMessage } from '../../src/servers/management/node-messages.ts';
import { ScrapeList } from '../../src/servers/metrics/scrape-list.ts';
import { type FakeMember, FakeNodeHandle, fakeShardMap, fakeView } from '../fake-node-handle.ts';
import { pictureOf } from '../servers/console/view/cluster-states.ts';
import { sampleMetrics } from '../servers/metrics/sample-node.ts';
import { NODE_PROBLEMS } from '../../src/model/health/rules.ts';
import { PROBLEMS } from '../../src/model/health/problems.ts';
import { JOB_LISTS, TASK_LISTS } from '../../src/model/health/health-report.ts';

const DAY_MS = 86_400_000;
const DEFAULTS: Thresholds = {
  unserved: { warning: 1, critical: 1 },
  clock: { warning: 500, critical: 5_000 },
  loopDelay: { warning: 100, critical: 1_000 },
  certificate: { warning: 20 * DAY_MS, critical: 7 * DAY_MS },
};
const GRADES = { fault: 'critical', warning: 'warning', notice: 'ok', healthy: 'ok' } as const;

type Case = readonly [string, Finding['severity'], Omit<FakeMember, 'name'>, owners?: string[]];

function statusOf(view: NodeView): NodeStatus {
  return { ...statusMessage(view, 0), certificateEndsInMs: 0, loopDelayMs: 0 } as unknown as NodeStatus;
}

function judge(n3: Omit<FakeMember, 'name'>, owners: readonly string[], more: readonly FakeMember[] = []) {
  const given = [{ name: 'n1' }, { name: 'n2' }, { name: 'n3', ...n3 }, ...more];
  const shardMap = fakeShardMap(owners);
  const viewAt = (id: string): NodeView => ({ ...fakeView({ id, leader: 'n1', members: given }), shardMap });
  const view = viewAt('n1');
  const members = memberMessages(view, 0).map((member, at) => ({
    ...member,
    tags: Object.fromEntries(view.members[at]?.tags ?? []),
  })) as unknown as ClusterMember[];
  const map = shardMapMessage(shardMap, { parts: 'owners' });
  const top = new TopState();
  top.applyChange({ kind: 'status', status: statusOf(view) }, 0);
  top.applyChange({ kind: 'members', members }, 0);
  top.applyChange({ kind: 'shardMap', shardMap: map } as WatchChange, 0);
  const readings = members
    .filter(({ serfState }) => serfState === 'alive')
    .map(({ name, tags }) => {
      const own = { room: tags['fn.storage'] ?? 'enough', ailment: tags['fn.ailment'] ?? '' };
      const status = { ...statusOf(viewAt(name)), ...own, loopDelayMs: own.ailment === 'loop' ? 300 : 0 };
      return [name, { status, aheadMs: 0, roundTripMs: 0 }] as const;
    });
  const reading = { members, nodes: new Map(readings), owners: map.owners } as Parameters<typeof runChecks>[0];
  const report = runChecks(reading, DEFAULTS);
  return {
    view,
    check: report.findings,
    checkProblems: report.problems,
    checkWithoutJobs: runChecks(reading, { ...DEFAULTS, ignoreJobs: true }).findings,
    all: allFindings(top.facts(0) ?? assert.fail()),
    top: diagnoseCluster(top.facts(0) ?? assert.fail()),
    page: diagnoseCluster(toClusterFacts(pictureOf(view))),
  };
}

describe('check, top and the console', () => {
  const cases: readonly Case[] = [
    ['a healthy cluster', 'healthy', {}],
    ['a drained node', 'notice', { tags: { 'fn.drained': 'yes' } }],
    ['a nearly full disk', 'warning', { tags: { 'fn.storage': 'low' } }],
    ['a full disk', 'warning', { tags: { 'fn.storage': 'full' } }],
    ['a stalled disk', 'warning', { tags: { 'fn.ailment': 'disk' } }],
    ['an overloaded machine', 'warning', { tags: { 'fn.ailment': 'loop' } }],
    ['a failing application', 'warning', { tags: { 'fn.app': 'down' } }],
    ['a voter that is cut off', 'warning', { tags: { 'fn.health': 'stalled=n2 raft=n2:7947' } }],
    ['blocked UDP', 'warning', { tags: { 'fn.health': 'ping=n1:7946 liveness=n1:7949' } }],
    ['an unreachable discovered node', 'warning', { tags: { 'fn.health': 'discovered=n9@10.0.0.9:7946' } }],
    ['a nearly full store', 'warning', { tags: { 'fn.health': 'store=low' } }],
    ['a full store', 'fault', { tags: { 'fn.health': 'store=full' } }],
    ['an etcd alarm', 'fault', { tags: { 'fn.health': 'store=alarm' } }],
    ['a node that is too small', 'warning', { tags: { 'fn.health': 'small=n2' } }],
    ['unreachable entities', 'fault', { tags: { 'fn.health': 'entities=n2:7951' } }],
    ['an owner without a task set', 'fault', { tags: { 'fn.health': 'noTasks=n2/relay' } }],
    ['an owner without an endpoint', 'fault', { tags: { 'fn.health': 'noEndpoint=n2/shop' } }],
    ['an application that has not started', 'warning', { tags: { 'fn.attachment': 'starting' } }],
    ['an owner without entities', 'fault', { tags: { 'fn.health': 'noEntities=n2' } }],
    ['voters in one zone', 'warning', { tags: { zone: 'a', 'fn.health': 'sameZone=n3' } }],
    ['unmet avoid rules', 'warning', { tags: { 'fn.health': 'noOwner=0-9:_tag.ZGlzayE9U1NE noStandby=10-19:n1' } }],
    ['unmet pins', 'warning', { tags: { 'fn.health': 'pinAbsent=0-9:n9 pinAvoided=10-10:n1' } }],
    ['malformed rules', 'healthy', { tags: { 'fn.health': 'noOwner=0-9:,x,-1:n1,0-9:a/b' } }],
    ['a malformed report', 'healthy', { tags: { 'fn.health': 'store=x raft=n2,:1,n2:x future=n2 = stalled' } }],
    ['the stale report of a failed voter', 'warning', { status: 'failed', tags: { 'fn.health': 'store=full' } }],
    ['an owner whose application is failing', 'fault', { tags: { 'fn.app': 'down' } }, ['n3']],
    ['a store that is full of history', 'fault', { tags: { 'fn.health': 'store=full history=1' } }],
    ['malformed jobs', 'healthy', { tags: { 'fn.health': 'deadLetters=%/x,y' } }],
    ...TASK_LISTS.map((field): Case => [field, 'warning', { tags: { 'fn.health': `${field}=n2/relay` } }]),
    ...JOB_LISTS.map((field): Case => [field, 'warning', { tags: { 'fn.health': `${field}=a%2Fb/c%20d` } }]),
    ...NODE_PROBLEMS.map(
      ([field, problem]): Case => [problem, PROBLEMS[problem].severity, { tags: { 'fn.health': `${field}=n2` } }],
    ),
    ['a failed voter', 'warning', { status: 'failed' }],
    ['shards of a failed owner', 'fault', { status: 'failed' }, ['n1', 'n2', 'n3']],
  ];
  for (const [name, severity, n3, owners = ['n1', 'n2']] of cases)
    it(`agree on ${name}`, async () => {
      const { view, all, check, checkProblems, top, page } = judge(n3, owners);
      const { body } = await sampleMetrics(new FakeNodeHandle(view)).render('text');
      const exported = [...body.matchAll(/\{problem="(\w+)",severity="(\w+)"/g)].map(
        ([, id, grade]) => `${id} ${grade}`,
      );
      const found = all.map((one) => `${one.problem} ${GRADES[one.severity]}`).filter((one) => !one.endsWith(' ok'));
      assert.deepEqual(new Set(exported), new Set(found));
      assert.deepEqual(top, page);
      assert.deepEqual(
        checkProblems,
        top.filter(({ problem }) => problem !== undefined),
      );
      assert.equal(top[0].severity, severity);
      assert.equal(worstGrade(check), GRADES[severity]);
      for (const finding of top.filter((one) => GRADES[one.severity] !== 'ok')) {
        const same = check.find(({ text }) => text.includes(finding.text.slice(0, -1)));
        assert.equal(same?.grade, GRADES[finding.severity], finding.text);
      }
    });
});

describe('check, top, the console and the targets for alerts', () => {
  const nonVoter = { 'fn.role': 'non-voter' };
  const cases: readonly [string, isNeeded: boolean, tags: Record<string, string>, owners?: string[]][] = [
    ['a non-voter whose shards have moved', false, nonVoter],
    ['a non-voter that still owns shards', true, nonVoter, ['n1', 'n4']],
    ['a voter that has been replaced', false, { 'fn.role': 'voter', 'fn.min': '3' }],
    ['a node that is part of the declared size', true, { 'fn.role': 'voter', 'fn.min': '4' }],
    ['a Serf agent', false, {}],
  ];
  for (const [name, isNeeded, tags, owners = ['n1', 'n2']] of cases)
    it(`${isNeeded ? 'warn' : 'do not warn'} about the death of ${name}`, async () => {
      const n4: FakeMember = { name: 'n4', status: 'failed', raft: '', tags: { ...tags, 'ep.http': '10.0.0.4:7950' } };
      const { view, check, top, page } = judge({}, owners, [n4]);
      assert.deepEqual(top, page);
      assert.equal(
        top.some(({ text }) => /^n4 .*is not responding/.test(text)),
        isNeeded,
      );
      assert.equal(top[0].severity === 'healthy', !isNeeded);
      assert.equal(worstGrade(check) === 'ok', !isNeeded);
      const down = top.find(({ problem }) => problem === 'MemberDown');
      assert.deepEqual(
        check.find((finding) => finding.name === 'nodes'),
        isNeeded
          ? {
              name: 'nodes',
              grade: 'warning',
              text: `${down?.text} ${down?.advice}`,
              value: 1,
              problem: 'MemberDown',
              subject: 'n4',
            }
          : { name: 'nodes', grade: 'ok', text: '3 nodes respond, and 1 failed member is no longer needed', value: 0 },
      );
      const targets = (await ScrapeList.open(new FakeNodeHandle(view), undefined)).targets();
      assert.deepEqual(
        targets.map(({ labels }) => [labels['node'], labels['node_needed']]),
        [['n4', isNeeded ? undefined : 'false']],
      );
    });

  it('do not warn about a replaced voter again when another voter is down', () => {
    const member = (name: string, status: 'alive' | 'failed', isVoter: boolean): MemberFacts =>
      ({ name, status, isVoter, mayVote: true, votersMin: 3 }) as MemberFacts;
    const members = [member('n1', 'alive', true), member('n2', 'alive', true), member('n3', 'failed', true)];
    const marked = markDispensable([...members, member('old', 'failed', false)], [], 'n1');
    assert.deepEqual(
      marked.filter(({ isDispensable }) => isDispensable).map(({ name }) => name),
      ['old'],
    );
  });
});

it('check can ignore queues and schedules', () => {
  assert.equal(worstGrade(judge({ tags: { 'fn.health': 'deadLetters=a/b' } }, ['n1']).checkWithoutJobs), 'ok');
});

it('an application without shards is not blamed for unserved ones', () => {
  const { top } = judge({ status: 'failed' }, ['n3'], [{ name: 'n4', raft: '', tags: { 'fn.app': 'down' } }]);
  assert.equal(top[0].problem, 'ShardsNotReassigned');
});
