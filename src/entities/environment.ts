/** The clocks and connections that entities use. A node in a test cluster supplies simulated ones. */
import type { ClusterState } from '../model/node/cluster-source.ts';
import type { Endpoint, ServiceEndpoint } from '../model/endpoint.ts';
import type { Timers } from '../model/ports/timers.ts';

/** One end of a connection that carries lines of text in order. */
export interface Channel {
  /** Whether the peer has a non-member's certificate, which lets it call methods but not read or delete saved state. */
  readonly isLimited?: boolean;
  /** Returns true while this node does not know yet whether the peer has been removed from the cluster. */
  readonly isUnverified?: () => boolean;
  /** Returns the reason if protected mode does not trust the peer's address. */
  readonly untrusted?: () => string | undefined;
  send(line: string): void;
  /** Writes the lines that have been sent, without waiting for the end of the tick. */
  flush?(): void;
  close(): void;
}

export interface ChannelListener {
  onLine(line: string): void;
  /** Called once. `wasOpen` is false if the connection was never established, so that nothing was received. */
  onClose(reason: string, wasOpen: boolean): void;
}

export interface EntityNetwork {
  /** Resolves with the endpoint to publish. It is called again when the node has moved to another address. */
  listen(accept: (channel: Channel) => ChannelListener): Promise<ServiceEndpoint>;
  connect(to: Endpoint, listener: ChannelListener): Channel;
  /** Stops listening, and closes all connections. */
  close(): void;
}

/** The part of a `ClusterReader` from which a non-member gets the shard map. */
export interface MapSource {
  clusterState(): Pick<ClusterState, 'clusterId' | 'shardMap'> | undefined;
  subscribe(listener: () => void): unknown;
  close(): Promise<void>;
}

export interface Environment {
  readonly timers: Timers;
  /** Returns the time in Unix milliseconds. */
  readonly wall: () => number;
  readonly network: EntityNetwork;
  readonly openMapSource: () => Promise<MapSource>;
}

/** What a test cluster supplies to entities. */
export interface SimulatedEntities {
  createEntityEnvironment(): Environment;
}
