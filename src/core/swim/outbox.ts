/** Sends datagrams. It piggybacks updates, encodes packets and runs the gossip tick (serf-wire.md 4.4, 10.2, 10.3). */
import { assert, present } from '../../base/assert.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import { guardOverheadBytes, guardPacket } from '../../wire/memberlist/guard.ts';
import { encodeUser } from '../../wire/memberlist/messages.ts';
import {
  COMPOUND_HEADER_BYTES,
  COMPOUND_PART_BYTES,
  CRC_BYTES,
  encodePacket,
  packMessages,
} from '../../wire/memberlist/packet.ts';
import type { SwimContext } from './context.ts';
import type { Row } from './member-table.ts';

/** The overhead of a user message in a compound packet, which consists of its entry and its type byte. */
const USER_PART_BYTES: number = COMPOUND_PART_BYTES + 1;
/** Peers support checksums if their maximum memberlist version is at least this high (serf-wire.md 3.1). */
const CRC_VERSION = 5;

export class Outbox {
  readonly #context: SwimContext;

  constructor(context: SwimContext) {
    this.#context = context;
  }

  /** Sends `message`, followed by as many updates as fit in the packet. */
  sendWithUpdates(to: Endpoint, message: Uint8Array): void {
    const used = message.length + COMPOUND_PART_BYTES;
    this.sendToAll([to], [message, ...this.#takeUpdates(this.#space() - used)]);
  }

  /** Sends `messages` in one packet, without piggybacked updates. */
  send(to: Endpoint, ...messages: readonly Uint8Array[]): void {
    this.sendToAll([to], messages);
  }

  /** Encodes `message` as one packet, for sending through another socket. */
  packet(to: Endpoint, message: Uint8Array): Uint8Array {
    const [packet] = packMessages([message]);
    const only = present(packet, 'one message must produce exactly one packet');
    return this.#count(this.#encode(only, this.#hasChecksums(to)));
  }

  get hasUpdates(): boolean {
    return this.#context.queue.size > 0 || this.#context.delegate.hasBroadcasts();
  }

  /** Groups `messages`, in order, so that each group fits in one packet. */
  batches(messages: Iterable<Uint8Array>): Uint8Array[][] {
    const batches: Uint8Array[][] = [];
    let free = 0;
    for (const message of messages) {
      if (message.length + COMPOUND_PART_BYTES > free) {
        batches.push([]);
        free = this.#space();
      }
      batches.at(-1)?.push(message);
      free -= message.length + COMPOUND_PART_BYTES;
    }
    return batches;
  }

  /** Sends the same messages to several members, without piggybacked updates. They are encoded only once. */
  sendToAll(targets: readonly Endpoint[], messages: readonly Uint8Array[]): void {
    for (const packet of packMessages(messages)) {
      const encoded = new Map<boolean, Uint8Array>();
      for (const to of targets) {
        const checksum = this.#hasChecksums(to);
        const bytes = encoded.get(checksum) ?? this.#encode(packet, checksum);
        encoded.set(checksum, bytes);
        this.#context.effects.push({ kind: 'sendDatagram', to, bytes: this.#count(bytes) });
      }
    }
  }

  /** Sends updates to a few random members (serf-wire.md 10.3). Each target counts as one transmission. */
  gossip(): void {
    const { config, now, table } = this.#context;
    const isTarget = (row: Row): boolean => {
      if (this.#context.isSelf(row.name) || row.state === 'left') return false;
      return row.state !== 'dead' || now - row.changedAt <= config.gossipToTheDeadMs;
    };
    for (const row of table.pick(config.gossipNodes, isTarget)) {
      const updates = this.#takeUpdates(this.#space());
      if (updates.length === 0) return;
      this.sendToAll([row.endpoint], updates);
    }
  }

  /** The space in a packet that is available for messages and their compound entries. */
  #space(): number {
    const { config, guard } = this.#context;
    return config.packetBytesMax - guardOverheadBytes(guard) - CRC_BYTES - COMPOUND_HEADER_BYTES;
  }

  /** Takes membership updates first, and then the delegate's messages. */
  #takeUpdates(space: number): Uint8Array[] {
    const { delegate, queue, table } = this.#context;
    const updates = queue.take(COMPOUND_PART_BYTES, space, table.size);
    let left = space;
    for (const message of updates) left -= message.length + COMPOUND_PART_BYTES;
    if (left <= USER_PART_BYTES) return updates;
    for (const payload of delegate.takeBroadcasts(USER_PART_BYTES, left)) {
      left -= payload.length + USER_PART_BYTES;
      updates.push(encodeUser(payload));
    }
    assert(left >= 0, "the delegate's broadcasts must fit in the space left in the packet");
    return updates;
  }

  /** Unknown peers may not understand checksums. */
  #hasChecksums(peer: Endpoint): boolean {
    return (this.#context.table.at(peer)?.versions[1] ?? 0) >= CRC_VERSION;
  }

  #encode(packet: Uint8Array, checksum: boolean): Uint8Array {
    const { config, guard, random } = this.#context;
    return guardPacket(encodePacket(packet, { compression: config.compression, checksum }), guard, random);
  }

  #count(bytes: Uint8Array): Uint8Array {
    const { stats } = this.#context;
    stats.packetsSent += 1;
    stats.bytesSent += bytes.length;
    return bytes;
  }
}
