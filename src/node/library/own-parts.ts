/** Takes the parts that an application has built on a node through the steps of the node's stop. */
import { type NodePart, provideParts } from '../../api/node-parts.ts';

export class OwnParts {
  readonly #parts: Set<NodePart> = new Set();

  constructor(node: object) {
    provideParts(node, this.#parts);
  }

  get isEmpty(): boolean {
    return this.#parts.size === 0;
  }

  stopTakingWork(): void {
    for (const part of this.#parts) part.stopTakingWork();
  }

  async finishWork(): Promise<void> {
    await Promise.all([...this.#parts].map((part) => part.finishWork()));
    await Promise.all([...this.#parts].map((part) => part.awaitOtherNodes()));
  }

  async release(): Promise<void> {
    await Promise.all([...this.#parts].map(async (part) => await part.finishRequests?.()));
    await Promise.all([...this.#parts].map((part) => part.release()));
  }

  dispose(): void {
    for (const part of this.#parts) part.dispose();
  }

  /** Handles a node that has stopped itself. A test cluster that kills a node first closes its parts in its own way. */
  onNodeLost(exitCode: number): void {
    void Promise.resolve().then(() => {
      for (const part of this.#parts) part.onNodeLost?.(exitCode !== 0);
    });
  }
}
