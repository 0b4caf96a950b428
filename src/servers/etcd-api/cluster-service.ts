/**
 * Implements etcd's Cluster service. The funknode leader adds, promotes and replaces members automatically. This
 * service lets an operator trigger such a change early, or undo it.
 */
import type { Member, ResponseHeader } from '../../gen/etcd-messages.ts';
import type { NodeId } from '../../model/ids.ts';
import { announcedCertificate, storedRevocations } from '../../model/security/node-certificate.ts';
import { EtcdError } from './etcd-error.ts';
import { leaderMethod } from './leader-relay.ts';
import { type GroupMember, memberOf, membersOf, nodeAt } from './members.ts';
import { etcdIdOf } from './reply-header.ts';
import { type Service, type ServiceContext, unary } from './service.ts';
import { callStore, FRESH_READ } from './store-responses.ts';

/** Returns the `host:port` part of each URL. */
function parsePeerUrls(peerURLs: readonly string[]): string[] {
  const endpoints = peerURLs.map((url) => /^https?:\/\/([^/]+:\d+)$/.exec(url)?.[1] ?? '');
  if (endpoints.length === 0 || endpoints.includes(''))
    throw new EtcdError('invalidArgument', 'etcdserver: given member URLs are invalid');
  return endpoints;
}

export function clusterService(context: ServiceContext): Service {
  const { handle, store, header, identity } = context;
  // As in etcd, these replies do not include a revision.
  const reply = (): { header: ResponseHeader; members: readonly Member[] } => ({
    header: header.at(0),
    members: membersOf(handle.view(), identity),
  });
  const known = (id: string): GroupMember => {
    const member = memberOf(handle.view(), id, identity);
    if (member === undefined) throw new EtcdError('notFound', 'etcdserver: member not found');
    return member;
  };
  const hasRevokedKey = (node: NodeId | undefined): boolean => {
    const { name, id } = announcedCertificate(
      handle.view().members.find((one) => one.name === node)?.tags ?? new Map(),
    );
    return (
      name !== undefined && storedRevocations(store.auth.shutOut).some((one) => one.key === id && one.sharing === 'own')
    );
  };
  const refuse = (reason: string): never => {
    throw new EtcdError('failedPrecondition', `etcdserver: ${reason}`);
  };

  return {
    ...unary('/etcdserverpb.Cluster/MemberList', async ({ linearizable }) => {
      if (linearizable) await callStore(store, FRESH_READ, 'range');
      return reply();
    }),

    ...leaderMethod('/etcdserverpb.Cluster/MemberAdd', context, async ({ peerURLs, isLearner }) => {
      const wanted = parsePeerUrls(peerURLs);
      if (isLearner) refuse('start a non-voting node with --role non-voter; it does not need to be added');
      const view = handle.view();
      const node: NodeId | undefined = nodeAt(view, wanted);
      // A node that starts with a revoked key becomes a learner, but cannot receive the log until it is added.
      const isMember = membersOf(view, identity).some((member) => member.node === node);
      if (isMember && !hasRevokedKey(node)) refuse('Peer URLs already exists');
      if (node === undefined) {
        const advice = 'start the node with --join and the address of a member, and it will be added automatically';
        return refuse(`no known node has the address ${peerURLs.join(', ')}: ${advice}`);
      }
      await handle.addNode(node);
      const ID = etcdIdOf(node);
      const current = reply();
      const added = current.members.find((member) => member.ID === ID);
      if (added !== undefined) return { ...current, member: added };
      // As in etcd, a member that has not started yet has no name.
      const member = { ID, name: '', isLearner: false, peerURLs, clientURLs: [] };
      return { ...current, members: [...current.members, member], member };
    }),

    ...leaderMethod('/etcdserverpb.Cluster/MemberRemove', context, async ({ ID }) => {
      const { node } = known(ID);
      if (membersOf(handle.view(), identity).length === 1)
        refuse('re-configuration failed due to not enough started members');
      // A leader cannot remove itself, so it transfers leadership and sends the request to its successor.
      if (node === handle.view().leader) await handle.stepDown();
      await handle.removeNode(node);
      return reply();
    }),

    ...unary('/etcdserverpb.Cluster/MemberUpdate', ({ ID, peerURLs }) => {
      const { node, name } = known(ID);
      if (nodeAt(handle.view(), parsePeerUrls(peerURLs)) !== node)
        refuse(`each node advertises its own address: restart ${name} with a different --raft-endpoint`);
      return reply();
    }),

    ...leaderMethod('/etcdserverpb.Cluster/MemberPromote', context, async ({ ID }) => {
      await handle.addNode(known(ID).node);
      return reply();
    }),
  };
}
