/**
 * Runs many Swim state machines on a simulated network with virtual time. Datagrams and streams are subject to delay,
 * loss, partitions, pauses and crashes, all derived from one seed. Each machine is driven as in a real node, with
 * inputs first and then `tick`.
 */
import { SeededRandom, randomBetween } from '../../../src/base/random.ts';
import type { Endpoint } from '../../../src/model/endpoint.ts';
import { formatEndpoint } from '../../../src/model/endpoint.ts';
import type { RequestId, StreamId } from '../../../src/model/ids.ts';
import { swimConfig } from '../../../src/core/swim/config.ts';
import type { SwimConfig, SwimProfile } from '../../../src/core/swim/config.ts';
import type { SwimEffect, SwimEvent, SwimInput, SwimOutcome } from '../../../src/core/swim/messages.ts';
import { Swim } from '../../../src/core/swim/swim.ts';
import { TestDelegate } from './harness.ts';

export interface NetworkOptions {
  readonly seed: number;
  readonly profile?: SwimProfile;
  readonly settings?: Partial<SwimConfig>;
  /** The fraction of datagrams that are dropped. */
  readonly loss?: number;
}

interface Delivery {
  readonly at: number;
  readonly order: number;
  readonly run: () => void;
}

interface Link {
  readonly peer: Node;
  readonly stream: StreamId;
}

export interface Seen {
  readonly at: number;
  readonly by: string;
  readonly event: SwimEvent;
}

export class Node {
  readonly name: string;
  readonly endpoint: Endpoint;
  readonly swim: Swim;
  readonly delegate: TestDelegate;
  readonly links: Map<StreamId, Link> = new Map();
  readonly inbox: SwimInput[] = [];
  readonly outcomes: Map<RequestId, SwimOutcome> = new Map();
  isPaused = false;
  isDown = false;
  nextAccepted = 1;

  constructor(config: SwimConfig, seed: number, delegate: TestDelegate) {
    this.name = config.name;
    this.endpoint = config.advertise;
    this.delegate = delegate;
    this.swim = new Swim({ config, random: new SeededRandom(seed), delegate });
  }

  /** Returns this node's view of the members as a sorted string. */
  view(): string {
    return this.swim
      .members()
      .map(({ name, state, incarnation, address }) => `${name}@${formatEndpoint(address)} ${state} ${incarnation}`)
      .sort()
      .join(', ');
  }
}

export class Network {
  now = 0;
  readonly nodes: Node[] = [];
  readonly seen: Seen[] = [];
  loss: number;
  readonly #options: NetworkOptions;
  readonly #random: SeededRandom;
  readonly #inFlight: Delivery[] = [];
  #order = 0;
  #requests = 0;
  #steps = 0;
  #groupOf: (node: Node) => number = () => 0;
  /** A fingerprint of everything that was sent, when and to whom. */
  trace = 0;
  datagrams = 0;

  constructor(options: NetworkOptions) {
    this.#options = options;
    this.#random = new SeededRandom(options.seed);
    this.loss = options.loss ?? 0;
  }

