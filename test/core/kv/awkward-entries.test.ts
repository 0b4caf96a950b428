/**
 * Tests that no committed entry can crash a replica or prevent it from starting, and that the results that a replica
 * builds do not affect its state.
 */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { crc32c } from '../../../src/base/crc32c.ts';
import { SeededRandom } from '../../../src/base/random.ts';
import { ReplicatedState } from '../../../src/core/cluster/replica/replicated-state.ts';
import { ResultLimits } from '../../../src/core/kv/kv.ts';
import type { ClusterId } from '../../../src/model/ids.ts';
import { budget } from '../../budget.ts';
import { AwkwardEntries } from './awkward-entries.ts';

const ENTRIES = 300;
const NO_SHARDS = new Uint8Array();
/** The CRC-32C checksums of the snapshots that version 0.2.0 writes after the entries of seeds 1 and 2. */
const SNAPSHOTS_OF_0_2_0: readonly number[] = [2394691818, 928434116];

/**
 * Applies the entries of a seed to replicas that differ in the results they build, and returns the checksum of their
 * common snapshot.
 */
function applySeed(seed: number, replies: Set<string>): number {
  const random = new SeededRandom(seed);
  const entries = new AwkwardEntries(random);
  const leader = new ReplicatedState();
  const smallLeader = new ReplicatedState();
  const follower = new ReplicatedState();
  let restarted = new ReplicatedState();
  for (let at = 1; at <= ENTRIES; at++) {
    const entry = entries.next(leader.kv.revision);
    const applied = leader.apply(entry, new ResultLimits());
    if (applied.kind === 'kv')
      for (const reply of applied.replies) replies.add(reply.kind === 'done' ? reply.result.kind : reply.code);
    smallLeader.apply(entry, new ResultLimits(128));
    follower.apply(entry);
    restarted.apply(entry);
    if (at % 25 === 0) {
      const meta = restarted.metaFor('c' as ClusterId);
      const image = restarted.image(NO_SHARDS);
      restarted = new ReplicatedState();
      restarted.restore(meta, image);
    }
    for (const other of [smallLeader, follower, restarted])
      assert.equal(other.digest(NO_SHARDS), leader.digest(NO_SHARDS), `seed ${seed}, entry ${at}`);
    // The digest does not cover the replies that sessions keep, but the snapshot does.
    if (at % 25 === 0)
      for (const other of [smallLeader, follower])
        assert.equal(crc32c(other.image(NO_SHARDS)), crc32c(leader.image(NO_SHARDS)), `seed ${seed}, entry ${at}`);
  }
  return crc32c(leader.image(NO_SHARDS));
}

it('leaders, followers and restarted replicas reach the same state as version 0.2.0', () => {
  const replies = new Set<string>();
  const snapshots = Array.from({ length: budget({ quick: 2, full: 25, long: 3_000 }) }, (_, at) =>
    applySeed(at + 1, replies),
  );
  assert.deepEqual(snapshots.slice(0, SNAPSHOTS_OF_0_2_0.length), SNAPSHOTS_OF_0_2_0);
  for (const kind of ['put', 'delete', 'txn', 'session', 'INVALID', 'SESSION_EXPIRED'])
    assert(replies.has(kind), `the generator produced no reply of the kind ${kind}`);
});
