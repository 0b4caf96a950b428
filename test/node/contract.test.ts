/**
 * Tests that an application that follows the hooks works on exactly its shards, with the right data. The same program
 * runs embedded and attached, in simulated time.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { NodeId } from '../../src/model/ids.ts';
import { selectorId } from '../../src/model/shards/node-selector.ts';
import { ShardMoves } from '../../src/model/shards/shard-moves.ts';
import { budget, TEST_SEED } from '../budget.ts';
import type { Host, HostOptions } from './contract/host.ts';
import { Scenario } from './contract/scenario.ts';
import { readyPage, Site } from './contract/site.ts';
import { World } from './contract/world.ts';

const SEEDS = budget({ quick: 2, full: 60, long: 1_000 });
/** Seeds that have failed. */
const PAST_SEEDS: readonly number[] = [5, 15, 1_320, 1_780];

it(`${SEEDS} random sequences of operations keep the contract`, async () => {
  for (const seed of [...PAST_SEEDS, ...Array.from({ length: SEEDS }, (_, i) => TEST_SEED + i)])
    await assert.doesNotReject(new Scenario(seed, seed % 2 === 1, seed % 4 < 2).run(), `seed ${seed}`);
});

type Five = readonly [Host, Host, Host, Host, Host];

/** Runs a scenario on three voters and two non-voters. Every second one has the tag `disk=ssd`. */
async function run(
  { isAttached = true, node, hookMs = () => 0, preparesForResize = true }: Partial<HostOptions>,
  scenario: (site: Site, hosts: Five) => Promise<void>,
): Promise<void> {
  const site = new Site(new World(1, 5));
  const hosts = Array.from({ length: 5 }, (_, index) => {
    return {
      index,
      isAttached,
      hookMs,
      preparesForResize,
      node: { shards: 30, tag: { disk: index % 2 ? 'hdd' : 'ssd' }, ...node },
    };
  });
  await site.run(hosts, () => scenario(site, site.hosts as unknown as Five));
}

