/** The addresses of the machine, and which of them a node uses. */
import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { isIPv6Address } from '../base/ip-family.ts';
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os';
import { isZoned } from '../model/endpoint.ts';
import { type InterfaceKind, interfaceKinds, kindOfName } from './interface-kinds.ts';
import { defaultRouteAddresses } from '../io/platform/default-route.ts';
import { stateDirectory } from '../io/platform/user.ts';

/** Facts of the machine that defaults depend on. */
export interface Host {
  readonly interfaces: Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>;
  /** Linux's table of IPv4 routes, as `/proc/net/route` shows it; empty where there is none. */
  readonly routes: string;
  /** The same of IPv6: `/proc/net/ipv6_route`. */
  readonly routes6?: string;
  /** The source addresses of the default routes, where there are no such tables. */
  readonly routedAddresses?: readonly string[];
  /** Kinds by the kernel, also of interfaces without an address. Others are judged by their names. */
  readonly kinds?: Readonly<Record<string, InterfaceKind>>;
  /** The parent of default data directories. */
  readonly stateHome: string;
}

export interface HostInterface {
  /** The kernel's name; undefined when the address is on no interface that the kernel lists. */
  readonly name: string | undefined;
  readonly address: string;
  /** How it was found. */
  readonly chosenBy: 'option' | 'default route' | 'first address' | 'loopback';
}

/** Placeholder until the node starts, while the interface has no address. */
export const NOWHERE: HostInterface = { name: undefined, address: '127.0.0.1', chosenBy: 'loopback' };

/** An address that a node may choose by itself; a lower rank is better. */
export interface Candidate extends HostInterface {
  readonly rank: number;
}

const RANK = { routed: 0, routed6: 1, card: 2, card6: 3, tunnel: 4, linkLocal: 5, loopback: 6 } as const;

export function thisHost(): Host {
  const routes = textOf('/proc/net/route');
  return {
    interfaces: settledAddresses(networkInterfaces(), textOf('/proc/net/if_inet6')),
    routes,
    routes6: textOf('/proc/net/ipv6_route'),
    routedAddresses: routes === '' ? defaultRouteAddresses() : [],
    kinds: interfaceKinds(),
    stateHome: stateDirectory(),
  };
}

/** The interface that `option` names (an address or an interface), or the best one; a text says what the machine has instead. */
export function chooseInterface(option: string | undefined, host: Host): HostInterface | string {
  if (option !== undefined) return namedInterface(option === 'localhost' ? '127.0.0.1' : option, host);
  const { name, address, chosenBy } = candidates(host)[0] as Candidate;
  return { name, address, chosenBy };
}

/** The addresses among which a node chooses without `--interface`, the best first; loopback is always included. */
export function candidates(host: Host): readonly Candidate[] {
  const sources = addressesOf(host).filter(({ entry }) => host.routedAddresses?.includes(entry.address));
  const named = (family: string): string[] =>
    sources.flatMap(({ name, entry }) => (entry.family === family ? [name] : []));
  const routed = [...defaultRouteInterfaces(host.routes), ...named('IPv4')];
  const routed6 = [...defaultRouteInterfaces6(host.routes6 ?? ''), ...named('IPv6')];
  const found = addressesOf(host).flatMap(({ name, entry }): Candidate[] => {
    const isV6 = isIPv6Address(entry.address);
    const routes = isV6 ? routed6 : routed;
    const place = routes.indexOf(name);
    const kind = kindIn(host, name);
    // A link-local IPv6 address needs a zone, which is different on every machine.
    if (entry.internal || isZoned(entry.address) || (kind === 'virtual' && place === -1)) return [];
    const chosenBy = place === -1 ? 'first address' : 'default route';
    const [ofRoute, ofCard] = isV6 ? [RANK.routed6, RANK.card6] : [RANK.routed, RANK.card];
    let rank: number = place === -1 ? ofCard : ofRoute;
    if (kind === 'tunnel') rank = RANK.tunnel;
    if (entry.address.startsWith('169.254.')) rank = RANK.linkLocal;
    return [{ name, address: entry.address, chosenBy, rank: rank + (place === -1 ? 0.5 : place / 1_000) }];
  });
  const loopback = addressesOf(host).find(({ entry }) => entry.internal);
  found.push({ name: loopback?.name, address: '127.0.0.1', chosenBy: 'loopback', rank: RANK.loopback });
  return found.sort((a, b) => a.rank - b.rank);
}

/** Whether other machines can be expected to reach this address: it is neither of a tunnel nor link-local. */
export function isOnCard(candidate: Candidate): boolean {
  return candidate.rank < RANK.tunnel;
}

