/** A TCP proxy on loopback whose connections share a limited bandwidth in each direction. */
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';

const SLICE_BYTES = 8_192;

export class SlowLink implements AsyncDisposable {
  /** The number of bytes that have been forwarded to the server, and from it. */
  readonly bytes = { up: 0, down: 0 };
  /** While this is set, the connections stay open and all data is lost. */
  isFrozen = false;
  readonly #freeAt = { up: 0, down: 0 };
  readonly #bytesPerMs: number;
  readonly #sockets: Set<Socket> = new Set();
  readonly #server: Server;

  static async to(port: number, megabits: number): Promise<SlowLink> {
    const link = new SlowLink(port, megabits);
    await new Promise<void>((resolve) => link.#server.listen(0, '127.0.0.1', resolve));
    return link;
  }

  private constructor(port: number, megabits: number) {
    this.#bytesPerMs = (megabits * 1_000) / 8;
    this.#server = createServer((near) => {
      const far = connect(port, '127.0.0.1');
      this.#forward(near, far, 'up');
      this.#forward(far, near, 'down');
    });
  }

  get address(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await new Promise((resolve) => {
      this.#server.close(resolve);
    });
  }

  #forward(from: Socket, to: Socket, direction: 'up' | 'down'): void {
    this.#sockets.add(from.setNoDelay());
    from.on('error', () => undefined).once('close', () => to.destroy());
    const send = (data: Buffer): void => {
      if (data.length === 0 || to.destroyed) return void from.resume();
      const slice = data.subarray(0, SLICE_BYTES);
      const now = performance.now();
      this.#freeAt[direction] = Math.max(now, this.#freeAt[direction]) + slice.length / this.#bytesPerMs;
      setTimeout(() => {
        this.bytes[direction] += slice.length;
        to.write(slice);
        send(data.subarray(SLICE_BYTES));
      }, this.#freeAt[direction] - now);
    };
    from.on('data', (data: Buffer) => {
      if (this.isFrozen) return;
      from.pause();
      send(data);
    });
  }
}
