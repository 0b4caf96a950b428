import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { randomBelow, SeededRandom } from '../../../../src/base/random.ts';
import { type Peer, PeerTable } from '../../../../src/core/cluster/peers/peer-table.ts';

describe('the peer table', () => {
  it('matches a table that is rebuilt after every change', () => {
    const random = new SeededRandom(7);
    const pick = (count: number): number => randomBelow(random, count);
    const table = new PeerTable();
    const model = new Map<string, Peer>();
    for (let step = 0; step < 1_000; step++) {
      const node = `n${pick(12)}`;
      const fields = {
        node,
        member: `${node}@${pick(2)}`,
        kind: pick(2) ? 'voter' : 'non-voter',
        isAlive: pick(2) > 0,
      };
      const before = model.get(node);
      const peer = pick(4) === 0 ? undefined : (fields as Peer);
      if (peer === undefined) model.delete(node);
      else model.set(node, peer);
      table.set(node, peer);
      // A gossip member that is not a peer may have any name.
      table.set(fields.member, undefined);
      const all = [...model.values()].sort((a, b) => (a.node < b.node ? -1 : 1));
      assert.deepEqual(
        [table.all, table.alive, table.dead, table.voters],
        [
          all,
          all.filter((one) => one.isAlive),
          all.filter((one) => !one.isAlive),
          all.filter((one) => one.kind === 'voter'),
        ],
      );
      for (const one of all) assert.ok(table.get(one.node) === one && table.get(one.member) === one);
      if (before !== undefined && before.member !== peer?.member) assert.equal(table.get(before.member), undefined);
    }
  });
});
