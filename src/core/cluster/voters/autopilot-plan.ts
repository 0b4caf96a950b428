/**
 * Computes the Raft group's next membership change as a pure function of what the leader knows (raft.md 9.4). The
 * number of voters is kept odd, and a node becomes a learner before it becomes a voter. Stopping voters are handled in
 * stop-plan.ts.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { MemberId, NodeId } from '../../../model/ids.ts';
import { nodeIdOf } from '../../../model/ids.ts';
import type { Configuration } from '../../../model/cluster/log.ts';
import type { MembershipChange } from '../../raft/messages.ts';
import { majorityOf } from '../../raft/raft.ts';
import { bestAdditions, overlapWith, type Zones, zoneSize } from './voter-zones.ts';

/**
 * A voter that has been down for this long is replaced, if another node can take its place. A voter that has left
 * gossip is replaced without this delay.
 */
const REPLACE_AFTER_MS = 120_000;
/** A learner that has been down for this long is removed. It is added again when it returns. */
const LEARNER_TIMEOUT_MS = 30_000;
/**
 * How long a learner must have been alive before it is promoted. This does not apply during a cluster's first minute.
 */
const STABILIZATION_MS = 10_000;
/** The minimum interval between changes of the voters. This does not apply during a cluster's first minute. */
const BETWEEN_CHANGES_MS = 30_000;
/** If the number of voters has been even for this long and no node can join to make it odd, one voter is demoted. */
const EVEN_VOTERS_TIMEOUT_MS = 2_000;
/** A voter that has left gracefully, and has neither returned nor been replaced after this long, was scaled in. */
const SCALED_IN_AFTER_MS = 45_000;
/** The same for a voter whose vote costs fault tolerance. The delay lets a stop of all nodes reach the leader. */
const COSTLY_VOTE_MS = 2_000;
/** A scale-in does not reduce the voters below this number, which is the smallest that tolerates a failure. */
export const SCALED_IN_VOTERS_MIN = 3;
const LEARNERS_MAX = 4;

export interface VoterCandidate {
  readonly member: MemberId;
  /** The time at which gossip most recently started to consider the member alive. */
  readonly aliveSince: MonotonicMs;
}

/**
 * The state of a member as the leader sees it:
 *
 * - `running`: it responds to the leader and is not stopping.
 * - `stopped`: it is leaving, has left or has failed.
 * - `unknown`: Raft and gossip do not agree yet.
 */
export type Presence = 'running' | 'stopped' | 'unknown';

export interface AutopilotInput extends Zones {
  readonly self: MemberId;
  readonly now: MonotonicMs;
  readonly configuration: Configuration;
  readonly votersWanted: number;
  /** The minimum number of voters, or 0 if there is none. Only an operator can shrink the group below it. */
  readonly votersMin: number;
  /** The size that the cluster was declared with, or 0. Stopped voters within this size are expected to return. */
  readonly declaredSize: number;
  readonly isAutoJoin: boolean;
  /** Whether an operator has paused voluntary moves. */
  readonly isPaused: boolean;
  /** Whether the restart permit is held. */
  readonly isRestarting: boolean;
  /**
   * The live nodes, including this one, that may vote, are not excluded, and belong to this cluster or to none. They
   * are sorted by uptime, longest first.
   */
  readonly candidates: readonly VoterCandidate[];
  /** Returns true if a learner has the log and is responding to the leader now. */
  readonly isCaughtUp: (member: MemberId) => boolean;
  /** Returns true if a voter responds, but a full or slow disk keeps it from storing the log. */
  readonly isStalled: (member: MemberId) => boolean;
  /** Returns true if a learner has taken so long to catch up that other nodes should be tried as well. */
  readonly isOverdue: (member: MemberId) => boolean;
  /** Returns true if a spare node does not respond to the leader, or recently did not when it was a learner. */
  readonly isUnreachable: (member: MemberId) => boolean;
  /** Returns true if the member reports a nearly full disk or a health problem. */
  readonly isUnfit: (member: MemberId) => boolean;
  /** Returns the member's leader priority. */
  readonly priorityOf: (member: MemberId) => number;
  /** Returns how long gossip has considered the member failed or unknown, or 0 if it is alive. */
  readonly absentForMs: (member: MemberId) => number;
  /** Returns true if the member has left gossip gracefully and does not respond to the leader. */
  readonly hasLeft: (member: MemberId) => boolean;
  /** Returns true if the member has announced a graceful stop, even if it still responds to the leader. */
  readonly isDeparting: (member: MemberId) => boolean;
  readonly presence: (member: MemberId) => Presence;
  /** Members that are stopping or were removed by an operator. */
  readonly retiring: ReadonlySet<MemberId>;
  /** Members that were removed by an operator. */
  readonly excluded: ReadonlySet<MemberId>;
  /** The nodes that an operator has asked to add. */
  readonly wanted: ReadonlySet<NodeId>;
  /** Whether the cluster was created less than a minute ago. */
  readonly isNewCluster: boolean;
  readonly lastChangeAt: MonotonicMs;
  /** The time at which the number of voters became even, or undefined if it is odd. */
  readonly evenSince: MonotonicMs | undefined;
}

