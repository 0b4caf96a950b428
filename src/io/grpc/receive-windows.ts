/**
 * Controls how much a client may send, through the flow-control windows of a connection and its calls, and a shared
 * budget for large messages.
 */
import { DEFAULT_WINDOW, ERROR, Http2Fault } from './http2/protocol.ts';
import type { GrpcLimits } from './limits.ts';

/** The receiving side of a call. */
export interface Incoming {
  readonly id: number;
  /** The number of bytes that the client may still send on this call. */
  receiveWindow: number;
  /** The number of bytes granted from the shared budget for one large message. */
  largeGrant: number;
}

/** The connection window is replenished immediately, so only the per-call windows throttle a client. */
const CONNECTION_WINDOW = 16 * 1_024 * 1_024;

export class ReceiveWindows {
  readonly #open: (id: number, bytes: number) => void;
  readonly #callWindow: number;
  #window = DEFAULT_WINDOW;
  /** The remaining budget for large messages. */
  #largeBytesLeft: number;
  /** The calls whose large message does not fit in the remaining budget, with the number of bytes that each needs. */
  readonly #waiting: Map<Incoming, number> = new Map();

  /** `open` notifies the client that it may send more on a call, or on the connection if the ID is 0. */
  constructor(limits: GrpcLimits, open: (id: number, bytes: number) => void) {
    this.#largeBytesLeft = limits.largeRequestBytes;
    this.#callWindow = limits.callWindowBytes;
    this.#open = open;
  }

  /** Charges a DATA frame, including its padding, against the connection window. */
  receive(bytes: number): void {
    this.#window -= bytes;
    if (this.#window < 0) throw new Http2Fault(ERROR.flowControl, 'connection flow-control window exceeded');
    if (this.#window < CONNECTION_WINDOW / 2) this.openConnection();
  }

  openConnection(): void {
    this.#open(0, CONNECTION_WINDOW - this.#window);
    this.#window = CONNECTION_WINDOW;
  }

  /**
   * Replenishes a call's window. `missing` is the number of bytes needed to complete its partial message, or 0 if there
   * is none.
   */
  refill(call: Incoming, missing: number): void {
    if (missing <= this.#callWindow) {
      if (call.receiveWindow < Math.max(missing, this.#callWindow / 2))
        this.#grant(call, this.#callWindow - call.receiveWindow);
    } else if (missing > call.receiveWindow && call.largeGrant > 0) {
      // Padding has used up part of the grant. It takes no memory, so the call must not wait behind the others again.
      this.#grant(call, missing - call.receiveWindow);
    } else if (missing > call.receiveWindow && !this.#waiting.has(call)) {
      this.#waiting.set(call, missing - call.receiveWindow);
      this.#grantLarge();
    }
  }

  /** Releases a call's grant when its message is complete or the call has ended. */
  release(call: Incoming): void {
    this.#waiting.delete(call);
    if (call.largeGrant === 0) return;
    this.#largeBytesLeft += call.largeGrant;
    call.largeGrant = 0;
    this.#grantLarge();
  }

  /** Returns whether the call is blocked because other calls are using up the budget. */
  isWaiting(call: Incoming): boolean {
    return this.#waiting.has(call);
  }

  #grantLarge(): void {
    for (const [call, bytes] of this.#waiting) {
      if (bytes > this.#largeBytesLeft) return;
      this.#waiting.delete(call);
      this.#largeBytesLeft -= bytes;
      call.largeGrant += bytes;
      this.#grant(call, bytes);
    }
  }

  #grant(call: Incoming, bytes: number): void {
    call.receiveWindow += bytes;
    this.#open(call.id, bytes);
  }
}
