/**
 * Scenarios for clusters that keep their log in a standalone etcd: case C-22 in ownership.md section 7, and the
 * required behavior during an etcd outage.
 */
import type { ShardId } from '../../../src/model/ids.ts';
import { leaderOf, type Scenario, whole } from './scenarios.ts';
import type { Machine, Simulation } from '../world/simulation.ts';
import { mustBecome } from '../runs/swarm.ts';
import { Violation } from '../checkers/violation.ts';

/**
 * The TTL of the leadership key (`simulation.ts`). The next constant allows for clock drift of 2% in either direction.
 */
const TTL_MS = 2_000;
const STRETCHED_MS = TTL_MS * 1.05;
/** The time allowed for an election. Candidates start after a delay, and each makes two requests. */
const ELECTION_MS = 600;
/**
 * The time allowed for a new leader to wait out the leases that its predecessor may have granted, and then create a
 * map.
 */
const OWNERS_MS = 2_500;

function form(simulation: Simulation): void {
  for (const machine of simulation.machines) simulation.start(machine);
  whole(simulation, 'creation', 10_000);
  simulation.run(500);
}

function serves(simulation: Simulation, { process }: Machine): boolean {
  for (let shard = 0; shard < simulation.options.shards; shard++) if (process?.owns(shard as ShardId)) return true;
  return false;
}

function anotherLeads(simulation: Simulation, before: Machine, withinMs: number): number {
  const lacks = (): string | undefined =>
    simulation.running().some((one) => one !== before && simulation.view(one)?.role === 'Leader')
      ? undefined
      : 'no other node is the leader';
  return mustBecome(simulation, 'another leader', lacks, withinMs);
}

