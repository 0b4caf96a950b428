/**
 * Manages one client's sessions (raft.md 6.4). The cluster caches a limited number of responses per session, which
 * limits the session's outstanding requests, so a busy client uses several sessions. Each lane holds one session at a
 * time and assigns sequence numbers to its requests. The numbering continues when an expired session is replaced.
 */
import { BusyError } from './kv-errors.ts';

/**
 * The maximum number of outstanding requests per session. It is below the 64 responses that the cluster caches per
 * session.
 */
const WINDOW = 60;
const LANES_MAX = 32;
const QUEUE_MAX = 10_000;
/** The maximum number of writes that are in flight or waiting. */
export const WRITES_MAX: number = LANES_MAX * WINDOW + QUEUE_MAX;

export class Lane {
  readonly #unanswered: Set<number> = new Set();
  #session: Promise<number> | undefined;
  #known: number | undefined;
  #nextSeq = 1;

  /** The session's ID, once it is open. */
  get known(): number | undefined {
    return this.#known;
  }

  get hasCapacity(): boolean {
    return this.#nextSeq - this.ackedBelow < WINDOW;
  }

  /** The sequence number below which all requests have completed. */
  get ackedBelow(): number {
    for (const seq of this.#unanswered) return seq;
    return this.#nextSeq;
  }

  take(): number {
    const seq = this.#nextSeq;
    this.#nextSeq += 1;
    this.#unanswered.add(seq);
    return seq;
  }

  release(seq: number): void {
    this.#unanswered.delete(seq);
  }

  /** Returns the session, and opens one if necessary. After a failure, the next call tries again. */
  session(open: () => Promise<number>): Promise<number> {
    if (this.#session !== undefined) return this.#session;
    const session = open();
    this.#session = session;
    session.then(
      (id) => {
        if (this.#session === session) this.#known = id;
      },
      () => {
        if (this.#session === session) this.#session = undefined;
      },
    );
    return session;
  }

  /** Discards an expired session, so that the next request opens a new one. */
  async forget(session: number): Promise<void> {
    const held = this.#session;
    const id = await held?.catch(() => undefined);
    if (id !== session || this.#session !== held) return;
    this.#session = undefined;
    this.#known = undefined;
  }

  /** Resolves with the session's ID, if one is open. */
  async opened(): Promise<number | undefined> {
    return await this.#session?.catch(() => undefined);
  }
}

/** A sequence number that is reserved in a lane until it is released. */
export interface Ticket {
  readonly lane: Lane;
  readonly seq: number;
}

export class Lanes {
  readonly #lanes: Lane[] = [];
  readonly #waiting: ((ticket: Ticket) => void)[] = [];

  get all(): readonly Lane[] {
    return this.#lanes;
  }

  /**
   * Reserves a sequence number, either immediately or when a lane has one available. Throws {@link BusyError} if too
   * many requests are waiting. The lane of the `preferred` session is used if it has capacity.
   */
  take(preferred?: number): Ticket | Promise<Ticket> {
    const lane = preferred === undefined ? undefined : this.#lanes.find(({ known }) => known === preferred);
    if (lane?.hasCapacity === true) return { lane, seq: lane.take() };
    const ticket = this.#takeFree();
    if (ticket !== undefined) return ticket;
    if (this.#waiting.length >= QUEUE_MAX)
      throw new BusyError(`${QUEUE_MAX} requests from this client are already pending`);
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
    });
  }

  release({ lane, seq }: Ticket): void {
    lane.release(seq);
    while (this.#waiting.length > 0) {
      const ticket = this.#takeFree();
      if (ticket === undefined) return;
      this.#waiting.shift()?.(ticket);
    }
  }

  #takeFree(): Ticket | undefined {
    let lane = this.#lanes.find((one) => one.hasCapacity);
    if (lane === undefined && this.#lanes.length < LANES_MAX) {
      lane = new Lane();
      this.#lanes.push(lane);
    }
    return lane === undefined ? undefined : { lane, seq: lane.take() };
  }
}
