/**
 * The interface between a `FunkNode` and what is built on it: tasks, recipes, routers and entities. Besides this, they
 * use only the node's public API and its `NodeHandle`.
 */
import type { TlsIdentity } from '../io/tls/tls-identity.ts';
import type { ShardId } from '../model/ids.ts';
import type { Timers } from '../model/ports/timers.ts';
import type { Ownership, ShardMap } from '../model/shards/shard-map.ts';
import type { EntityOutcome, EntityRequest } from '../model/workloads/entity-requests.ts';
import type { TaskPage, TaskRequest } from '../model/workloads/task-requests.ts';
import type { TaskSetInfo } from '../model/workloads/task-sets.ts';
import type { NodeHandle } from './node-handle.ts';

/** `Simulated` is what the layer that uses the host needs from a test cluster, besides `Simulation`. */
export interface NodeHost<Simulated extends object = object> {
  /** The parts that stop with the node. */
  readonly parts: Set<NodePart>;
  /** The node's task sets, by name. */
  readonly taskSets: Map<string, HostedTaskSet>;
  /** The number of runs that the node's tasks have started. */
  taskRuns: number;
  /** The runs that have outlasted `releaseTimeout` and have still not returned, by `SET/KEY`. They outlive their set. */
  readonly hungTasks: Map<string, { readonly token: number; readonly returned: Promise<void> }>;
  /** The node's entities, by the `name` in their options. */
  readonly entityServices: Map<string, EntityService>;
  /** It is set only in a test cluster, before the application gets the node. */
  simulation?: Simulation & Simulated;

  /** Returns undefined until the node has started. */
  handle(): NodeHandle | undefined;
  /** Returns undefined until the node has started. */
  ownerships(): HostedOwnerships | undefined;
  /** Returns undefined until the node has started, and if it is not secured. */
  tlsIdentity(): TlsIdentity | undefined;
  /** Calls `listener` as soon as the node has a handle, which may be immediately. */
  whenStarted(listener: () => void): void;
  /** Returns whether `node.stop()` has been called. */
  isStopping(): boolean;
  /** Writes to the node's log, or emits a process warning if there is no logger. */
  warn(topic: string, text: string): void;
}

/** `FunkNode.stop` calls these methods in order. None of them throws or rejects, and each limits its own time. */
export interface NodePart {
  /** Stops starting new work. It may be called more than once, and long before `finishWork`. */
  stopTakingWork?(): void;
  /** Resolves when the running work has finished or has been aborted. Meanwhile, the shards may move. */
  finishWork?(): Promise<void>;
  /** Resolves when no other stopping node needs this one for its own work. All parts have finished theirs by now. */
  awaitOtherNodes?(): Promise<void>;
  /** Waits for the last requests. The node no longer serves shards, but the recipes still work. */
  finishRequests?(): Promise<void>;
  /** Releases what the part holds in the store. The node is still a member. */
  release?(): Promise<void>;
  /** Frees everything else, after the node has stopped. */
  dispose?(): void;
  /** Replaces all other steps if the node has stopped itself, as after `serf leave` or a failure. */
  onNodeLost?(): void;
}

export interface HostedTaskSet {
  /** What the node publishes about the set. */
  readonly info: TaskSetInfo;
  /** Called when a result of `owns` may have changed, possibly in the middle of the node's own work. */
  onOwnershipChange(): void;
  /** Executes an operator's request. */
  manage(request: TaskRequest): TaskPage | undefined;
  stop(): Promise<void>;
}

export interface EntityService {
  /** The value for the tag `fn.entities`. */
  readonly state: string | undefined;
  /** The reason why the cluster refuses these entities, if it does. */
  readonly refusal: Error | undefined;
  /** Executes an operator's request. It never rejects. */
  manage(request: EntityRequest): Promise<EntityOutcome>;
}

/** What tasks and entities need besides `owns`, to finish their work during a release. */
export interface HostedOwnerships {
  /** The latest shard map that this thread knows of. `owns` can be ahead of it, so compare the epochs. */
  readonly map: ShardMap | undefined;
  /**
   * Works like `ownership.hold()`, but causes no warning if it delays a release, because a task set names its slow tasks
   * itself. `findHeld` ignores an entity's hold. Otherwise, a steady flow of calls would prolong the release.
   */
  hold(ownership: Ownership, holder: 'task' | 'entity'): () => void;
  /** Returns true if no other node can be serving the shard. Unlike `owns`, this remains true during a release. */
  isExclusive(ownership: Ownership): boolean;
  /**
   * Returns a shard's ownership if its release is waiting for the application's holds, on this or another shard, and has
   * time left for another entity call. The holder, such as a routed request, may be waiting for that call.
   */
  findHeld(shard: ShardId): Ownership | undefined;
  /** Returns whether the application holds a shard that is being released. */
  isReleaseHeld(): boolean;
}

/** What a test cluster supplies in place of real clocks, sockets and disks. */
export interface Simulation {
  /** The timers for the sleeps and restart delays of tasks, which count the jumps of a long `advance`. */
  readonly taskTimers: Pick<Timers, 'after'>;
  /** Keeps the cluster's clock from skipping ahead until `work` has settled, because tasks run in real time. */
  inRealTime<Result>(work: Promise<Result>): Promise<Result>;
}

/**
 * The symbol is global, because a framework can bundle several copies of this package into one process. For the same
 * reason, nothing that passes through the host may be checked with `instanceof`.
 */
const HOST: unique symbol = Symbol.for('funknode.host');

export function provideHost(node: object, host: NodeHost): void {
  Object.defineProperty(node, HOST, { value: host });
}

/** Returns the host of a `FunkNode`, or undefined for any other value. */
export function findHost<Simulated extends object = object>(node: unknown): NodeHost<Simulated> | undefined {
  return (node as { readonly [HOST]?: NodeHost<Simulated> } | undefined)?.[HOST];
}

/** Returns the host of a value that is known to be a `FunkNode`. */
export function hostOf<Simulated extends object = object>(node: object): NodeHost<Simulated> {
  const host = findHost<Simulated>(node);
  if (host === undefined) throw new TypeError('the node comes from another version of funknode');
  return host;
}
