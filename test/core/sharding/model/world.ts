/**
 * Simulates true time, drifting clocks, processes that pause or are suspended, and a network that drops, delays and
 * duplicates messages. It knows nothing about leases, and runs its workload as thunks.
 */
import { randomBetween, SeededRandom } from '../../../../src/base/random.ts';

interface ScheduledEvent {
  readonly at: number;
  readonly order: number;
  readonly run: () => void;
}

/** A priority queue of events in true time, in milliseconds. Simultaneous events run in random order. */
export class Timeline {
  readonly random: SeededRandom;
  now = 0;
  #heap: ScheduledEvent[] = [];

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
  }

  at(at: number, run: () => void): void {
    const heap = this.#heap;
    const item = { at: Math.max(at, this.now), order: this.random.next(), run };
    let i = heap.length;
    heap.push(item);
    while (i > 0) {
      const parent = (i - 1) >> 1;
      if (!before(item, heap[parent] as ScheduledEvent)) break;
      heap[i] = heap[parent] as ScheduledEvent;
      i = parent;
    }
    heap[i] = item;
  }

  after(ms: number, run: () => void): void {
    this.at(this.now + ms, run);
  }

  runUntil(end: number): void {
    for (let first = this.#heap[0]; first !== undefined && first.at <= end; first = this.#heap[0]) {
      this.#pop();
      this.now = first.at;
      first.run();
    }
    this.now = end;
  }

  #pop(): void {
    const heap = this.#heap;
    const last = heap.pop() as ScheduledEvent;
    if (heap.length === 0) return;
    let i = 0;
    for (;;) {
      let child = 2 * i + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && before(heap[child + 1] as ScheduledEvent, heap[child] as ScheduledEvent))
        child += 1;
      if (!before(heap[child] as ScheduledEvent, last)) break;
      heap[i] = heap[child] as ScheduledEvent;
      i = child;
    }
    heap[i] = last;
  }
}

function before(a: ScheduledEvent, b: ScheduledEvent): boolean {
  return a.at < b.at || (a.at === b.at && a.order < b.order);
}

/**
 * A process whose monotonic clock runs at its own rate. While it is stopped, nothing runs and incoming work is queued.
 */
export class Host {
  readonly #timeline: Timeline;
  readonly rate: number;
  readonly #origin: number;
  isAlive = true;
  #stoppedUntil = Number.NEGATIVE_INFINITY;
  #suspendedSince: number | undefined;
  #frozen = 0;
  #unreported = 0;
  #waiting: (() => void)[] = [];

  constructor(timeline: Timeline, rate: number) {
    this.#timeline = timeline;
    this.rate = rate;
    this.#origin = timeline.now - 10_000;
  }

  /** Reads the monotonic clock, which does not advance while the VM is suspended. */
  mono(): number {
    const until = this.#suspendedSince ?? this.#timeline.now;
    return (until - this.#origin - this.#frozen) * this.rate;
  }

  /** Returns how far the wall clock has gained on the monotonic clock since this was last reported to a turn. */
  jump(): number {
    const running = this.#suspendedSince === undefined ? 0 : this.#timeline.now - this.#suspendedSince;
    return (this.#unreported + running) * this.rate;
  }

  takeJump(): number {
    const jump = this.jump();
    if (jump >= 5) this.#unreported = 0;
    return jump;
  }

  isStopped(): boolean {
    return this.#timeline.now < this.#stoppedUntil;
  }

  /** Runs `thunk` immediately, or when the process resumes if it is stopped. */
  run(thunk: () => void): void {
    if (!this.isAlive) return;
    if (this.isStopped()) this.#waiting.push(thunk);
    else thunk();
  }

  /**
   * Pauses the process while its clock keeps running, as with SIGSTOP, a long garbage collection or a stalled host.
   * `first` runs before any queued work.
   */
  pause(ms: number, first?: () => void): void {
    if (first !== undefined) this.#waiting.unshift(first);
    this.#stop(ms);
  }

  /** Suspends the VM, which also stops its monotonic clock. */
  suspend(ms: number): void {
    if (this.isStopped()) return;
    this.#suspendedSince = this.#timeline.now;
    this.#stop(ms);
  }

  #stop(ms: number): void {
    this.#stoppedUntil = Math.max(this.#stoppedUntil, this.#timeline.now + ms);
    this.#timeline.at(this.#stoppedUntil, () => this.#resume());
  }

  #resume(): void {
    if (this.isStopped() || !this.isAlive) return;
    if (this.#suspendedSince !== undefined) {
      const ms = this.#timeline.now - this.#suspendedSince;
      this.#frozen += ms;
      this.#unreported += ms;
      this.#suspendedSince = undefined;
    }
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const thunk of waiting) this.run(thunk);
  }
}

export interface NetworkConditions {
  loss: number;
  duplicates: number;
  /** The probability that a message is delayed by up to `slowMs`. */
  slow: number;
  slowMs: number;
}

export const CALM: NetworkConditions = { loss: 0, duplicates: 0, slow: 0, slowMs: 0 };

/** Links between named hosts. Each direction is independent. */
export class Network {
  readonly #timeline: Timeline;
  readonly #cuts: Set<string> = new Set();
  weather: NetworkConditions = CALM;

  constructor(timeline: Timeline) {
    this.#timeline = timeline;
  }

  cut(from: string, to: string): void {
    this.#cuts.add(`${from}>${to}`);
  }

  heal(): void {
    this.#cuts.clear();
  }

  isCut(from: string, to: string): boolean {
    return from !== to && this.#cuts.has(`${from}>${to}`);
  }

  send(from: string, to: string, arrive: () => void): void {
    const { random } = this.#timeline;
    if (this.isCut(from, to)) return;
    const copies = random.next() < this.weather.duplicates ? 2 : 1;
    for (let i = 0; i < copies; i++) {
      if (random.next() < this.weather.loss) continue;
      const isSlow = random.next() < this.weather.slow;
      this.#timeline.after(
        isSlow ? randomBetween(random, 1, this.weather.slowMs) : randomBetween(random, 0.2, 2),
        arrive,
      );
    }
  }
}
