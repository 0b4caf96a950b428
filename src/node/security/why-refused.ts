/** Finds out why no other node of the cluster takes the certificate of this one: it was removed, or was away while the authority was exchanged. */
import { CallRefusedError } from '../../client/client-errors.ts';
import { signerOf } from '../../io/tls/authority-exchange.ts';
import { shownNode } from '../../io/tls/shown-authority.ts';
import type { TlsMaterial } from '../../io/tls/tls-identity.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';

/** Nodes that are asked. */
const ASKED_MAX = 5;
/** The code of who is asked by somebody whom it does not know. */
const UNKNOWN_CALLER = 'FUNK_UNKNOWN_CALLER';

/** `gossip`: ports of the others. Undefined when none of them refuses the certificate. Rejects with the reason of the signal. */
export async function whyRefused(
  gossip: readonly Endpoint[],
  material: TlsMaterial,
  signal: AbortSignal,
): Promise<string | undefined> {
  for (const at of gossip.slice(0, ASKED_MAX)) {
    const shown = await shownNode(at, signal).catch(() => undefined);
    signal.throwIfAborted();
    if (shown === undefined || shown.domain !== material.domain) continue;
    const why = isUnknown(shown.chain, material) ? exchangedText(at) : await refusalAt(at, material, signal);
    if (why !== undefined) return why;
  }
  return undefined;
}

function isUnknown([own, ...others]: readonly string[], { authorities }: TlsMaterial): boolean {
  return (
    own !== undefined && signerOf(own, authorities) === undefined && !others.some((one) => authorities.includes(one))
  );
}

function exchangedText(at: Endpoint): string {
  return (
    `the cluster rotated its CA while this node was down, so ${formatEndpoint(at)} and the other nodes ` +
    'reject its certificate: start it once with a --token from "funkctl token create"; its data is kept'
  );
}

async function refusalAt(at: Endpoint, credentials: TlsMaterial, signal: AbortSignal): Promise<string | undefined> {
  const { connectManagement } = await import('../../client/client.ts');
  try {
    using client = await connectManagement(at, { credentials, signal });
    await client.status({ signal });
  } catch (error) {
    signal.throwIfAborted();
    if (error instanceof CallRefusedError && error.reason === UNKNOWN_CALLER)
      return `${formatEndpoint(at)} rejected this node: ${error.message}`;
  }
  return undefined;
}
