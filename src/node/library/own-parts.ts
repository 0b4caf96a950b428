/** Takes the parts that an application has built on a node through the steps of the node's stop. */
import type { NodePart } from '../../api/node-host.ts';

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

  get all(): Set<NodePart> {
    return this.#parts;
  }

  get isEmpty(): boolean {
    return this.#parts.size === 0;
  }

  stopTakingWork(): void {
    for (const part of this.#parts) part.stopTakingWork?.();
  }

  async finishWork(): Promise<void> {
    await this.#runStep('finishWork');
    await this.#runStep('awaitOtherNodes');
  }

  async release(): Promise<void> {
    await this.#runStep('finishRequests');
    await this.#runStep('release');
  }

  dispose(): void {
    this.#parts.end((part) => part.dispose?.());
  }

  /** Handles a node that has stopped itself. A test cluster that kills a node first closes its parts in its own way. */
  onNodeLost(): void {
    void Promise.resolve().then(() => this.#parts.end((part) => part.onNodeLost?.()));
  }

  async #runStep(step: 'finishWork' | 'awaitOtherNodes' | 'finishRequests' | 'release'): Promise<void> {
    await Promise.all([...this.#parts].map(async (part) => await part[step]?.()));
  }
}
