/**
 * The simulated network, which models reachability by port, latency, bandwidth and loss. Datagrams can be lost,
 * duplicated and reordered. Data on ordered streams waits for earlier data, and loss delays it instead of dropping it.
 */
import type { Channel, ClusterEffect } from '../../../src/core/cluster/messages.ts';
import { type Endpoint, formatEndpoint } from '../../../src/model/endpoint.ts';
import type { Bandwidth } from './bandwidth.ts';
import type { Chance } from './chance.ts';
import type { NetworkOptions } from '../runs/options.ts';
import type { SimulatedProcess } from './process.ts';

/** The ports that a cut affects: gossip, liveness and mDNS, or the peer links. */
export type Ports = 'gossip' | 'peer';
export type PortName = Channel | 'streams' | 'peer';

const PORT_BITS: Readonly<Record<Ports, number>> = { gossip: 1, peer: 2 };
/** The approximate time that Linux waits before it retransmits a lost segment. */
const RETRANSMIT_MS = 200;
/** How long the runtime waits for a port to refuse a probe. */
const ASK_MS = 300;
/** The number of old datagrams that are kept for replay. */
const REPLAYED_MAX = 300;
/** The machine number of an address on which no process is listening. */
export const NOWHERE = -1;

export interface NetworkHost {
  readonly now: number;
  at(instant: number, act: () => void): void;
}

export class Network {
  readonly #host: NetworkHost;
  readonly #chance: Chance;
  readonly #cuts: Map<string, number> = new Map();
  readonly #listeners: Map<string, SimulatedProcess> = new Map();
  readonly #sent: {
    readonly from: SimulatedProcess;
    readonly channel: Channel;
    readonly to: Endpoint;
    readonly bytes: Uint8Array;
  }[] = [];
  /** The machines whose peer links lose every frame that is larger than one packet. */
  readonly narrowed: Set<number> = new Set();
  /** The additional one-way delay on the peer links of single machines. */
  readonly detours: Map<number, number> = new Map();
  options: NetworkOptions;
  /** The bandwidth limit, if there is one. It must not be removed again. */
  bandwidth: Bandwidth | undefined;
  datagrams = 0;
  datagramsLost = 0;

  constructor(host: NetworkHost, options: NetworkOptions, chance: Chance) {
    this.#host = host;
    this.options = options;
    this.#chance = chance;
  }

  listen(process: SimulatedProcess): void {
    for (const [name, endpoint] of process.endpoints)
      this.#listeners.set(`${name}/${formatEndpoint(endpoint)}`, process);
  }

  silence(process: SimulatedProcess): void {
    for (const [name, endpoint] of process.endpoints) {
      const key = `${name}/${formatEndpoint(endpoint)}`;
      if (this.#listeners.get(key) === process) this.#listeners.delete(key);
    }
  }

  listenerAt(port: PortName, endpoint: Endpoint): SimulatedProcess | undefined {
    return this.#listeners.get(`${port}/${formatEndpoint(endpoint)}`);
  }

  cut(from: number, to: number, ports: readonly Ports[]): void {
    const key = `${from}>${to}`;
    let bits = this.#cuts.get(key) ?? 0;
    for (const port of ports) bits |= PORT_BITS[port];
    this.#cuts.set(key, bits);
  }

  /** Restores both directions between two machines. */
  mend(a: number, b: number): void {
    this.#cuts.delete(`${a}>${b}`);
    this.#cuts.delete(`${b}>${a}`);
  }

  heal(): void {
    this.#cuts.clear();
    this.narrowed.clear();
  }

  get isWhole(): boolean {
    return this.#cuts.size === 0;
  }

  isCut(from: number, to: number, ports: Ports): boolean {
    return ((this.#cuts.get(`${from}>${to}`) ?? 0) & PORT_BITS[ports]) !== 0;
  }

  /** Returns the one-way delay of a packet that is not lost. */
  delay(): number {
    const { delayMinMs, delayMeanMs, lateness } = this.options;
    const late = this.#chance.isHit(lateness) ? this.#chance.between(0, 1_500) : 0;
    return delayMinMs + this.#chance.exponential(delayMeanMs) + late;
  }

  /** Returns the one-way delay of a stream segment, including retransmissions. */
  segmentDelay(): number {
    let delay = this.delay();
    for (let tries = 0; tries < 5 && this.#chance.isHit(this.options.loss); tries++)
      delay += tries === 0 && this.#chance.isHit(0.6) ? this.#chance.between(1, 20) : RETRANSMIT_MS << tries;
    return delay;
  }

  isLost(): boolean {
    return this.#chance.isHit(this.options.loss);
  }

  send(from: SimulatedProcess, channel: Channel, to: Endpoint, bytes: Uint8Array): void {
    this.datagrams += 1;
    if (this.isLost()) {
      this.datagramsLost += 1;
      return;
    }
    const copies = this.#chance.isHit(this.options.duplication) ? 2 : 1;
    const sent = bytes.slice();
    for (let i = 0; i < copies; i++) this.#carry(from, channel, to, sent);
    if (this.options.replay === 0) return;
    const old = this.#chance.isHit(this.options.replay) ? this.#chance.pick(this.#sent) : undefined;
    if (old !== undefined) this.#carry(old.from, old.channel, old.to, old.bytes);
    if (this.#sent.length < REPLAYED_MAX) this.#sent.push({ from, channel, to, bytes: sent });
    else this.#sent[this.#chance.below(REPLAYED_MAX)] = { from, channel, to, bytes: sent };
  }

  /**
   * Probes a port. A machine refuses if no process is listening, and stays silent if it is powered off or partitioned.
   * Any packet of the refusals can be lost.
   */
  tryPort(from: SimulatedProcess, { sequence, to, bytes }: Extract<ClusterEffect, { kind: 'tryPort' }>): void {
    if (bytes !== undefined) this.send(from, 'gossip', to, bytes);
    const isRefused = this.listenerAt('gossip', to) === undefined && !this.isLost() && !this.isLost();
    const afterMs = isRefused ? 2 * (this.delay() + this.delay()) : ASK_MS;
    this.#host.at(this.#host.now + afterMs, () => from.receive({ kind: 'portTried', sequence, isRefused }));
  }

  #carry(from: SimulatedProcess, channel: Channel, to: Endpoint, bytes: Uint8Array): void {
    const source = from.endpoints.get(channel) as Endpoint;
    const { now } = this.#host;
    const receiver = this.bandwidth === undefined ? NOWHERE : (this.listenerAt(channel, to)?.machine ?? NOWHERE);
    if (this.bandwidth?.dropsDatagrams(from.machine, receiver, now) === true) return;
    const queuedMs = this.bandwidth?.transmit(from.machine, receiver, bytes.length, now) ?? 0;
    this.#host.at(now + queuedMs + this.delay(), () => {
      const target = this.listenerAt(channel, to);
      if (target === undefined || this.isCut(from.machine, target.machine, 'gossip')) return;
      target.receive({ kind: 'datagram', channel, from: source, bytes: bytes.slice() });
    });
  }
}
