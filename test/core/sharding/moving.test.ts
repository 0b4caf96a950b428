import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Term } from '../../../src/model/ids.ts';
import { leaderWaitMs, shardingConfig } from '../../../src/core/sharding/config.ts';
import { boot, index, node, ownersOf, proposal, Rig } from './rig.ts';

const W = leaderWaitMs(shardingConfig());
const AB = [
  ['a', 1],
  ['b', 1],
] as const;
const ABC = [...AB, ['c', 1]] as const;

/** Returns a leader whose map gives `a` and `b` three shards each. */
function leaderOfTwo(options: ConstructorParameters<typeof Rig>[0] = {}): Rig {
  const rig = new Rig(options);
  rig.propose(AB, [0, 0, 0, 1, 1, 1]).commit();
  return rig.lead().hear('b');
}

/**
 * Like `leaderOfTwo`, but `c` has joined, and a proposal that takes one shard each from `a` and `b` has been applied.
 */
function withNewcomer(): Rig {
  const rig = leaderOfTwo().hear('c');
  rig.applyAppended();
  return rig;
}

describe('sharding: cluster formation', () => {
  it('a sole voter gets its map in one round, 150 ms after it is ready', () => {
    const rig = new Rig().lead();
    rig.pass(149);
    assert.equal(rig.unapplied, undefined);
    rig.pass(2);
    assert.equal(ownersOf(rig.applyAppended()), 'aaaaaa');
    rig.applyAppended();
    assert.deepEqual(rig.served(), [0, 1, 2, 3, 4, 5]);
  });

  it('the first map waits until nodes stop arriving, and then gives each a share', () => {
    const rig = new Rig().lead();
    rig.pass(100).hear('c').pass(100).hear('b').pass(100).hear('c').pass(49);
    assert.equal(rig.unapplied, undefined);
    rig.pass(2);
    assert.equal(ownersOf(rig.applyAppended()), 'accbba');
  });

  it('the first map waits at most 500 ms after the first node arrives', () => {
    const rig = new Rig({ config: { shardCount: 60 } }).lead();
    const names = ['b', 'c', 'd', 'e', 'f', 'g'];
    for (const name of names) {
      rig.pass(90);
      if (rig.unapplied === undefined) rig.hear(name);
    }
    assert.ok(rig.unapplied?.kind === 'shardPropose');
  });

  it('a leader with --no-shards waits for a node that can take shards', () => {
    const rig = new Rig({ config: { wantsShards: false } }).lead();
    rig.pass(2_000).hear('b').pass(149);
    assert.equal(rig.unapplied, undefined);
    rig.pass(2);
    assert.equal(ownersOf(rig.applyAppended()), 'bbbbbb');
  });

  it('worker IDs start at 2 and increase in node ID order', () => {
    const rig = new Rig().lead().hear('c').hear('b');
    rig.pass(151);
    const command = rig.applyAppended();
    assert.deepEqual(command.kind === 'shardPropose' && command.owners.map((owner) => [owner.node, owner.workerId]), [
      ['a', 2],
      ['b', 3],
      ['c', 4],
    ]);
  });
});

