/**
 * Caches the services, hosts and addresses received through mDNS until they expire. Anyone can send records, so the
 * cache is bounded.
 */
import type { Endpoint } from '../../model/endpoint.ts';
import {
  type AddressRecord,
  type DnsRecord,
  HOST_TTL_S,
  labelOf,
  type PointerRecord,
  SERVICE_TYPE,
  type ServiceRecord,
  type TextRecord,
} from './records.ts';

/** A fully resolved service with our service type. */
export interface FoundService {
  /** The instance label, `<cluster>_<kind>_<id>`. */
  readonly instance: string;
  readonly hostName: string;
  readonly port: number;
  readonly ipv4: readonly string[];
  readonly ipv6: readonly string[];
  readonly text: readonly string[];
  /** The first address, or a host name to resolve through DNS. */
  readonly endpoint: Endpoint;
}

export interface TableChanges {
  readonly found: readonly FoundService[];
  readonly gone: readonly FoundService[];
}

/** Instances and hosts beyond these limits are ignored. */
const INSTANCES_MAX = 4096;
const HOSTS_MAX = 4096;
const ADDRESSES_PER_HOST_MAX = 8;
const LINKS_PER_INSTANCE_MAX = 8;
/** The maximum TTL, regardless of the value in the record. */
const TTL_MAX_S = 86_400;

/**
 * Withdrawn or replaced records are kept for this long (RFC 6762 §10.1, §10.2), because another node may still announce
 * them.
 */
const GRACE_MS = 1000;

interface HostAddress {
  readonly until: number;
  readonly heardAt: number;
}

interface Instance {
  pointerUntil: number;
  pointerTtlMs: number;
  /** The links on which the PTR record was received. */
  readonly links: Set<string>;
  service: { readonly target: string; readonly port: number; readonly until: number } | undefined;
  /** The time at which the SRV record was last received. */
  heardAt: number;
  text: readonly string[];
  shown: FoundService | undefined;
}

export class ServiceTable {
  /** The instances, keyed by label. */
  readonly #instances: Map<string, Instance> = new Map();
  /** The addresses, keyed by lowercase host name and then by address. */
  readonly #hosts: Map<string, Map<string, HostAddress>> = new Map();
  readonly #usable: (address: string) => boolean;
  /** The number of records that were ignored because of the limits. */
  refused = 0;

  /** `usable` is a predicate that checks whether an announced address is reachable from this node. */
  constructor(usable: (address: string) => boolean) {
    this.#usable = usable;
  }

