/** Tracks the jobs, scheduled runs and services of one `Coordination`, so that a stopping node can wait for them. */
import { WorkFailedError } from './errors.ts';
import { manyListeners } from './session.ts';

/** Aborts and reports a piece of work that the stop cannot wait for. `errorFor` takes a description of the work. */
export type AbortWork = (errorFor: (what: string) => WorkFailedError) => void;

export class RunningWork {
  readonly #stopping: AbortController = manyListeners(new AbortController());
  readonly #running: Set<{ abort: AbortWork | undefined }> = new Set();
  #onIdle: (() => void) | undefined;

  /** A signal that is aborted when no new work may start, because the node is stopping. */
  get stopping(): AbortSignal {
    return this.#stopping.signal;
  }

  get isIdle(): boolean {
    return this.#running.size === 0;
  }

  /** Makes a stopping node wait until the returned function is called. */
  add(abort?: AbortWork): () => void {
    const work = { abort };
    this.#running.add(work);
    return () => {
      this.#running.delete(work);
      if (this.isIdle) this.#onIdle?.();
    };
  }

  stopTaking(): void {
    this.#stopping.abort();
  }

  /** Only the latest call's promise resolves. */
  whenIdle(): Promise<void> {
    return new Promise((resolve) => {
      this.#onIdle = resolve;
      if (this.isIdle) resolve();
    });
  }

  /** Aborts and reports all running work, unless it has been aborted before. */
  abortAll(why: string): void {
    for (const work of this.#running) {
      const { abort } = work;
      work.abort = undefined;
      abort?.((what) => new WorkFailedError(`${what} was aborted: ${why}`));
    }
  }
}
