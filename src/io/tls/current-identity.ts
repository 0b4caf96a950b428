/** The identity of a running node. Its certificate can be replaced while its ports stay open. */
import { Listeners } from '../../base/listeners.ts';
import type { ShutOutNode } from '../../model/security/auth.ts';
import { type AnnouncingMember, PeerRegistry, type RemovalsState } from './peer-registry.ts';
import type {
  CertificateOwner,
  PlainConnections,
  PresentedCertificate,
  TlsIdentity,
  TlsMaterial,
} from './tls-identity.ts';

export class CurrentIdentity implements TlsIdentity {
  readonly #listeners: Listeners = new Listeners();
  readonly #peers: PeerRegistry;
  #material: TlsMaterial;
  #plain: PlainConnections;
  #version = 0;

  constructor(material: TlsMaterial, plain: PlainConnections = 'refused') {
    this.#material = material;
    this.#plain = plain;
    this.#peers = new PeerRegistry(material);
  }

  get material(): TlsMaterial {
    return this.#material;
  }

  get plain(): PlainConnections {
    return this.#plain;
  }

  get version(): number {
    return this.#version;
  }

  identify(certificate: PresentedCertificate): CertificateOwner {
    return this.#peers.identify(certificate);
  }

  replace(material: TlsMaterial): void {
    this.#material = material;
    this.#peers.setMaterial(material);
    this.#changed();
  }

  setPlaintextMode(plain: PlainConnections): void {
    if (plain === this.#plain) return;
    this.#plain = plain;
    this.#changed();
  }

  /** See {@link PeerRegistry.setMembers}. */
  setMembers(members: readonly AnnouncingMember[], clusterId?: string): void {
    if (this.#peers.setMembers(members, clusterId)) this.#changed();
  }

  /** Sets the nodes that are denied access. See {@link PeerRegistry.setRemovals}. */
  shutOut(nodes: readonly ShutOutNode[], state: RemovalsState = 'confirmed'): void {
    if (this.#peers.setRemovals(nodes, state)) this.#changed();
  }

  onChange(listener: () => void): () => void {
    return this.#listeners.add(listener);
  }

  #changed(): void {
    this.#version += 1;
    this.#listeners.call();
  }
}
