/** Chooses the peers and ports that a node tests. Their number is bounded, regardless of the size of the cluster. */
import { type Endpoint, parseEndpoint } from '../../model/endpoint.ts';
import type { Service } from '../../model/health/health-report.ts';
import type { MemberView, NodeView } from '../../model/node-view.ts';
import {
  TAG_CLUSTER_ID,
  TAG_EP_CLIENT,
  TAG_EP_HTTP,
  TAG_EP_MANAGEMENT,
  TAG_EP_RAFT,
  TAG_ROLE,
} from '../../model/tags.ts';

/** With this many, every pair of nodes is tested in a cluster of up to seven. */
const SUCCESSORS = 6;

export interface ServicePort extends Endpoint {
  readonly service: Service;
}

/**
 * Returns the nodes that follow this one in name order and, on a voter, the other voters. A failed node is included
 * only while the cluster still depends on it.
 */
export function watchedPeers(view: NodeView): MemberView[] {
  const { id, clusterId, members, role } = view;
  const isWatchable = ({ name, status, tags, raft }: MemberView): boolean =>
    name !== id &&
    tags.has(TAG_EP_RAFT) &&
    tags.get(TAG_ROLE) !== 'non-member' &&
    (clusterId === undefined || (tags.get(TAG_CLUSTER_ID) ?? clusterId) === clusterId) &&
    (status === 'alive' || (status === 'failed' && (raft === 'Voter' || ownsShards(view, name))));
  const watched = new Set<MemberView>();
  const own = members.findIndex(({ name }) => name === id);
  for (let step = 1; step < members.length && watched.size < SUCCESSORS; step++) {
    const member = members[(own + step) % members.length] as MemberView;
    if (isWatchable(member)) watched.add(member);
  }
  if (role === 'Leader' || role === 'Follower')
    for (const member of members) if (member.raft === 'Voter' && isWatchable(member)) watched.add(member);
  return [...watched];
}

export function ownsShards({ shardMap }: NodeView, name: string): boolean {
  const owner = shardMap?.owners.findIndex(({ node }) => node === name) ?? -1;
  return owner >= 0 && shardMap?.ownerOf.includes(owner) === true;
}

/** Returns the TCP ports that this node needs on a peer. `entityTags` names the endpoints of its own entities. */
export function tcpPortsOf({ address, tags }: MemberView, entityTags: readonly string[]): ServicePort[] {
  const published = (service: Service, tag: string): ServicePort[] => {
    const endpoint = parseEndpoint(tags.get(tag) ?? '');
    return endpoint === undefined || endpoint.port === 0 ? [] : [{ service, ...endpoint }];
  };
  const forClients = [
    ...published('management', TAG_EP_MANAGEMENT),
    ...published('http', TAG_EP_HTTP),
    ...published('etcd', TAG_EP_CLIENT),
  ];
  return [
    { service: 'gossip', ...address },
    ...published('raft', TAG_EP_RAFT),
    ...entityTags.flatMap((tag) => published('entities', tag)),
    // An operator who moves these to loopback or to another network does not intend other nodes to reach them.
    ...forClients.filter(({ host }) => host === address.host),
  ];
}
