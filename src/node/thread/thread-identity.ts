/** The node's TLS identity, as seen from the application's thread. The node's thread makes every decision. */
import { Listeners } from '../../base/listeners.ts';
import type {
  CertificateOwner,
  PlainConnections,
  PresentedCertificate,
  TlsIdentity,
  TlsMaterial,
} from '../../io/tls/tls-identity.ts';
import { type IdentityState, type SyncRequest, type SyncResponse, WORD_IDENTITY } from './thread-messages.ts';

export class ThreadIdentity implements TlsIdentity {
  readonly #words: Int32Array;
  readonly #read: (request: SyncRequest) => SyncResponse | undefined;
  readonly #listeners: Listeners = new Listeners();
  #state: IdentityState;

  constructor(
    state: IdentityState,
    words: SharedArrayBuffer,
    read: (request: SyncRequest) => SyncResponse | undefined,
  ) {
    this.#state = state;
    this.#words = new Int32Array(words);
    this.#read = read;
  }

  /** It is read from shared memory, so that a change takes effect before the message that reports it has arrived. */
  get version(): number {
    return Atomics.load(this.#words, WORD_IDENTITY);
  }

  get material(): TlsMaterial {
    return this.#current().material;
  }

  get plain(): PlainConnections {
    return this.#current().plain;
  }

  /** If the node's thread does not respond, the certificate belongs to nobody. */
  identify({ subject, subjectaltname, ext_key_usage, raw, fingerprint256 }: PresentedCertificate): CertificateOwner {
    const certificate = { subject, subjectaltname, ext_key_usage, raw, fingerprint256 } as PresentedCertificate;
    const response = this.#read({ kind: 'identify', certificate });
    return response?.kind === 'identify' ? response.owner : { identity: undefined };
  }

  onChange(listener: () => void): () => void {
    return this.#listeners.add(listener);
  }

  /** Called when the node's thread has reported a change. */
  changed(): void {
    this.#listeners.call();
  }

  #current(): IdentityState {
    if (this.#state.version === this.version) return this.#state;
    const response = this.#read({ kind: 'identity' });
    if (response?.kind !== 'identity' || response.state === undefined) return this.#state;
    const { material } = this.#state;
    // Callers recognize new material by its object identity.
    const isSame = JSON.stringify(material) === JSON.stringify(response.state.material);
    this.#state = isSame ? { ...response.state, material } : response.state;
    return this.#state;
  }
}