for (const isAttached of [false, true])
  describe(isAttached ? 'an attached application' : 'an embedded application', () => {
    for (const kind of ['done', 'abort'] as const)
      it(`O-40: follows a resize with a drain and an avoid rule, which ends with --${kind}`, () =>
        run({ isAttached }, async (site, hosts) => {
          const { handle } = site.leader;
          const rule = { from: 0, to: 29, node: selectorId('disk!=ssd') as NodeId };
          await handle.configureShards({ avoid: [rule] });
          await handle.configureShards({ resize: { kind: 'begin', to: 60 } });
          await site.settle();
          assert.deepEqual(
            hosts.map(({ counters }) => counters.jobs.size),
            [30, 0, 30, 0, 30],
          );
          await hosts[4].handle.drain();
          await hosts[4].handle.undrain();
          await site.settle();
          await handle.configureShards({ avoid: [{ ...rule, from: 30, to: 59 }] });
          const { avoided } = await handle.configureShards({ resize: { kind } });
          await site.settle();
          const share = kind === 'done' ? 20 : 10;
          assert.deepEqual(
            hosts.map(({ counters }) => counters.jobs.size),
            [share, 0, share, 0, share],
          );
          assert.deepEqual(avoided, [{ ...rule, to: 3 * share - 1 }]);
        }));

    for (const kind of ['done', 'abort'] as const)
      it(`is told only of the current set by default, until a resize ends with --${kind}`, () =>
        run({ isAttached, preparesForResize: false }, async (site, hosts) => {
          const countJobs = (): number => hosts.reduce((sum, { counters }) => sum + counters.jobs.size, 0);
          await site.leader.handle.configureShards({ resize: { kind: 'begin', to: 60 } });
          await hosts[4].handle.drain();
          await hosts[4].handle.undrain();
          await site.settle();
          assert.equal(countJobs(), 30);
          await site.leader.handle.configureShards({ resize: { kind } });
          await site.settle();
          assert.equal(countJobs(), kind === 'done' ? 60 : 30);
        }));

    it('is not ready while it loads its first shards, but stays ready at the end of a resize', () =>
      run({ isAttached, hookMs: (hook) => (hook === 'acquire' ? 4_000 : 0) }, async (site, hosts) => {
        const { handle } = site.leader;
        await handle.configureShards({ resize: { kind: 'begin', to: 60 } });
        const host = await site.add({ ...hosts[4].options, index: 5 });
        await site.world.until(() => (host.handle.stats().sharding.shardsLoading > 0 ? undefined : 'no shards'));
        assert.match((await readyPage(host)).body, /"ready":false.*loading its shards/u);
        await site.settle();
        await handle.configureShards({ resize: { kind: 'done' } });
        await site.world.clock.sleep(2_000);
        assert.deepEqual([host.counters.jobs.size, (await readyPage(host)).status], [0, 200]);
      }));

    it('stays ready without shards while it loads those of the new set of a resize', () => {
      const hookMs = (hook: string): number => (hook === 'acquire' ? 4_000 : 0);
      return run({ isAttached, hookMs, node: { shards: 2 } }, async (site, hosts) => {
        await site.leader.handle.configureShards({ resize: { kind: 'begin', to: 60 } });
        await site.world.clock.sleep(2_500);
        for (const host of hosts) {
          assert.equal(host.handle.stats().sharding.shardsLoading, 12);
          assert.equal((await readyPage(host)).status, 200);
        }
      });
    });

    it('O-40: releases all shards only once at the end of a resize, although the owners finish one by one', () => {
      let calls = 0;
      let isSlow = false;
      const hookMs = (hook: string): number => (hook === 'release' && isSlow ? 4_000 + 1_000 * (calls++ % 5) : 0);
      return run({ isAttached, hookMs, preparesForResize: false }, async (site) => {
        const { handle } = site.leader;
        await handle.configureShards({ resize: { kind: 'begin', to: 60 } });
        await site.settle();
        isSlow = true;
        const nodeWeights = new Map([['n4' as NodeId, 3]]);
        await handle.configureShards({ resize: { kind: 'done' }, nodeWeights });
        await site.world.until(() => (site.map.shardCount === 60 ? undefined : 'the resize has not ended'));
        assert.equal(calls, 5);
      });
    });

    it('PL-6: hands over all state despite a move cap, and a neighbor that stops too', () =>
      run({ isAttached, node: { shards: 500, releaseTimeout: 3_000 }, hookMs: () => 100 }, async (site, hosts) => {
        await site.leader.handle.configureShards({ moveCap: 1 });
        await Promise.all([hosts[3].stop(), site.world.clock.sleep(60).then(() => hosts[4].stop())]);
        await site.settle();
      }));

    for (const balance of ['count', 'load'] as const)
      it(`PL-6: keeps to its plan by ${balance} for both sets of a resize while a slow owner stops`, () => {
        let calls = 0;
        const hookMs = (hook: string): number => (hook === 'release' ? 2_400 - ((calls++ * 700) % 2_100) : 0);
        return run({ isAttached, hookMs }, async (site, hosts) => {
          const nodeWeights = new Map([['n0' as NodeId, 3]]);
          await site.leader.handle.configureShards({ balance, replicas: 2, nodeWeights });
          await site.leader.handle.configureShards({ resize: { kind: 'begin', to: 60 } });
          await site.settle();
          const released = new Set<number>();
          for (const { handle } of hosts)
            handle.subscribe((event) => {
              if (event.kind === 'shardsReleasing') for (const slot of event.shards) released.add(slot);
            });
          for (const host of hosts.slice(3)) {
            const before = site.map.epochs;
            released.clear();
            await host.stop();
            await site.settle();
            const unmoved = [...released].filter((slot) => site.map.epochs[slot] === before[slot]);
            assert.deepEqual(unmoved, [], 'shards were released, but did not move');
          }
        });
      });

    it('O-41: needs at most two proposals for each slow owner that hands over state', () => {
      let calls = 0;
      const hookMs = (hook: string): number => (hook === 'release' ? 300 + ((calls++ * 7) % 200) : 0);
      return run({ isAttached, hookMs }, async (site, hosts) => {
        for (const host of hosts.slice(3)) {
          const before = site.proposals.size;
          await host.stop();
          await site.add(host.options);
          await site.settle();
          assert.ok(site.proposals.size - before <= 10, `${site.proposals.size - before} proposals`);
        }
      });
    });

    it('resumes its work under the same tokens after a short loss of the quorum', () =>
      run({ isAttached }, async (site, hosts) => {
        const before = new Map(hosts[4].counters.jobs);
        site.hasFailure = true;
        for (const { clock } of hosts.slice(1, 3)) clock.pause();
        await site.world.clock.sleep(1_500);
        assert.equal(hosts[4].counters.jobs.size, 0);
        for (const { clock } of hosts.slice(1, 3)) clock.resume();
        await site.settle();
        for (const [name, { epoch }] of before) assert.equal(hosts[4].counters.jobs.get(name)?.epoch, epoch);
      }));

    it('O-20: keeps its state if a node pauses during a move for much less than a long lease', () =>
      run({ isAttached, node: { raftProfile: 'steady' } }, async (site, hosts) => {
        hosts[4].clock.pause();
        site.world.clock.after(800, () => hosts[4].clock.resume());
        await site.add({ ...hosts[4].options, index: 5 });
        await site.settle();
      }));

    it('O-12: serves again after a late acknowledgement, if no other node can take its shards', () =>
      run({ isAttached }, async (site, hosts) => {
        const { handle } = site.leader;
        await handle.configureShards({ resize: { kind: 'begin', to: 60 } });
        for (const host of hosts.slice(0, 4)) await host.handle.drain();
        await site.settle();
        site.hasFailure = true;
        hosts[4].clock.pause();
        site.world.clock.after(700, () => hosts[4].clock.resume());
        await handle.configureShards({ resize: { kind: 'done' } });
        await site.settle();
        assert.equal(hosts[4].counters.jobs.size, 60);
      }));

    it('is reported while it fails to load its shards, and passes their state on', () =>
      run({ isAttached }, async (site, hosts) => {
        const failing = await site.add({ ...hosts[4].options, index: 5 }, true);
        await site.settle();
        assert.equal(failing.handle.stats().sharding.shardsFailing, 5);
        await site.checkReports();
        await failing.stop();
        await site.settle();
      }));

    it('lengthens the lease if it and another keep pausing, and keeps it long while they do', () =>
      run({ isAttached, node: { flapHold: 5_000 } }, async (site, hosts) => {
        const { clock } = site.world;
        await site.leader.handle.ask('setTiming', { change: { isAdaptive: true } });
        await clock.sleep(2_000);
        let proposals = 0;
        site.hasFailure = true;
        for (let pause = 0; pause < budget({ quick: 6, full: 16 }); pause++) {
          if (pause === 4) proposals = site.proposals.size;
          const { applicationClock } = pause % 2 === 0 ? hosts[4] : hosts[3];
          applicationClock.pause();
          await clock.sleep(3_500);
          applicationClock.resume();
          await clock.sleep(budget({ quick: 4_000, full: 11_500 }));
        }
        await site.settle();
        assert.deepEqual([site.proposals.size, hosts[4].counters.jobs.size], [proposals, 6]);
      }));
  });

