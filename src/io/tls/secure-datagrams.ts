/**
 * Authenticates short datagrams as coming from a cluster member, by appending an HMAC computed with a gossip key. The
 * content is not secret, because liveness probes and their echoes consist of random bytes.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import type { TlsIdentity } from './tls-identity.ts';

const CHECKSUM_BYTES = 16;
/** A domain separator, which keeps these HMACs distinct from other uses of the same keys. */
const PURPOSE = 'funknode liveness';
const NOTHING: Uint8Array = new Uint8Array(0);

export class SecureDatagrams {
  readonly #identity: Pick<TlsIdentity, 'plain'>;
  readonly #keys: () => readonly Uint8Array[];

  /**
   * `keys` returns the gossip keys, with the primary key first. Without keys, only unauthenticated datagrams can be
   * sent or accepted.
   */
  constructor(identity: Pick<TlsIdentity, 'plain'>, keys: () => readonly Uint8Array[]) {
    this.#identity = identity;
    this.#keys = keys;
  }

  /** Returns the datagram to send. */
  seal(bytes: Uint8Array): Uint8Array {
    const [key] = this.#keys();
    if (this.#identity.plain === 'sent' || key === undefined) return bytes;
    const sealed = new Uint8Array(bytes.length + CHECKSUM_BYTES);
    sealed.set(bytes);
    sealed.set(computeChecksum(key, bytes), bytes.length);
    return sealed;
  }

  /** Returns the payload of a received datagram, or an empty array if the datagram does not come from a member. */
  open(received: Uint8Array): Uint8Array {
    const end = received.length - CHECKSUM_BYTES;
    if (end > 0) {
      const bytes = received.slice(0, end);
      const checksum = received.subarray(end);
      if (this.#keys().some((key) => timingSafeEqual(computeChecksum(key, bytes), checksum))) return bytes;
    }
    return this.#identity.plain === 'refused' ? NOTHING : received;
  }
}

function computeChecksum(key: Uint8Array, bytes: Uint8Array): Uint8Array {
  return createHmac('sha256', key).update(PURPOSE).update(bytes).digest().subarray(0, CHECKSUM_BYTES);
}