  add(name: string, n: number, port = 7946, meta: Uint8Array = Uint8Array.of(n)): Node {
    const advertise = { host: `10.0.${n >> 8}.${n & 255}`, port };
    const config = swimConfig({ name, advertise, ...this.#options.settings }, this.#options.profile);
    const node = new Node(config, this.#options.seed * 1_000 + this.nodes.length, new TestDelegate());
    const { events } = node.delegate;
    node.delegate.onEvent = (event) => {
      events.push(event);
      this.seen.push({ at: this.now, by: name, event });
    };
    this.nodes.push(node);
    this.#input(node, { kind: 'start', meta });
    return node;
  }

  /** Starts `count` nodes named n1, n2 and so on, joins them to the first, and waits until they all know each other. */
  cluster(count: number): void {
    this.grow(count);
    const settled = this.runUntil(() => this.isAllAlive(count), 60_000);
    if (settled === undefined) throw new Error(this.up.map((node) => node.view()).join('\n'));
  }

  /** Like `cluster`, but does not wait for convergence. */
  grow(count: number): void {
    for (let n = 1; n <= count; n++) {
      const node = this.add(`n${n}`, n);
      const first = this.nodes[0] as Node;
      if (n > 1) this.join(node, first.endpoint);
      this.run(20);
    }
  }

  join(node: Node, ...addresses: Endpoint[]): RequestId {
    this.#requests += 1;
    const requestId = this.#requests as RequestId;
    this.#input(node, { kind: 'join', requestId, addresses });
    return requestId;
  }

  leave(node: Node): RequestId {
    this.#requests += 1;
    const requestId = this.#requests as RequestId;
    this.#input(node, { kind: 'leave', requestId });
    return requestId;
  }

  setMeta(node: Node, meta: Uint8Array): void {
    this.#input(node, { kind: 'setMeta', meta });
  }

  /** Simulates another layer of `node` suspecting a member. */
  hint(node: Node, member: string): void {
    this.#input(node, { kind: 'hint', node: member, hint: 'suspect' });
  }

  kill(node: Node): void {
    node.isDown = true;
    for (const { peer, stream } of node.links.values()) {
      this.#later(node, peer, () => this.#input(peer, { kind: 'streamClosed', stream, error: 'connection reset' }));
    }
    node.links.clear();
  }

  pause(node: Node): void {
    node.isPaused = true;
  }

  resume(node: Node): void {
    node.isPaused = false;
    const waiting = node.inbox.splice(0);
    for (const input of waiting) this.#step(node, input);
    this.#tick(node);
  }

  /** Blocks traffic between nodes in different groups. */
  partition(groupOf: (node: Node) => number): void {
    this.#groupOf = groupOf;
  }

  heal(): void {
    this.#groupOf = () => 0;
  }

  run(forMs: number): void {
    this.runUntil(() => false, forMs);
  }

  /** Runs until `isDone` returns true, for at most `limitMs`. Returns the elapsed time, or undefined on timeout. */
  runUntil(isDone: () => boolean, limitMs: number): number | undefined {
    const begin = this.now;
    const end = begin + limitMs;
    for (;;) {
      const next = this.#nextAt();
      if (next > end) break;
      this.now = Math.max(this.now, next);
      this.#turn();
      if (isDone()) return this.now - begin;
    }
    this.now = end;
    return isDone() ? end - begin : undefined;
  }

  get up(): Node[] {
    return this.nodes.filter((node) => !node.isDown);
  }

  /** Returns whether all running nodes have the same view of every member. */
  isConverged(): boolean {
    const views = new Set(this.up.map((node) => node.view()));
    return views.size === 1;
  }

  isAllAlive(count: number): boolean {
    return (
      this.isConverged() && this.up.every(({ swim }) => swim.stats.membersAlive === count && swim.memberCount === count)
    );
  }

  /** Returns the nodes that were declared dead although they are running. */
  falseDeaths(): string[] {
    const running = new Set(this.up.map(({ name }) => name));
    return this.seen.flatMap(({ by, event }) =>
      event.kind === 'memberLeft' && event.member.state === 'dead' && running.has(event.member.name)
        ? [`${event.member.name} by ${by}`]
        : [],
    );
  }

  check(): void {
    for (const node of this.up) node.swim.check();
  }

  #nextAt(): number {
    let next = this.#inFlight[0]?.at ?? Number.POSITIVE_INFINITY;
    for (const node of this.nodes) {
      if (!node.isDown && !node.isPaused) next = Math.min(next, node.swim.nextDeadline());
    }
    return next;
  }

  #turn(): void {
    while ((this.#inFlight[0]?.at ?? Number.POSITIVE_INFINITY) <= this.now) this.#inFlight.shift()?.run();
    for (const node of this.nodes) {
      if (!node.isDown && !node.isPaused && node.swim.nextDeadline() <= this.now) this.#tick(node);
    }
  }

  #input(node: Node, input: SwimInput): void {
    if (node.isDown) return;
    if (node.isPaused) node.inbox.push(input);
    else this.#step(node, input);
  }

  #step(node: Node, input: SwimInput): void {
    const effects: SwimEffect[] = [];
    node.swim.step(input, this.now, effects);
    this.#perform(node, effects);
  }

  #tick(node: Node): void {
    const effects: SwimEffect[] = [];
    node.swim.tick(this.now, effects);
    this.#perform(node, effects);
  }

