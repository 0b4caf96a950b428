import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ClusterId, LogIndex, NodeId } from '../../../src/model/ids.ts';
import type { NodeStats } from '../../../src/model/node/node-stats.ts';
import type { NodeView } from '../../../src/model/node/node-view.ts';
import { zeroStats } from '../../fake-node-stats.ts';
import { FakeNodeHandle, fakeMember, fakeShardMap, fakeView } from '../../fake-node-handle.ts';
import {
  countingStats,
  describeFamilies,
  sampleMetrics,
  sampleNode,
  scrape,
  series,
  waitForQuorum,
} from './sample-node.ts';

describe('metrics: scrape contents', () => {
  it('a scrape reports current values, and repeated scrapes do not change counters', async () => {
    const handle = sampleNode();
    const metrics = sampleMetrics(handle);
    await metrics.render('text');
    const stats = countingStats();
    handle.setStats({ swim: { ...stats.swim, probes: 1_000, dropped: {} } });
    for (let i = 0; i < 3; i++) {
      const scraped = series((await metrics.render('text')).body);
      assert.equal(scraped.get('funknode_swim_probes_total'), '1000');
      assert.equal(scraped.has('funknode_swim_dropped_total{reason="badMessage"}'), false);
    }
    metrics.close();
  });

  it("the leader exports each owner's load and the hottest shards", async () => {
    const scraped = await scrape(sampleNode());
    assert.equal(scraped.get('funknode_sharding_load_total'), '99');
    assert.equal(scraped.get('funknode_sharding_owner_load{owner="n1"}'), '12.5');
    assert.equal(scraped.get('funknode_sharding_hot_shard_load{shard="7"}'), '3');
  });

  it('exactly one state and one role have the value 1', async () => {
    const scraped = await scrape(sampleNode());
    const ones = [...scraped].filter(([name, value]) => /^funknode_node_(state|role)\{/.test(name) && value === '1');
    assert.deepEqual(
      ones.map(([name]) => name),
      ['funknode_node_state{state="Operational"}', 'funknode_node_role{role="Leader"}'],
    );
    assert.equal([...scraped.keys()].filter((name) => name.startsWith('funknode_node_state{')).length, 8);
  });

  it('a waiting node reports the reason and the duration', async () => {
    const handle = sampleNode();
    waitForQuorum(handle);
    const scraped = await scrape(handle);
    assert.equal(scraped.get('funknode_node_waiting{reason="quorum"}'), '1');
    assert.equal(scraped.get('funknode_node_waiting{reason="leader"}'), '0');
    assert.equal(scraped.get('funknode_node_waiting_seconds'), '4');
    assert.equal(scraped.get('funknode_node_leader_known'), '0');
  });

  it('a node without a log or disk omits those samples instead of reporting zeros', async () => {
    const handle = sampleNode();
    handle.setStats({ raft: undefined, storage: undefined });
    handle.change({ clusterCreatedMs: undefined, clusterId: undefined });
    const names = [...(await scrape(handle)).keys()];
    assert.deepEqual(
      names.filter((name) => /^funknode_(raft|storage)_|cluster_created/.test(name)),
      [],
    );
    assert.ok(names.includes('funknode_node_info{node="n1",cluster="demo",cluster_id="",kind="voter"}'));
  });

  it('the process metrics include CPU time and event loop lag, but not the lag percentiles that need a timer', async () => {
    const names = [...(await scrape(sampleNode())).keys()];
    assert.ok(names.some((name) => name.startsWith('process_cpu_seconds_total')));
    assert.deepEqual(
      names.filter((name) => name.startsWith('nodejs_eventloop_lag')),
      ['nodejs_eventloop_lag_seconds'],
    );
  });

  it('a NaN value affects only its own family', async () => {
    const handle = sampleNode();
    const stats = countingStats();
    handle.setStats({ loop: { ...stats.loop, delayP99Ms: Number.NaN, inputs: Number.NaN } });
    const scraped = await scrape(handle);
    assert.equal(scraped.has('funknode_loop_delay_p99_seconds'), false);
    assert.equal(scraped.has('funknode_loop_inputs_total'), false);
    assert.equal(scraped.get('funknode_loop_turns_total'), '1');
  });

  it('the disk histogram is cumulative, is in seconds, and ends with a +Inf bucket', async () => {
    const scraped = await scrape(sampleNode());
    const name = 'funknode_storage_sync_duration_seconds';
    assert.deepEqual(
      [...scraped].filter(([key]) => key.startsWith(name)),
      [
        [`${name}_bucket{le="0.001"}`, '2'],
        [`${name}_bucket{le="0.01"}`, '4'],
        [`${name}_bucket{le="+Inf"}`, '5'],
        [`${name}_sum`, '0.003'],
        [`${name}_count`, '5'],
      ],
    );
  });

  it('reasons and peers beyond the cardinality limit are merged into one label value', async () => {
    const handle = sampleNode();
    const stats = countingStats();
    const dropped = Object.fromEntries(Array.from({ length: 500 }, (_, at) => [`reason${at}`, 1]));
    const lag = Object.fromEntries(Array.from({ length: 500 }, (_, at) => [`n${at}`, 1]));
    handle.setStats({ swim: { ...stats.swim, dropped }, raft: { ...(stats.raft ?? assert.fail()), lag } });
    const scraped = [...(await scrape(handle))];
    const reasons = scraped.filter(([name]) => name.startsWith('funknode_swim_dropped_total'));
    assert.deepEqual([reasons.length, reasons.at(-1)], [49, ['funknode_swim_dropped_total{reason="other"}', '452']]);
    const peers = scraped.filter(([name]) => name.startsWith('funknode_raft_follower_lag_entries'));
    assert.deepEqual([peers.length, peers.at(-1)], [17, ['funknode_raft_follower_lag_entries{peer="other"}', '484']]);
  });

  it('externally supplied names are escaped in labels', async () => {
    const handle = sampleNode();
    handle.change({ clusterName: 'a"} 1\nb\\' });
    const metrics = sampleMetrics(handle);
    const { body } = await metrics.render('text');
    metrics.close();
    assert.ok(body.includes('cluster="a\\"} 1\\nb\\\\"'));
  });
});

describe('metrics: health', () => {
  /** Returns the non-zero samples whose names match, without the prefix `funknode_`. */
  async function samples(pattern: RegExp, view: Partial<NodeView>, stats: Partial<NodeStats> = {}): Promise<string[]> {
    const handle = new FakeNodeHandle({ ...fakeView({ id: 'n1', leader: 'n1' }), ...view });
    handle.setStats(stats);
    const scraped = [...(await scrape(handle))].filter(([name, value]) => pattern.test(name) && value !== '0');
    return scraped.map(([name, value]) => `${name.replace('funknode_', '')} ${value}`);
  }
  const withTags = (...tags: Record<string, string>[]): Partial<NodeView> => ({
    members: ['n1', 'n2', 'n3'].map((name, at) => fakeMember({ name, tags: tags[at] ?? {} })),
  });
  const problem = (name: string, severity: string, scope: string, subject: string): string =>
    `health_problem{problem="${name}",severity="${severity}",scope="${scope}",subject="${subject}"} 1`;
  const { sharding, loop, kv } = zeroStats();

  it('a node reports the problems that only it can know', async () => {
    const PROBLEM = /health_problem/;
    assert.deepEqual(await samples(PROBLEM, {}, { loop: { ...loop, delayP99Ms: 99 } }), []);
    assert.deepEqual(await samples(PROBLEM, {}, { loop: { ...loop, delayP99Ms: 100 } }), [
      problem('Late', 'warning', 'node', 'n1'),
    ]);
    const follower = { role: 'NonVoter', leader: 'n2' as NodeId, holdsLease: false } as const;
    const owning = { sharding: { ...sharding, shardsOwned: 1 } };
    assert.deepEqual(await samples(PROBLEM, follower, owning), [problem('ShardsUnserved', 'critical', 'node', 'n1')]);
    assert.deepEqual(await samples(PROBLEM, follower), []);
    assert.deepEqual(await samples(PROBLEM, { ...follower, holdsLease: true }, owning), []);
    const waiting = { reason: 'shards', nodes: [], since: 0, advice: '' } as const;
    assert.deepEqual(await samples(/"Waiting"/, { waiting }), [problem('Waiting', 'warning', 'node', 'n1')]);
  });

  it('other clusters are counted only if they have the same name, and a stopped cluster is reported', async () => {
    const CLUSTERS = /other_clusters|cluster_stopped|"SeveralClusters".*subject=""|ClusterStopped.*"node"/;
    const [ours, theirs] = ['A', 'B'].map((letter) => ({ 'fn.cid': letter.repeat(22) }));
    assert.deepEqual(await samples(CLUSTERS, withTags({ ...ours }, {}, { ...theirs, 'meta.serviceName': 'x' })), []);
    assert.deepEqual(await samples(CLUSTERS, withTags({ ...ours, 'fn.yields': '1' }, { ...theirs }, { ...theirs })), [
      'node_other_clusters 1',
      'node_cluster_stopped 1',
      problem('SeveralClusters', 'critical', 'node', ''),
      problem('ClusterStopped', 'critical', 'node', ''),
    ]);
  });

  it("only the leader reports the cluster's figures, and every node reports its own observations", async () => {
    const HEALTH = /health_(?!problem)/;
    const view = withTags({ 'fn.health': 'raft=n3:7947 discovered=n4@10.0.0.4:7946' });
    const full = { kv: { ...kv, bytes: 9_000_000, bytesMax: 10_000_000, rejectedBytes: 1_200_000 } };
    const common = [
      'health_store_used_ratio 0.9',
      'health_port_unreachable{peer="n3",protocol="TCP",port="7947",purpose="Raft"} 1',
      'health_discovered_unreachable{peer="n4",address="10.0.0.4:7946"} 1',
    ];
    const only = async (role: Partial<NodeView>): Promise<string[]> => {
      const all = await samples(HEALTH, { ...view, ...role }, full);
      assert.deepEqual(
        all.filter((line) => common.includes(line)),
        common,
      );
      return all.filter((line) => !common.includes(line) && !line.includes('spare_voters'));
    };
    assert.deepEqual(await only({}), ['health_view_rank 3', 'health_voters_replicating 3', 'health_store_full 1']);
    assert.deepEqual(await only({ role: 'Follower', leader: 'n2' as NodeId }), ['health_view_rank 2']);
    assert.deepEqual(await only({ role: 'NonMember', kind: 'non-member', leader: undefined }), []);
  });
});

describe('metrics: values derived from events', () => {
  it('time spent in each state, state transitions and resharding duration are recorded', async () => {
    const handle = new FakeNodeHandle(fakeView({ id: 'n1', state: 'Joining' }));
    const metrics = sampleMetrics(handle);
    handle.monotonicMs += 2_000;
    handle.enter('Resharding');
    handle.emit({ kind: 'shardMapProposed', version: 60 as LogIndex });
    handle.monotonicMs += 30;
    handle.emit({ kind: 'shardMapProposed', version: 61 as LogIndex });
    handle.monotonicMs += 50;
    handle.emit({ kind: 'shardMapChanged', map: fakeShardMap(['n1'], 10, 61) });
    handle.enter('Operational');
    handle.monotonicMs += 5_000;
    const scraped = series((await metrics.render('text')).body);
    assert.equal(scraped.get('funknode_node_state_seconds_total{state="Joining"}'), '2');
    assert.equal(scraped.get('funknode_node_state_seconds_total{state="Resharding"}'), '0.08');
    assert.equal(scraped.get('funknode_node_state_seconds_total{state="Operational"}'), '5');
    assert.equal(scraped.get('funknode_node_state_entries_total{state="Operational"}'), '1');
    assert.equal(scraped.get('funknode_node_state_age_seconds'), '5');
    assert.equal(scraped.get('funknode_node_uptime_seconds'), '7.08');
    assert.equal(scraped.get('funknode_sharding_reshard_duration_seconds_bucket{le="0.05"}'), '0');
    assert.equal(scraped.get('funknode_sharding_reshard_duration_seconds_bucket{le="0.1"}'), '1');
    assert.equal(scraped.get('funknode_sharding_reshard_duration_seconds_sum'), '0.08');
    metrics.close();
    assert.equal(handle.listenerCount, 0);
  });

  it('a failed member counts as flapping only if it returns within a minute', async () => {
    const handle = new FakeNodeHandle(fakeView({ id: 'n1' }));
    const metrics = sampleMetrics(handle);
    const member = fakeMember({ name: 'n2' });
    for (const awayMs of [59_000, 61_000]) {
      handle.emit({ kind: 'memberFailed', member });
      handle.monotonicMs += awayMs;
      handle.emit({ kind: 'memberJoined', member });
    }
    const scraped = series((await metrics.render('text')).body);
    assert.equal(scraped.get('funknode_serf_member_flaps_total'), '1');
    metrics.close();
  });

  it('a conflict between two clusters with the same name is counted', async () => {
    const handle = new FakeNodeHandle(fakeView({ id: 'n1' }));
    const metrics = sampleMetrics(handle);
    const ours = 'A'.repeat(22) as ClusterId;
    const theirs = 'B'.repeat(22) as ClusterId;
    handle.emit({ kind: 'clusterConflict', ours, theirs, node: 'n9' as NodeId });
    const scraped = series((await metrics.render('text')).body);
    assert.equal(scraped.get('funknode_node_events_total{kind="clusterConflict"}'), '1');
    metrics.close();
  });
});

describe('metrics: names and formats', () => {
  it('every funknode family is named funknode_<subsystem>_<name>, has a help sentence, and ends in _total if and only if it is a counter', async () => {
    const families = await describeFamilies();
    const subsystems =
      'build|node|health|swim|serf|raft|kv|sharding|liveness|storage|peers|loop|management|discovery|http|routing|entities|tasks|recipes|timing';
    const name = new RegExp(`^funknode_(${subsystems})_[a-z0-9_]+$`);
    const ours = families.filter((family) => !/^(process|nodejs)_/.test(family.name));
    assert.ok(ours.length > 90, `${ours.length} families`);
    for (const family of ours) {
      assert.match(family.name, name);
      assert.match(family.help, /^[A-Zm].{10,}\.$/, family.name);
      assert.ok(!/_ms$|_milliseconds|_kilobytes/.test(family.name), family.name);
    }
    for (const family of families) {
      assert.equal(family.name.endsWith('_total'), family.type === 'counter', `${family.name} is a ${family.type}`);
    }
  });

  it('OpenMetrics and plain text report the same values in their own syntax, in any request order', async () => {
    const metrics = sampleMetrics();
    for (let i = 0; i < 2; i++) {
      const open = await metrics.render('openmetrics');
      const text = await metrics.render('text');
      assert.match(open.contentType, /^application\/openmetrics-text; version=1\.0\.0/);
      assert.match(text.contentType, /^text\/plain; version=0\.0\.4/);
      assert.ok(open.body.endsWith('# EOF\n'));
      assert.ok(open.body.includes('# TYPE funknode_swim_probes counter\nfunknode_swim_probes_total 7\n'));
      assert.ok(text.body.includes('# TYPE funknode_swim_probes_total counter\nfunknode_swim_probes_total 7\n'));
      const ours = (body: string): [string, string][] =>
        [...series(body)].filter(([name]) => name.startsWith('funknode_'));
      assert.deepEqual(ours(open.body), ours(text.body));
    }
    metrics.close();
  });

  it('no two families claim the same name, in either format', async () => {
    // According to OpenMetrics 1.0, "Suffixes", a family reserves its own name and the name with these suffixes.
    const suffixes = new Map([
      ['counter', ['_total', '_created']],
      ['histogram', ['_bucket', '_count', '_sum', '_created']],
    ]);
    const metrics = sampleMetrics();
    for (const format of ['text', 'openmetrics'] as const) {
      const { body } = await metrics.render(format);
      const claimed = [...body.matchAll(/^# TYPE (\S+) (\S+)$/gm)].flatMap(([, name, type = '']) =>
        ['', ...(suffixes.get(type) ?? [])].map((suffix) => `${name}${suffix}`),
      );
      assert.deepEqual(
        claimed.filter((name, at) => claimed.indexOf(name) !== at),
        [],
        format,
      );
      assert.match(body, /^funknode_management_connections \d/m);
      assert.match(body, /^funknode_management_connections_total\{outcome="accepted"\} \d/m);
      // OpenMetrics requires quotes in help text to be escaped, and the text format has no such escape.
      assert.doesNotMatch(body, /^# HELP .*"/m);
    }
    metrics.close();
  });

  it("clusterfunk's five series keep their names and labels, and are served separately", async () => {
    const metrics = sampleMetrics();
    const scraped = series((await metrics.renderClusterfunk()).body);
    assert.deepEqual(
      [...scraped],
      [
        ['cf_cluster_cluster_size{node="n1"}', '3'],
        ['cf_cluster_shard_count{node="n1"}', '2'],
        ['cf_cluster_log_index{node="n1"}', '3'],
        ['cf_cluster_requests{node="n1",destination="n2",method="/demo.DemoService/Liff"}', '11'],
        ['cf_cluster_uptime', '90000000000'],
      ],
    );
    assert.equal((await metrics.render('text')).body.includes('cf_cluster'), false);
    metrics.close();
  });
});

it("adds up the services in clusterfunk's request counter, and starts every refusal reason at 0", async () => {
  const handle = sampleNode();
  const requests = ['a', 'b'].map((service) => ({ service, destination: 'n2', method: 'GET', count: 2 }));
  handle.setStats({ routing: { ...handle.stats().routing, requests } });
  const metrics = sampleMetrics(handle);
  assert.match((await metrics.renderClusterfunk()).body, /^cf_cluster_requests\{.*\} 4$/m);
  assert.match((await metrics.render('text')).body, /refusals_total\{service="a",reason="unreachable"\} 0$/m);
});
