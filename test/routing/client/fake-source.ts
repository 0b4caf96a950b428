/** A fake cluster source. The test controls its contents and when it notifies listeners. */
import { Listeners } from '../../../src/base/listeners.ts';
import type { ClusterState, ClusterSource } from '../../../src/model/node/cluster-source.ts';
import type { ClusterId, NodeId } from '../../../src/model/ids.ts';
import { type FakeMember, fakeMember } from '../../fake-node-handle.ts';

export class FakeSource implements ClusterSource {
  readonly #listeners: Listeners = new Listeners();
  #picture: ClusterState | undefined;

  get listenerCount(): number {
    return this.#listeners.size;
  }

  clusterState(): ClusterState | undefined {
    return this.#picture;
  }

  subscribe(listener: () => void): () => void {
    return this.#listeners.add(listener);
  }

  /** Merges the given fields into the current state, and notifies all listeners. */
  show(patch: Partial<ClusterState>): void {
    const nothing: ClusterState = {
      clusterName: 'demo',
      clusterId: 'AAAAAAAAAAAAAAAAAAAAAA' as ClusterId,
      leader: 'n1' as NodeId,
      members: [],
      shardMap: undefined,
    };
    this.#picture = { ...(this.#picture ?? nothing), ...patch };
    this.#listeners.call();
  }

  /** Sets the cluster's nodes from a map of node names to tags. */
  showNodes(
    nodes: Readonly<Record<string, Readonly<Record<string, string>>>>,
    status: FakeMember['status'] = 'alive',
  ): void {
    const members = Object.entries(nodes).map(([name, tags], at) => fakeMember({ name, tags, status }, at + 1));
    this.show({ members: members.sort((a, b) => (a.name < b.name ? -1 : 1)) });
  }

  tellAgain(): void {
    this.#listeners.call();
  }
}
