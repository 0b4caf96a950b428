/**
 * Decides how the leader handles voters that are stopping gracefully, as a pure function of what it knows (raft.md
 * 9.6). A stopping voter keeps its vote, unless a spare node takes it over, or the stop would break the quorum and the
 * cluster is allowed to shrink.
 */
import type { MemberId } from '../../../model/ids.ts';
import type { MembershipChange } from '../../raft/messages.ts';
import { type AutopilotInput, prepareLearners, readyLearners } from './autopilot-plan.ts';

/** How long a stopping voter waits for a spare node to catch up, if the quorum does not depend on it. */
const TAKEOVER_MS = 2_000;

/** A voter that is waiting for the leader's decision before it stops. */
export interface StoppingVoter {
  readonly member: MemberId;
  readonly waitingForMs: number;
  /** Whether this voter was the only one, and has promoted another node to succeed it. */
  readonly hasSuccessor: boolean;
}

export type StopPlan =
  /** `shrinks` is true if the change leaves the cluster with fewer voters than it had before the stop. */
  | { readonly kind: 'change'; readonly change: MembershipChange; readonly shrinks: boolean }
  /** The stopping voters may stop without losing their votes. */
  | { readonly kind: 'keepVotes' }
  | { readonly kind: 'wait' };

const KEEP_VOTES: StopPlan = { kind: 'keepVotes' };
const WAIT: StopPlan = { kind: 'wait' };

export function planStops(input: AutopilotInput, stopping: readonly StoppingVoter[]): StopPlan {
  const { voters, votersOutgoing } = input.configuration;
  if (votersOutgoing.length > 0) return WAIT;
  const waiting = stopping.map(({ member }) => member);
  const others = voters.filter((voter) => !waiting.includes(voter));
  const running = others.filter((voter) => input.presence(voter) === 'running');
  const keepsQuorum = running.length > voters.length / 2;
  const handedOver = voters.length === 2 ? stopping.find(({ hasSuccessor }) => hasSuccessor) : undefined;
  if (handedOver !== undefined && running.length === 1)
    return { kind: 'change', change: { kind: 'remove', member: handedOver.member }, shrinks: false };
  const recent = stopping.filter(({ waitingForMs }) => waitingForMs < TAKEOVER_MS);
  const takeover = input.isPaused && keepsQuorum ? undefined : planTakeover(input, recent);
  if (takeover !== undefined) return takeover;
  if (keepsQuorum) return KEEP_VOTES;
  const shrink = planShrink(input, waiting, others);
  // Unless the cluster shrinks, only a spare node can save the quorum. The voters wait for it until their own timeout.
  return shrink.kind === 'change' ? shrink : (planTakeover(input, stopping) ?? awaitLearner(input) ?? shrink);
}

/** Gossip can briefly report a node as leaving after it has returned, so any live learner is worth waiting for. */
function awaitLearner({ configuration, absentForMs, retiring, isAutoJoin }: AutopilotInput): StopPlan | undefined {
  const isLive = (learner: MemberId): boolean => absentForMs(learner) === 0 && !retiring.has(learner);
  return isAutoJoin && configuration.learners.some(isLive) ? WAIT : undefined;
}

function planShrink(input: AutopilotInput, waiting: readonly MemberId[], others: readonly MemberId[]): StopPlan {
  const { voters } = input.configuration;
  if (voters.length <= input.votersMin) return KEEP_VOTES;
  const stopped = others.filter((voter) => input.presence(voter) === 'stopped');
  const remaining = others.length - stopped.length;
  // The left-hand side is the size of the largest group in which the remaining voters would be a majority.
  if (2 * remaining - 1 < Math.max(1, input.votersMin)) return KEEP_VOTES;
  // A voter that is merely slow must not cause a shrink. A leader that is also stopping leaves the decision to its
  // successor.
  if (remaining > voters.length / 2 || input.presence(input.self) !== 'running') return WAIT;
  const [member] = [...stopped, ...waiting];
  return member === undefined ? KEEP_VOTES : { kind: 'change', change: { kind: 'remove', member }, shrinks: true };
}

/** Plans to hand a stopping voter's vote to a spare node. Returns undefined if there is no spare node. */
function planTakeover(input: AutopilotInput, stopping: readonly StoppingVoter[]): StopPlan | undefined {
  const [voter] = stopping;
  if (voter === undefined || !input.isAutoJoin) return undefined;
  const [ready] = readyLearners(input);
  if (ready !== undefined)
    return { kind: 'change', change: { kind: 'exchange', promote: [ready], remove: [voter.member] }, shrinks: false };
  const { voters, learners } = input.configuration;
  // The replacements for all departing voters catch up at the same time.
  const departing = voters.filter((one) => input.retiring.has(one) || input.presence(one) === 'stopped');
  const change = prepareLearners(input, Math.max(stopping.length, departing.length));
  if (change !== undefined) return { kind: 'change', change, shrinks: false };
  return input.candidates.some(({ member }) => learners.includes(member) && !input.retiring.has(member))
    ? WAIT
    : undefined;
}
