/**
 * Tracks this cluster's nodes that were found through mDNS but cannot be joined yet: those on another interface or with
 * another IP version, and those that offer to move.
 */
import { isIPv6Address } from '../../base/ip-family.ts';
import { type Endpoint, formatEndpoint, isRoutable } from '../../model/endpoint.ts';
import type { AdvertisedNode } from '../../model/gossip/advertised-node.ts';
import {
  addressTowards,
  isOwnAddress,
  keyOfLink,
  machineInterfaces,
  type MdnsInterface,
  type MdnsLink,
} from './links.ts';
import type { ReceivedQuery } from './mdns-socket.ts';
import type { Sighting } from './network-choice.ts';
import {
  announcedClusterId,
  type DnsRecord,
  type AdvertisedIdentity,
  parseInstanceLabel,
  parseOffer,
  type ServiceKind,
} from './records.ts';
import { type FoundService, ServiceTable } from './service-table.ts';

export interface StrandedNode {
  readonly kind: ServiceKind;
  readonly nodeId: string;
  readonly endpoint: { readonly host: string; readonly port: number };
  /** The interface on which the node was found. */
  readonly on: string;
  /** A local address that can reach the node, if there is one. */
  readonly reachedFrom: string | undefined;
}

/** Another node with this cluster's name, on any network. */
export interface DiscoveredPeer extends AdvertisedNode {
  readonly instance: string;
  /** The interface on which it was found, unless that is this node's own. */
  readonly on?: string | undefined;
}

/** Formats the warning about an unreachable node. `own` is the address that this node uses. */
export function strandedText({ nodeId, endpoint, on, reachedFrom }: StrandedNode, own: string): string {
  const advice =
    reachedFrom === undefined
      ? 'and no other address on this machine can reach it either'
      : `but --interface ${reachedFrom} can`;
  return (
    `node ${nodeId} in this cluster was discovered on ${on} at ` +
    `${formatEndpoint(endpoint)}, which ${own} cannot reach, ${advice}`
  );
}

/** The number of tracked nodes is limited because anyone can send records. */
const STRANDED_MAX = 256;
/** How long an offer is valid. A node without peers repeats its offer at least twice in this time. */
const OFFER_MS = 10_000;

interface Offer {
  readonly nodeId: string;
  readonly link: MdnsLink;
  readonly from: string;
  readonly until: number;
}

export class OtherNetworks {
  readonly #identity: AdvertisedIdentity;
  /** The records received on interfaces that do not have our address, keyed by interface. */
  readonly #foreignTables: Map<string, ServiceTable> = new Map();
  readonly #offers: Map<string, Offer> = new Map();
  readonly #seen: Set<string> = new Set();
  #unreported: StrandedNode[] = [];

  constructor(identity: AdvertisedIdentity) {
    this.#identity = identity;
  }

  /** Whether no node of this cluster has been seen on another network, and none offers to move. */
  get isEmpty(): boolean {
    return this.#seen.size + this.#offers.size === 0;
  }

