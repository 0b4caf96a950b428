/**
 * Accepts connections on every port of a secured node: TLS 1.3, recognized by its first byte, with the certificate of whoever connects if it has one. Others
 * are passed on as they are while the identity allows it, and refused after that.
 */
import { constants } from 'node:crypto';
import type { Socket } from 'node:net';
import { createServer, type SecureContextOptions, type Server, type TLSSocket } from 'node:tls';
import { signerOf } from './authority-exchange.ts';
import { peerOf } from './secure-names.ts';
import type { TlsIdentity, TlsMaterial } from './tls-identity.ts';
import { trustAnchors } from './trust-anchors.ts';

/** The first byte of a TLS connection: a record with a handshake, RFC 8446 5.1. No message of gossip and no method of HTTP begins with it. */
const HANDSHAKE = 0x16;
/** For the first byte, and again for the handshake. */
const HANDSHAKE_MS = 5_000;
/** In the answer to a request of HTTP without TLS. */
export const SPEAKS_TLS = 'this port speaks TLS';
/** A node that was removed at its own request still gets the answer. */
const LAST_ANSWER_MS = 500;
/** Also finds out when the clock of the machine was set. */
const TIMER_MS_MAX = 3_600_000;
/** To browsers and `curl` that use `http://`. */
const ANSWER: string = [
  'HTTP/1.1 400 Bad Request',
  'Content-Type: text/plain; charset=utf-8',
  'Connection: close',
  '',
  `${SPEAKS_TLS}: use https://\n`,
].join('\r\n');

export interface SecureAcceptOptions {
  /** Undefined: all connections are passed on as they come. */
  readonly identity: TlsIdentity | undefined;
  /** For TLS to choose from, such as `h2`; the first that the client offers, too. */
  readonly protocols: readonly string[];
  readonly accept: (socket: Socket) => void;
  /** For connections without TLS, if they are handled differently. */
  readonly acceptPlain?: (socket: Socket) => void;
  /** Connections go on when the certificate ends with which they began; without it they are closed then, and clients come again with the next one. */
  readonly outlastsCertificates?: true;
  /** A connection was closed before it was accepted. `from`: `host:port` */
  readonly onRefused?: (from: string, reason: string) => void;
}

const GIVEN_UP: ReadonlySet<string> = new Set(['ECONNRESET', 'EPIPE', 'ERR_TLS_HANDSHAKE_TIMEOUT']);

export class SecureAccept implements Disposable {
  readonly #options: SecureAcceptOptions;
  readonly #server: Server | undefined;
  /** Connections that are not accepted yet, by both addresses: the server gives another object for the same connection. */
  readonly #waiting: Map<string, Socket> = new Map();
  /** Connections without TLS that were accepted while that was allowed. */
  readonly #plain: Set<Socket> = new Set();
  /** Open connections with a valid certificate. */
  readonly #proven: Set<TLSSocket> = new Set();
  #authorities: readonly string[] = [];
  readonly #unsubscribe: (() => void) | undefined;

