/** Changes of the timing in clusters of complete nodes, by operators and automatically (ownership.md 12). */
import assert from 'node:assert/strict';
import type { ClusterOutcome } from '../../../src/core/cluster/messages.ts';
import { RAFT_PROFILES } from '../../../src/core/raft/config.ts';
import { shardingConfig } from '../../../src/core/sharding/config.ts';
import type { NodeEvent } from '../../../src/model/node/node-event.ts';
import type { TimingChange, TimingView } from '../../../src/model/cluster/timing.ts';
import { DEFAULT_TIMING } from '../../../src/model/cluster/timing-steps.ts';
import { missing } from '../checkers/health.ts';
import { followerOf, form, leaderOf, type Scenario, split, whole } from './scenarios.ts';
import type { Machine, Simulation } from '../world/simulation.ts';
import { mustBecome } from '../runs/swarm.ts';

const SLOW = { leaseMs: 6_000, heartbeatMs: 150, electionMs: 1_500 };
const FAST = { leaseMs: 900, heartbeatMs: 50, electionMs: 250 };

/** Forms an adaptive cluster with the default timing. Simulated nodes otherwise start with `fast`. */
export function formAdaptive(simulation: Simulation): void {
  const { leaseMs, ...elections } = DEFAULT_TIMING;
  for (const machine of simulation.machines) {
    machine.ownLeaseMs = leaseMs;
    machine.settings = { ...machine.settings, raft: { ...RAFT_PROFILES.fast, ...elections } };
  }
  form(simulation);
}

/** Forms a cluster with the production release timeout, which also limits a drain. Returns its non-voter. */
function formWithLongReleases(simulation: Simulation): Machine {
  const { leaseMs } = DEFAULT_TIMING;
  const sharding = shardingConfig({ shardCount: simulation.options.shards, leaseMs, releaseTimeoutMs: 30_000 });
  for (const machine of simulation.machines) machine.settings = { ...machine.settings, sharding };
  formAdaptive(simulation);
  simulation.run(3_000);
  return nonVoters(simulation)[0] as Machine;
}

/** Returns the reason if the leader rejects the change, and otherwise `done`. */
function setTiming(simulation: Simulation, change: TimingChange): string {
  const outcomes: ClusterOutcome[] = [];
  simulation.request(leaderOf(simulation), { kind: 'setTiming', change }, (outcome) => outcomes.push(outcome));
  mustBecome(simulation, 'the response', () => (outcomes.length > 0 ? undefined : 'there is none'), 5_000);
  const outcome = outcomes[0] as ClusterOutcome;
  return outcome.kind === 'refused' ? outcome.reason : outcome.kind;
}

function timingOf(simulation: Simulation, machine: Machine = leaderOf(simulation)): TimingView | undefined {
  return simulation.view(machine)?.timing;
}

function mustUseLease(simulation: Simulation, leaseMs: number, withinMs: number): number {
  const lacking = (): string | undefined => {
    const other = simulation.running().find((machine) => timingOf(simulation, machine)?.leaseMs !== leaseMs);
    return other && `${other.nodeId} uses a lease of ${timingOf(simulation, other)?.leaseMs} ms`;
  };
  return mustBecome(simulation, `a lease of ${leaseMs} ms`, lacking, withinMs);
}

/** Returns a list that collects the events of this kind from all nodes. */
function collect(simulation: Simulation, kind: NodeEvent['kind']): NodeEvent[] {
  const events: NodeEvent[] = [];
  simulation.watchers.push((_process, event) => {
    if (event.kind === kind) events.push(event);
  });
  return events;
}

function nonVoters(simulation: Simulation): Machine[] {
  return simulation.machines.filter(({ kind }) => kind === 'non-voter');
}

/** Returns the time until the leader's map no longer lists any of the machines. */
function mustReplace(simulation: Simulation, machines: readonly Machine[], withinMs: number): number {
  const lacking = (): string | undefined => {
    const leader = simulation
      .running()
      .find((one) => !machines.includes(one) && one.process?.cluster.raftStatus?.isReady);
    const owners = leader && simulation.view(leader)?.shardMap?.owners;
    const isListed = owners?.some(({ node }) => machines.some(({ nodeId }) => nodeId === node)) ?? true;
    return isListed ? 'their shards have not moved' : undefined;
  };
  return mustBecome(simulation, 'the failover', lacking, withinMs);
}

