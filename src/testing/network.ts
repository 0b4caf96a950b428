/**
 * A test cluster's simulated network, which delivers datagrams, gossip streams and peer messages in memory. Each node
 * has its own host.
 */
import type { ClusterEffect, ClusterInput } from '../core/cluster/messages.ts';
import type { Endpoint } from '../model/endpoint.ts';
import type { StreamId } from '../model/ids.ts';
import type { ClusterClock } from './cluster-clock.ts';
import type { EntityListeners } from './entity-network.ts';

/** The ports that nodes publish. Nothing listens on them. */
export const PORTS = { gossip: 7946, raft: 7947, liveness: 7949 } as const;

const LATENCY_MS = 0.1;
/** A TCP connection across a partition fails after this time. */
const STREAM_TIMEOUT_MS = 10_000;
/** A port that does not refuse a probe within this time is considered open. */
const PROBE_TIMEOUT_MS = 500;

export type NetworkEffect = Extract<
  ClusterEffect,
  { kind: 'sendDatagram' | 'openStream' | 'sendStream' | 'closeStream' | 'tryPort' | 'sendPeer' }
>;

/** A running process's connection to the network. */
export interface Socket {
  readonly host: string;
  readonly receive: (input: ClusterInput) => void;
  /** The other end of each open stream. */
  readonly streams: Map<StreamId, StreamEnd>;
}

type NetworkClock = Pick<ClusterClock, 'after' | 'urgently'>;

interface StreamEnd {
  readonly socket: Socket;
  readonly stream: StreamId;
}

export class Network {
  readonly entityListeners: EntityListeners = new Map();
  readonly #clock: NetworkClock;
  readonly #sockets: Map<string, Socket> = new Map();
  /**
   * The side of the partition that each host is on. Hosts can reach each other only if they are on the same side. A
   * host without an entry is on side 0.
   */
  readonly #sides: Map<string, number> = new Map();
  readonly #timeouts: Set<() => void> = new Set();
  #lastSide = 0;
  /** Accepted streams have odd IDs, and streams that a node opens have even IDs. */
  #lastAccepted = -1;

  constructor(clock: NetworkClock) {
    this.#clock = clock;
  }

  attach(host: string, receive: Socket['receive']): Socket {
    const socket: Socket = { host, receive, streams: new Map() };
    this.#sockets.set(host, socket);
    return socket;
  }

  /** Disconnects a process that has exited. Its streams are reset, and its ports refuse connections. */
  detach(socket: Socket): void {
    if (this.#sockets.get(socket.host) === socket) this.#sockets.delete(socket.host);
    for (const stream of socket.streams.keys()) this.#closeStream(socket, stream, 'reset');
    if (this.#sockets.size > 0) return;
    for (const cancel of this.#timeouts) cancel();
    this.#timeouts.clear();
  }

  sideOf(host: string): number {
    return this.#sides.get(host) ?? 0;
  }

  /** Isolates these hosts so that they can reach only each other. */
  partition(hosts: readonly string[]): void {
    this.#lastSide += 1;
    for (const host of hosts) this.#sides.set(host, this.#lastSide);
  }

  heal(): void {
    this.#sides.clear();
  }

  send(from: Socket, effect: NetworkEffect): void {
    switch (effect.kind) {
      case 'sendDatagram':
        return this.#sendDatagram(from, effect);
      case 'sendPeer':
        if (this.#isRefused(from, effect.endpoint)) this.#deliver(from, { kind: 'peerUnreachable', peer: effect.to });
        else this.#deliver(this.#reach(from, effect.endpoint), { kind: 'peerFrame', bytes: copy(effect.bytes) });
        return;
      case 'tryPort': {
        const response = {
          kind: 'portTried',
          sequence: effect.sequence,
          isRefused: this.#isRefused(from, effect.to),
        } as const;
        if (effect.bytes !== undefined) this.#sendDatagram(from, { ...effect, bytes: effect.bytes, channel: 'gossip' });
        return response.isRefused ? this.#deliver(from, response) : this.#timeOut(from, response, PROBE_TIMEOUT_MS);
      }
      case 'openStream':
        return this.#openStream(from, effect.stream, effect.to);
      case 'sendStream':
        return this.#sendStream(from, effect.stream, effect.bytes);
      case 'closeStream':
        return this.#closeStream(from, effect.stream, undefined);
    }
  }

  #sendDatagram(
    from: Socket,
    { channel, to, bytes }: Omit<Extract<NetworkEffect, { kind: 'sendDatagram' }>, 'kind'>,
  ): void {
    const source = { host: from.host, port: PORTS[channel] };
    this.#deliver(this.#reach(from, to), { kind: 'datagram', channel, from: source, bytes: copy(bytes) });
  }

  #openStream(from: Socket, stream: StreamId, to: Endpoint): void {
    if (this.#isRefused(from, to)) return this.#deliver(from, closed(stream, 'connection refused'));
    const socket = this.#reach(from, to);
    if (socket === undefined) return this.#timeOut(from, closed(stream, 'timed out'), STREAM_TIMEOUT_MS);
    this.#lastAccepted += 2;
    const accepted = this.#lastAccepted as StreamId;
    from.streams.set(stream, { socket, stream: accepted });
    socket.streams.set(accepted, { socket: from, stream });
    this.#deliver(socket, { kind: 'streamAccepted', stream: accepted, from: { host: from.host, port: PORTS.gossip } });
    this.#deliver(from, { kind: 'streamOpened', stream });
  }

  #sendStream(from: Socket, stream: StreamId, bytes: Uint8Array): void {
    const other = from.streams.get(stream);
    if (other === undefined) return;
    if (this.#isConnected(from, other.socket))
      return this.#deliver(other.socket, { kind: 'streamBytes', stream: other.stream, bytes: copy(bytes) });
    this.#closeStream(from, stream, 'timed out');
    this.#timeOut(from, closed(stream, 'timed out'), STREAM_TIMEOUT_MS);
  }

  #closeStream(from: Socket, stream: StreamId, error: string | undefined): void {
    const other = from.streams.get(stream);
    if (other === undefined) return;
    from.streams.delete(stream);
    other.socket.streams.delete(other.stream);
    if (this.#isConnected(from, other.socket)) this.#deliver(other.socket, closed(other.stream, error));
    else this.#timeOut(other.socket, closed(other.stream, 'timed out'), STREAM_TIMEOUT_MS);
  }

  #isConnected(from: Socket, to: { readonly host: string }): boolean {
    return this.sideOf(from.host) === this.sideOf(to.host);
  }

  #reach(from: Socket, to: Endpoint): Socket | undefined {
    return this.#isConnected(from, to) ? this.#sockets.get(to.host) : undefined;
  }

  #isRefused(from: Socket, to: Endpoint): boolean {
    return this.#isConnected(from, to) && !this.#sockets.has(to.host);
  }

  #deliver(to: Socket | undefined, input: ClusterInput): void {
    if (to !== undefined) this.#clock.urgently(LATENCY_MS, () => to.receive(input));
  }

  #timeOut(to: Socket, input: ClusterInput, ms: number): void {
    const cancel = this.#clock.after(ms, () => {
      this.#timeouts.delete(cancel);
      to.receive(input);
    });
    this.#timeouts.add(cancel);
  }
}

function closed(stream: StreamId, error: string | undefined): ClusterInput {
  return { kind: 'streamClosed', stream, error };
}

function copy(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes);
}
