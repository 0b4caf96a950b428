/**
 * Tests edge cases of leases, plans and grants: late responses, former leaders, urgent plans and counters. Each test
 * uses a single Sharding instance or a single plan.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { DEFAULT_SHARD_SETTINGS } from '../../../src/model/shards/shard-settings.ts';
import { countLoads, type Plan, type PlanRequest, planShards } from '../../../src/core/sharding/placement/planner.ts';
import { boot, leaderOfTwo, node, ownersOf, Rig } from './rig.ts';

describe('sharding: holder edge cases', () => {
  it('renewals have increasing sequence numbers, and report the newest response rather than the last to arrive', () => {
    const rig = new Rig().follow('l');
    const [first] = rig.renewals();
    rig.pass(100);
    const [second] = rig.renewals();
    assert.ok(first !== undefined && second !== undefined && second.seq > first.seq);
    rig.grantFor(second).grantFor(first).pass(100);
    assert.equal(rig.renewals()[0]?.respondedSeq, second.seq);
  });

  it('O-16: a refusal also counts as a response, because it shows that the leader is alive', () => {
    const rig = new Rig().follow('l');
    const [renewal] = rig.renewals();
    assert.ok(renewal !== undefined);
    assert.equal(rig.machine.respondedAt, Number.NEGATIVE_INFINITY);
    rig.pass(30);
    const { node: self, boot: itsBoot, seq } = renewal;
    rig.receive({ kind: 'refusal', node: self, boot: itsBoot, seq, term: rig.term, reason: 'behind' });
    assert.equal(rig.machine.respondedAt, rig.now);
    rig.pass(30);
    rig.receive({ kind: 'refusal', node: self, boot: boot(9), seq: seq + 1, term: rig.term, reason: 'behind' });
    assert.equal(rig.machine.respondedAt, rig.now - 30, 'another boot was meant');
  });
});

describe('sharding: leader edge cases', () => {
  it('grants, refusals, renewals and departed holders are each counted once', () => {
    const rig = leaderOfTwo();
    const { grantsGiven, grantsRefused } = rig.machine.stats;
    rig.hear('b');
    assert.equal(rig.machine.stats.grantsGiven, grantsGiven + 1);
    rig.hear('a', { boot: boot(7) });
    assert.equal(rig.machine.stats.grantsRefused, grantsRefused + 1);
    const fresh = new Rig();
    const { stats } = fresh.machine;
    assert.deepEqual(
      Object.values(stats).filter((count) => typeof count === 'number' && count !== 0),
      [],
      JSON.stringify(stats),
    );
    assert.equal(new Rig().follow('l').machine.stats.renewalsSent, 1);
  });

  it('the statistics describe the current map and count the shards that it moves', () => {
    const rig = leaderOfTwo();
    assert.equal(rig.machine.stats.shardCount, 6);
    assert.equal(rig.machine.stats.mapVersion, 1);
    assert.equal(rig.machine.stats.shardsOwned, 3);
    assert.equal(rig.told.filter(({ kind }) => kind === 'mapChanged').length, 1);
    assert.equal(rig.told.filter(({ kind }) => kind === 'mapProposed').length, 1);
    assert.deepEqual([rig.machine.stats.commits, rig.machine.stats.shardsMoved], [0, 0], 'that of another leader');
    rig.hear('c').pass(25);
    rig.applyAppended();
    rig.step({ kind: 'released', version: rig.lastIndex });
    rig.hear('b', { releasedVersion: rig.lastIndex }).pass(1);
    rig.applyAppended();
    assert.deepEqual([rig.machine.stats.commits, rig.machine.stats.shardsMoved], [1, 2]);
  });

  it('O-22: a drain does not wait for a rate limit token that a new node has used', () => {
    const rig = leaderOfTwo({ mapsPerSecond: 1 });
    rig.hear('c').pass(25);
    rig.applyAppended();
    rig.step({ kind: 'released', version: rig.lastIndex });
    rig.hear('b', { releasedVersion: rig.lastIndex }).pass(1);
    assert.equal(rig.applyAppended().kind, 'shardCommit');
    rig.hear('b').hear('c').pass(25).hear('d').pass(25);
    assert.equal(rig.of('append').length, 0, 'a newcomer waits');
    rig.hear('b', { wantsShards: false }).pass(25);
    assert.equal(rig.unapplied?.kind, 'shardPropose');
    assert.ok(!ownersOf(rig.unapplied).includes('b'));
  });
});

describe('sharding: planner edge cases', () => {
  const plan = (ownerOf: string, takers: string, request: Partial<PlanRequest> = {}, standby?: string): Plan => {
    const names = [...new Set([...ownerOf, ...(standby ?? '')])].sort();
    const column = (letters: string): Uint16Array => Uint16Array.from(letters, (letter) => names.indexOf(letter));
    const owners = names.map((name, i) => ({ node: node(name), boot: boot(1), workerId: i + 2 }));
    const made = planShards({
      shardCount: ownerOf.length,
      previous: { owners, ownerOf: column(ownerOf), ...(standby !== undefined && { standbys: [column(standby)] }) },
      candidates: [...takers].map((name) => ({ node: node(name), boot: boot(1) })),
      workerIds: { last: 20 },
      ...request,
    });
    assert.ok(made !== undefined);
    return made;
  };
  const told = ({ owners, ownerOf }: Plan): string => Array.from(ownerOf, (owner) => owners[owner]?.node).join('');

  it("the remainder shard goes to the standby of the dead node's shards", () => {
    assert.equal(told(plan('aabbccc', 'ab', {}, 'bbaabbb')), 'aabbbbb');
    const toB = countLoads(plan('aabbccc', 'ab', { isFinal: true }, 'bbaabbb').ownerOf, 2);
    const toA = countLoads(plan('aabbccc', 'ab', { isFinal: true }, 'bbaaaaa').ownerOf, 2);
    assert.deepEqual(
      [[...toB], [...toA]],
      [
        [3, 4],
        [4, 3],
      ],
    );
  });

  it('with a move cap, an excluded node gives up that many shards per map, and other shards stay', () => {
    const settings = { ...DEFAULT_SHARD_SETTINGS, moveCap: 1, excluded: [node('c')] };
    const once = plan('aabbcc', 'abc', { settings });
    assert.equal(told(once), 'aabbca');
    const free = plan('aabbcc', 'abc', { settings: { ...settings, moveCap: 0 } });
    assert.equal(told(free), 'aabbba');
    const stranger = plan('aabbdd', 'abdc', { settings });
    assert.equal(told(stranger), 'aabbdd', 'who is excluded and has nothing matters to nobody');
    const leaving = plan('aabbcc', 'ab', {
      settings: { ...settings, excluded: [] },
      restricted: { leaving: new Set([2]) },
    });
    assert.equal(told(leaving), 'aabbca');
  });
});
