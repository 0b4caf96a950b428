/**
 * Closes HTTP/1.1 connections whose packets are silently dropped, as when a firewall or NAT has forgotten them. The
 * protocol has no ping, so only TCP can tell such a connection from a slow owner. Keepalive probes cover connections
 * with nothing to send. Otherwise, the kernel would retransmit for about 15 minutes.
 */
import type { Socket } from 'node:net';
import { connectionKey, readRetransmissions } from '../../io/platform/unacknowledged-data.ts';

const KEEPALIVE_MS = 1_000;
const CHECK_INTERVAL_MS = 3_000;
/** The retransmission timeout starts at 200 ms or more and doubles, so this takes at least 6 s. */
const RETRANSMISSIONS_MAX = 5;

interface Progress {
  bytesRead: number;
  bytesAcknowledged: number;
}

export class LostConnections {
  readonly #sockets: Map<Socket, Progress> = new Map();
  #isScheduled = false;

  /** Watches a connected socket until it closes. It may be called again for the same socket. */
  watch(socket: Socket): void {
    if (this.#sockets.has(socket) || socket.destroyed) return;
    this.#sockets.set(socket, { bytesRead: -1, bytesAcknowledged: 0 });
    socket.setKeepAlive(true, KEEPALIVE_MS).once('close', () => this.#sockets.delete(socket));
    if (!this.#isScheduled) this.#schedule();
  }

  #schedule(): void {
    this.#isScheduled = this.#sockets.size > 0;
    const again = (): void => this.#schedule();
    if (this.#isScheduled) setTimeout(() => void this.#check().then(again, again), CHECK_INTERVAL_MS).unref();
  }

  /** The kernel's table can be large, so it is read only if a connection has fallen silent after sending something. */
  async #check(): Promise<void> {
    const silent = [...this.#sockets].flatMap(([socket, progress]) => {
      const { bytesRead, bytesWritten } = socket;
      const isSilent = bytesRead === progress.bytesRead && bytesWritten !== progress.bytesAcknowledged;
      progress.bytesRead = bytesRead;
      return isSilent ? [{ socket, progress, bytesSent: bytesWritten - socket.writableLength }] : [];
    });
    if (silent.length === 0) return;
    const retransmissions = await readRetransmissions();
    for (const { socket, progress, bytesSent } of silent) {
      const count = retransmissions.get(connectionKey(socket));
      if (count === undefined) progress.bytesAcknowledged = bytesSent;
      else if (count >= RETRANSMISSIONS_MAX) socket.destroy();
    }
  }
}
