/** The clocks and connections that entities use. A node in a test cluster supplies simulated ones. */
import type { Endpoint, ServiceEndpoint } from '../model/endpoint.ts';
import type { Timers } from '../model/ports/timers.ts';

/** One end of a connection that carries lines of text in order. */
export interface Channel {
  send(line: string): void;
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

export interface Environment {
  readonly timers: Timers;
  /** Returns the time in Unix milliseconds. */
  readonly wall: () => number;
  readonly network: EntityNetwork;
}

/** The property of a node in a test cluster that holds a {@link CreateEnvironment}. */
export const CREATE_ENVIRONMENT: unique symbol = Symbol('funknode.entities.environment');
export type CreateEnvironment = () => Environment;
