/** Determines the other networks that a `--zeroconf` node may move to without leaving its peers behind. */
import { BlockList, isIP } from 'node:net';
import { isLoopback } from '../model/endpoint.ts';
import { isHostIn } from '../wire/memberlist/network.ts';
import { type Candidate, candidates, type Host, isOnMachine } from './host-interface.ts';
import { withInterface } from './options/endpoints.ts';
import type { NodeConfig } from './resolved-config.ts';

/** Returns all addresses that the node may use, best first, excluding loopback. */
export function usableAddresses({ networksAllowed }: NodeConfig, host: Host): readonly Candidate[] {
  const isAllowed = (address: string): boolean => networksAllowed.length === 0 || isHostIn(address, networksAllowed);
  return candidates(host).filter(({ address, chosenBy }) => chosenBy !== 'loopback' && isAllowed(address));
}

/** Returns whether the options leave the choice of a network to discovery. */
export function followsPeers({ zeroconf, wantedInterface, advertisedHost }: NodeConfig): boolean {
  return zeroconf && wantedInterface === undefined && advertisedHost === undefined;
}

/**
 * Returns the addresses that the node may move to. `peers` are the addresses of the members that it knows. Once some of
 * them are on other machines, it may only move to a subnet that has more of those than its own.
 */
export function alternativeAddresses(config: NodeConfig, host: Host, peers: readonly string[]): readonly Candidate[] {
  const { address: current, chosenBy } = config.interface;
  if (!followsPeers(config) || chosenBy === 'loopback') return [];
  const others = usableAddresses(config, host).filter(({ address }) => address !== current);
  if (others.length === 0) return [];
  const own = new Set(Object.values(host.interfaces).flatMap((list) => list?.map(({ address }) => address)));
  const remote = peers.filter((peer) => !own.has(peer) && !isLoopback(peer));
  if (remote.length === 0) return others;
  const neighbors = countInSubnet(current, remote, host);
  return others.filter(({ address }) => countInSubnet(address, remote, host) > neighbors);
}

/** Returns the settings for a restart on the network where the node last saw its peers. */
export function onPeersNetwork(config: NodeConfig, host: Host, peers: readonly string[]): NodeConfig {
  const remote = peers.filter((peer) => !isLoopback(peer) && !isOnMachine(peer, host));
  const [found] = remote.length === 0 ? [] : alternativeAddresses(config, host, remote);
  if (found === undefined) return config;
  const { name, address, chosenBy } = found;
  return withInterface(config, { name, address, chosenBy, defaultAddress: config.interface.address });
}

function countInSubnet(own: string, peers: readonly string[], { interfaces }: Host): number {
  const entry = Object.values(interfaces)
    .flat()
    .find((each) => each?.address === own);
  const bits = Number(entry?.cidr?.split('/')[1]);
  if (!Number.isInteger(bits)) return 0;
  const subnet = new BlockList();
  const family = isIP(own) === 6 ? 'ipv6' : 'ipv4';
  subnet.addSubnet(own, bits, family);
  return peers.filter((peer) => isIP(peer) === isIP(own) && subnet.check(peer, family)).length;
}
