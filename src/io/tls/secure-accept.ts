/**
 * Accepts connections for all ports on a secured node. A TLS connection is recognized by its first byte, and the
 * client may present a certificate. Plaintext connections are passed through while the node's TLS identity still allows
 * them, and are rejected afterward.
 */
import { constants } from 'node:crypto';
import type { Socket } from 'node:net';
import { createServer, type SecureContextOptions, type Server, type TLSSocket } from 'node:tls';
import { JobQueues } from '../pacing/job-queues.ts';
import { PacedScan } from '../pacing/paced-scan.ts';
import { noteInput } from '../pacing/time-budget.ts';
import { Issuers } from './issuers.ts';
import { verifiedCertificateOf } from './retained-certificate.ts';
import { peerOf } from './secure-names.ts';
import type { CertificateOwner, PresentedCertificate, TlsIdentity, TlsMaterial } from './tls-identity.ts';
import { trustAnchors } from './trust-anchors.ts';

/**
 * The first byte of a TLS connection, which marks a handshake record (RFC 8446 5.1). No gossip message or HTTP method
 * starts with this byte.
 */
const HANDSHAKE = 0x16;
const FIRST_BYTE_MS = 5_000;
/** It includes the time for which a busy node does not read the client's last message. */
const HANDSHAKE_MS = 10_000;
/** A connection whose handshake could not start for this long is closed, because its client has probably given up. */
const QUEUED_MS_MAX = 15_000;
/** The text in the response to a plaintext HTTP request. */
export const TLS_REQUIRED = 'this port speaks TLS';
/**
 * The delay before a removed node's connection is closed, so that a node that requested its own removal still receives
 * the response. New requests are rejected at once (`Peer.lostAccess`).
 */
const REMOVAL_GRACE_MS = 500;
/** The number of connections that are checked together after a change. One can take about 1 ms. */
const RECHECKS_PER_STEP = 8;
/** The maximum timer duration. Capping it ensures that changes to the system clock are noticed. */
const TIMER_MS_MAX = 3_600_000;
/** The response to browsers and `curl` when they use `http://`. */
const PLAINTEXT_HTTP_RESPONSE: string = [
  'HTTP/1.1 400 Bad Request',
  'Content-Type: text/plain; charset=utf-8',
  'Connection: close',
  '',
  `${TLS_REQUIRED}: use https://\n`,
].join('\r\n');

/** How the etcd port differs from the other ports. */
export interface ClientPortTls {
  /** OpenSSL's names for the allowed TLS 1.2 cipher suites. If there are none, TLS 1.3 is required. */
  readonly tls12Ciphers: readonly string[];
  readonly requiresCertificate: boolean;
}

export interface SecureAcceptOptions {
  readonly clientPort?: ClientPortTls | undefined;
  /** The node's identity. If it is undefined, all connections are passed through unchanged. */
  readonly identity: TlsIdentity | undefined;
  /** The ALPN protocols, such as `h2`. The first one that the client also offers is chosen. */
  readonly protocols: readonly string[];
  readonly accept: (socket: Socket) => void;
  /** Handles plaintext connections, if they need different treatment. */
  readonly acceptPlain?: (socket: Socket) => void;
  /** Returns true for a connection that is exempt from the timeout for its first byte. */
  readonly mayStaySilent?: (socket: Socket) => boolean;
  /** Called when a connection is closed before it was accepted. `from` has the form `host:port`. */
  readonly onRefused?: (from: string, reason: string) => void;
}

interface Authenticated {
  readonly socket: TLSSocket;
  readonly certificate: PresentedCertificate;
  /** What the certificate was when the connection was accepted. */
  readonly kind: string;
  /** See {@link Issuers.of}. */
  readonly issuer: string | undefined;
}

const PEER_ABORT_CODES: ReadonlySet<string> = new Set(['ECONNRESET', 'EPIPE', 'ERR_TLS_HANDSHAKE_TIMEOUT']);

