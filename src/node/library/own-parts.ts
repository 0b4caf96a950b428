/** Takes the parts that an application has built on a node through the steps of the node's stop. */
import { type NodePart, provideParts } from '../../api/node-parts.ts';

/** A part that is added after the node has stopped takes the last step at once. */
class PartSet extends Set<NodePart> {
  #lastStep: ((part: NodePart) => void) | undefined;

  override add(part: NodePart): this {
    super.add(part);
    this.#lastStep?.(part);
    return this;
  }

  end(lastStep: (part: NodePart) => void): void {
    this.#lastStep = lastStep;
    for (const part of this) lastStep(part);
  }
}

export class OwnParts {
  readonly #parts: PartSet = new PartSet();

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
    this.#parts.end((part) => part.dispose());
  }

  /** Handles a node that has stopped itself. A test cluster that kills a node first closes its parts in its own way. */
  onNodeLost(exitCode: number): void {
    void Promise.resolve().then(() => this.#parts.end((part) => part.onNodeLost?.(exitCode !== 0)));
  }
}
