/**
 * Moves data between a connection and its socket, which can be a TCP socket, a TLS socket or any other duplex stream.
 */
import type { Peer } from '../../model/security/access.ts';
import type { Duplex } from 'node:stream';
import { Connection, type ConnectionOptions } from './connection.ts';
import type { WorkLane } from '../pacing/time-budget.ts';
import { type InputSink, PacedInput } from './paced-input.ts';
import { readDirectly, writeDirectly } from './socket-shortcuts.ts';

/** If the socket buffers more than this, the client is not reading, so the server stops reading from it too. */
const READ_STOP_BYTES = 1_048_576;
/** The time allowed for the client to read GOAWAY and close its side of the connection. */
const CLOSING_MS = 1_000;

/** The bytes of HTTP/2 that a server has received and sent. */
export interface Traffic {
  received: number;
  sent: number;
}

export interface TransportHost extends Omit<ConnectionOptions, 'onOutput' | 'now' | 'peer'> {
  readonly traffic: Traffic;
  /** The lane in which input waits for the time budget. Without one, it is processed at once. */
  readonly inputLane: WorkLane | undefined;
  /**
   * Called when the transport has data to write. The host must call {@link Transport.flush} in this turn of the event
   * loop.
   */
  onOutput(transport: Transport): void;
  /** Requests a call to {@link Transport.tick} at the given time. */
  wakeAt(at: number): void;
  onClosed(transport: Transport): void;
}

export class Transport implements InputSink {
  readonly connection: Connection;
  readonly #host: TransportHost;
  readonly #socket: Duplex;
  readonly #input: PacedInput | undefined;
  /** The last time that a write made progress or the socket's buffer was empty. */
  #writtenAt: number;
  #hasUnreadOutput = false;
  #isReadStopped = false;
  #endedAt: number | undefined = undefined;

  constructor(host: TransportHost, socket: Duplex, peer: Peer) {
    const now = performance.now();
    this.#host = host;
    this.#socket = socket;
    this.#input = host.inputLane && new PacedInput(host.inputLane, this);
    this.#writtenAt = now;
    const { methods, limits, onFault, reportFailure } = host;
    this.connection = new Connection({
      methods,
      limits,
      peer,
      now,
      onFault,
      reportFailure,
      onOutput: () => host.onOutput(this),
    });
    // Errors can be ignored, because every error is followed by a 'close' event.
    socket.on('error', () => undefined);
    readDirectly(socket, (bytes) => this.receive(bytes));
    socket.on('close', () => {
      this.#guard(() => this.connection.cancelCalls());
      host.onClosed(this);
    });
    host.wakeAt(this.connection.nextTick);
  }

  receive(bytes: Buffer): void {
    this.#host.traffic.received += bytes.length;
    if (this.#input === undefined) this.process(bytes, 0);
    else this.#input.add(bytes);
  }

  process(bytes: Buffer, waitedMs: number): void {
    this.#guard(() => {
      this.connection.inputWaitedMs = waitedMs;
      this.connection.receive(bytes, performance.now());
      if (this.connection.isClosed) this.#end();
      else this.#host.wakeAt(this.connection.nextTick);
    });
  }

  /** Sends all pending output in one write. */
  flush(): void {
    this.#guard(this.#flush);
  }

  readonly #flush = (): void => {
    const socket = this.#socket;
    const { sender } = this.connection;
    let pieces: readonly Uint8Array[] = sender.output.take();
    for (const piece of pieces) this.#host.traffic.sent += piece.length;
    // If more data is queued, write through the stream, because sending resumes only when the stream reports a
    // completed write.
    if (sender.unsentBytes === 0 && socket.writable) pieces = writeDirectly(socket, pieces);
    if (pieces.length > 0 && socket.writable) {
      if (socket.writableLength === 0) this.#writtenAt = this.connection.sender.now;
      if (pieces.length > 1) socket.cork();
      for (const piece of pieces) socket.write(piece, this.#onWritten);
      if (pieces.length > 1) socket.uncork();
      this.connection.sender.socketBytes = socket.writableLength;
      if (socket.writableLength >= READ_STOP_BYTES) this.#hasUnreadOutput = true;
      this.updateReading();
    }
    if (this.connection.isClosed) this.#end();
  };

  tick(now: number): void {
    this.#guard(() => {
      this.connection.tick(now);
      if (this.connection.isClosed) this.#end();
    });
    const { unreadMs } = this.connection.limits;
    const isStuck = this.#socket.writableLength > 0 && now - this.#writtenAt >= unreadMs;
    if (isStuck || (this.#endedAt !== undefined && now - this.#endedAt >= CLOSING_MS)) this.#socket.destroy();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  /**
   * Runs `act`, and closes the connection if an unexpected error occurs outside a call, because the connection's state
   * is then unknown.
   */
  #guard(act: () => void): void {
    try {
      act();
    } catch (error) {
      this.#host.reportFailure(error, 'an HTTP/2 connection');
      this.connection.isClosed = true;
      this.#socket.destroy();
    }
  }

  readonly #onWritten = (): void => {
    const waiting = this.#socket.writableLength;
    this.#writtenAt = performance.now();
    this.#guard(() => this.connection.onWritten(waiting));
    if (waiting < READ_STOP_BYTES / 2) this.#hasUnreadOutput = false;
    this.updateReading();
  };

  updateReading(): void {
    const mustStop = this.#hasUnreadOutput || this.#input?.isFull === true;
    if (mustStop === this.#isReadStopped) return;
    this.#isReadStopped = mustStop;
    if (mustStop) this.#socket.pause();
    else this.#socket.resume();
  }

  /**
   * Writes the remaining output, which includes GOAWAY, and closes the socket. Any further data from the client is read
   * and discarded, because the kernel would otherwise respond with a reset.
   */
  #end(): void {
    if (this.#endedAt !== undefined) return;
    this.#endedAt = performance.now();
    this.flush();
    this.#socket.end();
  }
}
