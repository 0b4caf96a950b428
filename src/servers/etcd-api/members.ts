/** Lists the cluster's members for etcd clients. Only members of the Raft group are included. */
import type { Member } from '../../gen/etcd-messages.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import type { MemberId, NodeId } from '../../model/ids.ts';
import { isNodeId, nodeIdOf } from '../../model/ids.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import { TAG_EP_CLIENT, TAG_EP_RAFT } from '../../model/gossip/tags.ts';
import { etcdIdOf } from './reply-header.ts';

export interface GroupMember extends Member {
  readonly node: NodeId;
}

/**
 * Returns the voters followed by the learners, each sorted by name. `identity` is set on a secured node, and determines
 * whether the URLs use `https`.
 */
export function membersOf(view: NodeView, identity?: TlsIdentity): GroupMember[] {
  const { voters, learners } = view.configuration;
  const scheme = identity === undefined || identity.plain === 'sent' ? 'http' : 'https';
  return [...toGroupMembers(view, voters, scheme), ...toGroupMembers(view, learners, scheme).map(asLearner)];
}

export function isLearner({ id, configuration }: NodeView): boolean {
  return configuration.learners.some((member) => nodeIdOf(member) === id);
}

export function memberOf(view: NodeView, id: string, identity?: TlsIdentity): GroupMember | undefined {
  return membersOf(view, identity).find((member) => member.ID === id);
}

/** Returns the node that advertises one of these peer endpoints in gossip, whether or not it is in the Raft group. */
export function nodeAt({ members }: NodeView, endpoints: readonly string[]): NodeId | undefined {
  const matching = members.filter(({ tags }) => endpoints.includes(tags.get(TAG_EP_RAFT) ?? ''));
  const found = matching.find(({ status, isRemoved }) => status === 'alive' || isRemoved === true) ?? matching[0];
  return found !== undefined && isNodeId(found.name) ? found.name : undefined;
}

function toGroupMembers(view: NodeView, members: readonly MemberId[], scheme: string): GroupMember[] {
  return members
    .map(nodeIdOf)
    .toSorted()
    .map((node) => {
      // Gossip may have forgotten a member that is permanently gone.
      const tags = view.members.find(({ name }) => name === node)?.tags;
      const urls = (tag: string): string[] => {
        const endpoint = tags?.get(tag);
        return endpoint === undefined ? [] : [`${scheme}://${endpoint}`];
      };
      return {
        node,
        ID: etcdIdOf(node),
        name: node,
        isLearner: false,
        peerURLs: urls(TAG_EP_RAFT),
        clientURLs: urls(TAG_EP_CLIENT),
      };
    });
}

function asLearner(member: GroupMember): GroupMember {
  return { ...member, isLearner: true };
}
