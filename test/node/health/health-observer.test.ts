/** Tests what a node reports about its peers, with a simulated clock and simulated ports. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { PortState } from '../../../src/io/transport/tcp-probe.ts';
import { formatHealthReport, type PeerContact } from '../../../src/model/health/health-report.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import type { RoutingStats } from '../../../src/model/node/node-stats.ts';
import type { NodeView } from '../../../src/model/node/node-view.ts';
import { DEFAULT_SHARD_SETTINGS } from '../../../src/model/shards/shard-settings.ts';
import { HealthObserver, tcpPortsOf, watchedPeers } from '../../../src/node/health/health-observer.ts';
import { PortChecks } from '../../../src/node/health/port-checks.ts';
import { type FakeMember, fakeShardMap, fakeView } from '../../fake-node-handle.ts';
import { zeroStats } from '../../fake-node-stats.ts';
import type { StoredSets } from '../../../src/node/health/task-monitor.ts';

const WORKING: PeerContact = {
  respondsToRaft: true,
  renewsLease: true,
  missesGossipPings: false,
  missesLivenessPings: false,
};
const SILENT: PeerContact = { ...WORKING, respondsToRaft: false, renewsLease: false };

/** The leader n1, which commits ten entries a second. The fields describe n3. */
class Leader {
  view: NodeView;
  contact: PeerContact = WORKING;
  raftPort: PortState = 'open';
  lag = 0;
  probes = 0;
  routing: Partial<RoutingStats> = {};
  taskSets: StoredSets = { paused: [], undeclared: [] };
  #now = 1_000_000;
  readonly #ports = new PortChecks(async ({ port }) => {
    this.probes += 1;
    return port === 3 ? this.raftPort : 'open';
  });
  readonly #observer = new HealthObserver(this.#ports);

  constructor(n3: Partial<FakeMember> = {}) {
    const tags = { 'ep.raft': '127.0.0.1:3', 'ep.liveness': '127.0.0.1:4', ...n3.tags };
    this.view = fakeView({
      id: 'n1',
      leader: 'n1',
      members: [{ name: 'n1' }, { name: 'n2' }, { name: 'n3', ...n3, tags }],
    });
  }

  async after(seconds: number, isRequested = false): Promise<string> {
    let text = '';
    for (let second = 0; second < seconds; second++) {
      this.#now += 1_000;
      const zero = zeroStats();
      const now = this.#now;
      const raft = zero.raft && {
        ...zero.raft,
        commitIndex: now / 100,
        lastIndex: now / 100,
        lag: { n2: 0, n3: this.lag },
      };
      const routing = { ...zero.routing, ...this.routing };
      const stats = { ...zero, raft, routing, kv: { ...zero.kv, bytes: 20e6, chargedBytes: 20e6, bytesMax: 64e6 } };
      const contactWith = (node: string): PeerContact => (node === 'n3' ? this.contact : WORKING);
      text =
        formatHealthReport(
          this.#observer.observe({ view: this.view, stats, now, contactWith, isRequested, taskSets: this.taskSets }),
        ) ?? '';
      await this.#ports.settled();
    }
    return text;
  }
}

