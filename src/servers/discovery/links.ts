/** The network links for mDNS, from the current list of interfaces. */
import { readFileSync } from 'node:fs';
import { BlockList } from 'node:net';
import { isIPv6Address } from '../../base/ip-family.ts';
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os';
import { isLoopback, isZoned } from '../../model/endpoint.ts';

/** The address of a node and its interface. */
export interface MdnsInterface {
  readonly address: string;
  /** The kernel's name. */
  readonly name: string | undefined;
}

/**
 * `own interface`: only the interface of the address, as with `--interface`. `every interface`: for searches, and for nodes without `--interface`.
 */
export type Reach = 'own interface' | 'every interface';

/** An interface with one IP version: RFC 6762 §20 treats IPv4 and IPv6 as two links. */
export interface MdnsLink {
  /** The kernel's name. */
  readonly name: string;
  readonly family: 'IPv4' | 'IPv6';
  /** The interface in the form that socket options take. */
  readonly interface: string;
  /**
   * Whether peers on this link reach the address of the node without a router. Only there it is announced: elsewhere it may not be reachable, or
   * belong to another machine with the same private address.
   */
  readonly isOurs: boolean;
  /** Changes when the interface is recreated, even with the same name and address. */
  readonly identity: string;
  /** Networks of possible senders on this link. */
  readonly neighbours: BlockList;
}

export interface MachineInterfaces {
  readonly interfaces: Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>;
  /** Tentative IPv6 addresses, which cannot be used as a source for a second or two. */
  readonly unsettled: ReadonlySet<string>;
}

/** The name of the loopback link. */
export const LOOPBACK = 'loopback';

/** Limit of links without our address: hosts of containers have hundreds of interfaces. */
const FOREIGN_LINKS_MAX = 16;

export function machineInterfaces(): MachineInterfaces {
  return { interfaces: networkInterfaces(), unsettled: unsettledAddresses(textOf('/proc/net/if_inet6')) };
}

export function keyOfLink({ name, family }: MdnsLink): string {
  return `${name} ${family}`;
}

/** Links with our address first. Empty while no interface has it. */
export function linksOf(on: MdnsInterface, machine: MachineInterfaces, reach: Reach): MdnsLink[] {
  // Linux has no IPv6 multicast on loopback: nodes on ::1 use IPv4 there.
  if (isLoopback(on.address)) return [loopbackLink(isIPv6Address(on.address) ? '127.0.0.1' : on.address)];
  const usable = Object.entries(machine.interfaces).flatMap(([name, list]) => {
    const entries = (list ?? []).filter(({ internal, address }) => !internal && !machine.unsettled.has(address));
    return entries.length === 0
      ? []
      : [{ name, entries, holds: entries.some(({ address }) => address === on.address) }];
  });
  const isThere = usable.some(({ holds }) => holds);
  const links = usable
    .filter(({ holds }) => holds || reach === 'every interface')
    .flatMap(({ name, entries, holds }) => {
      const isOurs = isThere && (holds || contains(neighboursOf(entries), on.address));
      return (['IPv4', 'IPv6'] as const).flatMap((family) => linkOf(name, family, entries, { on, isOurs }));
    });
  const foreign = links.filter(({ isOurs }) => !isOurs);
  return [...links.filter(({ isOurs }) => isOurs), ...foreign.slice(0, FOREIGN_LINKS_MAX)];
}

/** An address of this machine on that interface, with the IP version of `peer`. */
export function addressTowards(peer: string, name: string, { interfaces }: MachineInterfaces): string | undefined {
  const family = isIPv6Address(peer) ? 'IPv6' : 'IPv4';
  return interfaces[name]?.find((entry) => entry.family === family && !isZoned(entry.address))?.address;
}

/** `/proc/net/if_inet6`: address, index, prefix length, scope, flags and name, in hexadecimal. */
export function unsettledAddresses(table: string): Set<string> {
  const [TENTATIVE, FAILED] = [0x40, 0x08];
  const unsettled = table
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .filter(([, , , , flags]) => (Number.parseInt(flags ?? '0', 16) & (TENTATIVE | FAILED)) !== 0)
    .map(([digits = '']) => shortened(digits.match(/.{4}/g) ?? []));
  return new Set(unsettled);
}

export function contains(addresses: BlockList, address: string): boolean {
  return addresses.check(address, isIPv6Address(address) ? 'ipv6' : 'ipv4');
}

function loopbackLink(address: string): MdnsLink {
  const neighbours = new BlockList();
  neighbours.addSubnet('127.0.0.0', 8);
  return { name: LOOPBACK, family: 'IPv4', interface: address, isOurs: true, identity: address, neighbours };
}

function linkOf(
  name: string,
  family: 'IPv4' | 'IPv6',
  all: readonly NetworkInterfaceInfo[],
  { on, isOurs }: { readonly on: MdnsInterface; readonly isOurs: boolean },
): MdnsLink[] {
  const entries = all.filter((entry) => entry.family === family);
  const [first] = entries;
  if (first === undefined) return [];
  const shared = { name, family, isOurs, neighbours: neighboursOf(entries) };
  // Zones are interface names, on Windows numbers.
  if (family === 'IPv6') {
    const index = Math.max(...entries.map((entry) => (entry.family === 'IPv6' ? entry.scopeid : 0)));
    shared.neighbours.addSubnet('fe80::', 10, 'ipv6');
    return [
      { ...shared, interface: `::%${process.platform === 'win32' ? index : name}`, identity: `${index} ${first.mac}` },
    ];
  }
  const { address } = entries.find((entry) => entry.address === on.address) ?? first;
  return [{ ...shared, interface: address, identity: `${address} ${first.mac}` }];
}

function neighboursOf(entries: readonly NetworkInterfaceInfo[]): BlockList {
  const neighbours = new BlockList();
  for (const { address, cidr, family } of entries) {
    const type = family === 'IPv6' ? 'ipv6' : 'ipv4';
    const bits = Number(cidr?.split('/')[1]);
    if (Number.isInteger(bits)) neighbours.addSubnet(address, bits, type);
    else neighbours.addAddress(address, type);
  }
  return neighbours;
}

/** The standard form of IPv6 addresses (RFC 5952). */
function shortened(groups: readonly string[]): string {
  return new URL(`http://[${groups.join(':')}]`).hostname.slice(1, -1);
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    // Not Linux, or no IPv6.
    return '';
  }
}
