/** A UDP socket. Sending never throws, and packets that cannot be sent are dropped. */
import { createSocket, type Socket } from 'node:dgram';
import { isIPv6Address } from '../../base/ip-family.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { DatagramPort } from '../../model/ports/datagram-port.ts';
import type { SecureDatagrams } from '../tls/secure-datagrams.ts';

/** The requested receive buffer size, which is the same as in Serf. The kernel may grant less. */
const RECEIVE_BUFFER_BYTES = 2 * 1024 * 1024;

type OnDatagram = (bytes: Uint8Array, from: Endpoint) => void;

export class UdpSocket implements DatagramPort {
  readonly #onDatagram: OnDatagram;
  readonly #secure: SecureDatagrams | undefined;
  #socket: Socket;
  #local: Endpoint;
  #isClosed = false;
  sendErrors = 0;

  private constructor(socket: Socket, local: Endpoint, onDatagram: OnDatagram, secure?: SecureDatagrams) {
    this.#onDatagram = onDatagram;
    this.#secure = secure;
    this.#socket = socket;
    this.#local = local;
    this.#listen(socket);
  }

  /**
   * Binds a socket. Rejects with a system error such as `EADDRINUSE`. If `secure` is given, a datagram that does not
   * come from a member is delivered with an empty payload.
   */
  static async bind(at: Endpoint, onDatagram: OnDatagram, secure?: SecureDatagrams): Promise<UdpSocket> {
    const socket = await boundSocket(at);
    return new UdpSocket(socket, { host: at.host, port: socket.address().port }, onDatagram, secure);
  }

  get local(): Endpoint {
    return this.#local;
  }

  /** Binds to another address. If it rejects with a system error, nothing has changed. */
  async moveTo(at: Endpoint): Promise<void> {
    const socket = await boundSocket(at);
    const before = this.#socket;
    if (this.#isClosed) {
      socket.close();
      return;
    }
    this.#socket = socket;
    this.#local = { host: at.host, port: socket.address().port };
    this.#listen(socket);
    before.close();
  }

  send(to: Endpoint, bytes: Uint8Array): void {
    if (this.#isClosed || to.port === 0) return;
    this.#socket.send(this.#secure?.seal(bytes) ?? bytes, to.port, to.host, (error) => {
      if (error !== null) this.sendErrors += 1;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await new Promise<void>((resolve) => {
      this.#socket.close(() => resolve());
    });
  }

  #listen(socket: Socket): void {
    socket.on('error', () => {
      this.sendErrors += 1;
    });
    socket.on('message', (message, from) => {
      const bytes = new Uint8Array(message);
      this.#onDatagram(this.#secure?.open(bytes) ?? bytes, { host: from.address, port: from.port });
    });
  }
}

async function boundSocket(at: Endpoint): Promise<Socket> {
  const socket = createSocket({ type: isIPv6Address(at.host) ? 'udp6' : 'udp4' });
  await new Promise<void>((resolve, reject) => {
    socket.once('error', (error) => {
      socket.close();
      reject(error);
    });
    socket.bind({ address: at.host, port: at.port, exclusive: true }, () => {
      socket.removeAllListeners('error');
      resolve();
    });
  });
  try {
    socket.setRecvBufferSize(RECEIVE_BUFFER_BYTES);
  } catch {
    // Keep the kernel's default size.
  }
  return socket;
}
