/** Builds a node's DNS records, using the same service type and names as clusterfunk. */
import { hash } from 'node:crypto';
import { isIP } from 'node:net';
import type { Endpoint } from '../../model/endpoint.ts';
import { type ClusterId, isClusterId } from '../../model/ids.ts';

/** `serf` is the gossip endpoint, and `mgmt` is the management endpoint. */
export type ServiceKind = 'serf' | 'mgmt';

export const SERVICE_TYPE = '_clusterfunk._udp.local';
/** The name for listing all service types (RFC 6763 §9). */
export const ALL_SERVICE_TYPES = '_services._dns-sd._udp.local';

/** The TTLs for service and host records (RFC 6762 §10). */
export const SERVICE_TTL_S = 4500;
export const HOST_TTL_S = 120;
/** The TTL used in responses to legacy unicast queries (RFC 6762 §6.7). */
export const LEGACY_TTL_S = 10;

export type DnsRecord = PointerRecord | ServiceRecord | TextRecord | AddressRecord;

export interface PointerRecord {
  readonly type: 'PTR';
  readonly name: string;
  /** The TTL in seconds. */
  readonly ttl: number;
  readonly data: string;
}

export interface ServiceRecord {
  readonly type: 'SRV';
  readonly name: string;
  readonly ttl: number;
  readonly data: SrvData;
  /** The cache-flush bit, which makes the record replace all earlier records with the same name and type. */
  readonly flush?: boolean;
}

export interface TextRecord {
  readonly type: 'TXT';
  readonly name: string;
  readonly ttl: number;
  readonly data: readonly string[];
  readonly flush?: boolean;
}

export interface AddressRecord {
  readonly type: 'A' | 'AAAA';
  readonly name: string;
  readonly ttl: number;
  readonly data: string;
  readonly flush?: boolean;
}

export interface SrvData {
  readonly target: string;
  readonly port: number;
  readonly priority: number;
  readonly weight: number;
}

export interface AdvertisedIdentity {
  readonly clusterName: string;
  readonly nodeId: string;
  /** The cluster that the node belongs to, once it has one. */
  readonly clusterId?: string | undefined;
}

/** The DNS records for one endpoint. */
export interface ServiceRecords {
  readonly pointer: DnsRecord;
  readonly service: DnsRecord;
  readonly text: DnsRecord;
  /** The address record, or undefined if the host is a DNS name. */
  readonly address: DnsRecord | undefined;
}

/** Returns `<cluster>_<kind>_<id>`, a single label of at most 63 bytes. */
export function instanceLabel(identity: AdvertisedIdentity, kind: ServiceKind): string {
  return `${identity.clusterName}_${kind}_${identity.nodeId}`;
}

/** Extracts the instance label from a name that ends in our service type. Returns undefined for any other name. */
export function labelOf(name: string): string | undefined {
  const suffix = `.${SERVICE_TYPE}`;
  if (!name.toLowerCase().endsWith(suffix) || name.length === suffix.length) return undefined;
  return name.slice(0, -suffix.length);
}

/**
 * Returns the node that an instance label refers to, if it belongs to this cluster. Names may contain underscores, so
 * `x_serf_serf_a` can be node `serf_a` of cluster `x` or node `a` of cluster `x_serf`. The TXT record resolves the
 * ambiguity. Without it, only the prefix is checked, as in clusterfunk.
 */
export function parseInstanceLabel(
  label: string,
  clusterName: string,
  text: readonly string[],
): { readonly kind: ServiceKind; readonly nodeId: string } | undefined {
  if ((announcedCluster(text) ?? clusterName) !== clusterName) return undefined;
  for (const kind of ['serf', 'mgmt'] as const) {
    const prefix = `${clusterName}_${kind}_`;
    if (label.startsWith(prefix) && label.length > prefix.length) return { kind, nodeId: label.slice(prefix.length) };
  }
  return undefined;
}

/** Returns the cluster name in a service's TXT record, if it has one. */
export function announcedCluster(text: readonly string[]): string | undefined {
  return valueIn(text, 'cluster=');
}

/** Returns the cluster ID in a service's TXT record, if it has a valid one. */
export function announcedClusterId(text: readonly string[]): ClusterId | undefined {
  const id = valueIn(text, 'cid=');
  return id !== undefined && isClusterId(id) ? id : undefined;
}

function valueIn(text: readonly string[], prefix: string): string | undefined {
  return text.find((line) => line.startsWith(prefix))?.slice(prefix.length);
}

/**
 * Returns the name that a node adds to its queries to offer to move to the link on which they are sent. No record has
 * this name, so other responders ignore it.
 */
export function offerName({ clusterName, nodeId }: AdvertisedIdentity): string {
  return `${clusterName}_move_${nodeId}.${SERVICE_TYPE}`;
}

/** Returns the node that a question offers, if it belongs to this cluster. */
export function parseOffer(name: string, clusterName: string): string | undefined {
  const label = labelOf(name);
  const prefix = `${clusterName}_move_`;
  return label?.startsWith(prefix) === true ? label.slice(prefix.length) : undefined;
}

export function buildServiceRecords(
  identity: AdvertisedIdentity,
  kind: ServiceKind,
  endpoint: Endpoint,
): ServiceRecords {
  const name = `${instanceLabel(identity, kind)}.${SERVICE_TYPE}`;
  const family = isIP(endpoint.host);
  const target = family === 0 ? endpoint.host : hostName(identity, endpoint.host);
  const cluster = kind === 'serf' && identity.clusterId !== undefined ? [`cid=${identity.clusterId}`] : [];
  const address: AddressRecord = {
    type: family === 6 ? 'AAAA' : 'A',
    name: target,
    ttl: HOST_TTL_S,
    data: endpoint.host,
    flush: true,
  };
  return {
    pointer: { type: 'PTR', name: SERVICE_TYPE, ttl: SERVICE_TTL_S, data: name },
    service: {
      type: 'SRV',
      name,
      ttl: HOST_TTL_S,
      data: { target, port: endpoint.port, priority: 0, weight: 0 },
      flush: true,
    },
    text: {
      type: 'TXT',
      name,
      ttl: SERVICE_TTL_S,
      data: ['txtv=0', 'name=clusterfunk cluster node', `cluster=${identity.clusterName}`, ...cluster],
      flush: true,
    },
    address: family === 0 ? undefined : address,
  };
}

/**
 * Returns a host name that is unique to this node. If nodes on one machine shared a host name, one node's goodbye would
 * withdraw the address for all of them. The digest distinguishes names that differ only in characters that are invalid
 * in host names.
 */
function hostName(identity: AdvertisedIdentity, address: string): string {
  const digest = hash('sha256', `${identity.clusterName}\0${identity.nodeId}\0${address}`, 'hex');
  const readable = identity.nodeId.replace(/[^A-Za-z0-9-]/g, '-').slice(0, 40);
  return `${readable}-${digest.slice(0, 8)}.local`;
}

/** Returns a key that identifies a record regardless of its TTL. */
export function keyOfRecord({ type, name, data }: DnsRecord): string {
  return JSON.stringify([type, name.toLowerCase(), data]);
}