/** One text for each card without a usable address; with `option`, only for the interface that it names. */
export function waitingCards(host: Host, option?: string): readonly string[] {
  const names = option === undefined || isIP(option) > 0 ? Object.keys(host.kinds ?? {}) : [option];
  return names.flatMap((name) => {
    if (host.kinds?.[name] === undefined || (name !== option && kindIn(host, name) !== 'card')) return [];
    const addresses = (host.interfaces[name] ?? []).map(({ address }) => address);
    if (addresses.some((address) => !isZoned(address))) return [];
    const [zoned] = addresses;
    return [
      zoned === undefined ? `${name} has no address` : `${name} has only ${zoned}, which other machines cannot use`,
    ];
  });
}

/** Whether the machine has this address now. */
export function isOnMachine(address: string, host: Host = thisHost()): boolean {
  return typeof namedInterface(address, host) !== 'string';
}

/** The interface of the IPv4 default route, the one with the lowest metric; undefined without one. */
export function defaultRouteInterface(routes: string): string | undefined {
  return defaultRouteInterfaces(routes)[0];
}

/** Interfaces of all default routes, the lowest metric first. */
function defaultRouteInterfaces(routes: string): string[] {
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

/** `/proc/net/ipv6_route`: destination, its length, source, its length, next hop, metric, two counters, flags, interface. */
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
  // IPv4 first, link-local IPv6 last.
  const onName = addresses.filter(({ name }) => name === option).sort((a, b) => orderOf(a) - orderOf(b));
  const found = addresses.find(({ entry }) => entry.address === option) ?? onName[0];
  if (found !== undefined) return { name: found.name, address: found.entry.address, chosenBy: 'option' };
  // The kernel lists only one address of 127.0.0.0/8, but all of them can be used.
  const loopback = addresses.find(({ entry }) => entry.internal && !isIPv6Address(entry.address));
  if (/^127(?:\.\d{1,3}){3}$/.test(option) && loopback !== undefined) {
    return { name: loopback.name, address: option, chosenBy: 'option' };
  }
  const known = addresses
    .filter(({ entry }) => !isZoned(entry.address))
    .map(({ name, entry }) => `${name} ${entry.address}`);
  return `this machine has ${known.join(', ') || 'no interface'}`;
}

function orderOf({ entry }: Address): number {
  if (isZoned(entry.address)) return 2;
  return isIPv6Address(entry.address) ? 1 : 0;
}

/** `eth0:1` is an alias of `eth0`. */
function kindIn(host: Host, name: string): InterfaceKind {
  const whole = name.split(':')[0] as string;
  return host.kinds?.[whole] ?? kindOfName(whole);
}

/**
 * Leaves out IPv6 addresses that cannot be bound: tentative ones, which the kernel still checks for duplicates, and duplicates. Temporary ones (privacy
 * extensions) come last.
 */
export function settledAddresses(
  interfaces: Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>,
  inet6: string,
): Record<string, readonly NetworkInterfaceInfo[]> {
  const [TEMPORARY, DUPLICATE, DEPRECATED, TENTATIVE] = [0x01, 0x08, 0x20, 0x40];
  const flags = new Map(
    inet6.split('\n').map((line) => {
      const [address, , , , set] = line.trim().split(/\s+/);
      return [address, Number.parseInt(set ?? '0', 16)] as const;
    }),
  );
  const flagsOf = ({ address }: NetworkInterfaceInfo): number =>
    isIPv6Address(address) ? (flags.get(hexOf(address)) ?? 0) : 0;
  const isUsable = (entry: NetworkInterfaceInfo): boolean => (flagsOf(entry) & (TENTATIVE | DUPLICATE)) === 0;
  const isPassing = (entry: NetworkInterfaceInfo): number =>
    (flagsOf(entry) & (TEMPORARY | DEPRECATED)) === 0 ? 0 : 1;
  return Object.fromEntries(
    Object.entries(interfaces).map(([name, list]) => [
      name,
      (list ?? []).filter(isUsable).sort((a, b) => isPassing(a) - isPassing(b)),
    ]),
  );
}

/** 32 hex digits, as in `/proc/net/if_inet6`. */
function hexOf(address: string): string {
  const [head = '', tail] = address.split('::');
  const groups = (text: string): string[] => (text === '' ? [] : text.split(':').map((part) => part.padStart(4, '0')));
  const [first, last] = [groups(head), groups(tail ?? '')];
  return [...first, ...new Array<string>(Math.max(0, 8 - first.length - last.length)).fill('0000'), ...last].join('');
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    // Not Linux, or no /proc.
    return '';
  }
}
