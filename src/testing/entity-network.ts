/** Connects the entities in a test cluster in memory. The connections follow partitions, pauses and kills. */
import type { Channel, ChannelListener, EntityNetwork, MapSource } from '../entities/environment.ts';
import { type Endpoint, formatEndpoint } from '../model/endpoint.ts';
import type { ClusterClock } from './cluster-clock.ts';
import type { ProcessClock } from './process-clock.ts';

const LATENCY_MS = 0.1;
/** A connection across a partition fails after this time. */
const TIMEOUT_MS = 1_000;
const MAP_POLL_MS = 100;
const FIRST_PORT = 8_000;

type Accept = (channel: Channel) => ChannelListener;

/** The listeners in a cluster, by address. */
export type EntityListeners = Map<string, { readonly network: SimulatedEntityNetwork; readonly accept: Accept }>;

interface EntityEnvironment {
  readonly host: string;
  readonly network: { readonly entityListeners: EntityListeners; sideOf(host: string): number };
  readonly clusterClock: ClusterClock;
  readonly clock: ProcessClock;
}

export class SimulatedEntityNetwork implements EntityNetwork {
  readonly #environment: EntityEnvironment;
  readonly #connections: Set<() => void> = new Set();
  readonly #readState: MapSource['clusterState'];
  #address = '';
  #isClosed = false;

  constructor(environment: EntityEnvironment, clusterState: MapSource['clusterState']) {
    this.#environment = environment;
    this.#readState = clusterState;
  }

  /** Replaces a non-member's watch on the management API, by polling the reachable hosts for the newest map. */
  openMapSource(): MapSource {
    const { network, clock } = this.#environment;
    let newest: ReturnType<MapSource['clusterState']>;
    const poll = (listener: () => void): void => {
      if (this.#isClosed) return;
      for (const { network: other } of network.entityListeners.values()) {
        const clusterState = this.#reaches(other) ? other.#readState() : undefined;
        if ((clusterState?.shardMap?.version ?? 0) <= (newest?.shardMap?.version ?? 0)) continue;
        newest = clusterState;
        listener();
      }
      clock.after(MAP_POLL_MS, () => poll(listener)).keepAlive(false);
    };
    return { clusterState: () => newest, subscribe: poll, close: async () => undefined };
  }

  async listen(accept: Accept): Promise<Endpoint> {
    const { host, network } = this.#environment;
    const endpoint = { host, port: FIRST_PORT };
    while (network.entityListeners.has(formatEndpoint(endpoint))) endpoint.port += 1;
    this.#address = formatEndpoint(endpoint);
    if (!this.#isClosed) network.entityListeners.set(this.#address, { network: this, accept });
    return endpoint;
  }

  connect(to: Endpoint, listener: ChannelListener): Channel {
    const server = this.#environment.network.entityListeners.get(formatEndpoint(to));
    if (server === undefined || this.#isClosed || !this.#reaches(server.network)) {
      this.#deliver(() => listener.onClose('the connection failed', false));
      return { send: () => undefined, close: () => undefined };
    }
    const other = server.network;
    let state: 'open' | 'broken' | 'closed' = 'open';
    const close = (): void => {
      if (state === 'closed') return;
      state = 'closed';
      for (const [end, endListener] of [[this, listener] as const, [other, otherListener] as const]) {
        end.#connections.delete(close);
        end.#deliver(() => endListener.onClose('the connection was closed', true));
      }
    };
    const send = (end: SimulatedEntityNetwork, endListener: ChannelListener, line: string): void => {
      if (state !== 'open') return;
      if (this.#reaches(other)) return end.#deliver(() => endListener.onLine(line));
      state = 'broken';
      for (const { clock } of [this.#environment, other.#environment]) clock.after(TIMEOUT_MS, close);
    };
    const otherListener = server.accept({ send: (line) => send(this, listener, line), close });
    this.#connections.add(close);
    other.#connections.add(close);
    return { send: (line) => send(other, otherListener, line), close };
  }

  close(): void {
    this.#isClosed = true;
    const listeners = this.#environment.network.entityListeners;
    if (listeners.get(this.#address)?.network === this) listeners.delete(this.#address);
    for (const close of this.#connections) close();
  }

  #reaches(other: SimulatedEntityNetwork): boolean {
    const { network, host } = this.#environment;
    return network.sideOf(host) === network.sideOf(other.#environment.host);
  }

  #deliver(callback: () => void): void {
    const { clusterClock, clock } = this.#environment;
    clusterClock.urgently(LATENCY_MS, () => clock.run(callback));
  }
}
