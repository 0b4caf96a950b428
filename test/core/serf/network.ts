/**
 * A simulated network of Serf nodes with a single clock and seed. Its datagrams and streams are subject to delay, loss
 * and interruption.
 */
import { type Random, SeededRandom } from '../../../src/base/random.ts';
import { type Endpoint, formatEndpoint } from '../../../src/model/endpoint.ts';
import type { RequestId, StreamId } from '../../../src/model/ids.ts';
import type { MemberStatus } from '../../../src/model/member.ts';
import { type SerfConfig, serfConfig } from '../../../src/core/serf/config.ts';
import type { OwnClaim, SerfEffect, SerfEvent, SerfInput, SerfOutcome } from '../../../src/core/serf/messages.ts';
import { type MergeFilter, Serf } from '../../../src/core/serf/serf.ts';
import type { SwimConfig } from '../../../src/core/swim/config.ts';

export interface NodeOptions {
  readonly tags?: ReadonlyMap<string, string>;
  readonly port?: number;
  readonly mergeFilter?: MergeFilter;
  readonly config?: Partial<Omit<SerfConfig, 'swim'>>;
  readonly swim?: Partial<SwimConfig>;
  readonly ownClaim?: () => OwnClaim;
}

interface StreamEnd {
  readonly node: VirtualNode;
  readonly id: StreamId;
}

/** Delays are drawn from this range, in milliseconds. */
const DELAY_MS = { least: 0.2, most: 2 };

export class VirtualNode {
  readonly serf: Serf;
  readonly address: Endpoint;
  readonly events: SerfEvent[] = [];
  readonly replies: Map<number, SerfOutcome> = new Map();
  isUp = true;
  /** The contents of the node's keyring file, or undefined if it has not been written yet. */
  keyringFile: readonly string[] | undefined;
  /** If set, writing the keyring file fails with this error. */
  diskError: string | undefined;
  /** While the node is paused, it reads nothing, and everything sent to it is queued in its sockets. */
  isPaused = false;
  readonly waiting: SerfInput[] = [];
  acceptedStreams = 1;

  constructor(serf: Serf, address: Endpoint) {
    this.serf = serf;
    this.address = address;
  }

  statusOf(name: string): MemberStatus | undefined {
    return this.serf.member(name)?.status;
  }

  /** Returns the member name of each event of the given kind. */
  heard(kind: SerfEvent['kind']): string[] {
    return this.events
      .filter((event) => event.kind === kind)
      .map((event) => ('member' in event ? event.member.name : ''));
  }
}

