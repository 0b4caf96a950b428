/**
 * The simulated network for tests of gossip on its own. It runs Swim or Serf state machines in virtual time, and
 * derives all delays and losses from one seed.
 *
 * The loop around each core is a small copy of the real one. On each wake-up, it delivers the data waiting in the
 * sockets and then calls `tick` once. A paused process reads nothing, so its socket buffer fills up and then drops
 * packets.
 */
import { DeadlineHeap } from '../../../src/base/deadline-heap.ts';
import { randomBetween, SeededRandom } from '../../../src/base/random.ts';
import type { Endpoint } from '../../../src/model/endpoint.ts';
import { formatEndpoint } from '../../../src/model/endpoint.ts';
import type { RequestId } from '../../../src/model/ids.ts';
import { EventQueue } from '../world/event-queue.ts';
import type { GossipProcess, NetworkEffect, NetworkInput } from './process.ts';
import { VirtualStreams } from './streams.ts';

export interface NetworkOptions {
  readonly seed: number;
  /** The fraction of datagrams and TCP segments that are lost. */
  readonly loss?: number;
  /** The fraction of datagrams that are duplicated. */
  readonly duplication?: number;
  /** Whether `loss` applies only to datagrams. */
  readonly hasLosslessStreams?: boolean;
}

/** The one-way delay on a local network, in milliseconds. Datagrams can be reordered. */
const DELAY_MS = { least: 0.2, most: 2 };
/** The default receive buffer size on Linux. Datagrams that do not fit are dropped. */
const SOCKET_BUFFER_BYTES = 212_992;
/** The kernel's overhead for each datagram in the receive buffer. */
const SOCKET_DATAGRAM_BYTES = 768;
/** How long the runtime waits for a port to refuse a probe. */
const ASK_MS = 300;

export abstract class GossipNetwork<
  Input extends { readonly kind: string },
  Effect,
  Node extends GossipProcess<Input, Effect>,