  #perform(node: Node, effects: readonly SwimEffect[]): void {
    this.#steps += 1;
    // Check the invariants at every step in small clusters, and periodically in large ones.
    if (this.nodes.length <= 12 || this.#steps % 97 === 0) node.swim.check();
    for (const effect of effects) {
      this.#note(node, effect);
      switch (effect.kind) {
        case 'sendDatagram':
          this.#send(node, effect.to, effect.bytes);
          break;
        case 'openStream':
          this.#dial(node, effect.stream, effect.to);
          break;
        case 'sendStream':
          this.#onLink(node, effect.stream, (stream) => ({ kind: 'streamBytes', stream, bytes: effect.bytes }));
          break;
        case 'closeStream':
          this.#onLink(node, effect.stream, (stream) => ({ kind: 'streamClosed', stream, error: undefined }));
          node.links.delete(effect.stream);
          break;
        case 'holdStream':
          break;
        case 'askPort': {
          const { ask, to, bytes } = effect;
          this.#send(node, to, bytes);
          const isRefused = this.#at(to) === undefined;
          this.#later(node, node, () => this.#input(node, { kind: 'portAsked', ask, isRefused }));
          break;
        }
        case 'reply':
          node.outcomes.set(effect.requestId, effect.outcome);
          break;
      }
    }
  }

  #send(from: Node, to: Endpoint, bytes: Uint8Array): void {
    this.datagrams += 1;
    const target = this.#at(to);
    if (target === undefined || this.#random.next() < this.loss) return;
    this.#later(from, target, () => this.#input(target, { kind: 'datagram', from: from.endpoint, bytes }));
  }

  #dial(from: Node, stream: StreamId, to: Endpoint): void {
    const target = this.#at(to);
    const refused: SwimInput = { kind: 'streamClosed', stream, error: 'connection refused' };
    if (target === undefined) {
      this.#later(from, from, () => this.#input(from, refused));
      return;
    }
    this.#later(from, target, () => {
      if (target.isDown) {
        this.#later(target, from, () => this.#input(from, refused));
        return;
      }
      const accepted = target.nextAccepted as StreamId;
      target.nextAccepted += 2;
      target.links.set(accepted, { peer: from, stream });
      from.links.set(stream, { peer: target, stream: accepted });
      this.#input(target, {
        kind: 'streamAccepted',
        stream: accepted,
        from: { host: from.endpoint.host, port: 50_000 },
      });
      this.#later(target, from, () => this.#input(from, { kind: 'streamOpened', stream }));
    });
  }

  #onLink(node: Node, stream: StreamId, inputOf: (stream: StreamId) => SwimInput): void {
    const link = node.links.get(stream);
    if (link === undefined) return;
    const input = inputOf(link.stream);
    this.#later(node, link.peer, () => this.#input(link.peer, input), true);
  }

  /** Datagrams may be reordered, but stream data may not, so it has a fixed delay. */
  #later(from: Node, to: Node, run: () => void, inOrder = false): void {
    if (this.#groupOf(from) !== this.#groupOf(to)) return;
    const at = this.now + (inOrder ? 1 : randomBetween(this.#random, 0.2, 2));
    this.#order += 1;
    const delivery: Delivery = { at, order: this.#order, run };
    let place = this.#inFlight.length;
    while (place > 0 && (this.#inFlight[place - 1] as Delivery).at > at) place -= 1;
    this.#inFlight.splice(place, 0, delivery);
  }

  #at(endpoint: Endpoint): Node | undefined {
    return this.nodes.find(
      (node) => !node.isDown && node.endpoint.host === endpoint.host && node.endpoint.port === endpoint.port,
    );
  }

  #note(node: Node, effect: SwimEffect): void {
    const bytes = 'bytes' in effect ? effect.bytes : new Uint8Array(0);
    let word = Math.imul(this.trace, 31) + node.name.length + effect.kind.length + Math.floor(this.now * 1_000);
    for (const byte of bytes) word = (Math.imul(word, 33) + byte) | 0;
    this.trace = word;
  }
}
