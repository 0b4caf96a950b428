/**
 * This node's gossip keys. The first (primary) key encrypts, and all keys are tried for decryption. The rules and error
 * messages match memberlist's (serf-wire.md section 6).
 */
import { keyProblem, sameKey } from '../../wire/memberlist/sealing.ts';

/**
 * The maximum number of keys. Unlike memberlist, funknode limits it, because a hostile packet costs one decryption
 * attempt per key. A key rotation needs only two. At this limit, rejecting 64 KiB encrypted with an unknown key takes a
 * few milliseconds.
 */
export const KEYS_MAX = 64;

export interface GossipChecks {
  /** Whether unencrypted messages are rejected. */
  readonly verifyIncoming: boolean;
  /** Whether outgoing messages are encrypted. */
  readonly verifyOutgoing: boolean;
}

export class Keyring {
  /** The encryption checks, which change when encryption is enabled on a running cluster. */
  checks: GossipChecks;
  #keys: readonly Uint8Array[] = [];

  /** The first key is the primary key, and duplicates are ignored. The caller must have validated the keys. */
  constructor(keys: readonly Uint8Array[], checks: GossipChecks = { verifyIncoming: true, verifyOutgoing: true }) {
    this.checks = checks;
    for (const key of keys) this.install(key);
  }

  /** The keys, with the primary key first. Every change creates a new array. */
  get keys(): readonly Uint8Array[] {
    return this.#keys;
  }

  /**
   * Whether the keyring is empty, in which case gossip is unencrypted. This cannot change at run time, because the
   * first key can only be added at startup.
   */
  get isEmpty(): boolean {
    return this.#keys.length === 0;
  }

  /**
   * Adds a key, unless it is already installed. Like `use` and `remove`, it returns an error message on failure and
   * undefined on success.
   */
  install(key: Uint8Array): string | undefined {
    const problem = keyProblem(key);
    if (problem !== undefined || this.#has(key)) return problem;
    if (this.#keys.length >= KEYS_MAX) return `the keyring is full: it holds ${KEYS_MAX} keys; remove some first`;
    this.#keys = [...this.#keys, key.slice()];
    return undefined;
  }

  use(key: Uint8Array): string | undefined {
    if (!this.#has(key)) return 'requested key is not in the keyring';
    const chosen = this.#keys.filter((other) => sameKey(other, key));
    this.#keys = [...chosen, ...this.#without(key)];
    return undefined;
  }

  /** Removes a key. It is not an error if the key is not installed. */
  remove(key: Uint8Array): string | undefined {
    const [primary] = this.#keys;
    if (primary !== undefined && sameKey(primary, key)) return 'removing the primary key is not allowed';
    this.#keys = this.#without(key);
    return undefined;
  }

  /** Replaces all keys. Returns an error message on failure and undefined on success. */
  replace(keys: readonly Uint8Array[]): string | undefined {
    if (this.isEmpty) return 'gossip is not encrypted yet, and adding the first key requires a restart';
    const next = new Keyring([]);
    for (const key of keys) {
      const problem = next.install(key);
      if (problem !== undefined) return problem;
    }
    if (next.isEmpty) return 'at least one key is required';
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
