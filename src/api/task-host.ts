/** Connects a node with the task sets that the application runs on it. */
import type { Ownership } from '../model/shards/shard-map.ts';
import type { TaskSetInfo } from '../model/workloads/task-sets.ts';
import type { NodeHandle } from './node-handle.ts';

export interface HostedTaskSet extends TaskSetInfo {
  /** Called when a result of `owns` may have changed, possibly in the middle of the node's own work. */
  onOwnershipChange(): void;
}

export interface TaskHost {
  readonly sets: Map<string, HostedTaskSet>;
  /** Returns undefined until the node has started. */
  handle(): NodeHandle | undefined;
  isStopping(): boolean;
  /** Returns true if no other node can be serving the shard. Unlike `owns`, this remains true during a release. */
  isExclusive(ownership: Ownership): boolean;
  /** Writes to the node's log. `event` defaults to `tasks`. */
  warn(text: string, event?: string): void;
  /** Keeps a test cluster's clock from skipping ahead until `work` has settled, because tasks run in real time. */
  inRealTime?: <Result>(work: Promise<Result>) => Promise<Result>;
}

/** The symbol is global, because a framework can bundle several copies of this package into one process. */
const TASK_HOST: unique symbol = Symbol.for('funknode.taskHost');

export function provideTaskHost(node: object, host: TaskHost): void {
  Object.defineProperty(node, TASK_HOST, { value: host });
}

/** Returns the host of a `FunkNode`, or undefined for any other value. */
export function taskHostOf(node: unknown): TaskHost | undefined {
  return (node as { readonly [TASK_HOST]?: TaskHost } | undefined)?.[TASK_HOST];
}
