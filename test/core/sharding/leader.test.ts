import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { LeaseRenew } from '../../../src/core/sharding/messages.ts';
import { leaderWaitMs, shardingConfig } from '../../../src/core/sharding/config.ts';
import { boot, index, node, Rig } from './rig.ts';

const W = leaderWaitMs(shardingConfig());
const ABC = [
  ['a', 1],
  ['b', 1],
  ['c', 1],
] as const;

/** Applies a map in which `a`, `b` and `c` have two shards each, and then becomes the leader. */
function leader(options: ConstructorParameters<typeof Rig>[0] = {}): Rig {
  const rig = new Rig(options);
  rig.propose(ABC, [0, 0, 1, 1, 2, 2]).commit();
  return rig.lead();
}

/** Returns the responses from the last step, as their kind or refusal reason. */
function answers(rig: Rig): string[] {
  return rig.isResponsive().map((answer) => (answer.kind === 'refusal' ? answer.reason : answer.kind));
}

/** Returns the renewal with which a holder confirms that it has received the response to `answered`. */
function echo(rig: Rig, answered: LeaseRenew, fields: Partial<LeaseRenew> = {}): LeaseRenew {
  const { node: from, boot: itsBoot } = answered;
  const seen = { respondedTerm: rig.term, respondedSeq: answered.seq };
  return rig.renewal(from, { boot: itsBoot, ...seen, ...fields });
}

