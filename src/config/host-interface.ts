/** Lists the machine's addresses and chooses the one that a node uses. */
import { isIP } from 'node:net';
import { isIPv6Address } from '../base/ip-family.ts';
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os';
import { readKernelFile } from '../io/platform/kernel-files.ts';
import { isSelfAssigned, isZoned } from '../model/endpoint.ts';
import { type InterfaceKind, interfaceKinds, kindOfName } from './interface-kinds.ts';
import { defaultRouteAddresses } from '../io/platform/default-route.ts';
import { isOwnName } from '../io/platform/own-names.ts';
import { stateDirectory } from '../io/platform/user.ts';

/** The machine properties that default settings depend on. */
export interface Host {
  readonly interfaces: Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>;
  /** The temporary IPv6 addresses (RFC 8981), which the system replaces regularly. They are known only on Linux. */
  readonly temporary?: readonly string[];
  /** The Linux IPv4 routing table in the format of `/proc/net/route`, or an empty string if it is unavailable. */
  readonly routes: string;
  /** The Linux IPv6 routing table in the format of `/proc/net/ipv6_route`. */
  readonly routes6?: string;
  /** The source addresses of the default routes, on systems that do not have these routing tables. */
  readonly routedAddresses?: readonly string[];
  /**
   * The kind of each interface as reported by the kernel, including interfaces without an address. Unlisted interfaces
   * are classified by name.
   */
  readonly kinds?: Readonly<Record<string, InterfaceKind>>;
  /** Returns true if an interface is down or has no carrier. Node.js does not list the addresses that it still has. */
  readonly isDisconnected?: (name: string) => boolean;
  /** The parent directory of the default data directories. */
  readonly stateHome: string;
  /** Returns true for the machine's own name, if that resolves to loopback here. */
  readonly isOwnName?: (host: string) => boolean;
}

export interface HostInterface {
  /** The kernel's name for the interface, or undefined if the address is not on any interface that the kernel lists. */
  readonly name: string | undefined;
  readonly address: string;
  /** How the address was chosen. */
  readonly chosenBy: 'option' | 'default route' | 'first address' | 'loopback';
  /** The address that the node had before it moved to its peers' network. It still serves clients there. */
  readonly defaultAddress?: string;
}

/** A placeholder that is used until the node starts, if the interface has no address yet. */
export const PENDING_INTERFACE: HostInterface = { name: undefined, address: '127.0.0.1', chosenBy: 'loopback' };

/** An address that a node may choose automatically. A lower rank is better. */
export interface Candidate extends HostInterface {
  readonly rank: number;
}

const RANK = { routed: 0, routed6: 1, physical: 2, physical6: 3, tunnel: 4, linkLocal: 5, loopback: 6 } as const;

/** The flags of an IPv6 address on Linux. */
const TEMPORARY = 0x01;
const DUPLICATE = 0x08;
const DEPRECATED = 0x20;
const TENTATIVE = 0x40;

export function thisHost(): Host {
  const routes = readKernelFile('/proc/net/route');
  const inet6 = readKernelFile('/proc/net/if_inet6');
  const interfaces = settledAddresses(networkInterfaces(), inet6);
  return {
    interfaces,
    temporary: temporaryAddresses(interfaces, inet6),
    routes,
    routes6: readKernelFile('/proc/net/ipv6_route'),
    routedAddresses: routes === '' ? defaultRouteAddresses() : [],
    kinds: interfaceKinds(),
    isDisconnected: (name) => !(name in interfaces) && readKernelFile(`/sys/class/net/${name}/carrier`).trim() !== '1',
    stateHome: stateDirectory(),
    isOwnName,
  };
}

/**
 * Returns the interface that `option` specifies by address or name, or the best one by default. If there is no match,
 * returns a message that lists the machine's interfaces.
 */
export function chooseInterface(option: string | undefined, host: Host): HostInterface | string {
  if (option !== undefined) return namedInterface(option === 'localhost' ? '127.0.0.1' : option, host);
  const { name, address, chosenBy } = candidates(host)[0] as Candidate;
  return { name, address, chosenBy };
}

/**
 * Returns the addresses that a node can choose from when `--interface` is not set, best first. Loopback is always
 * included.
 */
