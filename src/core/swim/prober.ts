/**
 * The failure detector, which pings one member per interval. If there is no ack, it sends indirect pings through other
 * members and a ping over TCP. If there is still no ack, it suspects the member (SWIM §3.1; Lifeguard §3;
 * serf-wire.md 9.1 to 9.3).
 *
 * A probe is `direct` until the probe timeout, and then `indirect` until the end of its interval, which is scaled by
 * the local health.
 */
import { assert, present } from '../../base/assert.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { randomBetween } from '../../base/random.ts';
import { type Ack, encodePing, encodeSuspect, type Ping } from '../../wire/memberlist/messages.ts';
import { isPresent } from './claim.ts';
import type { SwimContext } from './context.ts';
import type { MemberUpdates } from './member-updates.ts';
import { type Row, toSwimMember } from './member-table.ts';
import type { Outbox } from './outbox.ts';
import { indirectPingFor, sourceFields, supportsNacks } from './pings.ts';
import type { Refusals } from './refusals.ts';
import type { StreamClient, Streams } from './streams.ts';

/** Peers answer pings over TCP if their maximum memberlist version is at least this high (serf-wire.md 3.1). */
const TCP_PING_VERSION = 3;

/**
 * While a ping is outstanding, the prober wakes up periodically to detect whether this process has been paused. The
 * first wake-up is after `PAUSE_CHECK_MS`, which is also the tolerated delay. Each later one is scheduled after an
 * eighth of the time that has elapsed since the ping. A measured round-trip time is therefore off by at most an eighth.
 */
const PAUSE_CHECK_MS = 5;
const PAUSE_CHECK_DIVISOR = 8;

interface Probe {
  readonly row: Row;
  readonly ping: Ping;
  readonly sentAt: MonotonicMs;
  phase: 'direct' | 'indirect';
  /** The end of the direct phase. */
  directUntil: MonotonicMs;
  /** The end of the probe. */
  until: MonotonicMs;
  nacksExpected: number;
  nacksReceived: number;
  respondedByTcp: boolean;
  /** The time at which the prober next checks for a pause of this process. */
  watchAt: MonotonicMs;
  /**
   * Whether this process was paused during the probe, in which case the time until the ack is not a valid round-trip
   * time.
   */
  wasPaused: boolean;
}

export interface ProberDependencies {
  readonly memberUpdates: MemberUpdates;
  readonly outbox: Outbox;
  readonly streams: Streams;
  readonly refusals: Refusals;
}

export class Prober {
  readonly missed: MissedPings = new MissedPings();
  readonly #context: SwimContext;
  readonly #dependencies: ProberDependencies;
  #probe: Probe | undefined;
  #nextAt: MonotonicMs = Number.POSITIVE_INFINITY;

  constructor(context: SwimContext, deps: ProberDependencies) {
    this.#context = context;
    this.#dependencies = deps;
  }

  start(): void {
    const { config, now, random } = this.#context;
    this.#nextAt = now + randomBetween(random, 0, config.probeIntervalMs);
  }

  /** Returns true if the ack belongs to the current probe. Any ack before the end of the probe counts. */
  onAck(ack: Ack): boolean {
    const probe = this.#probe;
    if (probe === undefined || ack.sequence !== probe.ping.sequence) return false;
    this.#checkForPause(probe);
    const isTimed = probe.phase === 'direct' && !probe.wasPaused;
    const roundTripMs = isTimed ? this.#context.now - probe.sentAt : undefined;
    if (roundTripMs !== undefined) this.#context.roundTrips.observe(roundTripMs);
    // Indirect acks do not carry payloads (serf-wire.md 9.3), so this one comes from the member itself.
    if (ack.payload !== undefined && ack.payload.length > 0)
      this.#context.delegate.onAckPayload(probe.row.name, ack.payload, roundTripMs);
    this.missed.onResponse(probe.row, probe.phase === 'direct' || ack.payload?.length ? 'direct' : 'indirect');
    this.#succeed();
    return true;
  }

  onNack(sequence: number): boolean {
    const probe = this.#probe;
    if (probe === undefined || sequence !== probe.ping.sequence || probe.phase !== 'indirect') return false;
    if (probe.nacksReceived < probe.nacksExpected) probe.nacksReceived += 1;
    return true;
  }

