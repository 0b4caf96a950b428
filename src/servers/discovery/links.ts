/** Derives the network links for mDNS from the current list of interfaces. */
import { BlockList } from 'node:net';
import { isIPv6Address } from '../../base/ip-family.ts';
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os';
import { readKernelFile } from '../../io/platform/kernel-files.ts';
import { isLoopback, isSelfAssigned, isZoned } from '../../model/endpoint.ts';

/** A node's address, and the interface that it belongs to. */
export interface MdnsInterface {
  readonly address: string;
  /** The kernel's name for the interface. */
  readonly name: string | undefined;
}

/**
 * The interfaces that mDNS uses. `own interface` means only the interface that has the node's address, as with
 * `--interface`. `every interface` is used for searches and by nodes that run without `--interface`.
 */
export type InterfaceScope = 'own interface' | 'every interface';

/** A combination of an interface and an IP version. RFC 6762 §20 treats IPv4 and IPv6 as separate links. */
export interface MdnsLink {
  /** The kernel's name for the interface. */
  readonly name: string;
  readonly family: 'IPv4' | 'IPv6';
  /** The interface, in the format that socket options expect. */
  readonly interface: string;
  /**
   * Whether peers on this link can reach the node's address without a router. The address is announced only on such
   * links, because elsewhere it may be unreachable or belong to another machine with the same private address.
   */
  readonly isOurs: boolean;
  /** A value that changes when the interface is recreated, even with the same name and address. */
  readonly identity: string;
  /** The interface's subnets. */
  readonly neighbors: BlockList;
  /**
   * The subnets of all interfaces, if this link also accepts multicast packets from hosts that are in none of them. See
   * {@link isFromOtherSubnet}.
   */
  readonly machineSubnets?: BlockList;
}

export interface MachineInterfaces {
  readonly interfaces: Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>;
  /** Tentative IPv6 addresses. A new address cannot be used as a source address for the first second or two. */
  readonly unsettled: ReadonlySet<string>;
  /** The interfaces on which any program has joined the IPv4 mDNS group. They are known only on Linux. */
  readonly inGroup?: readonly string[];
}

/** The name of the loopback link. */
export const LOOPBACK = 'loopback';

/**
 * The maximum number of links to use in addition to those where the node's address is reachable. Container hosts can
 * have hundreds of interfaces.
 */
const FOREIGN_LINKS_MAX = 16;

export function machineInterfaces(): MachineInterfaces {
  return {
    interfaces: networkInterfaces(),
    unsettled: parseTentativeAddresses(readKernelFile('/proc/net/if_inet6')),
    inGroup: parseGroupInterfaces(readKernelFile('/proc/net/igmp')),
  };
}

export function keyOfLink({ name, family }: MdnsLink): string {
  return `${name} ${family}`;
}

/**
 * Returns the links to use. Links where the node's address is reachable come first, and exist only while an interface
 * has that address.
 */
export function findMdnsLinks(on: MdnsInterface, machine: MachineInterfaces, reach: InterfaceScope): MdnsLink[] {
  // Linux does not support IPv6 multicast on loopback, so nodes on ::1 use IPv4 there.
  if (isLoopback(on.address)) return [loopbackLink(isIPv6Address(on.address) ? '127.0.0.1' : on.address)];
  const usable = Object.entries(machine.interfaces).flatMap(([name, list]) => {
    const entries = (list ?? []).filter(({ internal, address }) => !internal && !machine.unsettled.has(address));
    return entries.length === 0
      ? []
      : [{ name, entries, holds: entries.some(({ address }) => address === on.address) }];
  });
  const isAddressAssigned = usable.some(({ holds }) => holds);
  const links = usable
    .filter(({ holds }) => holds || reach === 'every interface')
    .flatMap(({ name, entries, holds }) => {
      const isOurs = isAddressAssigned && (holds || contains(toSubnetList(entries), on.address));
      return (['IPv4', 'IPv6'] as const).flatMap((family) => linkOf(name, family, entries, { on, isOurs }));
    });
  const foreign = links.filter(({ isOurs }) => !isOurs);
  const ours = links.filter(({ isOurs }) => isOurs).map((link) => withOtherSubnets(link, machine, reach));
  return [...ours, ...foreign.slice(0, FOREIGN_LINKS_MAX)];
}

/**
 * Returns whether a multicast packet from this address comes from another subnet on the link. Such packets are valid,
 * because routers do not forward them (RFC 6762 §11).
 */
export function isFromOtherSubnet({ machineSubnets }: MdnsLink, address: string): boolean {
  return machineSubnets !== undefined && !contains(machineSubnets, address);
}

