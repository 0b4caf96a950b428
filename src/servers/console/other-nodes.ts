/** Where else the console is served: the page goes on there when its node is gone. */
import { liveEndpoints } from '../../model/cluster-source.ts';
import type { NodeView } from '../../model/node-view.ts';
import { TAG_EP_HTTP, TAG_FEATURES } from '../../model/tags.ts';

/** They stand in a header of the page. */
const OTHERS_MAX = 12;
/** As a source in a policy: addresses of IPv6 are none. */
const SOURCE = /^[A-Za-z0-9.-]+$/;

/** `http://10.0.0.2:7950`, voters first. */
export function otherOrigins(view: NodeView, scheme: 'http' | 'https'): readonly string[] {
  const voters = new Set<string>(view.members.filter(({ raft }) => raft === 'Voter').map(({ name }) => name));
  // Version 0.1.0 has neither this tag nor a console.
  const serving = view.members.filter(({ tags }) => tags.has(TAG_FEATURES));
  return [...liveEndpoints(serving, TAG_EP_HTTP)]
    .filter(([node, { host }]) => node !== view.id && SOURCE.test(host))
    .sort(([a], [b]) => Number(voters.has(b)) - Number(voters.has(a)))
    .slice(0, OTHERS_MAX)
    .map(([, { host, port }]) => `${scheme}://${host}:${port}`);
}
