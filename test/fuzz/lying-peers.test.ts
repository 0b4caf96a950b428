/**
 * Sends the members of a simulated cluster variations of the frames that they send each other. Raft trusts its peers,
 * so a node may stop with an explanation, but no frame may trigger an assertion or any other exception in the core.
 */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { ClusterEffect } from '../../src/core/cluster/messages.ts';
import { nodeIdOf } from '../../src/model/ids.ts';
import { decodePeerFrame, encodePeerFrame, type PeerFrame } from '../../src/wire/peer/peer-message.ts';
import { quietOptions } from '../sim/runs/options.ts';
import type { SimulatedProcess } from '../sim/world/process.ts';
import { type Machine, Simulation } from '../sim/world/simulation.ts';
import { Trace } from '../sim/world/trace.ts';
import { AwkwardValues, fuzzSeconds, fuzzSeeds } from './awkward-values.ts';
import { kindOf, PeerLies } from './services/peer-lies.ts';
import { tryDecode } from '../../src/wire/decoded.ts';
import { DecodeError } from '../../src/base/errors.ts';

const LIES_PER_SEED = 250;
const RECENT_MAX = 6;

/** A simulation that keeps recent frames of each kind, and skips the invariants that a lying member can violate. */
class LiedToSimulation extends Simulation {
  readonly recent: Map<string, PeerFrame[]> = new Map();

  override get turnsBetweenChecks(): number {
    return Number.POSITIVE_INFINITY;
  }

  override afterTurn(): void {
    this.turns += 1;
  }

  override onEffect(_process: SimulatedProcess, effect: ClusterEffect): void {
    const frame = effect.kind === 'sendPeer' ? tryDecode(() => decodePeerFrame(effect.bytes)) : undefined;
    if (frame === undefined || frame instanceof DecodeError) return;
    const kind = kindOf(frame.message);
    this.recent.set(kind, [...(this.recent.get(kind) ?? []), frame].slice(-RECENT_MAX));
  }

  override onStop(process: SimulatedProcess): void {
    this.crash(this.machines[process.machine] as Machine, 'killed');
  }
}

function lieTo(seed: number, lies: PeerLies): void {
  const values = new AwkwardValues(seed);
  const options = quietOptions(seed, { voters: 3, nonVoters: 1, shards: 16, snapshots: { entries: 10, trailing: 3 } });
  const simulation = new LiedToSimulation(options, new Trace());
  for (const kind of ['voter', 'voter', 'voter', 'non-voter'] as const) simulation.start(simulation.addMachine(kind));
  simulation.run(3_500);
  for (let count = 0; count < LIES_PER_SEED && simulation.running().length > 1; count++) {
    if (count % 50 === 10)
      simulation.request(values.pick(simulation.running()), {
        kind: values.pick(['drain', 'undrain', 'stepDown'] as const),
      });
    const samples = [...simulation.recent.values()];
    const members = [...new Set(samples.flat().flatMap(({ from, to }) => [from, to]))];
    const frame = values.pick(values.pick(samples));
    const to = values.chance(0.7) ? frame.to : values.pick(members);
    const how = { rate: values.pick([0.1, 0.3]), words: [...members, ...members.map(nodeIdOf)], lengthMax: 100 };
    const bytes = lies.about(values, frame.message, how, (message) => encodePeerFrame({ ...frame, to, message }));
    const receiver = simulation.processes().find(({ name }) => name === nodeIdOf(to));
    receiver?.post({ kind: 'peerFrame', bytes, sender: undefined });
    simulation.run(8);
  }
  simulation.run(2_000);
}

it('no well-formed frame from a peer causes an exception in the core', {
  timeout: 1_000 * (fuzzSeconds() + 600),
}, (test) => {
  const lies = new PeerLies();
  let count = 0;
  for (const seed of fuzzSeeds(Array.from({ length: 20 }, (_, at) => at + 1))) {
    try {
      lieTo(seed, lies);
    } catch (error) {
      assert.fail(`seed ${seed}: ${error instanceof Error ? error.stack : String(error)}`);
    }
    count += 1;
  }
  test.diagnostic(`${count} seeds`);
});