  /** Returns all resolved services. */
  found(): FoundService[] {
    return [...this.#instances.values()].flatMap(({ shown }) => (shown === undefined ? [] : [shown]));
  }

  /** Returns the time at which a resolved service last announced itself or responded to a query. */
  heardAt({ instance }: FoundService): number {
    return this.#instances.get(instance)?.heardAt ?? 0;
  }

  /**
   * Returns the instances whose SRV or address records are missing. An address record is not considered missing just
   * because the address is unusable.
   */
  unresolved(): string[] {
    return [...this.#instances]
      .filter(([, held]) => held.shown === undefined && !this.#hasAllRecords(held))
      .map(([label]) => label);
  }

  /**
   * Returns the known answers for our next query, which are the records with more than half of their TTL left (RFC 6762
   * §7.1). With `link`, it returns only those that were received on that link.
   */
  knownPointers(now: number, link?: string): DnsRecord[] {
    return [...this.#instances]
      .filter(([, held]) => link === undefined || held.links.has(link))
      .filter(
        ([, held]) =>
          (held.shown !== undefined || this.#hasAllRecords(held)) && held.pointerUntil - now > held.pointerTtlMs / 2,
      )
      .filter(([, held]) => held.service !== undefined && held.service.until - now > (HOST_TTL_S * 1000) / 2)
      .map(([label, held]) => ({
        type: 'PTR',
        name: SERVICE_TYPE,
        ttl: Math.floor((held.pointerUntil - now) / 1000),
        data: `${label}.${SERVICE_TYPE}`,
      }));
  }

  take(records: readonly DnsRecord[], now: number, link = ''): TableChanges {
    const untilOf = ({ ttl }: DnsRecord): number => now + (ttl === 0 ? GRACE_MS : Math.min(ttl, TTL_MAX_S) * 1000);
    // Process PTR records first, because an instance's other records are accepted only after its PTR record.
    for (const record of records) {
      if (record.type === 'PTR') this.#takePointer(record, untilOf(record), now, link);
    }
    for (const record of records) {
      if (record.type === 'SRV' || record.type === 'TXT') this.#takeInstance(record, untilOf(record), now);
      else if (record.type !== 'PTR') this.#takeAddress(record, untilOf(record), now);
    }
    // Every node receives every other node's packets, so resolving all instances again would take cubic time.
    const labels = new Set(records.map((record) => labelOf(record.type === 'PTR' ? record.data : record.name)));
    const hosts = new Set(records.map(({ name }) => name.toLowerCase()));
    return this.#settle(
      now,
      (label, { service }) => labels.has(label) || hosts.has(service?.target.toLowerCase() ?? ''),
    );
  }

  /** Removes expired records. */
  expire(now: number): TableChanges {
    return this.#settle(now, () => true);
  }

  /** Returns the time of the next expiry, or Infinity if there is none. */
  nextExpiry(): number {
    let next = Number.POSITIVE_INFINITY;
    for (const { pointerUntil, service } of this.#instances.values()) {
      next = Math.min(next, pointerUntil, service?.until ?? Number.POSITIVE_INFINITY);
    }
    for (const addresses of this.#hosts.values())
      for (const { until } of addresses.values()) next = Math.min(next, until);
    return next;
  }

  #takePointer({ name, data, ttl }: PointerRecord, until: number, now: number, link: string): void {
    const label = name.toLowerCase() === SERVICE_TYPE ? labelOf(data) : undefined;
    if (label === undefined) return;
    const held = this.#instance(label, ttl > 0);
    if (held === undefined) return;
    held.pointerUntil = ttl > 0 ? until : Math.min(held.pointerUntil, until);
    if (ttl === 0) return;
    held.pointerTtlMs = until - now;
    if (held.links.size < LINKS_PER_INSTANCE_MAX) held.links.add(link);
  }

  #takeInstance(record: ServiceRecord | TextRecord, until: number, now: number): void {
    const label = labelOf(record.name);
    const held = label === undefined ? undefined : this.#instance(label, false);
    if (held === undefined) return;
    const { service } = held;
    if (record.ttl === 0) {
      if (record.type === 'SRV' && service !== undefined)
        held.service = { ...service, until: Math.min(service.until, until) };
    } else if (record.type === 'TXT') held.text = record.data;
    else {
      held.service = { target: record.data.target, port: record.data.port, until };
      held.heardAt = now;
    }
  }

  #takeAddress(record: AddressRecord, until: number, now: number): void {
    const host = record.name.toLowerCase();
    let addresses = this.#hosts.get(host);
    if (addresses === undefined) {
      if (record.ttl === 0) return;
      if (this.#hosts.size >= HOSTS_MAX) {
        this.refused++;
        return;
      }
      addresses = new Map();
      this.#hosts.set(host, addresses);
    }
    if (record.flush === true) this.#flush(addresses, record.type, now);
    const before = addresses.get(record.data);
    if (record.ttl === 0) {
      if (before !== undefined) addresses.set(record.data, { ...before, until: Math.min(before.until, until) });
    } else if (before !== undefined || addresses.size < ADDRESSES_PER_HOST_MAX) {
      addresses.set(record.data, { until, heardAt: now });
    } else this.refused++;
  }

  /**
   * Applies the cache-flush bit (RFC 6762 §10.2) by expiring other records of the same type. Records received within
   * the last second are kept, because a host's records may arrive in several packets.
   */
  #flush(addresses: Map<string, HostAddress>, type: 'A' | 'AAAA', now: number): void {
    for (const [address, { until, heardAt }] of addresses) {
      const isSameType = address.includes(':') === (type === 'AAAA');
      if (isSameType && now - heardAt > GRACE_MS)
        addresses.set(address, { until: Math.min(until, now + GRACE_MS), heardAt });
    }
  }

  #instance(label: string, mayAdd: boolean): Instance | undefined {
    const held = this.#instances.get(label);
    if (held !== undefined || !mayAdd) return held;
    if (this.#instances.size >= INSTANCES_MAX) {
      this.refused++;
      return undefined;
    }
    const fresh: Instance = {
      pointerUntil: 0,
      pointerTtlMs: 0,
      links: new Set(),
      service: undefined,
      heardAt: 0,
      text: [],
      shown: undefined,
    };
    this.#instances.set(label, fresh);
    return fresh;
  }

