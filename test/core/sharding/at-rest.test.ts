import assert from 'node:assert/strict';
import { it } from 'node:test';
import { Rig } from './rig.ts';

it('a leader does not rescan its shards while owners renew, but still plans when one goes silent', () => {
  const rig = new Rig();
  rig
    .propose(
      [
        ['a', 1],
        ['b', 1],
      ],
      [0, 0, 0, 1, 1, 1],
    )
    .commit();
  rig.lead({ leaseUntil: Number.POSITIVE_INFINITY }).hear('b');
  const map = rig.machine.activeMap();
  assert.ok(map !== undefined);
  const { ownerOf } = map;
  let reads = 0;
  const get = (): Uint16Array => {
    reads += 1;
    return ownerOf;
  };
  Object.defineProperty(map, 'ownerOf', { get });
  // Bypass the rig, because its checks read the map.
  for (let round = 0; round < 30; round++) {
    rig.now += 100;
    rig.machine.step({ kind: 'received', message: rig.renewal('b') }, rig.now, []);
  }
  assert.equal(reads, 0);
  assert.equal(rig.pass(1_000).unapplied?.kind, 'shardPropose');
});
