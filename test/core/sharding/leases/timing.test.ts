/** Step tests for changes of the timing, and for the evidence that adaptation uses (ownership.md section 12). */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ShardingInput } from '../../../../src/core/sharding/messages.ts';
import type { Term } from '../../../../src/model/ids.ts';
import {
  changedRecord,
  completedRecord,
  TIMING_PROFILES,
  type TimingRecord,
} from '../../../../src/model/cluster/timing.ts';
import { decodeLeaseMessage, encodeLeaseMessage, type LeaseRenew } from '../../../../src/wire/sharding/lease.ts';
import { AB, boot, index, leaderOfTwo, node, Rig } from '../rig.ts';

const INITIAL = { ...TIMING_PROFILES.fast, clockDrift: 0.02 };
const VOTERS: ShardingInput = { kind: 'votersChanged', nodes: ['a', 'b', 'c'].map(node) };

function recordOf(leaseMs: number, before?: TimingRecord): TimingRecord {
  return changedRecord(before ?? INITIAL, { ...INITIAL, leaseMs }, { isAdaptive: true, cause: 'size', changedMs: 1 });
}

function timing(record: TimingRecord | undefined): ShardingInput {
  return { kind: 'timing', initial: INITIAL, record, isAdaptive: true };
}

function incidents(rig: Rig): number {
  return rig.machine.takeObservations(rig.now).incidents;
}

describe('changing the lease', () => {
  it('O-24: states the duration in grants only after a change, so that released versions can read the others', () => {
    const rig = leaderOfTwo();
    const [plain] = rig.hear('b').isResponsive();
    assert.ok(plain?.kind === 'grant' && !('leaseMs' in plain));
    const [timed] = rig
      .step(timing(recordOf(3_000)))
      .hear('b')
      .isResponsive();
    assert.ok(timed?.kind === 'grant' && timed.leaseMs === 3_000);
    assert.deepEqual(
      [plain, timed].map((grant) => encodeLeaseMessage(grant)[0]),
      [2, 5],
    );
    assert.deepEqual(decodeLeaseMessage(encodeLeaseMessage(timed)), timed);
  });

  it('O-35: gives an application no more of a long grant than this node would wait for', () => {
    const rig = new Rig({ node: 'b' }).step(timing(undefined)).follow('a');
    rig.step({ kind: 'attachment', isAttached: true, isGraceful: true });
    const { seq, boot: attached } = rig.renewals().at(-1) as LeaseRenew;
    const grant = { kind: 'grant', node: rig.id, boot: attached, seq, term: rig.term, leaderNow: 1 } as const;
    rig.step({ kind: 'received', message: { ...grant, leaseMs: 9_000 } });
    assert.equal(rig.machine.applicationLeaseMs(rig.now), 895);
    assert.ok(rig.machine.leaseWaitMs > 895);
  });

  it('O-24: measures a grant by its own duration, whatever the holder has applied', () => {
    for (const [stated, expected] of [
      [undefined, 895],
      [400, 395],
      [9_000, 8_995],
    ] as const) {
      const rig = new Rig({ node: 'b' }).step(timing(recordOf(3_000))).follow('a');
      const { seq } = rig.renewals()[0] as LeaseRenew;
      const grant = { kind: 'grant', node: rig.id, boot: rig.boot, seq, term: rig.term, leaderNow: 1 } as const;
      rig.receive({ ...grant, ...(stated && { leaseMs: stated }) });
      assert.equal(rig.machine.leaseUntil - rig.now, expected);
    }
  });

  it("discards a grant that it measured with its own option before it knew the cluster's shorter lease", () => {
    const rig = new Rig({ node: 'b', config: { leaseMs: 60_000 } }).follow('a');
    rig.grantFor(rig.renewals()[0] as LeaseRenew);
    assert.equal(rig.holdsLease(), true);
    assert.equal(rig.step(timing(undefined)).holdsLease(), false);
    assert.equal(rig.renewals().length, 1);
  });

  it('O-25, O-26: waits for the longest lease until the change is complete, which a new leader delays again', () => {
    const shortened = recordOf(900, recordOf(3_000));
    const rig = leaderOfTwo().step(timing(shortened)).hear('b');
    assert.equal(Math.round(rig.machine.longLeasesEndAt - rig.now), 3_122);
    assert.deepEqual(rig.pass(3_100).gone(), []);
    assert.equal(rig.follow('b').machine.longLeasesEndAt, Number.POSITIVE_INFINITY);
    assert.equal(Math.round(rig.lead().machine.longLeasesEndAt - rig.now), 3_122);
    rig
      .pass(3_000)
      .hear('b')
      .pass(200)
      .step(timing(completedRecord(shortened)));
    assert.deepEqual(rig.pass(730).gone(), []);
    assert.deepEqual(rig.pass(10).gone(), ['b1']);
  });

  it('extends the acknowledgement timeout only while the lease is longer than at first', () => {
    const rig = new Rig();
    assert.equal(rig.step(timing(recordOf(3_000))).machine.ackTimeoutMs, 1_500);
    assert.equal(rig.step(timing(recordOf(900))).machine.ackTimeoutMs, 500);
  });
});

