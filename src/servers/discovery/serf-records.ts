/**
 * The DNS records published by Serf agents that run with `-discover=NAME`, in the format used by HashiCorp's mDNS
 * library. See serf-wire.md 21.
 */
import { isIP } from 'node:net';
import type { Endpoint } from '../../model/endpoint.ts';
import type { Question } from './announcement.ts';
import { ALL_SERVICE_TYPES, type DnsRecord, HOST_TTL_S } from './records.ts';

export interface SerfIdentity {
  /** The value of `-discover`. */
  readonly name: string;
  /** The node ID. */
  readonly node: string;
  /** The host name. Agents do not append `.local`. */
  readonly host: string;
  /** The gossip endpoint. */
  readonly endpoint: Endpoint;
}

export function serfService(name: string): string {
  return `_serf_${name}._tcp.local`;
}

/**
 * Returns the PTR, SRV, address and TXT records, in that order. Agents ignore a response unless it contains all four.
 */
export function serfRecords({ name, node, host, endpoint }: SerfIdentity): DnsRecord[] {
  const service = serfService(name);
  const instance = `${node}.${service}`;
  const ttl = HOST_TTL_S;
  const data = { target: host, port: endpoint.port, priority: 10, weight: 1 };
  return [
    { type: 'PTR', name: service, ttl, data: instance },
    { type: 'SRV', name: instance, ttl, data },
    { type: isIP(endpoint.host) === 6 ? 'AAAA' : 'A', name: host, ttl, data: endpoint.host },
    { type: 'TXT', name: instance, ttl, data: [`Serf '${name}' cluster`] },
  ];
}

/** Returns the records that answer a question, or an empty array if the question is not about this node. */
export function serfAnswers(identity: SerfIdentity, { name: asked, type }: Question): DnsRecord[] {
  const records = serfRecords(identity);
  const [pointer, service, address, text] = records as [DnsRecord, DnsRecord, DnsRecord, DnsRecord];
  const wants = (other: string): boolean => type === other || type === 'ANY';
  const isName = (name: string): boolean => name.toLowerCase() === asked.toLowerCase();
  if (isName(ALL_SERVICE_TYPES) && wants('PTR'))
    return [{ type: 'PTR', name: ALL_SERVICE_TYPES, ttl: HOST_TTL_S, data: pointer.name }];
  if (isName(pointer.name) && wants('PTR')) return records;
  if (isName(service.name)) {
    if (wants('SRV')) return [service, address, text];
    return type === 'TXT' ? [text] : wants(address.type) ? [address] : [];
  }
  return isName(address.name) && wants(address.type) ? [address] : [];
}

/** Returns the gossip endpoints in a response. Instances without both a port and an address are skipped. */
export function serfPeersIn(records: readonly DnsRecord[], name: string): Endpoint[] {
  const suffix = `.${serfService(name)}`.toLowerCase();
  const hosts = new Map<string, string>();
  for (const { type, name: host, data } of records)
    if (type === 'A' || type === 'AAAA') hosts.set(host.toLowerCase(), data);
  return records.flatMap((record) => {
    if (record.type !== 'SRV' || record.ttl === 0 || !record.name.toLowerCase().endsWith(suffix)) return [];
    const host = hosts.get(record.data.target.toLowerCase());
    return host === undefined ? [] : [{ host, port: record.data.port }];
  });
}
