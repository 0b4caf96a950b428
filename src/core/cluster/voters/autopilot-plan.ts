/**
 * The next membership change of the Raft group, as a pure function of what its leader knows (raft.md 9.4). The
 * number of voters is kept odd; a node is a learner before it becomes a voter. Voters that are stopping are handled in stop-plan.ts.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { MemberId, NodeId } from '../../../model/ids.ts';
import { nodeIdOf } from '../../../model/ids.ts';
import type { Configuration } from '../../../model/log.ts';
import type { MembershipChange } from '../../raft/messages.ts';

/** A voter that has failed for so long is replaced, if another node can take its place. One that left gossip is replaced without this delay. */
const REPLACE_AFTER_MS = 120_000;
/** A learner that has failed for so long is removed. It is added again when it is back. */
const LEARNER_FORGOTTEN_MS = 30_000;
/** After the first minute of a cluster a learner must have been alive for so long before it gets a vote. */
const PROVEN_MS = 10_000;
/** After the first minute of a cluster. */
const BETWEEN_CHANGES_MS = 30_000;
/** After so long one voter of an even number is demoted, if no node can join to make the number odd. */
const EVEN_PATIENCE_MS = 2_000;
const LEARNERS_MAX = 4;

export interface VoterCandidate {
  readonly member: MemberId;
  /** Since when gossip knows it alive. */
  readonly aliveSince: MonotonicMs;
}

/** `running`: it answers the leader and is not stopping. `stopped`: it is leaving, has left or has failed. `unknown`: Raft and gossip do not agree yet. */
export type Presence = 'running' | 'stopped' | 'unknown';

export interface AutopilotInput {
  readonly self: MemberId;
  readonly now: MonotonicMs;
  readonly configuration: Configuration;
  readonly votersWanted: number;
  /** Only an operator may reduce the voters below this number; 0 if no size was declared. */
  readonly votersMin: number;
  readonly isAutoJoin: boolean;
  /** An operator has paused voluntary moves. */
  readonly isPaused: boolean;
  /** Living nodes of this cluster or of none that may vote and are not excluded, this one included. The longest alive first. */
  readonly candidates: readonly VoterCandidate[];
  readonly isCaughtUp: (member: MemberId) => boolean;
  /** How long gossip has known it as failed or not at all; 0 when it is alive. */
  readonly absentForMs: (member: MemberId) => number;
  /** It has left gossip gracefully, and does not answer the leader. */
  readonly hasLeft: (member: MemberId) => boolean;
  readonly presence: (member: MemberId) => Presence;
  /** Members that are stopping or were removed by an operator. */
  readonly retiring: ReadonlySet<MemberId>;
  /** Members that were removed by an operator. */
  readonly excluded: ReadonlySet<MemberId>;
  /** Nodes that an operator adds. */
  readonly wanted: ReadonlySet<NodeId>;
  /** The cluster was created less than a minute ago. */
  readonly isNewCluster: boolean;
  readonly lastChangeAt: MonotonicMs;
  /** Since when the number of voters is even; undefined while it is odd. */
  readonly evenSince: MonotonicMs | undefined;
}

export function nextChange(input: AutopilotInput): MembershipChange | undefined {
  // Raft ends a joint configuration by itself.
  if (input.configuration.votersOutgoing.length > 0) return undefined;
  return (
    retire(input) ??
    admitWanted(input) ??
    (input.isAutoJoin
      ? (dropStale(input) ??
        replaceLeft(input) ??
        grow(input) ??
        makeOdd(input) ??
        replaceDead(input) ??
        dropLearners(input))
      : undefined)
  );
}

/** A majority of `voters` is alive and not stopping. */
export function isViable(input: AutopilotInput, voters: readonly MemberId[]): boolean {
  if (voters.length === 0) return false;
  const healthy = voters.filter((voter) => isHealthy(input, voter)).length;
  return healthy > voters.length / 2;
}

/** A learner that can become a voter now, for the only voter of a cluster that stops. */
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

/** A node that is alive under a new data id has lost its old data: the old member can never come back (raft.md 2). */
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
    if (!learners.includes(member)) return { kind: 'addLearner', member };
    if (input.isCaughtUp(member)) return { kind: 'exchange', promote: [member], remove: [stale] };
    return undefined;
  }
  return undefined;
}

/** The odd number of voters to reach, given the nodes that are alive. */
function target(input: AutopilotInput): number {
  const { voters } = input.configuration;
  const fresh = input.candidates.filter(({ member }) => !voters.includes(member) && !input.retiring.has(member));
  const reachable = Math.min(input.votersWanted, voters.length + fresh.length);
  return reachable % 2 === 1 ? reachable : reachable - 1;
}

function mayShrink(input: AutopilotInput): boolean {
  return input.configuration.voters.length > input.votersMin;
}