export function candidates(host: Host): readonly Candidate[] {
  const sources = addressesOf(host).filter(({ entry }) => host.routedAddresses?.includes(entry.address));
  const named = (family: string): string[] =>
    sources.flatMap(({ name, entry }) => (entry.family === family ? [name] : []));
  const routed = [...defaultRouteInterfaces(host.routes), ...named('IPv4')];
  const routed6 = [...defaultRouteInterfaces6(host.routes6 ?? ''), ...named('IPv6')];
  const found = addressesOf(host).flatMap(({ name, entry }): Candidate[] => {
    const isV6 = isIPv6Address(entry.address);
    const routes = isV6 ? routed6 : routed;
    const routeIndex = routes.indexOf(name);
    const kind = interfaceKindOf(host, name);
    // Skip link-local IPv6 addresses, because they need a zone ID, which differs from machine to machine.
    const isUnrouted = kind === 'virtual' && routeIndex === -1;
    if (entry.internal || isZoned(entry.address) || isUnrouted) return [];
    const chosenBy = routeIndex === -1 ? 'first address' : 'default route';
    const [routedRank, physicalRank] = isV6 ? [RANK.routed6, RANK.physical6] : [RANK.routed, RANK.physical];
    let rank: number = routeIndex === -1 ? physicalRank : routedRank;
    if (kind === 'tunnel') rank = RANK.tunnel;
    if (isSelfAssigned(entry.address)) rank = RANK.linkLocal;
    return [{ name, address: entry.address, chosenBy, rank: rank + (routeIndex === -1 ? 0.5 : routeIndex / 1_000) }];
  });
  const loopback = addressesOf(host).find(({ entry }) => entry.internal);
  found.push({ name: loopback?.name, address: '127.0.0.1', chosenBy: 'loopback', rank: RANK.loopback });
  return found.sort((a, b) => a.rank - b.rank);
}

/**
 * Returns true if other machines can probably reach the address, because it is neither a tunnel address nor link-local.
 */
export function isOnPhysicalInterface(candidate: Candidate): boolean {
  return candidate.rank < RANK.tunnel;
}

/**
 * Returns a message for each physical interface that has no usable address. If `option` names an interface, only that
 * one is checked.
 */
export function describeUnreadyInterfaces(host: Host, option?: string): readonly string[] {
  const names = option === undefined || isIP(option) > 0 ? Object.keys(host.kinds ?? {}) : [option];
  return names.flatMap((name) => {
    if (host.kinds?.[name] === undefined || (name !== option && interfaceKindOf(host, name) !== 'card')) return [];
    const addresses = (host.interfaces[name] ?? []).map(({ address }) => address);
    if (addresses.some((address) => !isZoned(address))) return [];
    if (host.isDisconnected?.(name)) return [`${name} is disconnected`];
    const [zoned] = addresses;
    return [
      zoned === undefined ? `${name} has no address` : `${name} has only ${zoned}, which other machines cannot use`,
    ];
  });
}

/** Returns true if the machine currently has this address. */
export function isOnMachine(address: string, host: Host = thisHost()): boolean {
  return typeof namedInterface(address, host) !== 'string';
}

/** Returns the interfaces of all default routes, lowest metric first. */
export function defaultRouteInterfaces(routes: string): string[] {
  const RTF_UP = 1;
  const candidateRoutes = routes
    .split('\n')
    .slice(1)
    .map((line) => line.trim().split(/\s+/))
    .filter(
      ([, destination, , flags, , , , mask]) =>
        destination === '00000000' && mask === '00000000' && (Number.parseInt(flags ?? '0', 16) & RTF_UP) !== 0,
    )
    .map(([name, , , , , , metric]) => ({ name: name as string, metric: Number(metric) }));
  return candidateRoutes.sort((a, b) => a.metric - b.metric).map(({ name }) => name);
}

/**
 * Parses `/proc/net/ipv6_route`, whose columns are destination, prefix length, source, prefix length, next hop, metric,
 * two counters, flags and interface.
 */
function defaultRouteInterfaces6(routes: string): string[] {
  const RTF_UP = 1;
  const RTF_REJECT = 0x200;
  return routes
    .split('\n')
    .map((line) => line.trim().split(/\s+/))
    .filter(([destination, length, , , , , , , flags]) => {
      const set = Number.parseInt(flags ?? '0', 16);
      return /^0{32}$/.test(destination ?? '') && length === '00' && (set & (RTF_UP | RTF_REJECT)) === RTF_UP;
    })
    .map((parts) => ({ name: parts[9] as string, metric: Number.parseInt(parts[5] ?? '0', 16) }))
    .sort((a, b) => a.metric - b.metric)
    .map(({ name }) => name);
}

