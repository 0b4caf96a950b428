/**
 * Tests watches on complete nodes on a simulated network. Whatever happens to a node, each watch either receives the
 * history of its range or learns why it was canceled.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fromUtf8, utf8 } from '../../../../src/base/bytes.ts';
import type { StoreWatch } from '../../../../src/api/store-access.ts';
import type { KvRequest } from '../../../../src/model/kv/kv.ts';
import type { WatchOutcome } from '../../../../src/model/kv/store-request.ts';
import { missing, missingVoters } from '../../../sim/checkers/health.ts';
import { quietOptions } from '../../../sim/runs/options.ts';
import { type Machine, Simulation } from '../../../sim/world/simulation.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { Trace } from '../../../sim/world/trace.ts';

const ALL = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), prevKv: false } as const;

function cluster(seed: number): Simulation {
  const simulation = new Simulation(quietOptions(seed, { voters: 3, nonVoters: 1 }), new Trace());
  for (const kind of ['voter', 'voter', 'voter', 'non-voter'] as const) simulation.addMachine(kind);
  for (const machine of simulation.machines) simulation.start(machine);
  mustBecome(simulation, 'being whole', () => missing(simulation), 60_000);
  mustBecome(simulation, 'voters', () => missingVoters(simulation), 60_000);
  return simulation;
}

function put(simulation: Simulation, key: string): void {
  const mutation = { kind: 'put', key: utf8(key), value: utf8(key), prevKv: false } as const;
  const request: KvRequest = { kind: 'mutate', mutation, session: undefined };
  let isDone = false;
  simulation.leader()?.process?.callStore(request, ({ kind }) => {
    isDone = kind === 'done';
  });
  mustBecome(simulation, 'a write', () => (isDone ? undefined : 'no answer'), 5_000);
}

interface Seen {
  readonly watch: StoreWatch;
  readonly keys: string[];
  end: WatchOutcome | undefined;
}

function watch({ process }: Machine, startRevision: number): Seen {
  assert(process !== undefined);
  const keys: string[] = [];
  const seen: Seen = {
    keys,
    end: undefined,
    watch: process.watches.watch({ ...ALL, startRevision }, (outcome) => {
      if (outcome.kind === 'events') keys.push(...outcome.events.map(({ kv }) => fromUtf8(kv.key)));
      else seen.end = outcome;
    }),
  };
  return seen;
}

describe('watches', () => {
  it('receive all writes on every node, including gossip-only nodes, and track their progress', () => {
    const simulation = cluster(3);
    simulation.start(simulation.addMachine('non-member'));
    put(simulation, 'before');
    simulation.run(500);
    const { revision } = simulation.leader()?.process?.cluster ?? { revision: 0 };
    const all = simulation.machines.map((machine) => watch(machine, revision + 1));
    for (const key of ['a', 'b', 'c']) put(simulation, key);
    simulation.run(1_000);
    for (const {
      keys,
      watch: { progress },
    } of all) {
      assert.deepEqual(keys, ['a', 'b', 'c']);
      assert.equal(progress, revision + 3);
    }
  });

  it('are canceled with a reason when their node abandons its cluster for another', () => {
    const simulation = new Simulation(quietOptions(1, {}), new Trace());
    const a = simulation.addMachine('voter');
    const b = simulation.addMachine('voter');
    simulation.network.cut(a.number, b.number, ['gossip', 'peer']);
    simulation.network.cut(b.number, a.number, ['gossip', 'peer']);
    for (const machine of [a, b]) simulation.start(machine);
    const isFounded = (machine: Machine): boolean => simulation.view(machine)?.state === 'Operational';
    mustBecome(simulation, 'founding', () => (isFounded(a) && isFounded(b) ? undefined : 'not yet'), 8_000);
    const before = [a, b].map(({ process }) => process?.cluster.clusterId);
    const seen = [a, b].map((machine) => watch(machine, 2));
    simulation.network.heal();
    mustBecome(simulation, 'becoming one', () => missing(simulation), 45_000);
    const clusterId = a.process?.cluster.clusterId;
    const ends = seen.map(({ end }) => end);
    const reason = `this cluster has stopped and serves only stale reads: it was superseded by cluster ${clusterId}, which has the same name`;
    assert.deepEqual(
      ends,
      before.map((was) => (was === clusterId ? undefined : { kind: 'ended', reason })),
    );
  });
});