describe('many silent owners in a slowed cluster', () => {
  it('O-27: are replaced after one lease wait if gossip has declared them failed, and never sooner', () => {
    const names = ['a', 'b', 'c', 'd'];
    const rig = new Rig().step(timing(recordOf(6_000)));
    rig.propose(
      names.map((name) => [name, 1]),
      [0, 0, 0, 1, 2, 3],
    );
    rig.commit().lead().hear('b').hear('c').hear('d');
    const fail = (failed: string): Rig => {
      const traits = names.map(
        (name) => [node(name), { weight: 1, zone: '', hasFailed: failed.includes(name) }] as const,
      );
      return rig.step({ kind: 'traits', nodes: new Map(traits) });
    };
    assert.deepEqual(fail('b').pass(6_244).gone(), []);
    assert.deepEqual(rig.pass(2).gone(), ['b1']);
    rig.applyAppended();
    rig.applyAppended();
    assert.deepEqual(rig.pass(3_000).gone(), ['b1']);
    assert.deepEqual(fail('bc').gone(), ['b1', 'c1']);
  });
});

describe('the wait for an acknowledgement', () => {
  /** Returns how long the leader keeps waiting for `b`, which renews its lease but never acknowledges. */
  function measureWait(rig: Rig): number {
    const from = rig.now;
    while (rig.machine.stats.acknowledgementsOverdue === 0 && rig.now - from < 10_000) rig.hear('b').pass(25);
    return rig.now - from;
  }

  /** Returns a leader that has just applied a proposal that takes a shard from `b`. */
  function propose(...inputs: ShardingInput[]): Rig {
    const rig = leaderOfTwo();
    for (const input of inputs) rig.step(input);
    return rig.hear('b').propose(AB, [0, 0, 0, 0, 1, 1]);
  }

  it('O-20: includes the time that a slowly following non-voter needs to replace its voter', () => {
    const long = {
      kind: 'timing',
      initial: { ...INITIAL, leaseMs: 4_000 },
      record: undefined,
      isAdaptive: false,
    } as const;
    assert.deepEqual([propose(long), propose(long, VOTERS), propose(timing(undefined))].map(measureWait), [
      500 + 1_125,
      500,
      500,
    ]);
  });

  it('O-20: does not shrink when the lease is shortened during a release, even under a new leader', () => {
    const long = recordOf(3_000);
    const shortened = timing(recordOf(900, long));
    assert.equal(measureWait(propose(VOTERS, timing(long)).step(shortened)), 1_500);
    const next = new Rig().step(VOTERS).step(timing(long));
    next.propose(AB, [0, 0, 0, 1, 1, 1]).commit().propose(AB, [0, 0, 0, 0, 1, 1]).step(shortened).lead();
    assert.equal(measureWait(next), 1_500);
    assert.equal(measureWait(propose(VOTERS, timing(completedRecord(recordOf(900, long))))), 500);
  });
});

