/**
 * Finds out that a member's process has ended, without the long suspicion that silence needs: the kernel of its host refuses what is sent to a port that
 * no process holds, both UDP (ICMP port unreachable) and TCP (reset).
 *
 * A refusal alone proves little: the process may be starting again, or a firewall refuses this node only. So two members must see it:
 *
 *     doubted --refused--> refused --still refused after `refusalMs`--> others are asked to look, too --one is refused as well--> dead
 *
 *  - A case begins when a connection with the member breaks, or when it does not answer a probe and refuses TCP.
 *  - The others are asked by an indirect ping with an additional field. Serf agents and members that do reach it simply pass on its ack.
 *  - Any answer of the member ends the case. Silence proves nothing: then the ordinary suspicion decides.
 *
 * While nobody is doubted this costs nothing: no timer, no packet.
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

/** Members under examination; bounds what made-up requests can cause. */
const CASES_MAX = 64;
/** A question or its refusal may get lost: how often a port is asked in a row. At 10 % loss each way, all three get lost once in 150 times. */
const TRIES = 3;
/** How often others are asked to look, this long apart. */
const ROUNDS = 4;
const ROUND_MS = 250;
/** Members that are told of a death at once; gossip tells all others. */
const TOLD_MAX = 64;

interface Case {
  readonly row: Row;
  /** What the row said when the case began: a member that has moved is not asked there. */
  readonly endpoint: Endpoint;
  /** Another member has seen refusals for `refusalMs` already: one that this node sees is enough. */
  readonly isSecond: boolean;
  /** When the question was sent that was refused first. */
  refusedSince: MonotonicMs | undefined;
  tries: number;
  rounds: number;
  askedAt: MonotonicMs;
  /** Of the last ping: an ack to it ends the case. */
  sequence: number;
}

export interface RefusalsParts {
  readonly memberUpdates: MemberUpdates;
  readonly checks: AddressConflicts;
  readonly outbox: Outbox;
}

export class Refusals {
  readonly #context: SwimContext;
  readonly #parts: RefusalsParts;
  readonly #cases: Map<string, Case> = new Map();
  /** By the sequence number of its ping. */
  readonly #bySequence: Map<number, Case> = new Map();
  /** When a case without an open question goes on. */
  readonly #deadlines: DeadlineHeap<string> = new DeadlineHeap();

  /** Called when a doubted member has answered. */
  onAnswered: () => void = () => undefined;

  constructor(context: SwimContext, parts: RefusalsParts) {
    this.#context = context;
    this.#parts = parts;
  }

  /** Something suggests that the process of that member has ended. */
  doubt(name: string): void {
    this.#begin(name, false);
  }

  isDoubted(name: string): boolean {
    return this.#cases.has(name);
  }

  /** Another member has seen that one refuse for some time, and asks this one to look. */
  confirm(name: string): void {
    const known = this.#cases.get(name);
    if (known !== undefined && !known.isSecond) this.#end(known);
    this.#begin(name, true);
  }

  /** Whether the ack was for a ping of this class. The member lives, and is reached by this node or another one. */
  onAck(sequence: number): boolean {
    const found = this.#bySequence.get(sequence);
    if (found === undefined) return false;
    this.#end(found);
    this.onAnswered();
    return true;
  }

  /** The runtime has asked the port: whether both UDP and TCP were refused. */
  onPortAsked(sequence: number, isRefused: boolean): void {
    const open = this.#bySequence.get(sequence);
    if (open === undefined) return;
    const { config } = this.#context;
    if (!this.#isOpen(open)) this.#end(open);
    else if (!isRefused) {
      if (open.tries < TRIES) this.#ask(open);
      else this.#end(open);
    } else if (open.isSecond) this.#declareDead(open);
    else if (open.refusedSince === undefined) {
      open.refusedSince = open.askedAt;
      this.#deadlines.set(open.row.name, open.askedAt + config.refusalMs);
    } else this.#askOthers(open);
  }

  tick(): void {
    const { now } = this.#context;
    for (let name = this.#deadlines.popDue(now); name !== undefined; name = this.#deadlines.popDue(now)) {
      const due = this.#cases.get(name);
      assert(due !== undefined, 'a deadline must belong to a refusal check');
      if (!this.#isOpen(due) || due.rounds >= ROUNDS) {
        this.#end(due);
        continue;
      }
      due.tries = 0;
      this.#ask(due);
    }
  }

  nextDeadline(): MonotonicMs {
    return this.#deadlines.next();
  }

  check(): void {
    assert(this.#cases.size <= CASES_MAX, 'the number of refusal checks must not exceed its limit');
    assert(this.#cases.size === this.#bySequence.size, 'every refusal check must have exactly one current ping');
    assert(this.#deadlines.size <= this.#cases.size, 'a deadline must not outlive its refusal check');
  }

  #begin(name: string, isSecond: boolean): void {
    const { config, isLeaving, table } = this.#context;
    const row = table.get(name);
    if (row === undefined || !isPresent(row.state) || this.#context.isSelf(name) || isLeaving) return;
    if (!config.tcpPing || config.refusalMs === 0 || this.#cases.has(name) || this.#cases.size >= CASES_MAX) return;
    const { endpoint } = row;
    const fresh: Case = {
      row,
      endpoint,
      isSecond,
      refusedSince: undefined,
      tries: 0,
      rounds: 0,
      askedAt: 0,
      sequence: 0,
    };
    this.#cases.set(name, fresh);
    this.#ask(fresh);
  }

  /** News of the member that were still on their way when it ended change nothing. */
  #isOpen({ row, endpoint }: Case): boolean {
    const { isLeaving, table } = this.#context;
    const isSame = table.get(row.name) === row && row.endpoint === endpoint;
    // Another address claims the name: the member has probably moved there.
    return isSame && isPresent(row.state) && !isLeaving && !this.#parts.checks.isUnderWay(row.name);
  }

  #ask(open: Case): void {
    const { config, effects, now } = this.#context;
    const { endpoint, row } = open;
    this.#bySequence.delete(open.sequence);
    open.sequence = this.#context.nextSequence();
    this.#bySequence.set(open.sequence, open);
    open.tries += 1;
    open.askedAt = now;
    const ping = encodePing({ kind: 'ping', node: row.name, sequence: open.sequence, ...sourceFields(config) });
    const bytes = this.#parts.outbox.packet(endpoint, ping);
    effects.push({ kind: 'askPort', ask: open.sequence, to: endpoint, bytes });
  }

  #askOthers(open: Case): void {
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
      this.#parts.outbox.send(other.endpoint, request);
    }
  }

  #declareDead(open: Case): void {
    const { config, table } = this.#context;
    const { name: node, incarnation } = open.row;
    this.#end(open);
    const accusation = { node, incarnation, from: config.name };
    this.#parts.memberUpdates.onDead(accusation, undefined);
    const message = encodeDead({ kind: 'dead', ...accusation });
    const isOther = (row: Row): boolean => isPresent(row.state) && !this.#context.isSelf(row.name);
    for (const { endpoint } of table.pick(TOLD_MAX, isOther)) this.#parts.outbox.send(endpoint, message);
  }

  #end(ended: Case): void {
    this.#cases.delete(ended.row.name);
    this.#bySequence.delete(ended.sequence);
    this.#deadlines.delete(ended.row.name);
  }
}
