/** Tracks the jobs, scheduled runs and services of one `Coordination`, so that a stopping node can wait for them. */
import { randomBytes } from 'node:crypto';
import { WorkFailedError } from './errors.ts';
import { manyListeners } from './session.ts';

/** Aborts and reports a piece of work that the stop cannot wait for. `errorFor` takes a description of the work. */
export type AbortWork = (errorFor: (what: string) => WorkFailedError) => void;

type Call = <Argument>(work: (argument: Argument) => unknown, argument: Argument) => Promise<unknown>;

export class RunningWork {
  /**
   * Calls the application's function below a stack frame with a known name, by which `onStopAwaited` recognizes it. An
   * `AsyncLocalStorage` would slow down all promises of the process before Node.js 24.
   */
  readonly call: Call;
  readonly #frameName: string;
  readonly #stopping: AbortController = manyListeners(new AbortController());
  readonly #running: Set<{ abort: AbortWork | undefined }> = new Set();
  /** The number of running functions that await `node.stop()`. */
  #blockedCount = 0;
  #onIdle: (() => void) | undefined;

  constructor() {
    // Several coordinations, even from different copies of this package, can share a node and a namespace.
    const name = `funknode work (${randomBytes(4).toString('hex')})`;
    const named: Record<string, Call> = { [name]: async (work, argument) => await work(argument) };
    this.#frameName = name;
    this.call = named[name] as Call;
  }

  /** A signal that is aborted when no new work may start, because the node is stopping. */
  get stopping(): AbortSignal {
    return this.#stopping.signal;
  }

  /** Whether there is no work that could finish before the node has stopped. */
  get isIdle(): boolean {
    return this.#running.size <= this.#blockedCount;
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

  onStopAwaited(stack: string): void {
    this.#blockedCount += stack.split(this.#frameName).length - 1;
    if (this.isIdle) this.#onIdle?.();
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
