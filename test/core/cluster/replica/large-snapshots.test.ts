/** Tests snapshots that are handled in parts, in complete nodes on a simulated network. See raft.md 10.5. */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { concatBytes } from '../../../../src/base/bytes.ts';
import { DecodeError } from '../../../../src/base/errors.ts';
import { inOneTurn } from '../../../../src/base/steps.ts';
import type { ClusterOutcome } from '../../../../src/core/cluster/messages.ts';
import { ImageDecoder, ImageStream } from '../../../../src/core/cluster/replica/image-stream.ts';
import { ReplicatedState } from '../../../../src/core/cluster/replica/replicated-state.ts';
import { missing, missingVoters } from '../../../sim/checkers/health.ts';
import type { Machine, Simulation } from '../../../sim/world/simulation.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { callStore, cluster, getOperation, leaderOf, one, putOperation, store, valueIn } from '../kv/kv-calls.ts';

const NO_SHARDS = new Uint8Array();
const SETTINGS = { snapshots: { entries: 1_000, bytes: 8_000, trailing: 2, digests: 4, partBytes: 256 } };

function write(simulation: Simulation, count: number, fill: string): void {
  for (let i = 0; i < count; i++)
    assert.equal(
      callStore(simulation, leaderOf(simulation), store(putOperation(`k${i}`, fill.repeat(700)))).kind,
      'done',
    );
}

function copyOf(simulation: Simulation, inParts: boolean): Extract<ClusterOutcome, { kind: 'copy' }> {
  const outcomes: ClusterOutcome[] = [];
  leaderOf(simulation).process?.request({ kind: 'copy', inParts }, (outcome) => outcomes.push(outcome));
  mustBecome(simulation, 'a copy', () => (outcomes.length > 0 ? undefined : 'no answer'), 1_000);
  assert(outcomes[0]?.kind === 'copy');
  return outcomes[0];
}

describe('a large snapshot', () => {
  it('replaces the state of a stale voter, which holds one state at a time and serves no read in between', () => {
    const simulation = cluster(51, { settings: [SETTINGS, SETTINGS, SETTINGS] });
    write(simulation, 30, 'a');
    const stale = simulation.machines.find((machine) => machine !== leaderOf(simulation)) as Machine;
    simulation.crash(stale, 'killed');
    write(simulation, 30, 'b');
    simulation.start(stale);
    const { process } = stale;
    assert(process !== undefined);
    const values: (string | undefined)[] = [];
    let keysWhileReading: number | undefined;
    const post = process.post.bind(process);
    process.post = (input) => {
      post(input);
      if (input.kind === 'snapshotPartDone' && input.bytes.length > 0)
        keysWhileReading = process.cluster.stats().kv.keys;
      if (input.kind !== 'snapshotInstalled') return;
      process.callStore(store(getOperation('k29'), 'stale'), (answer) => values.push(valueIn(answer)));
    };
    mustBecome(simulation, 'a read', () => (values.length > 0 ? undefined : 'no answer'), 10_000);
    assert.deepEqual([keysWhileReading, values], [0, ['b'.repeat(700)]]);
    write(simulation, 10, 'c');
    assert.equal(valueIn(callStore(simulation, stale, store(getOperation('k9')))), 'c'.repeat(700));
  });

  it('reaches a voter that was replaced while it was down, even if the transfer takes seconds', () => {
    // With room for more voters, the leader would add it as a learner and send the snapshot itself.
    const settings = { votersWanted: 3, snapshots: { ...SETTINGS.snapshots, partBytes: 32 } };
    const simulation = cluster(53, { voters: 4, settings: [settings, settings, settings, settings] });
    const replaced = simulation.machines.find((machine) => simulation.view(machine)?.role === 'Follower') as Machine;
    simulation.crash(replaced, 'killed');
    mustBecome(simulation, 'its replacement', () => missingVoters(simulation), 180_000);
    write(simulation, 200, 'a');
    // After a restart, the other nodes can no longer send the entries that it missed.
    const others = simulation.running();
    simulation.run(1_000);
    for (const machine of others) simulation.crash(machine, 'killed');
    for (const machine of others) simulation.start(machine);
    mustBecome(simulation, 'the restart', () => missing(simulation, 'gossip may lag'), 30_000);
    simulation.start(replaced);
    const isBack = (): string | undefined =>
      simulation.view(replaced)?.state === 'Operational' ? undefined : 'it is not Operational';
    const tookMs = mustBecome(simulation, 'its return', isBack, 20_000);
    assert.ok(tookMs > 2_000, `the transfer was too short for this test: ${tookMs} ms`);
    assert.equal(valueIn(callStore(simulation, replaced, store(getOperation('k199'), 'stale'))), 'a'.repeat(700));
  });

  it('has the same bytes in parts as in one piece, even if the store changes while it is read', () => {
    const simulation = cluster(52, { voters: 1, settings: [SETTINGS] });
    const ask = (request: Parameters<typeof callStore>[2]) => callStore(simulation, leaderOf(simulation), request);
    ask({ kind: 'grantLease', id: '7', ttlSeconds: 100 });
    write(simulation, 20, 'a');
    ask(store(putOperation('k1', 'leased', '7')));
    ask(store({ kind: 'delete', ...one('k2'), prevKv: false }));
    const { copy } = copyOf(simulation, false);
    const { parts } = copyOf(simulation, true);
    assert(parts !== undefined);
    write(simulation, 20, 'b');
    assert.equal(ask({ kind: 'compact', revision: 40 }).kind, 'done');
    assert.deepEqual(concatBytes([...parts.parts]), copy.image);
    parts.close();

    const state = new ReplicatedState();
    state.restore(copy.meta, copy.image);
    const whole = state.image(NO_SHARDS);
    const stream = new ImageStream(inOneTurn(state.openImage(NO_SHARDS)), 100);
    for (const offset of [5_000, 5_000, 17, whole.length - 1, 0])
      assert.deepEqual(stream.read(offset), whole.slice(offset, offset + 100));

    for (const size of [7, 1_000, whole.length]) {
      const decode = (bytes: Uint8Array): ImageDecoder['result'] => {
        const decoder = new ImageDecoder(bytes.length);
        for (let at = 0; at < bytes.length; at += size) {
          assert.equal(decoder.result, undefined);
          decoder.push(bytes.subarray(at, at + size));
        }
        return decoder.result;
      };
      const image = decode(whole);
      assert(image !== undefined && !(image instanceof DecodeError));
      const restored = new ReplicatedState();
      restored.replaceBy(copy.meta, image);
      assert.deepEqual(restored.image(NO_SHARDS), whole);
      assert(decode(whole.subarray(0, 3_000)) instanceof DecodeError);
    }
  });
});
