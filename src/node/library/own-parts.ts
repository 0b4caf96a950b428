/** Takes the parts that an application has built on a node through the steps of the node's stop. */
import { type NodePart, provideParts } from '../../api/node-parts.ts';
import type { Timers } from '../../model/ports/timers.ts';

/** A job may await the stop through many functions of its own. */
const STACK_FRAMES_MAX = 200;
/** Each function that returns the stop's promise without awaiting it takes a microtask to link it to its own. */
const LINKING_MICROTASKS = 16;

export class OwnParts {
  readonly #parts: Set<NodePart> = new Set();
  readonly #timers: () => Timers;

  constructor(node: object, timers: () => Timers) {
    provideParts(node, this.#parts);
    this.#timers = timers;
  }

  get isEmpty(): boolean {
    return this.#parts.size === 0;
  }

  /** Resolves with `stop`. If the caller is a job that awaits the result, the stop does not wait for that job. */
  async awaitStop(stop: Promise<void>): Promise<void> {
    for (const part of this.#parts) part.stopTakingWork();
    // After this, the stack lists the functions that await this call, and no longer those that have merely made it.
    for (let count = 0; count < LINKING_MICROTASKS; count++) await Promise.resolve();
    const stack = currentStack();
    for (const part of this.#parts) part.onStopAwaited(stack);
    await stop;
  }

  async finishWork(): Promise<void> {
    await Promise.all([...this.#parts].map((part) => part.finishWork()));
    await Promise.all([...this.#parts].map((part) => part.awaitOtherNodes()));
  }

  async release(): Promise<void> {
    await Promise.all([...this.#parts].map((part) => part.release()));
  }

  /** Lets the caller of `stop` continue first, because it may exit without handling the calls that this rejects. */
  disposeSoon(): void {
    if (this.isEmpty) return;
    this.#timers().soon(() => {
      for (const part of this.#parts) part.dispose();
    });
  }
}

function currentStack(): string {
  const limit = Error.stackTraceLimit;
  // Unlike an assignment, this does not throw with `--frozen-intrinsics`.
  Reflect.set(Error, 'stackTraceLimit', STACK_FRAMES_MAX);
  const error = new Error('stack');
  Reflect.set(Error, 'stackTraceLimit', limit);
  return String(error.stack);
}