  tick(): void {
    const { config, now } = this.#context;
    if (this.#probe?.phase === 'direct') this.#checkForPause(this.#probe);
    if (this.#probe !== undefined && this.#probe.phase === 'direct' && this.#probe.directUntil <= now) {
      this.#probeIndirectly(this.#probe);
    }
    if (this.#probe !== undefined && this.#probe.until <= now) this.#judge(this.#probe);
    if (this.#nextAt > now) return;
    this.#nextAt += config.probeIntervalMs;
    // Missed intervals are skipped.
    if (this.#nextAt <= now) this.#nextAt = now + config.probeIntervalMs;
    if (this.#probe === undefined) this.#begin();
  }

  nextDeadline(): MonotonicMs {
    const probe = this.#probe;
    if (probe === undefined) return this.#nextAt;
    if (probe.phase === 'indirect') return Math.min(this.#nextAt, probe.until);
    return Math.min(this.#nextAt, probe.directUntil, probe.watchAt);
  }

  postpone(byMs: number): void {
    if (this.#probe === undefined) return;
    this.#probe.directUntil += byMs;
    this.#probe.until += byMs;
    this.#probe.wasPaused = true;
  }

  check(): void {
    const probe = this.#probe;
    if (probe === undefined) return;
    assert(!this.#context.isSelf(probe.row.name), 'a node must not probe itself');
    assert(probe.directUntil <= probe.until, 'a probe must start with a direct ping');
    assert(probe.nacksReceived <= probe.nacksExpected, 'the number of nacks must not exceed the number requested');
  }

  /** Starts a probe (serf-wire.md 9.2). */
  #begin(): void {
    const { awareness, config, now, stats, table } = this.#context;
    const isProbed = (row: Row): boolean => isPresent(row.state) && !this.#context.isSelf(row.name);
    const row = table.nextInOrder(isProbed, () => this.#dependencies.memberUpdates.sweep());
    if (row === undefined) return;
    const sequence = this.#context.nextSequence();
    const ping: Ping = { kind: 'ping', node: row.name, sequence, ...sourceFields(config) };
    const until = now + awareness.scale(config.probeIntervalMs);
    this.#probe = {
      row,
      ping,
      sentAt: now,
      phase: 'direct',
      directUntil: Math.min(now + config.probeTimeoutMs, until),
      until,
      nacksExpected: 0,
      nacksReceived: 0,
      respondedByTcp: false,
      watchAt: now + PAUSE_CHECK_MS,
      wasPaused: false,
    };
    stats.probes += 1;
    if (row.state === 'alive') {
      this.#dependencies.outbox.sendWithUpdates(row.endpoint, encodePing(ping));
      return;
    }
    // Include the suspect message with the ping, so that the member can refute it immediately.
    const { incarnation, name: node } = row;
    const suspect = encodeSuspect({ kind: 'suspect', incarnation, node, from: config.name });
    this.#dependencies.outbox.send(row.endpoint, encodePing(ping), suspect);
  }

  /** Starts the indirect phase (serf-wire.md 9.3). */
  #probeIndirectly(probe: Probe): void {
    const { config, stats, table } = this.#context;
    const { row, ping } = probe;
    probe.phase = 'indirect';
    const isHelper = (other: Row): boolean => {
      return other.state === 'alive' && other !== row && !this.#context.isSelf(other.name);
    };
    for (const helper of table.pick(config.indirectChecks, isHelper)) {
      const nack = supportsNacks(helper);
      if (nack) probe.nacksExpected += 1;
      stats.indirectProbes += 1;
      this.#dependencies.outbox.sendWithUpdates(helper.endpoint, indirectPingFor(row, ping.sequence, config, { nack }));
    }
    if (!config.tcpPing || (row.versions[1] ?? 0) < TCP_PING_VERSION) return;
    const client: StreamClient = {
      onMessage: (message) => {
        if (message.kind === 'ack' && message.sequence === ping.sequence) probe.respondedByTcp = true;
      },
      // A failure before the timeout means that the host responded, possibly by refusing the connection. The probe
      // still ends at its own deadline.
      onFailed: () => {
        if (this.#context.now < probe.until) this.#dependencies.refusals.doubt(row.name, false);
      },
    };
    this.#dependencies.streams.open(row.endpoint, encodePing(ping), { client, deadline: probe.until });
  }

  /**
   * Detects whether this process has been paused. An ack may wait in the socket buffer during a pause, so the
   * round-trip time is not recorded in that case.
   */
  #checkForPause(probe: Probe): void {
    const { now } = this.#context;
    if (now < probe.watchAt) return;
    if (now - probe.watchAt > PAUSE_CHECK_MS) probe.wasPaused = true;
    probe.watchAt = now + Math.max(PAUSE_CHECK_MS, (now - probe.sentAt) / PAUSE_CHECK_DIVISOR);
  }

  #judge(probe: Probe): void {
    if (probe.respondedByTcp) {
      this.missed.onResponse(probe.row, 'tcp');
      this.#succeed();
      this.#context.emit({ kind: 'datagramsBlocked', member: toSwimMember(probe.row) });
      return;
    }
    const { awareness, stats } = this.#context;
    this.#probe = undefined;
    stats.probesFailed += 1;
    awareness.apply(probe.nacksExpected > 0 ? probe.nacksExpected - probe.nacksReceived : 1);
    // In the meantime, the member may have left, or been removed and added again as a different row.
    if (this.#context.table.get(probe.row.name) === probe.row) this.#dependencies.memberUpdates.suspect(probe.row.name);
  }

  #succeed(): void {
    present(this.#probe, 'a probe that succeeds must be in progress');
    this.#probe = undefined;
    this.#context.awareness.apply(-1);
  }
}

/** With 10% packet loss in each direction, fewer than one in a thousand probes reaches this score. */
const SCORE_MIN = 6;
/** A response through TCP alone counts twice, because the indirect pings were lost too. */
const SCORES = { indirect: 1, tcp: 2 } as const;

/**
 * Finds members that are alive but do not respond to direct UDP pings. Indirect pings and TCP hide this from the
 * failure detector. The result is only reported, and never affects a member's state.
 */
class MissedPings {
  readonly #scores: WeakMap<Row, number> = new WeakMap();
  /** The score since any member last responded directly. In a large cluster, each member is probed only rarely. */
  #total = 0;

  onResponse(row: Row, path: 'direct' | keyof typeof SCORES): void {
    this.#scores.set(row, path === 'direct' ? 0 : (this.#scores.get(row) ?? 0) + SCORES[path]);
    this.#total = path === 'direct' ? 0 : this.#total + SCORES[path];
  }

  includes(row: Row): boolean {
    return (this.#scores.get(row) ?? 0) >= SCORE_MIN || this.#total >= 2 * SCORE_MIN;
  }
}