describe('the health report', () => {
  it('is empty in a healthy cluster, which costs less than one connection in two seconds', async () => {
    const leader = new Leader();
    assert.equal(await leader.after(300), '');
    assert.ok(leader.probes > 0 && leader.probes < 150, String(leader.probes));
  });

  it('names a voter that stays cut off and its port, until it is reachable again', async () => {
    const leader = new Leader();
    Object.assign(leader, { contact: SILENT, raftPort: 'silent' });
    assert.equal(await leader.after(2), '');
    assert.equal(await leader.after(6), 'stalled=n3', 'gossip may still find that the machine is dead');
    assert.equal(await leader.after(10), 'stalled=n3 raft=n3:3');
    Object.assign(leader, { contact: WORKING, raftPort: 'open' });
    assert.equal(await leader.after(6), '');
  });

  it('names a voter that responds but is seconds behind, and not one that is merely busy', async () => {
    assert.equal(await Object.assign(new Leader(), { lag: 30 }).after(20), '');
    assert.equal(await Object.assign(new Leader(), { lag: 80 }).after(20), 'stalled=n3');
  });

  it('tests the ports early on request', async () => {
    const leader = new Leader();
    await leader.after(8);
    leader.raftPort = 'refused';
    assert.equal(await leader.after(2), '');
    assert.equal(await leader.after(2, true), 'raft=n3:3');
  });

  it('names both UDP ports', async () => {
    const contact = { ...WORKING, missesGossipPings: true, missesLivenessPings: true };
    assert.match(await Object.assign(new Leader(), { contact }).after(5), /^ping=n3:\d+ liveness=n3:4$/);
  });

  it('distinguishes a process that has exited from one that only gossip cannot reach', async () => {
    const exited = Object.assign(new Leader({ status: 'failed' }), { contact: SILENT, raftPort: 'refused' });
    for (let second = 0; second < 20; second++) assert.equal(await exited.after(1), '');
    assert.match(await new Leader({ status: 'failed' }).after(5), /^responsive=n3 ping=n3:/);
  });

  it('does not blame the network for a failed voter whose address a new node has taken', async () => {
    const leader = Object.assign(new Leader({ status: 'failed' }), { contact: SILENT });
    assert.equal(await leader.after(15), 'ping=n3:7946');
    const { members } = leader.view;
    const successors = members
      .slice(2)
      .map((n3) => ({ ...n3, name: 'n4', memberId: undefined, status: 'alive', raft: '' }) as const);
    leader.view = { ...leader.view, members: [...members, ...successors] };
    assert.equal(await leader.after(1), '');
  });

  it('names a spare only if the data does not fit in its memory', async () => {
    assert.equal(await new Leader({ raft: '', tags: { 'fn.capacity': '16777216' } }).after(1), 'small=n3');
    assert.equal(await new Leader({ raft: '', tags: { 'fn.capacity': '33554432' } }).after(1), '');
  });

  it('names the voters in a zone whose loss would break the quorum, only if there are enough zones', async () => {
    const report = (voters: string, spares: string, role = 'voter'): Promise<string> => {
      const members = [...voters, ...spares].map(
        (zone, at): FakeMember => ({
          name: `n${at + 1}`,
          raft: at < voters.length ? 'Voter' : '',
          tags: { 'fn.role': at < voters.length ? 'voter' : role, ...(zone !== '-' && { zone }) },
        }),
      );
      return Object.assign(new Leader(), { view: fakeView({ id: 'n1', leader: 'n1', members }) }).after(1);
    };
    assert.equal(await report('aaabb', 'c'), 'sameZone=n1,n2,n3');
    assert.equal(await report('abbbc', ''), 'sameZone=n2,n3,n4');
    assert.equal(await report('abcc', ''), 'sameZone=n3,n4');
    assert.equal(await report('aabbc', 'a'), '');
    assert.equal(await report('aaabb', 'b-'), '');
    assert.equal(await report('aaabb', 'c', 'non-voter'), '');
    assert.equal(await report('---', ''), '');
  });

  it('treats hosts as zones if there are no zones', async () => {
    const report = (hosts: string): Promise<string> => {
      const listed = [...hosts].map(
        (_, at): FakeMember => ({ name: `n${at + 1}`, raft: at < 3 ? 'Voter' : '', tags: { 'fn.role': 'voter' } }),
      );
      const view = fakeView({ id: 'n1', leader: 'n1', members: listed });
      const members = view.members.map((one, at) => ({ ...one, address: { host: `127.0.0.${hosts[at]}`, port: at } }));
      return Object.assign(new Leader(), { view: { ...view, members } }).after(1);
    };
    assert.equal(await report('1123'), 'sameZone=n1,n2');
    assert.equal(await report('1231'), '');
    assert.equal(await report('1111'), '');
  });

  it('names this node if it keeps its shards although its entities have no database', async () => {
    const leader = new Leader();
    leader.view = fakeView({ id: 'n1', leader: 'n1', members: [{ name: 'n1', tags: { 'fn.entities': 'down' } }] });
    assert.equal(await leader.after(5), '');
    assert.equal(await leader.after(6), 'noEntities=n1');
  });

  it('names this node if it owns shards without a lease', async () => {
    const leader = new Leader();
    leader.view = { ...leader.view, holdsLease: false };
    assert.equal(await leader.after(5), 'noLease=n1');
  });
});