/** A node outside the group that can become a learner now. */
export function spareToAdd(input: AutopilotInput): MemberId | undefined {
  const { voters, learners } = input.configuration;
  if (learners.length >= LEARNERS_MAX) return undefined;
  return input.candidates.find(
    ({ member }) => !voters.includes(member) && !learners.includes(member) && !input.retiring.has(member),
  )?.member;
}

/** Learners that can become voters now. */
export function readyLearners(input: AutopilotInput): MemberId[] {
  const { learners } = input.configuration;
  return input.candidates
    .filter(({ member }) => learners.includes(member) && input.isCaughtUp(member) && !input.retiring.has(member))
    .map(({ member }) => member);
}

function grow(input: AutopilotInput): MembershipChange | undefined {
  const { voters, learners } = input.configuration;
  const wantedCount = target(input);
  const isHurried = input.isNewCluster || voters.length < 3;
  const mayChange = isHurried || input.now - input.lastChangeAt >= BETWEEN_CHANGES_MS;
  const promotable = readyLearners(input).filter((member) => isHurried || aliveFor(input, member) >= PROVEN_MS);
  const missing = wantedCount - voters.length;
  if (missing > 0 && mayChange) {
    // From odd to odd in one step: an even number in between would tolerate no more failures and need a larger quorum.
    const able = Math.min(missing, promotable.length);
    const count = (voters.length + able) % 2 === 1 ? able : able - 1;
    if (count > 0) return { kind: 'exchange', promote: promotable.slice(0, count), remove: [] };
  }
  // One learner is kept ready while there may be more voters, or while the only voter needs a successor.
  const needsSuccessor = voters.length === 1 && input.retiring.has(input.self);
  const mayGrow = voters.length < input.votersWanted || needsSuccessor;
  const learnersWanted = Math.min(LEARNERS_MAX, mayGrow ? Math.max(1, missing) : 0);
  // A learner that has failed must not keep a living node out until it is forgotten.
  const failed = learners.filter((learner) => input.absentForMs(learner) > 0);
  if (learners.length - failed.length >= learnersWanted) return undefined;
  const [member] = failed;
  if (member === undefined || learners.length < LEARNERS_MAX) return addLearner(input);
  const hasSpare = input.candidates.some((one) => !voters.includes(one.member) && !learners.includes(one.member));
  return hasSpare ? { kind: 'remove', member } : undefined;
}

function addLearner(input: AutopilotInput): MembershipChange | undefined {
  const member = spareToAdd(input);
  return member && { kind: 'addLearner', member };
}

function makeOdd(input: AutopilotInput): MembershipChange | undefined {
  const { voters } = input.configuration;
  if (voters.length % 2 === 1 || input.evenSince === undefined || !mayShrink(input)) return undefined;
  if (input.now - input.evenSince < EVEN_PATIENCE_MS || target(input) > voters.length) return undefined;
  if (!voters.every((voter) => isHealthy(input, voter))) return undefined;
  // The one that has been alive for the shortest time; a leader never demotes itself.
  const order = input.candidates.map(({ member }) => member).filter((member) => member !== input.self);
  const youngest = order.reverse().find((member) => voters.includes(member));
  return youngest === undefined ? undefined : { kind: 'demote', member: youngest };
}

/** A voter that stopped gracefully has kept its vote. A spare node that appears later takes it over, except during a pause. */
function replaceLeft(input: AutopilotInput): MembershipChange | undefined {
  const { voters, learners } = input.configuration;
  const left = voters.find(input.hasLeft);
  if (left === undefined || input.isPaused) return undefined;
  const [substitute] = readyLearners(input);
  if (substitute !== undefined) return { kind: 'exchange', promote: [substitute], remove: [left] };
  return input.candidates.some(({ member }) => learners.includes(member)) ? undefined : addLearner(input);
}

function replaceDead(input: AutopilotInput): MembershipChange | undefined {
  const { voters } = input.configuration;
  const dead = voters.find((voter) => input.absentForMs(voter) >= REPLACE_AFTER_MS);
  if (dead === undefined || input.now - input.lastChangeAt < BETWEEN_CHANGES_MS) return undefined;
  // An even number: the substitute is a voter already.
  if (voters.length % 2 === 0 && mayShrink(input)) {
    const rest = voters.filter((voter) => voter !== dead);
    return isViable(input, rest) ? { kind: 'remove', member: dead } : undefined;
  }
  const substitute = readyLearners(input).find((member) => aliveFor(input, member) >= PROVEN_MS);
  return substitute === undefined ? addLearner(input) : { kind: 'exchange', promote: [substitute], remove: [dead] };
}

function dropLearners(input: AutopilotInput): MembershipChange | undefined {
  const gone = input.configuration.learners.find(
    (learner) => input.hasLeft(learner) || input.absentForMs(learner) >= LEARNER_FORGOTTEN_MS,
  );
  return gone === undefined ? undefined : { kind: 'remove', member: gone };
}

function aliveFor(input: AutopilotInput, member: MemberId): number {
  const known = input.candidates.find((candidate) => candidate.member === member);
  return known === undefined ? 0 : input.now - known.aliveSince;
}
