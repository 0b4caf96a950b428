/** Connects a node with what the application has built on it, so that `node.stop()` can stop it in the right order. */

/** `FunkNode.stop` calls these methods in order. None of them throws or rejects, and each limits its own time. */
export interface NodePart {
  /**
   * Stops starting new work. It may be called more than once, and long before `finishWork`. With `isServingRequests`,
   * no rejection may be delayed, because a request is waiting for it.
   */
  stopTakingWork(isServingRequests?: boolean): void;
  /** Resolves when the running work has finished or has been aborted. Meanwhile, the shards may move. */
  finishWork(): Promise<void>;
  /** Resolves when no other stopping node needs this one for its own work. All parts have finished theirs by now. */
  awaitOtherNodes(): Promise<void>;
  /** Waits for the last requests. The node no longer serves shards, but the recipes still work. */
  finishRequests?(): Promise<void>;
  /** Releases what the part holds in the store. The node is still a member. */
  release(): Promise<void>;
  /** Frees everything else, after the node has stopped. */
  dispose(): void;
  /** Replaces all other steps if the node has stopped itself, as after `serf leave` or a failure. */
  onNodeLost?(hasFailed: boolean): void;
}

/** The symbol is global, because a framework can bundle several copies of this package into one process. */
const PARTS: unique symbol = Symbol.for('funknode.parts');

export function provideParts(node: object, parts: Set<NodePart>): void {
  Object.defineProperty(node, PARTS, { value: parts });
}

/** Returns the parts of a `FunkNode`, or undefined for any other value. */
export function partsOf(node: unknown): Set<NodePart> | undefined {
  return (node as { readonly [PARTS]?: Set<NodePart> })[PARTS];
}
