/** Tests that an unexpected error while the core decodes a packet affects only that packet. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { InvariantError } from '../../../src/base/assert.ts';
import type { ClusterEffect, ClusterInput } from '../../../src/core/cluster/messages.ts';
import type { RequestId } from '../../../src/model/ids.ts';
import { quietOptions } from '../../sim/runs/options.ts';
import type { SimulatedProcess } from '../../sim/world/process.ts';
import { form, leaderOf, whole } from '../../sim/stories/scenarios.ts';
import { Simulation } from '../../sim/world/simulation.ts';
import { Trace } from '../../sim/world/trace.ts';

const FROM = { host: '10.0.0.9', port: 7946 };

/** Bytes that throw when a decoder touches them. */
function throwingBytes(error: Error): Uint8Array {
  return new Proxy(new Uint8Array(32), {
    get: () => {
      throw error;
    },
  });
}

const INPUTS: Readonly<Record<string, (bytes: Uint8Array) => ClusterInput>> = {
  gossip: (bytes) => ({ kind: 'datagram', channel: 'gossip', from: FROM, bytes }),
  liveness: (bytes) => ({ kind: 'datagram', channel: 'liveness', from: FROM, bytes }),
  peer: (bytes) => ({ kind: 'peerFrame', bytes }),
};

function startNode(): { readonly simulation: Simulation; readonly turn: (input: ClusterInput) => ClusterEffect[] } {
  const simulation = new Simulation(quietOptions(1, { voters: 1 }), new Trace());
  simulation.addMachine('voter');
  form(simulation);
  const { cluster, clock } = simulation.processes()[0] as SimulatedProcess;
  const turn = (input: ClusterInput): ClusterEffect[] => {
    const effects: ClusterEffect[] = [];
    cluster.turn([input], clock.monotonic(), effects);
    return effects;
  };
  return { simulation, turn };
}

describe('an error in a decoder', () => {
  for (const [entryPoint, toInput] of Object.entries(INPUTS))
    it(`is reported for ${entryPoint}, and the node keeps serving`, () => {
      const { simulation, turn } = startNode();
      const error = new TypeError('a planted mistake');
      const failures = turn(toInput(throwingBytes(error))).filter((effect) => effect.kind === 'failure');
      assert.deepEqual(
        failures.map((failure) => [failure.entryPoint, failure.error]),
        [[entryPoint, error]],
      );
      simulation.run(1_000);
      whole(simulation, 'serving', 1_000);
    });

  it('stops the node if it is an invariant violation', () => {
    const bytes = throwingBytes(new InvariantError('a planted invariant'));
    assert.throws(() => startNode().turn({ kind: 'datagram', channel: 'gossip', from: FROM, bytes }), InvariantError);
  });
});

describe('a node whose tags are at the size limit', () => {
  it('keeps running when its disk is nearly full and when its address gets longer', () => {
    const { simulation, turn } = startNode();
    let requestId = 1_000_000;
    const accepts = (length: number): boolean => {
      const request = { kind: 'setTags', tags: new Map([['large', 'x'.repeat(length)]]) } as const;
      const effects = turn({ kind: 'request', requestId: requestId++ as RequestId, request });
      return effects.some((effect) => effect.kind === 'reply' && effect.outcome.kind === 'done');
    };
    let length = 0;
    for (let step = 2 ** 16; step >= 1; step /= 2) if (accepts(length + step)) length += step;
    assert.ok(length > 60_000 && length < 2 ** 16, `${length} bytes were accepted`);
    const effects = turn({ kind: 'diskSpace', diskSpace: 'low' });
    assert.ok(effects.some((effect) => effect.kind === 'notify' && effect.event.kind === 'storageRoomChanged'));
    const gossip = { host: '10.100.100.100', port: 7946 };
    const endpoints = new Map([['ep.raft', { ...gossip, port: 7947 }]]);
    turn({ kind: 'request', requestId: requestId++ as RequestId, request: { kind: 'readdress', gossip, endpoints } });
    simulation.run(1_000);
    assert.deepEqual(simulation.view(leaderOf(simulation))?.members[0]?.address, gossip);
    whole(simulation, 'serving', 1_000);
  });
});