/**
 * Linux delivers multicast packets from every interface on which any program has joined the group, and Node.js does not
 * report the interface. A packet from an unknown subnet is attributed to the node's own link, unless that could admit
 * packets from an interface that the operator has excluded. IPv6 packets identify their link by the sender's zone.
 */
function withOtherSubnets(link: MdnsLink, machine: MachineInterfaces, reach: InterfaceScope): MdnsLink {
  const { interfaces, inGroup = [] } = machine;
  const isExcluded = (name: string): boolean => name !== link.name.split(':')[0] && name !== 'lo';
  if (link.family === 'IPv6' || (reach === 'own interface' && inGroup.some(isExcluded))) return link;
  return { ...link, machineSubnets: toSubnetList(Object.values(interfaces).flatMap((list) => list ?? [])) };
}

/**
 * Parses `/proc/net/igmp` and returns the interfaces that are in the group 224.0.0.251. Each interface has a line with
 * its index and name, followed by an indented line for each group, which is in hexadecimal and in host byte order.
 */
export function parseGroupInterfaces(table: string): string[] {
  return table
    .split(/^(?=\d)/m)
    .filter((section) => /^\s+(?:FB0000E0|E00000FB)\s/m.test(section))
    .flatMap((section) => /^\d+\s+([^\s:]+)/.exec(section)?.[1] ?? []);
}

/**
 * Returns a local address on the named interface that has the same IP version as `peer`. It prefers one in the peer's
 * subnet, and uses a link-local address only if there is no other.
 */
export function addressTowards(
  peer: string,
  name: string,
  { interfaces, unsettled }: MachineInterfaces,
): string | undefined {
  const family = isIPv6Address(peer) ? 'IPv6' : 'IPv4';
  const usable = (interfaces[name] ?? []).filter(
    (entry) => entry.family === family && !isZoned(entry.address) && !unsettled.has(entry.address),
  );
  const assigned = usable.filter(({ address }) => !isSelfAssigned(address));
  return (assigned.find((entry) => contains(toSubnetList([entry]), peer)) ?? assigned[0] ?? usable[0])?.address;
}

export function isOwnAddress(address: string, { interfaces }: MachineInterfaces): boolean {
  const [bare] = address.split('%');
  return Object.values(interfaces).some((list) => list?.some((entry) => entry.address === bare));
}

/**
 * Parses `/proc/net/if_inet6` and returns the tentative and failed addresses. The columns are the address, index,
 * prefix length, scope and flags in hexadecimal, followed by the name.
 */
export function parseTentativeAddresses(table: string): Set<string> {
  const TENTATIVE = 0x40;
  const FAILED = 0x08;
  const unsettled = table
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .filter(([, , , , flags]) => (Number.parseInt(flags ?? '0', 16) & (TENTATIVE | FAILED)) !== 0)
    .map(([digits = '']) => formatIPv6(digits.match(/.{4}/g) ?? []));
  return new Set(unsettled);
}

export function contains(addresses: BlockList, address: string): boolean {
  return addresses.check(address, isIPv6Address(address) ? 'ipv6' : 'ipv4');
}

function loopbackLink(address: string): MdnsLink {
  const neighbors = new BlockList();
  neighbors.addSubnet('127.0.0.0', 8);
  return { name: LOOPBACK, family: 'IPv4', interface: address, isOurs: true, identity: address, neighbors };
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
  const shared = { name, family, isOurs, neighbors: toSubnetList(entries) };
  // A zone is an interface name, or an interface index on Windows.
  if (family === 'IPv6') {
    const index = Math.max(...entries.map((entry) => (entry.family === 'IPv6' ? entry.scopeid : 0)));
    shared.neighbors.addSubnet('fe80::', 10, 'ipv6');
    return [
      { ...shared, interface: `::%${process.platform === 'win32' ? index : name}`, identity: `${index} ${first.mac}` },
    ];
  }
  const { address } = entries.find((entry) => entry.address === on.address) ?? first;
  return [{ ...shared, interface: address, identity: `${address} ${first.mac}` }];
}

function toSubnetList(entries: readonly NetworkInterfaceInfo[]): BlockList {
  const neighbors = new BlockList();
  for (const { address, cidr, family } of entries) {
    const type = family === 'IPv6' ? 'ipv6' : 'ipv4';
    const bits = Number(cidr?.split('/')[1]);
    if (Number.isInteger(bits)) neighbors.addSubnet(address, bits, type);
    else neighbors.addAddress(address, type);
  }
  return neighbors;
}

/** Formats an IPv6 address in canonical form (RFC 5952). */
function formatIPv6(groups: readonly string[]): string {
  return new URL(`http://[${groups.join(':')}]`).hostname.slice(1, -1);
}
