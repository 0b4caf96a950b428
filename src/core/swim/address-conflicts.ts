/**
 * Checks whether a member still responds when another address claims its name. The member is pinged directly and
 * immediately. If it does not respond, a restarted node can take over the name without waiting for all members to
 * detect that its previous process has failed.
 */
import { assert } from '../../base/assert.ts';
import { DeadlineHeap } from '../../base/deadline-heap.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { type Endpoint, sameEndpoint } from '../../model/endpoint.ts';
import { encodePing } from '../../wire/memberlist/messages.ts';
import type { SwimContext } from './context.ts';
import type { Outbox } from './outbox.ts';
import { sourceFields } from './pings.ts';

/**
 * The number of pings, sent one probe timeout apart, before a member is considered unresponsive. With 10% packet loss
 * in each direction, one live member in thirty is misjudged. That matters only if two live processes have the same
 * name, and the name conflict vote then corrects it.
 */
const PINGS = 2;
/** The maximum number of concurrent checks, which limits the work that forged conflicts can cause. */
const CHECKS_MAX = 64;
/** A member that has responded is not checked again for this long. */
const TRUSTED_MS = 5_000;

export interface AddressConflict {
  readonly name: string;
  /** The address of the member with that name. */
  readonly holder: Endpoint;
  onResponse(): void;
  onSilence(): void;
}

interface RunningCheck {
  check: AddressConflict;
  sequence: number;
  pings: number;
}

export class AddressConflicts {
  readonly #context: SwimContext;
  readonly #outbox: Outbox;
  readonly #running: Map<string, RunningCheck> = new Map();
  readonly #bySequence: Map<number, RunningCheck> = new Map();
  readonly #deadlines: DeadlineHeap<string> = new DeadlineHeap();
  /** The time of each member's last response, keyed by name. */
  readonly #respondedAt: Map<string, MonotonicMs> = new Map();

  constructor(context: SwimContext, outbox: Outbox) {
    this.#context = context;
    this.#outbox = outbox;
  }

  /**
   * Starts a check. If the name is already being checked at the same address, that check continues on behalf of this
   * newer claim.
   */
  begin(check: AddressConflict): void {
    const running = this.#running.get(check.name);
    if (running !== undefined) {
      if (sameEndpoint(running.check.holder, check.holder)) running.check = check;
      return;
    }
    const respondedAt = this.#respondedAt.get(check.name) ?? Number.NEGATIVE_INFINITY;
    if (this.#running.size >= CHECKS_MAX || this.#context.now - respondedAt < TRUSTED_MS) return;
    const fresh: RunningCheck = { check, sequence: 0, pings: 0 };
    this.#running.set(check.name, fresh);
    this.#ping(fresh);
  }

  isUnderWay(name: string): boolean {
    return this.#running.has(name);
  }

  /** Returns true if the ack responds to a ping sent by this class. */
  onAck(sequence: number): boolean {
    const running = this.#bySequence.get(sequence);
    if (running === undefined) return false;
    this.#end(running);
    this.#respondedAt.delete(running.check.name);
    this.#respondedAt.set(running.check.name, this.#context.now);
    const oldest = this.#respondedAt.keys().next();
    if (this.#respondedAt.size > CHECKS_MAX && !oldest.done) this.#respondedAt.delete(oldest.value);
    running.check.onResponse();
    return true;
  }

  tick(): void {
    const { now } = this.#context;
    for (let name = this.#deadlines.popDue(now); name !== undefined; name = this.#deadlines.popDue(now)) {
      const running = this.#running.get(name);
      assert(running !== undefined, 'a deadline must belong to an address check in progress');
      if (running.pings < PINGS) {
        this.#ping(running);
        continue;
      }
      this.#end(running);
      running.check.onSilence();
    }
  }

  nextDeadline(): MonotonicMs {
    return this.#deadlines.next();
  }

  /** Extends the deadlines after this process was paused, because responses may be queued in the socket. */
  postpone(byMs: number): void {
    for (const name of this.#running.keys()) {
      const deadline = this.#deadlines.deadlineOf(name);
      if (deadline !== undefined) this.#deadlines.set(name, deadline + byMs);
    }
  }

  check(): void {
    assert(this.#running.size <= CHECKS_MAX, 'the number of address checks must not exceed its limit');
    assert(this.#running.size === this.#bySequence.size, 'every address check must wait for exactly one response');
  }

  #ping(running: RunningCheck): void {
    const { config, now } = this.#context;
    this.#bySequence.delete(running.sequence);
    running.sequence = this.#context.nextSequence();
    running.pings += 1;
    this.#bySequence.set(running.sequence, running);
    this.#deadlines.set(running.check.name, now + config.probeTimeoutMs);
    const { name: node, holder } = running.check;
    const ping = encodePing({ kind: 'ping', node, sequence: running.sequence, ...sourceFields(config) });
    this.#outbox.send(holder, ping);
  }

  #end(running: RunningCheck): void {
    this.#running.delete(running.check.name);
    this.#bySequence.delete(running.sequence);
    this.#deadlines.delete(running.check.name);
  }
}
