/** Tests both sides of a slow release (ownership.md O-30 to O-32), and plans that take several steps. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ShardId } from '../../../src/model/ids.ts';
import { DEFAULT_SHARD_SETTINGS } from '../../../src/model/shards/shard-settings.ts';
import { AB, boot, index, node, ownersOf, Rig } from './rig.ts';

const SLOW = { releaseTimeoutMs: 30_000 };
const ABC = [...AB, ['c', 1]] as const;

/** Returns the follower `a`, whose application has been releasing shard 0 for proposal 3 for 300 ms. */
function slowHolder(): Rig {
  const rig = new Rig({ config: SLOW }).follow('b');
  rig.propose(AB, [0, 0, 0, 1, 1, 1]).commit().propose(AB, [1, 0, 0, 1, 1, 1]);
  assert.equal(rig.of('release')[0]?.deadline, rig.now + 30_000);
  return rig.pass(300);
}

function listApplicationEffects(rig: Rig): string[] {
  return rig.effects.flatMap(({ kind }) => (kind === 'notify' || kind === 'sendToLeader' ? [] : [kind]));
}

describe('a holder whose release is slow', () => {
  it('O-30: reports it from 200 ms until the deadline', () => {
    const rig = slowHolder();
    assert.deepEqual([rig.renewals()[0]?.isReleasing, rig.renewals().at(-1)?.isReleasing], [undefined, true]);
    assert.equal(rig.pass(29_600).renewals().at(-1)?.isReleasing, true);
    assert.equal(rig.pass(101).renewals().at(-1)?.isReleasing, undefined);
    assert.equal(
      rig
        .step({ kind: 'released', version: index(3) })
        .pass(200)
        .renewals()
        .at(-1)?.releasedVersion,
      1,
    );
  });

  it('O-30: withdraws the report as soon as the hook rejects', () => {
    const [renewal] = slowHolder()
      .step({ kind: 'releaseFailed', version: index(3) })
      .renewals();
    assert.deepEqual([renewal?.isReleasing, renewal?.releasedVersion], [undefined, 1]);
  });

  it('O-32: is not interrupted by the maps in between, and acknowledges the newest one', () => {
    const rig = slowHolder();
    assert.deepEqual(listApplicationEffects(rig.propose(ABC, [0, 0, 0, 2, 1, 1])), []);
    assert.deepEqual(listApplicationEffects(rig.commit()), []);
    assert.deepEqual(listApplicationEffects(rig.propose(ABC, [2, 0, 0, 2, 1, 1])), []);
    assert.deepEqual([rig.pass(5_000).renewals().at(-1)?.releasedVersion, rig.served()], [1, [1, 2]]);
    const [renewal] = rig.step({ kind: 'released', version: index(3) }).renewals();
    assert.deepEqual([renewal?.releasedVersion, renewal?.isReleasing], [6, undefined]);
  });

  it('O-33: acknowledges only the proposals that leave its held shards in place', () => {
    const rig = slowHolder().propose(AB, [1, 1, 0, 1, 1, 1]);
    const acknowledged = (): unknown => rig.pass(200).renewals().at(-1)?.releasedVersion;
    rig.step({ kind: 'releasedExcept', version: index(4), held: [1 as ShardId] });
    assert.deepEqual(
      rig.of('sendToLeader').flatMap(({ message }) => (message.kind === 'holds' ? message.shards : [])),
      [1],
    );
    assert.equal(acknowledged(), 1);
    rig.propose(AB, [1, 0, 0, 1, 1, 1]);
    assert.equal(acknowledged(), 5);
    assert.deepEqual(listApplicationEffects(rig.commit()), []);
    rig.propose(AB, [1, 1, 0, 1, 1, 1]).step({ kind: 'releasedExcept', version: index(3), held: [] });
    assert.deepEqual([acknowledged(), rig.served()], [5, [2]]);
    assert.equal(rig.step({ kind: 'released', version: index(4) }).renewals()[0]?.releasedVersion, 7);
  });

  it('O-32: resumes the shards if no proposal takes them within a second', () => {
    const rig = slowHolder().propose(AB, [0, 0, 0, 1, 1, 1]).commit();
    assert.deepEqual(rig.pass(999).served(), [1, 2]);
    assert.deepEqual([rig.pass(1).served(), rig.of('releaseOver')[0]?.reason], [[0, 1, 2], 'resumed']);
  });

  it('O-32: starts a new release if a proposal takes more shards', () => {
    const rig = slowHolder().propose(AB, [1, 1, 0, 1, 1, 1]);
    assert.deepEqual([rig.of('releaseOver')[0]?.reason, rig.of('release')[0]?.shards], ['superseded', [0, 1]]);
    assert.equal(
      rig
        .step({ kind: 'released', version: index(3) })
        .pass(200)
        .renewals()
        .at(-1)?.releasedVersion,
      1,
    );
  });

  it('sends its state again before it acknowledges a newer proposal', () => {
    const rig = slowHolder().propose(ABC, [2, 0, 0, 2, 1, 1]);
    rig.step({ kind: 'released', version: index(3), hasState: true });
    const [resend] = rig.of('resendState');
    assert.deepEqual([resend?.version, resend?.shards, resend?.to[0]?.node], [4, [0], 'c']);
    assert.deepEqual([rig.renewals()[0]?.releasedVersion, rig.renewals()[0]?.isReleasing], [1, true]);
    assert.equal(rig.step({ kind: 'released', version: index(4), hasState: true }).renewals()[0]?.releasedVersion, 4);
  });

  it('O-31: has the full time to send its state again, and reports that, whenever the application finishes', () => {
    const finish = { kind: 'released', version: index(3), hasState: true } as const;
    const afterPartialMap = (): Rig => slowHolder().propose(ABC, [0, 0, 0, 2, 1, 1]);
    for (const rig of [
      afterPartialMap().step(finish).commit().propose(ABC, [2, 0, 0, 2, 1, 1]),
      afterPartialMap().commit().propose(ABC, [2, 0, 0, 2, 1, 1]).step(finish),
    ]) {
      assert.deepEqual([rig.of('resendState')[0]?.deadline, rig.renewals()[0]?.isReleasing], [rig.now + 30_000, true]);
      assert.equal(rig.pass(2_000).renewals().at(-1)?.isReleasing, true);
      const [renewal] = rig.step({ ...finish, version: index(6) }).renewals();
      assert.deepEqual([renewal?.releasedVersion, renewal?.isReleasing], [6, undefined]);
    }
  });

  it('O-30: ends it when a commit takes the shards, even if the application finishes later', () => {
    const rig = slowHolder();
    assert.equal(rig.machine.isMoving, true);
    assert.equal(rig.commit().pass(300).machine.isMoving, false);
    assert.equal(rig.step({ kind: 'released', version: index(3) }).machine.isMoving, false);
  });
});

