/**
 * The part of a peer's certificate that its connection retains. It holds no `Buffer`, because each one is a separate
 * native allocation. When thousands of those are freed together, the next allocation can block for 100 ms or more.
 */
import type { Socket } from 'node:net';
import { type PeerCertificate, TLSSocket } from 'node:tls';
import type { PresentedCertificate } from './tls-identity.ts';

export class RetainedCertificate implements PresentedCertificate {
  readonly subject: PeerCertificate['subject'];
  readonly subjectaltname?: string;
  readonly ext_key_usage?: string[];
  readonly fingerprint256: string;
  /** In Unix milliseconds. */
  readonly expiresAt: number;
  readonly #raw: string;

  constructor({ subject, subjectaltname, ext_key_usage, fingerprint256, valid_to, raw }: PeerCertificate) {
    this.subject = subject;
    if (subjectaltname !== undefined) this.subjectaltname = subjectaltname;
    if (ext_key_usage !== undefined) this.ext_key_usage = ext_key_usage;
    this.fingerprint256 = fingerprint256;
    this.expiresAt = Date.parse(valid_to);
    this.#raw = raw.toString('latin1');
  }

  get raw(): PeerCertificate['raw'] {
    return Buffer.from(this.#raw, 'latin1');
  }
}

/** A connection's certificate cannot change, because the ports do not allow renegotiation. */
const certificates: WeakMap<TLSSocket, RetainedCertificate> = new WeakMap();

/** Returns the peer's certificate if TLS has verified it and the connection is open. It is parsed only once. */
export function verifiedCertificateOf(socket: Socket): RetainedCertificate | undefined {
  if (!(socket instanceof TLSSocket) || !socket.authorized || socket.destroyed) return undefined;
  const certificate = certificates.get(socket) ?? new RetainedCertificate(socket.getPeerCertificate());
  certificates.set(socket, certificate);
  return certificate;
}
