/**
 * Detects that a member's process has exited, without waiting for the long suspicion timeout that applies when a member
 * simply stops responding. If no process is listening on a port, the host's kernel refuses both UDP (ICMP port
 * unreachable) and TCP (reset).
 *
 * A single refusal is not conclusive, because the process may be restarting or a firewall may be rejecting only this
 * node. Two members must therefore observe it:
 *
 * ```
 * doubted --refused--> refused --still refused after `refusalMs`--> others check --one is also refused--> dead
 * ```
 *
 * - A check starts when a connection to the member breaks, or when the member misses a probe and refuses TCP.
 * - Other members are asked to check with an indirect ping that has an extra field. Serf agents, and members that can
 *   reach the target, simply forward its ack.
 * - Any response from the member ends the check. A timeout is inconclusive, and is left to the normal suspicion
 *   mechanism.
 *
 * This does not use any timers or packets unless a check is in progress.
 */
import { assert } from '../../base/assert.ts';
import { DeadlineHeap } from '../../base/deadline-heap.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import { encodeDead, encodeIndirectPing, encodePing } from '../../wire/memberlist/messages.ts';
import type { AddressConflicts } from './address-conflicts.ts';
import { isPresent } from './claim.ts';
import type { SwimContext } from './context.ts';
import type { MemberUpdates } from './member-updates.ts';
import type { Row } from './member-table.ts';
import type { Outbox } from './outbox.ts';
import { sourceFields } from './prober.ts';

/** The maximum number of concurrent checks, which limits the work that forged requests can cause. */
const CHECKS_MAX = 64;
/**
 * The number of consecutive attempts to probe a port, because a probe or its refusal may be lost. With 10% packet loss
 * in each direction, the chance of losing all three is 1 in 150.
 */
const TRIES = 3;
/** The number of times that other members are asked to check, and the interval between those rounds. */
const ROUNDS = 4;
const ROUND_MS = 250;
/** The maximum number of members that are notified of a death directly. All others learn of it through gossip. */
const NOTIFIED_MAX = 64;

interface RefusalCheck {
  readonly row: Row;
  /** The member's address when the check started. A member that has moved is not probed at its old address. */
  readonly endpoint: Endpoint;
  /** Whether another member has already seen refusals for `refusalMs`, in which case a single refusal is enough. */
  readonly isConfirmation: boolean;
  /** The time at which the first refused probe was sent. */
  refusedSince: MonotonicMs | undefined;
  tries: number;
  rounds: number;
  requestedAt: MonotonicMs;
  /** The sequence number of the last ping. An ack for it ends the check. */
  sequence: number;
}

export interface RefusalsDependencies {
  readonly memberUpdates: MemberUpdates;
  readonly checks: AddressConflicts;
  readonly outbox: Outbox;
}

export class Refusals {
  readonly #context: SwimContext;
  readonly #dependencies: RefusalsDependencies;
  readonly #checks: Map<string, RefusalCheck> = new Map();
  /** The checks, keyed by the sequence number of their pings. */
  readonly #bySequence: Map<number, RefusalCheck> = new Map();
  /** For each check that does not have an outstanding probe, the time at which it resumes. */
  readonly #deadlines: DeadlineHeap<string> = new DeadlineHeap();

  /** Called when a member that was being checked has responded. */
  onResponded: () => void = () => undefined;

  constructor(context: SwimContext, deps: RefusalsDependencies) {
    this.#context = context;
    this.#dependencies = deps;
  }

  /** Starts a check because there are signs that the member's process has exited. */
  doubt(name: string): void {
    this.#begin(name, false);
  }

  isBeingChecked(name: string): boolean {
    return this.#checks.has(name);
  }

  /**
   * Starts a check at the request of another member, whose own probes of the target have been refused for some time.
   */
  confirm(name: string): void {
    const known = this.#checks.get(name);
    if (known !== undefined && !known.isConfirmation) this.#end(known);
    this.#begin(name, true);
  }

  /**
   * Returns true if the ack responds to a ping sent by this class. The member is then alive, and reachable from this
   * node or another one.
   */
  onAck(sequence: number): boolean {
    const found = this.#bySequence.get(sequence);
    if (found === undefined) return false;
    this.#end(found);
    this.onResponded();
    return true;
  }