/** Lets time pass while the holders renew, and applies all appended entries. Returns the proposed maps. */
function run(rig: Rig, ms: number, holders: Record<string, 'prompt' | 'slow' | 'mute'>): string[] {
  const proposed: string[] = [];
  const applyAll = (): void => {
    if (rig.unapplied === undefined) return;
    const command = rig.applyAppended();
    const [release] = rig.of('release');
    if (command.kind === 'shardPropose') proposed.push(ownersOf(command));
    if (release !== undefined) rig.step({ kind: 'released', version: release.version });
    applyAll();
  };
  for (let passed = 0; passed < ms; passed += 25) {
    for (const [name, manner] of Object.entries(holders)) {
      const releasedVersion = index(manner === 'prompt' ? (rig.machine.pendingVersion ?? 0) : 0);
      rig.hear(name, { releasedVersion, isReleasing: manner === 'slow' });
      applyAll();
    }
    rig.pass(25);
    applyAll();
  }
  return proposed;
}

/** Returns a leader of three nodes that `d` has just joined, and whose proposal `b` has not responded to. */
function leaderWithSlowLoser(): Rig {
  const rig = new Rig({ config: { shardCount: 12 } });
  rig.propose(ABC, [0, 0, 0, 0, 1, 1, 1, 1, 2, 2, 2, 2]).commit().lead();
  assert.deepEqual(run(rig, 100, { b: 'mute', c: 'prompt' }), []);
  assert.deepEqual(run(rig, 200, { b: 'mute', c: 'prompt', d: 'prompt' }), ['aaadbdbbccdc']);
  return rig;
}

