/** Passes a client's bytes to its connection in small pieces, within the time budget for clients. */
import { hasTime, type WorkLane, noteInput, type Task } from '../pacing/time-budget.ts';

/** One step handles this many bytes, which are at most about a hundred calls. */
const STEP_BYTES = 4_096;
/** The socket is not read while this much is waiting. */
const WAITING_BYTES_MAX = 131_072;

export interface InputSink {
  /** It must not throw. */
  process(bytes: Buffer, waitedMs: number): void;
  /** Called when `isFull` may have changed. */
  updateReading(): void;
}

export class PacedInput implements Task {
  readonly #lane: WorkLane;
  readonly #sink: InputSink;
  readonly #waiting: { bytes: Buffer; readonly since: number }[] = [];
  #waitingBytes = 0;

  constructor(lane: WorkLane, sink: InputSink) {
    this.#lane = lane;
    this.#sink = sink;
  }

  get isFull(): boolean {
    return this.#waitingBytes >= WAITING_BYTES_MAX;
  }

  add(bytes: Buffer): void {
    let rest = bytes;
    while (this.#waitingBytes === 0 && this.#lane.isEmpty && hasTime()) {
      if (rest.length <= STEP_BYTES) return this.#sink.process(rest, 0);
      this.#sink.process(rest.subarray(0, STEP_BYTES), 0);
      rest = rest.subarray(STEP_BYTES);
    }
    noteInput();
    this.#waiting.push({ bytes: rest, since: performance.now() });
    this.#waitingBytes += rest.length;
    this.#lane.add(this);
    this.#sink.updateReading();
  }

  step(): void {
    for (let left = STEP_BYTES; left > 0;) {
      const [first] = this.#waiting;
      if (first === undefined) break;
      const piece = first.bytes.subarray(0, left);
      first.bytes = first.bytes.subarray(left);
      if (first.bytes.length === 0) this.#waiting.shift();
      this.#sink.process(piece, performance.now() - first.since);
      this.#waitingBytes -= piece.length;
      left -= piece.length;
    }
    if (this.#waiting.length > 0) this.#lane.add(this);
    this.#sink.updateReading();
  }
}
