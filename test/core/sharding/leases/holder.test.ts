import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Term } from '../../../../src/model/ids.ts';
import type { LeaseRenew } from '../../../../src/core/sharding/messages.ts';
import { Sharding } from '../../../../src/core/sharding/sharding.ts';
import { boot, index, node, proposal, Rig, shard } from '../rig.ts';

const TWO = [
  ['a', 1],
  ['b', 1],
] as const;

/** Returns a follower of `l` that has sent its first renewal and has no grant yet. */
function follower(): { readonly rig: Rig; readonly renewal: LeaseRenew } {
  const rig = new Rig().follow('l');
  return { rig, renewal: onlyRenewal(rig) };
}

function onlyRenewal(rig: Rig): LeaseRenew {
  const [renewal, ...more] = rig.renewals();
  assert.ok(renewal !== undefined && more.length === 0, 'one renewal left');
  return renewal;
}

/** Returns a node that owns shards 0, 1 and 2 in an active map with two owners. */
function owner(): Rig {
  const { rig, renewal } = follower();
  return rig.grantFor(renewal).propose(TWO, [0, 0, 0, 1, 1, 1]).commit();
}

/** Returns the shards that started in the last step, with their epochs. */
function starts(rig: Rig): unknown[] {
  return rig.of('start').map(({ shards, epoch }) => [shards, epoch]);
}