describe('a leader with a slow loser', () => {
  it('O-31: commits the other moves first, proposes the rest once, and keeps granting leases', () => {
    const rig = leaderWithSlowLoser();
    assert.deepEqual(run(rig, 10_000, { b: 'slow', c: 'prompt', d: 'prompt' }), ['aaadbbbbccdc', 'aaadbdbbccdc']);
    assert.deepEqual([rig.owners(), rig.machine.stats.grantsRefused], ['aaadbbbbccdc', 0]);
    assert.deepEqual(run(rig, 25, { b: 'prompt', c: 'prompt', d: 'prompt' }), []);
    assert.equal(rig.owners(), 'aaadbdbbccdc');
  });

  it('O-31: does not list a joining node while all its shards are waiting for the release', () => {
    const rig = new Rig({ config: { shardCount: 3 } });
    const listed = (): string | undefined =>
      rig.machine
        .activeMap()
        ?.owners.map(({ node }) => node)
        .join('');
    rig.propose(AB, [0, 1, 1]).commit().lead();
    assert.equal(run(rig, 200, { b: 'mute', c: 'prompt' }).length, 1);
    assert.deepEqual(run(rig, 10_000, { b: 'slow', c: 'prompt' }), []);
    assert.deepEqual([listed(), rig.owners()], ['ab', 'abb']);
    run(rig, 25, { b: 'prompt', c: 'prompt' });
    assert.deepEqual([listed(), [...rig.owners()].sort().join('')], ['abc', 'abc']);
  });

  it('O-31: moves the shards of a dead node as soon as its lease has expired', () => {
    const rig = leaderWithSlowLoser();
    run(rig, 2_000, { b: 'slow', c: 'prompt', d: 'prompt' });
    run(rig, 950, { b: 'slow', d: 'prompt' });
    assert.match(rig.owners(), /^[ad]{4}bbbb[abd]{4}$/);
  });

  it('O-33: does not rely on a list of held shards that the loser has stopped sending', () => {
    const rig = leaderWithSlowLoser();
    run(rig, 2_000, { b: 'slow', c: 'prompt', d: 'prompt' });
    rig.receive({ kind: 'holds', node: node('b'), boot: boot(1), shards: [] });
    run(rig, 2_000, { b: 'slow', c: 'prompt', d: 'prompt', e: 'prompt' });
    run(rig, 950, { b: 'slow', d: 'prompt', e: 'prompt' });
    assert.match(rig.owners(), /^[ade]{4}bbbb[abde]{4}$/);
  });

  it('O-20: leaves the loser out as soon as it no longer reports a release', () => {
    const rig = leaderWithSlowLoser();
    run(rig, 2_000, { b: 'slow', c: 'prompt', d: 'prompt' });
    run(rig, 1_000, { b: 'mute', c: 'prompt', d: 'prompt' });
    assert.equal(rig.machine.stats.acknowledgementsOverdue, 1);
    assert.ok(rig.machine.stats.grantsRefused > 0);
  });
});