  /** Handles the result of a port probe. `isRefused` is true if both UDP and TCP were refused. */
  onPortTried(sequence: number, isRefused: boolean): void {
    const open = this.#bySequence.get(sequence);
    if (open === undefined) return;
    const { config } = this.#context;
    if (!this.#isOpen(open)) this.#end(open);
    else if (!isRefused) {
      if (open.tries < TRIES) this.#probePort(open);
      else this.#end(open);
    } else if (open.isConfirmation) this.#declareDead(open);
    else if (open.refusedSince === undefined) {
      open.refusedSince = open.requestedAt;
      this.#deadlines.set(open.row.name, open.requestedAt + config.refusalMs);
    } else this.#requestConfirmations(open);
  }

  tick(): void {
    const { now } = this.#context;
    for (let name = this.#deadlines.popDue(now); name !== undefined; name = this.#deadlines.popDue(now)) {
      const due = this.#checks.get(name);
      assert(due !== undefined, 'a deadline must belong to a refusal check');
      if (!this.#isOpen(due) || due.rounds >= ROUNDS) {
        this.#end(due);
        continue;
      }
      due.tries = 0;
      this.#probePort(due);
    }
  }

  nextDeadline(): MonotonicMs {
    return this.#deadlines.next();
  }

  check(): void {
    assert(this.#checks.size <= CHECKS_MAX, 'the number of refusal checks must not exceed its limit');
    assert(
      this.#checks.size === this.#bySequence.size,
      'every check of a refused connection must have exactly one outstanding ping',
    );
    assert(
      this.#deadlines.size <= this.#checks.size,
      'every deadline must belong to an ongoing check of a refused connection',
    );
  }

  #begin(name: string, isConfirmation: boolean): void {
    const { config, isLeaving, table } = this.#context;
    const row = table.get(name);
    const isPresentPeer = row !== undefined && isPresent(row.state) && !this.#context.isSelf(name);
    if (!isPresentPeer || isLeaving) return;
    const isEnabled = config.tcpPing && config.refusalMs !== 0;
    if (!isEnabled || this.#checks.has(name) || this.#checks.size >= CHECKS_MAX) return;
    const { endpoint } = row;
    const fresh: RefusalCheck = {
      row,
      endpoint,
      isConfirmation,
      refusedSince: undefined,
      tries: 0,
      rounds: 0,
      requestedAt: 0,
      sequence: 0,
    };
    this.#checks.set(name, fresh);
    this.#probePort(fresh);
  }

  /**
   * Returns true if the check is still relevant. Gossip about the member that was already in flight when it exited does
   * not cancel the check.
   */
  #isOpen({ row, endpoint }: RefusalCheck): boolean {
    const { isLeaving, table } = this.#context;
    const isSame = table.get(row.name) === row && row.endpoint === endpoint;
    // If another address claims the name, the member has probably moved there.
    return isSame && isPresent(row.state) && !isLeaving && !this.#dependencies.checks.isUnderWay(row.name);
  }

  #probePort(open: RefusalCheck): void {
    const { config, effects, now } = this.#context;
    const { endpoint, row } = open;
    this.#bySequence.delete(open.sequence);
    open.sequence = this.#context.nextSequence();
    this.#bySequence.set(open.sequence, open);
    open.tries += 1;
    open.requestedAt = now;
    const ping = encodePing({ kind: 'ping', node: row.name, sequence: open.sequence, ...sourceFields(config) });
    const bytes = this.#dependencies.outbox.packet(endpoint, ping);
    effects.push({ kind: 'tryPort', sequence: open.sequence, to: endpoint, bytes });
  }

  #requestConfirmations(open: RefusalCheck): void {
    const { config, delegate, now, stats, table } = this.#context;
    const { row, sequence } = open;
    open.rounds += 1;
    this.#deadlines.set(row.name, now + ROUND_MS);
    const isOther = (other: Row): boolean =>
      other.state === 'alive' && other !== row && !this.#context.isSelf(other.name);
    const others = table.pick(config.indirectChecks, (other) => isOther(other) && delegate.isFunknode(other.name));
    for (const other of others.length > 0 ? others : table.pick(config.indirectChecks, isOther)) {
      stats.indirectProbes += 1;
      const ping = { node: row.name, sequence, target: row.addressBytes, port: row.port, ...sourceFields(config) };
      const request = encodeIndirectPing({ kind: 'indirectPing', ...ping, nack: false, isRefused: true });
      this.#dependencies.outbox.send(other.endpoint, request);
    }
  }

  #declareDead(open: RefusalCheck): void {
    const { config, table } = this.#context;
    const { name: node, incarnation } = open.row;
    this.#end(open);
    const accusation = { node, incarnation, from: config.name };
    this.#dependencies.memberUpdates.onDead(accusation, undefined);
    const message = encodeDead({ kind: 'dead', ...accusation });
    const isOther = (row: Row): boolean => isPresent(row.state) && !this.#context.isSelf(row.name);
    for (const { endpoint } of table.pick(NOTIFIED_MAX, isOther)) this.#dependencies.outbox.send(endpoint, message);
  }

  #end(ended: RefusalCheck): void {
    this.#checks.delete(ended.row.name);
    this.#bySequence.delete(ended.sequence);
    this.#deadlines.delete(ended.row.name);
  }
}