describe('the watched ports', () => {
  it('are on six successors and the voters, even among hundreds of nodes', () => {
    const members = Array.from(
      { length: 200 },
      (_, at): FakeMember => ({ name: `n${100 + at}`, raft: at % 99 === 0 ? 'Voter' : 'Nonvoter' }),
    );
    const names = watchedPeers(fakeView({ id: 'n298', leader: 'n298', members })).map(({ name }) => name);
    assert.deepEqual(names, ['n299', 'n100', 'n101', 'n102', 'n103', 'n104', 'n199']);
  });

  it('exclude client ports that are published on another host', () => {
    const [, , n3] = new Leader({ tags: { 'ep.client': 'balancer.example:2379' } }).view.members;
    assert.ok(tcpPortsOf(n3 ?? assert.fail(), []).every(({ service }) => service !== 'etcd'));
  });
});

describe('a missing endpoint', () => {
  const PUBLISHED = { 'ep.shop': '127.0.0.1:8080' };

  /** n1 routes `shop`, which n2 publishes. */
  function routingShop(n3: Partial<FakeMember> = {}, owners = ['n1', 'n2', 'n3']): Leader {
    const leader = new Leader();
    const members = [{ name: 'n1' }, { name: 'n2', tags: PUBLISHED }, { name: 'n3', ...n3 }];
    leader.view = { ...fakeView({ id: 'n1', leader: 'n1', members }), shardMap: fakeShardMap(owners, 12) };
    leader.routing = { services: ['shop'] };
    return leader;
  }

  it('is reported after the time that a start may take, until the router is closed', async () => {
    const leader = routingShop();
    assert.equal(await leader.after(5), '');
    assert.equal(await leader.after(1), 'noEndpoint=n3/shop');
    leader.routing = {};
    assert.equal(await leader.after(1), '');
  });

  it('is not reported for a node that publishes it, owns no shards or is leaving', async () => {
    for (const leader of [
      routingShop({ tags: PUBLISHED }),
      routingShop({}, ['n1', 'n2']),
      routingShop({ status: 'leaving' }),
    ])
      assert.doesNotMatch(await leader.after(60), /noEndpoint/);
  });

  it('is reported in a cluster with placement rules only while requests fail for it', async () => {
    const leader = routingShop();
    const pins = [{ from: 0, to: 3, node: 'n3' as NodeId }];
    leader.view = { ...leader.view, shardSettings: { ...DEFAULT_SHARD_SETTINGS, pins } };
    assert.equal(await leader.after(60), '');
    const trouble = { service: 'shop', destination: 'n3', waits: 1, waitedMs: 5_000, retries: 0, errors: 1 };
    leader.routing = { services: ['shop'], troubles: [{ ...trouble, lastError: 'no-endpoint' }] };
    assert.equal(await leader.after(6), 'noEndpoint=n3/shop');
    assert.equal(await leader.after(300), '');
  });

  it('is repeated by the node that it concerns, but not by others', async () => {
    const leader = routingShop({ tags: { 'fn.health': 'noEndpoint=n1/shop,n2/bank' } });
    leader.routing = {};
    assert.equal(await leader.after(1), 'noEndpoint=n1/shop');
  });
});

