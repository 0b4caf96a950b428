/**
 * Declares a member dead when its lease ends, instead of after the suspicion timeout, provided that nobody can reach
 * it. The leader starts a check when a lease holder falls silent, and asks the other members, the *witnesses*, to ping
 * it. These are ordinary indirect pings, which a witness answers with an ack or a nack, so Serf agents take part too.
 *
 * Any sign of life ends the check, and leaves the member to the suspicion mechanism. Silence alone proves nothing,
 * because this node may be the one that is cut off or overloaded. A verdict therefore needs:
 *
 * - a nack from every witness that is not silent or suspect itself, and
 * - recent nacks from so many that they and this node are a majority.
 */
import { assert } from '../../base/assert.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { StreamMessage } from '../../wire/memberlist/stream.ts';
import { isPresent } from './claim.ts';
import type { SwimContext } from './context.ts';
import type { Row } from './member-table.ts';
import type { MemberUpdates } from './member-updates.ts';
import type { Outbox } from './outbox.ts';
import { indirectPingFor, pingFor, supportsNacks } from './pings.ts';
import type { Streams } from './streams.ts';

const CHECKS_MAX = 64;
/** In a larger cluster, the witnesses are a random sample. */
const WITNESSES_MAX = 128;
/** The number of witnesses that all checks together ask in one round. */
const REQUESTS_MAX = 256;
/**
 * All witnesses are asked in this many rounds before the lease ends, and in at most as many afterward. At 30% packet
 * loss, a single witness that reaches the member then fails to report that in one case out of 25.
 */
const ROUNDS = 12;
/** A nack is recent if its witness has waited for an ack until at most this many rounds ago. */
const RECENT_ROUNDS = 2;

interface Witness {
  readonly row: Row;
  /** The time of the latest request that it has answered with a nack. */
  nackedRequestAt: MonotonicMs | undefined;
}

interface SilenceCheck {
  readonly row: Row;
  readonly endpoint: Endpoint;
  readonly incarnation: number;
  /** The witness that was asked least recently comes first. */
  readonly witnesses: Witness[];
  readonly sequences: number[];
  /** The interval between the rounds before `until`. */
  readonly roundMs: number;
  until: MonotonicMs;
  roundAt: MonotonicMs;
}

interface Ping {
  readonly check: SilenceCheck;
  readonly witness: Witness | undefined;
  readonly sentAt: MonotonicMs;
}

export class SilenceChecks {
  readonly #context: SwimContext;
  readonly #outbox: Outbox;
  readonly #streams: Streams;
  readonly #memberUpdates: MemberUpdates;
  readonly #checks: Map<string, SilenceCheck> = new Map();
  readonly #pings: Map<number, Ping> = new Map();

  constructor(context: SwimContext, outbox: Outbox, streams: Streams, memberUpdates: MemberUpdates) {
    this.#streams = streams;
    this.#context = context;
    this.#outbox = outbox;
    this.#memberUpdates = memberUpdates;
  }