export const ETCD_STORIES: readonly Scenario[] = [
  {
    name: 'etcd: C-22: a leader that cannot reach etcd stops serving before another node can take over',
    options: { voters: 3, hasEtcd: true },
    play: (simulation) => {
      form(simulation);
      const leader = leaderOf(simulation);
      simulation.etcd.cutOff(leader.number);
      const stopped = simulation.runUntil(() => !serves(simulation, leader), STRETCHED_MS, 1);
      if (stopped === undefined) throw new Violation(`it still serves after ${STRETCHED_MS} ms`);
      const early = simulation.running().find((one) => one !== leader && simulation.view(one)?.role === 'Leader');
      if (early !== undefined) throw new Violation(`${early.nodeId} became the leader before the old leader stopped`);
      const took = stopped + anotherLeads(simulation, leader, STRETCHED_MS + ELECTION_MS - stopped);
      simulation.etcd.end();
      whole(simulation, 'its return', 10_000);
      return took;
    },
  },
  {
    name: 'etcd: C-22: late responses do not extend leadership',
    options: { voters: 3, hasEtcd: true },
    play: (simulation) => {
      form(simulation);
      const leader = leaderOf(simulation);
      simulation.etcd.slowDown(leader.number, 1_500);
      simulation.run(5_000);
      if (simulation.leader() !== leader) throw new Violation('it lost leadership although etcd received its requests');
      simulation.etcd.cutOff(leader.number);
      const took = anotherLeads(simulation, leader, STRETCHED_MS + ELECTION_MS);
      // The old leader still receives delayed responses from before the cut.
      simulation.run(2_000);
      simulation.etcd.end();
      whole(simulation, 'its return', 10_000);
      return took;
    },
  },
  {
    name: 'etcd: a leader is elected even if etcd takes half a second to respond',
    options: { voters: 3, hasEtcd: true },
    play: (simulation) => {
      for (const machine of simulation.machines) {
        simulation.start(machine);
        simulation.etcd.slowDown(machine.number, 500);
      }
      return whole(simulation, 'creation', 15_000);
    },
  },
  {
    name: 'etcd: a node that an operator has removed does not become the leader',
    options: { voters: 3, hasEtcd: true },
    play: (simulation) => {
      form(simulation);
      const leader = leaderOf(simulation);
      const others = simulation.machines.filter((machine) => machine !== leader);
      const [removed, stays] = others as [Machine, Machine];
      simulation.request(leader, { kind: 'removeNode', node: removed.nodeId });
      simulation.run(3_000);
      simulation.crash(leader, 'killed');
      const took = anotherLeads(simulation, leader, STRETCHED_MS + 2 * ELECTION_MS);
      if (simulation.leader() !== stays) throw new Violation('the removed node is the leader');
      simulation.run(4_000);
      if (serves(simulation, removed)) throw new Violation('the removed node serves shards');
      return took;
    },
  },
  {
    name: 'etcd: a killed leader is replaced when its lease expires',
    options: { voters: 3, nonVoters: 1, hasEtcd: true },
    play: (simulation) => {
      form(simulation);
      const leader = leaderOf(simulation);
      simulation.crash(leader, 'killed');
      const took = anotherLeads(simulation, leader, STRETCHED_MS + ELECTION_MS);
      whole(simulation, 'going on', OWNERS_MS + 10_000);
      simulation.start(leader);
      whole(simulation, 'its return', 10_000);
      return took;
    },
  },
  {
    name: 'etcd: a leader that is paused beyond its lease is no longer the leader when it resumes',
    options: { voters: 3, hasEtcd: true },
    play: (simulation) => {
      form(simulation);
      const leader = leaderOf(simulation);
      leader.process?.pause(STRETCHED_MS + 2_000, 'stopped');
      const took = anotherLeads(simulation, leader, STRETCHED_MS + ELECTION_MS);
      simulation.run(STRETCHED_MS + 2_500 - took);
      if (simulation.view(leader)?.role === 'Leader') throw new Violation('it still considers itself the leader');
      whole(simulation, 'its return', 10_000);
      return took;
    },
  },
  {
    name: 'etcd: a leader that stops gracefully is replaced immediately',
    options: { voters: 3, hasEtcd: true },
    play: (simulation) => {
      form(simulation);
      const leader = leaderOf(simulation);
      simulation.leave(leader, (outcome) => {
        if (outcome?.kind !== 'done') throw new Violation('it could not leave gracefully');
      });
      const took = anotherLeads(simulation, leader, 3_000);
      whole(simulation, 'going on', 3_000);
      return took;
    },
  },
  {
    name: 'etcd: during an outage no node serves beyond its lease, and all nodes serve again afterwards',
    options: { voters: 2, nonVoters: 1, hasEtcd: true },
    play: (simulation) => {
      form(simulation);
      const { version } = simulation.view(leaderOf(simulation))?.shardMap ?? {};
      simulation.etcd.stop();
      const isIdle = (): boolean => !simulation.machines.some((machine) => serves(simulation, machine));
      const stopped = simulation.runUntil(isIdle, STRETCHED_MS + simulation.options.leaseMs * 1.05, 1);
      if (stopped === undefined) throw new Violation('a node serves shards although nothing can be committed');
      simulation.run(10_000);
      if (!isIdle()) throw new Violation('a node resumed serving although nothing can be committed');
      simulation.etcd.end();
      const took = whole(simulation, 'its return', 10_000);
      if (simulation.view(leaderOf(simulation))?.shardMap?.version !== version)
        throw new Violation('shards moved although no node had left');
      return took;
    },
  },
  {
    name: 'etcd: a full restart keeps the cluster and its keys, and the log stays short',
    options: { voters: 3, hasEtcd: true, snapshots: { entries: 5, trailing: 0 } },
    play: (simulation) => {
      form(simulation);
      const before = leaderOf(simulation).process?.cluster.clusterId;
      for (const machine of simulation.machines) simulation.crash(machine, 'poweredOff');
      simulation.run(STRETCHED_MS);
      for (const machine of simulation.machines) simulation.start(machine);
      const took = whole(simulation, 'its return', 10_000);
      if (leaderOf(simulation).process?.cluster.clusterId !== before) throw new Violation('it is a different cluster');
      const keys = simulation.etcd.keyCount;
      if (keys > 20) throw new Violation(`etcd holds ${keys} keys`);
      return took;
    },
  },
];
