/** Sends large responses one chunk at a time, as fast as their receivers and the time budget for clients allow. */
import { WorkLane } from './pacing/time-budget.ts';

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

const QUEUE: WorkLane = new WorkLane();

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
