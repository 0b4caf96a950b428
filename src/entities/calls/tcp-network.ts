/** Carries lines between nodes over TCP. In a secured cluster, it uses TLS with the nodes' certificates. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, isIP, type Server, type Socket } from 'node:net';
import { connect as connectTls, TLSSocket } from 'node:tls';
import { hostOf } from '../../api/node-host.ts';
import { HandshakeTimeouts } from '../../io/handshake-timeouts.ts';
import { SecureAccept } from '../../io/tls/secure-accept.ts';
import { SecureConnect } from '../../io/tls/secure-connect.ts';
import type { Peer } from '../../model/security/access.ts';
import { peerOf } from '../../io/tls/secure-names.ts';
import { bindAny, checkMayListen } from '../../io/transport/bind.ts';
import { TrustedHosts, untrustedText } from '../../io/transport/trusted-hosts.ts';
import { type Endpoint, formatEndpoint, isLoopback, isWildcard, type ServiceEndpoint } from '../../model/endpoint.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import type { FunkNode } from '../../node/library/funk-node.ts';
import type { Channel, ChannelListener, EntityNetwork } from '../environment.ts';

const DEFAULT_PORT = 7951;
const LINE_LENGTH_MAX = 2 * 1024 * 1024;
/** A caller that leaves this much unread is disconnected. */
const UNREAD_LENGTH_MAX = 256 * 1024 * 1024;
const CONNECTIONS_MAX = 8_192;
const HANDSHAKE_MS = 5_000;
/** The delay limits the rate of warnings, and avoids them for a node that has just joined. */
const WARNING_DELAY_MS = 5_000;
const SOCKET_OPTIONS = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 5_000 } as const;

export class TcpNetwork implements EntityNetwork {
  readonly #node: FunkNode;
  readonly #port: number | undefined;
  readonly #sockets: Set<Socket> = new Set();
  readonly #handshakes: HandshakeTimeouts = new HandshakeTimeouts();
  #server: Server | undefined;
  #accept: SecureAccept | undefined;
  #connect: SecureConnect | undefined;
  #trusted: TrustedHosts | undefined;
  #warning: NodeJS.Timeout | undefined;

  constructor(node: FunkNode, port: number | undefined) {
    checkMayListen('entities', { host: node.config.endpoints.raft.bind.host, port: port ?? DEFAULT_PORT });
    this.#node = node;
    this.#port = port;
  }

  async listen(accept: (channel: Channel) => ChannelListener): Promise<ServiceEndpoint> {
    const identity = hostOf(this.#node).tlsIdentity();
    const serve = (socket: Socket): void => {
      const { address, identity: peer, lostAccess, mayBeRemoved } = peerOf(socket, identity);
      // Plaintext connections get here only while the node allows them.
      if (socket instanceof TLSSocket && peer?.kind !== 'node') return void this.#track(socket).destroy();
      // This listener runs before the one that reads the lines.
      socket.on('data', () => lostAccess?.() !== undefined && socket.destroy());
      const isLimited = peer?.kind === 'node' && peer.role === 'non-member';
      let isVerified = mayBeRemoved !== true || identity?.plain !== 'refused';
      const isUnverified = (): boolean => {
        isVerified ||= isVerifiedNode(peerOf(socket, identity));
        return !isVerified;
      };
      const untrusted = peer === undefined ? () => this.#refusal(address) : () => undefined;
      this.#read(
        socket,
        accept({ ...writer(socket, UNREAD_LENGTH_MAX), isLimited, isUnverified, untrusted }),
        () => true,
      );
      socket.resume();
    };
    const acceptPlain = (socket: Socket): void => {
      socket.setTimeout(HANDSHAKE_MS, () => socket.destroy()).once('data', () => socket.setTimeout(0));
      serve(socket);
    };
    const secure = new SecureAccept({ identity, protocols: [], accept: serve, acceptPlain });
    const server = createServer(SOCKET_OPTIONS, (socket) => secure.take(this.#track(socket)));
    this.#accept?.[Symbol.dispose]();
    this.#accept = secure;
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
    this.#connect ??= new SecureConnect(hostOf(this.#node).tlsIdentity());
    const tls = this.#connect.options();
    const socket = tls === undefined ? connect({ ...to, ...this.#sourceFor(to) }) : connectTls({ ...tls, ...to });
    socket.setNoDelay().setKeepAlive(true, SOCKET_OPTIONS.keepAliveInitialDelay);
    let isOpen = false;
    this.#handshakes.watch(socket, formatEndpoint(to), tls !== undefined, () =>
      socket.destroy(new Error('the connection timed out')),
    );
    socket.once(tls === undefined ? 'connect' : 'secureConnect', () => {
      isOpen = true;
    });
    this.#read(socket, listener, () => isOpen);
    return writer(socket, Number.POSITIVE_INFINITY);
  }

  close(): void {
    this.#server?.close();
    this.#server = undefined;
    this.#accept?.[Symbol.dispose]();
    this.#trusted?.[Symbol.dispose]();
    this.#trusted = undefined;
    clearTimeout(this.#warning);
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Applies protected mode to a caller without a certificate. Users and their passwords do not apply to this port. */
  #refusal(address: string): string | undefined {
    const node = this.#node;
    this.#trusted ??= new TrustedHosts({
      members: () => node.members,
      subscribe: (listener) => node.subscribe(listener),
      networks: () => node.config.trustedClients,
      reportFailure: (error) =>
        hostOf(this.#node).warn('protectedMode', `failed to check the trusted addresses: ${errorMessage(error)}`),
    });
    if (this.#trusted.includes(address)) return undefined;
    this.#warning ??= setTimeout(() => {
      this.#warning = undefined;
      if (this.#trusted?.includes(address) === false)
        hostOf(this.#node).warn('protectedMode', `refused a call: ${untrustedText(address)}`);
    }, WARNING_DELAY_MS).unref();
    return untrustedText(address);
  }

  /** On a machine with several addresses, the system may choose one that the other node does not know as a member's. */
  #sourceFor({ host }: Endpoint): { localAddress?: string } {
    const own = this.#node.config.endpoints.serf.bind.host;
    const isUsable = !isWildcard(own) && !isLoopback(own) && !isLoopback(host) && isIP(own) === isIP(host);
    return isUsable ? { localAddress: own } : {};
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
        reason = errorMessage(error);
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

function isVerifiedNode({ identity, mayBeRemoved }: Peer): boolean {
  return identity?.kind === 'node' && mayBeRemoved !== true;
}
