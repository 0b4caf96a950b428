/** One outgoing connection of a peer link. It batches small frames, and tracks the echoes that show that it works. */
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import type { BytePool } from '../../base/byte-pool.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { BATCH_FRAMES_MAX, encodePeerBatch, encodeUnconfirmedBatch } from '../../wire/peer/peer-batch.ts';
import { PeerStream } from './peer-stream.ts';

export const EXCHANGE_PATH = '/funk.v1.Peer/Exchange';
/** The value of an echo, which is part of the protocol between nodes. */
export const ECHO_VALUE = 2;
/** The maximum size of a batched frame. Larger frames are sent separately, because batching would copy them. */
export const SMALL_FRAME_BYTES_MAX = 4_096;
/** A batch is closed at this size, so that it never counts as bulk data. */
const BATCH_BYTES = 8_192;
/** A connection that carries only routine frames requests an echo at this interval. */
const CONFIRM_MS = 15_000;

/** What all connections of a node share. */
export interface Dialer {
  readonly pool: BytePool;
  now(): number;
  connect(endpoint: Endpoint): Socket;
  /** Returns a handler for the frames that the peer sends back, if this node has no port to receive them on. */
  receiverFor?(socket: Socket): ((frame: Uint8Array) => void) | undefined;
}

interface ConnectionEvents {
  /** Called with each frame or batch, which must be passed to the stream in order. */
  message(bytes: Uint8Array): void;
  /** Called when the TCP and TLS handshakes are complete. */
  opened(): void;
  marksReturned?(count: number): void;
  ended(): void;
}

export class PeerConnection {
  readonly stream: PeerStream;
  readonly #dialer: Dialer;
  readonly #events: ConnectionEvents;
  #isOpen = false;
  #isEchoAwaited = false;
  /** The time of the last sign of progress, or of the first frame that has requested an echo since. */
  #waitingSince: number;
  /** Until this time, routine frames are sent without requesting an echo. */
  #confirmedUntil: number = Number.NEGATIVE_INFINITY;
  #gathered: Uint8Array[] = [];
  #gatheredBytes = 0;
  /** Whether any of the gathered frames requires an echo. */
  #needsEcho = false;

  constructor(endpoint: Endpoint, dialer: Dialer, events: ConnectionEvents) {
    this.#dialer = dialer;
    this.#events = events;
    this.#waitingSince = dialer.now();
    const onProgress = (): void => {
      this.#waitingSince = dialer.now();
    };
    const socket = dialer.connect(endpoint).once('connect', onProgress);
    socket.once(socket instanceof TLSSocket ? 'secureConnect' : 'connect', () => {
      this.#isOpen = true;
      onProgress();
      events.opened();
    });
    const options = { path: EXCHANGE_PATH, authority: formatEndpoint(endpoint) };
    this.stream = new PeerStream(socket, options, {
      responded: () => {
        this.#isEchoAwaited = false;
        this.#confirmedUntil = dialer.now() + CONFIRM_MS;
      },
      marksReturned: (count) => {
        onProgress();
        events.marksReturned?.(count);
      },
      frame: dialer.receiverFor?.(socket),
      ended: events.ended,
    });
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** Whether a handshake or an echo is outstanding. */
  get isWaiting(): boolean {
    return this.#isEchoAwaited || !this.#isOpen;
  }

  /** Returns how long the connection has been waiting for the peer without any progress. */
  silentMs(now: number): number {
    return this.isWaiting ? now - this.#waitingSince : 0;
  }

  /** Adds a small frame to the batch for the next {@link flush}, or emits a large one immediately. */
  gather(bytes: Uint8Array, isRoutine: boolean, now: number): void {
    const isSmall = bytes.length <= SMALL_FRAME_BYTES_MAX;
    if (!isSmall) this.flush();
    this.#gathered.push(bytes);
    this.#gatheredBytes += bytes.length;
    if (!isRoutine || !isSmall || now >= this.#confirmedUntil) {
      if (!this.isWaiting) this.#waitingSince = now;
      this.#needsEcho = true;
      this.#isEchoAwaited = true;
    }
    if (!isSmall || this.#gathered.length >= BATCH_FRAMES_MAX || this.#gatheredBytes >= BATCH_BYTES) this.flush();
  }

  flush(): void {
    if (this.#gathered.length === 0) return;
    const message = (this.#needsEcho ? encodePeerBatch : encodeUnconfirmedBatch)(this.#gathered, this.#dialer.pool);
    this.#gathered = [];
    this.#gatheredBytes = 0;
    this.#needsEcho = false;
    this.#events.message(message);
  }
}
