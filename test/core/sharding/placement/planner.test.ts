import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { Owner } from '../../../../src/model/shards/shard-map.ts';
import {
  countLoads,
  type Plan,
  type PlanRequest,
  planShards,
} from '../../../../src/core/sharding/placement/planner.ts';
import type { OwnerPair } from '../../../../src/core/sharding/rules.ts';
import { boot, node } from '../rig.ts';

const pair = (name: string, itsBoot = 1): OwnerPair => ({ node: node(name), boot: boot(itsBoot) });
const names = (count: number): OwnerPair[] =>
  Array.from({ length: count }, (_, i) => pair(`n${String(i).padStart(3, '0')}`));

function plan(request: Partial<PlanRequest> & { readonly shardCount: number }): Plan {
  const defaults = {
    previous: undefined,
    candidates: [],
    workerIds: { last: 16_383 },
  };
  const made = planShards({ ...defaults, ...request });
  assert.ok(made !== undefined);
  return made;
}

function loadsOf({ owners, ownerOf }: Plan): number[] {
  return [...countLoads(ownerOf, owners.length)];
}

/** Counts the shards that are owned by a different process than before. */
function moves(before: Plan, after: Plan): number {
  const key = (map: Plan, shard: number): string => {
    const owner = map.owners[map.ownerOf[shard] as number] as Owner;
    return `${owner.node} ${owner.boot}`;
  };
  return Array.from(before.ownerOf, (_, shard) => key(before, shard) === key(after, shard)).filter((same) => !same)
    .length;
}

interface Situation {
  readonly shardCount: number;
  readonly before: Plan;
  readonly frozen: ReadonlySet<number>;
  readonly candidates: readonly OwnerPair[];
}

/**
 * Generates arbitrary, possibly uneven maps with new nodes and with owners that stay, are frozen, are gone or have
 * restarted.
 */
const situations: fc.Arbitrary<Situation> = fc
  .record({
    ownerOf: fc.array(fc.nat(7), { minLength: 1, maxLength: 40 }),
    statuses: fc.array(fc.constantFrom('stays', 'stays', 'frozen', 'gone', 'reborn'), { minLength: 8, maxLength: 8 }),
    newcomers: fc.nat(4),
  })
  .map(({ ownerOf, statuses, newcomers }) => {
    const owners = names(8).map((owner, i) => ({ ...owner, workerId: i + 2 }));
    const frozen = new Set(statuses.flatMap((status, i) => (status === 'frozen' ? [i] : [])));
    const old = owners.flatMap((owner, i): OwnerPair[] => {
      if (statuses[i] === 'stays') return [pair(owner.node)];
      return statuses[i] === 'reborn' ? [pair(owner.node, 2)] : [];
    });
    const added = Array.from({ length: newcomers }, (_, i) => pair(`m${i}`));
    const candidates = [...added, ...old];
    const before = { owners, ownerOf: Uint16Array.from(ownerOf) };
    return {
      shardCount: ownerOf.length,
      before,
      frozen,
      candidates: candidates.length > 0 ? candidates : [pair('m9')],
    };
  });

function planFor(situation: Situation): Plan {
  const { shardCount, before, frozen, candidates } = situation;
  return plan({ shardCount, previous: before, restricted: { frozen }, candidates, workerIds: { last: 9 } });
}

/**
 * Computes the minimum number of moves for any even assignment by trying every distribution of the remainder shards. A
 * candidate keeps its shards up to its share, and all other shards move. A restarted process counts as staying, because
 * the plan can only prefer it.
 */
function fewestMoves(situation: Situation): number {
  const { shardCount, before, frozen, candidates } = situation;
  const loads = countLoads(before.ownerOf, before.owners.length);
  const held = candidates.map(({ node: name }) => {
    const place = before.owners.findIndex((owner) => owner.node === name);
    return place < 0 ? 0 : (loads[place] as number);
  });
  let rest = shardCount;
  let stay = 0;
  for (const place of frozen) {
    rest -= loads[place] as number;
    stay += loads[place] as number;
  }
  const even = Math.floor(rest / candidates.length);
  const odd = rest % candidates.length;
  let most = 0;
  for (let chosen = 0; chosen < 1 << candidates.length; chosen++) {
    const bits = Array.from(candidates, (_, i) => (chosen >> i) & 1);
    if (bits.reduce((sum, bit) => sum + bit, 0) !== odd) continue;
    most = Math.max(
      most,
      held.reduce((sum, load, i) => sum + Math.min(load, even + (bits[i] as number)), 0),
    );
  }
  return shardCount - stay - most;
}

/** Counts the shards that changed their node. Shards that a restarted process keeps do not count as moved. */
function nodeMoves(before: Plan, after: Plan): number {
  const nameOf = (map: Plan, shard: number): string | undefined => map.owners[map.ownerOf[shard] as number]?.node;
  return Array.from(before.ownerOf, (_, shard) => nameOf(before, shard) === nameOf(after, shard)).filter((x) => !x)
    .length;
}

