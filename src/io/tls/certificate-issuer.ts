/** The state that a node needs in order to issue certificates. */
import type { NodeId } from '../../model/ids.ts';
import type { CertificateAuthority } from './certificate-authority.ts';

export interface CertificateIssuer {
  /** The signing CA, or undefined on a node without the CA key. Only voters have the key. */
  readonly authority: CertificateAuthority | undefined;
  /** The CA that will replace `authority`. */
  readonly nextAuthority?: CertificateAuthority | undefined;
  /**
   * Stores a new CA that will replace the current one and, if requested, a new gossip key. Resolves with the value for
   * the rotation's `gossipKey` field.
   */
  prepareCa?(next: CertificateAuthority, options: { readonly withGossipKey: boolean }): Promise<string>;
  /** The lifetime of issued certificates. Default: 90 days. */
  readonly lifetimeMs?: number | undefined;
  readonly clusterName: string;
  /** The gossip keys that the node currently uses, with the primary key first. */
  readonly gossipKeys: readonly Uint8Array[];
  /**
   * Returns true if an operator has removed the node from the cluster, in which case its certificate is not renewed.
   */
  isRemoved(node: NodeId): boolean;
}
