/**
 * Tests how a leader reports what it would plan, whether its shards are settled, and what it waits for before the first
 * map.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { NO_TRAITS } from '../../../../src/core/sharding/placement/targets.ts';
import type { Term } from '../../../../src/model/ids.ts';
import type { ShardPlanReport, ShardWhatIf } from '../../../../src/model/shards/shard-plan.ts';
import type { ShardSettings } from '../../../../src/model/shards/shard-settings.ts';
import { shardingConfig, validateShardingConfig, warnShardingConfig } from '../../../../src/core/sharding/config.ts';
import { ClockRates } from '../../../../src/core/sharding/leases/clock-rates.ts';
import { Chance } from '../../../sim/world/chance.ts';
import { leaderOfTwo, node, ownersOf, Rig } from '../rig.ts';
import { runToEnd } from '../../../../src/core/sharding/placement/slices.ts';

function configure(rig: Rig, fields: Partial<ShardSettings>): void {
  const { settings } = rig.machine;
  const { term } = rig;
  rig.apply({ kind: 'shardConfigure', term, expects: settings.version, settings: { ...settings, ...fields } });
  rig.pass(25);
}

function ask(rig: Rig, question: Partial<ShardWhatIf>): ShardPlanReport {
  const answer = runToEnd(
    rig.machine.whatIf({ without: [], joined: [], change: {}, ...question }, rig.now) ?? assert.fail(),
  );
  assert.ok(!('problem' in answer), JSON.stringify(answer));
  return answer;
}

function problem(rig: Rig, question: Partial<ShardWhatIf>): string {
  const answer = runToEnd(
    rig.machine.whatIf({ without: [], joined: [], change: {}, ...question }, rig.now) ?? assert.fail(),
  );
  assert.ok('problem' in answer);
  return answer.problem;
}

function after({ nodes }: ShardPlanReport): string {
  return nodes.map(({ node: name, after: count }) => `${name}${count}`).join(' ');
}

describe('sharding: a what-if plan', () => {
  it('covers no change, nodes that join in any order, a node that dies, and both', () => {
    const rig = leaderOfTwo();
    assert.deepEqual([ask(rig, {}).moved, after(ask(rig, {}))], [0, 'a3 b3']);
    const grown = ask(rig, { joined: [node('d'), node('c')] });
    assert.deepEqual([after(grown), grown.moved], ['a2 b2 c1 d1', 2]);
    const dead = ask(rig, { without: [node('b')] });
    assert.equal(after(dead), 'a6 b0');
    assert.deepEqual(
      dead.moves.map(({ reason, count }) => [reason, count]),
      [['death', 3]],
    );
    assert.equal(after(ask(rig, { without: [node('b')], joined: [node('c')] })), 'a3 b0 c3');
    assert.equal(after(ask(rig, { joined: [node('b')] })), 'a3 b3', 'it is here already');
    assert.equal(rig.owners(), 'aaabbb', 'nothing has changed');
  });

  it('covers a change of settings', () => {
    const rig = leaderOfTwo();
    assert.equal(after(ask(rig, { change: { exclude: [node('b')] } })), 'a6 b0');
    assert.equal(after(ask(rig, { change: { nodeWeights: new Map([[node('a'), 2]]) } })), 'a4 b2');
    assert.match(problem(rig, { change: { replicas: 99 } }), /./);
  });

  it('moves nothing without a member that has no shards', () => {
    const rig = leaderOfTwo();
    rig.step({ kind: 'traits', nodes: new Map([[node('z'), NO_TRAITS]]) });
    assert.equal(ask(rig, { without: [node('z')] }).moved, 0);
  });

  it('is unavailable for unknown nodes, with no nodes left, before the first plan, and on a non-leader', () => {
    const rig = leaderOfTwo();
    assert.match(problem(rig, { without: [node('z')] }), /^node z owns no shards/);
    assert.match(problem(rig, { without: [node('a'), node('b')] }), /no node would be left/);
    const fresh = new Rig().lead({ isReady: false });
    const question = { without: [], joined: [], change: {} };
    assert.equal(fresh.machine.whatIf(question, fresh.now), undefined);
    assert.equal(new Rig().machine.whatIf(question, 0), undefined);
  });

  it('keeps the drain reason for a draining owner, unless the request removes that owner', () => {
    const rig = leaderOfTwo();
    rig.hear('b', { wantsShards: false });
    const moves = (question: Partial<ShardWhatIf>): string[] =>
      ask(rig, question).moves.map(({ from, to, count, reason }) => `${count} from ${from} to ${to}: ${reason}`);
    assert.deepEqual(moves({ joined: [node('c')] }), ['3 from b to c: drain']);
    assert.deepEqual(moves({ without: [node('b')], joined: [node('c')] }), ['3 from b to c: death']);
  });
});

describe('sharding: shards', () => {
  it('are settled as long as the map matches the plan and every owner renews', () => {
    const rig = leaderOfTwo();
    rig.pass(30);
    assert.equal(rig.machine.unsettled(rig.now), undefined);
    for (let i = 0; i < 20; i++) {
      rig.pass(100).hear('b');
      assert.equal(rig.machine.unsettled(rig.now), undefined);
    }
    rig.pass(shardingConfig().silentAfterMs + 1);
    assert.match(rig.machine.unsettled(rig.now) ?? '', /^node b owns shards but is not renewing its lease/);
  });

  it('are not settled while a map is pending, or on any node other than a ready leader', () => {
    const rig = leaderOfTwo();
    assert.match(new Rig().machine.unsettled(0) ?? '', /is not the leader/);
    assert.match(new Rig().lead().machine.unsettled(1_000) ?? '', /no shard map/);
    rig.hear('c').pass(30);
    assert.equal(ownersOf(rig.unapplied).length, 6);
    assert.match(rig.machine.unsettled(rig.now) ?? '', /shards are moving/);
    rig.applyAppended();
    assert.match(rig.machine.unsettled(rig.now) ?? '', /shards are moving/);
  });
});

describe('sharding: conditions for planning', () => {
  it('the first map waits for all expected nodes, and no longer', () => {
    const rig = new Rig({ config: { formationQuietMs: 5_000, formationMaxMs: 9_000 } });
    rig.step({ kind: 'awaited', nodes: [node('a'), node('b'), node('c')] }).lead();
    rig.hear('b').pass(50);
    assert.deepEqual(rig.appended(), []);
    rig.hear('c').pass(50);
    assert.equal(ownersOf(rig.unapplied), 'accbba');
  });

  it('O-22: maps for new nodes are rate-limited, even at less than one per second', () => {
    const mapsIn = (mapsPerSecond: number): number[] => {
      const rig = leaderOfTwo({ mapsPerSecond, silentAfterMs: 600_000, leaseMs: 600_000, formationMaxMs: 60_000 });
      const at: number[] = [];
      const start = rig.now;
      const names = ['c', 'd', 'e'];
      for (let i = 0; i < 80; i++) {
        if (i < names.length) rig.hear(names[i] as string);
        rig.pass(100);
        if (rig.unapplied?.kind === 'shardPropose') {
          at.push(Math.round((rig.now - start) / 1_000));
          rig.applyAppended();
          rig.step({ kind: 'released', version: rig.lastIndex });
        }
        for (const name of ['b', ...names.slice(0, i + 1)]) rig.hear(name, { releasedVersion: rig.lastIndex });
        if (rig.unapplied?.kind === 'shardCommit') rig.applyAppended();
      }
      return at;
    };
    assert.deepEqual(mapsIn(1), [0, 1]);
    assert.deepEqual(mapsIn(0.5), [0, 2]);
  });

  it('a proposal includes the configured standbys', () => {
    const rig = leaderOfTwo();
    configure(rig, { replicas: 1 });
    const made = rig.unapplied;
    assert.ok(made?.kind === 'shardPropose');
    assert.deepEqual(
      made.standbys?.map((column) => Array.from(column, (owner) => made.owners[owner]?.node).join('')),
      ['bbbaaa'],
    );
  });
});

describe('sharding: edge cases of settings and clocks', () => {
  const count = (fields: Parameters<typeof shardingConfig>[0]): number =>
    validateShardingConfig(shardingConfig(fields)).length;

  it('values at the boundary are valid', () => {
    const base = { leaseMs: 900, renewIntervalMs: 300, silentAfterMs: 301 };
    assert.equal(count(base), 0);
    assert.equal(count({ ...base, renewIntervalMs: 301, silentAfterMs: 302 }), 1);
    assert.equal(count({ ...base, silentAfterMs: 300 }), 1);
    assert.deepEqual([count({ ...base, silentAfterMs: 900 }), count({ ...base, silentAfterMs: 901 })], [0, 1]);
    assert.deepEqual([count({ shardCount: 1 }), count({ shardCount: 0 }), count({ shardCount: 2.5 })], [0, 1, 1]);
    assert.deepEqual([count({ clockDrift: 0.2 }), count({ clockDrift: 0.21 })], [0, 1]);
    const formation = { formationMaxMs: 500, formationQuietMs: 500 };
    assert.deepEqual([count(formation), count({ ...formation, formationQuietMs: 501 })], [0, 1]);
  });

  it('the lease that a warning suggests causes no warning itself', () => {
    const [warning = ''] = warnShardingConfig(shardingConfig({ leaseMs: 500 }), 250);
    const enough = Number(/--lease to (\d+)ms/.exec(warning)?.[1]);
    const { renewIntervalMs } = shardingConfig({ leaseMs: 500 });
    assert.deepEqual(warnShardingConfig(shardingConfig({ leaseMs: enough, renewIntervalMs }), 250), []);
    assert.equal(warnShardingConfig(shardingConfig({ leaseMs: enough - 1, renewIntervalMs }), 250).length, 1);
  });

  it('the best sample in five seconds is used, so diverging clocks are detected even over a slow network', () => {
    const chance = new Chance(1, 'slow');
    const rates = new ClockRates();
    let changed = 0;
    for (let own = 0; own < 130_000; own += 100) {
      const there = chance.between(0, 400);
      const back = chance.between(0, 400);
      const grant = { term: 1 as Term, sentAt: own, receivedAt: own + there + back, leaderNow: (own + there) * 1.05 };
      if (rates.onGrant(grant, 0.02)) changed += 1;
    }
    assert.deepEqual([changed, rates.isApart], [1, true]);
  });
});
