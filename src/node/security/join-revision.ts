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

/**
 * Follows the announced revisions until the returned function is called with one that a leader has confirmed to this
 * node. From then on, the certificate keeps its `since`, so that a later removal revokes it.
 */
export function followJoinRevision(
  handle: Pick<NodeHandle, 'view' | 'subscribe'>,
  identity: Pick<TlsIdentity, 'material'>,
  renewal: Pick<CertificateRenewal, 'renewSince'>,
): (confirmed: number) => void {
  if (parseCertificateIdentity(identity.material.certificate)?.since !== undefined) return () => undefined;
  let since = 0;
  const raise = (revision: number): void => {
    if (revision <= since || handle.view().isRemoved === true) return;
    since = revision;
    void renewal.renewSince(since);
  };
  const unsubscribe = handle.subscribe((event) => {
    if ('member' in event) raise(announcedCertificate(event.member.tags).validAt);
  });
  for (const { tags } of handle.view().members) raise(announcedCertificate(tags).validAt);
  return (confirmed) => {
    unsubscribe();
    if (since === 0) raise(confirmed);
  };
}
