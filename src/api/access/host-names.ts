/**
 * A web site can point one of its own host names at a node's address (DNS rebinding), which lets its scripts read the
 * node's responses. Pages are therefore served only under host names that a third party cannot control.
 */
import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { TAG_OWN_HTTP } from '../../model/gossip/tags.ts';
import type { NodeView } from '../../model/node/node-view.ts';
import type { NodeHandle } from '../node-handle.ts';

/**
 * Domain suffixes that cannot be registered publicly (RFC 6761, 6762, 8375, 9476, and ICANN's `internal`), and those
 * used by Kubernetes, Consul and local resolvers.
 */
const PRIVATE_SUFFIXES =
  /\.(?:localhost|local|internal|intranet|lan|home|corp|private|home\.arpa|test|invalid|alt|svc|consul|localdomain)$/;
const SHOWN_LENGTH_MAX = 100;

/**
 * Returns the host name if it is not allowed, and undefined if it is. `own` lists the names that the operator has
 * chosen, in lowercase.
 */
export function foreignHost(host: string | undefined, own: readonly string[] = []): string | undefined {
  // Browsers always send a Host header.
  if (host === undefined) return undefined;
  const name = hostName(host);
  // A name without a dot belongs to this machine or its local network.
  const isPublicName = isIP(name) === 0 && name.includes('.') && !PRIVATE_SUFFIXES.test(name);
  return isPublicName && !own.includes(name) ? name : undefined;
}

/** Returns the error response for a request with a foreign host name, or undefined if the name is allowed. */
export function refuseForeignHost(
  { socket, headers }: IncomingMessage,
  handle: NodeHandle,
  own: readonly string[] | undefined,
): { readonly status: 421; readonly body: string } | undefined {
  // Over TLS, a node can only be reached under the names in its certificate.
  const name = 'encrypted' in socket ? undefined : foreignHost(headers.host, own);
  if (name === undefined || isPublished(name, handle.view())) return undefined;
  const shown = name.replace(/[^\w.-]/g, '?').slice(0, SHOWN_LENGTH_MAX);
  const body =
    `this page is not served under the host name ${shown}, because anyone could point ` +
    "that name at this node. Use the node's IP address or its host name without " +
    `the domain, or start the node with --console-name ${shown}\n`;
  return { status: 421, body };
}

/** Returns true if one of this node's endpoints has the name, as the addresses in `/sd` can. */
function isPublished(name: string, { id, members }: NodeView): boolean {
  const tags = members.find((member) => member.name === id)?.tags ?? [];
  return [...tags].some(([tag, value]) => (tag.startsWith('ep.') || tag === TAG_OWN_HTTP) && hostName(value) === name);
}

/** Returns the host name without the port and brackets. */
export function hostName(host: string): string {
  const inBrackets = /^\[(.*)\]/.exec(host)?.[1];
  return (inBrackets ?? host.replace(/:\d*$/, '')).replace(/\.$/, '').toLowerCase();
}
