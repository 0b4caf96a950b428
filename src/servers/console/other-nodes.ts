/** Lists the other nodes that serve the console. The page fails over to one of them when its node goes down. */
import { parseEndpoint } from '../../model/endpoint.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import { ownHttpAddress, TAG_FEATURES } from '../../model/gossip/tags.ts';

/** The maximum number of origins. It is limited because they are listed in one of the page's response headers. */
const OTHERS_MAX = 12;
/** Matches hosts that are valid as a Content Security Policy source. IPv6 addresses are not. */
const SOURCE = /^[A-Za-z0-9.-]+$/;

/** Returns origins such as `http://10.0.0.2:7950`, with voters first. */
export function otherOrigins(view: NodeView, scheme: 'http' | 'https'): readonly string[] {
  const voters = new Set<string>(view.members.filter(({ raft }) => raft === 'Voter').map(({ name }) => name));
  // Serf agents have no console, and do not have this tag.
  const serving = view.members.filter(({ status, tags }) => status === 'alive' && tags.has(TAG_FEATURES));
  return serving
    .flatMap(({ name, tags }) => {
      const endpoint = parseEndpoint(ownHttpAddress(tags) ?? '');
      return endpoint === undefined || endpoint.port === 0 ? [] : [[name, endpoint] as const];
    })
    .filter(([node, { host }]) => node !== view.id && SOURCE.test(host))
    .sort(([a], [b]) => Number(voters.has(b)) - Number(voters.has(a)))
    .slice(0, OTHERS_MAX)
    .map(([, { host, port }]) => `${scheme}://${host}:${port}`);
}
