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

export class SessionLane {
  /** Whether the lane is kept for pipelined writes, which are faster the longer they stay in one session. */
  readonly isForPipelines: boolean;
  readonly #pending: Set<number> = new Set();
  #session: Promise<number> | undefined;
  #known: number | undefined;
  #nextSeq = 1;

  constructor(isForPipelines: boolean) {
    this.isForPipelines = isForPipelines;
  }

  /** The session's ID, once it is open. */
  get known(): number | undefined {
    return this.#known;
  }

  get capacity(): number {
    return WINDOW - (this.#nextSeq - this.ackedBelow);
  }

  /** The sequence number below which all requests have completed. */
  get ackedBelow(): number {
    for (const seq of this.#pending) return seq;
    return this.#nextSeq;
  }

  take(): number {
    const seq = this.#nextSeq;
    this.#nextSeq += 1;
    this.#pending.add(seq);
    return seq;
  }

  release(seq: number): void {
    this.#pending.delete(seq);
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
  readonly lane: SessionLane;
  readonly seq: number;
}

export class Lanes {
  readonly #lanes: SessionLane[] = [];
  readonly #waiting: ((ticket: Ticket) => void)[] = [];

  get all(): readonly SessionLane[] {
    return this.#lanes;
  }

  /**
   * Reserves a sequence number, either immediately or when a lane has one available. Throws {@link BusyError} if too
   * many requests are waiting. A pipelined write passes the session of the write that it follows.
   */
  take(followed?: number): Ticket | Promise<Ticket> {
    const ticket = this.#takeFree(followed);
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

  #takeFree(followed?: number): Ticket | undefined {
    const lane =
      this.#bestLane(followed) ?? this.#addLane(followed !== undefined) ?? this.#lanes.find((one) => one.capacity > 0);
    return lane === undefined ? undefined : { lane, seq: lane.take() };
  }

  #bestLane(followed: number | undefined): SessionLane | undefined {
    if (followed === undefined) return this.#lanes.find((lane) => !lane.isForPipelines && lane.capacity > 0);
    return (
      this.#lanes.find((lane) => lane.known === followed && lane.capacity > 0) ??
      this.#lanes.find((lane) => lane.isForPipelines && lane.capacity >= WINDOW / 2)
    );
  }

  #addLane(isForPipelines: boolean): SessionLane | undefined {
    if (this.#lanes.length >= LANES_MAX) return undefined;
    const lane = new SessionLane(isForPipelines);
    this.#lanes.push(lane);
    return lane;
  }
}
