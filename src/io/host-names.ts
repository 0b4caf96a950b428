/** Looks up host names. */
import dns from 'node:dns/promises';
import { isIP } from 'node:net';
import { shuffle } from '../base/random.ts';
import { type Endpoint, parseEndpoint } from '../model/endpoint.ts';
import { SystemRandom } from './system-random.ts';

/** Further addresses of a name are ignored. */
const ADDRESSES_MAX = 64;
const PENDING: Map<string, Promise<readonly string[]>> = new Map();

/** Parses `host:port`, and returns undefined unless the host is a name rather than an IP address. */
export function namedEndpoint(address: string): Endpoint | undefined {
  const endpoint = parseEndpoint(address);
  return endpoint !== undefined && isIP(endpoint.host) === 0 ? endpoint : undefined;
}

/**
 * Returns a name's addresses in the system's order. Callers share a pending lookup, because it cannot be canceled, and
 * libuv runs only two at a time, including the application's.
 */
export function lookUpHost(host: string): Promise<readonly string[]> {
  if (isIP(host) !== 0) return Promise.resolve([host]);
  const start = async (): Promise<string[]> => (await dns.lookup(host, { all: true })).map(({ address }) => address);
  const pending = PENDING.get(host) ?? start().finally(() => PENDING.delete(host));
  PENDING.set(host, pending);
  return pending;
}

/**
 * Returns a name's addresses, starting with the address family that the system prefers. Within a family the order is
 * random, so that clients spread out and do not keep returning to a server that has just failed them.
 */
export async function lookUpAddresses(host: string): Promise<string[]> {
  const addresses = [...new Set((await lookUpHost(host)).slice(0, ADDRESSES_MAX))];
  const preferred = isIP(addresses[0] ?? '');
  shuffle(new SystemRandom(), addresses);
  return addresses.sort((a, b) => Number(isIP(b) === preferred) - Number(isIP(a) === preferred));
}
