/**
 * Parses networks in CIDR notation, and tests whether addresses belong to them. This corresponds to memberlist's
 * `CIDRsAllowed`.
 */
import { parseIpAddress, formatIpAddress } from './address.ts';

export interface IpNetwork {
  /** The network address, which has 4 or 16 bytes. */
  readonly address: Uint8Array;
  /** The prefix length in bits. */
  readonly bits: number;
}

/**
 * Parses a network such as `10.0.0.0/8` or `fd00::/8`. Returns undefined for anything else, including an address
 * without a prefix length.
 */
export function parseNetwork(text: string): IpNetwork | undefined {
  const match = /^([0-9A-Fa-f.:]+)\/(\d{1,3})$/.exec(text);
  const address = match === null ? undefined : parseIpAddress(match[1] as string);
  const bits = Number(match?.[2]);
  return address === undefined || bits > 8 * address.length ? undefined : { address, bits };
}

/**
 * Returns whether a host, given as an IP address, is in one of the networks. An IPv4-mapped address is treated as IPv4.
 */
export function isHostIn(host: string, networks: readonly IpNetwork[]): boolean {
  const address = parseIpAddress(host);
  return address !== undefined && isAddressIn(address, networks);
}

/** Works like `isHostIn`, for an address in raw bytes. */
export function isAddressIn(bytes: Uint8Array, networks: readonly IpNetwork[]): boolean {
  const host = formatIpAddress(bytes);
  const address = host === undefined ? undefined : parseIpAddress(host);
  return address !== undefined && networks.some((network) => contains(network, address));
}

function contains({ address, bits }: IpNetwork, candidate: Uint8Array): boolean {
  if (candidate.length !== address.length) return false;
  return candidate.every((byte, i) => {
    const counted = Math.min(8, Math.max(0, bits - 8 * i));
    return ((byte ^ (address[i] as number)) & (0xff00 >> counted) & 0xff) === 0;
  });
}
