/**
 * Simulates TCP for gossip. Delivery is ordered and complete, and packet loss causes delays. As on Linux, a
 * lost connection request is retransmitted after 1, 3 and 7 s, and a lost segment after 200 ms, with the delay doubling
 * each time.
 */
import type { Endpoint } from '../../../src/model/endpoint.ts';
import type { StreamId } from '../../../src/model/ids.ts';
import type { GossipProcess, NetworkEffect, NetworkInput } from './process.ts';

export interface StreamHost<Node> {
  now(): number;
  at(instant: number, act: () => void): void;
  /** Returns the one-way delay of a packet that is not lost. */
  delay(): number;
  isLost(): boolean;
  isCut(from: Node, to: Node): boolean;
  isRejected(from: Node, to: Node): boolean;
  nodeAt(endpoint: Endpoint): Node | undefined;
  give(node: Node, input: NetworkInput): void;
}

type StreamEffect = Extract<NetworkEffect, { readonly kind: 'openStream' | 'sendStream' | 'closeStream' }>;

interface End<Node> {
  readonly node: Node;
  readonly id: StreamId;
  other: End<Node> | undefined;
  isOver: boolean;
  /** The arrival time of the last data sent to this end. Later data cannot arrive before it. */
  arrivesAt: number;
}

const SYN_AT_MS: readonly number[] = [0, 1_000, 3_000, 7_000];
const RETRANSMIT_MS = 200;
const RETRANSMITS_MAX = 8;

export class VirtualStreams<Node extends GossipProcess> {
  readonly #host: StreamHost<Node>;
  readonly #ends: Map<Node, Map<StreamId, End<Node>>> = new Map();

  constructor(host: StreamHost<Node>) {
    this.#host = host;
  }

  perform(node: Node, effect: StreamEffect): void {
    if (effect.kind === 'openStream') {
      this.#open(node, effect.stream, effect.to);
      return;
    }
    const end = this.#ends.get(node)?.get(effect.stream);
    if (end === undefined) return;
    const { other } = end;
    if (effect.kind === 'sendStream') {
      const { bytes } = effect;
      if (other !== undefined) this.#carry(end, other, { kind: 'streamBytes', stream: other.id, bytes });
      return;
    }
    this.#forget(end);
    if (other !== undefined) this.#carry(end, other, { kind: 'streamClosed', stream: other.id, error: undefined });
  }

  /** Resets the connections of a node whose process has exited. */
  reset(node: Node): void {
    const ends = this.#ends.get(node);
    this.#ends.delete(node);
    for (const end of ends?.values() ?? []) {
      end.isOver = true;
      const { other } = end;
      if (other === undefined) continue;
      this.#soon(() => this.#tell(other, { kind: 'streamClosed', stream: other.id, error: 'reset' }));
    }
  }

  #open(node: Node, id: StreamId, to: Endpoint): void {
    const end = this.#keep(node, id);
    for (const afterMs of SYN_AT_MS) {
      // Both the request and its response must get through.
      if (this.#host.isLost() || this.#host.isLost()) continue;
      this.#soon(() => this.#onSyn(end, to), afterMs);
      return;
    }
  }

  #onSyn(end: End<Node>, to: Endpoint): void {
    if (end.isOver) return;
    const target = this.#host.nodeAt(to);
    if (target !== undefined && (!target.isUp || this.#host.isCut(end.node, target))) return;
    if (target === undefined || this.#host.isRejected(end.node, target)) {
      this.#soon(() => this.#tell(end, { kind: 'streamClosed', stream: end.id, error: 'refused' }));
      return;
    }
    const accepted = this.#keep(target, target.nextAccepted());
    accepted.other = end;
    end.other = accepted;
    // The caller's source port is irrelevant.
    const from = { host: end.node.address.host, port: 50_000 };
    this.#host.give(target, { kind: 'streamAccepted', stream: accepted.id, from });
    this.#carry(accepted, end, { kind: 'streamOpened', stream: end.id });
  }

  #carry(from: End<Node>, to: End<Node>, input: NetworkInput): void {
    let delayMs = this.#host.delay();
    for (let tries = 0; tries < RETRANSMITS_MAX && this.#host.isLost(); tries++) delayMs += RETRANSMIT_MS << tries;
    to.arrivesAt = Math.max(to.arrivesAt, this.#host.now() + delayMs);
    this.#host.at(to.arrivesAt, () => {
      if (!this.#host.isCut(from.node, to.node)) this.#tell(to, input);
    });
  }

  #soon(act: () => void, afterMs = 0): void {
    this.#host.at(this.#host.now() + afterMs + this.#host.delay(), act);
  }

  #tell(end: End<Node>, input: NetworkInput): void {
    if (end.isOver) return;
    if (input.kind === 'streamClosed') this.#forget(end);
    this.#host.give(end.node, input);
  }

  #keep(node: Node, id: StreamId): End<Node> {
    const end: End<Node> = { node, id, other: undefined, isOver: false, arrivesAt: 0 };
    const ends = this.#ends.get(node) ?? new Map<StreamId, End<Node>>();
    ends.set(id, end);
    this.#ends.set(node, ends);
    return end;
  }

  #forget(end: End<Node>): void {
    end.isOver = true;
    this.#ends.get(end.node)?.delete(end.id);
  }
}