describe('holding a flapping node', () => {
  it('counts one failure once, even if the failed owner is still in the next map', () => {
    const rig = leaderOfTwo().hear('b').pass(1_000);
    assert.deepEqual(rig.gone(), ['b1']);
    rig.propose(AB, [0, 0, 0, 1, 1, 1]).commit().pass(100);
    assert.deepEqual(rig.gone(), ['b1']);
    assert.deepEqual(
      rig.told.filter(({ kind }) => kind === 'held'),
      [],
    );
  });

  it('O-27: forgets the failures under a shorter lease', () => {
    const rig = leaderOfTwo()
      .hear('b')
      .pass(1_000)
      .hear('b')
      .step(timing(recordOf(3_000)));
    assert.deepEqual(rig.pass(4_000).gone(), ['b1', 'b1']);
    assert.deepEqual(
      rig.told.filter(({ kind }) => kind === 'held'),
      [],
    );
  });
});

describe('incidents', () => {
  it('include a process that returns after a whole lease, but not its restart', () => {
    const rig = leaderOfTwo().hear('b');
    assert.equal(incidents(rig.pass(3_000).hear('b', { boot: boot(2) })), 0);
    assert.equal(incidents(rig.pass(850).hear('b', { boot: boot(2) })), 0);
    assert.equal(incidents(rig.pass(950).hear('b', { boot: boot(2), respondedTerm: rig.term })), 1);
  });

  it('are attributed to a node for as long as no other node suffers in the same series', () => {
    const rig = leaderOfTwo().hear('b').hear('c');
    const sufferer = (): unknown => rig.machine.takeObservations(rig.now).onlyAffectedNode;
    rig.pass(3_000).hear('b').pass(3_000).hear('b');
    assert.equal(sufferer(), 'b');
    rig.hear('c', { respondedTerm: rig.term });
    assert.equal(sufferer(), undefined);
    rig.pass(61_000).hear('c', { respondedTerm: rig.term });
    assert.equal(sufferer(), 'c');
  });

  it('count once within two seconds, and form a series only within a minute', () => {
    const rig = leaderOfTwo().hear('b');
    const counts = [1_000, 1_000, 1_100, 59_000, 61_000].map((ms) => incidents(rig.pass(ms).hear('b')));
    assert.deepEqual(counts, [1, 1, 2, 3, 1]);
  });

  it('include an expired leader lease that is renewed, unless it was given up or the clock jumped', () => {
    const rig = new Rig().lead({ leaseUntil: Number.NEGATIVE_INFINITY });
    const extend = (): Rig => rig.step({ kind: 'leaderLease', until: rig.now + 240 });
    extend().step({ kind: 'leaderLease', until: Number.NEGATIVE_INFINITY }).pass(500);
    extend()
      .step({ kind: 'clockJumped', byMs: 1_000 })
      .step({ kind: 'leaderLease', until: rig.now - 760 })
      .pass(10);
    assert.equal(incidents(extend()), 0);
    rig.pass(250);
    assert.equal(incidents(extend()), 1);
  });

  it('do not include a report that concerns the timing before the last change', () => {
    const rig = leaderOfTwo()
      .step(VOTERS)
      .lead({ predecessor: node('c') })
      .step(timing(recordOf(3_000)));
    assert.equal(incidents(rig.hear('c', { incidents: 3 })), 0);
    assert.equal(incidents(rig.hear('b', { incidents: 1, appliedIndex: index(rig.lastIndex + 1) })), 1);
  });

  it('are reported by a deposed leader, and count only if a majority of the voters survived', () => {
    const deposed = leaderOfTwo().step({ kind: 'deposed' }).follow('b');
    const report = deposed.renewals()[0] as LeaseRenew;
    assert.equal(report.incidents, 1);
    assert.deepEqual(decodeLeaseMessage(encodeLeaseMessage(report)), report);
    assert.equal(deposed.grantFor(report).renewals()[0]?.incidents, undefined);

    const restarted = new Rig({ node: 'b' }).step(VOTERS).lead();
    assert.equal(incidents(restarted.hear('a', { incidents: 2 }).hear('c')), 0);
    const survivor = new Rig({ node: 'b' }).step(VOTERS).lead();
    assert.equal(incidents(survivor.hear('a', { incidents: 2 }).hear('c', { respondedTerm: 1 as Term })), 2);
  });
});
