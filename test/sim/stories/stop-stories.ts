/** Scenarios for graceful stops of voters in declared and undeclared clusters (raft.md 9.6, I-35). */
import assert from 'node:assert/strict';
import { utf8 } from '../../../src/base/bytes.ts';
import { DEFAULT_SNAPSHOT_POLICY } from '../../../src/core/cluster/replica/snapshot-schedule.ts';
import { nodeIdOf } from '../../../src/model/ids.ts';
import type { NodeView } from '../../../src/model/node/node-view.ts';
import { missing, missingVoters } from '../checkers/health.ts';
import { cutOff } from '../faults/healthy-set.ts';
import type { SimulationOptions } from '../runs/options.ts';
import { followerOf, form, leaderOf, leaveTogether, type Scenario, whole } from './scenarios.ts';
import type { Machine, Simulation } from '../world/simulation.ts';
import { mustBecome } from '../runs/swarm.ts';

/** A duration that exceeds every delay after which the autopilot changes the voters. */
const SETTLED_MS = 130_000;

function story(name: string, options: Partial<SimulationOptions>, act: (simulation: Simulation) => void): Scenario {
  return {
    name,
    options,
    play: (simulation) => {
      form(simulation);
      const start = simulation.now;
      act(simulation);
      return simulation.now - start;
    },
  };
}

function leaderView(simulation: Simulation): NodeView {
  return simulation.view(leaderOf(simulation)) as NodeView;
}

function voterNames(simulation: Simulation): string[] {
  return leaderView(simulation).configuration.voters.map(nodeIdOf).sort();
}

function isVoter(simulation: Simulation, { nodeId }: Machine): boolean {
  return voterNames(simulation).includes(nodeId);
}

function names(machines: readonly Machine[]): string[] {
  return machines.map(({ nodeId }) => nodeId).sort();
}

function serves(simulation: Simulation, what: string): void {
  // A node that has just lost its quorum looks healthy until its lease expires.
  simulation.run(2_000);
  mustBecome(simulation, what, () => missing(simulation, 'gossip may lag'), 10_000);
}

function collectShrinkWarnings(simulation: Simulation): string[] {
  const warnings: string[] = [];
  simulation.watchers.push((process, event) => {
    const counts = event.kind === 'warning' ? /shrank from (\d) voters to (\d)/.exec(event.text) : null;
    if (counts !== null) warnings.push(`${process.name}: ${counts[1]} to ${counts[2]}`);
  });
  return warnings;
}

function keepsVote(votersMin: number): Scenario {
  return story(
    `a stopped voter of 3 keeps its vote, with ${votersMin} declared`,
    { voters: 3, votersMin },
    (simulation) => {
      const stopped = simulation.chance.pick(simulation.machines) as Machine;
      leaveTogether(simulation, [stopped]);
      simulation.run(5_000);
      assert.deepEqual(voterNames(simulation), names(simulation.machines), 'all three still vote');
      simulation.crash(leaderOf(simulation), 'killed');
      simulation.start(stopped);
      serves(simulation, 'two of three');
    },
  );
}

function allStopAtOnce(voters: number, votersMin: number): Scenario {
  return story(
    `after ${voters} stop at once, any majority forms the cluster, with ${votersMin} declared`,
    { voters, votersMin },
    (simulation) => {
      leaveTogether(simulation, simulation.machines);
      for (const machine of simulation.chance.shuffled(simulation.machines).slice(voters >> 1))
        simulation.start(machine);
      serves(simulation, 'a majority');
      assert.deepEqual(voterNames(simulation), names(simulation.machines), 'all still vote');
      const lagging = leaderView(simulation).features?.flatMap((feature) => feature.lagging);
      assert.deepEqual(lagging, [], 'the voters that are down hold back no feature');
    },
  );
}

/** pm2 kills a process 1.6 s after its signal, and a real node also has to close its sockets and files. */
const STOP_MS_MAX = 1_300;

