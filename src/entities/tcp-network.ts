/** Carries lines between nodes over TCP. In a secured cluster, it uses TLS with the nodes' certificates. */
import { constants } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { connect as connectTls, createServer as createTlsServer, type Server as TlsServer } from 'node:tls';
import { isHandshake } from '../io/tls/secure-accept.ts';
import type { ClusterTls } from '../io/tls/secure-options.ts';
import { bindAny } from '../io/transport/bind.ts';
import type { Endpoint, ServiceEndpoint } from '../model/endpoint.ts';
import type { FunkNode } from '../node/library/funk-node.ts';
import type { Channel, ChannelListener, EntityNetwork } from './environment.ts';
import { checkPeer, isNonMember, plainConnections, trustCheck } from './peer-trust.ts';

const DEFAULT_PORT = 7951;
const LINE_LENGTH_MAX = 2 * 1024 * 1024;
/** A caller that leaves this much unread is disconnected. */
const UNREAD_LENGTH_MAX = 256 * 1024 * 1024;
const CONNECTIONS_MAX = 8_192;
const CONNECT_MS = 3_000;
const HANDSHAKE_MS = 5_000;
const TRUST_CHECK_MS = 500;
const SOCKET_OPTIONS = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 5_000 } as const;

export class TcpNetwork implements EntityNetwork {
  readonly #node: FunkNode;
  readonly #port: number | undefined;
  readonly #sockets: Set<Socket> = new Set();
  #server: Server | undefined;
  #secure: { readonly certificates: string; readonly server: TlsServer } | undefined;

  constructor(node: FunkNode, port: number | undefined) {
    this.#node = node;
    this.#port = port;
  }

  async listen(accept: (channel: Channel) => ChannelListener): Promise<ServiceEndpoint> {
    const serve = (socket: Socket): void => {
      const isTrusted = trustCheck(this.#node, socket);
      let checkedAt = Number.NEGATIVE_INFINITY;
      // This listener runs before the one that reads the lines.
      socket.on('data', () => {
        if (performance.now() - checkedAt < TRUST_CHECK_MS) return;
        checkedAt = performance.now();
        if (!isTrusted()) socket.destroy();
      });
      this.#read(
        socket,
        accept({ ...writer(socket, UNREAD_LENGTH_MAX), isLimited: isNonMember(this.#node, socket) }),
        () => true,
      );
      socket.resume();
    };
    const server = createServer(SOCKET_OPTIONS, (socket) => {
      this.#track(socket).setTimeout(HANDSHAKE_MS, () => socket.destroy());
      socket.once('data', (bytes: Buffer) => {
        socket.setTimeout(0).pause().unshift(bytes);
        const { tls } = this.#node;
        if (tls === undefined || !isHandshake(bytes)) serve(socket);
        else this.#tlsServer(tls, serve).emit('connection', socket);
      });
    });
    this.#server?.close();
    this.#server = server;
    server.maxConnections = CONNECTIONS_MAX;
    // A failure to accept one connection does not affect the others, and its caller retries.
    server.on('error', () => undefined);
    // Like Raft, this port is only for other nodes, so it belongs on the same network.
    const bind = { host: this.#node.config.endpoints.raft.bind.host, port: this.#port ?? DEFAULT_PORT };
    await bindAny('entities', { bind, isPortSet: this.#port !== undefined }, (at) =>
      once(server.listen({ ...at, exclusive: true }), 'listening'),
    );
    if (this.#server !== server) server.close();
    return { port: (server.address() as AddressInfo | null)?.port ?? 0 };
  }

  connect(to: Endpoint, listener: ChannelListener): Channel {
    const tls = plainConnections(this.#node) === 'sent' ? undefined : this.#node.tls;
    const socket =
      tls === undefined
        ? connect(to)
        : connectTls({ ...tls, ...to, checkServerIdentity: (_host, peer) => checkPeer(this.#node, tls, peer) });
    socket.setNoDelay().setKeepAlive(true, SOCKET_OPTIONS.keepAliveInitialDelay);
    let isOpen = false;
    const timer = setTimeout(() => socket.destroy(new Error('the connection timed out')), CONNECT_MS);
    socket.once('close', () => clearTimeout(timer));
    socket.once(tls === undefined ? 'connect' : 'secureConnect', () => {
      clearTimeout(timer);
      isOpen = true;
    });
    this.#read(socket, listener, () => isOpen);
    return writer(socket, Number.POSITIVE_INFINITY);
  }

  close(): void {
    this.#server?.close();
    this.#server = undefined;
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Returns a server for the handshakes. It is replaced when the node's certificate or its CAs change. */
  #tlsServer(tls: ClusterTls, serve: (socket: Socket) => void): TlsServer {
    const certificates = `${tls.cert}${tls.ca.join('')}`;
    if (this.#secure?.certificates === certificates) return this.#secure.server;
    // A resumed session could outlive the certificate that established it.
    const secureOptions = constants.SSL_OP_NO_TICKET;
    const server = createTlsServer({ ...tls, secureOptions, requestCert: true, handshakeTimeout: HANDSHAKE_MS }, serve);
    server.on('tlsClientError', (_error, socket) => socket.destroy());
    this.#secure = { certificates, server };
    return server;
  }

  #track(socket: Socket): Socket {
    this.#sockets.add(socket);
    return socket.on('error', () => undefined).once('close', () => this.#sockets.delete(socket));
  }

  #read(socket: Socket, listener: ChannelListener, wasOpen: () => boolean): void {
    let reason = 'the connection was closed';
    let partial = '';
    this.#track(socket)
      .on('error', (error) => {
        reason = error.message;
      })
      .once('close', () => listener.onClose(reason, wasOpen()))
      .setEncoding('utf8')
      .on('data', (chunk: string) => {
        try {
          const lines = chunk.split('\n');
          lines[0] = partial + lines[0];
          partial = lines.pop() as string;
          if (partial.length > LINE_LENGTH_MAX) throw new Error('a message is too long');
          for (const line of lines) if (!socket.destroyed) listener.onLine(line);
        } catch (error) {
          socket.destroy(error as Error);
        }
      });
  }
}

/** Returns a channel that sends the lines from one tick in one write. */
function writer(socket: Socket, unreadLengthMax: number): Channel {
  let unsent = '';
  const flush = (): void => {
    if (socket.writableLength > unreadLengthMax) socket.destroy();
    if (!socket.destroyed && unsent !== '') socket.write(unsent);
    unsent = '';
  };
  return {
    send: (line) => {
      if (unsent === '') process.nextTick(flush);
      unsent += `${line}\n`;
      if (unsent.length > LINE_LENGTH_MAX) flush();
    },
    flush,
    close: () => void socket.destroy(),
  };
}