export function nextChange(input: AutopilotInput): MembershipChange | undefined {
  // Raft leaves a joint configuration automatically.
  if (input.configuration.votersOutgoing.length > 0) return undefined;
  return (
    retire(input) ??
    admitWanted(input) ??
    (input.isAutoJoin
      ? (dropStale(input) ??
        replaceLeft(input) ??
        removeScaledIn(input) ??
        grow(input) ??
        makeOdd(input) ??
        replaceDead(input) ??
        dropLearners(input) ??
        spreadOverZones(input) ??
        prepareSpares(input))
      : undefined)
  );
}

/** Returns true if a majority of `voters` is alive and not stopping. */
export function isViable(input: AutopilotInput, voters: readonly MemberId[]): boolean {
  if (voters.length === 0) return false;
  const healthy = voters.filter((voter) => isHealthy(input, voter)).length;
  return healthy > voters.length / 2;
}

/** Returns a learner that is ready to take over when the cluster's only voter stops. */
export function successor(input: AutopilotInput): MemberId | undefined {
  return readyLearners(input).find((member) => member !== input.self);
}

function isHealthy(input: AutopilotInput, member: MemberId): boolean {
  return member === input.self || (input.absentForMs(member) === 0 && !input.retiring.has(member));
}

/** Removes learners that are stopping, and members that an operator removed. */
function retire(input: AutopilotInput): MembershipChange | undefined {
  const { voters, learners } = input.configuration;
  for (const member of input.retiring) {
    if (member === input.self) continue;
    if (learners.includes(member)) return { kind: 'remove', member };
    if (!voters.includes(member) || !input.excluded.has(member)) continue;
    const rest = voters.filter((voter) => voter !== member);
    if (isViable(input, rest)) return { kind: 'remove', member };
  }
  return undefined;
}

function admitWanted(input: AutopilotInput): MembershipChange | undefined {
  const { voters, learners } = input.configuration;
  for (const { member } of input.candidates) {
    if (!input.wanted.has(nodeIdOf(member)) || voters.includes(member)) continue;
    const isLearner = learners.includes(member);
    if (!isLearner && learners.length < LEARNERS_MAX) return { kind: 'addLearner', member };
    if (isLearner && input.isCaughtUp(member)) return { kind: 'promote', member };
  }
  return undefined;
}

/** A node that is alive under a new data ID has lost its old data, so the old member can never return (raft.md 2). */
function dropStale(input: AutopilotInput): MembershipChange | undefined {
  const { voters, learners } = input.configuration;
  for (const { member } of input.candidates) {
    const node = nodeIdOf(member);
    const staleLearner = learners.find((other) => other !== member && nodeIdOf(other) === node);
    if (staleLearner !== undefined) return { kind: 'remove', member: staleLearner };
    const stale = voters.find((other) => other !== member && nodeIdOf(other) === node);
    if (stale === undefined) continue;
    if (voters.includes(member) && !mayShrink(input)) continue;
    if (voters.includes(member)) return { kind: 'remove', member: stale };
    if (!learners.includes(member) && learners.length < LEARNERS_MAX) return { kind: 'addLearner', member };
    if (input.isCaughtUp(member)) return { kind: 'exchange', promote: [member], remove: [stale] };
  }
  return undefined;
}

/** Returns the target number of voters, which is odd and depends on the nodes that are alive. */
function target(input: AutopilotInput): number {
  const { voters } = input.configuration;
  const fresh = input.candidates.filter(({ member }) => !voters.includes(member) && !input.retiring.has(member));
  const reachable = Math.min(input.votersWanted, voters.length + fresh.length);
  return reachable % 2 === 1 ? reachable : reachable - 1;
}

function mayShrink(input: AutopilotInput): boolean {
  return input.configuration.voters.length > input.votersMin;
}

/** Returns a node outside the group that can be added as a learner now. */
function spareToAdd(input: AutopilotInput): MemberId | undefined {
  const { voters, learners } = input.configuration;
  if (learners.length >= LEARNERS_MAX) return undefined;
  const spares = sparesOutside(input);
  const reachable = spares.filter((member) => !input.isUnreachable(member));
  const staying = [...voters, ...learners].filter((member) => isHealthy(input, member));
  return bestAdditions(input, staying, reachable)[0] ?? spares[0];
}

