/**
 * The sessions of one client (raft.md 6.4). A session carries only as many requests at a time as the cluster keeps answers for, so a busy client has
 * several. A lane numbers its requests and has one session at a time; numbers continue when an expired session is replaced.
 */
import { BusyError } from './kv-errors.ts';

/** Requests of a session at a time: less than the 64 answers that the cluster keeps for it. */
const WINDOW = 60;
const LANES_MAX = 32;
const QUEUE_MAX = 10_000;

export class Lane {
  readonly #unanswered: Set<number> = new Set();
  #session: Promise<number> | undefined;
  #known: number | undefined;
  #nextSeq = 1;

  /** The id of the session, once it is open. */
  get known(): number | undefined {
    return this.#known;
  }

  get hasRoom(): boolean {
    return this.#nextSeq - this.ackedBelow < WINDOW;
  }

  /** All requests with a smaller number have been answered. */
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

  /** Opens a session when there is none; after a failure the next call tries again. */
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

  /** The session has expired: the next request opens another. */
  async forget(session: number): Promise<void> {
    const held = this.#session;
    const id = await held?.catch(() => undefined);
    if (id !== session || this.#session !== held) return;
    this.#session = undefined;
    this.#known = undefined;
  }

  /** The session, if one is open. */
  async opened(): Promise<number | undefined> {
    return await this.#session?.catch(() => undefined);
  }
}

/** A request number in a lane, taken until it is released. */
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

  /** Takes a number now, or when a lane has one free. Throws {@link BusyError} when too many requests wait. */
  take(): Ticket | Promise<Ticket> {
    const ticket = this.#takeFree();
    if (ticket !== undefined) return ticket;
    if (this.#waiting.length >= QUEUE_MAX)
      throw new BusyError(`${QUEUE_MAX} requests of this client are already pending`);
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
    let lane = this.#lanes.find((one) => one.hasRoom);
    if (lane === undefined && this.#lanes.length < LANES_MAX) {
      lane = new Lane();
      this.#lanes.push(lane);
    }
    return lane === undefined ? undefined : { lane, seq: lane.take() };
  }
}
