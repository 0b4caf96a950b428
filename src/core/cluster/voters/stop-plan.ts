/**
 * Decides how the leader handles voters that are stopping gracefully, as a pure function of what it knows (raft.md
 * 9.6). A stopping voter keeps its vote, unless a spare node takes it over, the cluster is being scaled in, or the stop
 * would break the quorum and the cluster is allowed to shrink.
 */
import type { MemberId } from '../../../model/ids.ts';
import type { MembershipChange } from '../../raft/messages.ts';
import {
  type AutopilotInput,
  fitSpares,
  lowersQuorum,
  prepareLearners,
  readyLearners,
  replaceVoter,
} from './autopilot-plan.ts';

/** How long a stopping voter waits for a spare node to catch up, if the quorum does not depend on it. */
const TAKEOVER_MS = 2_000;
/** For this part of that time, it waits for a spare node in a better zone even though another one is ready. */
const BETTER_ZONE_MS = 1_000;
/** If the leader is not stopped within this time too, the stops are a scale-in and not a stop of all nodes. */
const SCALE_IN_MS = 500;

/** A voter that is waiting for the leader's decision before it stops. */
export interface StoppingVoter {
  readonly member: MemberId;
  readonly waitingForMs: number;
  /** Whether this voter was the only one, and has promoted another node to succeed it. */
  readonly hasSuccessor: boolean;
}

export type StopPlan =
  /** `shrinks` is true if a voter is removed because the stop would otherwise break the quorum. */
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
  // A quorum that depends on a stalled voter commits nothing, so a spare node is worth a longer wait.
  const storing = running.filter((voter) => !input.isStalled(voter));
  const hasSpare = input.candidates.some(({ member }) => !voters.includes(member) && !input.isUnreachable(member));
  const wouldStall = keepsQuorum && hasSpare && storing.length <= voters.length / 2;
  const stillWaiting = stopping.filter(({ waitingForMs }) => wouldStall || waitingForMs < TAKEOVER_MS);
  const isOptional = keepsQuorum && !wouldStall;
  // A stopping leader's successor has not heard from all voters yet, which is no reason to settle for a worse zone.
  const mayKeepQuorum = others.filter((voter) => input.presence(voter) !== 'stopped').length > voters.length / 2;
  const takeover =
    input.isPaused && isOptional ? undefined : planTakeover(input, stillWaiting, mayKeepQuorum && !wouldStall);
  if (takeover !== undefined) return takeover;
  if (keepsQuorum) return planScaleIn(input, stopping) ?? KEEP_VOTES;
  const shrink = planShrink(input, waiting, others);
  // Unless the cluster shrinks, only a spare node can save the quorum. The voters wait for it until their own timeout.
  return shrink.kind === 'change' ? shrink : (planTakeover(input, stopping) ?? awaitLearner(input) ?? shrink);
}

/**
 * Removes departing voters if their votes would cost fault tolerance. The last of them keeps running until then, so
 * that a crash right after the scale-in does not break the quorum.
 */
function planScaleIn(input: AutopilotInput, stopping: readonly StoppingVoter[]): StopPlan | undefined {
  const { voters } = input.configuration;
  const departing = voters.filter((voter) => input.isDeparting(voter));
  if (input.presence(input.self) !== 'running' || !lowersQuorum(input, departing.length)) return undefined;
  const waitedMs = Math.max(...stopping.map(({ waitingForMs }) => waitingForMs));
  const certain = new Set([...voters.filter((voter) => input.hasLeft(voter)), ...stopping.map(({ member }) => member)]);
  const [member] = certain;
  if (member !== undefined && waitedMs >= SCALE_IN_MS && lowersQuorum(input, certain.size))
    return { kind: 'change', change: { kind: 'remove', member }, shrinks: false };
  return waitedMs < TAKEOVER_MS ? WAIT : undefined;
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
function planTakeover(
  input: AutopilotInput,
  stopping: readonly StoppingVoter[],
  isOptional: boolean = false,
): StopPlan | undefined {
  const [voter] = stopping;
  if (voter === undefined || !input.isAutoJoin) return undefined;
  const mayWait = isOptional && stopping.every(({ waitingForMs }) => waitingForMs < BETTER_ZONE_MS);
  const step = replaceVoter(input, voter.member, readyLearners(input), mayWait ? fitSpares(input) : []);
  if (step !== undefined) return step === 'wait' ? WAIT : { kind: 'change', change: step, shrinks: false };
  const { voters, learners } = input.configuration;
  // The replacements for all departing voters catch up at the same time.
  const departing = voters.filter((one) => input.retiring.has(one) || input.presence(one) === 'stopped');
  const change = prepareLearners(input, Math.max(stopping.length, departing.length));
  if (change !== undefined) return { kind: 'change', change, shrinks: false };
  return input.candidates.some(({ member }) => learners.includes(member) && !input.retiring.has(member))
    ? WAIT
    : undefined;
}
