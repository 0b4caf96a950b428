/**
 * Tests, on the simulated network of test/sim, that nodes that should own no shards become ready without them, and that
 * nodes whose shards are withheld learn for how long.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { NodeStateInput } from '../../../../src/core/cluster/health/node-state.ts';
import type { ClusterEffect } from '../../../../src/core/cluster/messages.ts';
import { ShardHolds } from '../../../../src/core/cluster/shards/shard-holds.ts';
import type { ClusterId, MemberId, NodeId } from '../../../../src/model/ids.ts';
import type { PeerMessage, PeerResponse } from '../../../../src/wire/peer/peer-message.ts';
import { missing } from '../../../sim/checkers/health.ts';
import { quietOptions } from '../../../sim/runs/options.ts';
import { type Machine, Simulation } from '../../../sim/world/simulation.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { Trace } from '../../../sim/world/trace.ts';
import { fakeContext, stub } from '../fake-context.ts';

function clusterOf(shards: number): Simulation {
  const simulation = new Simulation(quietOptions(3, { shards }), new Trace());
  for (let i = 0; i < 3; i++) simulation.start(simulation.addMachine('voter'));
  mustBecome(simulation, 'forming', () => missing(simulation), 60_000);
  return simulation;
}

function shardsOf(simulation: Simulation, { nodeId }: Machine): number {
  const map = simulation.view(simulation.leader() as Machine)?.shardMap;
  return map?.ownerOf.filter((owner) => map.owners[owner]?.node === nodeId).length ?? 0;
}

describe('a node that should own no shards', () => {
  it('is Operational if an operator has excluded it', () => {
    const simulation = clusterOf(48);
    const excluded = simulation.machines.find((machine) => machine !== simulation.leader()) as Machine;
    const change = { exclude: [excluded.nodeId] };
    simulation.request(simulation.leader() as Machine, { kind: 'configureShards', change });
    mustBecome(simulation, 'moving', () => (shardsOf(simulation, excluded) === 0 ? undefined : 'it has shards'), 5_000);
    simulation.run(10_000);
    const view = simulation.view(excluded);
    assert.deepEqual([view?.state, view?.waiting], ['Operational', undefined]);
  });

  it('is Operational when there are more nodes than shards', () => {
    const simulation = clusterOf(2);
    simulation.run(10_000);
    assert.deepEqual(simulation.machines.map((machine) => shardsOf(simulation, machine)).sort(), [0, 1, 1]);
    for (const machine of simulation.machines) assert.equal(simulation.view(machine)?.state, 'Operational');
  });
});

describe('a node that failed repeatedly', () => {
  const LEADER = 'a@0000000000000000' as MemberId;
  const HELD = 'b@0000000000000000' as MemberId;
  const waits = stub<NodeStateInput>({
    now: 20_000,
    leader: 'a' as NodeId,
    isLeader: false,
    isStarted: true,
    kind: 'voter',
    clusterId: 'c' as ClusterId,
    hasMap: true,
    isInMap: false,
    ownsShards: true,
    stateSince: 10_000,
  });

  it('asks its leader how long its shards will be withheld', () => {
    const leader = new ShardHolds(fakeContext({ config: { nodeId: 'a' as NodeId } }));
    leader.onHeld('b' as NodeId, { deaths: 3, until: 70_000 }, 60_000);
    const answer = leader.respondTo(HELD, 62_500) as Extract<PeerResponse, { kind: 'shardHold' }>;
    assert.deepEqual(answer, { kind: 'shardHold', deaths: 3, leftMs: 7_500 });
    assert.equal(leader.respondTo(LEADER, 62_500), undefined);
    assert.equal(leader.respondTo(HELD, 70_000), undefined);

    const sent: [NodeId, PeerMessage][] = [];
    const router = { sendToNode: (node: NodeId, message: PeerMessage) => sent.push([node, message]) };
    const held = new ShardHolds(fakeContext({ router, nodeState: { leader: 'a' as NodeId } }));
    const effects: ClusterEffect[] = [];
    held.evaluate({ ...waits, ownsShards: false }, effects);
    assert.deepEqual(sent, []);
    held.evaluate(waits, effects);
    held.evaluate({ ...waits, now: 20_100 }, effects);
    assert.deepEqual(sent, [['a', { kind: 'request', id: 0, subject: 'shardHold' }]]);
    held.onResponse(HELD, answer, 20_200);
    assert.equal(held.own, undefined, 'only the leader knows');
    held.onResponse(LEADER, answer, 20_200);
    assert.deepEqual(held.own, { deaths: 3, until: 27_700 });
  });
});
