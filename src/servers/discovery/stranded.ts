/**
 * Tracks this cluster's nodes that were found through mDNS but cannot be joined, either because they are on another
 * interface or because they use a different IP version.
 */
import { formatEndpoint, isRoutable } from '../../model/endpoint.ts';
import { addressTowards, machineInterfaces, type MdnsLink } from './links.ts';
import { type DnsRecord, type Identity, parseInstanceLabel, type ServiceKind } from './records.ts';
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

export class Stranded {
  readonly #identity: Identity;
  /** The records received on interfaces that do not have our address, keyed by interface. */
  readonly #foreignTables: Map<string, ServiceTable> = new Map();
  readonly #seen: Set<string> = new Set();
  #unreported: StrandedNode[] = [];

  constructor(identity: Identity) {
    this.#identity = identity;
  }

  /** Processes records from a link that does not have our address. */
  hear(records: readonly DnsRecord[], { name }: MdnsLink, now: number): void {
    const table = this.#foreignTables.get(name) ?? new ServiceTable(isRoutable);
    this.#foreignTables.set(name, table);
    for (const service of table.take(records, now).found) this.add(service, name);
  }

  add(service: FoundService, on: string): void {
    const { clusterName, nodeId } = this.#identity;
    const owner = parseInstanceLabel(service.instance, clusterName, service.text);
    const key = `${service.instance} ${on}`;
    if (owner?.kind !== 'serf' || owner.nodeId === nodeId || this.#seen.has(key) || this.#seen.size >= STRANDED_MAX)
      return;
    this.#seen.add(key);
    const reachedFrom = addressTowards(service.endpoint.host, on, machineInterfaces());
    this.#unreported.push({ ...owner, endpoint: service.endpoint, on, reachedFrom });
  }

  /** Returns the nodes found since the last call. Each combination of node and interface is returned only once. */
  takeNewNodes(): readonly StrandedNode[] {
    return this.#unreported.splice(0);
  }
}
