/** The input of the health rules, and the measurements that follow from it. */
import { isReplicating, type MemberFacts } from './member-facts.ts';

/** What only a node itself knows. */
export interface NodeFacts {
  readonly node: string;
  readonly waiting:
    | {
        readonly reason: string;
        readonly nodes: readonly string[];
        readonly forMs: number;
        readonly advice: string;
        readonly remedy?: string | undefined;
      }
    | undefined;
  /** The status of the node's certificate, or undefined if it has none. */
  readonly certificate:
    | {
        readonly leftMs: number;
        readonly isOverdue: boolean;
        readonly lifetimeMs?: number;
        readonly expiringCa?: string | undefined;
      }
    | undefined;
  readonly loopDelayMs?: number;
  readonly version?: string;
  /** How far the node's clock is ahead of the reader's, with an uncertainty of half of `roundTripMs`. */
  readonly aheadMs?: number;
  readonly roundTripMs?: number;
}

export interface Limits {
  readonly warning: number;
  readonly critical: number;
}

/** The options of `funkctl check`. */
export interface Thresholds {
  /** Without it, a cluster that has only ever had one voter is healthy. */
  readonly spareVoters?: Limits | undefined;
  readonly unserved: Limits;
  readonly clock: Limits;
  readonly loopDelay: Limits;
  /** With `scalesWithLifetime`, the limits are lower for short-lived certificates. */
  readonly certificate: Limits & { readonly scalesWithLifetime?: boolean };
}

/** One node's view of its cluster. */
export interface ClusterFacts extends NodeFacts {
  readonly state: string;
  readonly stateForMs: number;
  /** The leader, or an empty string while none is known. */
  readonly leader: string;
  /** A non-member does not track the leader, so an empty `leader` does not mean that the cluster has none. */
  readonly isNonMember?: boolean;
  readonly members: readonly MemberFacts[];
  /** During a resize, this includes the new shards, as `unserved` does. */
  readonly shardCount: number;
  /** The number of shards whose owner is down, or has no lease or no healthy application. */
  readonly unserved: number;
  /** Whether a new shard map has been proposed. */
  readonly isMoving: boolean;
  /** The active pauses on voluntary moves. The list is absent or empty if there are none. */
  readonly pauses?: readonly { readonly holder: string; readonly reason: string }[];
  /** The node that holds the restart permit, if there is one. */
  readonly restarting?: string | undefined;
  /** Whether a live member belongs to another cluster with the same name. */
  readonly hasRival?: boolean;
  /** Whether this cluster has stopped for another one with the same name. */
  readonly hasYielded?: boolean;
  /** The result of querying every node. `silent` has the live members that did not respond. */
  readonly survey?: { readonly nodes: readonly NodeFacts[]; readonly silent: readonly string[] };
  readonly thresholds?: Thresholds;
}

/** How long a member's status is treated as uncertain. Gossip takes several seconds to confirm that a member is dead. */
export const FAILURE_CONFIRMATION_MS = 15_000;

/** Returns the facts of a caller that knows nothing but the members and their reports. */
export function factsOfMembers(members: readonly MemberFacts[]): ClusterFacts {
  const own = { node: '', state: '', stateForMs: 0, waiting: undefined, certificate: undefined };
  return { ...own, leader: '', members, shardCount: 0, unserved: 0, isMoving: false };
}

export function votersOf({ members }: Pick<ClusterFacts, 'members'>): MemberFacts[] {
  return members.filter(({ isVoter }) => isVoter);
}

/** Returns how many more voters can fail. The result is negative if there is no majority. */
export function spareVoters(facts: Pick<ClusterFacts, 'members'>): number {
  const voters = votersOf(facts);
  return Math.floor((voters.length - 1) / 2) - voters.filter((voter) => !isReplicating(voter)).length;
}

/**
 * Like {@link spareVoters}, but for showing to people. Gossip can list all voters as alive while they have no quorum, so
 * the result is undefined if this node has neither a leader nor evidence that the quorum is lost.
 */
export function toleratedFailures(facts: Pick<ClusterFacts, 'members' | 'leader' | 'waiting'>): number | undefined {
  if (votersOf(facts).length === 0) return undefined;
  if (facts.waiting?.reason === 'quorum') return -1;
  const spare = spareVoters(facts);
  return spare >= 0 && (facts.leader === '' || facts.waiting?.reason === 'leader') ? undefined : spare;
}

/** Compares the two surveyed clocks that differ the most. `odd` is the one that is further from the rest. */
export function clockSpread({ survey }: ClusterFacts): { readonly odd: string; readonly aheadMs: number } | undefined {
  const clocks = (survey?.nodes ?? []).map(({ node, aheadMs = 0, roundTripMs = 0 }) => ({
    node,
    aheadMs,
    roundTripMs,
  }));
  const slow = clocks.sort((a, b) => a.aheadMs - b.aheadMs)[0];
  const fast = clocks.at(-1);
  if (slow === undefined || fast === undefined || slow === fast) return undefined;
  // Subtract the part of the difference that network latency could account for.
  const apartMs = Math.max(0, Math.round(fast.aheadMs - slow.aheadMs - (fast.roundTripMs + slow.roundTripMs) / 2));
  // Between two nodes, the reader's clock decides.
  const usualMs = clocks.length > 2 ? (clocks[clocks.length >> 1]?.aheadMs ?? 0) : 0;
  const isAhead = fast.aheadMs - usualMs >= usualMs - slow.aheadMs;
  return isAhead ? { odd: fast.node, aheadMs: apartMs } : { odd: slow.node, aheadMs: -apartMs };
}
