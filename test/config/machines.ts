/**
 * Describes machines for address selection: their interfaces in kernel order, their routes, and the kind of each
 * interface.
 */
import { isIPv6 } from 'node:net';
import type { NetworkInterfaceInfo } from 'node:os';
import type { Host } from '../../src/config/host-interface.ts';

const ROUTES_HEAD = 'Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT\n';

export interface Machine {
  /** The addresses of each interface, in kernel order. Loopback is always present. */
  readonly has: Readonly<Record<string, readonly string[]>>;
  /** The interfaces that have a default route, lowest metric first. */
  readonly routes?: readonly string[];
  readonly routes6?: readonly string[];
  readonly temporary?: readonly string[];
  /** Addresses that are listed, but have not passed duplicate address detection yet. */
  readonly tentative?: readonly string[];
  /** The interfaces without a carrier. */
  readonly disconnected?: readonly string[];
  /** Interfaces that are not listed are physical. */
  readonly kinds?: Host['kinds'];
}

export function addressEntry(address: string): NetworkInterfaceInfo {
  const shared = { address, netmask: '', mac: '02:00:00:00:00:01', internal: /^127\.|^::1$/.test(address), cidr: null };
  return isIPv6(address) ? { ...shared, family: 'IPv6', scopeid: 0 } : { ...shared, family: 'IPv4' };
}

export function fakeHost({
  has,
  routes = [],
  routes6 = [],
  kinds,
  temporary = [],
  tentative = [],
  disconnected = [],
}: Machine): Host {
  const all = { lo: ['127.0.0.1', '::1'], ...has };
  const zeros = '0'.repeat(32);
  return {
    interfaces: Object.fromEntries(
      Object.entries(all).map(([name, list]) => [
        name,
        list.filter((address) => !tentative.includes(address)).map(addressEntry),
      ]),
    ),
    temporary,
    routes:
      ROUTES_HEAD + routes.map((name, at) => `${name} 00000000 010200C0 0003 0 0 ${at} 00000000 0 0 0\n`).join(''),
    routes6: [
      `${zeros} 00 ${zeros} 00 ${zeros} ffffffff 00000001 00000000 00200200 lo`,
      ...routes6.map((name, at) => `${zeros} 00 ${zeros} 00 fd${'0'.repeat(30)} 0000040${at} 1 0 00000003 ${name}`),
    ].join('\n'),
    kinds: kinds ?? Object.fromEntries(Object.keys(has).map((name) => [name, 'card'])),
    isDisconnected: (name) => disconnected.includes(name),
    stateHome: '/state',
  };
}
