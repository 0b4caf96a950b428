/**
 * Decides which nodes may be members, and which may take over a name. The SWIM core consults this policy before it
 * accepts a claim.
 */
import { equalBytes } from '../../base/bytes.ts';
import { TAG_CLUSTER_ID, TAG_DATA_ID } from '../../model/gossip/tags.ts';
import type { SwimClaim, SwimMember } from '../swim/messages.ts';
import { decodeTags } from '../../wire/serf/tags.ts';

/**
 * Returns a reason to reject a node with these tags, or undefined to accept it as a member. The function must be pure,
 * because it is called repeatedly for the same node.
 */
export type MergeFilter = (tags: ReadonlyMap<string, string>, name: string) => string | undefined;

export interface MergePolicyOptions {
  readonly selfName: string;
  readonly mergeFilter: MergeFilter | undefined;
  /**
   * Whether to reject names that are longer than 128 bytes or contain anything other than letters, digits, dashes and
   * dots, as newer Serf agents do.
   */
  readonly validatesNames: boolean;
  /** Returns the member with that name from SWIM's table. */
  readonly held: (name: string) => SwimMember | undefined;
}

const VALID_NAME = /^[A-Za-z0-9.-]{1,128}$/;
const NO_TAGS: ReadonlyMap<string, string> = new Map();

export class MergePolicy {
  readonly #selfName: string;
  readonly #mergeFilter: MergeFilter | undefined;
  readonly #validatesNames: boolean;
  readonly #held: (name: string) => SwimMember | undefined;

  constructor({ selfName, mergeFilter, validatesNames, held }: MergePolicyOptions) {
    this.#selfName = selfName;
    this.#mergeFilter = mergeFilter;
    this.#validatesNames = validatesNames;
    this.#held = held;
  }

  /**
   * Rejects the whole push/pull if any of its alive or suspect members is rejected, because two clusters must not
   * merge.
   */
  refuseMerge(claims: readonly SwimClaim[]): string | undefined {
    for (const claim of claims) {
      if (claim.state !== 'alive' && claim.state !== 'suspect') continue;
      const refusal = this.refuseAlive(claim);
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }

  refuseAlive(claim: SwimClaim): string | undefined {
    if (claim.name === this.#selfName) return undefined;
    if (this.#validatesNames && !VALID_NAME.test(claim.name))
      return `the name ${JSON.stringify(claim.name)} may only contain letters, digits, dashes and dots`;
    if (this.#mergeFilter === undefined) return undefined;
    const held = this.#held(claim.name);
    if (held !== undefined && equalBytes(held.meta, claim.meta)) return undefined;
    return this.#mergeFilter(decodeTags(claim.meta) ?? NO_TAGS, claim.name);
  }

  /**
   * Returns true if the claimant may take over the name. The name of a member that has failed or left is available to
   * any node. A current member's name is available only to the same node, meaning one with the same data ID that
   * restarted at another address before its failure was detected. A claim to this node's own name is never accepted
   * here, because it may come either from an earlier run or from a process that uses a copy of its data.
   */
  mayReclaim(held: SwimMember, claim: SwimClaim): boolean {
    if (held.name === this.#selfName) return false;
    return held.state === 'dead' || held.state === 'left' || isSameNode(held.meta, claim.meta);
  }
}

/**
 * Returns true if a process may take over the name of an unresponsive process before its failure is detected. Their
 * tags must show that both are funknodes in the same cluster. A plain Serf agent's name becomes available only after it
 * has failed, as in Serf.
 */
export function mayTakeOverName(heldMeta: Uint8Array, claimedMeta: Uint8Array): boolean {
  const held = decodeTags(heldMeta) ?? NO_TAGS;
  const claimed = decodeTags(claimedMeta) ?? NO_TAGS;
  if (!held.has(TAG_DATA_ID) || !claimed.has(TAG_DATA_ID)) return false;
  const cluster = claimed.get(TAG_CLUSTER_ID);
  // A node that restarted without its data does not belong to a cluster yet.
  return cluster === undefined || cluster === held.get(TAG_CLUSTER_ID);
}

export function isFunknode(meta: Uint8Array): boolean {
  return decodeTags(meta)?.has(TAG_DATA_ID) === true;
}

/** Returns true if two sets of tags belong to the same data directory. A data ID consists of 64 random bits. */
export function isSameNode(heldMeta: Uint8Array, claimedMeta: Uint8Array): boolean {
  const held = decodeTags(heldMeta) ?? NO_TAGS;
  const claimed = decodeTags(claimedMeta) ?? NO_TAGS;
  const dataId = held.get(TAG_DATA_ID);
  if (dataId === undefined || dataId !== claimed.get(TAG_DATA_ID)) return false;
  const cluster = held.get(TAG_CLUSTER_ID);
  const claimedCluster = claimed.get(TAG_CLUSTER_ID);
  // A node that did not belong to a cluster may have joined one in the meantime.
  return cluster === undefined || claimedCluster === undefined || cluster === claimedCluster;
}
