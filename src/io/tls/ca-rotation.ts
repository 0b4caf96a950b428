/** Tracks the progress of a CA rotation. Each node advertises the phase that it has completed in a gossip tag. */
import { X509Certificate } from 'node:crypto';
import type { CaRotation } from '../../model/security/auth.ts';
import type { NodeId } from '../../model/ids.ts';
import { TAG_CA, TAG_ROLE } from '../../model/gossip/tags.ts';
import { fingerprintOf } from './token-text.ts';

const MARK_FINGERPRINT_LENGTH = 8;

interface Member {
  readonly name: string;
  readonly status: string;
  readonly tags: ReadonlyMap<string, string>;
}

/** Returns the tag value that a node advertises once it has completed this phase. */
export function doneMark({ phase, next }: CaRotation): string {
  return `${phase}-${fingerprintOf(next).slice(0, MARK_FINGERPRINT_LENGTH)}`;
}

export interface RotationProgress {
  /** The live nodes that have not completed the phase yet. */
  readonly waitingFor: readonly NodeId[];
  /** The nodes that are down. A node that stays down until the old CA is dropped needs a token to rejoin. */
  readonly away: readonly NodeId[];
}

/**
 * Reports which nodes the rotation is waiting for. `exchange` is undefined once the rotation is over, at which point
 * each node removes its tag. Nodes for which `isRemoved` is true are ignored, even if they still gossip.
 */
export function rotationProgress(
  caRotation: CaRotation | undefined,
  members: readonly Member[],
  isRemoved: (node: NodeId) => boolean,
): RotationProgress {
  const mark = caRotation && doneMark(caRotation);
  // Serf agents have no certificates.
  const nodes = members.filter(({ name, tags }) => tags.has(TAG_ROLE) && !isRemoved(name as NodeId));
  const idsOf = (some: readonly Member[]): NodeId[] => some.map(({ name }) => name as NodeId).sort();
  return {
    waitingFor: idsOf(nodes.filter(({ status, tags }) => status === 'alive' && tags.get(TAG_CA) !== mark)),
    away: idsOf(nodes.filter(({ status }) => status !== 'alive')),
  };
}

/** Returns the CA among `authorities` (in PEM) that signed the certificate, or undefined if none did. */
export function signerOf(certificate: string | X509Certificate, authorities: readonly string[]): string | undefined {
  const signed = typeof certificate === 'string' ? new X509Certificate(certificate) : certificate;
  return authorities.find((one) => {
    const authority = new X509Certificate(one);
    return signed.checkIssued(authority) && signed.verify(authority.publicKey);
  });
}
