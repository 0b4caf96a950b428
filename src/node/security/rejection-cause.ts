/**
 * Determines why the cluster's other nodes reject this node's certificate. The node was removed, it was down during a
 * CA rotation, or a clock is wrong.
 */
import { CallRefusedError } from '../../client/client-errors.ts';
import { signerOf } from '../../io/tls/ca-rotation.ts';
import { fetchPresentedNode } from '../../io/tls/presented-ca.ts';
import type { TlsMaterial } from '../../io/tls/tls-identity.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { reportsClock } from '../../io/tls/clock-text.ts';
import { reportsRemoval } from '../../model/cluster/removal.ts';

/** The maximum number of nodes to contact. */
const CONTACTED_NODES_MAX = 5;
/** The error code that a node returns when it rejects an unauthenticated caller. */
const UNKNOWN_CALLER = 'FUNK_UNKNOWN_CALLER';

/**
 * Resolves with the reason, or with undefined if none of the nodes rejects the certificate. `gossip` lists the other
 * nodes' gossip addresses. Rejects with the signal's abort reason.
 */
export async function findRejectionCause(
  gossip: readonly Endpoint[],
  material: TlsMaterial,
  signal: AbortSignal,
): Promise<string | undefined> {
  for (const at of gossip.slice(0, CONTACTED_NODES_MAX)) {
    const presented = await fetchPresentedNode(at, signal).catch(() => undefined);
    signal.throwIfAborted();
    if (presented === undefined || presented.domain !== material.domain) continue;
    const why =
      material.domain !== undefined && isFromUnknownCa(presented.chain, material)
        ? rotationMessage(at)
        : await refusalAt(at, material, signal);
    if (why !== undefined) return why;
  }
  return undefined;
}

function isFromUnknownCa([own, ...others]: readonly string[], { authorities }: TlsMaterial): boolean {
  return (
    own !== undefined && signerOf(own, authorities) === undefined && !others.some((one) => authorities.includes(one))
  );
}

function rotationMessage(at: Endpoint): string {
  return (
    `the cluster rotated its CA while this node was down, so ${formatEndpoint(at)} and the other nodes ` +
    'reject its certificate: start it once with a --token from "funkctl token create"; its data is kept'
  );
}

async function refusalAt(at: Endpoint, credentials: TlsMaterial, signal: AbortSignal): Promise<string | undefined> {
  const { connectManagement } = await import('../../client/client.ts');
  try {
    // The request contains no secret, and the response is only logged.
    using client = await connectManagement(at, { credentials: { ...credentials, isNode: () => true }, signal });
    await client.status({ signal });
  } catch (error) {
    signal.throwIfAborted();
    if (!(error instanceof CallRefusedError) || error.reason !== UNKNOWN_CALLER) return undefined;
    if (reportsClock(error.message)) return `TLS between this node and ${formatEndpoint(at)} fails: ${error.message}`;
    // A certificate from the operator's CA is also rejected for a moment, until its announcement has arrived.
    if (credentials.domain !== undefined || reportsRemoval(error.message))
      return `${formatEndpoint(at)} rejected this node: ${error.message}`;
  }
  return undefined;
}
