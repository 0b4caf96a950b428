/** The identity of a running node. Its certificate can be replaced while its ports stay open. */
import { Listeners } from '../../base/listeners.ts';
import { removalOf, type ShutOutNode } from '../../model/auth.ts';
import type { Identity } from '../../model/identity.ts';
import type { Removal } from '../../model/removal.ts';
import type { PlainConnections, TlsIdentity, TlsMaterial } from './tls-identity.ts';
import { type AnnouncingMember, isAnnounced, listsNames, type PresentedCertificate } from './node-certificates.ts';

export class CurrentIdentity implements TlsIdentity {
  readonly #listeners: Listeners = new Listeners();
  #material: TlsMaterial;
  #plain: PlainConnections;
  #shutOut: readonly ShutOutNode[] = [];
  #members: (() => readonly AnnouncingMember[]) | undefined;

  constructor(material: TlsMaterial, plain: PlainConnections = 'refused') {
    this.#material = material;
    this.#plain = plain;
  }

  get material(): TlsMaterial {
    return this.#material;
  }

  get plain(): PlainConnections {
    return this.#plain;
  }

  replace(material: TlsMaterial): void {
    this.#material = material;
    this.#listeners.call();
  }

  setPlaintextMode(plain: PlainConnections): void {
    if (plain === this.#plain) return;
    this.#plain = plain;
    this.#listeners.call();
  }

  removalOf(identity: Identity): Removal | undefined {
    return removalOf(identity, this.#shutOut);
  }

  /** From now on, a certificate is a node's only if one of these members announces its name. */
  followMembers(members: () => readonly AnnouncingMember[]): void {
    this.#members = members;
  }

  hasNodeName(certificate: PresentedCertificate): boolean {
    if (this.#members === undefined || listsNames(this.#material.peerRules)) return true;
    return isAnnounced(certificate, this.#members());
  }

  /** Sets the nodes that are denied access. Their connections are closed. */
  shutOut(nodes: readonly ShutOutNode[]): void {
    const isSame = (one: ShutOutNode, i: number): boolean =>
      one.node === this.#shutOut[i]?.node && one.before === this.#shutOut[i]?.before;
    if (nodes.length === this.#shutOut.length && nodes.every(isSame)) return;
    this.#shutOut = nodes;
    this.#listeners.call();
  }

  onChange(listener: () => void): () => void {
    return this.#listeners.add(listener);
  }
}
