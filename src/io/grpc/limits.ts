/** Limits for clients: each queue and each wait has one. */

export interface Rate {
  /** At once, after a while without any. */
  readonly burst: number;
  readonly perSecond: number;
}

export interface GrpcLimits {
  /** With HTTP/2, or silent so far. */
  readonly connections: number;
  /** At the same time on one connection. */
  readonly calls: number;
  /** One message of a client. */
  readonly requestBytes: number;
  /** Large messages of one connection that are on their way at the same time; further ones wait for room. */
  readonly largeRequestBytes: number;
  /** A header block, and the list of fields in it as RFC 9113 6.5.2 counts it. */
  readonly headerBytes: number;
  /** Replies that a connection has not read. With more, a call that sends ends with RESOURCE_EXHAUSTED. */
  readonly unreadBytes: number;
  /** Calls that the client opens and cancels at once, or that were refused. */
  readonly resets: Rate;
  /** Frames that carry nothing of a call. */
  readonly emptyFrames: Rate;
  /** The preface and the first settings of a connection, and each header block once it has begun. */
  readonly headersMs: number;
  /** Between two pieces of a message. */
  readonly bodyMs: number;
  /** Without any progress of a reply that is complete. */
  readonly unreadMs: number;
  /** A connection without calls. */
  readonly idleMs: number;
}

const KIB = 1_024;
const MIB: number = KIB * KIB;

export const DEFAULT_LIMITS: GrpcLimits = {
  connections: 10_000,
  calls: 1_000,
  requestBytes: 1.5 * MIB,
  largeRequestBytes: 16 * MIB,
  headerBytes: 16 * KIB,
  unreadBytes: 64 * MIB,
  resets: { burst: 1_000, perSecond: 200 },
  emptyFrames: { burst: 5_000, perSecond: 1_000 },
  headersMs: 5_000,
  bodyMs: 10_000,
  unreadMs: 30_000,
  idleMs: 30 * 60_000,
};

/** A bucket of permits that fills again with time. */
export class RateLimit {
  readonly #rate: Rate;
  #permits: number;
  #filledAt = 0;

  constructor(rate: Rate) {
    this.#rate = rate;
    this.#permits = rate.burst;
  }

  /** False when there are not as many permits. */
  take(count: number, now: number): boolean {
    const { burst, perSecond } = this.#rate;
    this.#permits = Math.min(burst, this.#permits + ((now - this.#filledAt) / 1_000) * perSecond) - count;
    this.#filledAt = now;
    return this.#permits >= 0;
  }
}
