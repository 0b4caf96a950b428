/**
 * Lists a plan's targets, which are the owners in the map that is being planned. They include all nodes that can take
 * shards, and current owners that keep their shards because they are silent or are still giving them up.
 */
import { assert } from '../../../base/assert.ts';
import type { NodeId } from '../../../model/ids.ts';
import type { SelectableNode } from '../../../model/shards/node-selector.ts';
import type { Owner } from '../../../model/shards/shard-map.ts';
import type { TaskSetInfo } from '../../../model/workloads/task-sets.ts';
import type { OwnerPair } from '../rules.ts';

/** The properties that a node publishes in its tags. */
export interface NodeTraits {
  /** The node's share of the shards, relative to the other nodes. */
  readonly weight: number;
  /** The node's zone. Nodes in the same zone may fail together, and all nodes without a zone count as one zone. */
  readonly zone: string;
  /**
   * Whether the node's application is failing its health check (`down`), has started to fail (`doubt`), or has not
   * passed it yet (`starting`). It is undefined if the application is healthy or is not checked.
   */
  readonly application?: 'down' | 'doubt' | 'starting' | undefined;
  /** Whether the node has shards that its application has been unable to load for a while. */
  readonly isLoading?: boolean;
  /** Whether gossip has declared the node failed. This never shortens the wait for its lease (O-27). */
  readonly hasFailed?: boolean;
  readonly deployment?: Deployment | undefined;
  /** The node's tags, for rules that select nodes by tag. */
  readonly tags?: ReadonlyMap<string, string> | undefined;
  /** The task sets that the node declares. It is undefined while they are not known. */
  readonly tasks?: readonly TaskSetInfo[] | undefined;
}

/** The deployment that a node was started with, which several nodes share. */
export interface Deployment {
  readonly name: string;
  /** The time at which the node's process started, in Unix milliseconds. */
  readonly startedMs: number;
}

export const NO_TRAITS: NodeTraits = { weight: 1, zone: '' };

/**
 * A `candidate` may gain and lose shards. A `frozen` target keeps exactly the shards that it has (O-18). A `leaving`
 * target loses all of its shards, as quickly as the move cap allows.
 */
export type TargetKind = 'candidate' | 'frozen' | 'leaving';

/** An owner in the new map. */
export interface Target {
  readonly pair: OwnerPair;
  /** The index of the owner in the previous map whose shards this target inherits, or -1 if there is none. */
  readonly from: number;
  readonly kind: TargetKind;
  /** The weight, which is 0 unless the target is a candidate. */
  readonly weight: number;
  readonly zone: string;
  readonly tags?: ReadonlyMap<string, string> | undefined;
  readonly tasks?: NodeTraits['tasks'];
  /** Whether another candidate belongs to a newer deployment. */
  readonly isOlder?: boolean;
}

/**
 * The maximum number of owners in a map. It is far more than one leader can grant leases to, and leaves enough spare
 * worker IDs to quarantine old ones.
 */
export const PLAN_OWNERS_MAX = 5_000;

export interface TargetRequest {
  /** The candidates, sorted by node ID, with at most one per node. */
  readonly candidates: readonly OwnerPair[];
  /** The previous owners that stay in the map without being candidates, keyed by index. */
  readonly kept: ReadonlyMap<number, 'frozen' | 'leaving'>;
  readonly traits: ReadonlyMap<NodeId, NodeTraits>;
  readonly older?: ReadonlySet<NodeId> | undefined;
}

/** Returns all owners in the new map, sorted by node ID. */
export function planTargets({ candidates, kept, traits, older }: TargetRequest, before: readonly Owner[]): Target[] {
  const targets: Target[] = [];
  const hasTraits = traits.size > 0;
  let from = 0;
  const addKeptBelow = (node: string | undefined): void => {
    for (; from < before.length && (node === undefined || (before[from] as Owner).node < node); from++) {
      const kind = kept.get(from);
      const pair = before[from] as Owner;
      const { zone, tags } = traits.get(pair.node) ?? NO_TRAITS;
      if (kind !== undefined) targets.push({ pair, from, kind, weight: 0, zone, tags });
    }
  };
  for (const candidate of candidates.slice(0, Math.max(0, PLAN_OWNERS_MAX - kept.size))) {
    addKeptBelow(candidate.node);
    const isOwner = before[from]?.node === candidate.node;
    assert(
      !(isOwner && kept.has(from)),
      'a node that is eligible for shards must not also be listed as a retained owner',
    );
    const { weight, zone, tags, tasks } = (hasTraits ? traits.get(candidate.node) : undefined) ?? NO_TRAITS;
    const isOlder = older?.has(candidate.node) === true;
    targets.push({ pair: candidate, from: isOwner ? from : -1, kind: 'candidate', weight, zone, tags, tasks, isOlder });
    if (isOwner) from += 1;
  }
  addKeptBelow(undefined);
  return targets;
}

/** Returns, for each previous owner, the target that inherits its shards, or -1 if there is none. */
export function targetOfOwners(targets: readonly Target[], ownerCount: number): Int32Array {
  const targetOf = new Int32Array(ownerCount).fill(-1);
  for (let i = 0; i < targets.length; i++) {
    const { from } = targets[i] as Target;
    if (from >= 0) targetOf[from] = i;
  }
  return targetOf;
}

export function selectable(targets: readonly Target[]): SelectableNode[] {
  return targets.map(({ pair, tags }) => ({ node: pair.node, tags }));
}