  /** Processes records from a link that does not have our address. Returns whether they show a new node. */
  hear(records: readonly DnsRecord[], link: MdnsLink, now: number): boolean {
    const { name } = link;
    const table = this.#foreignTables.getOrInsertComputed(name, () => new ServiceTable(isRoutable));
    const { found } = table.take(records, now, keyOfLink(link));
    for (const service of found) this.add(service, name);
    return found.some((service) => this.#peerOf(service) !== undefined);
  }

  /** Returns the known answers for a query on a link that does not have our address. */
  knownPointers(link: MdnsLink, now: number): DnsRecord[] {
    return this.#foreignTables.get(link.name)?.knownPointers(now, keyOfLink(link)) ?? [];
  }

  /** Records the offer in a query, if it has one. Returns whether the offer is new. */
  hearOffer({ questions, link, from }: ReceivedQuery, now: number): boolean {
    const [nodeId] = questions.flatMap(({ name }) => parseOffer(name, this.#identity.clusterName) ?? []);
    if (nodeId === undefined || nodeId === this.#identity.nodeId) return false;
    this.#expireOffers(now);
    const key = `${nodeId} ${link.name} ${link.family}`;
    const isNew = !this.#offers.has(key);
    if (isNew && this.#offers.size >= STRANDED_MAX) return false;
    this.#offers.set(key, { nodeId, link, from: from.address, until: now + OFFER_MS });
    return isNew;
  }

  add(service: FoundService, on: string): void {
    const nodeId = this.#peerOf(service);
    const key = `${service.instance} ${on}`;
    if (nodeId === undefined || this.#seen.has(key) || this.#seen.size >= STRANDED_MAX) return;
    this.#seen.add(key);
    const reachedFrom = addressTowards(service.endpoint.host, on, machineInterfaces());
    this.#unreported.push({ kind: 'serf', nodeId, endpoint: service.endpoint, on, reachedFrom });
  }

  /** Lists the peers on all networks. `home` has the services on the node's own interface, which is `on`. */
  sightings(on: MdnsInterface, home: ServiceTable, now: number): Sighting[] {
    const machine = machineInterfaces();
    const sight = (
      nodeId: string | undefined,
      host: string,
      name: string | undefined,
      isResident: boolean,
    ): Sighting[] => {
      const isHome = name === on.name && isIPv6Address(host) === isIPv6Address(on.address);
      const network = isHome ? on.address : addressTowards(host, name ?? '', machine);
      if (nodeId === undefined || network === undefined) return [];
      return [{ nodeId, network, isResident, isRemote: !isOwnAddress(host, machine) }];
    };
    this.#expireOffers(now);
    for (const table of this.#foreignTables.values()) table.expire(now);
    return [
      ...[[on.name, home] as const, ...this.#foreignTables].flatMap(([name, table]) =>
        table.found().flatMap((service) => sight(this.#peerOf(service), service.endpoint.host, name, true)),
      ),
      ...[...this.#offers.values()].flatMap(({ nodeId, from, link }) =>
        sight(nodeId, from, link.isOurs ? on.name : link.name, false),
      ),
    ];
  }

  /**
   * Lists each peer once. `home` has the services on the node's own interface, and `endpointOf` returns the address at
   * which one of them can be joined.
   */
  peers(
    home: ServiceTable,
    endpointOf: (service: FoundService) => Endpoint | undefined,
    now: number,
  ): DiscoveredPeer[] {
    const peers = new Map<string, DiscoveredPeer>();
    for (const table of this.#foreignTables.values()) table.expire(now);
    for (const [on, table] of [[undefined, home] as const, ...this.#foreignTables])
      for (const service of table.found()) {
        const nodeId = this.#peerOf(service);
        if (nodeId === undefined || peers.has(nodeId)) continue;
        const joinable = table === home ? endpointOf(service) : undefined;
        peers.set(nodeId, {
          nodeId,
          instance: service.instance,
          endpoint: joinable ?? service.endpoint,
          clusterId: announcedClusterId(service.text),
          silentMs: now - table.heardAt(service),
          isStranded: joinable === undefined,
          on,
        });
      }
    return [...peers.values()];
  }

  /** Returns the nodes found since the last call. Each combination of node and interface is returned only once. */
  takeNewNodes(): readonly StrandedNode[] {
    return this.#unreported.splice(0);
  }

  #peerOf({ instance, text }: FoundService): string | undefined {
    const owner = parseInstanceLabel(instance, this.#identity.clusterName, text);
    return owner?.kind === 'serf' && owner.nodeId !== this.#identity.nodeId ? owner.nodeId : undefined;
  }

  #expireOffers(now: number): void {
    for (const [key, { until }] of this.#offers) if (until <= now) this.#offers.delete(key);
  }
}