export class VirtualNetwork {
  now = 0;
  readonly nodes: VirtualNode[] = [];
  /** The fraction of datagrams that are dropped. */
  loss = 0;
  /** Returns whether packets and streams between two nodes are blocked. */
  isCut: (from: VirtualNode, to: VirtualNode) => boolean = () => false;
  /** Returns whether only the streams between two nodes are blocked. */
  isStreamCut: (from: VirtualNode, to: VirtualNode) => boolean = () => false;
  /** Transforms the bytes that a node sends over a stream. */
  forge: (from: VirtualNode, bytes: Uint8Array) => Uint8Array = (_from, bytes) => bytes;
  /** All data that was sent over streams. */
  readonly streamed: Uint8Array[] = [];
  /** Returns the one-way delay of a datagram, in addition to the usual random delay. */
  delayMs: (from: VirtualNode, to: VirtualNode) => number = () => 0;
  readonly #random: Random;
  #later: { readonly at: number; readonly order: number; readonly act: () => void }[] = [];
  #order = 0;
  #requests = 1;
  readonly #streams: Map<string, StreamEnd> = new Map();
  /** One line per datagram and event, for comparing runs. */
  readonly trace: string[] = [];

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
  }

  add(name: string, options: NodeOptions = {}): VirtualNode {
    const address = { host: '10.0.0.1', port: options.port ?? 7000 + this.nodes.length };
    const config = serfConfig({ ...options.config, swim: { ...options.swim, name, advertise: address } });
    const random = new SeededRandom(Math.floor(this.#random.next() * 2 ** 32));
    const { mergeFilter, ownClaim } = options;
    const serf = new Serf({ config, random, ...(mergeFilter && { mergeFilter }), ...(ownClaim && { ownClaim }) });
    const node = new VirtualNode(serf, address);
    this.nodes.push(node);
    this.give(node, { kind: 'start', tags: options.tags ?? new Map() });
    return node;
  }

  /** Adds nodes n1, n2 and so on, joins them all to the first, and lets gossip converge. */
  cluster(count: number, options: NodeOptions = {}): VirtualNode[] {
    const nodes = Array.from({ length: count }, (_, i) => this.add(`n${i + 1}`, options));
    for (const node of nodes.slice(1)) this.join(node, nodes[0] as VirtualNode);
    this.run(3_000);
    return nodes;
  }

  join(node: VirtualNode, to: VirtualNode): number {
    return this.ask(node, (requestId) => ({ kind: 'join', requestId, addresses: [to.address] }));
  }

  leave(node: VirtualNode): number {
    return this.ask(node, (requestId) => ({ kind: 'leave', requestId }));
  }

  ask(node: VirtualNode, input: (id: RequestId) => SerfInput): number {
    const id = this.#requests;
    this.#requests += 1;
    this.give(node, input(id as RequestId));
    return id;
  }

  /** Stops the process without a graceful leave. */
  kill(node: VirtualNode): void {
    node.isUp = false;
    for (const [key, end] of this.#streams) {
      const [owner] = key.split('#');
      if (owner === formatEndpoint(node.address)) {
        this.#streams.delete(key);
        this.#soon(() => this.give(end.node, { kind: 'streamClosed', stream: end.id, error: 'reset' }));
      }
    }
  }

  pause(node: VirtualNode): void {
    node.isPaused = true;
  }

  resume(node: VirtualNode): void {
    node.isPaused = false;
    for (const input of node.waiting.splice(0)) this.give(node, input);
  }

  give(node: VirtualNode, input: SerfInput): void {
    if (!node.isUp) return;
    if (node.isPaused) {
      node.waiting.push(input);
      return;
    }
    const effects: SerfEffect[] = [];
    node.serf.step(input, this.now, effects);
    this.#perform(node, effects);
  }

  run(forMs: number): void {
    const until = this.now + forMs;
    for (;;) {
      const node = this.#nextAwake();
      const wakeAt = node?.serf.nextDeadline() ?? Number.POSITIVE_INFINITY;
      const first = this.#later[0];
      const at = Math.min(wakeAt, first?.at ?? Number.POSITIVE_INFINITY);
      if (at > until) break;
      this.now = Math.max(this.now, at);
      if (first !== undefined && first.at <= wakeAt) {
        this.#later.shift();
        first.act();
      } else if (node !== undefined) {
        const effects: SerfEffect[] = [];
        node.serf.tick(this.now, effects);
        this.#perform(node, effects);
      }
    }
    this.now = until;
  }

  #nextAwake(): VirtualNode | undefined {
    let best: VirtualNode | undefined;
    for (const node of this.nodes) {
      if (!node.isUp || node.isPaused) continue;
      if (best === undefined || node.serf.nextDeadline() < best.serf.nextDeadline()) best = node;
    }
    return best;
  }

  #perform(node: VirtualNode, effects: readonly SerfEffect[]): void {
    node.serf.check();
    for (const effect of effects) {
      switch (effect.kind) {
        case 'sendDatagram':
          this.trace.push(`${this.now.toFixed(3)} ${node.serf.name} > ${effect.to.port} ${effect.bytes.length}`);
          this.#sendDatagram(node, effect.to, effect.bytes);
          break;
        case 'openStream':
          this.#openStream(node, effect.stream, effect.to);
          break;
        case 'sendStream':
          this.#sendStream(node, effect.stream, this.forge(node, effect.bytes));
          break;
        case 'closeStream':
          this.#toOtherEnd(node, effect.stream, (stream) => ({ kind: 'streamClosed', stream, error: undefined }));
          this.#streams.delete(key(node, effect.stream));
          break;
        case 'holdStream':
          break;
        case 'askPort':
          this.#askPort(node, effect);
          break;
        case 'saveKeyring':
          this.#saveKeyring(node, effect);
          break;
        case 'reply':
          node.replies.set(effect.requestId, effect.outcome);
          break;
        case 'notify':
          node.events.push(effect.event);
          this.trace.push(`${this.now.toFixed(3)} ${node.serf.name} ${effect.event.kind}`);
          break;
      }
    }
  }

  /** Simulates an asynchronous disk write. */
  #saveKeyring(node: VirtualNode, { save, keys }: SerfEffect & { readonly kind: 'saveKeyring' }): void {
    this.#soon(() => {
      if (node.diskError === undefined) node.keyringFile = keys;
      this.give(node, { kind: 'keyringSaved', save, error: node.diskError });
    }, 20);
  }

  #sendDatagram(from: VirtualNode, to: Endpoint, bytes: Uint8Array): void {
    if (this.#random.next() < this.loss) return;
    const copy = bytes.slice();
    const far = this.#at(to);
    const spread = DELAY_MS.least + this.#random.next() * (DELAY_MS.most - DELAY_MS.least);
    const delayMs = spread + (far === undefined ? 0 : this.delayMs(from, far));
    this.#soon(() => {
      const target = this.#at(to);
      if (target === undefined || this.isCut(from, target)) return;
      this.give(target, { kind: 'datagram', from: from.address, bytes: copy });
    }, delayMs);
  }

  #openStream(from: VirtualNode, stream: StreamId, to: Endpoint): void {
    this.#soon(() => {
      const target = this.#at(to);
      if (target === undefined || this.isCut(from, target) || this.isStreamCut(from, target)) {
        this.give(from, { kind: 'streamClosed', stream, error: 'refused' });
        return;
      }
      const accepted = target.acceptedStreams as StreamId;
      target.acceptedStreams += 2;
      this.#streams.set(key(from, stream), { node: target, id: accepted });
      this.#streams.set(key(target, accepted), { node: from, id: stream });
      this.give(target, { kind: 'streamAccepted', stream: accepted, from: { ...from.address, port: 50_000 } });
      this.give(from, { kind: 'streamOpened', stream });
    });
  }

  #askPort(from: VirtualNode, { ask, to, bytes }: SerfEffect & { readonly kind: 'askPort' }): void {
    this.#sendDatagram(from, to, bytes);
    this.#soon(() => this.give(from, { kind: 'portAsked', ask, isRefused: this.#at(to) === undefined }), 10);
  }

  #sendStream(node: VirtualNode, id: StreamId, bytes: Uint8Array): void {
    this.streamed.push(bytes);
    this.#toOtherEnd(node, id, (stream) => ({ kind: 'streamBytes', stream, bytes }));
  }

  #toOtherEnd(node: VirtualNode, stream: StreamId, input: (id: StreamId) => SerfInput): void {
    const end = this.#streams.get(key(node, stream));
    if (end !== undefined) this.#soon(() => this.give(end.node, input(end.id)), DELAY_MS.most);
  }

  #at(address: Endpoint): VirtualNode | undefined {
    return this.nodes.find((node) => node.isUp && formatEndpoint(node.address) === formatEndpoint(address));
  }

  /** Callers pass a fixed delay for streams, so that their bytes stay in order. */
  #soon(act: () => void, delayMs = DELAY_MS.least + this.#random.next() * (DELAY_MS.most - DELAY_MS.least)): void {
    this.#order += 1;
    const entry = { at: this.now + delayMs, order: this.#order, act };
    let i = this.#later.length;
    while (i > 0 && (this.#later[i - 1] as { at: number }).at > entry.at) i--;
    this.#later.splice(i, 0, entry);
  }
}

function key(node: VirtualNode, stream: StreamId): string {
  return `${formatEndpoint(node.address)}#${stream}`;
}
