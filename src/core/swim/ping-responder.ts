/** Responds to other members' pings and indirect ping requests (serf-wire.md 9.3). */
import { assert } from '../../base/assert.ts';
import { DeadlineHeap } from '../../base/deadline-heap.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import { formatIpAddress } from '../../wire/memberlist/address.ts';
import { encodeAck, encodeNack, encodePing } from '../../wire/memberlist/messages.ts';
import type { IndirectPing, Ping, SourceFields } from '../../wire/memberlist/messages.ts';
import { sameAddress } from './claim.ts';
import type { SwimContext } from './context.ts';
import type { Outbox } from './outbox.ts';
import { sourceFields } from './pings.ts';

/**
 * The maximum number of pending indirect pings. Each member requests at most one per probe interval, so the limit is
 * reached only during a flood.
 */
const RELAYS_MAX = 1_024;

interface Relay {
  /** The requester's sequence number and address. */
  readonly sequence: number;
  readonly to: Endpoint;
  readonly wantsNack: boolean;
}

export class PingResponder {
  readonly #context: SwimContext;
  readonly #outbox: Outbox;
  /** The pending relays, keyed by the sequence number of this node's ping to the target. */
  readonly #relays: Map<number, Relay> = new Map();
  readonly #deadlines: DeadlineHeap<number> = new DeadlineHeap();

  constructor(context: SwimContext, outbox: Outbox) {
    this.#context = context;
    this.#outbox = outbox;
  }

  onPing(ping: Ping, from: Endpoint): void {
    if (ping.node !== '' && !this.#context.isSelf(ping.node)) {
      this.#context.drop('pingForAnother', from);
      return;
    }
    this.#ack(replyAddress(ping, from), ping.sequence, this.#context.delegate.ackPayload());
  }

  /** Returns true if the ping was forwarded. */
  onIndirectPing(request: IndirectPing, from: Endpoint): boolean {
    const to = replyAddress(request, from);
    const target = this.#targetOf(request);
    // Ping only known members. Otherwise, this node could be used to flood a third party.
    if (target === undefined || this.#relays.size >= RELAYS_MAX) {
      this.#context.drop(target === undefined ? 'indirectPingForStranger' : 'tooManyIndirectPings', from);
      if (request.nack) this.#outbox.send(to, encodeNack({ kind: 'nack', sequence: request.sequence }));
      return false;
    }
    const sequence = this.#context.nextSequence();
    this.#relays.set(sequence, { sequence: request.sequence, to, wantsNack: request.nack });
    this.#deadlines.set(sequence, this.#context.now + this.#context.config.probeTimeoutMs);
    const ping = encodePing({ kind: 'ping', node: request.node, sequence, ...sourceFields(this.#context.config) });
    this.#outbox.sendWithUpdates(target, ping);
    return true;
  }

  /** Returns true if the ack belongs to an indirect ping. A late ack is not forwarded. */
  onAck(sequence: number): boolean {
    const relay = this.#relays.get(sequence);
    if (relay === undefined) return false;
    this.#forget(sequence);
    this.#ack(relay.to, relay.sequence, undefined);
    return true;
  }

  tick(): void {
    const { now } = this.#context;
    for (let due = this.#deadlines.popDue(now); due !== undefined; due = this.#deadlines.popDue(now)) {
      const relay = this.#relays.get(due);
      this.#relays.delete(due);
      if (relay?.wantsNack === true) {
        this.#outbox.sendWithUpdates(relay.to, encodeNack({ kind: 'nack', sequence: relay.sequence }));
      }
    }
  }

  nextDeadline(): MonotonicMs {
    return this.#deadlines.next();
  }

  postpone(byMs: number): void {
    for (const sequence of this.#relays.keys()) {
      const deadline = this.#deadlines.deadlineOf(sequence);
      if (deadline !== undefined) this.#deadlines.set(sequence, deadline + byMs);
    }
  }

  check(): void {
    assert(
      this.#relays.size <= RELAYS_MAX,
      'the number of indirect probes for other members must not exceed its limit',
    );
    assert(this.#relays.size === this.#deadlines.size, 'every indirect probe for another member must have a deadline');
  }

  /**
   * Sends an ack. An ack to a member includes piggybacked updates and the payload. An unknown address gets the shortest
   * possible ack, so that this node cannot be used to flood it.
   */
  #ack(to: Endpoint, sequence: number, payload: Uint8Array | undefined): void {
    if (this.#context.table.at(to) === undefined) {
      this.#outbox.send(to, encodeAck({ kind: 'ack', sequence, payload: undefined }));
      return;
    }
    const present = payload !== undefined && payload.length > 0 ? payload : undefined;
    this.#outbox.sendWithUpdates(to, encodeAck({ kind: 'ack', sequence, payload: present }));
  }

  #targetOf(request: IndirectPing): Endpoint | undefined {
    const row = this.#context.table.get(request.node);
    if (row === undefined || request.target === undefined) return undefined;
    const port = request.port === 0 ? this.#context.config.defaultPort : request.port;
    return sameAddress(row, { addressBytes: request.target, port }) ? row.endpoint : undefined;
  }

  #forget(sequence: number): void {
    this.#relays.delete(sequence);
    this.#deadlines.delete(sequence);
  }
}

/** Returns the address to respond to, which is the one in the ping if there is one, and otherwise the sender's. */
export function replyAddress(source: SourceFields, from: Endpoint): Endpoint {
  const host = source.sourceAddress === undefined ? undefined : formatIpAddress(source.sourceAddress);
  return host === undefined || source.sourcePort === 0 ? from : { host, port: source.sourcePort };
}
