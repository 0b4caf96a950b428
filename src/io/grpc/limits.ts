/** The limits that apply to clients. Every queue is bounded and every wait has a timeout. */
import { DEFAULT_WINDOW } from './http2/protocol.ts';

export interface Rate {
  /** The maximum burst size after an idle period. */
  readonly burst: number;
  readonly perSecond: number;
}

export interface GrpcLimits {
  /** The maximum number of connections that use HTTP/2 or have not sent anything yet. */
  readonly connections: number;
  /** The maximum number of concurrent calls per connection. */
  readonly calls: number;
  /** The number of long-lived calls, such as watches, that a connection may have in addition. */
  readonly longLivedCalls: number;
  /** The maximum size of a client message. */
  readonly requestBytes: number;
  /** The flow-control window of a call once its first data has arrived. Messages that exceed it count as large. */
  readonly callWindowBytes: number;
  /** The maximum total size of the large messages in transit on one connection. Further large messages have to wait. */
  readonly largeRequestBytes: number;
  /** The maximum size of a call's header list, as measured by RFC 9113 6.5.2. A call with larger headers fails. */
  readonly headerBytes: number;
  /** The maximum size of an encoded header block. A block cannot be skipped, so a larger one ends the connection. */
  readonly headerBlockBytes: number;
  /**
   * The total size of the unread replies on one connection above which the connection is congested. Large replies then
   * pause, and calls that have stalled for `congestedMs` are reset.
   */
  readonly unreadBytes: number;
  /**
   * The limit for the unread data that pausing cannot prevent, which is the results of concurrent writes on one
   * connection, and the messages of one stream that ignores back-pressure.
   */
  readonly unreadBytesMax: number;
  /** The allowed rate of calls that are refused, or that the client cancels immediately and before any response. */
  readonly resets: Rate;
  /** The allowed rate of frames that carry no call data. */
  readonly emptyFrames: Rate;
  /** The timeout for a connection's preface and first SETTINGS frame, and for completing each header block. */
  readonly headersMs: number;
  /** The maximum time to wait for the next part of a partially received message. */
  readonly bodyMs: number;
  /** The maximum time that a call's last reply may remain stalled because the client is not reading. */
  readonly unreadMs: number;
  /** The maximum time that any call may remain stalled while its connection is congested. */
  readonly congestedMs: number;
  /** The idle timeout for a connection without calls. */
  readonly idleMs: number;
  /** The interval at which these timeouts are checked. Call deadlines do not depend on it. */
  readonly tickMs: number;
}

const KIB = 1_024;
const MIB: number = KIB * KIB;

export const DEFAULT_LIMITS: GrpcLimits = {
  connections: 10_000,
  calls: 1_000,
  longLivedCalls: 100_000,
  requestBytes: 1.5 * MIB,
  callWindowBytes: DEFAULT_WINDOW,
  largeRequestBytes: 16 * MIB,
  headerBytes: 16 * KIB,
  headerBlockBytes: MIB,
  unreadBytes: 64 * MIB,
  unreadBytesMax: 256 * MIB,
  resets: { burst: 1_000, perSecond: 200 },
  emptyFrames: { burst: 5_000, perSecond: 1_000 },
  headersMs: 5_000,
  bodyMs: 10_000,
  unreadMs: 30_000,
  congestedMs: 5_000,
  idleMs: 30 * 60_000,
  tickMs: 1_000,
};

/** A token bucket that refills over time. */
export class RateLimit {
  readonly #rate: Rate;
  #permits: number;
  #filledAt = 0;

  constructor(rate: Rate) {
    this.#rate = rate;
    this.#permits = rate.burst;
  }

  /** Takes `count` permits, and returns false if there were not enough. */
  take(count: number, now: number): boolean {
    const { burst, perSecond } = this.#rate;
    this.#permits = Math.min(burst, this.#permits + ((now - this.#filledAt) / 1_000) * perSecond) - count;
    this.#filledAt = now;
    return this.#permits >= 0;
  }
}
