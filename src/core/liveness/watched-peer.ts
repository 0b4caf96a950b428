/**
 * Tracks one watched peer's outstanding probes, and the counter that determines whether it is alive (as in
 * clusterfunk). A miss adds one and an echo subtracts one, and the counter is clamped to ±`retries`. The peer is dead
 * when the counter reaches `retries`, and alive again when it returns to zero. An echo that arrives after its deadline
 * also cancels the miss, because the deadline is only an estimate from earlier round trips, and a link that has become
 * slow must not appear dead forever.
 */
import { assert } from '../../base/assert.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import { isEchoOf, isFullEcho } from '../../wire/liveness/packet.ts';
import type { LivenessConfig } from './config.ts';

interface Probe {
  readonly bytes: Uint8Array;
  readonly sentAt: MonotonicMs;
  /** The time at which the probe counts as missed, or Infinity once the miss has been counted. */
  missAt: MonotonicMs;
}

/** A peer that sends other messages is probed once per this many intervals, to verify that UDP works. */
const PERIODS_PER_PROBE = 30;

export type Verdict = 'alive' | 'dead' | 'unchanged';

export class WatchedPeer {
  readonly id: string;
  readonly #config: LivenessConfig;
  /** The outstanding probes, oldest first. */
  #probes: Probe[] = [];
  #endpoint: Endpoint;
  #counter = 0;
  #alive = true;
  #averageMs: number | undefined;
  #nextAt: MonotonicMs;
  /** The time of the last probe, or the time at which the watch started. */
  #probedAt: MonotonicMs;
  /**
   * The time within which the peer's periodic messages are expected, or 0 if it sends none. The probes are no faster,
   * because otherwise an overloaded node would flood thousands of peers whose messages it reads late.
   */
  #periodMs = 0;
  /** Whether a probe has been missed since the last echo. */
  #hasMissed = false;
  /**
   * Whether the peer has ever echoed a complete probe. If so, it is not a clusterfunk node, and two-byte echoes are
   * ignored.
   */
  #echoesWhole = false;
  /** The time of the last echo or other message, or the time at which the watch started. */
  heardAt: MonotonicMs;

  constructor(id: string, endpoint: Endpoint, config: LivenessConfig, now: MonotonicMs) {
    this.id = id;
    this.#endpoint = endpoint;
    this.#config = config;
    this.#probedAt = now;
    this.#nextAt = now;
    this.heardAt = now;
  }

  get endpoint(): Endpoint {
    return this.#endpoint;
  }

  get alive(): boolean {
    return this.#alive;
  }

  /** Whether the peer still counts as alive, but has missed a probe since its last echo. */
  get isSuspect(): boolean {
    return this.#alive && this.#hasMissed;
  }

  /** Returns true if the peer has missed a probe, and its other messages are overdue too. */
  isSilent(now: MonotonicMs): boolean {
    return this.#hasMissed && now - this.heardAt >= Math.max(2 * this.#config.intervalMs, this.#periodMs);
  }