function sparesOutside({ configuration: { voters, learners }, candidates, retiring }: AutopilotInput): MemberId[] {
  return candidates
    .map(({ member }) => member)
    .filter((member) => !voters.includes(member) && !learners.includes(member) && !retiring.has(member));
}

/** Returns the learners that are ready to be promoted. */
export function readyLearners(input: AutopilotInput): MemberId[] {
  const { learners } = input.configuration;
  return input.candidates
    .filter(({ member }) => learners.includes(member) && input.isCaughtUp(member) && !input.retiring.has(member))
    .map(({ member }) => member);
}

function grow(input: AutopilotInput): MembershipChange | undefined {
  const { voters } = input.configuration;
  const wantedCount = target(input);
  const isHurried = input.isNewCluster || voters.length < 3;
  const mayChange = isHurried || input.now - input.lastChangeAt >= BETWEEN_CHANGES_MS;
  const promotable = isHurried ? readyLearners(input) : stable(input, readyLearners(input));
  const missing = wantedCount - voters.length;
  if (missing > 0 && mayChange) {
    // Go from one odd number to the next in a single step. An even number in between would need a larger quorum without
    // tolerating more failures.
    const promotableCount = Math.min(missing, promotable.length);
    const count = (voters.length + promotableCount) % 2 === 1 ? promotableCount : promotableCount - 1;
    if (count > 0) return { kind: 'exchange', promote: bestAdditions(input, voters, promotable, count), remove: [] };
  }
  // Keep one learner ready while there is room for more voters, or while the only voter needs a successor.
  const needsSuccessor = voters.length === 1 && input.retiring.has(input.self);
  const mayGrow = voters.length < input.votersWanted || needsSuccessor;
  return mayGrow ? prepareLearners(input, Math.max(1, missing)) : undefined;
}

/**
 * Returns the next change toward having `count` learners. A learner that has failed, may not vote, is unreachable or
 * is overdue does not count, so it cannot keep another node from being added.
 */
export function prepareLearners(input: AutopilotInput, count: number): MembershipChange | undefined {
  const { learners } = input.configuration;
  const failed = learners.filter(
    (learner) => input.isUnreachable(learner) || !input.candidates.some(({ member }) => member === learner),
  );
  const useful = learners.filter((one) => !failed.includes(one) && !input.isOverdue(one) && !input.retiring.has(one));
  if (useful.length >= count) return undefined;
  const [member] = failed;
  if (member === undefined || learners.length < LEARNERS_MAX) return addLearner(input);
  return hasReachableSpare(input) ? { kind: 'remove', member } : undefined;
}

function hasReachableSpare(input: AutopilotInput): boolean {
  return sparesOutside(input).some((spare) => !input.isUnreachable(spare));
}

function addLearner(input: AutopilotInput): MembershipChange | undefined {
  const member = spareToAdd(input);
  return member && { kind: 'addLearner', member };
}

function makeOdd(input: AutopilotInput): MembershipChange | undefined {
  const { voters } = input.configuration;
  if (voters.length % 2 === 1 || input.evenSince === undefined || !mayShrink(input)) return undefined;
  if (input.now - input.evenSince < EVEN_VOTERS_TIMEOUT_MS || target(input) > voters.length) return undefined;
  if (!voters.every((voter) => isHealthy(input, voter))) return undefined;
  const [member] = surplusVoters(input);
  return member && { kind: 'demote', member };
}

/** Returns the voters in the zones that have the most, shortest uptime first. A leader never gives up its own vote. */
function surplusVoters(input: AutopilotInput): MemberId[] {
  const { voters } = input.configuration;
  const others = input.candidates
    .map(({ member }) => member)
    .filter((one) => one !== input.self && voters.includes(one));
  const most = Math.max(...others.map((voter) => zoneSize(input, voters, voter)));
  return others.filter((voter) => zoneSize(input, voters, voter) === most).reverse();
}

/**
 * Returns the next step in replacing a voter with the best of the `ready` learners, or undefined if there are none. If
 * one of the `alternatives` is in a zone with fewer voters, it first gets one chance to catch up.
 */