describe('a node whose attached application', () => {
  it('has died reports its shards as not served, if nobody can take them', () =>
    run({}, async (site, hosts) => {
      for (const host of hosts) host.killApplication();
      await site.checkReports();
    }));

  it('restarts keeps its shards for --restart-grace, and then releases the restart permit', () =>
    run({ node: { restartGrace: 30_000 } }, async (site, hosts) => {
      const { handle } = site.leader;
      for (const host of [hosts[4], site.leader]) {
        const before = site.map.ownerOf;
        await handle.takeRestartPermit({ holder: 'deploy', node: host.id, leaseMs: 300_000 });
        // There is no next owner to hand the counters to.
        site.hasFailure = true;
        await host.stopApplication();
        await site.world.clock.sleep(3_000);
        assert.deepEqual([site.map.ownerOf, handle.view().restartPermit?.node], [before, host.id]);
        await host.startApplication();
        await site.settle();
        assert.deepEqual([site.map.ownerOf, handle.view().restartPermit], [before, undefined]);
      }
    }));

  it('restarts is not said to have failed, or to have lost its lease', () =>
    run({}, async (site, { 4: host }) => {
      const { handle } = site.leader;
      const moves = new ShardMoves(() => handle.view(), handle.view());
      handle.subscribe((event) => moves.onEvent(event, handle.now()));
      await host.stopApplication();
      await host.startApplication();
      await site.settle();
      assert.deepEqual(
        moves.take(Number.POSITIVE_INFINITY).map(({ cause }) => cause),
        ['detached', 'attached'],
      );
      assert.equal(host.handle.stats().sharding.leaseLosses, 0);
    }));
});
