/** Tests the sentence that summarizes a cluster's health. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { findConditions } from '../../../src/model/health/rules.ts';
import {
  buildMemberFacts,
  factsFromTags,
  markDispensable,
  type MemberFacts,
} from '../../../src/model/health/member-facts.ts';
import { TAG_EP_RAFT } from '../../../src/model/gossip/tags.ts';
import type { ClusterFacts } from '../../../src/model/health/cluster-facts.ts';
import { allFindings, diagnoseCluster, observedProblems } from '../../../src/model/health/verdict.ts';

function member(name: string, given: Partial<MemberFacts> = {}): MemberFacts {
  return { name, status: 'alive', isVoter: true, diskSpace: '', unfitReason: '', ...given };
}

function facts(given: Partial<ClusterFacts> = {}): ClusterFacts {
  return {
    node: 'n1',
    state: 'Operational',
    stateForMs: 60_000,
    leader: 'n1',
    members: ['n1', 'n2', 'n3', 'n4', 'n5'].map((name) => member(name)),
    shardCount: 10_000,
    unserved: 0,
    isMoving: false,
    waiting: undefined,
    certificate: undefined,
    ...given,
  };
}

const worst = (given: Partial<ClusterFacts>): string => {
  const [{ severity, text }] = diagnoseCluster(facts(given));
  return `${severity}: ${text}`;
};

describe('the cluster health verdict', () => {
  it('reports how many voters can fail when the cluster is healthy', () => {
    assert.equal(worst({}), 'healthy: Operational: every shard is served. The cluster can tolerate 2 voter failures.');
    assert.match(worst({ members: [member('n1')] }), /^healthy: .*The loss of the only voter would stop the cluster/);
    assert.equal(
      worst({ members: [member('n1', { isVoter: false })] }),
      'healthy: Operational: every shard is served.',
    );
  });

  it('reports a healthy cluster, and who has paused moves', () => {
    const [first, second] = diagnoseCluster(facts({ pauses: [{ holder: 'ann', reason: 'new switch' }] }));
    assert.equal(first.severity, 'healthy');
    assert.equal(second?.text, 'ann has paused voluntary shard moves and voter changes: new switch.');
  });

  it('hides a consequence only from people, and never another machine', () => {
    const failed = { status: 'failed', isVoter: false } as const;
    const members = [member('n1'), member('n2'), member('n3', { status: 'failed' }), member('n4', failed)];
    const problems = (found: readonly { problem?: string }[]): unknown[] => found.map(({ problem }) => problem);
    assert.deepEqual(problems(diagnoseCluster(facts({ members }))), ['NodeDown', 'MemberDown']);
    assert.deepEqual(problems(allFindings(facts({ members }))), ['NodeDown', 'MemberDown', 'NextLossStopsCluster']);
  });

  it('lists outages first, followed by risks', () => {
    const members = [member('n1'), member('n2', { status: 'failed' }), member('n3', { diskSpace: 'low' })];
    const waiting = {
      reason: 'quorum',
      nodes: ['n2', 'n4'],
      forMs: 3_000,
      advice: 'start one of them; only if both are lost, recover',
      remedy: 'start one of them',
    };
    const found = diagnoseCluster(facts({ members, waiting, leader: '' }));
    assert.deepEqual(
      found.map(({ severity }) => severity),
      ['fault', 'warning'],
    );
    assert.match(found[0].text, /^No quorum: n1 cannot reach n2, n4,/);
    assert.match(found[0].advice, /^If they are running, n1 is cut off .* Otherwise, start one of them\.$/);
    assert.equal(found[0].forMs, 3_000);
  });

  it('suggests --min-voters 1 only if a single voter is left', () => {
    const advice = (...members: MemberFacts[]): string | undefined =>
      allFindings(facts({ members })).find(({ problem }) => problem === 'NextLossStopsCluster')?.advice;
    assert.equal(
      advice(member('n1'), member('n2'), member('n3', { status: 'failed' })),
      'Repair any voter that is not working. If the cluster has fewer than three voters, add nodes.',
    );
    const last = member(
      'n1',
      factsFromTags((tag) => (tag === 'fn.health' ? 'lastVoter=n1' : undefined)),
    );
    assert.match(advice(last) ?? '', /To keep a single voter, give it --min-voters 1\.$/);
  });

  it('names the host on which to restart a voter', () => {
    const published = factsFromTags((tag) => (tag === TAG_EP_RAFT ? '10.0.0.3:7947' : undefined));
    const members = [member('n1'), member('n2'), member('9f2c', { status: 'failed', ...published })];
    assert.match(diagnoseCluster(facts({ members }))[0].text, /^9f2c \(10\.0\.0\.3\) is down/);
  });

  it('names the machine of a live node with a problem, unless there is only one machine', () => {
    const low = member('n3', { diskSpace: 'low', host: '10.0.0.3', hostName: 'kitchen' });
    const advice = (host: string): string =>
      diagnoseCluster(facts({ members: [member('n1', { host }), member('n2', { host }), low] }))[0].advice;
    assert.equal(advice('10.0.0.1'), 'Free up disk space. n3 runs on kitchen (10.0.0.3).');
    assert.equal(advice('10.0.0.3'), 'Free up disk space.');
  });

  it('names the machine in the problems that a node logs', () => {
    const stalled = member('n3', { isStalled: true, host: '10.0.0.3', hostName: 'kitchen' });
    const problems = observedProblems([member('n1', { host: '10.0.0.1' }), member('n2'), stalled]);
    assert.match(problems.join(), /not replicating .* n3 runs on kitchen \(10\.0\.0\.3\)\.$/);
  });

  it('does not advise removing a voter while there is no leader', () => {
    const down = member('n3', { status: 'failed' });
    const found = allFindings(facts({ members: [member('n1'), member('n2'), down], leader: '' }));
    assert.equal(found.find(({ problem }) => problem === 'NodeDown')?.advice, 'Start it, or repair the network.');
  });

  it('quotes a member’s name in the suggested command', () => {
    const advice = (name: string): string | undefined =>
      diagnoseCluster(facts({ members: [member('n1'), member(name, { status: 'failed', isVoter: false })] }))
        .map((finding) => finding.advice.split(': funkctl ')[1])
        .find((command) => command !== undefined);
    assert.equal(advice('a; reboot'), 'force-leave "a; reboot"');
    assert.equal(advice('--prune'), 'force-leave "--" "--prune"');
  });

  it('names a dead voter, and the command that removes it', () => {
    const members = [member('n1'), member('n2', { status: 'failed' }), member('n3')];
    const [first] = diagnoseCluster(facts({ members }));
    assert.equal(first.text, 'n2 is down or unreachable. The cluster cannot tolerate another voter failure.');
    assert.match(first.advice, /: funkctl node rm n2$/);
  });

  it('reports unowned shards, a missing leader, moves and a drain', () => {
    assert.match(worst({ unserved: 2_500 }), /^fault: 2,500 of 10,000 shards are not served/);
    assert.match(worst({ leader: '' }), /^fault: No leader/);
    assert.match(worst({ leader: '', state: 'Joining' }), /^notice: n1 is joining/);
    assert.match(worst({ isMoving: true }), /^notice: Shards are moving/);
    assert.match(worst({ state: 'Draining' }), /^notice: n1 is drained/);
  });

  it('reports full disks, event loop delays and certificates that have not been renewed', () => {
    assert.match(worst({ members: [member('n1', { diskSpace: 'full' })] }), /^fault: The disk on n1 is full/);
    assert.match(
      worst({ members: [member('n1', { unfitReason: 'loop' })] }),
      /^warning: An overloaded machine is slowing down n1/,
    );
    assert.match(worst({ certificate: { leftMs: 3 * 86_400_000, isOverdue: true } }), /^warning: .*expires in 3d/);
    assert.match(worst({ certificate: { leftMs: -1, isOverdue: true } }), /^fault: .*has expired/);
    assert.match(worst({ certificate: { leftMs: 9e9, isOverdue: false } }), /^healthy/);
  });

  it('does not report a full disk as a stalling one too', () => {
    const problemsWith = (diskSpace: 'low' | 'full'): unknown[] =>
      diagnoseCluster(facts({ members: [member('n1', { diskSpace, unfitReason: 'disk' })] })).map(
        ({ problem }) => problem,
      );
    assert.deepEqual(problemsWith('full'), ['DiskFull', 'NoQuorum']);
    assert.deepEqual(problemsWith('low'), ['DiskStalled', 'NoQuorum', 'DiskLow']);
  });

  it('does not list thousands of names', () => {
    const members = Array.from({ length: 3_000 }, (_, at) =>
      member(`n${at}`, { status: at < 900 ? 'failed' : 'alive', isVoter: at >= 2_995 }),
    );
    assert.match(worst({ members }), /^warning: n0, n1, n2, n3 and 896 more are not responding\.$/);
  });
});

describe('the diagnosis for people', () => {
  const WEB3 = '3'.repeat(16);
  const reporting = (name: string, report: string): MemberFacts =>
    member(
      name,
      factsFromTags((tag) => (tag === 'fn.health' ? report : undefined)),
    );
  const web3 = (given: Partial<MemberFacts>, name = WEB3): MemberFacts =>
    member(name, { host: '10.0.0.3', hostName: 'web3', raftAddress: '10.0.0.3:7947', mayVote: true, ...given });
  const say = (others: readonly MemberFacts[], given: Partial<ClusterFacts> = {}): string[] =>
    diagnoseCluster(facts({ members: [member('n2'), ...others], ...given })).map(
      ({ text, advice }) => `${text} ${advice}`,
    );
  const n1 = member('n1');

  it('blames a firewall only for a member that responds', () => {
    const observer = reporting('n1', `stalled=${WEB3} raft=${WEB3}:7947`);
    assert.match(
      say([observer, web3({ isStalled: true })]).join('|'),
      /^n1 cannot reach web3 on TCP port 7947 [^|]*cannot tolerate[^|]*firewalls[^|]*$/,
    );
    const members = [observer, web3({ status: 'failed' })];
    assert.match(say(members).join('|'), /^web3 \(10\.0\.0\.3\) is down[^|]*: funkctl node rm web3$/);
    assert.deepEqual(observedProblems(members), []);
    assert.deepEqual(
      allFindings(facts({ members: [member('n2'), ...members] })).map(({ problem }) => problem),
      ['NodeDown', 'NextLossStopsCluster'],
    );
  });

  it('advises a removal only for a voter that has failed or has been replaced', () => {
    assert.match(say([n1, web3({ status: 'left' })]).join('|'), /graceful stop\. [^:|]* Start it again\.$/);
    assert.match(say([n1, web3({ status: 'failed' })], { restarting: WEB3 }).join('|'), /planned restart[^:|]*$/);
    const successor = web3({ isVoter: false }, 'a'.repeat(16));
    const replaced = say([n1, web3({ status: 'failed' }), successor]).join('|');
    assert.match(
      replaced,
      new RegExp(`^a{16} on web3 .* in place of the voter ${WEB3}[^|]*: funkctl node rm ${WEB3}$`),
    );
  });

  it('has a condition for each machine that is off when there is no leader, and none for their ports', () => {
    const observer = reporting('n1', 'raft=n2:7947,n3:7947 ping=n2:7946,n3:7946');
    const members = [observer, member('n2', { status: 'failed' }), member('n3', { status: 'failed' })];
    const waiting = { reason: 'quorum', nodes: ['n2', 'n3'], forMs: 0, advice: '' };
    const off = facts({ members, waiting, leader: '' });
    assert.deepEqual(
      findConditions(off).map(({ problem, reason, nodes }) => `${problem} ${reason} ${nodes}`),
      ['NoLeader noMajority ', 'Waiting waiting n1', 'NodeDown failed n2,n3'],
    );
    assert.equal(diagnoseCluster(off).length, 1);
  });

  it("shows a node's whole advice if it has no remedy, as when its cable is unplugged", () => {
    const waiting = { reason: 'quorum', nodes: ['n2', WEB3], forMs: 0, advice: 'the interface eth0 is disconnected' };
    assert.deepEqual(say([n1, web3({})], { leader: '', waiting }), [
      'No quorum: n1 cannot reach n2, web3, and serves nothing. The interface eth0 is disconnected.',
    ]);
  });

  it('tells a frozen node from a machine that is off, and reports it even after it has been replaced', () => {
    const reasons = (report: string, isVoter: boolean): string[] => {
      const listed = ['n1', 'n2', 'n3', 'n4'].map((name) => ({
        name,
        status: name === 'n3' ? ('failed' as const) : ('alive' as const),
        isVoter: name !== (isVoter ? 'n4' : 'n3'),
        tag: (tag: string) => (name === 'n1' && tag === 'fn.health' ? report : undefined),
      }));
      const members = markDispensable(buildMemberFacts(listed, { node: 'n1', leader: 'n1', clusterId: '' }), [], 'n1');
      return diagnoseCluster(facts({ members })).map(({ problem, reason }) => `${problem} ${reason}`);
    };
    assert.deepEqual(reasons('ping=n3:7946', true), ['NodeDown frozen']);
    assert.deepEqual(reasons('ping=n3:7946', false), ['MemberDown frozen']);
    assert.deepEqual(reasons('ping=n3:7946 raft=n3:7947', true), ['NodeDown failed']);
    assert.deepEqual(reasons('ping=n3:7946 raft=n3:7947', false), ['undefined healthy']);
  });

  it('names the clock that differs from the others, and the remedy', () => {
    const sayWith = (tag: string): string => say([n1, web3({ report: reporting(WEB3, tag).report })]).join('|');
    assert.match(
      sayWith('clock=10'),
      /^The clock on web3 is 10m\S* ahead of the other nodes' clocks\. Synchronize [^|]*$/,
    );
    assert.match(sayWith('clock=-60'), /^The clock on web3 is 1h\S* behind /);
    assert.match(sayWith('clock=x'), /^Operational/);
  });

  it('keeps independent problems apart', () => {
    const found = say([n1, web3({ status: 'failed' }), member('n4', { diskSpace: 'full' }), member('n5')]);
    assert.deepEqual(
      found.map((text) => text.split(' ', 4).join(' ')),
      ['web3 (10.0.0.3) is down', 'The disk on n4'],
    );
  });

  it('says why an application serves no shards', () => {
    const found = say([n1, web3({ isApplicationAbsent: true })], { unserved: 9 }).join('|');
    assert.match(
      found,
      /^9 of 10,000 shards are not served[^|]* No application is attached to web3[^|]*Start the application[^|]*$/,
    );
  });

  it('mentions a removed node that is running, although the cluster is healthy', () => {
    const found = say([n1, member('n4'), web3({ status: 'left', isVoter: false, isRemoved: true })]);
    assert.match(found.join('|'), /^web3 .* was removed [^|]*: funkctl node add web3$/);
  });

  it('leaves the name of a queue alone if it equals an ID', () => {
    assert.match(
      say([reporting('n1', `deadLetters=shop/${WEB3}`), web3({})]).join(),
      new RegExp(`--all shop ${WEB3}$`),
    );
  });
});
