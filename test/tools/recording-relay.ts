/** A relay between a client and a server that records all traffic, like a packet capture. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import type { Endpoint } from '../../src/model/endpoint.ts';

export class RecordingRelay implements Disposable {
  readonly #server: Server;
  readonly #sockets: Set<Socket> = new Set();
  readonly #seen: Buffer[] = [];

  private constructor(to: Endpoint) {
    this.#server = createServer((socket) => {
      const onward = connect(to);
      this.#join(socket, onward);
      this.#join(onward, socket);
    });
  }

  static async to(endpoint: Endpoint): Promise<RecordingRelay> {
    const relay = new RecordingRelay(endpoint);
    relay.#server.listen(0, '127.0.0.1');
    await once(relay.#server, 'listening');
    return relay;
  }

  get endpoint(): Endpoint {
    return { host: '127.0.0.1', port: (this.#server.address() as AddressInfo).port };
  }

  /** All bytes sent in either direction. */
  get seen(): Buffer {
    return Buffer.concat(this.#seen);
  }

  [Symbol.dispose](): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #join(from: Socket, to: Socket): void {
    this.#sockets.add(from);
    from.on('data', (bytes: Buffer) => {
      this.#seen.push(bytes);
      to.write(bytes);
    });
    from.on('error', () => undefined).on('close', () => to.destroy());
  }
}
