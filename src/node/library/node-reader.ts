/**
 * A node's own cluster reader. It reads the node's view and, for a `non-member`, gets the leader and the shard map from
 * a member.
 */
import { ClusterReader } from '../../client/cluster-reader.ts';
import { NodeSource } from '../../servers/events/node-source.ts';
import type { ClusterCredentials } from '../../client/client-options.ts';
import { ClusterWatch } from '../../client/cluster-watch.ts';
import { type ClusterState, type ClusterSource, reuseUnchanged } from '../../model/node/cluster-source.ts';
import { TAG_EP_MANAGEMENT, TAG_ROLE } from '../../model/gossip/tags.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { SystemRandom } from '../../io/system-random.ts';

/** Creates a reader for a node. `credentials` returns the credentials that a secured node presents to other nodes. */
export function createNodeReader(
  handle: NodeHandle,
  credentials: () => ClusterCredentials | undefined = () => undefined,
): ClusterReader {
  const own = new NodeSource(handle);
  const source = handle.view().kind === 'non-member' ? new NonMemberSource(own, credentials) : own;
  const reader = new ClusterReader({
    source,
    close: async () => {
      own.close();
      if (source instanceof NonMemberSource) await source.close();
    },
    watched: () => (source instanceof NonMemberSource ? source.watched : undefined),
  });
  // A stopped node's state never changes again, so close the streams.
  own.subscribe(() => {
    if (own.hasStopped) void reader.close();
  });
  return reader;
}

/** Combines the members from this node's gossip with the leader and the shard map from a member that has them. */
class NonMemberSource implements ClusterSource {
  readonly #own: NodeSource;
  readonly #watch: ClusterWatch;
  #parts: readonly [ClusterState, ClusterState | undefined] | undefined;
  #combinedState: ClusterState | undefined;

  constructor(own: NodeSource, credentials: () => ClusterCredentials | undefined) {
    this.#own = own;
    this.#watch = new ClusterWatch({
      contacts: () => managementAddresses(own.clusterState()),
      random: new SystemRandom(),
      clusterName: own.clusterState().clusterName,
      credentials,
    });
    this.#watch.start();
  }

  get watched(): string | undefined {
    return this.#watch.stats().watched;
  }

  clusterState(): ClusterState {
    const own = this.#own.clusterState();
    const seen = this.#watch.clusterState();
    if (this.#combinedState === undefined || this.#parts?.[0] !== own || this.#parts[1] !== seen) {
      const { clusterId, leader, shardMap } = seen ?? own;
      this.#combinedState = reuseUnchanged(this.#combinedState, { ...own, clusterId, leader, shardMap });
      this.#parts = [own, seen];
    }
    return this.#combinedState;
  }

  subscribe(listener: () => void): () => void {
    const unsubscribers = [this.#own.subscribe(listener), this.#watch.subscribe(listener)];
    return () => {
      for (const end of unsubscribers) end();
    };
  }

  close(): Promise<void> {
    return this.#watch.close();
  }
}

/** Returns the management addresses of the members that have the shard map. */
function managementAddresses({ members }: ClusterState): string[] {
  return members.flatMap(({ status, tags }) => {
    const role = tags.get(TAG_ROLE);
    const address = tags.get(TAG_EP_MANAGEMENT);
    const followsLog = role === 'voter' || role === 'non-voter';
    return status === 'alive' && address !== undefined && followsLog ? [address] : [];
  });
}
