/**
 * The CA keys that a voter uses to issue certificates. There is normally one key, and a second one during a CA
 * rotation.
 */
import type { Authority } from './authority.ts';
import type { IdentityDirectory } from './identity-directory.ts';

export class AuthorityKeys {
  readonly #directory: IdentityDirectory | undefined;
  #signing: Authority | undefined;
  #next: Authority | undefined;

  /** `directory` is undefined for a node that keeps its identity only in memory. */
  constructor(directory: IdentityDirectory | undefined, signing: Authority | undefined, next?: Authority) {
    this.#directory = directory;
    this.#signing = signing;
    this.#next = next;
  }

  /** The CA that currently signs certificates, or undefined if this node is not a voter. */
  get signing(): Authority | undefined {
    return this.#signing;
  }

  get next(): Authority | undefined {
    return this.#next;
  }

  /** Stores the next CA. Throws `IdentityFolderError`. */
  prepare(next: Authority): void {
    this.#directory?.saveNextAuthority(next);
    this.#next = next;
  }

  /** Makes `authority` the signing CA. Throws `IdentityFolderError`. */
  setSigningAuthority(authority: Authority): void {
    this.#directory?.saveAuthority(authority);
    this.#signing = authority;
    this.#next = undefined;
  }

  /**
   * Drops the bridge certificates, which chain this CA to the old one. They are unnecessary once no node trusts the old
   * CA. Throws `IdentityFolderError`.
   */
  dropBridge(): void {
    if (this.#signing?.bridge === undefined) return;
    const { certificate, key } = this.#signing;
    this.setSigningAuthority({ certificate, key });
  }
}
