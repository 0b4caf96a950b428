/**
 * Runs tasks that take seconds when the state is large. State images are serialized and deserialized in steps of a few
 * milliseconds, interleaved with other turns, so that heartbeats, leases and clients are not delayed.
 */
import type { MonotonicMs } from '../../../base/machine.ts';
import type { Steps } from '../../../base/steps.ts';
import type { ClusterEffect } from '../messages.ts';

/** The pause between steps. It is about as long as a step, which leaves half of the time for other work. */
const PAUSE_MS = 2;

type Done<T> = (result: T, now: MonotonicMs, effects: ClusterEffect[]) => void;

interface Task {
  /** Runs one step, and returns true if the task is complete. */
  readonly step: (now: MonotonicMs, effects: ClusterEffect[]) => boolean;
  readonly onAbandoned: ((effects: ClusterEffect[]) => void) | undefined;
}

export class LongWork {
  readonly #tasks: Task[] = [];
  #nextStepAt: MonotonicMs = Number.POSITIVE_INFINITY;

  /**
   * Runs the first step immediately, so a small task completes before this method returns. Eventually, either `done` or
   * `onAbandoned` is called.
   */
  begin<T>(
    steps: Steps<T>,
    now: MonotonicMs,
    effects: ClusterEffect[],
    done: Done<T>,
    onAbandoned?: (effects: ClusterEffect[]) => void,
  ): void {
    const step: Task['step'] = (at, out) => {
      const { done: isOver, value } = steps.next();
      if (isOver === true) done(value, at, out);
      return isOver === true;
    };
    if (step(now, effects)) return;
    this.#tasks.push({ step, onAbandoned });
    this.#nextStepAt = Math.min(this.#nextStepAt, now + PAUSE_MS);
  }

  /** Runs one step of the oldest task. */
  tick(now: MonotonicMs, effects: ClusterEffect[]): void {
    if (now < this.#nextStepAt) return;
    const [task] = this.#tasks;
    if (task?.step(now, effects) === true) this.#tasks.splice(this.#tasks.indexOf(task), 1);
    this.#nextStepAt = this.#tasks.length === 0 ? Number.POSITIVE_INFINITY : now + PAUSE_MS;
  }

  nextDeadline(): MonotonicMs {
    return this.#nextStepAt;
  }

  /** Abandons all tasks. */
  end(effects: ClusterEffect[]): void {
    for (const { onAbandoned } of this.#tasks.splice(0)) onAbandoned?.(effects);
    this.#nextStepAt = Number.POSITIVE_INFINITY;
  }
}
