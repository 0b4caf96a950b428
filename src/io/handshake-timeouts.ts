/** Limits the TCP and TLS handshakes of connections to shard owners. */
import type { Socket } from 'node:net';
import { AdaptiveTimeout } from '../base/adaptive-timeout.ts';

/**
 * The timeout for the TCP handshake, which is one round trip. The kernel repeats a SYN after 1 s and then backs off, so
 * a longer attempt is slower to notice the end of an outage.
 */
const TCP_MS = 2_000;
/** The timeout for the TLS handshake that follows. It leaves time for another attempt within a router's `waitMsMax`. */
const TLS_MS = 3_000;
/** The timeout for either handshake with an address at which it has expired. */
const SLOW_LINK_MS = 10_000;

export class HandshakeTimeouts {
  readonly #tcp: AdaptiveTimeout = new AdaptiveTimeout(TCP_MS, SLOW_LINK_MS);
  readonly #tls: AdaptiveTimeout = new AdaptiveTimeout(TLS_MS, SLOW_LINK_MS);

  /** Calls `onExpired`, which must close the socket, if one of a new socket's handshakes takes too long. */
  watch(socket: Socket, address: string, isTls: boolean, onExpired: () => void): void {
    let timer: NodeJS.Timeout | undefined;
    let startedAt = 0;
    const start = (timeout: AdaptiveTimeout): void => {
      startedAt = performance.now();
      timer = setTimeout(() => {
        timeout.onExpired(address);
        onExpired();
      }, timeout.msFor(address)).unref();
    };
    const complete = (timeout: AdaptiveTimeout): void => {
      clearTimeout(timer);
      timeout.onCompleted(address, performance.now() - startedAt);
    };
    start(this.#tcp);
    socket.once('connect', () => {
      complete(this.#tcp);
      if (isTls) start(this.#tls);
    });
    socket.once('secureConnect', () => complete(this.#tls));
    socket.once('close', () => clearTimeout(timer));
  }
}
