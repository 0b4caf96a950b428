/**
 * The CA keys that a voter uses to issue certificates. There is normally one key, and a second one during a CA
 * rotation.
 */
import type { CertificateAuthority } from './certificate-authority.ts';
import type { IdentityDirectory } from './identity-directory.ts';

export class CaKeys {
  readonly #directory: IdentityDirectory | undefined;
  #signing: CertificateAuthority | undefined;
  #next: CertificateAuthority | undefined;

  /** `directory` is undefined for a node that keeps its identity only in memory. */
  constructor(
    directory: IdentityDirectory | undefined,
    signing: CertificateAuthority | undefined,
    next?: CertificateAuthority,
  ) {
    this.#directory = directory;
    this.#signing = signing;
    this.#next = next;
  }

  /** The CA that currently signs certificates, or undefined if this node is not a voter. */
  get signing(): CertificateAuthority | undefined {
    return this.#signing;
  }

  get next(): CertificateAuthority | undefined {
    return this.#next;
  }

  /** Stores the next CA. Throws `IdentityFolderError`. */
  prepare(next: CertificateAuthority): void {
    this.#directory?.saveNextCa(next);
    this.#next = next;
  }

  /** Makes `authority` the signing CA. Throws `IdentityFolderError`. */
  setSigningCa(authority: CertificateAuthority): void {
    this.#directory?.saveCa(authority);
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
    this.setSigningCa({ certificate, key });
  }
}