describe('sharding: the planner', () => {
  it('distributes an empty map evenly, giving the remainder shards to the lowest node IDs', () => {
    assert.deepEqual(loadsOf(plan({ shardCount: 10_000, candidates: names(3) })), [3334, 3333, 3333]);
    assert.deepEqual(loadsOf(plan({ shardCount: 3, candidates: names(5) })), [1, 1, 1, 0, 0]);
  });

  it('returns no plan if there are no candidates', () => {
    const request = { shardCount: 5, previous: undefined, workerIds: { last: 2 } };
    assert.equal(planShards({ ...request, candidates: [] }), undefined);
  });

  it('moves no more shards than balancing requires, compared with every even assignment', async () => {
    await fc.assert(
      fc.property(situations, (situation) => {
        assert.equal(nodeMoves(situation.before, planFor(situation)), fewestMoves(situation));
      }),
      { numRuns: 400 },
    );
  });

  it('keeps loads within one shard of each other, and leaves frozen owners unchanged', async () => {
    await fc.assert(
      fc.property(situations, (situation) => {
        const after = planFor(situation);
        const loads = loadsOf(after);
        const free: number[] = [];
        for (const [i, owner] of after.owners.entries()) {
          const before = situation.before.owners.findIndex((other) => other.node === owner.node);
          if (!situation.frozen.has(before)) {
            free.push(loads[i] as number);
            continue;
          }
          for (let shard = 0; shard < situation.shardCount; shard++) {
            assert.equal(after.ownerOf[shard] === i, situation.before.ownerOf[shard] === before);
          }
        }
        assert.ok(Math.max(...free) - Math.min(...free) <= 1);
      }),
      { numRuns: 400 },
    );
  });

  it('is deterministic, and does not change its own plan', async () => {
    await fc.assert(
      fc.property(situations, (situation) => {
        const after = planFor(situation);
        assert.deepEqual(planFor(situation), after);
        const { shardCount, candidates } = situation;
        const stillFrozen = new Set(
          after.owners.flatMap((owner, i) => (candidates.some(({ node: name }) => name === owner.node) ? [] : [i])),
        );
        const again = plan({
          shardCount,
          previous: after,
          restricted: { frozen: stillFrozen },
          candidates,
          workerIds: { last: 9 },
        });
        assert.equal(moves(after, again), 0);
      }),
      { numRuns: 400 },
    );
  });

  it('keeps owners sorted by node ID, with unique nodes and worker IDs', async () => {
    await fc.assert(
      fc.property(situations, (situation) => {
        const { owners } = planFor(situation);
        for (let i = 1; i < owners.length; i++) {
          assert.ok((owners[i - 1] as Owner).node < (owners[i] as Owner).node);
        }
        assert.equal(new Set(owners.map((owner) => owner.workerId)).size, owners.length);
      }),
    );
  });

  it("moves only one node's share when one of 50 nodes leaves or returns", () => {
    const full = plan({ shardCount: 10_000, candidates: names(50) });
    const rest = names(50).slice(0, 49);
    const out = plan({ shardCount: 10_000, previous: full, candidates: rest });
    assert.equal(moves(full, out), 200);
    const back = plan({ shardCount: 10_000, previous: out, candidates: names(50) });
    assert.equal(moves(out, back), 200);
  });

  it('gives a restarted process the shards of its previous boot, with a new worker ID', () => {
    const before = plan({ shardCount: 9, candidates: [pair('a'), pair('b'), pair('c')] });
    const reborn = [pair('a'), pair('b', 2), pair('c')];
    const after = plan({ shardCount: 9, previous: before, candidates: reborn, workerIds: { last: 4 } });
    assert.deepEqual([...after.ownerOf], [...before.ownerOf]);
    assert.equal(moves(before, after), 3);
    assert.deepEqual(
      after.owners.map((owner) => owner.workerId),
      [2, 5, 4],
    );
  });

  it('assigns each worker ID once before wrapping around, and then skips those in use', () => {
    const before = plan({ shardCount: 4, candidates: [pair('a')], workerIds: { last: 16_381 } });
    assert.equal(before.owners[0]?.workerId, 16_382);
    const after = plan({
      shardCount: 4,
      previous: before,
      candidates: [pair('a'), pair('b'), pair('c')],
      workerIds: { last: 16_382 },
    });
    assert.deepEqual(
      after.owners.map((owner) => owner.workerId),
      [16_382, 16_383, 2],
    );
    const third = plan({
      shardCount: 4,
      previous: after,
      candidates: [pair('c'), pair('d')],
      workerIds: { last: 16_381 },
    });
    assert.equal(third.owners[1]?.workerId, 3, 'a and b are still in the map it replaces');
  });

  it('lets a process keep the worker ID that an abandoned map assigned to it', () => {
    const promised = [{ ...pair('b'), workerId: 7 }];
    const made = plan({ shardCount: 2, candidates: [pair('a'), pair('b')], workerIds: { last: 7, promised } });
    assert.deepEqual(
      made.owners.map((owner) => owner.workerId),
      [8, 7],
    );
  });
});
