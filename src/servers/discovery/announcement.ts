/** Builds the mDNS records for this node's endpoints, and the answers to queries. */
import type { Endpoint } from '../../model/endpoint.ts';
import {
  ALL_SERVICE_TYPES,
  type DnsRecord,
  type AdvertisedIdentity,
  keyOfRecord,
  LEGACY_TTL_S,
  buildServiceRecords,
  SERVICE_TTL_S,
  SERVICE_TYPE,
  type ServiceKind,
  type ServiceRecords,
} from './records.ts';

export interface Question {
  readonly name: string;
  readonly type: string;
}

export interface Reply {
  readonly answers: readonly DnsRecord[];
  readonly additionals: readonly DnsRecord[];
}

export type AnnouncedEndpoints = Readonly<Partial<Record<ServiceKind, Endpoint>>>;

const SERVICE_TYPE_POINTER: DnsRecord = {
  type: 'PTR',
  name: ALL_SERVICE_TYPES,
  ttl: SERVICE_TTL_S,
  data: SERVICE_TYPE,
};

export class Announcement {
  readonly #services: readonly ServiceRecords[];

  constructor(identity: AdvertisedIdentity, endpoints: AnnouncedEndpoints) {
    // Endpoints with the same host share one address record.
    const addresses = new Map<string, DnsRecord>();
    this.#services = (Object.entries(endpoints) as [ServiceKind, Endpoint | undefined][]).flatMap(
      ([kind, endpoint]) => {
        if (endpoint === undefined) return [];
        const records = buildServiceRecords(identity, kind, endpoint);
        if (records.address === undefined) return [records];
        const address = addresses.get(records.address.name) ?? records.address;
        addresses.set(address.name, address);
        return [{ ...records, address }];
      },
    );
  }

  get isEmpty(): boolean {
    return this.#services.length === 0;
  }

  /** Returns all records, for unsolicited announcements. */
  everything(): Reply {
    return { answers: this.#services.map(({ pointer }) => pointer), additionals: this.#detailsOf(this.#services) };
  }

  /** Returns a goodbye response, which withdraws all records by setting their TTL to 0. */
  goodbye(): Reply {
    const all = [...this.everything().answers, ...this.everything().additionals];
    return { answers: all.map((record) => ({ ...record, ttl: 0 })), additionals: [] };
  }

  /**
   * Returns a goodbye response for the records that are not in `next`. Records that have only changed need no goodbye,
   * because the new versions have the cache-flush bit set.
   */
  goodbyeBefore(next: Announcement): Reply {
    const keyOf = ({ name, type, data }: DnsRecord): string => `${type} ${name} ${type === 'PTR' ? data : ''}`;
    const kept = new Set(next.goodbye().answers.map(keyOf));
    return { answers: this.goodbye().answers.filter((record) => !kept.has(keyOf(record))), additionals: [] };
  }

  /**
   * Returns the records that answer `questions`, except those that the sender already knows (RFC 6762 §7.1). Returns
   * undefined if there are none.
   */
  answer(questions: readonly Question[], known: readonly DnsRecord[]): Reply | undefined {
    const answers = new Set<DnsRecord>();
    const details = new Set<DnsRecord>();
    const ttls = new Map(known.map((record) => [keyOfRecord(record), record.ttl]));
    const isUnknownToSender = (record: DnsRecord): boolean => (ttls.get(keyOfRecord(record)) ?? 0) < record.ttl / 2;
    for (const { name, type } of questions) {
      const asked = name.toLowerCase();
      const wants = (other: string): boolean => type === other || type === 'ANY';
      const wantsServiceTypes = asked === ALL_SERVICE_TYPES && wants('PTR');
      if (wantsServiceTypes && !this.isEmpty && isUnknownToSender(SERVICE_TYPE_POINTER)) {
        answers.add(SERVICE_TYPE_POINTER);
      }
      for (const service of this.#services) {
        if (asked === SERVICE_TYPE && wants('PTR') && isUnknownToSender(service.pointer)) {
          answers.add(service.pointer);
          for (const detail of this.#detailsOf([service])) details.add(detail);
        }
        for (const record of this.#detailsOf([service])) {
          if (record.name.toLowerCase() !== asked || !wants(record.type) || !isUnknownToSender(record)) continue;
          answers.add(record);
          if (record.type === 'SRV' && service.address !== undefined) details.add(service.address);
        }
      }
    }
    if (answers.size === 0) return undefined;
    const additionals = [...details].filter((record) => !answers.has(record) && isUnknownToSender(record));
    return { answers: [...answers], additionals };
  }

  #detailsOf(services: readonly ServiceRecords[]): DnsRecord[] {
    const addresses = new Set(services.flatMap(({ address }) => (address === undefined ? [] : [address])));
    return [...services.flatMap(({ service, text }) => [service, text]), ...addresses];
  }
}

/** Adapts a reply to a legacy unicast query by shortening the TTL and clearing the cache-flush bit (RFC 6762 §6.7). */
export function legacyReply(reply: Reply): Reply {
  const plain = (record: DnsRecord): DnsRecord => {
    const ttl = Math.min(record.ttl, LEGACY_TTL_S);
    return record.type === 'PTR' ? { ...record, ttl } : { ...record, ttl, flush: false };
  };
  return { answers: reply.answers.map(plain), additionals: reply.additionals.map(plain) };
}
