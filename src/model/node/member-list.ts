/** The members that `funkctl` and the console list: those that gossip knows, and those that only Raft does. */
import type { Configuration } from '../cluster/log.ts';
import type { MemberStatus } from '../gossip/member.ts';
import { TAG_EP_RAFT, TAG_ROLE } from '../gossip/tags.ts';
import { nodeIdOf } from '../ids.ts';
import type { NodeRole } from './node-state.ts';
import type { MemberView, NodeView } from './node-view.ts';

export type RaftState = MemberView['raft'];

export interface MemberEntry {
  readonly name: string;
  readonly role: NodeRole;
  /** The configured role, or an empty string for a Serf agent. */
  readonly kind: string;
  /** The gossip status. It is empty for a Raft member that gossip has not seen since this node started. */
  readonly status: MemberStatus | '';
  readonly raft: RaftState;
  /** Whether an operator has removed the member, and it is still running. */
  readonly isRemoved: boolean;
  /** What gossip knows about the member, if anything. */
  readonly gossip: MemberView | undefined;
}

/** Returns all gossip and Raft members, sorted by name. */
export function memberEntries(view: NodeView): MemberEntry[] {
  const unseen = new Map(raftStates(view.configuration));
  for (const { name } of view.members) unseen.delete(name);
  const entries = view.members.map((member) => memberEntry(view, member));
  for (const [name, raft] of unseen) {
    const role = name === view.leader ? 'Leader' : raft === 'Voter' ? 'Follower' : 'NonVoter';
    entries.push({ name, role, kind: 'voter', status: '', raft, isRemoved: false, gossip: undefined });
  }
  return entries.sort((a, b) => (a.name < b.name ? -1 : 1));
}

export function memberEntry(view: NodeView, member: MemberView): MemberEntry {
  const { name, status, raft, tags } = member;
  const isSelf = name === view.id;
  const role = isSelf ? view.role : roleOf(member, view);
  const isRemoved = (isSelf ? view : member).isRemoved === true;
  return { name, role, kind: tags.get(TAG_ROLE) ?? '', status, raft, isRemoved, gossip: member };
}

/** Returns the word that lists show for a member's state. */
export function stateWord({ status, isRemoved }: { readonly status: string; readonly isRemoved: boolean }): string {
  return isRemoved ? 'removed' : status || 'unknown';
}

/** Returns the state of every Raft member, by node ID. In a joint configuration, a node in either half is a voter. */
export function raftStates(configuration: Configuration): ReadonlyMap<string, RaftState> {
  const states = new Map<string, RaftState>();
  for (const learner of [...configuration.learnersNext, ...configuration.learners])
    states.set(nodeIdOf(learner), 'Staging');
  for (const voter of [...configuration.votersOutgoing, ...configuration.voters]) states.set(nodeIdOf(voter), 'Voter');
  return states;
}

/** Derives another member's role from its tags and the Raft configuration. */
function roleOf(member: MemberView, { leader, configuration }: NodeView): NodeRole {
  if (member.name === leader) return 'Leader';
  if (member.raft === 'Voter') return 'Follower';
  if (member.raft !== '') return 'NonVoter';
  const kind = member.tags.get(TAG_ROLE);
  if (kind === 'non-member') return 'NonMember';
  if (kind === 'voter' && leader === undefined && configuration.voters.length === 0) return 'Unknown';
  // A node with the voter role that is not in the Raft configuration follows the log without voting. clusterfunk nodes
  // do not have a role tag, so they are recognized by their Raft endpoint.
  if (kind === 'voter' || kind === 'non-voter' || member.tags.has(TAG_EP_RAFT)) return 'NonVoter';
  return 'NonMember';
}