describe('sharding: the leader’s grants', () => {
  it('O-9: the leader grants leases only while it is ready and its own lease is valid', () => {
    const rig = leader();
    rig.step({ kind: 'leaderLease', until: rig.now + 100 }).hear('b');
    assert.deepEqual(answers(rig), ['grant']);
    rig.pass(100).hear('b');
    assert.deepEqual(answers(rig), []);
  });

  it("O-9: each holder's newest renewal is kept until the leader is ready, and is then answered", () => {
    const rig = new Rig();
    rig.lead({ isReady: false }).hear('b').hear('b').hear('c');
    assert.deepEqual(rig.isResponsive(), []);
    rig.becomeReady(rig.now);
    assert.deepEqual(
      rig.isResponsive().map((answer) => [answer.kind, answer.node, 'seq' in answer ? answer.seq : 0]),
      [
        ['grant', 'b', 2],
        ['grant', 'c', 3],
      ],
    );
  });

  it('O-9: a renewal that arrives while the leader lease has lapsed is answered when it returns', () => {
    const rig = leader();
    rig.step({ kind: 'leaderLease', until: Number.NEGATIVE_INFINITY }).hear('b');
    assert.deepEqual(answers(rig), []);
    rig.step({ kind: 'leaderLease', until: rig.now + 100 });
    assert.deepEqual(answers(rig), ['grant']);
  });

  it('the leader of a cluster that has yielded holds no lease, grants none, and plans no map until it resumes', () => {
    const rig = leader().step({ kind: 'suspended', active: true });
    assert.equal(rig.holdsLease(), false);
    rig.hear('b').hear('d').pass(2_000);
    assert.deepEqual(answers(rig), []);
    assert.deepEqual(rig.of('append'), []);
    // The next leader does not report it again.
    rig
      .follow('b')
      .lead({ term: 9 as LeaseRenew['respondedTerm'] })
      .hear('b');
    assert.deepEqual([rig.holdsLease(), answers(rig)], [false, []]);
    rig.step({ kind: 'suspended', active: false });
    assert.deepEqual([rig.holdsLease(), answers(rig)], [true, ['grant']]);
  });

  it('O-9: a node that is not the leader grants nothing', () => {
    const rig = leader().follow('b').hear('c');
    assert.deepEqual(rig.isResponsive(), []);
  });

  it('O-10: a duplicate of an old renewal is not answered and does not extend the wait', () => {
    const rig = leader({ config: { mapsPerSecond: 100 } }).hear('c');
    const old = rig.renewal('b');
    const electedAt = rig.now;
    rig.receive(old).pass(500).receive(old);
    assert.deepEqual(answers(rig), []);
    rig.pass(electedAt + W - rig.now - 1);
    assert.equal(rig.events('holderGone').length, 0);
    rig.pass(2);
    assert.ok(rig.events('holderGone').some((event) => event.node === 'b'));
  });

  it('O-11: a node that has not applied the active map is refused', () => {
    const rig = leader().hear('b', { appliedIndex: index(0) });
    assert.deepEqual(answers(rig), ['behind']);
    rig.hear('b', { appliedIndex: index(1) });
    assert.deepEqual(answers(rig), ['grant'], 'the version is the index of the proposal');
  });

  it('O-11: the floor rises when a commit is appended, not when it is applied', () => {
    const rig = leader();
    rig.hear('b').hear('c').hear('d');
    rig.pass(30);
    rig.applyAppended();
    const version = rig.lastIndex;
    rig.hear('c', { releasedVersion: version });
    assert.equal(rig.appended()[0]?.kind, 'shardCommit');
    rig.hear('c', { appliedIndex: index(version - 1) });
    assert.deepEqual(answers(rig), ['behind']);
    rig.hear('c', { appliedIndex: version });
    assert.deepEqual(answers(rig), ['grant']);
  });

  it('O-12: a node whose acknowledgement is overdue is refused until a map without it is active', () => {
    const rig = leader();
    rig.hear('b').hear('c').hear('d').pass(30);
    rig.applyAppended();
    for (let i = 0; i < 6; i++) rig.pass(90).hear('c').hear('b').hear('d');
    assert.equal(rig.machine.stats.acknowledgementsOverdue, 1);
    rig.applyAppended();
    rig.hear('c');
    assert.deepEqual(answers(rig), ['leftOut']);
    const second = rig.lastIndex;
    rig.step({ kind: 'released', version: second }).hear('b', { releasedVersion: second });
    rig.applyAppended();
    rig.hear('c');
    assert.deepEqual(answers(rig), ['leftOut'], 'the active map still names it');
    for (let i = 0; i < 12 && rig.unapplied === undefined; i++) rig.pass(90).hear('b').hear('d').hear('c');
    const third = rig.applyAppended();
    assert.ok(third.kind === 'shardPropose' && third.owners.every((owner) => owner.node !== 'c'));
    rig.hear('b', { releasedVersion: rig.lastIndex });
    rig.applyAppended();
    rig.hear('c');
    assert.deepEqual(answers(rig), ['grant']);
  });

  it('O-13: the first boot of a node holds the lease, and a second process is refused until the first is gone', () => {
    const rig = leader().hear('b');
    rig.hear('b', { boot: boot(2) });
    assert.deepEqual(answers(rig), ['idInUse']);
    rig.pass(W + 1).hear('b', { boot: boot(2) });
    assert.deepEqual(answers(rig), ['grant']);
  });

  it('O-13: a process replaces the one whose lock it holds immediately', () => {
    const rig = leader()
      .hear('b')
      .hear('b', { boot: boot(2), exitedBoot: boot(1) });
    assert.deepEqual(answers(rig), ['grant']);
    assert.deepEqual(rig.gone(), ['b1']);
    assert.deepEqual(answers(rig.hear('b')), [], 'a delayed renewal from the dead process is ignored');
  });

  it('O-13: a delayed renewal from the older boot does not replace the live one', () => {
    const rig = leader().hear('b', { boot: boot(2), exitedBoot: boot(1) });
    for (let i = 0; i < 3; i++) rig.hear('b', { boot: boot(1), exitedBoot: boot(9) });
    assert.deepEqual(answers(rig), ['idInUse']);
    assert.deepEqual(answers(rig.hear('b', { boot: boot(2) })), ['grant']);
  });

  it('O-13: a voter in another directory waits for the lease, whether or not this leader granted it', () => {
    for (const rig of [leader(), leader().hear('b')]) {
      rig.step({ kind: 'votersChanged', nodes: [node('a'), node('b')] });
      const claim = rig.renewal('b', { boot: boot(3), exitedBoot: boot(2) });
      rig.receive(claim);
      for (let i = 0; i < 9; i++) rig.pass(100).hear('c').receive(echo(rig, claim));
      assert.deepEqual(rig.gone(), []);
      assert.deepEqual(rig.pass(W - 900 + 1).gone(), ['b1']);
    }
  });

  it('O-13: another process with the leader’s own ID is refused', () => {
    const rig = leader().hear('a', { boot: boot(2) });
    assert.deepEqual(answers(rig), ['idInUse']);
  });

  it('O-14: a holder is gone once the wait after its last grant has elapsed, and not before', () => {
    const rig = leader().hear('c');
    rig.pass(60).hear('b');
    const grantedAt = rig.now;
    for (let i = 0; i < 18; i++) rig.pass(50).hear('c');
    rig.pass(grantedAt + W - rig.now - 0.5);
    assert.equal(rig.machine.stats.holdersGone, 0);
    rig.pass(1);
    assert.deepEqual(rig.gone(), ['b1']);
    const move = rig.appended()[0];
    assert.ok(move?.kind === 'shardPropose' && move.owners.every((owner) => owner.node !== 'b'));
  });

  it('O-14: a holder without a record is treated as if it was granted a lease at the election', () => {
    const rig = leader();
    for (let i = 0; i < 18; i++) rig.pass(50).hear('c');
    assert.equal(rig.machine.stats.holdersGone, 0);
    rig.pass(W - 900 + 1);
    assert.equal(rig.machine.stats.holdersGone, 1);
  });

  it('O-14: a holder is gone immediately once it has released its lease', () => {
    const rig = leader().hear('b').hear('c');
    rig.receive({ kind: 'release', node: node('b'), boot: boot(1) });
    assert.deepEqual(rig.gone(), ['b1']);
    rig.hear('b');
    assert.deepEqual(rig.isResponsive(), [], 'a late copy of its renewal is nobody');
  });

  it('O-14: the leader’s own previous boot is gone immediately because of the lock', () => {
    const rig = leader({ boot: 7, exitedBoot: boot(1) })
      .hear('b')
      .hear('c');
    assert.deepEqual(rig.gone(), ['a1']);
    const elsewhere = leader({ boot: 7, exitedBoot: boot(6) })
      .hear('b')
      .hear('c');
    elsewhere.pass(500);
    assert.equal(elsewhere.machine.stats.holdersGone, 0);
  });

  it('O-15: a previous leader that relied on its leader lease is gone without a wait', () => {
    const rig = new Rig();
    rig.propose(ABC, [0, 0, 1, 1, 2, 2]).commit();
    const electedAt = rig.now;
    rig.lead({ priorLeaseHolder: { node: node('b'), ledAt: 0 }, predecessor: node('b') }).hear('c');
    rig.pass(electedAt + 151 - rig.now);
    assert.deepEqual(rig.gone(), ['b1']);
    const move = rig.appended()[0];
    assert.ok(move?.kind === 'shardPropose' && move.owners.every((owner) => owner.node !== 'b'));
  });

  it('O-15: an owner with the ID of a short-lived leader may be an older process that still holds a grant', () => {
    const rig = new Rig();
    rig.propose(ABC, [0, 0, 1, 1, 2, 2]).commit();
    rig.lead({ priorLeaseHolder: { node: node('b'), ledAt: rig.now - 400 }, predecessor: node('b') });
    for (let i = 0; i < 5; i++) rig.pass(100).hear('c');
    assert.deepEqual(rig.gone(), []);
    assert.deepEqual(rig.pass(W - 900 + 1).gone(), ['b1']);
  });

  it('O-15: a previous leader is not gone early once this leader has granted it a lease', () => {
    const rig = new Rig();
    rig.propose(ABC, [0, 0, 1, 1, 2, 2]).commit();
    rig
      .lead({ priorLeaseHolder: { node: node('b'), ledAt: 0 }, predecessor: node('b') })
      .hear('c')
      .hear('b');
    for (let i = 0; i < 8; i++) rig.pass(100).hear('c');
    assert.equal(rig.machine.stats.holdersGone, 0);
  });

  it('O-15: a previous leader that is not known to have relied on its leader lease gets the full wait', () => {
    const rig = new Rig();
    rig.propose(ABC, [0, 0, 1, 1, 2, 2]).commit();
    rig.lead({ predecessor: node('b') }).hear('c');
    for (let i = 0; i < 9; i++) rig.pass(100).hear('c');
    assert.equal(rig.machine.stats.holdersGone, 0);
    rig.pass(W - 900 + 1);
    assert.equal(rig.machine.stats.holdersGone, 1);
  });

  it('O-16: the time of the last response is exposed, so that a non-voter knows when to try another voter', () => {
    const rig = new Rig().follow('v1');
    assert.equal(rig.machine.respondedAt, Number.NEGATIVE_INFINITY);
    const [renewal] = rig.renewals();
    rig.pass(20).grantFor(renewal as LeaseRenew);
    assert.equal(rig.machine.respondedAt, rig.now);
  });

  it('O-19: a holder is silent after 300 ms without a renewal, or sooner if liveness fails, until it renews', () => {
    const rig = leader().hear('b').hear('c');
    rig.receive(rig.renewal('b', { wantsShards: true }));
    rig.step({ kind: 'livenessChanged', node: node('b'), alive: false });
    rig.hear('d').pass(30);
    const command = rig.applyAppended();
    assert.ok(command.kind === 'shardPropose');
    const owned = [...command.ownerOf].filter((owner) => command.owners[owner]?.node === 'b').length;
    assert.equal(owned, 2, 'SO-10: it keeps exactly what it has');
    assert.equal(rig.machine.stats.holdersGone, 0, 'liveness makes nobody gone');
  });
});
