/** Which nodes may be members, and which may take over a name. The SWIM core asks before it accepts a claim. */
import { equalBytes } from '../../base/bytes.ts';
import { TAG_CLUSTER_ID, TAG_DATA_ID } from '../../model/tags.ts';
import type { SwimClaim, SwimMember } from '../swim/messages.ts';
import { decodeTags } from '../../wire/serf/tags.ts';

/**
 * Why a node with these tags must not be a member here; undefined if it may. Must be a pure function: it is called repeatedly for the same node.
 */
export type MergeFilter = (tags: ReadonlyMap<string, string>, name: string) => string | undefined;

export interface MergePolicyOptions {
  readonly selfName: string;
  readonly mergeFilter: MergeFilter | undefined;
  /** Refuse names with other characters than letters, digits, dashes and dots, or with more than 128 bytes, as newer Serf agents do. */
  readonly validatesNames: boolean;
  /** The member with that name in SWIM's table. */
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

  /** Refuses the whole push/pull if it has one present member that is refused: two clusters must not merge. */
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
   * The name of a gone member is free. The name of a present member is free only for the same node: one with the same data id, restarted at
   * another address before its failure was detected. A claim to our own name may be of our past or of a process that runs from a copy of our
   * data: the claim alone does not tell.
   */
  mayReclaim(held: SwimMember, claim: SwimClaim): boolean {
    if (held.name === this.#selfName) return false;
    return held.state === 'dead' || held.state === 'left' || isSameNode(held.meta, claim.meta);
  }
}

/**
 * Whether a process may take over the name of one that does not answer, before its failure is detected: both must be funknodes of one cluster,
 * by their tags. The name of a plain Serf agent is free only after its failure, as among Serf agents.
 */
export function mayFollow(heldMeta: Uint8Array, claimedMeta: Uint8Array): boolean {
  const held = decodeTags(heldMeta) ?? NO_TAGS;
  const claimed = decodeTags(claimedMeta) ?? NO_TAGS;
  if (!held.has(TAG_DATA_ID) || !claimed.has(TAG_DATA_ID)) return false;
  const cluster = claimed.get(TAG_CLUSTER_ID);
  // A node that was restarted without data has no cluster yet.
  return cluster === undefined || cluster === held.get(TAG_CLUSTER_ID);
}

export function isFunknode(meta: Uint8Array): boolean {
  return decodeTags(meta)?.has(TAG_DATA_ID) === true;
}

/** Whether two sets of tags are of one data directory: a data id is 64 random bits. */
export function isSameNode(heldMeta: Uint8Array, claimedMeta: Uint8Array): boolean {
  const held = decodeTags(heldMeta) ?? NO_TAGS;
  const claimed = decodeTags(claimedMeta) ?? NO_TAGS;
  const dataId = held.get(TAG_DATA_ID);
  if (dataId === undefined || dataId !== claimed.get(TAG_DATA_ID)) return false;
  const cluster = held.get(TAG_CLUSTER_ID);
  const claimedCluster = claimed.get(TAG_CLUSTER_ID);
  // A node without a cluster may have joined one since.
  return cluster === undefined || claimedCluster === undefined || cluster === claimedCluster;
}
