/**
 * Decides what happens when two clusters with the same name meet. The rows are those of the table in raft.md 9.8.
 * Both sides decide from each other's tags, so that clusters that both continue never share their gossip.
 */
import type { ClusterClaim } from '../../../model/cluster/cluster-claim.ts';
import {
  areRelated,
  ESTABLISHED_VOTERS,
  fingerprintOf,
  type MergeStatus,
} from '../../../model/cluster/merge-status.ts';

export interface Party extends MergeStatus {
  readonly clusterId: string;
  readonly hasYielded: boolean;
}

/** With `compare`, the claims decide. */
export type Verdict = 'ignore' | 'yield' | 'prevail' | 'compare';

/** What a node knows about its own cluster, apart from its claim. */
export interface OwnCluster {
  readonly status: MergeStatus;
  /** The end of the log. A restore raises it far above the original's. */
  readonly lastIndex: number;
}

/** Returns what `ours` does about `theirs`. The other side reaches the matching verdict. */
export function verdictFor(ours: Party, theirs: Party): Verdict {
  const either = (wins: (one: Party, other: Party) => boolean): Verdict | undefined =>
    wins(ours, theirs) ? 'prevail' : wins(theirs, ours) ? 'yield' : undefined;
  const settled = either((_, other) => other.hasYielded) ?? either(hasReplaced);
  if (settled !== undefined) return settled;
  if (areCopyAndOriginal(ours, theirs)) {
    if (ours.profile && theirs.profile) return either(isLargerOriginal) ?? 'ignore';
    // Without a profile, only the claim shows whether a cluster is a replacement.
    return isRestoredCopy(ours) || isRestoredCopy(theirs) ? 'ignore' : 'compare';
  }
  if (mayYield(ours, theirs) && mayYield(theirs, ours)) return 'compare';
  return either((one, other) => mayYield(other, one) && overrules(one, other)) ?? 'ignore';
}

/** Returns true if this cluster must yield, given both claims and the status that one of the other nodes publishes. */
export function mustYield(own: OwnCluster, ours: ClusterClaim, status: MergeStatus, theirs: ClusterClaim): boolean {
  if (!theirs.isLed || theirs.yieldsTo !== undefined) return false;
  if (ours.yieldsTo !== undefined || theirs.replaces.includes(ours.clusterId)) return true;
  // A node that has just joined a copy does not publish its origin yet.
  if (ours.replaces.includes(theirs.clusterId) || status.origin === '') return false;
  const we = { ...own.status, clusterId: ours.clusterId, hasYielded: false };
  const they = { ...status, clusterId: theirs.clusterId, hasYielded: false };
  const verdict = verdictFor(we, they);
  if (verdict !== 'yield' && !(verdict === 'compare' && prevails(theirs, ours))) return false;
  if (areCopyAndOriginal(we, they))
    return isRestoredCopy(we) && ours.voters === 1 && theirs.voters > 1 && own.lastIndex > theirs.mapIndex;
  // Without a profile, the other cluster's hash and shard count may differ.
  return we.profile?.contents !== 'shards' || we.profile.layout === they.profile?.layout;
}

/** Ranks two clusters that could both yield. For any two different clusters, exactly one prevails. */
export function prevails(one: ClusterClaim, other: ClusterClaim): boolean {
  const isReplaced = one.replaces.includes(other.clusterId);
  if (isReplaced !== other.replaces.includes(one.clusterId)) return isReplaced;
  const contents = [one.contents, other.contents];
  if (contents.includes('data') && contents.includes('new')) return one.contents === 'data';
  if (one.voters !== other.voters) return one.voters > other.voters;
  if (one.learners !== other.learners) return one.learners > other.learners;
  if (one.hasKeys !== other.hasKeys) return one.hasKeys;
  if (one.mapIndex !== other.mapIndex) return one.mapIndex > other.mapIndex;
  return one.clusterId < other.clusterId;
}

export function isEstablished({ profile }: Pick<MergeStatus, 'profile'>): boolean {
  return profile !== undefined && profile.voters >= ESTABLISHED_VOTERS && profile.contents !== 'new';
}

/** Returns true for a cluster that was restored without `--replace`. */
export function isRestoredCopy({ profile }: MergeStatus): boolean {
  return profile !== undefined && profile.generation > 0 && profile.replaces.length === 0;
}

export function isCopyOf(copy: MergeStatus, original: MergeStatus): boolean {
  const isLater = (copy.profile?.generation ?? 0) > (original.profile?.generation ?? 0);
  return isRestoredCopy(copy) && isLater && areRelated(copy, original);
}

function hasReplaced({ profile }: Party, { clusterId }: Party): boolean {
  return profile?.replaces.includes(fingerprintOf(clusterId)) === true;
}

/** Two replacements for the same cluster are not copies, because an operator meant each to be the only one. */
function areCopyAndOriginal(one: Party, other: Party): boolean {
  return areRelated(one, other) && !one.profile?.replaces.some((id) => other.profile?.replaces.includes(id));
}

function isLargerOriginal(one: Party, other: Party): boolean {
  return isCopyOf(other, one) && other.profile?.voters === 1 && (one.profile?.voters ?? 0) > 1;
}

function isClosedTo(one: Party, other: Party): boolean {
  return one.mode === 'closed' && !areRelated(one, other);
}

function mayYield(one: Party, other: Party): boolean {
  const ours = one.profile?.layout;
  const theirs = other.profile?.layout;
  // A cluster without data would join the other one automatically, and its application's keys would change shards.
  const wouldRehash = one.profile?.contents === 'shards' && Boolean(ours && theirs) && ours !== theirs;
  return !isEstablished(one) && !isClosedTo(one, other) && !wouldRehash;
}

/** Returns true if a cluster that cannot yield stops the other one, instead of ignoring it. */
function overrules(one: Party, other: Party): boolean {
  if (isClosedTo(one, other)) return other.mode === 'open';
  // An idle laptop with another hash must not dissolve the three machines that were just set up beside it.
  return (
    isEstablished(one) || (other.profile?.contents === 'new' && other.profile.voters <= (one.profile?.voters ?? 0))
  );
}
