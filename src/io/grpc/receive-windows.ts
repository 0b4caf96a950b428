/** How much a client may send: the windows of a connection and its calls, and the room for large messages that its calls share. */
import { DEFAULT_WINDOW, ERROR, Http2Fault } from './http2/protocol.ts';

/** The receiving side of a call. */
export interface Incoming {
  readonly id: number;
  /** Bytes that the client may still send for this call. */
  receiveWindow: number;
  /** Granted for one large message, out of what all calls share. */
  largeGrant: number;
}

/** It opens again at once: what holds a client back is the window of each call. */
const CONNECTION_WINDOW = 16 * 1_024 * 1_024;

export class ReceiveWindows {
  readonly #open: (id: number, bytes: number) => void;
  #window = DEFAULT_WINDOW;
  /** Left to be granted for large messages. */
  #largeBytesLeft: number;
  /** Calls with a large message for which too little is left, and the bytes that they need. */
  readonly #waiting: Map<Incoming, number> = new Map();

  /** `open` tells the client that it may send more, for a call or, as 0, for the connection. */
  constructor(largeBytesMax: number, open: (id: number, bytes: number) => void) {
    this.#largeBytesLeft = largeBytesMax;
    this.#open = open;
  }

  /** Counts a DATA frame, padding included. */
  receive(bytes: number): void {
    this.#window -= bytes;
    if (this.#window < 0) throw new Http2Fault(ERROR.flowControl, 'connection flow-control window exceeded');
    if (this.#window < CONNECTION_WINDOW / 2) this.openConnection();
  }

  openConnection(): void {
    this.#open(0, CONNECTION_WINDOW - this.#window);
    this.#window = CONNECTION_WINDOW;
  }

  /** Lets a call go on: `missing` bytes complete the message that it has begun, 0 for none. */
  refill(call: Incoming, missing: number): void {
    if (missing === 0) this.release(call);
    if (missing <= DEFAULT_WINDOW) {
      if (call.receiveWindow < Math.max(missing, DEFAULT_WINDOW / 2))
        this.#grant(call, DEFAULT_WINDOW - call.receiveWindow);
    } else if (missing > call.receiveWindow && !this.#waiting.has(call)) {
      this.#waiting.set(call, missing - call.receiveWindow);
      this.#grantLarge();
    }
  }

  /** The message is complete, or its call over. */
  release(call: Incoming): void {
    this.#waiting.delete(call);
    if (call.largeGrant === 0) return;
    this.#largeBytesLeft += call.largeGrant;
    call.largeGrant = 0;
    this.#grantLarge();
  }

  /** The client cannot send: others have all that may be granted. */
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
