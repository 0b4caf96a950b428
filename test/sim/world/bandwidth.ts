/**
 * Limits the bandwidth of each machine's uplink and downlink. Each has one queue, which datagrams and all peer links
 * share. Streams fill it without limit, like TCP in front of a large buffer, and datagrams are dropped when it is long.
 */

/** The headers of each packet, and its maximum payload. */
const HEADER_BYTES = 52;
const PAYLOAD_BYTES = 1_448;
const DATAGRAM_QUEUE_MS = 500;

export class Bandwidth {
  readonly #bytesPerMs: number;
  readonly #uplinkFreeAt: Map<number, number> = new Map();
  readonly #downlinkFreeAt: Map<number, number> = new Map();
  readonly #received: Map<number, number> = new Map();

  constructor(mbit: number) {
    this.#bytesPerMs = mbit * 125;
  }

  /** Returns the number of bytes that have been sent to a machine, including headers. */
  receivedBy(machine: number): number {
    return this.#received.get(machine) ?? 0;
  }

  dropsDatagrams(from: number, to: number, now: number): boolean {
    return Math.max(this.#uplinkFreeAt.get(from) ?? 0, this.#downlinkFreeAt.get(to) ?? 0) - now > DATAGRAM_QUEUE_MS;
  }

  /** Queues data on both links, and returns the time until its last byte has passed them. */
  transmit(from: number, to: number, bytes: number, now: number): number {
    const size = bytes + HEADER_BYTES * Math.ceil(bytes / PAYLOAD_BYTES);
    this.#received.set(to, this.receivedBy(to) + size);
    const occupy = (links: Map<number, number>, machine: number): number => {
      const freeAt = Math.max(now, links.get(machine) ?? 0) + size / this.#bytesPerMs;
      links.set(machine, freeAt);
      return freeAt;
    };
    return Math.max(occupy(this.#uplinkFreeAt, from), occupy(this.#downlinkFreeAt, to)) - now;
  }
}