function allStopInTime(options: Pick<SimulationOptions, 'voters' | 'votersMin' | 'nonVoters'>): Scenario {
  const { voters, votersMin, nonVoters } = options;
  const name = `${voters} voters and ${nonVoters} non-voters that stop together each stop in time, with ${votersMin} declared`;
  return story(name, options, (simulation) => {
    const { chance, machines } = simulation;
    simulation.run(1_000);
    const spreadMs = chance.pick([0, 30, 150, 400, 800]) as number;
    const durations: number[] = [];
    for (const machine of machines) {
      const at = simulation.now + spreadMs * (chance.pick([0, 0.1, 0.3, 0.5, 0.8, 1]) as number);
      simulation.at(at, () => simulation.leave(machine, () => durations.push(simulation.now - at)));
    }
    mustBecome(simulation, 'the stops', () => (durations.length < machines.length ? 'some run' : undefined), 10_000);
    assert.ok(
      Math.max(...durations) <= STOP_MS_MAX,
      `within ${spreadMs} ms, they took ${durations.map(Math.round)} ms`,
    );
  });
}

/** The options of `--bootstrap-expect 5`. */
const DECLARED_FIVE: Partial<SimulationOptions> = { voters: 5, votersMin: 3, declaredSize: 5 };

function scaledIn(how: 'together' | 'one after the other', declared: number): Scenario {
  const name = `a crash right after 2 of 5 have stopped ${how} does not stop the cluster, with ${declared} declared`;
  return story(name, { voters: 5, votersMin: declared, declaredSize: declared }, (simulation) => {
    const [crashed, ...others] = simulation.chance.shuffled(simulation.machines) as [Machine, ...Machine[]];
    const stopping = others.slice(0, 2);
    if (how === 'together') leaveTogether(simulation, stopping);
    else for (const machine of stopping) leaveTogether(simulation, [machine]);
    simulation.crash(crashed, 'killed');
    serves(simulation, 'two of three');
  });
}

function leaderStops(followers: 0 | 1): Scenario {
  return story(`a leader that stops with ${followers} others causes one election`, DECLARED_FIVE, (simulation) => {
    simulation.run(1_000);
    const { term } = leaderView(simulation);
    const tookMs = leaveTogether(simulation, [leaderOf(simulation), followerOf(simulation)].slice(0, 1 + followers));
    if (followers === 0) assert.ok(tookMs < 300, `it took ${tookMs} ms`);
    serves(simulation, 'the others');
    assert.equal(leaderView(simulation).term, term + 1);
  });
}