export function replaceVoter(
  input: AutopilotInput,
  voter: MemberId,
  ready: readonly MemberId[],
  alternatives: readonly MemberId[],
): MembershipChange | 'wait' | undefined {
  const { voters, learners } = input.configuration;
  const rest = voters.filter((other) => other !== voter);
  const [substitute] = bestAdditions(input, rest, ready);
  if (substitute === undefined) return undefined;
  const exchange: MembershipChange = { kind: 'exchange', promote: [substitute], remove: [voter] };
  const overlap = overlapWith(input, rest);
  const better = alternatives.filter((spare) => overlap(spare) < overlap(substitute));
  const tried = better.filter((spare) => learners.includes(spare));
  if (tried.length > 0) return tried.some((learner) => isStuck(input, learner)) ? exchange : 'wait';
  const [member] = bestAdditions(
    input,
    rest,
    better.filter((spare) => !isStuck(input, spare)),
  );
  return member !== undefined && learners.length < LEARNERS_MAX ? { kind: 'addLearner', member } : exchange;
}

/** Returns the healthy candidates that have no vote, including learners. */
export function fitSpares(input: AutopilotInput): MemberId[] {
  const { voters } = input.configuration;
  return input.candidates
    .map(({ member }) => member)
    .filter((member) => !voters.includes(member) && !input.retiring.has(member) && !input.isUnfit(member));
}

function isStuck(input: AutopilotInput, spare: MemberId): boolean {
  return input.isUnreachable(spare) || input.isOverdue(spare);
}

/**
 * Replaces a gracefully stopped voter with a spare node that has since become available. The same applies to the old
 * member of a node that has lost its data and then taken over another vote. It does nothing during a pause.
 */
function replaceLeft(input: AutopilotInput): MembershipChange | undefined {
  const { voters } = input.configuration;
  const votesWithNewData = (voter: MemberId): boolean =>
    input.candidates.some(
      ({ member }) => member !== voter && voters.includes(member) && nodeIdOf(member) === nodeIdOf(voter),
    );
  const gone = voters.filter((voter) => input.hasLeft(voter) || votesWithNewData(voter));
  const [left] = gone;
  if (left === undefined || input.isPaused) return undefined;
  // Waiting for a spare in a better zone must not turn the replacement into a scale-in.
  const isUrgent = gone.length > 1 || lowersQuorum(input, 1) || input.absentForMs(left) >= SCALED_IN_AFTER_MS;
  const step = replaceVoter(input, left, readyLearners(input), isUrgent ? [] : fitSpares(input));
  return step === 'wait' ? undefined : (step ?? prepareLearners(input, gone.length));
}

/** Removes a voter that was scaled in, because it would count as a failure for as long as it has a vote. */
function removeScaledIn(input: AutopilotInput): MembershipChange | undefined {
  const { voters } = input.configuration;
  if (input.isPaused || voters.length <= SCALED_IN_VOTERS_MIN || !mayShrink(input)) return undefined;
  const leftFor = (ms: number): MemberId[] =>
    voters.filter((one) => input.hasLeft(one) && input.absentForMs(one) >= ms);
  const isStaying = input.presence(input.self) === 'running';
  const costly = leftFor(COSTLY_VOTE_MS);
  const [member] = isStaying && lowersQuorum(input, costly.length) ? costly : leftFor(SCALED_IN_AFTER_MS);
  const rest = voters.filter((voter) => voter !== member);
  return member !== undefined && isViable(input, rest) ? { kind: 'remove', member } : undefined;
}

/**
 * Returns true if a scale-in that removes up to `count` voters is allowed and makes the quorum smaller, so that the
 * remaining voters tolerate more failures. It is never true for one voter out of an odd number.
 */
export function lowersQuorum(input: AutopilotInput, count: number): boolean {
  const { length } = input.configuration.voters;
  const remaining = Math.max(length - count, SCALED_IN_VOTERS_MIN, input.votersMin, input.declaredSize);
  return input.isAutoJoin && !input.isPaused && majorityOf(remaining) < majorityOf(length);
}

function replaceDead(input: AutopilotInput): MembershipChange | undefined {
  const { voters } = input.configuration;
  const dead = voters.find((voter) => input.absentForMs(voter) >= REPLACE_AFTER_MS);
  if (dead === undefined || input.now - input.lastChangeAt < BETWEEN_CHANGES_MS) return undefined;
  // If the number of voters is even, the replacement is already a voter.
  if (voters.length % 2 === 0 && mayShrink(input)) {
    const rest = voters.filter((voter) => voter !== dead);
    return isViable(input, rest) ? { kind: 'remove', member: dead } : undefined;
  }
  const step = replaceVoter(input, dead, stable(input, readyLearners(input)), stable(input, fitSpares(input)));
  return step === 'wait' ? undefined : (step ?? addLearner(input) ?? prepareLearners(input, 1));
}

