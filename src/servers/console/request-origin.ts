/**
 * Determines whether a request comes from the console's own page. A browser sends any website's requests with the
 * user's privileges.
 */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { hostName } from '../../api/access/host-names.ts';
import { isProxied } from '../../api/access/proxied-peer.ts';
import { isLoopback } from '../../model/endpoint.ts';

/**
 * Returns true if the request comes from another site's script. Links and manually entered URLs are not included,
 * because another site cannot read the pages that they open.
 */
export function isForeignScript({ origin, host, 'sec-fetch-site': site }: IncomingHttpHeaders): boolean {
  // Prefer `Sec-Fetch-Site`, which is reliable even behind a proxy that rewrites the Host header. Browsers send it only
  // over HTTPS or to localhost.
  if (site !== undefined) return site !== 'same-origin' && site !== 'none';
  return origin !== undefined && hostOf(origin) !== host;
}

/**
 * Returns true if the browser runs on this machine or connects through a tunnel to it, and contacts the node directly.
 */
export function isLoopbackCaller({ socket, headers }: Pick<IncomingMessage, 'socket' | 'headers'>): boolean {
  const { host = '', origin } = headers;
  const address = (socket.remoteAddress ?? '').replace(/^::ffff:(?=\d+\.)/i, '');
  if (!isLoopback(address) || !isLoopback(hostName(host))) return false;
  if (isProxied(headers)) return false;
  // Check the origin as well, because a proxy on this machine may have rewritten the Host header to the node's name.
  return origin === undefined || hostOf(origin) === host;
}

function hostOf(origin: string): string | undefined {
  return URL.canParse(origin) ? new URL(origin).host : undefined;
}
