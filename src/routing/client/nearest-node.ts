/**
 * Chooses a node for a request that any node can serve. It prefers nodes in the client's zone, unless they are so busy
 * that a cross-zone request is worthwhile. A node's load is estimated from the number of requests that this client has
 * in flight to it, so a slow node appears busy.
 */

/**
 * A node in another zone is chosen only if every node in the client's zone has more in-flight requests than twice that
 * node's count plus this margin.
 */
const CROSS_ZONE_MARGIN = 8;
/**
 * How long a node is deprioritized after it fails to respond or rejects a request. This is long enough for gossip to
 * detect a dead node, or for the node to withdraw its endpoint.
 */
const DEPRIORITIZED_MS = 5_000;

export interface NearNode {
  readonly node: string;
  readonly isNear: boolean;
}

export class NearestNode {
  readonly #inFlightByNode: Map<string, number> = new Map();
  readonly #deprioritizedAt: Map<string, number> = new Map();
  readonly #lastTurnByNode: Map<string, number> = new Map();
  #turn = 0;

  /** Records that a request was sent to the node. Call the returned function once when the request finishes. */
  begin(node: string): () => void {
    this.#inFlightByNode.set(node, this.inFlight(node) + 1);
    return () => {
      const left = this.inFlight(node) - 1;
      if (left > 0) this.#inFlightByNode.set(node, left);
      else this.#inFlightByNode.delete(node);
    };
  }

  inFlight(node: string): number {
    return this.#inFlightByNode.get(node) ?? 0;
  }

  /** Deprioritizes the node for a while. `now` is a monotonic time in milliseconds. */
  deprioritize(node: string, now: number): void {
    for (const [other, at] of this.#deprioritizedAt)
      if (now - at >= DEPRIORITIZED_MS) this.#deprioritizedAt.delete(other);
    this.#deprioritizedAt.set(node, now);
  }

  /** Returns the node with the lowest cost, or undefined if there is none. The least recently chosen wins a tie. */
  choose<Node extends NearNode>(nodes: readonly Node[], now: number): Node | undefined {
    // This bounds the entries of nodes that have left.
    if (this.#lastTurnByNode.size > 2 * nodes.length) this.#lastTurnByNode.clear();
    let best: Node | undefined;
    let least = Number.POSITIVE_INFINITY;
    let earliest = 0;
    for (const node of nodes) {
      const cost = this.#costOf(node, now);
      const lastTurn = this.#lastTurnByNode.get(node.node) ?? 0;
      if (cost < least || (cost === least && lastTurn < earliest)) {
        best = node;
        least = cost;
        earliest = lastTurn;
      }
    }
    if (best !== undefined) this.#lastTurnByNode.set(best.node, ++this.#turn);
    return best;
  }

  #costOf({ node, isNear }: NearNode, now: number): number {
    const penalty = now - (this.#deprioritizedAt.get(node) ?? Number.NEGATIVE_INFINITY) < DEPRIORITIZED_MS ? 1e9 : 0;
    const inFlightCount = this.inFlight(node);
    return penalty + (isNear ? inFlightCount : 2 * inFlightCount + CROSS_ZONE_MARGIN + 1);
  }
}
