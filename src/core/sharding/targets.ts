/**
 * The targets of a plan: the owners of the map that is being planned. These are all nodes that may get shards, and present owners that keep
 * theirs because they are silent, or still give theirs away.
 */
import { assert } from '../../base/assert.ts';
import type { NodeId } from '../../model/ids.ts';
import type { Owner } from '../../model/shard-map.ts';
import type { OwnerPair } from './rules.ts';

/** What a node says of itself in its tags. */
export interface NodeTraits {
  /** Its share of the shards, relative to the other nodes. */
  readonly weight: number;
  /** Nodes of one zone may fail together. Nodes that name none are in one zone. */
  readonly zone: string;
  /** Its application fails its check, has begun to, or has not worked yet; undefined if it works, or is not checked. */
  readonly application?: 'down' | 'doubt' | 'starting' | undefined;
  readonly deployment?: Deployment | undefined;
  /** For rules that name nodes by their tags. */
  readonly tags?: ReadonlyMap<string, string> | undefined;
}

/** What a node was started with; several nodes have the same one. */
export interface Deployment {
  readonly name: string;
  /** When the process of this node began, in milliseconds since 1970. */
  readonly startedMs: number;
}

export const NO_TRAITS: NodeTraits = { weight: 1, zone: '' };

/**
 * `candidate` may get and lose shards; `pinned` keeps exactly what it has (O-18); `leaving` loses all, as fast as the cap on moves allows.
 */
export type TargetKind = 'candidate' | 'pinned' | 'leaving';

/** One owner of the new map. */
export interface Target {
  readonly pair: OwnerPair;
  /** Index of the owner in the previous map whose shards it continues with; -1 for none. */
  readonly from: number;
  readonly kind: TargetKind;
  /** 0 unless it is a candidate. */
  readonly weight: number;
  readonly zone: string;
  readonly tags?: ReadonlyMap<string, string> | undefined;
  /** Another candidate is of a newer deployment. */
  readonly isOlder?: boolean;
}

/** Owners of one map: far more than one leader can grant leases to, and enough worker ids remain to keep old ones in quarantine. */
export const PLAN_OWNERS_MAX = 5_000;

export interface TargetRequest {
  /** Sorted by node id, each node once. */
  readonly candidates: readonly OwnerPair[];
  /** Previous owners that stay in the map without being candidates, by index. */
  readonly kept: ReadonlyMap<number, 'pinned' | 'leaving'>;
  readonly traits: ReadonlyMap<NodeId, NodeTraits>;
  readonly older?: ReadonlySet<NodeId> | undefined;
}

/** All owners of the new map, sorted by node id. */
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
      'a node that is eligible for shards must not also be retained for another reason',
    );
    const { weight, zone, tags } = (hasTraits ? traits.get(candidate.node) : undefined) ?? NO_TRAITS;
    const isOlder = older?.has(candidate.node) === true;
    targets.push({ pair: candidate, from: isOwner ? from : -1, kind: 'candidate', weight, zone, tags, isOlder });
    if (isOwner) from += 1;
  }
  addKeptBelow(undefined);
  return targets;
}

/** Per previous owner: the target that continues with its shards; -1 for none. */
export function targetOfOwners(targets: readonly Target[], ownerCount: number): Int32Array {
  const targetOf = new Int32Array(ownerCount).fill(-1);
  for (let i = 0; i < targets.length; i++) {
    const { from } = targets[i] as Target;
    if (from >= 0) targetOf[from] = i;
  }
  return targetOf;
}