interface Address {
  readonly name: string;
  readonly entry: NetworkInterfaceInfo;
}

function addressesOf(host: Host): Address[] {
  return Object.entries(host.interfaces).flatMap(([name, list]) => (list ?? []).map((entry) => ({ name, entry })));
}

function namedInterface(option: string, host: Host): HostInterface | string {
  const addresses = addressesOf(host);
  const onName = addresses
    .filter(({ name }) => name === option)
    .sort((a, b) => addressOrder(a.entry.address) - addressOrder(b.entry.address));
  const found = addresses.find(({ entry }) => entry.address === option) ?? onName[0];
  if (found !== undefined) return { name: found.name, address: found.entry.address, chosenBy: 'option' };
  // The kernel lists only one address in 127.0.0.0/8, but all of them are usable.
  const loopback = addresses.find(({ entry }) => entry.internal && !isIPv6Address(entry.address));
  if (/^127(?:\.\d{1,3}){3}$/.test(option) && loopback !== undefined) {
    return { name: loopback.name, address: option, chosenBy: 'option' };
  }
  const known = addresses
    .filter(({ entry }) => !isZoned(entry.address))
    .map(({ name, entry }) => `${name} ${entry.address}`);
  return `this machine has ${known.join(', ') || 'no interface'}`;
}

/** Orders the addresses of one interface: IPv4 is best, and link-local addresses are a last resort. */
export function addressOrder(address: string): number {
  if (isZoned(address)) return 3;
  if (isSelfAssigned(address)) return 2;
  return isIPv6Address(address) ? 1 : 0;
}

/** Returns the interface's kind. An alias such as `eth0:1` has the kind of `eth0`. */
function interfaceKindOf(host: Host, name: string): InterfaceKind {
  const whole = name.split(':')[0] as string;
  return host.kinds?.[whole] ?? kindOfName(whole);
}

/**
 * Filters out IPv6 addresses that cannot be bound: duplicates, and tentative addresses that are still undergoing
 * duplicate address detection. Temporary addresses (privacy extensions) are sorted last.
 */
export function settledAddresses(
  interfaces: Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>,
  inet6: string,
): Record<string, readonly NetworkInterfaceInfo[]> {
  const flagsOf = parseAddressFlags(inet6);
  const isUsable = (entry: NetworkInterfaceInfo): boolean => (flagsOf(entry) & (TENTATIVE | DUPLICATE)) === 0;
  const transientRank = (entry: NetworkInterfaceInfo): number =>
    (flagsOf(entry) & (TEMPORARY | DEPRECATED)) === 0 ? 0 : 1;
  return Object.fromEntries(
    Object.entries(interfaces).map(([name, list]) => [
      name,
      (list ?? []).filter(isUsable).sort((a, b) => transientRank(a) - transientRank(b)),
    ]),
  );
}

export function temporaryAddresses(interfaces: Host['interfaces'], inet6: string): string[] {
  const flagsOf = parseAddressFlags(inet6);
  const entries = Object.values(interfaces).flatMap((list) => list ?? []);
  return entries.filter((entry) => (flagsOf(entry) & TEMPORARY) !== 0).map(({ address }) => address);
}

/** Parses `/proc/net/if_inet6`, and returns a function that looks up an address's flags. */
function parseAddressFlags(inet6: string): (entry: NetworkInterfaceInfo) => number {
  const flags = new Map(
    inet6.split('\n').map((line) => {
      const [address, , , , set] = line.trim().split(/\s+/);
      return [address, Number.parseInt(set ?? '0', 16)] as const;
    }),
  );
  return ({ address }) => (isIPv6Address(address) ? (flags.get(toHexAddress(address)) ?? 0) : 0);
}

/** Formats an IPv6 address as 32 hex digits, as in `/proc/net/if_inet6`. */
function toHexAddress(address: string): string {
  const [head = '', tail] = address.split('::');
  const groups = (text: string): string[] => (text === '' ? [] : text.split(':').map((part) => part.padStart(4, '0')));
  const first = groups(head);
  const last = groups(tail ?? '');
  return [...first, ...new Array<string>(Math.max(0, 8 - first.length - last.length)).fill('0000'), ...last].join('');
}