export class SecureAccept implements Disposable {
  readonly #options: SecureAcceptOptions;
  readonly #server: Server | undefined;
  /**
   * The connections that have not been accepted yet. They are keyed by their remote and local addresses, because the
   * TLS server emits a different socket object for the same connection.
   */
  readonly #waiting: Map<string, Socket> = new Map();
  /** The plaintext connections that were accepted while they were allowed. */
  readonly #plain: Set<Socket> = new Set();
  /** The open connections that presented a valid certificate. */
  readonly #authenticated: Set<Authenticated> = new Set();
  readonly #handshakes: JobQueues = new JobQueues();
  readonly #unsubscribe: (() => void) | undefined;

  constructor(options: SecureAcceptOptions) {
    this.#options = options;
    const { identity, protocols, clientPort } = options;
    if (identity === undefined) return;
    let { material } = identity;
    let issuers: Issuers | undefined;
    this.#server = createServer({
      ...contextOptions(material, clientPort),
      ALPNProtocols: [...protocols],
      requestCert: true,
      // A client without a valid certificate may still have a token or a password, so the servers decide whether to
      // admit it.
      rejectUnauthorized: clientPort?.requiresCertificate === true,
      handshakeTimeout: HANDSHAKE_MS,
    });
    this.#server.on('secureConnection', (socket) => {
      noteInput();
      this.#waiting.delete(connectionKey(socket));
      issuers ??= new Issuers(material.authorities);
      this.#trackCertificate(socket, identity, issuers);
      options.accept(socket);
    });
    this.#server.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => {
      noteInput();
      socket.destroy();
      // The peer gave up, or one side is overloaded. Between nodes, that is not a protocol error.
      if (PEER_ABORT_CODES.has(error.code ?? '')) return;
      options.onRefused?.(peerOf(socket, undefined).address, `the TLS handshake failed: ${error.message}`);
    });
    const recheck = new PacedScan(this.#authenticated, RECHECKS_PER_STEP, (one) => this.#closeIfChanged(one, identity));
    this.#unsubscribe = identity.onChange(() => {
      const before = material;
      ({ material } = identity);
      if (material !== before) {
        this.#server?.setSecureContext(contextOptions(material, clientPort));
        issuers = new Issuers(material.authorities);
        if (before.authorities.some((one) => !material.authorities.includes(one))) this.#closeUntrusted(issuers);
      }
      if (identity.plain === 'refused') for (const socket of this.#plain) socket.destroy();
      recheck.start();
    });
  }

  #trackCertificate(socket: TLSSocket, identity: TlsIdentity, issuers: Issuers): void {
    const certificate = verifiedCertificateOf(socket);
    if (certificate === undefined) return;
    const kind = kindOf(identity.identify(certificate));
    const connection = { socket, certificate, kind, issuer: issuers.of(certificate) };
    this.#authenticated.add(connection);
    socket.once('close', () => this.#authenticated.delete(connection));
    // The client reconnects with its renewed certificate.
    closeAt(socket, certificate.expiresAt);
  }

  /**
   * Closes the connections that may depend on a dropped CA, including handshakes that started while it was trusted. A
   * client that is still allowed reconnects. This cannot wait for the time budget, because calls do not check the CA.
   */
  #closeUntrusted(issuers: Issuers): void {
    for (const socket of this.#waiting.values()) socket.destroy();
    for (const { socket, issuer } of this.#authenticated) if (!issuers.has(issuer)) socket.destroy();
  }

  /** Closes a connection whose certificate now has a different owner, such as one of a removed node. */
  #closeIfChanged(connection: Authenticated, identity: TlsIdentity): void {
    const { socket, certificate, kind } = connection;
    if (socket.destroyed || kindOf(identity.identify(certificate)) === kind) return;
    this.#authenticated.delete(connection);
    const timer = setTimeout(() => socket.destroy(), REMOVAL_GRACE_MS).unref();
    socket.once('close', () => clearTimeout(timer));
  }

  /** Handles a connection that a listening socket has accepted. */
  take(socket: Socket): void {
    const { identity, accept, acceptPlain = accept } = this.#options;
    if (identity === undefined) {
      acceptPlain(socket);
      return;
    }
    const socketKey = connectionKey(socket);
    const onError = (): void => void socket.destroy();
    const timer = setTimeout(() => this.#options.mayStaySilent?.(socket) === true || onError(), FIRST_BYTE_MS);
    const onClose = (): void => {
      clearTimeout(timer);
      if (this.#waiting.get(socketKey) === socket) this.#waiting.delete(socketKey);
    };
    this.#waiting.set(socketKey, socket);
    socket.on('error', onError).once('close', onClose);
    peekFirstBytes(socket, (bytes) => {
      clearTimeout(timer);
      noteInput();
      if (isHandshake(bytes)) return this.#queueHandshake(socket);
      socket.off('error', onError).off('close', onClose);
      this.#waiting.delete(socketKey);
      if (identity.plain === 'refused') {
        this.#refuse(socket, bytes);
        return;
      }
      this.#plain.add(socket);
      socket.once('close', () => this.#plain.delete(socket));
      acceptPlain(socket);
    });
  }

  /** Closes the connections that have not been accepted yet, and unsubscribes from identity changes. */
  [Symbol.dispose](): void {
    this.#unsubscribe?.();
    for (const socket of this.#waiting.values()) socket.destroy();
  }

  #queueHandshake(socket: Socket): void {
    const queuedAt = performance.now();
    socket.pause();
    // A socket with unread data would not notice that its client has given up.
    const hello = socket.read() as Buffer;
    this.#handshakes.run(socket, () => {
      if (socket.readableEnded || performance.now() - queuedAt > QUEUED_MS_MAX) socket.destroy();
      if (socket.destroyed) return;
      socket.unshift(hello);
      this.#server?.emit('connection', socket);
    });
  }

  #refuse(socket: Socket, bytes: Buffer): void {
    this.#options.onRefused?.(peerOf(socket, undefined).address, 'it does not use TLS');
    socket.on('error', () => socket.destroy());
    if (/^[A-Z]+ \S+ HTTP\/1/.test(bytes.toString('latin1', 0, 1_024)))
      socket.end(PLAINTEXT_HTTP_RESPONSE, () => socket.destroy());
    else socket.destroy();
  }
}

