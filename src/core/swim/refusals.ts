/**
 * Detects that a member's process has exited, without waiting for the long suspicion timeout that applies when a member
 * simply stops responding. If no process is listening on a port, the host's kernel refuses both UDP (ICMP port
 * unreachable) and TCP (reset).
 *
 * A single refusal is not conclusive, because the process may be restarting or a firewall may be rejecting only this
 * node. Two members must therefore observe it:
 *
 * ```
 * doubted --refused--> silent for `refusalMs` --TCP refused--> others check --one is also refused--> dead
 * ```
 *
 * - If a connection that this node had established to the member has closed, TCP was getting through, so that counts as the first
 *   refusal. The check then does not depend on ICMP, which Linux limits and firewalls drop.
 * - If the member has missed a probe and refuses TCP, a firewall may always have done so. UDP must be refused too.
 * - Meanwhile, the member is pinged directly and through others. Any response ends the check.
 * - Other members are asked to check with an indirect ping that has an extra field, which Serf agents ignore.
 * - A timeout is inconclusive, and is left to the normal suspicion mechanism.
 *
 * This does not use any timers or packets unless a check is in progress.
 */
import { assert, present } from '../../base/assert.ts';
import { DeadlineHeap } from '../../base/deadline-heap.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { AddressConflicts } from './address-conflicts.ts';
import { isPresent } from './claim.ts';
import type { SwimContext } from './context.ts';
import type { MemberUpdates } from './member-updates.ts';
import type { Row } from './member-table.ts';
import type { Outbox } from './outbox.ts';
import { indirectPingFor, pingFor } from './pings.ts';

/** The maximum number of concurrent checks, which limits the work that forged requests can cause. */
const CHECKS_MAX = 64;
/**
 * The number of consecutive attempts to probe a port, because a probe or its refusal may be lost. With 10% packet loss
 * in each direction, the chance of losing all three is 1 in 150.
 */
const TRIES = 3;
/** The number of times that other members are asked to check. */
const ROUNDS = 4;
/** The interval between those rounds, and between the pings before them. */
const ROUND_MS = 250;

interface RefusalCheck {
  readonly row: Row;
  /** The member's address when the check started. A member that has moved is not probed at its old address. */
  readonly endpoint: Endpoint;
  /** Whether another member has already seen refusals for `refusalMs`, in which case a single refusal is enough. */
  readonly isConfirmation: boolean;
  /** The time at which the connection closed, or the first refused probe was sent. */
  refusedSince: MonotonicMs | undefined;
  tries: number;
  rounds: number;
  requestedAt: MonotonicMs;
  /** The sequence number of its pings. An ack for it ends the check. */
  readonly sequence: number;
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
  doubt(name: string, hasClosedConnection: boolean): void {
    const fresh = this.#begin(name, false);
    if (fresh === undefined) return;
    if (!hasClosedConnection) this.#probePort(fresh);
    else {
      fresh.refusedSince = this.#context.now;
      this.#ping(fresh);
      this.#wait(fresh);
    }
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
    const fresh = this.#begin(name, true);
    if (fresh !== undefined) this.#probePort(fresh);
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

  /** Handles the result of a port probe. */
  onPortTried(sequence: number, isRefused: boolean): void {
    const open = this.#bySequence.get(sequence);
    if (open === undefined) return;
    if (!this.#isOpen(open)) this.#end(open);
    else if (!isRefused) {
      if (open.tries < TRIES) this.#probePort(open);
      else this.#end(open);
    } else if (open.isConfirmation) this.#declareDead(open);
    else if (open.refusedSince === undefined) {
      open.refusedSince = open.requestedAt;
      this.#wait(open);
    } else {
      open.rounds += 1;
      this.#deadlines.set(open.row.name, this.#context.now + ROUND_MS);
      this.#pingThroughOthers(open, true);
    }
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
      this.#ping(due);
      if (now >= this.#waitUntil(due)) this.#probePort(due);
      else {
        this.#pingThroughOthers(due, false);
        this.#wait(due);
      }
    }
  }

  nextDeadline(): MonotonicMs {
    return this.#deadlines.next();
  }

  check(): void {
    assert(this.#checks.size <= CHECKS_MAX, 'the number of refusal checks must not exceed its limit');
    assert(
      this.#checks.size === this.#bySequence.size,
      'every check of a refused connection must have a sequence number',
    );
    assert(
      this.#deadlines.size <= this.#checks.size,
      'every deadline must belong to an ongoing check of a refused connection',
    );
  }

  #begin(name: string, isConfirmation: boolean): RefusalCheck | undefined {
    const { config, isLeaving, table } = this.#context;
    const row = table.get(name);
    const isPresentPeer = row !== undefined && isPresent(row.state) && !this.#context.isSelf(name);
    if (!isPresentPeer || isLeaving) return undefined;
    const isEnabled = config.tcpPing && config.refusalMs !== 0;
    if (!isEnabled || this.#checks.has(name) || this.#checks.size >= CHECKS_MAX) return undefined;
    const { endpoint } = row;
    const fresh: RefusalCheck = {
      row,
      endpoint,
      isConfirmation,
      refusedSince: undefined,
      tries: 0,
      rounds: 0,
      requestedAt: 0,
      sequence: this.#context.nextSequence(),
    };
    this.#checks.set(name, fresh);
    this.#bySequence.set(fresh.sequence, fresh);
    return fresh;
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

  #waitUntil({ refusedSince }: RefusalCheck): MonotonicMs {
    return present(refusedSince, 'only a check that was refused may wait') + this.#context.config.refusalMs;
  }

  #wait(open: RefusalCheck): void {
    this.#deadlines.set(open.row.name, Math.min(this.#context.now + ROUND_MS, this.#waitUntil(open)));
  }

  #probePort(open: RefusalCheck): void {
    const { config, effects, now } = this.#context;
    const { endpoint: to, row, sequence } = open;
    open.tries += 1;
    open.requestedAt = now;
    const isFirst = open.refusedSince === undefined && !open.isConfirmation;
    const bytes = isFirst ? this.#dependencies.outbox.packet(to, pingFor(row, sequence, config)) : undefined;
    effects.push({ kind: 'tryPort', sequence, to, bytes });
  }

  #ping({ endpoint, row, sequence }: RefusalCheck): void {
    this.#dependencies.outbox.send(endpoint, pingFor(row, sequence, this.#context.config));
  }

  /** With `isRefused`, a funknode member also checks the port itself. */
  #pingThroughOthers({ row, sequence }: RefusalCheck, isRefused: boolean): void {
    const { config, delegate, stats, table } = this.#context;
    const isOther = (other: Row): boolean =>
      other.state === 'alive' && other !== row && !this.#context.isSelf(other.name);
    const others = table.pick(config.indirectChecks, (other) => isOther(other) && delegate.isFunknode(other.name));
    for (const other of others.length > 0 ? others : table.pick(config.indirectChecks, isOther)) {
      stats.indirectProbes += 1;
      this.#dependencies.outbox.send(
        other.endpoint,
        indirectPingFor(row, sequence, config, { nack: false, isRefused }),
      );
    }
  }

  #declareDead(open: RefusalCheck): void {
    const { name: node, incarnation } = open.row;
    this.#end(open);
    this.#dependencies.memberUpdates.onDead({ node, incarnation, from: this.#context.config.name }, undefined);
  }

  #end(ended: RefusalCheck): void {
    this.#checks.delete(ended.row.name);
    this.#bySequence.delete(ended.sequence);
    this.#deadlines.delete(ended.row.name);
  }
}
