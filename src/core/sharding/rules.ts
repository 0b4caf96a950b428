/**
 * The decisions that prevent a shard from having two owners, each expressed as a pure function. They are kept separate
 * so that the model test can replace any of them with a planted bug and show that the bug is detected
 * (docs/internals/ownership.md section 8). All other callers use `OWNERSHIP_RULES`.
 */
import { type Boot, isAttachedBoot, type LogIndex } from '../../model/ids.ts';
import type { OwnerPair } from '../../model/shards/shard-map.ts';

export type { OwnerPair } from '../../model/shards/shard-map.ts';

/** A process, and the earlier process that held the lock on its data directory, if that is known (O-13). */
export interface LockHolder extends OwnerPair {
  readonly exitedBoot?: Boot | undefined;
}

export interface OwnershipRules {
  /** Returns true if both are the same process. A restarted process is a different owner (section 1). */
  isSameOwner(a: OwnerPair, b: OwnerPair): boolean;
  /** Returns true if the maps allow serving a shard (O-1). `byPending` is undefined if no map is pending. */
  mayServe(byActive: boolean, byPending: boolean | undefined): boolean;
  /** Returns the time from which a granted lease is measured (O-2). */
  grantCountsFrom(grant: { readonly sentAt: number; readonly receivedAt: number }): number;
  /**
   * Returns the duration of a granted lease (O-24). `stated` is the duration in the grant, and `initial` is the one
   * that the cluster was created with.
   */
  grantDuration(ms: { readonly stated: number | undefined; readonly initial: number }): number;
  /** Returns true if a new leader keeps its grant or its outstanding renewals when it becomes ready (O-3). */
  keepsAtReadiness(what: 'grant' | 'openRequests'): boolean;
  /** Returns true if the leader may grant leases (O-9). */
  mayGrant(leader: { readonly isReady: boolean; readonly isSuspended: boolean; readonly holdsLease: boolean }): boolean;
  /**
   * Returns the minimum map version that a holder must have applied to be granted a lease (O-11). `active` is the
   * version of the active map, and `appended` is the latest version whose commit has been appended.
   */
  floor(versions: { readonly active: LogIndex; readonly appended: LogIndex }): LogIndex;
  /** Returns true if the lock that `newer` holds proves that `older`, which has the same node ID, is dead (O-13). */
  isProvenDead(older: OwnerPair, newer: LockHolder): boolean;
  /** Returns true if an application may still serve under this boot ID after the given event at its node (O-36). */
  mayOutlive(boot: Boot, event: 'exit' | 'stop' | 'leadership'): boolean;
  /**
   * Returns the time after which no process with the previous leader's node ID holds a grant from an earlier leader
   * (O-15). `ledAt` is a time at which the previous leader had been elected.
   */
  priorGrantsEndAt(times: { readonly ledAt: number; readonly waitMs: number }): number;
  /** Returns the latest time at which this leader or an earlier one may have granted the holder a lease (O-14). */
  lastGrantAt(times: { readonly electedAt: number; readonly recordedAt: number | undefined }): number;
  /**
   * Returns the time after which no holder relies on a longer lease than the current one (O-26). `since` is the time
   * from which this leader has granted only the current lease.
   */
  longLeasesEndAt(times: { readonly since: number; readonly waitMs: number }): number;
  /** Returns true if `released`, as reported by a holder, acknowledges the map `version` (O-17). */
  isAcknowledged(released: LogIndex, version: LogIndex): boolean;
}

export const OWNERSHIP_RULES: OwnershipRules = {
  isSameOwner: (a, b) => a.node === b.node && a.boot === b.boot,
  mayServe: (byActive, byPending) => byActive && byPending !== false,
  grantCountsFrom: (grant) => grant.sentAt,
  grantDuration: (ms) => ms.stated ?? ms.initial,
  keepsAtReadiness: () => false,
  mayGrant: (leader) => leader.isReady && !leader.isSuspended && leader.holdsLease,
  floor: (versions) => (versions.active > versions.appended ? versions.active : versions.appended),
  isProvenDead: (older, newer) => older.boot === newer.exitedBoot,
  mayOutlive: isAttachedBoot,
  priorGrantsEndAt: (times) => times.ledAt + times.waitMs,
  lastGrantAt: (times) => Math.max(times.electedAt, times.recordedAt ?? Number.NEGATIVE_INFINITY),
  longLeasesEndAt: (times) => times.since + times.waitMs,
  isAcknowledged: (released, version) => released === version,
};
