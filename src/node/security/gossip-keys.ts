/**
 * Manages a secured node's gossip keys. They are rotated together with the CA, because anyone who has a removed node's
 * files could otherwise keep using them to take part in gossip.
 */
import { hash, randomBytes } from 'node:crypto';
import type { IdentityDirectory } from '../../io/tls/identity-directory.ts';
import type { NodeLoop } from '../node-loop.ts';

const KEY_BYTES = 32;

export class GossipKeys {
  readonly #loop: Pick<NodeLoop, 'cluster' | 'request'>;
  readonly #directory: IdentityDirectory | undefined;

  /** `directory` is undefined for a node that keeps its identity only in memory. */
  constructor(loop: Pick<NodeLoop, 'cluster' | 'request'>, directory: IdentityDirectory | undefined) {
    this.#loop = loop;
    this.#directory = directory;
  }

  /**
   * Generates a new key, and resolves with the hash that other nodes will use to identify it. The result is empty if
   * gossip is not encrypted.
   */
  async create(): Promise<string> {
    if (this.#currentKeys.length === 0) return '';
    const key = new Uint8Array(randomBytes(KEY_BYTES));
    await this.add(key);
    return hashOfKey(key);
  }

  has(hash: string): boolean {
    return findKeyByHash(hash, this.#currentKeys) !== undefined;
  }

  /** Adds a key, so that this node can decrypt messages that use it. */
  async add(key: Uint8Array): Promise<void> {
    await this.#change([...this.#currentKeys, key]);
  }

  /** Makes the key with this hash the primary key, which this node uses for encryption. */
  async use(hash: string): Promise<void> {
    const key = findKeyByHash(hash, this.#currentKeys);
    if (key === undefined || key === this.#currentKeys[0]) return;
    await this.#change([key, ...this.#currentKeys.filter((other) => other !== key)]);
  }

  /** Removes all keys except the primary key. */
  async dropOthers(): Promise<void> {
    if (this.#currentKeys.length > 1) await this.#change(this.#currentKeys.slice(0, 1));
  }

  get #currentKeys(): readonly Uint8Array[] {
    return this.#loop.cluster.gossipKeys;
  }

  async #change(keys: readonly Uint8Array[]): Promise<void> {
    this.#directory?.saveGossipKeys(keys);
    await new Promise<void>((resolve, reject) => {
      this.#loop.request({ kind: 'setKeys', keys }, (outcome) => {
        if (outcome.kind === 'refused') reject(new Error(`failed to change the gossip keys: ${outcome.reason}`));
        else resolve();
      });
    });
  }
}

export function findKeyByHash(hash: string, keys: readonly Uint8Array[]): Uint8Array | undefined {
  return keys.find((key) => hashOfKey(key) === hash);
}

/** Hashes a gossip key. The key is long and random, so its hash need not be kept secret. */
function hashOfKey(key: Uint8Array): string {
  return hash('sha256', key, 'hex');
}
