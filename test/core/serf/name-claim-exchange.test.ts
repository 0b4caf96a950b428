/**
 * Tests two funknode processes with the same name, running from copies of one data directory or from different ones.
 * One keeps the name, and both agree on which.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { type NameClaim, outranks } from '../../../src/model/gossip/name-claim.ts';
import type { OwnClaim } from '../../../src/core/serf/messages.ts';
import { decodeNameClaim, encodeNameClaim } from '../../../src/wire/serf/name-claim.ts';
import { SerfWorld, type SerfNode } from './world.ts';

const claims: fc.Arbitrary<NameClaim> = plainRecord({
  node: fc.constant('n1'),
  clusterName: fc.constantFrom('', 'c1'),
  run: fc.constantFrom('a', 'b', 'c'),
  dataId: fc.constantFrom('', 's'),
  stage: fc.integer({ min: 0, max: 2 }),
  lastIndex: fc.integer({ min: 0, max: 2 }),
  term: fc.integer({ min: 0, max: 2 }),
  address: plainRecord({ host: fc.constantFrom('10.0.0.1', '10.0.0.2', '::1'), port: fc.integer({ min: 1, max: 3 }) }),
});

function plainRecord<T>(model: { [K in keyof T]: fc.Arbitrary<T[K]> }): fc.Arbitrary<T> {
  return fc.record(model, { noNullPrototype: true }) as fc.Arbitrary<T>;
}

function claim(now: number, dataId = 'same', lastIndex = 10, clusterName = 'c1'): () => OwnClaim {
  return () => ({ clusterName, dataId, stage: now, lastIndex, term: 1 });
}

function tags(dataId = 'same'): ReadonlyMap<string, string> {
  return new Map([
    ['fn.stamp', dataId],
    ['fn.cid', 'c'],
  ]);
}

function lossesOf(nodes: readonly SerfNode[]): number[] {
  return nodes.map((node) => node.heard('nameLost').length);
}

describe('the ranking of two processes with the same name', () => {
  it('is the same on both sides, for any two claims', async () => {
    await fc.assert(
      fc.property(claims, claims, (one, other) => {
        fc.pre(one.run !== other.run);
        assert.notEqual(outranks(one, other), outranks(other, one));
      }),
    );
  });

  it('prefers the process that is serving, then the longer log, then the lower address', () => {
    const base = { node: 'n1', clusterName: 'c1', run: 'a', dataId: 's', stage: 1, lastIndex: 5, term: 3 };
    const at = (port: number): NameClaim => ({ ...base, address: { host: '10.0.0.1', port } });
    assert.ok(outranks({ ...at(2), stage: 2 }, { ...at(1), lastIndex: 9 }));
    assert.ok(outranks({ ...at(2), lastIndex: 6 }, { ...at(1), term: 9 }));
    assert.ok(outranks({ ...at(1), run: 'b' }, at(2)));
  });

  it('is exchanged in a message that survives a round trip and whose decoder never throws', async () => {
    await fc.assert(
      fc.property(claims, fc.constantFrom('nameClaim' as const, 'nameClaimResponse' as const), (claim, kind) => {
        const message = { kind, claim, to: 'x' };
        const bytes = encodeNameClaim(message);
        assert.deepEqual(decodeNameClaim(bytes), message);
        for (let end = 1; end < bytes.length; end++)
          assert.equal(decodeNameClaim(bytes.subarray(0, end))?.kind, 'undecodable');
      }),
      { numRuns: 20 },
    );
  });
});

describe('two live processes with the same name', () => {
  it('resolve to the serving one within a second, whether either of them or a third node notices the conflict', () => {
    for (let seed = 1; seed <= 40; seed++) {
      const net = new SerfWorld(seed);
      const third = net.add('n9', { tags: tags('third') });
      const isCopy = seed % 2 === 0;
      const first = net.add('n1', { port: 9_001, tags: tags(), ownClaim: claim(2) });
      net.join(first, third);
      net.run(1_000);
      const dataId = isCopy ? 'same' : 'other';
      const second = net.add('n1', { port: 9_000, tags: tags(dataId), ownClaim: claim(0, dataId, 99) });
      net.join(second, seed % 3 === 0 ? first : third);
      net.run(1_000);
      assert.deepEqual(lossesOf([first, second]), [0, 1], `seed ${seed}`);
      assert.equal(third.serf.member('n1')?.address.port, 9_001);
      const lost = second.events.find((event) => event.kind === 'nameLost');
      assert.match(lost?.reason ?? '', /uses the name n1 at 10\.0\.0\.1:9001, and was there first$/);
      assert.equal(lost?.isCopy, isCopy);
    }
  });

  it('resolve to one if they start together and meet in any order, even if their stage changes in the meantime', () => {
    for (let seed = 1; seed <= 100; seed++) {
      const net = new SerfWorld(seed);
      const stands = [0, 0];
      const nodes = [0, 1].map((n) =>
        net.add('n1', { port: 9_000 + n, tags: tags(), ownClaim: () => claim(stands[n] as number)() }),
      ) as [SerfNode, SerfNode];
      net.join(nodes[0], nodes[1]);
      if (seed % 2 === 0) net.join(nodes[1], nodes[0]);
      net.run(seed % 7);
      stands[seed % 2] = 2;
      net.run(seed % 3);
      stands[1 - (seed % 2)] = 2;
      net.run(2_000);
      assert.equal(
        lossesOf(nodes).reduce((sum, count) => sum + count, 0),
        1,
        `seed ${seed}: ${lossesOf(nodes)}`,
      );
    }
  });

  it('remain in doubt only until the other responds or the attempt fails', () => {
    const net = new SerfWorld(3);
    const third = net.add('n9', { tags: tags('third') });
    const former = net.add('n1', { port: 9_000, tags: tags(), ownClaim: claim(2) });
    net.join(former, third);
    net.run(1_000);
    net.kill(former);
    const again = net.add('n1', { port: 9_001, tags: tags(), ownClaim: claim(0) });
    net.join(again, third);
    net.run(20);
    assert.equal(again.serf.isNameInDoubt, false, 'a process that is gone refuses at once');
    net.run(1_000);
    assert.equal(third.serf.member('n1')?.address.port, 9_001, 'its successor has the name');
    assert.deepEqual([again.heard('nameLost'), third.heard('nameConflict')], [[], []]);
  });

  it('remain in doubt for as long as the other is too busy to respond', () => {
    const net = new SerfWorld(5);
    const third = net.add('n9', { tags: tags('third') });
    const first = net.add('n1', { port: 9_000, tags: tags(), ownClaim: claim(2) });
    net.join(first, third);
    net.run(1_000);
    net.pause(first);
    const second = net.add('n1', { port: 9_001, tags: tags(), ownClaim: claim(0) });
    net.join(second, third);
    net.run(4_000);
    assert.deepEqual([second.serf.isNameInDoubt, second.heard('nameLost').length], [true, 0]);
    net.resume(first);
    net.run(100);
    assert.deepEqual(lossesOf([first, second]), [0, 1]);
  });

  it("both keep their name if a killed process's address now belongs to a node of another cluster", () => {
    for (const stage of [0, 2]) {
      const net = new SerfWorld(6);
      const third = net.add('n9', { tags: tags('third') });
      const former = net.add('n1', { port: 9_000, tags: tags(), ownClaim: claim(1) });
      net.join(former, third);
      net.run(1_000);
      net.kill(former);
      const foreign = net.add('n1', {
        port: 9_000,
        tags: tags('foreign'),
        ownClaim: claim(stage, 'foreign', 99, 'c2'),
      });
      const again = net.add('n1', { port: 9_001, tags: tags(), ownClaim: claim(1) });
      net.join(again, third);
      net.run(3_000);
      assert.deepEqual(lossesOf([foreign, again]), [0, 0]);
      assert.equal(third.serf.member('n1')?.address.port, 9_001, 'its successor has the name');
    }
  });

  it('are not reported if the first is dead and the second is the same node returning without its data', () => {
    const net = new SerfWorld(4);
    const third = net.add('n9', { tags: tags('third') });
    const former = net.add('n1', { port: 9_000, tags: tags(), ownClaim: claim(2) });
    net.join(former, third);
    net.run(1_000);
    net.kill(former);
    const again = net.add('n1', { port: 9_001, tags: tags('new'), ownClaim: claim(0, 'new') });
    net.join(again, third);
    net.run(3_000);
    assert.equal(third.serf.member('n1')?.address.port, 9_001);
    assert.deepEqual([third.heard('nameConflict'), again.heard('nameConflict')], [[], []]);
  });
});
