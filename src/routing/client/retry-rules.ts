/**
 * The rules for retries. A request is retried only if it is certain that no application has seen it, or if its sender
 * declares it idempotent.
 */
import { backoffMs, withJitter } from '../../base/backoff.ts';
import type { ClusterSource } from '../../model/node/cluster-source.ts';
import { RequestQueue } from '../shared/request-queue.ts';
import type { RouteReason } from '../shared/route-headers.ts';

/** The default time that a request waits for a reachable owner. */
export const OWNER_WAIT_TIMEOUT_MS = 10_000;
/** The default maximum number of waiting requests. */
const QUEUED_MAX = 1_000;

/**
 * The number of consecutive redirects to follow without a back-off. More redirects than this mean that the nodes
 * disagree about the owner, so the request waits.
 */
export const IMMEDIATE_REDIRECTS_MAX = 3;
const BACKOFF_MS_MIN = 20;
const BACKOFF_MS_MAX = 500;

/**
 * The router rejections that are safe and useful to retry. This excludes `broken`, because the owner may have started
 * processing the request, and rejections that every node would return.
 */
const RETRYABLE_REASONS: ReadonlySet<RouteReason> = new Set<RouteReason>([
  'moved',
  'queue-full',
  'moving',
  'no-owner',
  'map-behind',
  'no-endpoint',
  'unreachable',
  'stopping',
]);

export function isRetryableReason(reason: RouteReason | undefined): reason is RouteReason {
  return reason !== undefined && RETRYABLE_REASONS.has(reason);
}

/** Returns the back-off after `failures` failed attempts. A change in the cluster ends the back-off early. */
export function retryBackoffMs(failures: number, jitter: number): number {
  return withJitter(backoffMs(failures, BACKOFF_MS_MIN, BACKOFF_MS_MAX), jitter, { to: 1 });
}

export function queueFor(options: { readonly source: ClusterSource; readonly queuedMax?: number }): RequestQueue {
  return new RequestQueue({ countMax: options.queuedMax ?? QUEUED_MAX }, (onChange) =>
    options.source.subscribe(onChange),
  );
}