export const STOP_STORIES: readonly Scenario[] = [
  leaderStops(0),
  leaderStops(1),
  keepsVote(0),
  keepsVote(3),
  allStopAtOnce(3, 0),
  allStopAtOnce(3, 3),
  allStopAtOnce(5, 3),
  allStopInTime({ voters: 2, votersMin: 0, nonVoters: 0 }),
  allStopInTime({ voters: 4, votersMin: 0, nonVoters: 0 }),
  allStopInTime({ voters: 8, votersMin: 0, nonVoters: 0 }),
  allStopInTime({ voters: 5, votersMin: 3, nonVoters: 0 }),
  allStopInTime({ voters: 3, votersMin: 3, nonVoters: 3 }),
  allStopInTime({ voters: 1, votersMin: 0, nonVoters: 3 }),
  story('a stopping leader lets a stopping follower drain to a node that stays', { voters: 3 }, (simulation) => {
    const stopping = [leaderOf(simulation), followerOf(simulation)];
    const staying = simulation.machines.find((machine) => !stopping.includes(machine)) as Machine;
    const owners: (readonly string[] | undefined)[] = [];
    for (const machine of stopping)
      simulation.leave(machine, () => owners.push(simulation.view(staying)?.shardMap?.owners.map(({ node }) => node)));
    simulation.run(5_000);
    assert.deepEqual(owners, [[staying.nodeId], [staying.nodeId]]);
  }),
  story(
    'a declared cluster of 3 that is stopped one at a time restarts from any two',
    { voters: 3, votersMin: 3 },
    (simulation) => {
      for (const machine of simulation.chance.shuffled(simulation.machines)) leaveTogether(simulation, [machine]);
      for (const machine of simulation.chance.shuffled(simulation.machines).slice(1)) simulation.start(machine);
      serves(simulation, 'two of three');
      assert.deepEqual(voterNames(simulation), names(simulation.machines), 'all three still vote');
    },
  ),
  scaledIn('together', 3),
  scaledIn('one after the other', 3),
  scaledIn('together', 0),
  story('a voter of 5 that does not return loses its vote', { voters: 5, votersMin: 3 }, (simulation) => {
    leaveTogether(simulation, [followerOf(simulation)]);
    mustBecome(simulation, 'only running voters', () => missingVoters(simulation), 55_000);
  }),
  story('a scale-in during a pause leaves the voters unchanged', { voters: 5, votersMin: 3 }, (simulation) => {
    simulation.request(leaderOf(simulation), { kind: 'pause', holder: 'test', reason: 'test', forMs: 60_000 });
    simulation.run(2_000);
    leaveTogether(simulation, simulation.chance.shuffled(simulation.machines).slice(3));
    simulation.run(10_000);
    assert.deepEqual(voterNames(simulation), names(simulation.machines));
  }),
  story('a rolling restart of 5 voters never changes them', { voters: 5, votersMin: 3 }, (simulation) => {
    const counts = new Set<number>();
    simulation.watchers.push((_process, event) => {
      if (event.kind === 'configurationChanged' && event.voters.length !== 5 && _process.cluster.raftStatus?.isReady)
        counts.add(event.voters.length);
    });
    for (const machine of simulation.chance.shuffled(simulation.machines)) {
      leaveTogether(simulation, [machine]);
      simulation.run(simulation.chance.pick([0, 5_000]) as number);
      simulation.start(machine);
      const starting = (): string | undefined => (simulation.view(machine)?.state === 'Operational' ? undefined : 'no');
      mustBecome(simulation, 'readiness', starting, 10_000);
    }
    assert.deepEqual([...counts], []);
  }),
  story('a cluster declared with 5 restarts from any three after a slow stop of all', DECLARED_FIVE, (simulation) => {
    // A node with data does not need the option.
    for (const machine of simulation.machines) {
      machine.settings = { declaredSize: undefined };
      leaveTogether(simulation, [machine]);
      simulation.start(machine);
      whole(simulation, 'its return', 10_000);
    }
    const order = simulation.chance.shuffled(simulation.machines);
    leaveTogether(simulation, order.slice(0, 2));
    simulation.run(10_000);
    leaveTogether(simulation, order.slice(2));
    for (const machine of order.slice(0, 3)) simulation.start(machine);
    serves(simulation, 'the first two to stop, and one more');
  }),
  story('a declared cluster of 5 shrinks to 3 and no further', DECLARED_FIVE, (simulation) => {
    const order = simulation.chance.shuffled(simulation.machines);
    const counts = order.slice(0, 3).map((machine) => {
      leaveTogether(simulation, [machine]);
      serves(simulation, 'the rest');
      return voterNames(simulation).length;
    });
    assert.deepEqual(counts, [5, 5, 3]);
    leaveTogether(simulation, order.slice(3, 4));
    simulation.run(5_000);
    assert.equal(simulation.view(order[4] as Machine)?.configuration.voters.length, 3);
  }),
  story(
    'an undeclared cluster of 5 on one machine shrinks below 3 only when a stop would cost the quorum, and grows back',
    { voters: 5, isOneMachine: true },
    (simulation) => {
      const warnings = collectShrinkWarnings(simulation);
      const order = simulation.chance.shuffled(simulation.machines);
      const counts = order.slice(0, 4).map((machine) => {
        leaveTogether(simulation, [machine]);
        serves(simulation, 'the rest');
        return [voterNames(simulation).length, leaderView(simulation).shrunkFrom];
      });
      assert.deepEqual(counts, [
        [5, 0],
        [3, 0],
        [3, 0],
        [1, 3],
      ]);
      const last = (order[4] as Machine).nodeId;
      assert.deepEqual(
        warnings.filter((line) => line.startsWith(last)),
        [`${last}: 3 to 1`],
      );
      for (const machine of order.slice(0, 4)) simulation.start(machine);
      mustBecome(simulation, 'five voters', () => missingVoters(simulation), 60_000);
      assert.equal(leaderView(simulation).shrunkFrom, 0);
    },
  ),
  story(
    'a learner that never catches up does not keep other nodes from voting',
    { voters: 1, votersWanted: 3 },
    (simulation) => {
      const stuck = simulation.addMachine('voter');
      simulation.network.cut(leaderOf(simulation).number, stuck.number, ['peer']);
      simulation.start(stuck);
      simulation.run(2_000);
      for (let i = 0; i < 2; i++) simulation.start(simulation.addMachine('voter'));
      simulation.run(15_000);
      assert.deepEqual(voterNames(simulation), names(simulation.machines.filter((machine) => machine !== stuck)));
    },
  ),
  story(
    'a spare node that was caught up and is now stuck does not keep another from replacing a voter',
    { voters: 3, votersWanted: 3, votersMin: 3 },
    (simulation) => {
      const stuck = simulation.addMachine('voter');
      const healthy = simulation.addMachine('voter');
      for (const spare of [stuck, healthy]) {
        simulation.start(spare);
        simulation.run(3_000);
      }
      cutOff(simulation, stuck, ['peer']);
      const followers = simulation.machines.slice(0, 3).filter((machine) => machine !== leaderOf(simulation));
      simulation.run(2_000);
      for (const follower of followers) leaveTogether(simulation, [follower]);
      simulation.run(2_000);
      assert.ok(voterNames(simulation).includes(healthy.nodeId));
    },
  ),
  story(
    'stuck spare nodes that take turns as learners do not postpone the replacement of a dead voter',
    { voters: 6, votersWanted: 5, votersMin: 3, shards: 8 },
    (simulation) => {
      for (let count = 0; count < 5; count++) {
        const stuck = simulation.addMachine('voter');
        cutOff(simulation, stuck, ['peer']);
        simulation.start(stuck);
        simulation.run(20_000);
      }
      const dead = simulation.machines.find((one) => one !== leaderOf(simulation) && isVoter(simulation, one));
      simulation.crash(dead as Machine, 'killed');
      mustBecome(
        simulation,
        'the replacement',
        () => (isVoter(simulation, dead as Machine) ? 'none' : undefined),
        140_000,
      );
    },
  ),
  story('four stuck learners make room for a healthy spare node', { voters: 1, votersWanted: 7 }, (simulation) => {
    const spares = Array.from({ length: 6 }, () => simulation.addMachine('voter'));
    for (const stuck of spares.slice(0, 4)) {
      cutOff(simulation, stuck, ['peer']);
      simulation.start(stuck);
    }
    simulation.run(5_000);
    for (const healthy of spares.slice(4)) simulation.start(healthy);
    simulation.run(10_000);
    assert.deepEqual(voterNames(simulation), names([leaderOf(simulation), ...spares.slice(4)]));
  }),
  story(
    'a spare node with a slower disk than the voters takes over under steady writes',
    { voters: 3, votersWanted: 3, votersMin: 3 },
    (simulation) => {
      const leader = leaderOf(simulation);
      const mutation = { kind: 'put', key: utf8('key'), value: utf8('value'), prevKv: false } as const;
      const keepWriting = (): void => {
        leader.process?.callStore({ kind: 'mutate', mutation, session: undefined }, () => undefined);
        simulation.at(simulation.now + 200, keepWriting);
      };
      keepWriting();
      const spare = simulation.addMachine('voter');
      spare.syncMs = 700;
      spare.settings = { snapshots: DEFAULT_SNAPSHOT_POLICY };
      simulation.start(spare);
      simulation.crash(followerOf(simulation), 'killed');
      simulation.run(3_000);
      leaveTogether(simulation, [followerOf(simulation)]);
      assert.ok(voterNames(simulation).includes(spare.nodeId));
    },
  ),
  story(
    'an undeclared cluster of 3 survives two nodes that stop at once on its machine',
    { voters: 3, isOneMachine: true },
    (simulation) => {
      leaveTogether(simulation, simulation.chance.shuffled(simulation.machines).slice(1));
      serves(simulation, 'the last one');
    },
  ),
  story(
    'an undeclared cluster of 3 does not shrink because a voter is slow',
    { voters: 3, isOneMachine: true },
    (simulation) => {
      const stopping = followerOf(simulation);
      const slow = simulation.machines.find((one) => one !== stopping && one !== leaderOf(simulation)) as Machine;
      simulation.request(stopping, { kind: 'drain' });
      simulation.run(2_000);
      // After a longer pause, its lease would have ended, and it would have failed.
      slow.process?.pause(850, 'stopped');
      simulation.run(500);
      leaveTogether(simulation, [stopping]);
      serves(simulation, 'the other two');
      assert.deepEqual(voterNames(simulation), names(simulation.machines), 'all three still vote');
    },
  ),
  story(
    'a spare node takes over the vote of a stopping voter',
    { voters: 4, votersWanted: 3, votersMin: 3 },
    (simulation) => {
      const voters = voterNames(simulation);
      const stopped = simulation.chance.pick(
        simulation.machines.filter(({ nodeId }) => voters.includes(nodeId)),
      ) as Machine;
      const isHandedOver = (): string | undefined => {
        if (stopped.process === undefined) return 'it stopped with its vote';
        const view = simulation.leader() && leaderView(simulation);
        return view?.configuration.voters.includes(stopped.process.cluster.self) === false ? undefined : 'it votes';
      };
      simulation.leave(stopped);
      // The leave follows within a round trip.
      simulation.runUntil(() => isHandedOver() === undefined, 3_000, 0.1);
      assert.equal(isHandedOver(), undefined);
      assert.equal(
        simulation.view(leaderOf(simulation))?.members.find(({ name }) => name === stopped.nodeId)?.status === 'left',
        false,
        'the takeover comes before the stop',
      );
      simulation.run(5_000);
      assert.deepEqual(voterNames(simulation), names(simulation.running()));
    },
  ),
  story(
    'a node that starts later takes over the vote of a stopped voter',
    { voters: 3, votersMin: 3 },
    (simulation) => {
      leaveTogether(simulation, [followerOf(simulation)]);
      simulation.start(simulation.addMachine('voter'));
      mustBecome(simulation, 'three running voters', () => missingVoters(simulation), 8_000);
    },
  ),
  story(
    'a declared cluster of 3 keeps two voters after an operator removes one',
    { voters: 3, votersMin: 3 },
    (simulation) => {
      simulation.request(leaderOf(simulation), { kind: 'removeNode', node: followerOf(simulation).nodeId });
      simulation.run(10_000);
      assert.equal(voterNames(simulation).length, 2);
      leaveTogether(simulation, [followerOf(simulation)]);
      simulation.run(5_000);
      for (const machine of simulation.running())
        assert.equal(simulation.view(machine)?.configuration.voters.length, 2);
    },
  ),
  story('the minimum that one node declares holds after that node is gone', { voters: 3 }, (simulation) => {
    const declaring = followerOf(simulation);
    const restartWith = (machine: Machine, votersMin: number): void => {
      simulation.crash(machine, 'killed');
      machine.votersMin = votersMin;
      simulation.start(machine);
      whole(simulation, 'its return', 10_000);
      simulation.run(1_000);
    };
    restartWith(declaring, 3);
    restartWith(declaring, 1);
    leaveTogether(simulation, [declaring]);
    simulation.run(SETTLED_MS);
    assert.equal(leaderView(simulation).minVoters, 3);
    const second = followerOf(simulation);
    leaveTogether(simulation, [second]);
    for (const machine of simulation.running()) assert.equal(simulation.view(machine)?.configuration.voters.length, 3);
    for (const machine of [declaring, second]) simulation.start(machine);
    for (const machine of simulation.machines) restartWith(machine, 1);
    assert.equal(leaderView(simulation).minVoters, 1, 'all voters together lower it');
  }),
];
