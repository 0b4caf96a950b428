/** Records that this node's cluster has stopped serving in favor of another cluster with the same name. */
import type { Endpoint } from '../endpoint.ts';
import type { ClusterId, NodeId } from '../ids.ts';

export interface Yielded {
  readonly ours: ClusterId;
  readonly to: ClusterId;
  /** A node in the other cluster, and its gossip address if that is known. */
  readonly node: NodeId;
  readonly gossip: Endpoint | undefined;
}