describe('sharding: moving shards', () => {
  it("O-17: a map is committed once every losing boot, including the leader's, has acknowledged its version", () => {
    const rig = withNewcomer();
    const version = rig.lastIndex;
    assert.equal(rig.machine.pendingVersion, version);
    rig.hear('b', { releasedVersion: index(version - 1) });
    rig.hear('b', { releasedVersion: version });
    assert.equal(rig.unapplied, undefined, 'the leader has not released yet');
    rig.step({ kind: 'released', version });
    assert.deepEqual(rig.appended(), [{ kind: 'shardCommit', term: rig.term, version }]);
  });

  it('O-17: an acknowledgement from another boot is ignored', () => {
    const rig = withNewcomer();
    const version = rig.lastIndex;
    rig.step({ kind: 'released', version });
    rig.hear('b', { boot: boot(9), releasedVersion: version });
    assert.equal(rig.unapplied, undefined);
  });

  it('O-17: an acknowledgement from another boot is ignored even if that boot reaches a new leader first', () => {
    const rig = withNewcomer();
    const version = rig.lastIndex;
    rig.follow('z').lead().hear('c');
    rig.step({ kind: 'released', version });
    rig.hear('b', { boot: boot(9), releasedVersion: version });
    assert.equal(rig.unapplied, undefined);
  });

  it('O-17: a losing owner that is gone does not need to acknowledge', () => {
    const rig = withNewcomer();
    rig.step({ kind: 'released', version: rig.lastIndex });
    rig.receive({ kind: 'release', node: node('b'), boot: boot(1) });
    assert.equal(rig.appended()[0]?.kind, 'shardCommit');
  });

  it('O-17: ConfirmShardMap counts as the same acknowledgement, and returns the expected version', () => {
    const rig = withNewcomer();
    const version = rig.lastIndex;
    rig.step({ kind: 'released', version });
    const wrong = rig.machine.confirm({ node: node('b'), version: index(1) }, rig.now, rig.effects);
    assert.deepEqual(wrong, { success: false, currentIndex: version });
    rig.effects = [];
    const right = rig.machine.confirm({ node: node('b'), version }, rig.now, rig.effects);
    assert.deepEqual(right, { success: true, currentIndex: version });
    assert.equal(rig.appended()[0]?.kind, 'shardCommit');
  });

  it('O-18: a silent owner keeps its shards until it is gone, at which point a map is proposed immediately', () => {
    const rig = leaderOfTwo();
    const grantedAt = rig.now;
    rig.pass(grantedAt + W - rig.now - 0.1);
    assert.equal(rig.machine.stats.proposals, 0);
    rig.pass(0.2);
    assert.equal(ownersOf(rig.unapplied), 'aaaaaa');
    rig.applyAppended();
    assert.equal(rig.appended()[0]?.kind, 'shardCommit', 'nobody is left to be waited for');
  });

  it('O-18: other moves are planned around a silent owner', () => {
    const rig = new Rig();
    rig.propose(ABC, [0, 0, 1, 1, 2, 2]).commit();
    rig.lead({ isReady: false }).pass(400);
    rig
      .becomeReady(rig.now - 400)
      .hear('d')
      .hear('b');
    rig.pass(30);
    const plan = ownersOf(rig.applyAppended());
    assert.equal(plan.slice(4), 'cc');
    assert.ok(plan.includes('d'));
  });

  it('O-19: a new leader waits 150 ms for its predecessor, or until liveness declares it dead', () => {
    const start = (): Rig => {
      const rig = new Rig();
      rig.propose(ABC, [0, 0, 1, 1, 2, 2]).commit();
      return rig.lead({ priorLeaseHolder: { node: node('c'), ledAt: 0 }, predecessor: node('c') }).hear('b');
    };
    const patient = start().pass(149);
    assert.equal(patient.unapplied, undefined);
    patient.pass(2);
    assert.ok(ownersOf(patient.unapplied).length > 0);
    const told = start()
      .pass(20)
      .step({ kind: 'livenessChanged', node: node('c'), alive: false });
    assert.ok(ownersOf(told.unapplied).length > 0 && !ownersOf(told.unapplied).includes('c'));
  });

  it('O-20: after 500 ms, an overdue owner keeps its shards and the other shards move immediately', () => {
    const rig = new Rig({ config: { shardCount: 8 } });
    rig.propose(AB, [0, 0, 0, 0, 1, 1, 1, 1]).commit();
    rig.lead().hear('b').hear('c');
    const appendedAt = rig.now;
    rig.applyAppended();
    const first = rig.lastIndex;
    rig.step({ kind: 'released', version: first });
    for (let i = 0; i < 4; i++) rig.pass(100).hear('b').hear('c');
    rig.pass(appendedAt + 499 - rig.now);
    assert.equal(rig.unapplied, undefined);
    rig.pass(2);
    const second = ownersOf(rig.unapplied);
    assert.ok(second.endsWith('bbbb') && second.includes('c'), second);
    rig.applyAppended();
    rig.step({ kind: 'released', version: rig.lastIndex });
    assert.equal(rig.appended()[0]?.kind, 'shardCommit');
  });

  it('O-20: a leader whose own application is late keeps its shards, and retries later', () => {
    const rig = leaderOfTwo();
    rig.hear('c').applyAppended();
    const first = rig.lastIndex;
    for (let i = 0; i < 6; i++) rig.pass(90).hear('b', { releasedVersion: first }).hear('c');
    const second = ownersOf(rig.unapplied);
    assert.equal(second.replaceAll(/[^a]/g, ''), 'aaa');
    rig.applyAppended();
    assert.deepEqual(rig.served().length, 3, 'O-6: served again at once');
  });

  it('O-21: an inherited proposal that is still valid is resumed, with the acknowledgement timeout starting at readiness', () => {
    const rig = new Rig();
    rig.propose(AB, [0, 0, 0, 1, 1, 1]).commit();
    const plan = proposal(ABC, [0, 0, 2, 1, 1, 2]);
    rig.apply(plan);
    const version = rig.lastIndex;
    rig.lead({ isReady: false }).pass(100);
    rig
      .becomeReady(rig.now - 100)
      .hear('b', { releasedVersion: version })
      .hear('c');
    assert.equal(rig.unapplied, undefined);
    assert.equal(rig.machine.stats.proposals, 0);
    rig.pass(90).hear('b', { releasedVersion: version }).hear('c');
    rig.step({ kind: 'released', version });
    assert.deepEqual(rig.unapplied, { kind: 'shardCommit', term: rig.term, version });
  });

  it('O-21: an inherited proposal that is no longer valid is superseded', () => {
    const rig = new Rig();
    rig.propose(AB, [0, 0, 0, 1, 1, 1]).commit();
    rig.apply(proposal(ABC, [2, 0, 0, 2, 1, 1]));
    rig.lead({ isReady: false }).pass(400);
    rig.becomeReady(rig.now - 400).hear('b');
    assert.equal(ownersOf(rig.unapplied), 'aaabbb', 'c is not there');
  });

  it('O-21: acknowledgements do not carry over to a new leadership', () => {
    const rig = withNewcomer();
    const version = rig.lastIndex;
    rig.hear('b', { releasedVersion: version }).step({ kind: 'released', version });
    assert.equal(rig.unapplied?.kind, 'shardCommit');
    rig.follow('c').lead().hear('c');
    assert.notEqual(rig.appended()[0]?.kind, 'shardCommit');
    rig.hear('b', { releasedVersion: version });
    const commit = { kind: 'shardCommit', term: rig.term, version };
    assert.deepEqual(rig.appended(), [commit]);
  });

  it('O-22: nothing is appended until the log has been applied', () => {
    const rig = leaderOfTwo().step({ kind: 'logSettled', settled: false });
    rig.hear('c').pass(1_000);
    assert.equal(rig.machine.stats.proposals, 0);
    rig.hear('b').hear('c').step({ kind: 'logSettled', settled: true });
    assert.equal(rig.machine.stats.proposals, 1);
  });

  it('O-22: at most one map entry is in flight, and a refused append is retried after 50 ms', () => {
    const rig = leaderOfTwo().hear('c');
    assert.equal(rig.appended().length, 1);
    rig.hear('d').pass(49);
    assert.equal(rig.appended().length, 0);
    rig.pass(2);
    assert.equal(rig.appended().length, 1);
    rig.step({ kind: 'logSettled', settled: false }).pass(500);
    assert.equal(rig.appended().length, 0, 'this one is in the log');
  });

  it('O-22: changes of a weight cause at most 5 maps in a burst and 5 maps per second', () => {
    const rig = new Rig({ config: { shardCount: 400 } });
    rig.propose([['a', 1]], new Array(400).fill(0)).commit();
    rig.lead();
    const start = rig.now;
    while (rig.now < start + 2_000) {
      const weight = 1 + Math.floor((rig.now - start) / 50) / 10;
      rig.step({ kind: 'traits', nodes: new Map([[node('b'), { weight, zone: '' }]]) });
      rig.hear('b', { releasedVersion: rig.machine.pendingVersion ?? index(0) });
      if (rig.machine.pendingVersion !== undefined) rig.step({ kind: 'released', version: rig.machine.pendingVersion });
      for (let i = 0; i < 2 && rig.unapplied !== undefined; i++) rig.applyAppended();
      rig.pass(10);
    }
    assert.ok(rig.machine.stats.proposals >= 12 && rig.machine.stats.proposals <= 15, `${rig.machine.stats.proposals}`);
  });

  it('O-22: a map waits for new members without a lease, but not for long, and never after a failure', () => {
    const withMembers = (): Rig =>
      leaderOfTwo()
        .step({ kind: 'awaited', nodes: [...'abcdef'].map(node) })
        .hear('c');
    const rig = withMembers();
    for (let ms = 0; ms < 900; ms += 100) rig.pass(100).hear('b').hear('c');
    assert.equal(ownersOf(rig.unapplied), '');
    assert.match(ownersOf(rig.pass(101).unapplied), /c/);
    const stopped = withMembers().receive({ kind: 'release', node: node('b'), boot: boot(1) });
    assert.match(ownersOf(stopped.unapplied), /c/);
  });

  it('O-22: plans are at least 20 ms apart, even after failures', () => {
    const rig = new Rig();
    rig.propose(ABC, [0, 0, 1, 1, 2, 2]).commit();
    rig.lead().hear('b').hear('c');
    rig.receive({ kind: 'release', node: node('b'), boot: boot(1) });
    rig.applyAppended();
    rig.applyAppended();
    rig.receive({ kind: 'release', node: node('c'), boot: boot(1) });
    assert.equal(rig.unapplied, undefined);
    rig.pass(21);
    assert.equal(ownersOf(rig.unapplied), 'aaaaaa');
  });

  it('O-23: a draining node gives up all its shards by acknowledging, and keeps its lease throughout', () => {
    const rig = leaderOfTwo().hear('b', { wantsShards: false });
    assert.equal(ownersOf(rig.applyAppended()), 'aaaaaa');
    const version = rig.lastIndex;
    rig.hear('b', { wantsShards: false, releasedVersion: version });
    assert.equal(rig.isResponsive()[0]?.kind, 'grant');
    assert.equal(rig.unapplied?.kind, 'shardCommit');
  });

  it('O-23: a draining leader hands over its own shards first', () => {
    const rig = leaderOfTwo().step({ kind: 'drain' });
    assert.equal(ownersOf(rig.applyAppended()), 'bbbbbb');
    rig.step({ kind: 'released', version: rig.lastIndex });
    rig.applyAppended();
    assert.equal(rig.events('drained').length, 1);
  });

  it('O-23: a leader with no other nodes counts as drained', () => {
    const rig = new Rig().lead();
    rig.pass(151);
    rig.applyAppended();
    rig.applyAppended();
    rig.step({ kind: 'drain' }).pass(30);
    assert.ok(rig.told.some((event) => event.kind === 'drained'));
  });

  it("SO-7: a command from a deposed leader's term is dropped", () => {
    const rig = leaderOfTwo();
    const late = proposal(AB, [1, 1, 1, 1, 1, 1], 1 as Term);
    rig.step({ kind: 'applied', index: index(50), term: rig.term, command: late });
    assert.equal(rig.machine.pendingVersion, undefined);
  });
});