  /** The time at which {@link judge} or {@link probe} is next due. */
  get wakeAt(): MonotonicMs {
    let at = this.#nextAt;
    for (const probe of this.#probes) at = Math.min(at, probe.missAt);
    return at;
  }

  isProbeDue(now: MonotonicMs): boolean {
    return this.#nextAt <= now;
  }

  /** Changes the peer's address. This discards the measured round-trip times, but keeps the peer's state. */
  move(endpoint: Endpoint, now: MonotonicMs): void {
    this.#endpoint = endpoint;
    this.#probes = [];
    this.#averageMs = undefined;
    this.#echoesWhole = false;
    this.#counter = this.#alive ? 0 : this.#config.retries;
    this.#nextAt = now;
  }

  /** Records that the probe `bytes` is being sent. */
  probe(bytes: Uint8Array, now: MonotonicMs): void {
    this.#probes.push({ bytes, sentAt: now, missAt: now + Math.max(this.#deadlineMs(), this.#periodMs / 2) });
    if (this.#probes.length > this.#config.probesKeptMax) this.#probes.shift();
    this.#probedAt = now;
    this.#nextAt = now + Math.max(this.#intervalMs(), this.#isAtLimit() ? this.#config.deadIntervalMs : 0);
  }

  /**
   * Handles a periodic message from the peer, which makes probes unnecessary until the next one is overdue after
   * `expectedMs`. With 0, it counts as ordinary traffic. Returns true if the next probe was postponed.
   */
  onPeriodicMessage(expectedMs: number, now: MonotonicMs): boolean {
    this.#periodMs = expectedMs;
    if (expectedMs === 0) return this.onHeard(now);
    const nextAt = Math.min(now + expectedMs, this.#probedAt + PERIODS_PER_PROBE * expectedMs);
    if (!this.#alive || this.#hasMissed || nextAt <= this.#nextAt) return false;
    this.#nextAt = nextAt;
    return true;
  }

  #intervalMs(): number {
    return Math.max(this.#config.intervalMs, this.#periodMs);
  }

  /**
   * Handles other traffic from the peer, which makes a probe unnecessary until the peer has been silent for an
   * interval. It is still probed now and then to verify that UDP works. A peer that has recently missed
   * probes is probed as usual. Returns true if the next probe was postponed.
   */
  onHeard(now: MonotonicMs): boolean {
    const { intervalMs, deadIntervalMs, retries } = this.#config;
    if (!this.#alive || this.#counter > -retries) return false;
    const nextAt = Math.min(
      now + intervalMs,
      this.#probedAt + Math.max(deadIntervalMs, PERIODS_PER_PROBE * intervalMs),
    );
    // Rescheduling on every message would cost more than the probe itself.
    if (nextAt - this.#nextAt < intervalMs / 3) return false;
    this.#nextAt = nextAt;
    return true;
  }

  /** Counts the probes that are past their deadline as missed. */
  judge(now: MonotonicMs): Verdict {
    let verdict: Verdict = 'unchanged';
    for (const probe of this.#probes) {
      if (probe.missAt > now) continue;
      probe.missAt = Number.POSITIVE_INFINITY;
      if (this.#onMiss(probe, now)) verdict = 'dead';
    }
    return verdict;
  }

  /** Returns undefined if `bytes` is not the echo of an outstanding probe. */
  onEcho(bytes: Uint8Array, now: MonotonicMs): Verdict | undefined {
    const whole = isFullEcho(bytes);
    if (!whole && this.#echoesWhole) return undefined;
    const position = this.#probes.findIndex((probe) => isEchoOf(bytes, probe.bytes));
    const probe = this.#probes[position];
    if (probe === undefined) return undefined;
    this.#probes.splice(position, 1);
    this.#echoesWhole ||= whole;
    this.#hasMissed = false;
    this.#recordRoundTrip(now - probe.sentAt);
    const isLate = probe.missAt === Number.POSITIVE_INFINITY;
    this.#counter = Math.max(-this.#config.retries, this.#counter - (isLate ? 2 : 1));
    if (this.#alive) return 'unchanged';
    this.#nextAt = Math.min(this.#nextAt, now + this.#intervalMs());
    if (this.#counter > 0) return 'unchanged';
    this.#alive = true;
    return 'alive';
  }

  /**
   * Extends the deadlines of outstanding probes by an interval after this process was paused, because their echoes may
   * be queued in the socket.
   */
  discountPause(now: MonotonicMs): void {
    for (const probe of this.#probes) {
      if (probe.missAt !== Number.POSITIVE_INFINITY) {
        probe.missAt = Math.max(probe.missAt, now + this.#config.intervalMs);
      }
    }
  }

  check(): void {
    const { retries, probesKeptMax } = this.#config;
    assert(Math.abs(this.#counter) <= retries, "a peer's counter must stay between -retries and +retries");
    assert(!this.#alive || this.#counter < retries, 'a peer whose counter is at the limit must be dead');
    assert(this.#alive || this.#counter > 0, 'a peer whose counter is zero must be alive');
    assert(this.#probes.length <= probesKeptMax, 'the number of pending probes must not exceed its limit');
  }

  /** Returns true if this miss causes the peer to be declared dead. */
  #onMiss(probe: Probe, now: MonotonicMs): boolean {
    const { retries, deadIntervalMs } = this.#config;
    this.#counter = Math.min(retries, this.#counter + 1);
    this.#hasMissed = true;
    if (this.#counter === retries) this.#nextAt = now + deadIntervalMs;
    // Probe faster after a miss, so that even a peer with full credit is declared dead after about `retries` intervals.
    else this.#nextAt = Math.min(this.#nextAt, Math.max(now, probe.sentAt + this.#intervalMs() / 2));
    if (!this.#alive || this.#counter < retries) return false;
    this.#alive = false;
    return true;
  }

  #isAtLimit(): boolean {
    return this.#counter === this.#config.retries;
  }

  #recordRoundTrip(roundTripMs: number): void {
    const weight = this.#config.averageWeight;
    this.#averageMs =
      this.#averageMs === undefined ? roundTripMs : this.#averageMs * (1 - weight) + roundTripMs * weight;
  }

  #deadlineMs(): number {
    const { intervalMs, deadIntervalMs, deadlineFactor, deadlineMinMs } = this.#config;
    if (this.#averageMs === undefined) return Math.max(intervalMs, deadlineMinMs);
    return Math.min(deadIntervalMs, Math.max(deadlineMinMs, this.#averageMs * deadlineFactor));
  }
}