  /** `until` is the end of the member's lease. The first round asks only a few witnesses, which usually reach it. */
  begin(name: string, until: MonotonicMs): void {
    const { config, now, table } = this.#context;
    this.end(name);
    const row = table.get(name);
    if (row === undefined || !isPresent(row.state) || this.#context.isSelf(name)) return;
    if (config.indirectChecks === 0 || this.#checks.size >= CHECKS_MAX) return;
    const isWitness = (other: Row): boolean =>
      other !== row && isPresent(other.state) && !this.#context.isSelf(other.name) && supportsNacks(other);
    const witnesses = table.pick(WITNESSES_MAX, isWitness).map((other) => ({ row: other, nackedRequestAt: undefined }));
    const { endpoint, incarnation } = row;
    const roundMs = Math.min(config.gossipIntervalMs, Math.max(1, (until - now) / ROUNDS));
    const roundAt = Math.max(now + roundMs, until - ROUNDS * roundMs);
    const check: SilenceCheck = { row, endpoint, incarnation, witnesses, sequences: [], roundMs, until, roundAt };
    this.#checks.set(name, check);
    this.#ask(check, config.indirectChecks);
    if (config.tcpPing) this.#pingOverTcp(check);
  }

  end(name: string): void {
    for (const sequence of this.#checks.get(name)?.sequences ?? []) this.#pings.delete(sequence);
    this.#checks.delete(name);
  }

  onContact(from: Endpoint): void {
    const row = this.#checks.size === 0 ? undefined : this.#context.table.at(from);
    if (row !== undefined) this.end(row.name);
  }

  /** Returns true if the ack belongs to a check. */
  onAck(sequence: number): boolean {
    const ping = this.#pings.get(sequence);
    if (ping !== undefined) this.end(ping.check.row.name);
    return ping !== undefined;
  }

  onNack(sequence: number): void {
    const { witness, sentAt } = this.#pings.get(sequence) ?? {};
    if (witness !== undefined && sentAt !== undefined)
      witness.nackedRequestAt = Math.max(sentAt, witness.nackedRequestAt ?? sentAt);
  }

  tick(): void {
    const { config, now } = this.#context;
    for (const check of this.#checks.values()) {
      const { name: node, incarnation } = check.row;
      if (!this.#isOpen(check)) this.end(node);
      else if (now >= check.until && this.#isConfirmed(check)) {
        this.end(node);
        this.#memberUpdates.onDead({ node, incarnation, from: config.name }, undefined);
      } else if (now >= check.roundAt) {
        check.roundAt = now < check.until ? Math.min(now + check.roundMs, check.until) : now + config.gossipIntervalMs;
        this.#ask(check, Math.ceil(REQUESTS_MAX / this.#checks.size));
      }
    }
  }

  nextDeadline(): MonotonicMs {
    let next = Number.POSITIVE_INFINITY;
    for (const { roundAt } of this.#checks.values()) next = Math.min(next, roundAt);
    return next;
  }

  /** Extends the checks after this process was paused, because the member may have been paused with it. */
  postpone(byMs: number): void {
    for (const check of this.#checks.values()) check.until += byMs;
  }

  check(): void {
    assert(this.#checks.size <= CHECKS_MAX, 'the number of silence checks must not exceed its limit');
    const count = this.#checks.values().reduce((sum, { sequences }) => sum + sequences.length, 0);
    assert(count === this.#pings.size, 'a ping must not outlive its silence check');
  }

  #isOpen({ row, endpoint, incarnation, until }: SilenceCheck): boolean {
    const { config, isLeaving, now, table } = this.#context;
    const isSame = table.get(row.name) === row && row.endpoint === endpoint && row.incarnation === incarnation;
    return isSame && isPresent(row.state) && !isLeaving && now < until + ROUNDS * config.gossipIntervalMs;
  }

  #isConfirmed({ witnesses }: SilenceCheck): boolean {
    const { config, now } = this.#context;
    const since = now - config.probeTimeoutMs - RECENT_ROUNDS * config.gossipIntervalMs;
    const present = witnesses.filter(({ row }) => isPresent(row.state));
    const recent = present.filter(({ nackedRequestAt }) => nackedRequestAt !== undefined && nackedRequestAt >= since);
    const isAwaited = ({ row, nackedRequestAt }: Witness): boolean =>
      nackedRequestAt === undefined && row.state === 'alive' && !this.#checks.has(row.name);
    return 2 * recent.length > present.length && !present.some(isAwaited);
  }

  /** A firewall may block only UDP. TCP retransmits, so one ping is enough. */
  #pingOverTcp(check: SilenceCheck): void {
    const { config } = this.#context;
    const { endpoint, row, until } = check;
    const onMessage = ({ kind }: StreamMessage): void => {
      if (kind === 'ack' && this.#checks.get(row.name) === check) this.end(row.name);
    };
    const options = { client: { onMessage, onFailed: () => undefined }, deadline: until + config.probeTimeoutMs };
    this.#streams.open(endpoint, pingFor(row, this.#context.nextSequence(), config), options);
  }

  #ask(check: SilenceCheck, count: number): void {
    const { config, now, stats } = this.#context;
    const register = (witness: Witness | undefined): number => {
      const sequence = this.#context.nextSequence();
      this.#pings.set(sequence, { check, witness, sentAt: now });
      check.sequences.push(sequence);
      return sequence;
    };
    this.#outbox.send(check.endpoint, pingFor(check.row, register(undefined), config));
    const asked = check.witnesses.splice(0, count).filter(({ row }) => isPresent(row.state));
    check.witnesses.push(...asked);
    for (const witness of asked) {
      stats.indirectProbes += 1;
      this.#outbox.send(witness.row.endpoint, indirectPingFor(check.row, register(witness), config, { nack: true }));
    }
  }
}
