/**
 * A TCP proxy that can be cut. While it is cut, connections stay open and new ones are accepted, but no data gets
 * through.
 */
import { connect, createServer, type Server, type Socket } from 'node:net';
import { freePort } from '../../support/ports.ts';

export class SeverableProxy implements AsyncDisposable {
  readonly port: number;
  readonly #sockets: Set<Socket> = new Set();
  readonly #server: Server;
  #isCut = false;

  /** Creates a proxy to `port` on `host`, which defaults to loopback. */
  static async to(port: number, host = '127.0.0.1'): Promise<SeverableProxy> {
    const line = new SeverableProxy(await freePort(), { port, host });
    await new Promise<void>((resolve) => line.#server.listen(line.port, '127.0.0.1', resolve));
    return line;
  }

  private constructor(port: number, target: { readonly port: number; readonly host: string }) {
    this.port = port;
    this.#server = createServer((near) => {
      this.#keep(near);
      if (this.#isCut) return;
      const far = this.#keep(connect(target));
      near.pipe(far).pipe(near);
      near.once('close', () => far.destroy());
      far.once('close', () => near.destroy());
    });
  }

  cut(): void {
    this.#isCut = true;
    for (const socket of this.#sockets) socket.unpipe().pause();
  }

  /** Restores forwarding for new connections, and closes the ones that were cut. */
  mend(): void {
    this.#isCut = false;
    for (const socket of this.#sockets) socket.destroy();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await new Promise((resolve) => {
      this.#server.close(resolve);
    });
  }

  #keep(socket: Socket): Socket {
    this.#sockets.add(socket.on('error', () => undefined));
    return socket.once('close', () => this.#sockets.delete(socket));
  }
}
