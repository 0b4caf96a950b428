/** Keeps the errors that a node's stop causes in the recipes from ending the process during its cleanup. */
// Unlike the global function, this one is not replaced by a test's fake timers, which would never remove the listener.
import { setTimeout } from 'node:timers';
import { containUncaught } from '../io/uncaught-errors.ts';
import { errorMessage } from '../model/text/error-text.ts';

/** Long enough for a cleanup. A program that still makes calls after that does not intend to exit, and has a bug. */
const CONTAINED_MS = 5_000;

export class StopErrors {
  /** The class would not do, because another client's error can have the same one. */
  readonly #errors: WeakSet<object> = new WeakSet();
  #stopContaining: (() => void) | undefined;
  #timer: NodeJS.Timeout | undefined;
  #isOver = false;
  #isReported = false;

  /** Whether the time for the program's cleanup has passed. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /** Records an error that the stop has caused. */
  add(error: Error): void {
    if (this.#isOver) return;
    this.#errors.add(error);
    this.#stopContaining ??= containUncaught((uncaught) =>
      this.#errors.has(uncaught as object) ? () => this.#report(uncaught) : undefined,
    );
  }

  onStopped(): void {
    this.#timer ??= setTimeout(() => {
      this.#isOver = true;
      this.#stopContaining?.();
    }, CONTAINED_MS).unref();
  }

  #report(error: unknown): void {
    if (this.#isReported) return;
    this.#isReported = true;
    process.emitWarning(
      `a call to a recipe failed because its node has stopped, and nothing handled the error: ${errorMessage(error)}. ` +
        `Such errors are ignored for ${CONTAINED_MS / 1_000} s after the stop: catch them, or end the calls first`,
      'FunknodeWarning',
    );
  }
}
