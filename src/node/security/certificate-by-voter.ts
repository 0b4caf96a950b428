/** Requests a new certificate for this node from the known voters, authenticating with the current one. */
import type { IssuedCertificate } from '../../client/certificate-request.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { parseEndpoint } from '../../model/endpoint.ts';
import { TAG_EP_MANAGEMENT, TAG_ROLE } from '../../model/gossip/tags.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { hostsOf, type NodeSecurity } from './open-security.ts';

export interface VoterRequestOptions {
  readonly security: NodeSecurity;
  readonly handle: Pick<NodeHandle, 'view'>;
  /** Returns the configuration, including the node's current addresses. */
  readonly config: () => NodeConfig;
  /** Returns the current time in Unix milliseconds. */
  readonly now: () => number;
  readonly signal: AbortSignal;
}

/**
 * Resolves with the first response that `isWanted` accepts. Rejects with an error that lists each voter's reason, or
 * with the signal's abort reason.
 */
export async function requestCertificateFromVoter(
  { security, handle, config, now, signal }: VoterRequestOptions,
  isWanted: (issued: IssuedCertificate) => boolean,
): Promise<IssuedCertificate> {
  const { id, members } = handle.view();
  const subject = { nodeId: id, hosts: hostsOf(config()), clusterName: config().clusterName };
  const { requestRenewedCertificate: renewedCertificate } = await import('../../client/certificate-request.ts');
  const reasons: string[] = [];
  for (const { name, status, tags } of members) {
    const at = parseEndpoint(tags.get(TAG_EP_MANAGEMENT) ?? '');
    const isOtherLiveVoter = name !== id && status === 'alive' && tags.get(TAG_ROLE) === 'voter';
    if (at === undefined || !isOtherLiveVoter) continue;
    try {
      const issued = await renewedCertificate(at, security.identity.material, subject, { now: now(), signal });
      if (isWanted(issued)) return issued;
      reasons.push(`${name}: it does not sign with the new CA yet`);
    } catch (error) {
      signal.throwIfAborted();
      reasons.push(`${name}: ${errorMessage(error)}`);
    }
  }
  throw new Error(reasons.join('; ') || 'no voter is reachable');
}
