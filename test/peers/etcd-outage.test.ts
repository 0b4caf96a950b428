/**
 * Sends a steady load to the shard owners of three nodes that use a three-member etcd cluster, while one etcd member is
 * stopped or hung.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { budget } from '../budget.ts';
import { freshClusterName, Scratch } from '../e2e/support/node-process.ts';
import { EtcdMembers } from './etcd-members.ts';
import { peerOrSkip } from './peer.ts';
import { RoutedLoad } from './routed-load.ts';

/** The outage is longer than the leader lease, a node's timeout for an unresponsive etcd, and the request timeout. */
const OUTAGE_MS = 9_000;
const RETURN_MS = 2_000;
/** The latency limit. A request waits while its shard has no owner, so a lost lease would cause a far longer delay. */
const SLOWEST_MS = 1_500;
const ROUNDS = budget({ full: 1, long: 10 });

describe('a three-member standalone etcd', () => {
  it('costs no node its lease when one member stops or hangs, even if that member is the etcd leader', async (t) => {
    if (peerOrSkip(t, 'etcd') === undefined || peerOrSkip(t, 'etcdctl') === undefined) return;
    await using scratch = new Scratch();
    await using etcd = await EtcdMembers.start(scratch.directory, 3);
    await using load = new RoutedLoad(['n1', 'n2', 'n3'], {
      clusterName: freshClusterName(),
      zeroconf: true,
      etcdEndpoints: etcd.urls,
      // An etcd election takes between one and almost three seconds.
      etcdLease: '5s',
      // Use a longer lease, so that none is lost because other tests compete for CPU time.
      lease: '3s',
    });
    await load.begin();
    const during = async (what: string, harm: () => Promise<void> | void, ms: number): Promise<void> => {
      const since = performance.now();
      await harm();
      await sleep(ms);
      const { requests, slowestMs, ...harmed } = await load.until(since);
      t.diagnostic(`${what}: ${requests} requests, the slowest took ${slowestMs} ms`);
      assert.deepEqual(harmed, { failed: [], lostLeases: [], leaderless: [] }, what);
      assert.ok(slowestMs < SLOWEST_MS, `${what}: a request took ${slowestMs} ms`);
    };
    for (let round = 0; round < ROUNDS; round++) {
      // Disrupt each member in turn, because different nodes try different members first.
      const leading = await etcd.leader();
      const { leader } = load;
      await during('a member stopped', () => etcd.stop((leading + 1) % 3), OUTAGE_MS);
      await during('it came back', () => etcd.restart((leading + 1) % 3), RETURN_MS);
      await during('another hung', () => etcd.signal((leading + 2) % 3, 'SIGSTOP'), OUTAGE_MS);
      await during('it woke', () => etcd.signal((leading + 2) % 3, 'SIGCONT'), RETURN_MS);
      await during('the leader of etcd hung', () => etcd.signal(leading, 'SIGSTOP'), OUTAGE_MS);
      assert.equal(load.leader, leader, 'the same node leads all along');
      // When the old etcd leader resumes, etcd 3.4.23 sometimes revokes valid leases
      // (https://github.com/etcd-io/etcd/issues/15247). The nodes must then elect a leader again, but requests are only
      // delayed.
      const resumedAt = performance.now();
      etcd.signal(leading, 'SIGCONT');
      await sleep(RETURN_MS);
      assert.deepEqual((await load.until(resumedAt)).failed, [], 'the old leader of etcd resumed');
    }
  });
});
