/**
 * Chooses the network on which a node meets its peers. Nodes that see the same peers choose the same network, so two
 * nodes never trade places.
 */
import { isIPv6Address } from '../../base/ip-family.ts';

/** Evidence that a node is on one of this machine's networks, or is willing to move there. */
export interface Sighting {
  readonly nodeId: string;
  /** This machine's address on that network. */
  readonly network: string;
  /** Whether the node already listens there. */
  readonly isResident: boolean;
  /** Whether the node runs on another machine. */
  readonly isRemote: boolean;
}

export interface Chooser {
  readonly nodeId: string;
  readonly current: string;
  readonly alternatives: readonly string[];
}

/** Sorts after every node ID. */
const NOBODY = '\u{ffff}';

/** Returns the local address to use, which is the current one unless another is better. */
export function chooseNetwork({ nodeId, current, alternatives }: Chooser, sightings: readonly Sighting[]): string {
  const networks = [current, ...alternatives].map((address) => {
    const seen = sightings.filter(({ network }) => network === address);
    const residents = seen.filter(({ isResident }) => isResident).map((sighting) => sighting.nodeId);
    if (address === current) residents.push(nodeId);
    const remote = new Set(seen.filter(({ isRemote }) => isRemote).map((sighting) => sighting.nodeId)).size;
    // Nodes on one machine have no reason to move to an empty network.
    const all = remote + residents.length === 0 ? -1 : new Set(seen.map((sighting) => sighting.nodeId)).size;
    return { address, remote, all, firstResident: residents.sort()[0] ?? NOBODY };
  });
  networks.sort(
    (a, b) =>
      b.remote - a.remote ||
      b.all - a.all ||
      compare(a.firstResident, b.firstResident) ||
      compare(sortKey(a.address), sortKey(b.address)),
  );
  return networks[0]?.address ?? current;
}

/** Orders subnets in the same way on every machine, with IPv4 first. */
function sortKey(address: string): string {
  return `${isIPv6Address(address) ? 6 : 4} ${address.replace(/[\da-f]+/g, (group) => group.padStart(4, '0'))}`;
}

function compare(a: string, b: string): number {
  return Number(a > b) - Number(a < b);
}
