/**
 * Serves operators and clients on the other addresses where they expect a node: loopback, and the default address of a
 * node that has moved to its peers' network. These addresses are not published, and the node runs without them.
 */
import { once } from 'node:events';
import { createServer, type Server, type Socket } from 'node:net';
import type { EndpointName, NodeConfig } from '../config/node-config.ts';
import { type Endpoint, formatEndpoint, isLoopback } from '../model/endpoint.ts';
import type { Logger } from '../model/ports/logger.ts';
import { errorMessage } from '../model/text/error-text.ts';

const SOCKET_OPTIONS = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 } as const;

export interface ClientServer {
  readonly name: EndpointName;
  readonly local: () => Endpoint;
  readonly take: (socket: Socket) => void;
}

export class SecondaryListeners {
  readonly #logger: Logger;
  readonly #servers: ClientServer[] = [];
  readonly #open: Server[] = [];

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  add(server: ClientServer): void {
    this.#servers.push(server);
  }

  /** Opens the listeners, except for endpoints whose host was set explicitly. */
  async open({ endpoints, interface: on }: NodeConfig): Promise<void> {
    if (isLoopback(on.address)) return;
    for (const server of this.#servers) {
      if (endpoints[server.name].follows?.bind !== true) continue;
      for (const host of ['127.0.0.1', on.defaultAddress])
        if (host !== undefined && host !== on.address) await this.#listen(server, { host, port: server.local().port });
    }
  }

  /** Stops listening. Open connections belong to their servers, and stay open. */
  close(): void {
    for (const listener of this.#open.splice(0)) listener.close();
  }

  async #listen({ name, take }: ClientServer, at: Endpoint): Promise<void> {
    // A failure to accept one connection does not affect the others.
    const listener = createServer(SOCKET_OPTIONS, take).on('error', () => undefined);
    try {
      await once(listener.listen({ ...at, exclusive: true }), 'listening');
      this.#open.push(listener);
    } catch (error) {
      const text = `the ${name} endpoint cannot also listen on ${formatEndpoint(at)}: ${errorMessage(error)}`;
      this.#logger.log('info', 'network', { text });
    }
  }
}
