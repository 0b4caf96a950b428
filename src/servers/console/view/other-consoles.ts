/** Chooses the nodes that the page can switch to when its own has failed. */
import { TAG_EP_HTTP, TAG_FEATURES, TAG_OWN_HTTP } from '../../../model/gossip/tags.ts';
import type { NodeRole } from '../../../model/node/node-state.ts';
import type { ClusterState } from './cluster-state.ts';

export interface OtherConsole {
  readonly name: string;
  readonly origin: string;
}

const OTHERS_MAX = 12;
/** A voter knows the most, and a non-member knows neither the leader nor the shard map. */
const RANKS: Readonly<Record<NodeRole, number>> = { Leader: 0, Follower: 0, Unknown: 1, NonVoter: 2, NonMember: 3 };
/** Tags come from other members and are untrusted, so a link must not be built from anything but `host:port`. */
const ADDRESS = /^(?:[\w.-]+|\[[\da-f:.]+\]):\d{1,5}$/i;

/** Returns the other nodes that serve the console, best first. */
export function otherConsoles({ node, members }: ClusterState): readonly OtherConsole[] {
  // Behind a proxy, the page's own scheme can differ from the nodes'.
  const scheme = node.certificate === null ? 'http' : 'https';
  return members
    .filter(({ name, status, tags }) => status === 'alive' && name !== node.id && TAG_FEATURES in tags)
    .sort((a, b) => RANKS[a.role] - RANKS[b.role])
    .flatMap(({ name, tags }) => {
      const address = tags[TAG_OWN_HTTP] ?? tags[TAG_EP_HTTP] ?? '';
      return ADDRESS.test(address) ? [{ name, origin: `${scheme}://${address}` }] : [];
    })
    .slice(0, OTHERS_MAX);
}

/** Probes all consoles at once, and returns the best one that responds, even if a worse one responds sooner. */
export async function bestResponding(
  consoles: readonly OtherConsole[],
  responds: (origin: string) => Promise<boolean>,
): Promise<OtherConsole | undefined> {
  const probes = consoles.map(({ origin }) => responds(origin));
  for (const [at, probe] of probes.entries()) if (await probe) return consoles[at];
  return undefined;
}
