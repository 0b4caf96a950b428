/** Translates between the addresses that a node listens on and those that it publishes, which differ behind NAT. */
import { isLoopback, isWildcard } from '../model/endpoint.ts';
import { type Host, isOnMachine } from './host-interface.ts';
import type { EndpointValues } from './option-types.ts';
import type { NodeConfig } from './resolved-config.ts';

/**
 * Returns the host that replaces the interface's address in published endpoints, if any. A gossip address that the
 * machine does not have shows that the node is behind NAT, so it applies to the other endpoints too.
 */
export function advertisedHost({ advertise, serfEndpointAdvertise }: EndpointValues, host: Host): string | undefined {
  const gossip = serfEndpointAdvertise?.host;
  const isTranslated = gossip !== undefined && !isWildcard(gossip) && !isOnMachine(gossip, host);
  return advertise?.host ?? (isTranslated ? gossip : undefined);
}

/** Returns the advertised address if it belongs to this machine, in which case the node must listen on it. */
export function advertisedInterface(values: EndpointValues, host: Host): string | undefined {
  const gossip = values.serfEndpoint?.host ? undefined : values.serfEndpointAdvertise?.host;
  const address = values.advertise?.host ?? (gossip === undefined || isLoopback(gossip) ? undefined : gossip);
  return address !== undefined && isOnMachine(address, host) ? address : undefined;
}

/** Returns the host to publish for an application's server that listens on `host`. */
export function publishedHost(config: NodeConfig, host: string | undefined): string {
  // Other nodes already connect to the Raft endpoint's host, however it was configured.
  if (host === undefined || isWildcard(host)) return config.endpoints.raft.advertise.host;
  return host === config.interface.address ? (config.advertisedHost ?? host) : host;
}