/**
 * Calls `seen` with the first bytes as soon as they arrive, in the same event loop turn. The bytes remain on the socket
 * for the next reader.
 */
export function peekFirstBytes(socket: Socket, seen: (bytes: Buffer) => void): void {
  socket.once('data', (bytes: Buffer) => {
    socket.unshift(bytes);
    seen(bytes);
  });
}

export function isHandshake(bytes: Buffer): boolean {
  return bytes[0] === HANDSHAKE;
}

function kindOf({ identity }: CertificateOwner): string {
  return identity?.kind ?? 'nobody';
}

/** Closes the socket at `endsAt`, which is in Unix milliseconds. */
function closeAt(socket: Socket, endsAt: number): void {
  let timer: NodeJS.Timeout;
  const wait = (): void => {
    const leftMs = endsAt - Date.now();
    timer = setTimeout(leftMs > TIMER_MS_MAX ? wait : () => socket.destroy(), Math.min(leftMs, TIMER_MS_MAX)).unref();
  };
  wait();
  socket.once('close', () => clearTimeout(timer));
}

function connectionKey({ remoteAddress, remotePort, localAddress, localPort }: Socket): string {
  return [remoteAddress, remotePort, localAddress, localPort].join(' ');
}

function contextOptions(material: TlsMaterial, clientPort: ClientPortTls | undefined): SecureContextOptions {
  const { certificate, key } = (clientPort && material.forClients) ?? material;
  const ciphers = clientPort?.tls12Ciphers.join(':') ?? '';
  return {
    cert: certificate,
    key,
    ca: trustAnchors(material.authorities),
    ...(ciphers === '' ? { minVersion: 'TLSv1.3' } : { minVersion: 'TLSv1.2', ciphers }),
    // A resumed session could outlive the certificate that established it, and a renegotiation could replace it.
    secureOptions: constants.SSL_OP_NO_TICKET | constants.SSL_OP_NO_RENEGOTIATION,
  };
}
