/**
 * Remembers dead members after they have been removed from the member table (serf-wire.md 8.7). A node that was paused
 * in the meantime still lists the dead member as alive, and its next push/pull would resurrect that member on every
 * node. A tombstone holds the name and incarnation of one dead member.
 *
 * An alive claim with a higher incarnation is the member's own refutation, and is accepted. Any other claim either is
 * stale or comes from a new process with that name, which starts at incarnation 1. To distinguish the two cases, this
 * node pings the claimed address and includes a suspicion with the tombstone's incarnation.
 *
 * - A live process refutes the suspicion, and is accepted when it next gossips. If the member had failed, its ack alone
 *   is enough, which takes one round trip. If it had left, an ack is not enough, because the leaving process may still
 *   respond to pings. Only a new process refutes the suspicion.
 * - If every ping times out, including a final one over TCP, the claim is rejected and a suspicion is broadcast, so
 *   that nodes that still list the member as alive also check it. memberlist does the same for a dead record in a
 *   push/pull (8.5).
 */
import { assert, present } from '../../base/assert.ts';
import { DeadlineHeap } from '../../base/deadline-heap.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import { encodePing, encodeSuspect } from '../../wire/memberlist/messages.ts';
import { sameAddress } from './claim.ts';
import type { SwimContext } from './context.ts';
import { endpointFromBytes, type Row } from './member-table.ts';
import type { SwimClaim } from './messages.ts';
import type { Outbox } from './outbox.ts';
import { sourceFields } from './pings.ts';
import type { Streams } from './streams.ts';

/**
 * The number of UDP pings that are sent, one probe timeout apart, before falling back to TCP. With 10% packet loss in
 * each direction, the chance that all three pings to a live process fail is 1 in 150.
 */
const PINGS = 3;
/** The minimum interval between checks for the same name. Gossip may repeat a stale claim in every packet. */
const RECHECK_INTERVAL_MS = 1_000;

interface Tombstone {
  readonly name: string;
  readonly incarnation: number;
  /** True if the member left gracefully, and false if it failed. */
  readonly hasLeft: boolean;
  readonly since: MonotonicMs;
  silentAt: MonotonicMs;
}

/** A claim whose address is being checked. */
interface AddressCheck {
  readonly claim: SwimClaim;
  readonly endpoint: Endpoint;
  /** The sender of the claim. */
  readonly from: Endpoint | undefined;
  readonly ping: Uint8Array;
  readonly sequence: number;
  pings: number;
}

export interface TombstonesDependencies {
  readonly outbox: Outbox;
  readonly streams: Streams;
  /** Accepts the claim, because a process with that name responds at its address. */
  admit(claim: SwimClaim, from: Endpoint | undefined): void;
}

export class Tombstones {
  readonly #context: SwimContext;
  readonly #dependencies: TombstonesDependencies;
  /** The tombstones, keyed by name, oldest first. */
  readonly #tombstones: Map<string, Tombstone> = new Map();
  readonly #checks: Map<string, AddressCheck> = new Map();
  readonly #bySequence: Map<number, AddressCheck> = new Map();
  readonly #deadlines: DeadlineHeap<string> = new DeadlineHeap();

  constructor(context: SwimContext, deps: TombstonesDependencies) {
    this.#context = context;
    this.#dependencies = deps;
  }

  get size(): number {
    return this.#tombstones.size;
  }