/**
 * Moves a vote to a zone that has at least two voters fewer. Every such move makes the spread more even, so the moves
 * end, and the receiving zone remains a minority.
 */
function spreadOverZones(input: AutopilotInput): MembershipChange | undefined {
  const { voters, learners } = input.configuration;
  const overlap = overlapWith(input, voters);
  const fit = fitSpares(input);
  if (fit.every((spare) => input.zoneOf(spare) === '') || !mayMoveVote(input)) return undefined;
  // Adding voters comes first, and may make the move unnecessary.
  if (voters.length + 2 <= input.votersWanted && fit.filter((one) => !isStuck(input, one)).length >= 2)
    return undefined;
  const voter = voterToMove(input);
  if (voter === undefined) return undefined;
  const size = zoneSize(input, voters, voter);
  const spares = (input.isNewCluster ? fit : stable(input, fit))
    .filter((spare) => overlap(spare) <= size - 2)
    .sort((a, b) => input.priorityOf(b) - input.priorityOf(a));
  const tried = spares.filter((spare) => learners.includes(spare));
  const ready = tried.filter((learner) => input.isCaughtUp(learner) && !input.isStalled(learner));
  const step = replaceVoter(input, voter, ready, spares);
  if (step !== undefined) return step === 'wait' ? undefined : step;
  const [member] = bestAdditions(
    input,
    voters,
    spares.filter((spare) => !isStuck(input, spare)),
  );
  if (member === undefined || tried.some((learner) => !isStuck(input, learner))) return undefined;
  if (learners.length < LEARNERS_MAX) return { kind: 'addLearner', member };
  const idle =
    learners.find((learner) => input.isUnreachable(learner)) ?? (tried.length === 0 ? learners[0] : undefined);
  return idle && { kind: 'remove', member: idle };
}

/** Returns true if all voters are healthy, and nothing else is changing or restarting them. */
function mayMoveVote(input: AutopilotInput): boolean {
  const { voters } = input.configuration;
  const isChanging = input.isRestarting || input.wanted.size > 0 || voters.length % 2 === 0;
  if (input.isPaused || isChanging) return false;
  const isWorking = (voter: MemberId): boolean =>
    isHealthy(input, voter) && input.presence(voter) === 'running' && !input.isStalled(voter);
  if (!voters.every(isWorking)) return false;
  if (input.isNewCluster) return true;
  return input.now - input.lastChangeAt >= BETWEEN_CHANGES_MS && stable(input, voters).length === voters.length;
}

/** Chooses an unfit voter or else one with a low priority, but never the one that is about to become the leader. */
function voterToMove(input: AutopilotInput): MemberId | undefined {
  const { configuration, isUnfit, priorityOf } = input;
  const surplus = surplusVoters(input).sort((a, b) => priorityOf(a) - priorityOf(b));
  const isPreferred = (voter: MemberId): boolean =>
    configuration.voters.every((other) => other === voter || priorityOf(other) < priorityOf(voter));
  return surplus.find(isUnfit) ?? surplus.find((voter) => !isPreferred(voter));
}

function dropLearners(input: AutopilotInput): MembershipChange | undefined {
  const gone = input.configuration.learners.find(
    (learner) => input.hasLeft(learner) || input.absentForMs(learner) >= LEARNER_TIMEOUT_MS,
  );
  return gone === undefined ? undefined : { kind: 'remove', member: gone };
}

/**
 * Keeps enough spare nodes up to date to form a new majority, so that they can take over as soon as voters stop. A
 * cluster without a minimum can shrink instead.
 */
function prepareSpares(input: AutopilotInput): MembershipChange | undefined {
  const { voters, learners } = input.configuration;
  // A stopping leader's successor would have to store the change before it could take over.
  if (input.retiring.has(input.self)) return undefined;
  // One place stays free for a voter's replacement, or for a node that an operator adds.
  const places = LEARNERS_MAX - 1;
  const reachable = learners.filter((learner) => !input.isUnreachable(learner));
  if (input.votersMin < 2 || reachable.length >= Math.min(majorityOf(voters.length), places)) return undefined;
  if (learners.length < places) return addLearner(input);
  const member = learners.find((learner) => input.isUnreachable(learner));
  return member !== undefined && hasReachableSpare(input) ? { kind: 'remove', member } : undefined;
}

/** Returns those of the members that have been alive for long enough to be promoted. */
function stable({ candidates, now }: AutopilotInput, members: readonly MemberId[]): MemberId[] {
  const since = new Map(candidates.map(({ member, aliveSince }) => [member, aliveSince]));
  return members.filter((member) => now - (since.get(member) ?? now) >= STABILIZATION_MS);
}
