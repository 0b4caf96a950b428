/**
 * Tests the second day of three machines that run `funknode --zeroconf` and store one key. They stop in any order,
 * gracefully or by a power cut, and start in any order, with up to two new machines and one that is missing.
 */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { utf8 } from '../../src/base/bytes.ts';
import type { KvRequest } from '../../src/model/kv/kv.ts';
import { toLogLine } from '../../src/node/log/narrator.ts';
import { budget, TEST_SEED } from '../budget.ts';
import { machineStatusLines, missing } from './checkers/health.ts';
import { quietOptions } from './runs/options.ts';
import { form, leaderOf } from './stories/scenarios.ts';
import { type Machine, Simulation } from './world/simulation.ts';
import { mustBecome } from './runs/swarm.ts';
import { Trace } from './world/trace.ts';
import type { StoreResponse } from '../../src/model/kv/store-request.ts';

/** A run plays every nth of the 7,200 days, and n consecutive seeds play them all. A prime varies every part. */
const STRIDE = budget({ quick: 499, full: 149, long: 11 });
const DEFAULT_TIMING = { isTimingAdaptive: true };
const KEY = utf8('k');
const NEW = 'new';
/** Long enough for a machine to create a cluster, or to notice that another has stopped. */
const BETWEEN_MACHINES_MS = 8_000;

interface Day {
  /** Machine 0 is the leader. */
  readonly stops: readonly { readonly machine: number; readonly isGraceful: boolean }[];
  readonly starts: readonly (number | typeof NEW)[];
}

function orders<Item>(items: readonly Item[]): Item[][] {
  if (items.length === 0) return [[]];
  return [...new Set(items)].flatMap((first) =>
    orders(items.toSpliced(items.indexOf(first), 1)).map((rest) => [first, ...rest]),
  );
}

function allDays(newMachines: number): Day[] {
  const old = [0, 1, 2];
  const evenings = orders(old).flatMap((order) =>
    Array.from({ length: 8 }, (_, bits) =>
      order.map((machine, at) => ({ machine, isGraceful: (bits >> at) % 2 === 0 })),
    ),
  );
  const mornings = [old, ...old.map((absent) => old.toSpliced(absent, 1))].flatMap((present) =>
    orders([...present, ...Array<typeof NEW>(newMachines).fill(NEW)]),
  );
  return evenings.flatMap((stops) => mornings.map((starts) => ({ stops, starts })));
}

function call(simulation: Simulation, machine: Machine, request: KvRequest): StoreResponse {
  const responses: StoreResponse[] = [];
  machine.process?.callStore(request, (response) => responses.push(response));
  mustBecome(simulation, 'a response', () => (responses.length > 0 ? undefined : 'none'), 15_000);
  return responses[0] as StoreResponse;
}

function hasKey(simulation: Simulation, machine: Machine): boolean {
  const query = { key: KEY, rangeEnd: new Uint8Array(0), limit: 0, keysOnly: false, countOnly: false };
  const response = call(simulation, machine, { kind: 'read', query, consistency: 'linearizable' });
  return response.kind === 'done' && response.result.kind === 'range' && response.result.count === 1;
}

function play(simulation: Simulation, { stops, starts }: Day): void {
  for (let at = 0; at < 3; at++) simulation.addMachine('voter').settings = { hostName: `pc-${at}` };
  form(simulation);
  const leader = leaderOf(simulation);
  const old = [leader, ...simulation.machines.filter((machine) => machine !== leader)];
  const mutation = { kind: 'put', key: KEY, value: KEY, prevKv: false } as const;
  assert.equal(call(simulation, leader, { kind: 'mutate', mutation, session: undefined }).kind, 'done');
  simulation.watchers.push((_, event) => {
    const text = event.kind === 'waiting' ? event.text : event.kind === 'clusterConflict' ? event.advice : '';
    assert.doesNotMatch(text ?? '', /recover rejoin/);
  });
  for (const { machine: at, isGraceful } of stops) {
    const machine = old[at] as Machine;
    simulation.run(BETWEEN_MACHINES_MS);
    if (isGraceful) simulation.leave(machine);
    else simulation.crash(machine, 'poweredOff');
    mustBecome(simulation, 'the stop', () => machine.process?.name, 31_000);
  }
  for (const at of starts) {
    simulation.start(at === NEW ? simulation.addMachine('voter') : (old[at] as Machine));
    simulation.run(BETWEEN_MACHINES_MS);
  }
  mustBecome(simulation, 'one cluster', () => missing(simulation), 60_000);
  for (const machine of simulation.running()) assert.ok(hasKey(simulation, machine), `${machine.nodeId} has the key`);
}

describe('a LAN cluster on the next morning', () => {
  for (const newMachines of [0, 1, 2])
    it(`has its key with any two of its machines, and with ${newMachines} new machines`, () => {
      const failures: string[] = [];
      for (const [seed, day] of allDays(newMachines).entries()) {
        if ((seed + TEST_SEED) % STRIDE !== 0) continue;
        const simulation = new Simulation(quietOptions(seed + 1, DEFAULT_TIMING), new Trace());
        try {
          play(simulation, day);
        } catch (error) {
          failures.push([`day ${seed}: ${JSON.stringify(day)}`, error, ...machineStatusLines(simulation)].join('\n'));
        }
      }
      assert.equal(failures.length, 0, `${failures.length} days failed:\n${failures.slice(0, 3).join('\n')}`);
    });
});

it('a LAN cluster that is stopped gracefully warns only that the last node has lost the others', () => {
  for (const [seed, day] of allDays(0).entries()) {
    if (day.stops.some(({ isGraceful }) => !isGraceful) || day.starts.length < 3 || (seed + TEST_SEED) % 5 !== 0)
      continue;
    const simulation = new Simulation(quietOptions(seed + 1, { ...DEFAULT_TIMING, shards: 47 }), new Trace());
    const warnings: string[] = [];
    simulation.watchers.push(({ machine }, event) => {
      const isOwnRelease = event.kind === 'leaseLost' && simulation.machines[machine]?.hasLeft;
      const line = isOwnRelease ? undefined : toLogLine(event);
      if (line !== undefined && line.level !== 'info' && simulation.running().length > 1) warnings.push(line.text);
    });
    play(simulation, day);
    assert.deepEqual(warnings, [], `day ${seed}`);
  }
});
