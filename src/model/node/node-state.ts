/** The states and roles that a node reports. The names are the same as in clusterfunk. */

export type NodeState =
  /** The node has not been started. */
  | 'Invalid'
  /** The node is opening its data and its sockets. */
  | 'Starting'
  /** The node takes part in gossip, but does not belong to a cluster yet or has not received its shards yet. */
  | 'Joining'
  /** No leader is known, or no leader has confirmed this node's lease recently. */
  | 'Voting'
  /** There is no shard map yet, or a new one has been proposed. Shards that are not moving are still served. */
  | 'Resharding'
  /** The cluster has a leader and an active shard map, and this node's lease is valid if it owns shards. */
  | 'Operational'
  /** The node's shards are being moved to other nodes. */
  | 'Draining'
  /** The node is leaving the cluster. */
  | 'Stopping';

/**
 * A node's current role. A `NonVoter` is a learner, or follows the log without a vote. A `NonMember` only takes part in
 * gossip. The role is `Unknown` until the node belongs to a cluster.
 */
export type NodeRole = 'Unknown' | 'Follower' | 'Leader' | 'NonVoter' | 'NonMember';

/** The role that the operator configured for the node (`--role`). */
export type NodeKind = 'voter' | 'non-voter' | 'non-member';
