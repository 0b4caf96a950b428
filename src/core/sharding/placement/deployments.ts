/**
 * Minimizes shard moves during a rolling update, in which nodes from several deployments are running and the older ones
 * are replaced one at a time. A shard that moves to a node that is about to stop would have to move again, as would a
 * shard that is later rebalanced onto the next new node. Shards are therefore never moved off a live node. Instead, the
 * newest node waits and receives the shards of the next node that stops.
 *
 * Each shard then moves only once, with two exceptions: the first node's shards, because its successor has not started
 * yet, and the last node's share, because all shards have already been placed by the time its successor starts. When
 * nodes are replaced in place, this is the minimum number of moves. Akka delays rebalancing in the same way while
 * members have different values of `app-version`.
 */
import type { NodeId } from '../../../model/ids.ts';
import { computeShares } from './quotas.ts';
import type { OwnerPair } from '../rules.ts';
import type { Deployment, NodeTraits, Target } from './targets.ts';

/**
 * The longest expected time between starting a new node and stopping the next old one. After that, the update is
 * considered idle (for example, while operators observe the first new node), and the new node receives its share.
 */
export const UPDATE_STEP_MS = 300_000;

export interface RollingUpdate {
  /** The candidates that do not belong to the newest deployment. */
  readonly older: ReadonlySet<NodeId>;
  /** The time, in Unix milliseconds, at which shards may be moved off live nodes again. */
  readonly idleAtMs: number;
}

/**
 * Gossip delivers a new process's tags within this time. Until then, the leader may still have the tags of the node's
 * previous process.
 */
const TAG_PROPAGATION_MS = 1_000;

/** The processes whose deployment may not be known yet, each with the time in Unix milliseconds by which it will be. */
export type Arrivals = ReadonlyMap<NodeId, number>;

export interface UpdateTime {
  /** The current time in Unix milliseconds. */
  readonly atMs: number;
  readonly arrivals?: Arrivals;
}

/**
 * Returns the candidates that appeared so recently that their tags may be outdated. `ageOf` returns how long the leader
 * has known the process.
 */
export function arrivalsAmong(
  candidates: readonly OwnerPair[],
  ageOf: (pair: OwnerPair) => number,
  atMs: number,
): Arrivals {
  const arrivals = new Map<NodeId, number>();
  for (const pair of candidates) {
    const leftMs = TAG_PROPAGATION_MS - ageOf(pair);
    if (leftMs > 0) arrivals.set(pair.node, atMs + leftMs);
  }
  return arrivals;
}

/**
 * Returns the rolling update that is in progress. Returns undefined if all candidates belong to the same deployment, or
 * if the most recent one started too long ago.
 */
export function rollingUpdate(
  candidates: readonly OwnerPair[],
  traits: ReadonlyMap<NodeId, NodeTraits>,
  { atMs, arrivals = NO_ARRIVALS }: UpdateTime,
): RollingUpdate | undefined {
  const since = new Map<string, number>();
  let idleAtMs = Number.NEGATIVE_INFINITY;
  // A node without traits is a hypothetical node from an operator's what-if request.
  const known = candidates.flatMap(({ node }) => {
    const nodeTraits = traits.get(node);
    return nodeTraits === undefined || arrivals.has(node) ? [] : [{ node, ...(nodeTraits.deployment ?? NONE) }];
  });
  for (const { name, startedMs } of known) {
    since.set(name, Math.min(since.get(name) ?? Number.POSITIVE_INFINITY, startedMs));
    // Ignore a start time far in the future. It must come from an incorrect clock, and would block rebalancing until
    // then.
    if (startedMs < atMs + UPDATE_STEP_MS) idleAtMs = Math.max(idleAtMs, startedMs + UPDATE_STEP_MS);
  }
  if (since.size < 2) idleAtMs = Number.NEGATIVE_INFINITY;
  if (arrivals.size > 0 && candidates.some(({ node }) => traits.get(node)?.deployment !== undefined))
    idleAtMs = Math.max(idleAtMs, ...arrivals.values());
  if (idleAtMs <= atMs) return undefined;
  const byAge = [...since].toSorted(
    ([a, aSince], [b, bSince]) => parseDeploymentNumber(b) - parseDeploymentNumber(a) || bSince - aSince,
  );
  const newest = byAge[0]?.[0];
  return { older: new Set(known.filter(({ name }) => name !== newest).map(({ node }) => node)), idleAtMs };
}

/** A node without a deployment is considered older than any node with one. */
const NONE: Deployment = { name: '', startedMs: Number.NEGATIVE_INFINITY };
const NO_ARRIVALS: Arrivals = new Map();

/** All non-numeric names rank equally here, and are ordered by when they first appeared. */
function parseDeploymentNumber(name: string): number {
  return /^\d+$/.test(name) ? Number(name) : -1;
}

/**
 * Computes the shares for a plan during a rolling update, in which targets do not lose shards. Unowned shards go to the
 * newest targets, up to their fair shares, and the rest go to the older ones. `held` is the load that each target
 * currently has and may keep.
 */
export function sharesInUpdate(
  targets: readonly Target[],
  { fair, held }: { readonly fair: readonly number[]; readonly held: readonly number[] },
): number[] {
  const shares = [...fair];
  // A target with zero weight gives up its shards, even during an update.
  const recipients = targets.flatMap(({ kind, weight }, at) => (kind === 'candidate' && weight > 0 ? [at] : []));
  const has = (at: number): number => held[at] as number;
  const most = (at: number): number => Math.max(has(at), Math.ceil(fair[at] as number));
  const sum = (of: readonly number[], amount: (at: number) => number): number =>
    of.reduce((all, at) => all + amount(at), 0);
  let left = sum(recipients, (at) => fair[at] as number);
  const fill = (group: readonly number[], total: number): void => {
    const weights = group.map((at) => targets[at]?.weight ?? 1);
    const filled = computeShares({ weights, floors: group.map(has), total });
    for (const [i, at] of group.entries()) shares[at] = filled[i] as number;
    left -= total;
  };
  const older = recipients.filter((at) => targets[at]?.isOlder === true);
  const newer = recipients.filter((at) => targets[at]?.isOlder !== true);
  if (newer.length > 0) fill(newer, older.length === 0 ? left : Math.min(sum(newer, most), left - sum(older, has)));
  if (older.length > 0) fill(older, left);
  return shares;
}
