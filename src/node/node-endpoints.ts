/**
 * Tracks the addresses that a running node listens on, and rebinds the listeners when the node moves to another of the
 * machine's addresses.
 */
import { createServer, type Server, type Socket } from 'node:net';
import { present } from '../base/assert.ts';
import { isOnMachine } from '../config/host-interface.ts';
import { type Endpoint, formatEndpoint, isLoopback, isWildcard } from '../model/endpoint.ts';
import {
  TAG_EP_CLIENT,
  TAG_EP_HTTP,
  TAG_EP_LIVENESS,
  TAG_EP_MANAGEMENT,
  TAG_EP_RAFT,
  TAG_EP_SERF,
} from '../model/gossip/tags.ts';
import type { AnnouncedEndpoints } from '../servers/discovery/announcement.ts';
import type { EndpointName, NodeConfig } from '../config/node-config.ts';
import { ownNames } from '../io/platform/own-names.ts';
import { bindAny, type GossipSockets, moveGossip, type WantedEndpoint } from '../io/transport/bind.ts';
import type { PeerLinks } from '../io/transport/peer-links.ts';
import type { UdpSocket } from '../io/transport/udp-socket.ts';
import type { Logger } from '../model/ports/logger.ts';
import { once } from 'node:events';
import { errorMessage } from '../model/text/error-text.ts';

const TAGS: Readonly<Record<EndpointName, string>> = {
  serf: TAG_EP_SERF,
  raft: TAG_EP_RAFT,
  liveness: TAG_EP_LIVENESS,
  management: TAG_EP_MANAGEMENT,
  http: TAG_EP_HTTP,
  client: TAG_EP_CLIENT,
};

interface MovableListener {
  /** Returns the bound address, or undefined if the node does not open this endpoint. */
  readonly local: () => Endpoint | undefined;
  readonly moveTo: (wanted: WantedEndpoint) => Promise<void>;
}

interface MovableServer {
  moveTo(at: Endpoint): Promise<void>;
}

export class NodeEndpoints {
  readonly secondary: SecondaryListeners;
  readonly #listeners: Map<EndpointName, MovableListener> = new Map();

  constructor(
    sockets: {
      readonly gossip: GossipSockets;
      readonly liveness: UdpSocket | undefined;
      readonly links: PeerLinks;
    },
    logger: Logger,
  ) {
    this.secondary = new SecondaryListeners(logger);
    const { gossip, liveness, links } = sockets;
    this.#listeners.set('serf', { local: () => gossip.udp.local, moveTo: (wanted) => moveGossip(gossip, wanted) });
    this.#add('raft', links, () => links.local);
    if (liveness !== undefined) this.#add('liveness', liveness, () => liveness.local);
  }

  /** Adds a server for clients. `local` returns the address that it listens on. */
  add(name: EndpointName, server: MovableServer & { take(socket: Socket): void }, local: () => Endpoint): void {
    this.#add(name, server, local);
    this.secondary.add({ name, local, take: (socket) => server.take(socket) });
  }

