import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Term } from '../../../../src/model/ids.ts';
import { ClockRates } from '../../../../src/core/sharding/leases/clock-rates.ts';
import { Chance } from '../../../sim/world/chance.ts';
import { Rig } from '../rig.ts';

const DRIFT = 0.02;
const EVERY_MS = 100;

interface Phase {
  readonly forMs: number;
  /** The rate of the leader's clock relative to the local clock. */
  readonly rate: number;
  readonly term?: number;
  /** The maximum round-trip time. */
  readonly roundTripMs?: number;
  /** The local time, in milliseconds, during which the leader's clock is stopped and the leader is silent. */
  readonly stillMs?: number;
}

/** A local clock and a leader clock that keep running across successive phases. */
class TwoClocks {
  readonly rates: ClockRates = new ClockRates();
  readonly #chance: Chance = new Chance(1, 'clocks');
  #own = 5_000_000;
  #leader = 77;

  /** Runs one phase, and returns the time after which the verdict changed, or undefined if it did not change. */
  live({ forMs, rate, term = 1, roundTripMs = 1, stillMs = 0 }: Phase): number | undefined {
    this.#own += stillMs;
    const start = this.#own;
    for (; this.#own < start + forMs; this.#own += EVERY_MS, this.#leader += EVERY_MS * rate) {
      const sentAt = this.#own;
      const there = this.#chance.between(0, roundTripMs / 2);
      const receivedAt = sentAt + there + this.#chance.between(0, roundTripMs / 2);
      const grant = { term: term as Term, sentAt, receivedAt, leaderNow: this.#leader + there * rate };
      if (this.rates.onGrant(grant, DRIFT)) return sentAt - start;
    }
    return undefined;
  }
}

describe('sharding: clock rates', () => {
  for (const rate of [1.083, 0.92]) {
    it(`are reported as diverging within 70 s if the leader's clock runs at ${rate}, and as matching once it recovers`, () => {
      const clocks = new TwoClocks();
      const found = clocks.live({ forMs: 300_000, rate }) ?? Number.NaN;
      assert.ok(found > 60_000 && found < 70_000, `${found}`);
      assert.equal(clocks.rates.isApart, true);
      assert.equal(clocks.live({ forMs: 40_000, rate }), undefined, 'told once');
      const over = clocks.live({ forMs: 300_000, rate: 1 }) ?? Number.NaN;
      assert.ok(over < 70_000, `${over}`);
      assert.equal(clocks.rates.isApart, false);
    });
  }

  it('may differ by the drift that the cluster allows for each clock, regardless of network delay', () => {
    for (const rate of [1.02 / 0.98, 0.98 / 1.02, 1])
      for (const roundTripMs of [1, 20, 800])
        assert.equal(new TwoClocks().live({ forMs: 900_000, rate, roundTripMs }), undefined, `${rate} ${roundTripMs}`);
  });

  it('are reported as diverging even over a slow network, given enough time', () => {
    const found = new TwoClocks().live({ forMs: 900_000, rate: 1.2, roundTripMs: 800 }) ?? Number.NaN;
    assert.ok(found < 130_000, `${found}`);
  });

  it('are not affected by a suspended machine or a leader change', () => {
    const clocks = new TwoClocks();
    for (let i = 0; i < 10; i++) assert.equal(clocks.live({ forMs: 30_000, rate: 1, stillMs: 30_000 }), undefined);
    for (let term = 2; term < 12; term++) assert.equal(clocks.live({ forMs: 30_000, rate: 1.5, term }), undefined);
    assert.equal(clocks.rates.isApart, false);
  });
});

describe("sharding: a holder whose leader's clock runs at a different rate", () => {
  it('lets its lease expire, reports this, and serves again once the rates match', () => {
    const rig = new Rig().follow('l');
    let leaderNow = 0;
    const told: unknown[] = [];
    const live = (forMs: number, rate: number): void => {
      for (const end = rig.now + forMs; rig.now < end;) {
        rig.pass(50);
        leaderNow += 50 * rate;
        for (const renewal of rig.renewals()) {
          rig.grantFor(renewal, leaderNow);
          for (const { event } of rig.of('notify')) if (event.kind === 'clocksApart') told.push(event.isApart);
        }
      }
    };
    live(30_000, 1);
    assert.equal(rig.holdsLease(), true);
    live(130_000, 1.1);
    assert.deepEqual(told, [true]);
    assert.equal(rig.holdsLease(), false);
    live(130_000, 1);
    assert.deepEqual(told, [true, false]);
    assert.equal(rig.holdsLease(), true);
  });
});
