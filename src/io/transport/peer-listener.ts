/** The listening socket for connections between nodes. It is not created by gRPC, so that connections can be limited and malformed ones counted. */
import { createServer, type Server, type Socket } from 'node:net';
import type { Endpoint } from '../../model/endpoint.ts';
import { SecureAccept } from '../tls/secure-accept.ts';
import type { TlsIdentity } from '../tls/tls-identity.ts';
import { atHttp2Opening } from './http2-preface.ts';
import { listenAt } from './listen-at.ts';
import type { AdmitConnection } from '../../model/connection-budget.ts';

export interface PeerListenerOptions {
  readonly at: Endpoint;
  /** Limits connections; without it all are accepted. */
  readonly admit?: AdmitConnection | undefined;
  readonly identity: TlsIdentity | undefined;
  /** Called for each new connection. */
  readonly accept: (socket: Socket) => void;
  /** Called when a connection was closed because it is not HTTP/2. */
  readonly onMalformed: () => void;
}

export class PeerListener {
  readonly #server: Server;
  readonly #secure: SecureAccept;
  readonly #onMalformed: () => void;
  readonly #sockets: Set<Socket> = new Set();
  accepted = 0;
  refused = 0;
  malformed = 0;

  private constructor(server: Server, options: PeerListenerOptions) {
    this.#server = server;
    this.#onMalformed = options.onMalformed;
    this.#secure = new SecureAccept({
      identity: options.identity,
      protocols: ['h2'],
      // Nodes renew theirs; a new link would delay Raft.
      outlastsCertificates: true,
      accept: (socket) => this.#take(socket, options.accept),
      onRefused: () => this.onMalformed(),
    });
  }

  /** Rejects with the error of the system: then nothing is open. */
  static async open(options: PeerListenerOptions): Promise<PeerListener> {
    const { at } = options;
    const server = createServer({ noDelay: true });
    const listener = new PeerListener(server, options);
    server.on('connection', (socket) => {
      if (options.admit?.(socket) === false) {
        listener.refused += 1;
        return;
      }
      listener.accepted += 1;
      listener.#secure.take(socket);
    });
    await listenAt(server, at);
    // Later errors concern single connections (such as too many open files).
    server.on('error', () => {
      listener.refused += 1;
    });
    return listener;
  }

  /** Listens at another address, and closes open connections. Rejects with the error of the system: then it listens nowhere. */
  async moveTo(at: Endpoint): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await listenAt(this.#server, at);
  }

  get port(): number {
    const address = this.#server.address();
    return typeof address === 'object' && address !== null ? address.port : 0;
  }

  /** Closes all connections; resolves when none is left. */
  async close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    this.#secure[Symbol.dispose]();
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }

  /** A connection broke the protocol, at its beginning or later. */
  onMalformed(): void {
    this.malformed += 1;
    this.#onMalformed();
  }

  #take(socket: Socket, accept: PeerListenerOptions['accept']): void {
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    // A reset by the peer is normal.
    socket.on('error', () => undefined);
    atHttp2Opening(socket, { accept, onGarbage: () => this.onMalformed() });
  }
}