describe('a leader whose loser ends one hold during each append', () => {
  /** `b` must give 30 shards to `c`, and holds all but one. Returns the number that have moved after each 300 ms. */
  function countMoves(isAcknowledging: boolean): { moved: number[]; proposals: number } {
    // The rig's log always counts as settled, so a slow append would otherwise be taken for a rejected one.
    const rig = new Rig({ config: { shardCount: 90, appendRetryMs: 1_000 } });
    const ownerOf = Array.from({ length: 90 }, (_, shard) => Number(shard >= 30));
    rig.propose(ABC, ownerOf).commit().lead();
    let [pending = ''] = run(rig, 200, { b: 'mute', c: 'prompt' });
    const held = [...pending].flatMap((owner, shard) => (owner === 'c' ? [shard as ShardId] : []));
    assert.equal(held.length, 30);
    const moved: number[] = [];
    while (held.length > 10) {
      held.pop();
      const isReleased = isAcknowledging && held.every((shard) => pending[shard] === 'b');
      for (let ms = 0; ms < 300; ms += 50) {
        // The acknowledgement takes 50 ms to arrive.
        const releasedVersion = index(isReleased && ms >= 50 ? (rig.machine.pendingVersion ?? 0) : 0);
        rig.hear('c').hear('b', { releasedVersion, isReleasing: true });
        rig.receive({ kind: 'holds', node: node('b'), boot: boot(1), shards: [...held] }).pass(50);
      }
      if (rig.unapplied !== undefined) pending = ownersOf(rig.applyAppended());
      moved.push([...rig.owners()].filter((owner) => owner === 'c').length);
    }
    return { moved, proposals: rig.machine.stats.proposals };
  }

  it('O-33: commits the free shards instead of replacing each proposal with a larger one', () => {
    const { moved } = countMoves(true);
    // A round takes three appends, and a shard may just have missed one.
    assert.ok(
      moved.every((count, step) => count >= step - 5),
      moved.join(),
    );
  });

  it('O-33: plans again if the acknowledgement does not arrive in time', () => {
    const { moved, proposals } = countMoves(false);
    assert.equal(moved.at(-1), 0);
    assert.ok(proposals > 5, `${proposals} proposals`);
  });
});

describe('a plan that takes several steps', () => {
  function startLargePlan(): Rig {
    const shardCount = 20_000;
    const rig = new Rig({ config: { shardCount } });
    rig
      .propose(
        AB,
        Array.from({ length: shardCount }, (_, shard) => shard % 2),
      )
      .commit()
      .lead()
      .hear('b')
      .pass(25);
    const settings = { ...DEFAULT_SHARD_SETTINGS, shardCosts: [{ from: 0, to: 0, cost: 5_000 }] };
    return rig.apply({ kind: 'shardConfigure', term: rig.term, expects: index(0), settings });
  }

  it('grants leases in between, and runs at most one slice at a time', () => {
    const rig = startLargePlan();
    for (let renewals = 0; renewals < 50; renewals++) assert.equal(rig.hear('b').isResponsive()[0]?.kind, 'grant');
    assert.equal(rig.unapplied, undefined);
    assert.equal(rig.pass(20).appended()[0]?.kind, 'shardPropose');
  });

  it('O-18: is dropped if one of its losers has fallen silent in the meantime', () => {
    const rig = startLargePlan();
    const settings = { ...DEFAULT_SHARD_SETTINGS, shardCosts: [{ from: 1, to: 1, cost: 5_000 }] };
    rig.apply({ kind: 'shardConfigure', term: rig.term, expects: rig.machine.settings.version, settings });
    rig.step({ kind: 'livenessChanged', node: rig.renewal('b').node, alive: false });
    assert.deepEqual(rig.pass(100).appended(), []);
  });
});

describe('a new leader', () => {
  it('O-19: counts the predecessor’s grace period from when its connection broke', () => {
    for (const agoMs of [149, 150]) {
      const rig = new Rig().propose(ABC, [0, 0, 1, 1, 2, 2]).commit();
      const predecessor = rig.renewal('b').node;
      rig.lead({ predecessor, priorLeaseHolder: { node: predecessor, ledAt: 0 } }).hear('c');
      rig.step({ kind: 'predecessorUnreachable', since: rig.now - agoMs });
      assert.equal(ownersOf(rig.unapplied), agoMs === 150 ? 'aaaccc' : '');
    }
  });
});
