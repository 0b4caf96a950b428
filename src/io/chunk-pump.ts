/**
 * Sends large responses one chunk at a time, as fast as their receivers accept them. All responses in a thread share
 * one slice of time per iteration of the event loop, so their number does not affect how long other work has to wait.
 */

/** Produces the chunks of a response. It yields undefined after a step that has produced no output. */
export type Chunks<Chunk> = Iterator<Chunk | void, unknown, undefined>;

export interface ChunkSink<Chunk> {
  /** Returns false if the receiver cannot accept another chunk. The sink must then call `resume` once it can. */
  isReady(): boolean;
  write(chunk: Chunk): void;
  /** Called after the last chunk. */
  end(): void;
  /** Called if producing or writing a chunk has thrown an error. It must not throw. */
  fail(error: unknown): void;
}

const SLICE_MS = 1;

interface Runnable {
  step(): void;
}

/** Runs steps in round-robin order. */
class RunQueue {
  readonly #ready: Set<Runnable> = new Set();
  #isScheduled = false;

  add(task: Runnable): void {
    this.#ready.add(task);
    this.#schedule();
  }

  delete(task: Runnable): void {
    this.#ready.delete(task);
  }

  #schedule(): void {
    if (this.#isScheduled || this.#ready.size === 0) return;
    this.#isScheduled = true;
    setImmediate(this.#run);
  }

  readonly #run = (): void => {
    const until = performance.now() + SLICE_MS;
    // A task that is added again during the iteration is visited again, after the others.
    for (const task of this.#ready) {
      this.#ready.delete(task);
      task.step();
      if (performance.now() >= until) break;
    }
    this.#isScheduled = false;
    this.#schedule();
  };
}

const QUEUE: RunQueue = new RunQueue();

export class ChunkPump<Chunk> {
  readonly #chunks: Chunks<Chunk>;
  readonly #sink: ChunkSink<Chunk>;
  readonly #release: () => void;
  #isStopped = false;

  /** Starts sending. `release` is called exactly once, when the response is complete, has failed, or was stopped. */
  constructor(chunks: Chunks<Chunk>, sink: ChunkSink<Chunk>, release: () => void) {
    this.#chunks = chunks;
    this.#sink = sink;
    this.#release = release;
    QUEUE.add(this);
  }

  resume(): void {
    if (!this.#isStopped) QUEUE.add(this);
  }

  /** Abandons the response without notifying the sink. */
  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    QUEUE.delete(this);
    this.#release();
  }

  step(): void {
    try {
      if (!this.#sink.isReady()) return;
      const next = this.#chunks.next();
      if (next.done === true) {
        this.stop();
        this.#sink.end();
        return;
      }
      if (next.value !== undefined) this.#sink.write(next.value);
      this.resume();
    } catch (error) {
      this.stop();
      this.#sink.fail(error);
    }
  }
}
