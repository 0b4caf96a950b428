/** Tests the longest stall that a leader's lease survives while it is busy and while it is idle (raft.md 12.6). */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { quietOptions } from '../../../sim/options.ts';
import { form } from '../../../sim/scenarios.ts';
import { Simulation } from '../../../sim/simulation.ts';
import { Trace } from '../../../sim/trace.ts';

interface Leader {
  reportBacklog(): void;
  /** Returns the least time that was left on the lease during half a second, which starts after `ms`. */
  marginAfter(ms: number): number;
}

function formLeader(isTimingAdaptive: boolean): Leader {
  const simulation = new Simulation(quietOptions(1, { voters: 3, isTimingAdaptive }), new Trace());
  for (let i = 0; i < 3; i++) simulation.addMachine('voter');
  form(simulation);
  const leader = simulation.leader()?.process ?? assert.fail('no leader');
  return {
    reportBacklog: () => leader.post({ kind: 'clientBacklog' }),
    marginAfter(ms) {
      simulation.run(ms);
      const margins = Array.from({ length: 500 }, () => {
        simulation.run(1);
        return leader.cluster.mayServeUntil - leader.clock.monotonic();
      });
      return Math.min(...margins);
    },
  };
}

function assertNear(marginMs: number, expectedMs: number): void {
  assert.ok(Math.abs(marginMs - expectedMs) < 10, `the margin is ${marginMs} ms instead of ${expectedMs}`);
}

it('gives a leader more margin while clients are waiting, and less once it is idle', () => {
  const leader = formLeader(true);
  assertNear(leader.marginAfter(15_000), 140);
  leader.reportBacklog();
  assertNear(leader.marginAfter(50), 220);
  assertNear(leader.marginAfter(6_000), 190);
  assertNear(leader.marginAfter(6_000), 140);
});

it('keeps the heartbeat interval of a fixed timing', () => {
  const leader = formLeader(false);
  assertNear(leader.marginAfter(15_000), 190);
  leader.reportBacklog();
  assertNear(leader.marginAfter(50), 190);
});