  #add(name: EndpointName, server: MovableServer, local: MovableListener['local']): void {
    this.#listeners.set(name, {
      local,
      moveTo: (wanted) => bindAny(`${name}-endpoint`, wanted, (at) => server.moveTo(at)),
    });
  }

  /** Returns the gossip address that other nodes use to reach this one. */
  gossip(config: NodeConfig): Endpoint {
    return present(this.published(config).get(TAG_EP_SERF), 'the gossip endpoint must always be open');
  }

  /** Returns the published endpoints, keyed by tag. */
  published({ endpoints }: NodeConfig): ReadonlyMap<string, Endpoint> {
    const names = (Object.keys(TAGS) as EndpointName[]).filter((name) => this.#listeners.has(name));
    return new Map(
      names.flatMap((name) => {
        const { advertise } = endpoints[name];
        const bound = this.#listeners.get(name)?.local();
        if (bound === undefined) return [];
        return [[TAGS[name], { host: advertise.host, port: advertise.port === 0 ? bound.port : advertise.port }]];
      }),
    );
  }

  /** Returns warnings about endpoints that other machines probably cannot reach at the advertised address. */
  warnings({ endpoints, advertisedHost, interface: on }: NodeConfig): string[] {
    if (advertisedHost === undefined || advertisedHost === on.address) return [];
    const { host } = endpoints.serf.bind;
    const listensElsewhere = host !== advertisedHost && !isWildcard(host);
    if (listensElsewhere && !isLoopback(advertisedHost) && isOnMachine(advertisedHost))
      return [`this node advertises ${advertisedHost}, but listens on ${host}: use --interface ${advertisedHost}`];
    return this.#displaced(endpoints).map(
      ({ name, wanted, port }) =>
        `port ${wanted} is in use, so the ${name} endpoint has port ${port}, which ${advertisedHost} may not forward: set --${name}-endpoint`,
    );
  }

  /**
   * Describes the default ports that were in use, if any. This is not a warning, because it is normal if another node
   * has them, and a probe cannot tell a node's gossip port from Docker Swarm's.
   */
  displacedPorts({ endpoints }: NodeConfig): string | undefined {
    const moves = this.#displaced(endpoints).map(
      ({ name, wanted, port }) => `${name} has ${port} instead of ${wanted}`,
    );
    if (moves.length === 0) return undefined;
    return `default ports are in use by another program or node, so ${moves.join(', ')}: if a firewall or --join depends on them, set fixed ports, as in --serf-endpoint :8946`;
  }

  #displaced(endpoints: NodeConfig['endpoints']): { name: EndpointName; wanted: number; port: number }[] {
    return [...this.#listeners].flatMap(([name, { local }]) => {
      const wanted = endpoints[name].bind.port;
      const port = local()?.port;
      return wanted === 0 || port === undefined || port === wanted ? [] : [{ name, wanted, port }];
    });
  }

  /**
   * Moves the listeners to the addresses in the settings, keeping their ports if possible. Endpoints with an explicitly
   * configured address do not move. If it rejects with `EndpointUnusableError`, call it again to move the remaining
   * endpoints.
   */
  async moveTo(config: NodeConfig): Promise<void> {
    const { endpoints } = config;
    this.secondary.close();
    for (const [name, { local, moveTo }] of this.#listeners) {
      const { bind, isPortSet } = endpoints[name];
      const from = local();
      if (from === undefined || from.host === bind.host) continue;
      await moveTo({ bind: { host: bind.host, port: from.port }, isPortSet });
    }
    await this.secondary.open(config);
  }
}

/** Selects the endpoints that mDNS announces. */
export function announced(endpoints: ReadonlyMap<string, Endpoint>): AnnouncedEndpoints {
  const serf = endpoints.get(TAG_EP_SERF);
  const mgmt = endpoints.get(TAG_EP_MANAGEMENT);
  return { ...(serf && { serf }), ...(mgmt && { mgmt }) };
}

const SOCKET_OPTIONS = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 } as const;

interface ClientServer {
  readonly name: EndpointName;
  readonly local: () => Endpoint;
  readonly take: (socket: Socket) => void;
}

/**
 * Serves operators and clients on the other addresses where they expect a node: 127.0.0.1, the loopback address of the
 * machine's own name, and the default address of a node that has moved to its peers' network. These addresses are not
 * published, and the node runs without them.
 */
class SecondaryListeners {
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
    // Other loopback addresses are for simulating several machines.
    if (isLoopback(on.address) && on.address !== '127.0.0.1') return;
    const hosts = new Set(['127.0.0.1', ownNames().address, on.defaultAddress]);
    for (const server of this.#servers) {
      if (endpoints[server.name].follows?.bind !== true) continue;
      for (const host of hosts)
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