  /**
   * Adds a tombstone for a dead member whose row was removed. At most `membersMax` tombstones are kept, each for
   * `tombstoneMs`.
   */
  add(row: Row): void {
    const { config, now } = this.#context;
    if (config.tombstoneMs === 0) return;
    this.#tombstones.delete(row.name);
    const { name, incarnation } = row;
    const hasLeft = row.state === 'left';
    this.#tombstones.set(name, {
      name,
      incarnation,
      hasLeft,
      since: row.changedAt,
      silentAt: Number.NEGATIVE_INFINITY,
    });
    for (const tombstone of this.#tombstones.values()) {
      if (this.#tombstones.size <= config.membersMax && now - tombstone.since <= config.tombstoneMs) break;
      this.forget(tombstone.name);
    }
  }

  /** Removes a tombstone, for example because its name is in use again. */
  forget(name: string): void {
    this.#tombstones.delete(name);
    this.#end(name);
  }

  /** Returns true if an alive claim must not be accepted, at least for now, because its member is known to be dead. */
  holdsBack(claim: SwimClaim, from: Endpoint | undefined): boolean {
    const { config, isLeaving, now } = this.#context;
    const tombstone = this.#tombstones.get(claim.name);
    if (
      tombstone === undefined ||
      claim.incarnation > tombstone.incarnation ||
      now - tombstone.since > config.tombstoneMs
    )
      return false;
    if (now - tombstone.silentAt < RECHECK_INTERVAL_MS || isLeaving) return true;
    const pendingCheck = this.#checks.get(claim.name);
    if (pendingCheck === undefined || !sameAddress(pendingCheck.claim, claim)) this.#startCheck(claim, from);
    return true;
  }

  /** Handles an ack, and returns true if it matches a ping sent by this class. */
  onAck(sequence: number): boolean {
    const check = this.#bySequence.get(sequence);
    if (check === undefined) return false;
    const { claim, from } = check;
    const tombstone = present(this.#tombstones.get(claim.name), 'an address check must refer to a tombstone');
    this.#end(claim.name);
    if (tombstone.hasLeft) return true;
    this.forget(claim.name);
    this.#dependencies.admit(claim, from);
    return true;
  }

  tick(): void {
    const { config, now } = this.#context;
    for (let name = this.#deadlines.popDue(now); name !== undefined; name = this.#deadlines.popDue(now)) {
      const check = present(this.#checks.get(name), 'a deadline must belong to an address check in progress');
      if (check.pings < PINGS) this.#ping(check);
      else if (check.pings === PINGS && config.tcpPing) this.#pingByTcp(check);
      else this.#onSilence(check);
    }
  }

  nextDeadline(): MonotonicMs {
    return this.#deadlines.next();
  }

  /** Extends the deadlines after this process was paused, because responses may be queued in the socket. */
  postpone(byMs: number): void {
    for (const name of this.#checks.keys()) {
      const deadline = this.#deadlines.deadlineOf(name);
      if (deadline !== undefined) this.#deadlines.set(name, deadline + byMs);
    }
  }

  check(): void {
    const { config, table } = this.#context;
    assert(this.#tombstones.size <= config.membersMax, 'the number of tombstones must not exceed its limit');
    assert(this.#checks.size === this.#bySequence.size, 'every address check must wait for exactly one response');
    assert(this.#checks.size === this.#deadlines.size, 'every address check must have a deadline');
    for (const name of this.#checks.keys())
      assert(this.#tombstones.has(name), 'an address check must refer to a tombstone');
    for (const name of this.#tombstones.keys())
      assert(table.get(name) === undefined, 'a current member must not have a tombstone');
  }

  #startCheck(claim: SwimClaim, from: Endpoint | undefined): void {
    const { config } = this.#context;
    this.#end(claim.name);
    const sequence = this.#context.nextSequence();
    const ping = encodePing({ kind: 'ping', node: claim.name, sequence, ...sourceFields(config) });
    const endpoint = endpointFromBytes(claim.addressBytes, claim.port);
    const check: AddressCheck = { claim, endpoint, from, ping, sequence, pings: 0 };
    this.#checks.set(claim.name, check);
    this.#bySequence.set(sequence, check);
    this.#ping(check);
  }

  /** Sends the suspicion before the ping, so that the refutation can be piggybacked on the ack. */
  #ping(check: AddressCheck): void {
    const { config, now } = this.#context;
    const { name } = check.claim;
    const { incarnation } = present(this.#tombstones.get(name), 'an address check must refer to a tombstone');
    const suspectMessage = encodeSuspect({ kind: 'suspect', incarnation, node: name, from: config.name });
    check.pings += 1;
    this.#deadlines.set(name, now + config.probeTimeoutMs);
    this.#dependencies.outbox.send(check.endpoint, suspectMessage, check.ping);
  }

  #pingByTcp(check: AddressCheck): void {
    const { config, now } = this.#context;
    check.pings += 1;
    const deadline = now + config.probeTimeoutMs;
    this.#deadlines.set(check.claim.name, deadline);
    const { sequence } = check;
    const onMessage = (message: { readonly kind: string; readonly sequence?: number }): void => {
      if (message.kind === 'ack' && message.sequence === sequence) this.onAck(sequence);
    };
    this.#dependencies.streams.open(check.endpoint, check.ping, {
      client: { onMessage, onFailed: () => undefined },
      deadline,
    });
  }

  #onSilence({ claim, from }: AddressCheck): void {
    const { config, now, queue } = this.#context;
    const { name } = claim;
    const tombstone = present(this.#tombstones.get(name), 'an address check must refer to a tombstone');
    this.#end(name);
    tombstone.silentAt = now;
    const accusation = { node: name, incarnation: tombstone.incarnation, from: config.name };
    queue.add(encodeSuspect({ kind: 'suspect', ...accusation }), { name });
    this.#context.drop('wordOfTheDead', from);
  }

  #end(name: string): void {
    const check = this.#checks.get(name);
    if (check === undefined) return;
    this.#checks.delete(name);
    this.#bySequence.delete(check.sequence);
    this.#deadlines.delete(name);
  }
}
