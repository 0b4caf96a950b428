/**
 * Gives a new node with a secret the `since` that a token's certificate gets from the cluster. Without it, the node
 * could not take the ID of a removed node. Voters announce their auth revision through gossip, which reaches the node
 * even while its certificate is rejected.
 */
import type { NodeHandle } from '../../api/node-handle.ts';
import { parseCertificateIdentity } from '../../io/tls/identity-directory.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import { announcedCertificate } from '../../model/security/node-certificate.ts';
import type { CertificateRenewal } from './certificate-renewal.ts';

/** The largest `since` that fits into an identity's URI. */
const SINCE_MAX: number = 10 ** 15 - 1;

/**
 * Follows the announced revisions until the returned function is called with one that a leader has confirmed to this
 * node. From then on, the certificate's `since` never rises, so that a later removal revokes it.
 */
export function followJoinRevision(
  handle: Pick<NodeHandle, 'view' | 'subscribe'>,
  identity: Pick<TlsIdentity, 'material'>,
  renewal: Pick<CertificateRenewal, 'renewSince'>,
): (confirmed: number) => void {
  const stored = parseCertificateIdentity(identity.material.certificate)?.since;
  let since = stored;
  let isConfirmed = false;
  const renew = (revision: number): void => {
    since = revision;
    void renewal.renewSince(since);
  };
  const onAnnounced = (tags: ReadonlyMap<string, string>): void => {
    const { validAt } = announcedCertificate(tags);
    const isUsable = Number.isInteger(validAt) && validAt > (since ?? 0) && validAt <= SINCE_MAX;
    if (stored === undefined && isUsable && handle.view().isRemoved !== true) renew(validAt);
  };
  const unsubscribe = handle.subscribe((event) => {
    if ('member' in event) onAnnounced(event.member.tags);
  });
  for (const { tags } of handle.view().members) onAnnounced(tags);
  return (confirmed) => {
    if (isConfirmed) return;
    const { id, leader, configuration } = handle.view();
    // A new node that has created its own cluster may still dissolve it, and join one that has removed its ID.
    if (stored === undefined && leader === id && configuration.voters.length === 1) {
      if (since === undefined) renew(confirmed);
      return;
    }
    isConfirmed = true;
    unsubscribe();
    // A revision from before a restore, stored or announced, may be so high that no removal would reach it.
    if (since === undefined || since > confirmed) renew(confirmed);
  };
}