  constructor(options: SecureAcceptOptions) {
    this.#options = options;
    const { identity, protocols } = options;
    if (identity === undefined) return;
    this.#authorities = identity.material.authorities;
    this.#server = createServer({
      ...contextOptions(identity.material),
      ALPNProtocols: [...protocols],
      requestCert: true,
      // Who shows nothing, or nothing valid, may still have a token or a password: the servers decide.
      rejectUnauthorized: false,
      handshakeTimeout: HANDSHAKE_MS,
    });
    this.#server.on('secureConnection', (socket) => {
      this.#waiting.delete(endsOf(socket));
      if (socket.authorized) {
        this.#proven.add(socket);
        socket.once('close', () => this.#proven.delete(socket));
      }
      if (socket.authorized && options.outlastsCertificates !== true)
        closeAt(socket, Date.parse(socket.getPeerCertificate().valid_to));
      options.accept(socket);
    });
    this.#server.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => {
      socket.destroy();
      // The other side gave up, or either is too busy: between nodes that is no fault of the protocol.
      if (GIVEN_UP.has(error.code ?? '')) return;
      options.onRefused?.(peerOf(socket, undefined).address, `the TLS handshake failed: ${error.message}`);
    });
    this.#unsubscribe = identity.onChange(() => {
      this.#server?.setSecureContext(contextOptions(identity.material));
      if (identity.plain === 'refused') for (const socket of this.#plain) socket.destroy();
      this.#endDisproven(identity);
    });
  }

  /** Closes the connections of nodes that were removed meanwhile, and of all who have proven themselves by an authority that counts no more. */
  #endDisproven(identity: TlsIdentity): void {
    const { authorities, domain } = identity.material;
    const isFewer = domain !== undefined && this.#authorities.some((one) => !authorities.includes(one));
    this.#authorities = authorities;
    for (const socket of this.#proven) {
      const certificate = isFewer ? socket.getPeerX509Certificate() : undefined;
      if (certificate !== undefined && signerOf(certificate, authorities) === undefined) socket.destroy();
      else if (peerOf(socket, identity).removed !== undefined) {
        const timer = setTimeout(() => socket.destroy(), LAST_ANSWER_MS).unref();
        socket.once('close', () => clearTimeout(timer));
      }
    }
  }

  /** A connection that a listening socket has accepted. */
  take(socket: Socket): void {
    const { identity, accept, acceptPlain = accept } = this.#options;
    if (identity === undefined) {
      acceptPlain(socket);
      return;
    }
    const ends = endsOf(socket);
    const onError = (): void => void socket.destroy();
    const timer = setTimeout(onError, HANDSHAKE_MS);
    const onClose = (): void => {
      clearTimeout(timer);
      if (this.#waiting.get(ends) === socket) this.#waiting.delete(ends);
    };
    this.#waiting.set(ends, socket);
    socket.on('error', onError).once('close', onClose);
    atFirstBytes(socket, (bytes) => {
      clearTimeout(timer);
      if (isHandshake(bytes)) {
        socket.pause();
        this.#server?.emit('connection', socket);
        return;
      }
      socket.off('error', onError).off('close', onClose);
      this.#waiting.delete(ends);
      if (identity.plain === 'refused') {
        this.#refuse(socket, bytes);
        return;
      }
      this.#plain.add(socket);
      socket.once('close', () => this.#plain.delete(socket));
      acceptPlain(socket);
    });
  }

  /** Closes connections that are not accepted yet, and takes no more part in changes of the identity. */
  [Symbol.dispose](): void {
    this.#unsubscribe?.();
    for (const socket of this.#waiting.values()) socket.destroy();
  }

  #refuse(socket: Socket, bytes: Buffer): void {
    this.#options.onRefused?.(peerOf(socket, undefined).address, 'it does not use TLS');
    socket.on('error', () => socket.destroy());
    if (/^[A-Z]+ \S+ HTTP\/1/.test(bytes.toString('latin1', 0, 1_024))) socket.end(ANSWER, () => socket.destroy());
    else socket.destroy();
  }
}

/** Calls `seen` in the turn in which they come. They stay on the connection, for whoever reads it from then on. */
export function atFirstBytes(socket: Socket, seen: (bytes: Buffer) => void): void {
  socket.once('data', (bytes: Buffer) => {
    socket.unshift(bytes);
    seen(bytes);
  });
}

export function isHandshake(bytes: Buffer): boolean {
  return bytes[0] === HANDSHAKE;
}

/** In milliseconds since 1970. */
function closeAt(socket: Socket, endsAt: number): void {
  const leftMs = endsAt - Date.now();
  const wait = (): void => (leftMs > TIMER_MS_MAX ? closeAt(socket, endsAt) : void socket.destroy());
  const timer = setTimeout(wait, Math.min(leftMs, TIMER_MS_MAX)).unref();
  socket.once('close', () => clearTimeout(timer));
}

function endsOf({ remoteAddress, remotePort, localAddress, localPort }: Socket): string {
  return [remoteAddress, remotePort, localAddress, localPort].join(' ');
}

function contextOptions({ certificate, key, authorities }: TlsMaterial): SecureContextOptions {
  return {
    cert: certificate,
    key,
    ca: trustAnchors(authorities),
    minVersion: 'TLSv1.3',
    // A resumed session would outlive the certificate that began it.
    secureOptions: constants.SSL_OP_NO_TICKET,
  };
}