describe('a missing task set', () => {
  /** n1 and n2 run `sets`. */
  function running(sets: string, n3: Partial<FakeMember> = {}, owners = ['n1', 'n2', 'n3']): Leader {
    const leader = new Leader();
    const tags = { 'fn.tasks': sets };
    const members = [
      { name: 'n1', tags },
      { name: 'n2', tags },
      { name: 'n3', ...n3 },
    ];
    leader.view = { ...fakeView({ id: 'n1', leader: 'n1', members }), shardMap: fakeShardMap(owners, 12) };
    return leader;
  }

  it('is reported after the time that a start may take', async () => {
    const leader = running('relay:32,tenants', { tags: { 'fn.tasks': 'relay:16' } });
    assert.equal(await leader.after(5), '');
    assert.equal(await leader.after(1), 'noTasks=n3/relay,n3/tenants');
  });

  it('is not reported for a node that runs it, owns no shards or is leaving', async () => {
    for (const leader of [
      running('tenants', { tags: { 'fn.tasks': 'other,tenants' } }),
      running('tenants', {}, ['n1', 'n2']),
      running('tenants', { status: 'leaving' }),
    ])
      assert.doesNotMatch(await leader.after(60), /noTasks/);
  });

  it('is not reported if placement rules keep all its numbered tasks on other nodes', async () => {
    const leader = running('few:1,many:12,named');
    const pins = [{ from: 0, to: 0, node: 'n1' as NodeId }];
    leader.view = { ...leader.view, shardSettings: { ...DEFAULT_SHARD_SETTINGS, pins } };
    assert.equal(await leader.after(6), 'noTasks=n3/many,n3/named');
  });

  it('is repeated by the node that it concerns, unless that runs the set by now', async () => {
    const leader = running('relay:32', { tags: { 'fn.health': 'noTasks=n1/relay,n1/tenants,n2/bank' } }, ['n1']);
    assert.equal(await leader.after(1), 'noTasks=n1/tenants');
  });
});

describe('task sets', () => {
  function declare(leader: Leader, ...sets: readonly string[]): Leader {
    const members = sets.map((text, at) => ({ name: `n${at + 1}`, tags: { 'fn.tasks': text } }));
    leader.view = fakeView({ id: 'n1', leader: 'n1', members });
    return leader;
  }

  it('are reported if a list has differed for a minute, unless the set is paused', async () => {
    const leader = declare(new Leader(), 'feeds:::30.a', 'feeds:::0.0', 'feeds:::30.a');
    assert.equal(await leader.after(60), '');
    assert.equal(await leader.after(1), 'oddTaskLists=n2/feeds');
    leader.taskSets = { paused: ['feeds'], undeclared: [] };
    assert.equal(await leader.after(1), '');
  });

  it('are not reported while all lists keep changing, but are if some stay behind', async () => {
    const [leader, behind] = [new Leader(), new Leader()];
    for (let size = 1; size < 9; size++) {
      const [one, other] = [`feeds:::${size}.a`, `feeds:::${size + 1}.a`];
      assert.equal(await declare(leader, one, other, one).after(20), '');
      await declare(behind, 'feeds:::0.0', other, 'feeds:::0.0').after(20);
    }
    assert.equal(await behind.after(1), 'oddTaskLists=n1/feeds,n3/feeds');
  });

  it('are reported by a process that they avoid', async () => {
    assert.equal(await declare(new Leader(), 'relay:4:x', 'relay:4:x', 'relay:4').after(1), 'avoidedTasks=n1/relay');
  });

  it('are reported if they are stored, and no process has declared them for a while', async () => {
    const leader = declare(new Leader(), '', '', '');
    leader.taskSets = { paused: [], undeclared: ['checks'] };
    assert.equal(await leader.after(30), '');
    assert.equal(await leader.after(1), 'undeclaredTasks=n1/checks');
    assert.equal(await declare(leader, '', 'checks::s', '').after(1), '');
  });
});
