/** When a request is sent again: if certainly no application has seen it, or if its sender declares it idempotent. */
import { backoffMs } from '../../base/backoff.ts';
import type { ClusterSource } from '../../model/cluster-source.ts';
import { RequestQueue } from '../../api/routing/request-queue.ts';
import type { RouteReason } from '../../api/routing/route-headers.ts';

/** Default time that a request waits for an owner that can be reached. */
export const PATIENCE_MS = 10_000;
/** Default number of requests that may wait at a time. */
const QUEUED_MAX = 1_000;

/** Redirects that are followed without a pause. After more, the nodes disagree about the owner, and the request waits. */
export const REDIRECTS_AT_ONCE_MAX = 3;
const PAUSE_MS_MIN = 20;
const PAUSE_MS_MAX = 500;

/** Refusals by a router that another attempt may avoid. Not `broken` (the owner may have begun), nor those that every node would repeat. */
const UNSEEN: ReadonlySet<RouteReason> = new Set<RouteReason>([
  'moved',
  'queue-full',
  'moving',
  'no-owner',
  'map-behind',
  'no-endpoint',
  'unreachable',
  'stopping',
]);

export function isUnseen(reason: RouteReason | undefined): reason is RouteReason {
  return reason !== undefined && UNSEEN.has(reason);
}

/** The pause after `failures` failed attempts. A change of the cluster ends it early. */
export function pauseMs(failures: number, chance: number): number {
  return backoffMs(failures, PAUSE_MS_MIN, PAUSE_MS_MAX) * (0.5 + chance / 2);
}

export function queueFor(options: { readonly source: ClusterSource; readonly queuedMax?: number }): RequestQueue {
  return new RequestQueue({ countMax: options.queuedMax ?? QUEUED_MAX }, (onChange) =>
    options.source.subscribe(onChange),
  );
}