/** Stalls each machine again and again for up to `longestMs`, as an overloaded host does. */
function overload(simulation: Simulation, machines: readonly Machine[], longestMs: number, forMs: number): void {
  const { chance } = simulation;
  const end = simulation.now + forMs;
  const stall = (machine: Machine): void => {
    if (simulation.now >= end) return;
    const ms = chance.between(0.2 * longestMs, longestMs);
    machine.process?.pause(ms, 'stopped');
    simulation.at(simulation.now + ms + chance.between(500, 5_000), () => stall(machine));
  };
  for (const machine of machines) simulation.at(simulation.now + chance.between(0, 2_000), () => stall(machine));
}

export const TIMING_STORIES: readonly Scenario[] = [
  {
    name: 'an operator changes the timing in both directions, and no node loses its lease or its leader',
    options: { nonVoters: 2 },
    play: (simulation) => {
      form(simulation);
      const disturbances = [collect(simulation, 'leaseLost'), collect(simulation, 'leaderChanged')];
      const changes = collect(simulation, 'timingChanged');
      for (const durations of [SLOW, FAST]) {
        assert.equal(setTiming(simulation, durations), 'done');
        mustUseLease(simulation, durations.leaseMs, 500);
        simulation.run(8_000);
      }
      assert.deepEqual(disturbances.flat(), []);
      assert.equal(changes.length, 2 * simulation.machines.length, 'each node reports each change once');
      const victim = followerOf(simulation);
      simulation.crash(victim, 'killed');
      return mustReplace(simulation, [victim], 1_100);
    },
  },
  {
    name: 'O-24: an isolated holder stops serving after the current lease, not the one that the cluster was created with',
    options: { nonVoters: 1, leaseMs: 4_000 },
    play: (simulation) => {
      form(simulation);
      assert.equal(setTiming(simulation, FAST), 'done');
      simulation.run(5_000);
      split(simulation, nonVoters(simulation));
      return mustReplace(simulation, nonVoters(simulation), 1_100);
    },
  },
  {
    name: 'O-25: voters that restart from snapshots wait for a longer lease that their options do not know',
    options: { nonVoters: 1, snapshots: { entries: 3, trailing: 0 } },
    play: (simulation) => {
      form(simulation);
      assert.equal(setTiming(simulation, { leaseMs: 8_000 }), 'done');
      for (let replicas = 0; replicas < 8; replicas++) {
        simulation.request(leaderOf(simulation), { kind: 'configureShards', change: { replicas: replicas % 2 } });
        simulation.run(300);
      }
      split(simulation, nonVoters(simulation));
      const voters = simulation.machines.filter(({ kind }) => kind === 'voter');
      for (const voter of voters) simulation.crash(voter, 'poweredOff');
      for (const voter of voters) simulation.start(voter);
      const took = mustReplace(simulation, nonVoters(simulation), 15_000);
      simulation.start(simulation.addMachine('non-voter'));
      mustUseLease(simulation, 8_000, 10_000);
      return took;
    },
  },
  {
    name: 'O-26: a holder that missed a change to a shorter lease keeps its shards for the old lease, even across an election',
    options: { nonVoters: 1 },
    play: (simulation) => {
      form(simulation);
      assert.equal(setTiming(simulation, { leaseMs: 6_000 }), 'done');
      simulation.run(2_000);
      split(simulation, nonVoters(simulation));
      assert.equal(setTiming(simulation, FAST), 'done');
      simulation.run(400);
      simulation.request(leaderOf(simulation), { kind: 'stepDown' });
      return mustReplace(simulation, nonVoters(simulation), 8_000);
    },
  },
  {
    name: 'O-26: a shorter election timeout with the same lease waits for the last long heartbeat interval',
    options: {},
    play: (simulation) => {
      form(simulation);
      const disturbances = [collect(simulation, 'leaseLost'), collect(simulation, 'leaderChanged')];
      assert.equal(setTiming(simulation, { leaseMs: 10_000, heartbeatMs: 2_000, electionMs: 10_000 }), 'done');
      // The second change comes more than a lease later, and shortly after a heartbeat.
      simulation.run(12_500);
      assert.equal(setTiming(simulation, { heartbeatMs: 50, electionMs: 250 }), 'done');
      simulation.run(12_000);
      assert.deepEqual(disturbances.flat(), []);
      simulation.crash(leaderOf(simulation), 'killed');
      return mustBecome(simulation, 'an election', () => (simulation.leader() ? undefined : 'nobody leads'), 2_000);
    },
  },
  {
    name: 'a change is rejected if it is invalid',
    options: { nonVoters: 1, isTimingAdaptive: true },
    play: (simulation) => {
      formAdaptive(simulation);
      assert.match(setTiming(simulation, { leaseMs: 100 }), /^the lease must be .* from 300ms to 60s, not 100ms$/);
      assert.match(setTiming(simulation, { heartbeatMs: 201 }), /at least five times the heartbeat interval/);
      assert.match(setTiming(simulation, { electionMs: 2_701 }), /must not exceed the lease/);
      return mustUseLease(simulation, 2_700, 10_000);
    },
  },
  {
    name: 'an idle leader that is cut off or paused is replaced, and the other nodes keep their leases',
    options: { nonVoters: 1, isTimingAdaptive: true },
    play: (simulation) => {
      formAdaptive(simulation);
      let took = 0;
      for (const fault of ['cut', 'pause']) {
        simulation.run(12_000);
        const leader = leaderOf(simulation);
        const losers: string[] = [];
        simulation.watchers.push((process, event) => {
          if (event.kind === 'leaseLost' && process !== leader.process) losers.push(process.cluster.self);
        });
        if (fault === 'cut') split(simulation, [leader]);
        else leader.process?.pause(2_500, 'stopped');
        took = mustReplace(simulation, [leader], 2_000);
        simulation.run(1_000);
        assert.deepEqual(losers, []);
        simulation.network.heal();
        whole(simulation, 'the recovery', 10_000);
      }
      return took;
    },
  },
  {
    name: 'with a standalone etcd, only the lease changes',
    options: { hasEtcd: true, isTimingAdaptive: true },
    play: (simulation) => {
      formAdaptive(simulation);
      assert.equal(timingOf(simulation)?.isAdaptive, true);
      assert.match(setTiming(simulation, SLOW), /stores its log in etcd.*only the lease can be changed/);
      assert.equal(setTiming(simulation, { leaseMs: 4_000 }), 'done');
      mustUseLease(simulation, 4_000, 1_000);
      const victim = simulation.machines.find((machine) => machine !== leaderOf(simulation)) as Machine;
      split(simulation, [victim]);
      const took = mustReplace(simulation, [victim], 5_000);
      assert.ok(took > 3_000, `its shards moved after ${took} ms`);
      return took;
    },
  },
  {
    name: 'with a standalone etcd, a cluster that was created with the steady profile speeds up to the shortest lease',
    options: { hasEtcd: true, voters: 1, leaseMs: 3_300 },
    play: (simulation) => {
      for (const machine of simulation.machines) machine.settings = { raft: RAFT_PROFILES.steady };
      form(simulation);
      assert.equal(setTiming(simulation, { isAdaptive: true }), 'done');
      const took = mustUseLease(simulation, 2_700, 130_000);
      const { changedMs } = timingOf(simulation) ?? {};
      simulation.run(130_000);
      assert.equal(timingOf(simulation)?.changedMs, changedMs, 'the fastest step is not written again');
      return took;
    },
  },
  {
    name: 'an overloaded adaptive cluster settles within a minute, and speeds up again after the overload',
    options: { isTimingAdaptive: true },
    play: (simulation) => {
      formAdaptive(simulation);
      // The next step tolerates these stalls, but the default does not.
      overload(simulation, simulation.machines, 1_200, 200_000);
      simulation.run(60_000);
      const disturbances = [collect(simulation, 'leaseLost'), collect(simulation, 'shardMapChanged')];
      assert.equal(timingOf(simulation)?.cause, 'instability');
      simulation.run(140_000);
      assert.deepEqual(disturbances.flat(), []);
      const took = mustUseLease(simulation, 2_700, 520_000);
      assert.equal(timingOf(simulation)?.cause, 'recovery');
      return took;
    },
  },
  {
    name: 'stalled workers that were held as flapping get shards again once the cluster has slowed down',
    options: { voters: 4, isTimingAdaptive: true },
    play: (simulation) => {
      const sharding = shardingConfig({ shardCount: simulation.options.shards, flapHoldMs: 60_000 });
      for (const machine of simulation.machines) machine.settings = { sharding };
      form(simulation);
      const warnings = collect(simulation, 'warning');
      const worker = followerOf(simulation);
      const other = simulation.machines.find((one) => one !== worker && one !== leaderOf(simulation));
      for (let stalls = 0; stalls < 3; stalls++) {
        const isHeld = warnings.some((event) => /will not be assigned shards/.test(JSON.stringify(event)));
        assert.equal(isHeld, stalls === 2);
        (stalls < 2 ? worker : other)?.process?.pause(3_500, 'stopped');
        simulation.run(6_000);
      }
      return whole(simulation, 'the end of the hold', 1_000);
    },
  },
  {
    name: 'an adaptive cluster slows down if it keeps losing leaders, even though the leases survive',
    options: { isTimingAdaptive: true },
    play: (simulation) => {
      formAdaptive(simulation);
      for (let i = 0; i < 3; i++) {
        assert.equal(timingOf(simulation)?.cause, undefined);
        const { term } = simulation.view(leaderOf(simulation)) ?? {};
        split(simulation, [leaderOf(simulation)]);
        simulation.runUntil(() => simulation.running().some((one) => simulation.view(one)?.term !== term), 2_000);
        simulation.network.heal();
        simulation.run(5_000);
      }
      return mustUseLease(simulation, 6_000, 0);
    },
  },
  {
    name: 'a leader whose link keeps dropping briefly hands over, and does not slow the cluster down',
    options: { isTimingAdaptive: true },
    play: (simulation) => {
      formAdaptive(simulation);
      const leader = leaderOf(simulation);
      for (let drops = 0; drops < 30; drops++) {
        split(simulation, [leader]);
        simulation.run(simulation.chance.between(750, 900));
        simulation.network.heal();
        simulation.run(2_500);
      }
      assert.notEqual(leaderOf(simulation).nodeId, leader.nodeId);
      return mustUseLease(simulation, 2_700, 0);
    },
  },
  {
    name: 'a leader with a long link hands over, and does not slow the cluster down',
    options: { isTimingAdaptive: true },
    play: (simulation) => {
      formAdaptive(simulation);
      const leader = leaderOf(simulation);
      for (let step = 1; step <= 8; step++) {
        simulation.network.detours.set(leader.number, 20 * step);
        simulation.run(1_000);
      }
      simulation.run(30_000);
      assert.notEqual(leaderOf(simulation).nodeId, leader.nodeId);
      return mustUseLease(simulation, 2_700, 0);
    },
  },
  {
    name: 'a preferred leader whose link keeps dropping briefly stays the leader, and the cluster slows down',
    options: { isTimingAdaptive: true, priorities: [10] },
    play: (simulation) => {
      formAdaptive(simulation);
      simulation.run(15_000);
      const warnings = collect(simulation, 'warning');
      for (let drops = 0; drops < 30; drops++) {
        split(simulation, simulation.machines.slice(0, 1));
        simulation.run(simulation.chance.between(750, 900));
        simulation.network.heal();
        simulation.run(2_500);
      }
      assert.doesNotMatch(JSON.stringify(warnings), /hands leadership/);
      return mustUseLease(simulation, 6_000, 0);
    },
  },
  {
    name: 'a cluster with a fixed timing keeps it under overload, until the operator turns adaptation on',
    options: {},
    play: (simulation) => {
      form(simulation);
      overload(simulation, simulation.machines, 1_200, 30_000);
      simulation.run(32_000);
      whole(simulation, 'the recovery', 20_000);
      assert.deepEqual([timingOf(simulation)?.cause, timingOf(simulation)?.isAdaptive], [undefined, false]);
      assert.equal(setTiming(simulation, { isAdaptive: true }), 'done');
      return mustUseLease(simulation, 2_700, 1_000);
    },
  },
  {
    name: 'crashes, restarts and leadership transfers do not slow an adaptive cluster down',
    options: { nonVoters: 2, isTimingAdaptive: true },
    play: (simulation) => {
      formAdaptive(simulation);
      const { chance } = simulation;
      const voters = simulation.machines.filter(({ kind }) => kind === 'voter');
      const groups = [
        () => [leaderOf(simulation)],
        () => [followerOf(simulation)],
        () => voters.filter((voter) => voter !== leaderOf(simulation)),
        () => [leaderOf(simulation), followerOf(simulation)],
        () => nonVoters(simulation),
        () => voters,
      ];
      for (const group of groups.flatMap((one) => [one, one, one])) {
        const victims = group();
        for (const victim of victims) simulation.crash(victim, 'killed');
        simulation.run(chance.pick([20, 250, 700, 2_500]) as number);
        for (const victim of victims) simulation.start(victim);
        mustBecome(simulation, 'the restart', () => missing(simulation, 'gossip may lag'), 15_000);
        simulation.request(leaderOf(simulation), { kind: 'stepDown' });
        simulation.run(2_200);
      }
      assert.deepEqual([timingOf(simulation)?.cause, timingOf(simulation)?.isAdaptive], [undefined, true]);
      return 0;
    },
  },
  {
    name: 'O-27: many owners of a slowed cluster keep their shards if they miss a lease, but not if gossip confirms their deaths',
    options: { nonVoters: 4, isTimingAdaptive: true },
    play: (simulation) => {
      formAdaptive(simulation);
      assert.equal(setTiming(simulation, { ...SLOW, isAdaptive: true }), 'done');
      simulation.run(1_000);
      const maps = collect(simulation, 'shardMapProposed');
      for (const { number } of nonVoters(simulation))
        for (const other of simulation.machines) simulation.network.cut(number, other.number, ['peer']);
      simulation.run(14_000);
      simulation.network.heal();
      simulation.run(6_000);
      assert.deepEqual(maps, []);
      for (const machine of nonVoters(simulation)) simulation.crash(machine, 'killed');
      return mustReplace(simulation, nonVoters(simulation), 12_000);
    },
  },
  {
    name: 'with the default timing, no graceful stop waits for an election timeout',
    options: { voters: 3, votersMin: 3, isTimingAdaptive: true },
    play: (simulation) => {
      formAdaptive(simulation);
      const stop = (machine: Machine, withinMs: number): number => {
        simulation.leave(machine);
        return mustBecome(simulation, 'the stop', () => machine.process && 'the node is running', withinMs);
      };
      const restarted = followerOf(simulation);
      stop(restarted, 500);
      simulation.start(restarted);
      whole(simulation, 'the restart', 1_000);
      stop(leaderOf(simulation), 800);
      stop(followerOf(simulation), 500);
      return stop(leaderOf(simulation), 500);
    },
  },
  {
    name: 'a request for values that do not fit the default elections gets those of the fast profile',
    options: { isTimingAdaptive: true },
    play: (simulation) => {
      formAdaptive(simulation);
      for (const [change, expected] of [
        [{ leaseMs: 900 }, [900, 50, 250]],
        [{ leaseMs: 1_500 }, [1_500, 50, 250]],
        [{ electionMs: 500 }, [2_700, 50, 500]],
        [{ leaseMs: 5_000 }, [5_000, 140, 1_000]],
      ] as const) {
        assert.equal(setTiming(simulation, { ...DEFAULT_TIMING, isAdaptive: true }), 'done');
        assert.equal(setTiming(simulation, change), 'done');
        const { leaseMs, heartbeatMs, electionMs } = timingOf(simulation) ?? {};
        assert.deepEqual([leaseMs, heartbeatMs, electionMs], expected);
      }
      return 0;
    },
  },
  {
    name: 'with the default timing, a node that stops just after the leader has died still hands over its shards',
    options: { releaseMsMax: 2_500, nonVoters: 1, isTimingAdaptive: true },
    play: (simulation) => {
      formAdaptive(simulation);
      simulation.run(3_000);
      const [stopping] = nonVoters(simulation) as [Machine];
      const { cluster } = stopping.process ?? {};
      simulation.crash(leaderOf(simulation), 'killed');
      simulation.leave(stopping);
      const took = mustBecome(simulation, 'the stop', () => stopping.process && 'the node is running', 10_000);
      assert.equal(
        cluster?.activeMap?.owners.some(({ node }) => node === stopping.nodeId),
        false,
      );
      return took;
    },
  },
  {
    name: 'with the default timing, a removed non-voter stops without waiting for an election',
    options: { nonVoters: 1, isTimingAdaptive: true },
    play: (simulation) => {
      const stopping = formWithLongReleases(simulation);
      simulation.request(leaderOf(simulation), { kind: 'removeNode', node: stopping.nodeId }, () => undefined);
      simulation.run(300);
      simulation.leave(stopping);
      return mustBecome(simulation, 'the stop', () => stopping.process && 'the node is running', 2_500);
    },
  },
  {
    name: 'a non-voter that is cut off as it stops waits for an election, but not for its long lease',
    options: { nonVoters: 1, isTimingAdaptive: true },
    play: (simulation) => {
      const stopping = formWithLongReleases(simulation);
      assert.equal(setTiming(simulation, { leaseMs: 60_000 }), 'done');
      mustUseLease(simulation, 60_000, 5_000);
      split(simulation, [stopping]);
      simulation.leave(stopping);
      return mustBecome(simulation, 'the stop', () => stopping.process && 'the node is running', 12_000);
    },
  },
  {
    name: 'with the default timing, many owners that die at once are replaced after one lease',
    options: { nonVoters: 4, isTimingAdaptive: true },
    play: (simulation) => {
      formAdaptive(simulation);
      for (const machine of nonVoters(simulation)) simulation.crash(machine, 'killed');
      return mustReplace(simulation, nonVoters(simulation), 3_000);
    },
  },
];