  /** Removes expired records, and returns the services that have changed because of that, or are affected by news. */
  #settle(now: number, isAffected: (label: string, held: Instance) => boolean): TableChanges {
    const found: FoundService[] = [];
    const gone: FoundService[] = [];
    const hasExpiry = this.nextExpiry() <= now;
    for (const [host, addresses] of this.#hosts) {
      for (const [address, { until }] of addresses) if (until <= now) addresses.delete(address);
      if (addresses.size === 0) this.#hosts.delete(host);
    }
    for (const [label, held] of this.#instances) {
      if (!hasExpiry && !isAffected(label, held)) continue;
      if (held.service !== undefined && held.service.until <= now) held.service = undefined;
      const before = held.shown;
      const isKnown = held.pointerUntil > now;
      held.shown = isKnown ? this.#resolve(label, held, now) : undefined;
      if (!isKnown) this.#instances.delete(label);
      if (held.shown === undefined && before !== undefined) gone.push(before);
      else if (held.shown !== undefined && !isSame(held.shown, before)) found.push(held.shown);
      else held.shown = before;
    }
    return { found, gone };
  }

  /** Returns whether all of the instance's records have arrived. */
  #hasAllRecords({ service }: Instance): boolean {
    return service !== undefined && (this.#hosts.get(service.target.toLowerCase())?.size ?? 0) > 0;
  }

  #resolve(label: string, held: Instance, now: number): FoundService | undefined {
    if (held.service === undefined) return undefined;
    const { target, port } = held.service;
    const all = [...(this.#hosts.get(target.toLowerCase()) ?? [])].filter(([address]) => this.#usable(address));
    const unexpired = all.filter(([, { until }]) => until - now > GRACE_MS);
    const addresses = (unexpired.length > 0 ? unexpired : all).map(([address]) => address);
    const ipv4 = addresses.filter((address) => !address.includes(':'));
    const ipv6 = addresses.filter((address) => address.includes(':'));
    // Names outside .local can be resolved through DNS, but .local names need an address record.
    const isDnsName = /^[\w-]+(?:\.[\w-]+)+\.?$/.test(target) && !/\.local$/i.test(target);
    const host = ipv4[0] ?? ipv6[0] ?? (isDnsName ? target : undefined);
    if (host === undefined) return undefined;
    return { instance: label, hostName: target, port, ipv4, ipv6, text: held.text, endpoint: { host, port } };
  }
}

function isSame(a: FoundService, b: FoundService | undefined): boolean {
  return (
    b !== undefined &&
    a.port === b.port &&
    a.hostName === b.hostName &&
    a.endpoint.host === b.endpoint.host &&
    a.ipv4.join() === b.ipv4.join() &&
    a.ipv6.join() === b.ipv6.join() &&
    a.text.join('\n') === b.text.join('\n')
  );
}
