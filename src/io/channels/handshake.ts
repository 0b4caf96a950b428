/**
 * Times the steps of a new connection: TCP, TLS, HTTP/2 and the check of its cluster. Each takes a round trip, so their
 * times tell a slow link from a silent server, and show how much longer everything else will take on that link.
 */
import type { Socket } from 'node:net';
import type { ChannelCredentials, ChannelOptions } from '@grpc/grpc-js';
import { TIMER_MS_MAX } from '../../base/timer-limit.ts';
import { observingSockets } from '../tls/grpc-connector.ts';

/** A longer handshake is put down to a stalled server. */
const ROUND_TRIP_MS_MAX = 5_000;
/** How long a slow handshake extends the timeout for pings, because its cause may be a burst of clients. */
const BURST_MS = 30_000;
const SILENCE_CHECK_MS = 250;
const PING_TIMEOUT = 'grpc.keepalive_timeout_ms';

export class Handshake {
  /** When the latest step was completed. */
  steppedAt: number = Number.NEGATIVE_INFINITY;
  /** Whether the server has completed the HTTP/2 handshake. */
  isEstablished = false;
  /** An estimate that errs on the high side. It is 0 until the server has responded. */
  roundTripMs = 0;
  #acceptedAt = 0;
  #socket: Socket | undefined;

  /** Whether the TCP handshake has completed, which shows that the host is up. */
  get isAccepted(): boolean {
    return this.#socket !== undefined;
  }

  /** Whether the server has accepted the connection, but sent nothing on it. */
  get awaitsResponse(): boolean {
    return this.#socket?.bytesRead === 0;
  }

  /** Returns credentials that report the steps. */
  observe(credentials: ChannelCredentials): ChannelCredentials {
    const onSocket = (socket: Socket): void => {
      this.#socket = socket;
      this.#acceptedAt = performance.now();
      this.#onStep();
    };
    return observingSockets(credentials, onSocket, () => this.#onStep());
  }

  /**
   * Adds two round trips to the timeout for pings. grpc-js copies its options before it connects, but passes this one
   * to `setTimeout` unchanged, which converts it to a number for each ping.
   */
  extendPings(options: ChannelOptions): ChannelOptions {
    const timeoutMs = options[PING_TIMEOUT];
    if (timeoutMs === undefined) return options;
    const extended = { valueOf: () => Math.min(TIMER_MS_MAX, timeoutMs + Math.round(2 * this.#pingDelayMs)) };
    return { ...options, [PING_TIMEOUT]: extended as number };
  }

  /**
   * Closes the socket once nothing has arrived for `timeoutMs` and two round trips. Unlike the ping timeout of grpc-js, it
   * counts checks instead of time, so a stall of this process is not blamed on the server.
   */
  closeWhenSilent(timeoutMs: number): void {
    const socket = this.#socket;
    if (socket === undefined) return;
    let { bytesRead } = socket;
    let silentMs = 0;
    const timer = setInterval(() => {
      silentMs = socket.bytesRead === bytesRead ? silentMs + SILENCE_CHECK_MS : 0;
      bytesRead = socket.bytesRead;
      if (silentMs + SILENCE_CHECK_MS > timeoutMs + 2 * this.#pingDelayMs) socket.destroy();
      if (socket.destroyed) clearInterval(timer);
    }, SILENCE_CHECK_MS).unref();
  }

  get #pingDelayMs(): number {
    if (performance.now() - this.steppedAt >= BURST_MS) return this.roundTripMs;
    return Math.min(ROUND_TRIP_MS_MAX, this.steppedAt - this.#acceptedAt);
  }

  onEstablished(): void {
    this.isEstablished = true;
    this.#onStep();
  }

  onIdentified(): void {
    this.onResponse(this.steppedAt);
    this.steppedAt = performance.now();
  }

  /** A response takes at least a round trip, so it corrects an estimate that a stall has inflated. */
  onResponse(sentAt: number): void {
    this.roundTripMs = Math.min(this.roundTripMs, performance.now() - sentAt);
  }

  #onStep(): void {
    this.steppedAt = performance.now();
    this.roundTripMs = Math.min(ROUND_TRIP_MS_MAX, this.steppedAt - this.#acceptedAt);
  }
}