> {
  now = 0;
  loss: number;
  readonly nodes: Node[] = [];
  datagrams = 0;
  datagramBytes = 0;
  longestDatagram = 0;
  /** Returns whether all packets from one node to another are dropped. */
  isCut: (from: Node, to: Node) => boolean = () => false;
  /** Returns whether new streams from one node to another are refused. */
  isStreamCut: (from: Node, to: Node) => boolean = () => false;
  /** Returns the one-way delay of a datagram, in addition to the usual random delay. */
  delayMs: (from: Node, to: Node) => number = () => 0;
  readonly #duplication: number;
  readonly #random: SeededRandom;
  readonly #events: EventQueue;
  readonly #wakeUps: DeadlineHeap<Node> = new DeadlineHeap();
  readonly #byEndpoint: Map<string, Node> = new Map();
  readonly #sniffers: Set<(from: Node, to: Endpoint, bytes: Uint8Array) => void> = new Set();
  readonly #streams: VirtualStreams<Node>;
  #isRejected: (from: Node, to: Node) => boolean = () => false;
  #requests = 0;

  constructor(options: NetworkOptions) {
    this.#duplication = options.duplication ?? 0;
    this.loss = options.loss ?? 0;
    this.#random = new SeededRandom(options.seed);
    let order = 0;
    this.#events = new EventQueue(() => order++);
    this.#streams = new VirtualStreams({
      now: () => this.now,
      at: (instant, act) => this.#events.push(instant, act),
      delay: () => this.#delay(),
      isLost: () => options.hasLosslessStreams !== true && this.#isLost(),
      isCut: (from, to) => this.isCut(from, to),
      isRejected: (from, to) => this.#isRejected(from, to) || this.isStreamCut(from, to),
      nodeAt: (endpoint) => this.#byEndpoint.get(formatEndpoint(endpoint)),
      give: (node, input) => this.give(node, input),
    });
  }

  get up(): Node[] {
    return this.nodes.filter((node) => node.isUp);
  }

  /** Returns a uniform random integer in [0, bound). */
  below(bound: number): number {
    return Math.floor(this.#random.next() * bound);
  }

  /** Calls `sniffer` with every datagram that is sent, including lost ones. Returns a function that unsubscribes it. */
  sniff(sniffer: (from: Node, to: Endpoint, bytes: Uint8Array) => void): () => void {
    this.#sniffers.add(sniffer);
    return () => this.#sniffers.delete(sniffer);
  }

  /** Gives the node a request with a new ID, and returns the ID. */
  ask(node: Node, input: (id: RequestId) => Input): RequestId {
    this.#requests += 1;
    const id = this.#requests as RequestId;
    this.give(node, input(id));
    return id;
  }

  /** Kills the process. Its kernel resets its open connections. */
  kill(node: Node): void {
    node.isUp = false;
    node.endedAt = this.now;
    this.#wakeUps.delete(node);
    this.#byEndpoint.delete(formatEndpoint(node.address));
    this.#streams.reset(node);
  }

  /** Powers off the machine. It no longer refuses connections, and its open connections go silent. */
  cutPower(node: Node): void {
    node.isUp = false;
    node.endedAt = this.now;
    this.#wakeUps.delete(node);
  }

  pause(node: Node): void {
    node.isPaused = true;
    this.#wakeUps.delete(node);
  }

  resume(node: Node): void {
    if (!node.isPaused) return;
    node.isPaused = false;
    const waiting = node.takeWaiting();
    if (!node.isUp) return;
    for (const input of waiting) this.#step(node, input);
    this.#tick(node);
  }

  /** Partitions the network so that nodes in different groups cannot reach each other. */
  partition(groupOf: (node: Node) => number): void {
    this.isCut = (from, to) => groupOf(from) !== groupOf(to);
  }

  heal(): void {
    this.isCut = () => false;
  }

  /**
   * Makes firewalls reject datagrams and new connections as if no process were listening. Open connections are
   * unaffected.
   */
  reject(isRejected: (from: Node, to: Node) => boolean): void {
    this.#isRejected = isRejected;
  }

  /**
   * Makes the node a slow member as described by Lifeguard. It neither sends nor reads anything, but its timers still
   * run. This models a process whose network or reads are starved. To stall the whole process, pause it instead.
   */
  clog(node: Node): void {
    node.isClogged = true;
  }

  unclog(node: Node): void {
    if (!node.isClogged) return;
    node.isClogged = false;
    for (const effect of node.takeHeldBack()) this.#carryOut(node, effect);
    for (const input of node.takeWaiting()) this.give(node, input);
  }

  give(node: Node, input: Input | NetworkInput): void {
    if (!node.isUp) return;
    if (!node.isPaused && (!node.isClogged || input.kind === 'start')) {
      this.#step(node, input);
      return;
    }
    const bytes = input.kind === 'datagram' && 'bytes' in input ? input.bytes.length + SOCKET_DATAGRAM_BYTES : 0;
    node.wait(input, bytes, SOCKET_BUFFER_BYTES);
  }

  run(forMs: number): void {
    const end = this.now + forMs;
    for (let next = this.#nextAt(); next <= end; next = this.#nextAt()) {
      this.now = Math.max(this.now, next);
      this.#turn();
    }
    this.now = end;
  }

  /**
   * Runs until `isDone`, which is polled every `everyMs`. Returns the elapsed time, or undefined if it exceeds
   * `limitMs`.
   */
  runUntil(
    isDone: () => boolean,
    { limitMs, everyMs = 10 }: { limitMs: number; everyMs?: number },
  ): number | undefined {
    const begin = this.now;
    while (this.now <= begin + limitMs) {
      if (isDone()) return this.now - begin;
      this.run(everyMs);
    }
    return undefined;
  }

  check(): void {
    for (const node of this.up) node.core.check();
  }

  /** Handles the effects of one step. Those that use the network must be passed to `transmit`. */
  protected abstract onEffects(node: Node, effects: readonly Effect[]): void;

  protected transmit(node: Node, effect: NetworkEffect): void {
    if (node.isClogged) node.holdBack(effect);
    else this.#carryOut(node, effect);
  }

  protected listen(node: Node): void {
    this.#byEndpoint.set(formatEndpoint(node.address), node);
  }

  after(delayMs: number, act: () => void): void {
    this.#events.push(this.now + delayMs, act);
  }

  #nextAt(): number {
    return Math.min(this.#events.nextAt, this.#wakeUps.next());
  }

  #turn(): void {
    while (this.#events.nextAt <= this.now) this.#events.pop()?.act();
    for (let due = this.#wakeUps.popDue(this.now); due !== undefined; due = this.#wakeUps.popDue(this.now))
      this.#tick(due);
  }

  #step(node: Node, input: Input | NetworkInput): void {
    const effects: Effect[] = [];
    node.core.step(input, this.now, effects);
    this.#perform(node, effects);
  }

  #tick(node: Node): void {
    const effects: Effect[] = [];
    node.core.tick(this.now, effects);
    this.#perform(node, effects);
  }

  #perform(node: Node, effects: readonly Effect[]): void {
    this.onEffects(node, effects);
    if (node.isUp && !node.isPaused) this.#wakeUps.set(node, node.core.nextDeadline());
  }

  #carryOut(node: Node, effect: NetworkEffect): void {
    if (effect.kind === 'sendDatagram') this.#send(node, effect.to, effect.bytes);
    else if (effect.kind === 'tryPort') this.#tryPort(node, effect);
    else if (effect.kind !== 'holdStream') this.#streams.perform(node, effect);
  }

  #send(from: Node, to: Endpoint, bytes: Uint8Array): void {
    this.datagrams += 1;
    this.datagramBytes += bytes.length;
    if (bytes.length > this.longestDatagram) this.longestDatagram = bytes.length;
    for (const sniffer of this.#sniffers) sniffer(from, to, bytes);
    const copies = this.#duplication > 0 && this.#random.next() < this.#duplication ? 2 : 1;
    const key = formatEndpoint(to);
    const receiver = this.#byEndpoint.get(key);
    const extraMs = receiver === undefined ? 0 : this.delayMs(from, receiver);
    for (let i = 0; i < copies; i++) {
      if (this.#isLost()) continue;
      this.after(this.#delay() + extraMs, () => {
        const target = this.#byEndpoint.get(key);
        if (target === undefined || this.isCut(from, target) || this.#isRejected(from, target)) return;
        this.give(target, { kind: 'datagram', from: from.address, bytes });
      });
    }
  }

  /**
   * Probes a port, which the host's kernel refuses if no process is listening. Any of the four packets of the two
   * refusals can be lost.
   */
  #tryPort(from: Node, { sequence, to, bytes }: Extract<NetworkEffect, { readonly kind: 'tryPort' }>): void {
    if (bytes !== undefined) this.#send(from, to, bytes);
    const isHeard = Array.from({ length: bytes === undefined ? 2 : 4 }, () => !this.#isLost()).every(Boolean);
    const target = this.#byEndpoint.get(formatEndpoint(to));
    const isRefused = isHeard && (target === undefined || this.#isRejected(from, target));
    const afterMs = isRefused ? 4 * this.#delay() : ASK_MS;
    this.after(afterMs, () => this.give(from, { kind: 'portTried', sequence, isRefused }));
  }

  #delay(): number {
    return randomBetween(this.#random, DELAY_MS.least, DELAY_MS.most);
  }

  #isLost(): boolean {
    return this.loss > 0 && this.#random.next() < this.loss;
  }
}
