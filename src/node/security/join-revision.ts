/**
 * Gives a new node with a secret the `since` that a token's certificate gets from the cluster. Without it, the node
 * could not take the ID of a removed node. Voters announce their auth revision through gossip, which reaches the node
 * even while its certificate is rejected.
 */
import type { NodeHandle } from '../../api/node-handle.ts';
import { parseCertificateIdentity } from '../../io/tls/identity-directory.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import { nodeIdOf } from '../../model/ids.ts';
import { announcedCertificate } from '../../model/security/node-certificate.ts';
import type { CertificateRenewal } from './certificate-renewal.ts';

/** The largest `since` that fits into an identity's URI. */
const SINCE_MAX: number = 10 ** 15 - 1;

/**
 * Follows the announced revisions until the returned function is called with one that a leader has confirmed to this
 * node. From then on, the certificate's `since` never rises, so that a later removal revokes it. The exception is a
 * cluster's only voter, which cannot have been removed, and may still dissolve its cluster to join another.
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
  const isFollowing = (): boolean => {
    const { id, isRemoved, configuration } = handle.view();
    const isOnlyVoter = configuration.voters.map(nodeIdOf).join() === id;
    return stored === undefined && isRemoved !== true && (!isConfirmed || isOnlyVoter);
  };
  const onAnnounced = (tags: ReadonlyMap<string, string>): void => {
    const { validAt } = announcedCertificate(tags);
    const isUsable = Number.isInteger(validAt) && validAt > (since ?? 0) && validAt <= SINCE_MAX;
    if (isUsable && isFollowing()) renew(validAt);
  };
  const readMembers = (): void => {
    for (const { tags } of handle.view().members) onAnnounced(tags);
  };
  if (stored === undefined)
    handle.subscribe((event) => {
      if ('member' in event) onAnnounced(event.member.tags);
    });
  readMembers();
  return (confirmed) => {
    if (isConfirmed) return;
    isConfirmed = true;
    // A revision from before a restore, stored or announced, may be so high that no removal would reach it.
    if (since === undefined || since > confirmed) renew(confirmed);
    readMembers();
  };
}
