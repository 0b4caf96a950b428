/** Tests the reason that a node reports when it drops a frame from outside its cluster. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ClusterId, MemberId } from '../../../../src/model/ids.ts';
import { encodePeerFrame } from '../../../../src/wire/peer/peer-message.ts';
import { quietOptions } from '../../../sim/runs/options.ts';
import { form } from '../../../sim/stories/scenarios.ts';
import { Simulation } from '../../../sim/world/simulation.ts';
import { Trace } from '../../../sim/world/trace.ts';

const OTHER = 'AAAAAAAAAAAAAAAAAAAAAA' as ClusterId;

describe('a dropped frame', () => {
  for (const [when, hasJoined, clusterId, reason] of [
    ['the node has not joined yet', false, OTHER, 'before joining'],
    ['its sender has not joined yet', true, undefined, 'before joining'],
    ['the cluster IDs differ', true, OTHER, 'of another cluster'],
  ] as const)
    it(`has the reason "${reason}" if ${when}`, () => {
      const simulation = new Simulation(quietOptions(1, { voters: hasJoined ? 1 : 3 }), new Trace());
      const machine = simulation.addMachine('voter');
      if (hasJoined) form(simulation);
      else simulation.start(machine);
      simulation.run(10);
      const reasons: string[] = [];
      simulation.watchers.push((_process, event) => event.kind === 'dropped' && reasons.push(event.reason));
      const process = machine.process ?? assert.fail();
      const bytes = encodePeerFrame({
        clusterId,
        from: 'stranger@0123456789abcdef' as MemberId,
        to: process.cluster.self,
        message: { kind: 'request', id: 1, subject: 'endDrain' },
      });
      process.receive({ kind: 'peerFrame', bytes });
      simulation.run(10);
      assert.deepEqual(reasons, [reason]);
    });
});