describe('sharding: the holder', () => {
  it('O-8: renews along with every second 51 ms heartbeat response, and on its own timer when heartbeats stop', () => {
    const { rig, renewal } = follower();
    rig.grantFor(renewal);
    const sentAt: number[] = [];
    const beat = (afterMs: number): void => {
      assert.equal(rig.pass(afterMs).renewals().length, 0, 'no timer of its own fired');
      if (rig.step({ kind: 'leaderHeard' }).renewals().length > 0) sentAt.push(rig.now);
    };
    beat(20);
    for (let i = 0; i < 10; i++) beat(51);
    // The first renewal aligns itself with the heartbeats, and the later ones are two heartbeats apart.
    assert.deepEqual(
      sentAt.map((at, i) => at - (sentAt[i - 1] ?? at)),
      [0, 102, 102, 102, 102],
    );
    const last = sentAt.at(-1) as number;
    rig.pass(200);
    assert.equal(rig.renewals().length, 2);
    rig.pass(0);
    assert.ok(rig.now - last <= 300);
  });

  it('O-8: delays a renewal by at most 5% of the interval when heartbeats are late', () => {
    const { rig, renewal } = follower();
    rig.grantFor(renewal).step({ kind: 'leaderHeard' }).pass(51).step({ kind: 'leaderHeard' });
    rig.pass(53.9);
    assert.equal(rig.renewals().length, 0);
    rig.pass(0.2);
    assert.equal(rig.renewals().length, 1);
    rig.step({ kind: 'leaderHeard' });
    assert.equal(rig.renewals().length, 0, 'one has just gone');
  });

  it('O-1: serves the shards that the active map assigns to it, and none without a lease', () => {
    const rig = new Rig().follow('l');
    const renewal = onlyRenewal(rig);
    rig.propose(TWO, [0, 0, 0, 1, 1, 1]).commit();
    assert.deepEqual(rig.served(), [0, 1, 2]);
    assert.equal(rig.holdsLease(), false);
    rig.grantFor(renewal);
    assert.equal(rig.holdsLease(), true);
    assert.equal(rig.machine.serving(shard(0)), 2, 'the epoch is the index of the commit');
    assert.equal(rig.machine.ownedCount, 3);
  });

  it('O-1: treats an owner with the same name but a different boot as another process', () => {
    const { rig, renewal } = follower();
    rig.grantFor(renewal);
    rig.propose([['a', 99]], [0, 0, 0, 0, 0, 0]).commit();
    assert.deepEqual(rig.served(), []);
  });

  it('O-2: counts a grant from when its request was sent, and ends it 5 ms early', () => {
    const { rig, renewal } = follower();
    const sentAt = rig.now;
    rig.pass(70).grantFor(renewal);
    assert.equal(rig.machine.leaseUntil, sentAt + 895);
    assert.equal(rig.events('leaseGained').length, 1);
  });

  it('O-2: expires the lease automatically in a tick, and reports this', () => {
    const { rig, renewal } = follower();
    rig.grantFor(renewal).pass(894);
    assert.equal(rig.holdsLease(), true);
    rig.pass(2);
    assert.equal(rig.holdsLease(), false);
    assert.equal(rig.events('leaseLost').length, 1);
    assert.equal(rig.machine.stats.leaseLosses, 1);
  });

  it('O-2: ignores a grant for an unknown seq, another boot or an older request', () => {
    const { rig, renewal } = follower();
    rig.grantFor({ ...renewal, seq: 77 });
    rig.grantFor({ ...renewal, boot: boot(99) });
    rig.grantFor({ ...renewal, node: node('b') });
    assert.equal(rig.machine.leaseUntil, Number.NEGATIVE_INFINITY);
    rig.pass(100);
    const second = onlyRenewal(rig);
    rig.grantFor(second);
    const { leaseUntil } = rig.machine;
    rig.grantFor(renewal);
    assert.equal(rig.machine.leaseUntil, leaseUntil);
  });

  it('O-2: keeps at most 32 outstanding requests, and forgets the oldest', () => {
    const { rig, renewal } = follower();
    rig.pass(3_500);
    rig.grantFor(renewal);
    assert.equal(rig.machine.leaseUntil, Number.NEGATIVE_INFINITY);
  });

  it('O-3: serves under its grant until it is ready as leader, then drops the grant and all outstanding requests', () => {
    const { rig, renewal } = follower();
    rig.grantFor(renewal).pass(100);
    const open = onlyRenewal(rig);
    rig.lead({ isReady: false, leaseUntil: rig.now + 50 });
    assert.ok(rig.machine.leaseUntil > rig.now + 700, 'the predecessor’s grant still runs');
    rig.becomeReady(rig.now);
    assert.equal(rig.machine.leaseUntil, rig.now + 50, 'nothing but the leader lease');
    rig.grantFor(open);
    assert.equal(rig.machine.leaseUntil, rig.now + 50, 'a late answer of the predecessor finds nothing open');
  });

  it('O-4: loses the leader lease in the same step in which it steps down', () => {
    const rig = new Rig().lead();
    assert.equal(rig.holdsLease(), true);
    rig.follow('l');
    assert.equal(rig.holdsLease(), false);
    assert.equal(rig.machine.leaseUntil, Number.NEGATIVE_INFINITY);
  });

  it('O-4: loses the leader lease when it sends TimeoutNow, and regains it with the next one after an aborted transfer', () => {
    const rig = new Rig().lead();
    rig.step({ kind: 'leaderLease', until: Number.NEGATIVE_INFINITY });
    assert.equal(rig.holdsLease(), false);
    rig.step({ kind: 'leaderLease', until: rig.now + 100 });
    assert.equal(rig.machine.leaseUntil, rig.now + 100);
  });

  it('O-5: stops new work and requests a release as soon as a map is proposed, and acknowledges once it completes', () => {
    const rig = owner().propose(TWO, [0, 1, 1, 1, 1, 1]);
    assert.deepEqual(rig.served(), [0]);
    assert.deepEqual(
      rig.of('release').map(({ shards, version, deadline }) => [shards, version, deadline]),
      [[[1, 2], 3, rig.now + 400]],
    );
    assert.equal(rig.renewals().length, 0);
    rig.step({ kind: 'released', version: index(3) });
    assert.equal(onlyRenewal(rig).releasedVersion, 3);
    rig.pass(100);
    assert.equal(onlyRenewal(rig).releasedVersion, 3, 'repeated, so a lost one heals');
  });

  it('O-5: does not acknowledge a release that completes after the deadline', () => {
    const rig = owner().propose(TWO, [0, 1, 1, 1, 1, 1]).pass(401);
    rig.step({ kind: 'released', version: index(3) });
    assert.equal(rig.renewals().length, 0);
    rig.pass(100);
    assert.ok(rig.renewals().every((renewal) => renewal.releasedVersion < 3));
  });

  it('O-5: ignores a release for a version that was not requested', () => {
    const rig = owner().propose(TWO, [0, 1, 1, 1, 1, 1]);
    rig.step({ kind: 'released', version: index(2) }).step({ kind: 'released', version: index(4) });
    rig.pass(100);
    assert.ok(rig.renewals().every((renewal) => renewal.releasedVersion < 3));
  });

  it('O-6: lets a newer proposal void the older one, and immediately resumes the shards that it does not move', () => {
    const rig = owner().propose(TWO, [0, 1, 1, 1, 1, 1]).propose(TWO, [0, 0, 1, 1, 1, 1]);
    assert.deepEqual(rig.served(), [0, 1]);
    assert.deepEqual(starts(rig), [[[1], 2]], 'under its old epoch');
    assert.equal(rig.events('proposalVoided')[0]?.version, 3);
    rig.step({ kind: 'released', version: index(3) });
    assert.equal(rig.renewals().length, 0, 'the older version is not acknowledged any more');
    rig.step({ kind: 'released', version: index(4) });
    assert.equal(onlyRenewal(rig).releasedVersion, 4);
  });

  it('O-6: does not request another release of shards released for the older map, and acknowledges immediately', () => {
    const rig = owner().propose(TWO, [0, 1, 1, 1, 1, 1]);
    rig.step({ kind: 'released', version: index(3) }).propose(TWO, [0, 0, 1, 1, 1, 1]);
    assert.equal(rig.of('release').length, 0);
    assert.equal(onlyRenewal(rig).releasedVersion, 4);
  });

  it("O-5: includes each shard's epoch and next owner in a release", () => {
    const rig = owner().propose(TWO, [0, 1, 1, 1, 1, 1]);
    const [release] = rig.of('release');
    assert.deepEqual(release?.shards, [1, 2]);
    assert.deepEqual(release?.epochs, [2, 2]);
    assert.deepEqual(
      release?.to.map((pair) => [pair?.node, pair?.boot]),
      [
        ['b', 1],
        ['b', 1],
      ],
    );
  });

  it('O-6: reports that a release is no longer needed, and why', () => {
    const reasons = (rig: Rig): unknown[] => rig.of('releaseOver').map(({ version, reason }) => [version, reason]);
    assert.deepEqual(reasons(owner().propose(TWO, [1, 0, 0, 1, 1, 1]).propose(TWO, [0, 0, 0, 1, 1, 1])), [
      [3, 'resumed'],
    ]);
    assert.deepEqual(reasons(owner().propose(TWO, [1, 0, 0, 1, 1, 1]).propose(TWO, [1, 1, 0, 1, 1, 1])), [
      [3, 'superseded'],
    ]);
    assert.deepEqual(reasons(owner().propose(TWO, [1, 0, 0, 1, 1, 1]).commit()), [[3, 'lost']]);
    const done = owner()
      .propose(TWO, [1, 0, 0, 1, 1, 1])
      .step({ kind: 'released', version: index(3) })
      .commit();
    assert.deepEqual(reasons(done), [], 'what has ended by itself is over');
  });

  it('O-6: marks resumed shards as resumed with their old epoch, and reports the previous owner of new shards', () => {
    const rig = owner().propose(TWO, [1, 0, 0, 1, 1, 1]).propose(TWO, [0, 0, 0, 0, 1, 1]);
    const [resumed] = rig.of('start');
    assert.deepEqual([resumed?.isResumed, resumed?.shards, resumed?.epoch], [true, [0], 2]);
    const [won] = rig.commit().of('start');
    assert.deepEqual([won?.isResumed, won?.shards, won?.epoch], [false, [3], 5]);
    assert.deepEqual(won?.from, [{ node: 'b', boot: 1, epoch: 2 }]);
  });

  it('O-1: serves a shard that needs loading only once the application has acquired it in the right epoch', () => {
    const rig = new Rig({ config: { startsLoading: true } }).follow('l');
    rig.grantFor(onlyRenewal(rig)).propose(TWO, [0, 0, 0, 1, 1, 1]).commit();
    assert.deepEqual([rig.served(), rig.machine.ownedCount], [[], 3]);
    rig.step({ kind: 'acquired', shards: [shard(0), shard(3)], epoch: index(2) });
    rig.step({ kind: 'acquired', shards: [shard(1)], epoch: index(1) });
    assert.deepEqual(rig.served(), [0], 'not another’s, and not under another epoch');
    // A shard that is taken away while it loads is released like any other, and a late `acquired` does not make the
    // node serve it.
    rig.propose(TWO, [0, 0, 1, 1, 1, 1]).step({ kind: 'acquired', shards: [shard(1), shard(2)], epoch: index(2) });
    assert.deepEqual(rig.served(), [0, 1]);
    rig.step({ kind: 'released', version: index(3) }).commit();
    assert.deepEqual([rig.served(), rig.machine.ownedCount], [[0, 1], 2]);
  });

  it('O-6: loads a resumed shard again before serving it', () => {
    const rig = new Rig({ config: { startsLoading: true } }).follow('l');
    rig.grantFor(onlyRenewal(rig)).propose(TWO, [0, 0, 0, 1, 1, 1]).commit();
    rig.step({ kind: 'acquired', shards: [shard(0), shard(1), shard(2)], epoch: index(2) });
    rig.propose(TWO, [1, 0, 0, 1, 1, 1]).propose(TWO, [0, 0, 0, 1, 1, 1]);
    assert.deepEqual([rig.of('start').length, rig.served()], [1, [1, 2]]);
    rig.step({ kind: 'acquired', shards: [shard(0)], epoch: index(2) });
    assert.deepEqual(rig.served(), [0, 1, 2]);
  });

  it('O-7: starts a new shard after applying the commit, never on the proposal', () => {
    const rig = new Rig().follow('l').propose([['a', 1]], [0, 0, 0, 0, 0, 0]);
    assert.deepEqual(rig.served(), []);
    rig.commit();
    assert.deepEqual(starts(rig), [[[0, 1, 2, 3, 4, 5], 2]]);
  });

  it('O-7: keeps the epoch of an unmoved shard, and gives a moved shard the epoch of the commit', () => {
    const rig = owner().propose(TWO, [0, 0, 0, 0, 1, 1]).commit();
    assert.equal(rig.machine.serving(shard(0)), 2);
    assert.equal(rig.machine.serving(shard(3)), 4);
    assert.deepEqual(Array.from(rig.machine.activeMap()?.epochs ?? []), [2, 2, 2, 4, 2, 2]);
  });

  it('O-7: restarts a shard whose epoch in a snapshot shows that it was lost and regained', () => {
    const rig = owner();
    const other = new Rig().propose(TWO, [0, 0, 0, 1, 1, 1]).commit();
    other.propose(TWO, [1, 0, 0, 1, 1, 1]).commit().propose(TWO, [0, 0, 0, 1, 1, 1]).commit();
    rig.step({ kind: 'imageInstalled', index: index(6), image: other.machine.image() });
    assert.deepEqual(starts(rig), [[[0], 6]]);
    assert.equal(rig.machine.serving(shard(0)), 6);
    assert.equal(rig.machine.serving(shard(1)), 2);
  });

  it('O-8: renews every 100 ms or slightly sooner, and immediately when a leader becomes known', () => {
    const { rig } = follower();
    rig.pass(1_000);
    assert.ok(rig.renewals().length >= 10 && rig.renewals().length <= 11);
    rig.step({ kind: 'leaderKnown', leader: undefined, term: 2 as Term });
    rig.pass(300);
    assert.equal(rig.renewals().length, 0);
    rig.step({ kind: 'leaderKnown', leader: node('m'), term: 3 as Term });
    assert.equal(rig.renewals().length, 1);
  });

  it("O-8: renews immediately after applying a new leader's no-op, and after being refused for lagging", () => {
    const { rig, renewal } = follower();
    rig.step({ kind: 'appliedTo', index: index(1) });
    assert.equal(onlyRenewal(rig).appliedIndex, 1);
    rig.step({ kind: 'appliedTo', index: index(2) });
    assert.equal(rig.renewals().length, 0);
    const { node: holder, boot: itsBoot, seq } = renewal;
    const refusal = { kind: 'refusal', node: holder, boot: itsBoot, seq, term: 1 as Term, reason: 'behind' } as const;
    rig.receive(refusal);
    assert.equal(rig.events('refused')[0]?.reason, 'behind');
    rig.pass(1).step({ kind: 'appliedTo', index: index(3) });
    assert.equal(onlyRenewal(rig).appliedIndex, 3);
  });

  it('O-8: renews after a clock jump that consumes the lease, and shortens the lease after a smaller jump', () => {
    const { rig, renewal } = follower();
    rig.grantFor(renewal);
    const { leaseUntil } = rig.machine;
    rig.step({ kind: 'clockJumped', byMs: 100 });
    assert.equal(rig.machine.leaseUntil, leaseUntil - 100);
    assert.equal(rig.renewals().length, 0);
    rig.step({ kind: 'clockJumped', byMs: 900 });
    assert.equal(rig.holdsLease(), false);
    assert.equal(rig.renewals().length, 1);
    assert.equal(rig.events('leaseLost').length, 1);
  });

  it('section 1: shortens the grants for outstanding requests and the leader lease after a clock jump', () => {
    const { rig, renewal } = follower();
    const sentAt = rig.now;
    rig.step({ kind: 'clockJumped', byMs: 300 }).grantFor(renewal);
    assert.equal(rig.machine.leaseUntil, sentAt - 300 + 895);
    const leader = new Rig().lead({ leaseUntil: 1_240 });
    leader.step({ kind: 'clockJumped', byMs: 300 });
    assert.equal(leader.machine.leaseUntil, 940);
  });

  it('section 1: ignores a backward clock jump', () => {
    const { rig, renewal } = follower();
    rig.grantFor(renewal);
    const { leaseUntil } = rig.machine;
    rig.step({ kind: 'clockJumped', byMs: -500 });
    assert.equal(rig.machine.leaseUntil, leaseUntil);
  });

  it('O-13: echoes the first response of a term immediately, so that the leader knows which boot is alive', () => {
    const { rig, renewal } = follower();
    rig.grantFor(renewal);
    const echo = onlyRenewal(rig);
    assert.equal(echo.respondedSeq, renewal.seq);
    assert.equal(echo.respondedTerm, rig.term);
    rig.grantFor(echo);
    assert.equal(rig.renewals().length, 0);
  });

  it('O-23: announces a drain in the next renewal, and completes it when no map includes this process', () => {
    const rig = owner().step({ kind: 'drain' });
    const renewal = onlyRenewal(rig);
    assert.equal(renewal.wantsShards, false);
    rig.grantFor(renewal);
    assert.equal(rig.events('drained').length, 0);
    rig.propose([['b', 1]], [0, 0, 0, 0, 0, 0]);
    rig.step({ kind: 'released', version: index(3) });
    assert.equal(rig.events('drained').length, 0);
    rig.commit(3);
    assert.equal(rig.events('drained').length, 1);
    rig.pass(200);
    assert.equal(rig.events('drained').length, 0, 'said once');
  });

  it('O-23: serves nothing once a graceful stop starts, and sends its release as the last message', () => {
    const rig = owner().step({ kind: 'stopping' });
    assert.deepEqual(rig.served(), []);
    assert.equal(rig.machine.leaseUntil, Number.NEGATIVE_INFINITY);
    assert.deepEqual(
      rig.of('sendToLeader').map(({ message }) => message.kind),
      ['release'],
    );
    rig.propose(TWO, [0, 0, 0, 0, 0, 0]).commit();
    assert.deepEqual(rig.served(), []);
    rig.pass(1_000);
    assert.deepEqual(rig.effects, []);
  });

  it('ignores a command from the leader of another term, or with a different shard count', () => {
    const rig = owner();
    const stray = proposal(TWO, [1, 1, 1, 1, 1, 1]);
    rig.step({ kind: 'applied', index: index(9), term: 5 as Term, command: stray });
    assert.equal(rig.machine.pendingVersion, undefined);
    rig.apply(proposal(TWO, [0, 1]));
    assert.equal(rig.machine.pendingVersion, undefined);
  });

  it('ignores a commit for a map that is not pending', () => {
    const rig = owner().propose(TWO, [0, 1, 1, 1, 1, 1]).propose(TWO, [0, 0, 1, 1, 1, 1]).commit(3);
    assert.equal(rig.machine.activeMap()?.version, 1);
    rig.commit(4);
    assert.equal(rig.machine.activeMap()?.version, 4);
  });

  it('sets no timer if it has never been or known a leader', () => {
    const rig = new Rig();
    assert.ok(rig.machine instanceof Sharding);
    assert.equal(rig.machine.nextDeadline(), Number.POSITIVE_INFINITY);
  });
});
