/**
 * A pure function that plans a membership change, and returns the next configuration or the reason for rejecting the
 * change. If only one voter changes, any majority of the old configuration overlaps with any majority of the new one,
 * so a single entry is enough. If several voters change, the next configuration is a joint one, in which every decision
 * needs a majority of both the old and the new voters until the leader completes the transition (dissertation 4.3). The
 * leader checks additional conditions (raft.md 9.2 rule 2, P-32).
 */
import { unreachable } from '../../base/assert.ts';
import type { MemberId } from '../../model/ids.ts';
import type { Configuration } from '../../model/cluster/log.ts';
import type { MembershipChange, RaftRefusal } from './messages.ts';
import { isJoint, majorityOf } from './quorum.ts';

export type ChangePlan =
  | { readonly kind: 'change'; readonly configuration: Configuration }
  /** The configuration is already in the requested state. */
  | { readonly kind: 'none' }
  | { readonly kind: 'refused'; readonly code: RaftRefusal; readonly reason: string };

export interface ChangeContext {
  readonly leader: MemberId;
  readonly learnersMax: number;
  /** Returns true if the last round of replication to this learner took less than an election timeout (raft.md 9.3). */
  isCaughtUp(learner: MemberId): boolean;
}

export function planChange(from: Configuration, change: MembershipChange, context: ChangeContext): ChangePlan {
  if (isJoint(from)) return refuse('CONFIG_PENDING', 'another membership change is in progress: try again later');
  if (change.kind === 'exchange') return planExchange(from, change, context);
  const { member } = change;
  const isVoter = from.voters.includes(member);
  const isLearner = from.learners.includes(member);
  switch (change.kind) {
    case 'addLearner':
      if (isVoter) return refuse('INVALID_CHANGE', `${member} is already a voter`);
      if (isLearner) return { kind: 'none' };
      if (from.learners.length >= context.learnersMax) {
        return refuse(
          'INVALID_CHANGE',
          `there are already ${from.learners.length} learners: promote or remove one first`,
        );
      }
      return changeTo(from, { learners: [...from.learners, member] });
    case 'promote':
      if (isVoter) return { kind: 'none' };
      if (!isLearner) return refuse('INVALID_CHANGE', `${member} is not a learner`);
      if (!context.isCaughtUp(member)) return refuse('NOT_READY', `${member} has not caught up`);
      return changeTo(from, { voters: [...from.voters, member], learners: without(from.learners, member) });
    case 'demote':
      if (isLearner) return { kind: 'none' };
      if (!isVoter) return refuse('INVALID_CHANGE', `${member} is not a voter`);
      return withoutVoter(from, member, context, [...from.learners, member]);
    case 'remove':
      if (isLearner) return changeTo(from, { learners: without(from.learners, member) });
      if (!isVoter) return { kind: 'none' };
      return withoutVoter(from, member, context, from.learners);
    default:
      return unreachable(change);
  }
}

/** Promotes and removes members in one step. If only one voter changes, no joint configuration is needed. */
function planExchange(
  from: Configuration,
  { promote, remove }: Extract<MembershipChange, { kind: 'exchange' }>,
  context: ChangeContext,
): ChangePlan {
  const added = promote.filter((member) => !from.voters.includes(member));
  const nonVoter = remove.find((member) => !from.voters.includes(member));
  if (nonVoter !== undefined) return refuse('INVALID_CHANGE', `${nonVoter} is not a voter`);
  for (const member of added) {
    if (!from.learners.includes(member)) return refuse('INVALID_CHANGE', `${member} is not a learner`);
    if (!context.isCaughtUp(member)) return refuse('NOT_READY', `${member} has not caught up`);
  }
  if (remove.includes(context.leader))
    return refuse('INVALID_CHANGE', `${context.leader} is the leader; transfer leadership first`);
  if (remove.length >= majorityOf(from.voters.length))
    return refuse(
      'INVALID_CHANGE',
      `${remove.length} of ${from.voters.length} voters cannot be removed at once: remove fewer than half`,
    );
  if (added.length + remove.length === 0) return { kind: 'none' };
  const voters = [...from.voters.filter((voter) => !remove.includes(voter)), ...added];
  const learners = from.learners.filter((learner) => !added.includes(learner));
  if (added.length + remove.length === 1) return changeTo(from, { voters, learners });
  return changeTo({ ...from, votersOutgoing: from.voters, autoLeave: true }, { voters, learners });
}

/** Returns the configuration that follows a joint one (raft.md 9.2 rule 4). */
export function configurationAfterJoint(joint: Configuration): Configuration {
  const { voters, learners, learnersNext } = joint;
  const all = [...new Set([...learners, ...learnersNext])].sort();
  return { voters, votersOutgoing: [], learners: all, learnersNext: [], autoLeave: false };
}

/** A leader cannot remove or demote itself, and must transfer leadership first (raft.md 9.2 rule 5, P-70). */
function withoutVoter(
  from: Configuration,
  member: MemberId,
  context: ChangeContext,
  learners: readonly MemberId[],
): ChangePlan {
  if (from.voters.length === 1) return refuse('INVALID_CHANGE', `${member} is the only voter`);
  if (member === context.leader) return refuse('INVALID_CHANGE', `${member} is the leader; transfer leadership first`);
  return changeTo(from, { voters: without(from.voters, member), learners });
}

function changeTo(from: Configuration, lists: Partial<Pick<Configuration, 'voters' | 'learners'>>): ChangePlan {
  const { voters, learners } = { ...from, ...lists };
  return { kind: 'change', configuration: { ...from, voters: [...voters].sort(), learners: [...learners].sort() } };
}

function without(members: readonly MemberId[], member: MemberId): MemberId[] {
  return members.filter((other) => other !== member);
}

function refuse(code: RaftRefusal, reason: string): ChangePlan {
  return { kind: 'refused', code, reason };
}
