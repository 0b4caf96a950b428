/** Resolves the addresses given with `--join`. */
import { resolveSrv } from 'node:dns/promises';
import { isIP } from 'node:net';
import { lookUpHost } from '../../io/host-names.ts';
import { type Endpoint, formatEndpoint, parseEndpoint } from '../../model/endpoint.ts';
import type { JoinName } from '../../model/gossip/join-name.ts';

export interface ResolvedJoin {
  /** All resolved addresses, without duplicates. */
  readonly endpoints: readonly Endpoint[];
  /** One message for each name that did not resolve. */
  readonly failures: readonly string[];
  /** Each of the given names, with the addresses that it resolved to. */
  readonly named: readonly JoinName[];
}

/** The DNS resolver, which tests can replace. */
export interface NameService {
  addresses(host: string): Promise<readonly string[]>;
  services(name: string): Promise<readonly { readonly name: string; readonly port: number }[]>;
}

const GOSSIP_PORT = 7946;
/** The maximum number of addresses. */
const ENDPOINTS_MAX = 1024;
/** Human-readable messages for DNS error codes. */
const PROBLEMS: Readonly<Record<string, string>> = {
  ENOTFOUND: 'host not found (ENOTFOUND)',
  ENODATA: 'the host name has no address (ENODATA)',
  EAI_AGAIN: 'the DNS server is not responding (EAI_AGAIN)',
  ECONNREFUSED: 'the DNS server is not responding (ECONNREFUSED)',
};
const SRV_NAME = /^_[^.]+\._(?:tcp|udp)\./;

export const SYSTEM_NAMES: NameService = {
  addresses: lookUpHost,
  services: (name) => resolveSrv(name),
};

/**
 * Resolves `host`, `host:port` and SRV names to all their IPv4 and IPv6 addresses. It never rejects or retries, and
 * reports errors in `failures`.
 */
export async function resolveJoin(
  addresses: readonly string[],
  names: NameService = SYSTEM_NAMES,
): Promise<ResolvedJoin> {
  const named = await Promise.all(
    addresses.map(async (name): Promise<JoinName> => {
      try {
        const found = SRV_NAME.test(name) ? await resolveService(name, names) : await resolveHost(name, names);
        return { name, addresses: found };
      } catch (error) {
        const { code = '', message } = error as NodeJS.ErrnoException;
        return { name, addresses: [], problem: PROBLEMS[code] ?? (code || message) };
      }
    }),
  );
  const unique = new Map(named.flatMap(({ addresses: of }) => of.map((at) => [formatEndpoint(at), at])));
  const failures = named.flatMap(({ name, problem }) => (problem === undefined ? [] : [`${name}: ${problem}`]));
  return { endpoints: [...unique.values()].slice(0, ENDPOINTS_MAX), failures, named };
}

async function resolveHost(address: string, names: NameService): Promise<Endpoint[]> {
  const parsed = parseEndpoint(address, GOSSIP_PORT);
  if (parsed === undefined) throw new Error('not host:port');
  const { host, port } = parsed;
  const hosts = isIP(host) > 0 ? [host] : await names.addresses(host);
  return hosts.map((found) => ({ host: found, port }));
}

async function resolveService(name: string, names: NameService): Promise<Endpoint[]> {
  const targets = await names.services(name);
  const lists = await Promise.all(
    targets
      .slice(0, ENDPOINTS_MAX)
      .map((target) => resolveHost(formatEndpoint({ host: target.name, port: target.port }), names)),
  );
  return lists.flat();
}
