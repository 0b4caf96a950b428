/** Three nodes with an etcd of three members, and steady requests to the owners of shards, while one member of etcd is stopped or hangs. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { budget } from '../budget.ts';
import { freshClusterName, Scratch } from '../e2e/node-process.ts';
import { EtcdMembers } from './etcd-members.ts';
import { peerOrSkip } from './peer.ts';
import { RoutedLoad } from './routed-load.ts';

/** Longer than the lease of the leader, the patience of a node with a silent etcd, and that of a request. */
const OUTAGE_MS = 9_000;
const RETURN_MS = 2_000;
/** A request waits for an owner while a shard has none: far more than that of a lease that was lost would be. */
const SLOWEST_MS = 1_500;
const ROUNDS = budget({ full: 1, long: 10 });

describe('a standalone etcd of three members', () => {
  it('loses no lease of a node when one member is stopped or hangs, be it the one that leads etcd', async (t) => {
    if (peerOrSkip(t, 'etcd') === undefined || peerOrSkip(t, 'etcdctl') === undefined) return;
    await using scratch = new Scratch();
    await using etcd = await EtcdMembers.start(scratch.folder, 3);
    await using load = new RoutedLoad(['n1', 'n2', 'n3'], {
      clusterName: freshClusterName(),
      zeroconf: true,
      etcdEndpoints: etcd.urls,
      // An election of etcd takes from one second to nearly three.
      etcdLease: '5s',
      // Leases that are lost for want of processor time, with other tests beside this one, do not count.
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
      // Each member in turn: nodes ask different ones first.
      const leading = await etcd.leader();
      const { leader } = load;
      await during('a member stopped', () => etcd.stop((leading + 1) % 3), OUTAGE_MS);
      await during('it came back', () => etcd.restart((leading + 1) % 3), RETURN_MS);
      await during('another hung', () => etcd.signal((leading + 2) % 3, 'SIGSTOP'), OUTAGE_MS);
      await during('it woke', () => etcd.signal((leading + 2) % 3, 'SIGCONT'), RETURN_MS);
      await during('the leader of etcd hung', () => etcd.signal(leading, 'SIGSTOP'), OUTAGE_MS);
      assert.equal(load.leader, leader, 'the same node leads all along');
      // When etcd's old leader resumes, 3.4.23 sometimes revokes valid leases (https://github.com/etcd-io/etcd/issues/15247).
      // The nodes must then elect a leader again, but requests only wait.
      const resumedAt = performance.now();
      etcd.signal(leading, 'SIGCONT');
      await sleep(RETURN_MS);
      assert.deepEqual((await load.until(resumedAt)).failed, [], 'the old leader of etcd resumed');
    }
  });
});
