/**
 * What clients see of a cluster that has stopped in favor of another. Its nodes present neither a leader nor a cluster
 * ID, because a client of any version would otherwise choose the cluster that has most of its endpoints.
 */
import type { ClusterId } from '../ids.ts';
import type { NodeView } from '../node/node-view.ts';

/**
 * On the management and etcd ports, a gRPC health check of this service passes only in a stopped cluster. The two
 * trailers then have the IDs, in the form that the port uses.
 */
export const STOPPED_SERVICE = 'funk.Stopped';
export const STOPPED_ID_KEY = 'funk-stopped-cluster-id';
export const SUCCESSOR_ID_KEY = 'funk-successor-id';

/** Returns the ID by which clients choose and keep their cluster. */
export function presentedClusterId(view: Pick<NodeView, 'clusterId' | 'supersededBy'>): ClusterId | undefined {
  return view.supersededBy === undefined ? view.clusterId : undefined;
}

/** Returns the trailers for {@link STOPPED_SERVICE}, or undefined if the cluster has not stopped. */
export function stoppedTrailers(
  { clusterId, supersededBy }: Pick<NodeView, 'clusterId' | 'supersededBy'>,
  format: (id: ClusterId) => string = String,
): Readonly<Record<string, string>> | undefined {
  if (clusterId === undefined || supersededBy === undefined) return undefined;
  return { [STOPPED_ID_KEY]: format(clusterId), [SUCCESSOR_ID_KEY]: format(supersededBy) };
}

/** Returns the reason for refusing a request. */
export function stoppedReason(successor: ClusterId): string {
  return (
    'this cluster has stopped and serves only stale reads: ' +
    `it was superseded by cluster ${successor}, which has the same name`
  );
}
