/**
 * The gossip keys of this node: the first, primary one encrypts, and all of them are tried to decrypt. Rules and messages are those of memberlist
 * (serf-wire.md section 6).
 */
import { keyProblem, sameKey } from '../../wire/memberlist/sealing.ts';

/**
 * A hostile packet costs one decryption per key, so there is a limit, unlike in memberlist. A rotation needs two keys. With this many keys, 64 KiB
 * under a foreign key cost some milliseconds.
 */
export const KEYS_MAX = 64;

export interface GossipChecks {
  /** Messages that are not encrypted are refused. */
  readonly verifyIncoming: boolean;
  /** What is sent is encrypted. */
  readonly verifyOutgoing: boolean;
}

export class Keyring {
  /** Changes while a running cluster is secured. */
  checks: GossipChecks;
  #keys: readonly Uint8Array[] = [];

  /** The first key is the primary one; duplicates are ignored. The caller has checked the keys. */
  constructor(keys: readonly Uint8Array[], checks: GossipChecks = { verifyIncoming: true, verifyOutgoing: true }) {
    this.checks = checks;
    for (const key of keys) this.install(key);
  }

  /** Primary first. A new array after every change. */
  get keys(): readonly Uint8Array[] {
    return this.#keys;
  }

  /** Gossip is not encrypted. That cannot change at run time: no first key can be added. */
  get isEmpty(): boolean {
    return this.#keys.length === 0;
  }

  /** Like `use` and `remove`, returns why it was refused, or undefined. Installing a key again is allowed. */
  install(key: Uint8Array): string | undefined {
    const problem = keyProblem(key);
    if (problem !== undefined || this.#has(key)) return problem;
    if (this.#keys.length >= KEYS_MAX) return `the keyring is full: it holds ${KEYS_MAX} keys, remove some first`;
    this.#keys = [...this.#keys, key.slice()];
    return undefined;
  }

  use(key: Uint8Array): string | undefined {
    if (!this.#has(key)) return 'requested key is not in the keyring';
    const chosen = this.#keys.filter((other) => sameKey(other, key));
    this.#keys = [...chosen, ...this.#without(key)];
    return undefined;
  }

  /** Removing an unknown key is allowed. */
  remove(key: Uint8Array): string | undefined {
    const [primary] = this.#keys;
    if (primary !== undefined && sameKey(primary, key)) return 'removing the primary key is not allowed';
    this.#keys = this.#without(key);
    return undefined;
  }

  /** Takes these keys in place of all. Returns why it was refused, or undefined. */
  replace(keys: readonly Uint8Array[]): string | undefined {
    if (this.isEmpty) return 'gossip is not encrypted yet, and adding the first key requires a restart';
    const next = new Keyring([]);
    for (const key of keys) {
      const problem = next.install(key);
      if (problem !== undefined) return problem;
    }
    if (next.isEmpty) return 'there is no key';
    this.#keys = next.keys;
    return undefined;
  }

  #has(key: Uint8Array): boolean {
    return this.#keys.some((other) => sameKey(other, key));
  }

  #without(key: Uint8Array): Uint8Array[] {
    return this.#keys.filter((other) => !sameKey(other, key));
  }
}
