/**
 * When another address claims the name of a member, checks whether that member still answers. It is pinged directly and at once: if it is silent, a
 * node that was restarted need not wait until all members have detected the failure of its former process.
 */
import { assert } from '../../base/assert.ts';
import { DeadlineHeap } from '../../base/deadline-heap.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import { type Endpoint, sameEndpoint } from '../../model/endpoint.ts';
import { encodePing } from '../../wire/memberlist/messages.ts';
import type { SwimContext } from './context.ts';
import type { Outbox } from './outbox.ts';
import { sourceFields } from './prober.ts';

/**
 * Pings, a probe timeout apart, before a member counts as silent. At 10 % loss each way, one live member in thirty is missed; that does harm only if
 * two live processes have the same name, and is corrected by their vote.
 */
const PINGS = 2;
/** Names under check; bounds what made-up conflicts can cause. */
const CHECKS_MAX = 64;
/** A member that has answered is not checked again for this long. */
const TRUSTED_MS = 5_000;

export interface AddressConflict {
  readonly name: string;
  /** The address of the member with that name. */
  readonly holder: Endpoint;
  onAnswer(): void;
  onSilence(): void;
}

interface Running {
  check: AddressConflict;
  sequence: number;
  pings: number;
}

export class AddressConflicts {
  readonly #context: SwimContext;
  readonly #outbox: Outbox;
  readonly #running: Map<string, Running> = new Map();
  readonly #bySequence: Map<number, Running> = new Map();
  readonly #deadlines: DeadlineHeap<string> = new DeadlineHeap();
  /** When a member last answered, by name. */
  readonly #answeredAt: Map<string, MonotonicMs> = new Map();

  constructor(context: SwimContext, outbox: Outbox) {
    this.#context = context;
    this.#outbox = outbox;
  }

  /** If a check of that name is under way at the same address, it continues for this newer claim. */
  begin(check: AddressConflict): void {
    const running = this.#running.get(check.name);
    if (running !== undefined) {
      if (sameEndpoint(running.check.holder, check.holder)) running.check = check;
      return;
    }
    const answeredAt = this.#answeredAt.get(check.name) ?? Number.NEGATIVE_INFINITY;
    if (this.#running.size >= CHECKS_MAX || this.#context.now - answeredAt < TRUSTED_MS) return;
    const fresh: Running = { check, sequence: 0, pings: 0 };
    this.#running.set(check.name, fresh);
    this.#ping(fresh);
  }

  isUnderWay(name: string): boolean {
    return this.#running.has(name);
  }

  /** Whether the ack was for one of our pings here. */
  onAck(sequence: number): boolean {
    const running = this.#bySequence.get(sequence);
    if (running === undefined) return false;
    this.#end(running);
    this.#answeredAt.delete(running.check.name);
    this.#answeredAt.set(running.check.name, this.#context.now);
    const oldest = this.#answeredAt.keys().next();
    if (this.#answeredAt.size > CHECKS_MAX && !oldest.done) this.#answeredAt.delete(oldest.value);
    running.check.onAnswer();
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

  /** This process was paused: answers may wait in the socket. */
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

  #ping(running: Running): void {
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

  #end(running: Running): void {
    this.#running.delete(running.check.name);
    this.#bySequence.delete(running.sequence);
    this.#deadlines.delete(running.check.name);
  }
}
