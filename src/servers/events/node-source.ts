/** A `ClusterSource` for a node in this process. It rereads the node's view only after a change. */
import { Listeners } from '../../base/listeners.ts';
import { type ClusterState, type ClusterSource, reuseUnchanged } from '../../model/node/cluster-source.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { timersOf } from '../../api/timers-of.ts';
import type { Timer, Timers } from '../../model/ports/timers.ts';

export class NodeSource implements ClusterSource {
  readonly #handle: NodeHandle;
  readonly #listeners: Listeners = new Listeners();
  readonly #unsubscribe: () => void;
  #clusterState: ClusterState | undefined;
  #isStale = false;
  #soon: Timer | undefined;
  #hasStopped = false;

  /** Subscribes to the node until `close` is called. */
  constructor(handle: NodeHandle) {
    this.#handle = handle;
    this.#unsubscribe = handle.subscribe((event) => this.#onEvent(event));
  }

  get timers(): Timers {
    return timersOf(this.#handle);
  }

  /** Whether the node has stopped. */
  get hasStopped(): boolean {
    return this.#hasStopped;
  }

  clusterState(): ClusterState {
    // Reading the view may involve another thread, so it is cached until the next change.
    if (this.#clusterState === undefined || this.#isStale)
      this.#clusterState = reuseUnchanged(this.#clusterState, this.#read());
    this.#isStale = false;
    return this.#clusterState;
  }

  subscribe(listener: () => void): () => void {
    return this.#listeners.add(listener);
  }

  close(): void {
    this.#unsubscribe();
    this.#soon?.cancel();
    this.#listeners.clear();
  }

  #read(): ClusterState {
    const { clusterName, clusterId, leader, members, shardMap } = this.#handle.view();
    return { clusterName, clusterId, leader, members, shardMap };
  }

  #onEvent(event: NodeEvent): void {
    if (event.kind === 'stopped') this.#hasStopped = true;
    if (!changesClusterState(event)) return;
    this.#isStale = true;
    // Send one notification for all events in a turn.
    this.#soon ??= this.timers.soon(() => {
      this.#soon = undefined;
      this.#listeners.call();
    });
  }
}

function changesClusterState(event: NodeEvent): boolean {
  switch (event.kind) {
    case 'memberJoined':
    case 'memberLeft':
    case 'memberFailed':
    case 'memberUpdated':
    case 'memberReaped':
    case 'endpointChanged':
    case 'leaderChanged':
    case 'leaderLost':
    case 'shardMapChanged':
    case 'stateChanged':
    case 'eventsForgotten':
    case 'stopped':
      return true;
    default:
      return false;
  }
}
