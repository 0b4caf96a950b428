/**
 * Determines whether a request comes from the console's own page. A browser sends any website's requests with the
 * user's privileges. A site can also point one of its own host names at a node's address (DNS rebinding), which lets
 * its scripts read the node's responses. The console therefore responds only to host names that a third party cannot
 * control.
 */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { isLoopback } from '../../model/endpoint.ts';

/**
 * Domain suffixes that cannot be registered publicly (RFC 6761, 6762, 8375, 9476, and ICANN's `internal`), and those
 * used by Kubernetes.
 */
const PRIVATE_SUFFIXES =
  /\.(?:localhost|local|internal|intranet|lan|home|corp|private|home\.arpa|test|invalid|alt|svc|svc\.cluster\.local)$/;

/**
 * Returns the host name if it is not allowed, and undefined if it is. `own` lists the names that the operator has
 * configured, in lowercase.
 */
export function foreignHost(host: string | undefined, own: readonly string[] = []): string | undefined {
  // Browsers always send a Host header.
  if (host === undefined) return undefined;
  const name = hostName(host);
  // A name without a dot belongs to this machine or its local network.
  const isPublicName = isIP(name) === 0 && name.includes('.') && !PRIVATE_SUFFIXES.test(name);
  if (!isPublicName || own.includes(name)) return undefined;
  return name;
}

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

/** Headers that indicate a proxied request. The original client of such a request could be anywhere. */
const PROXY_HEADERS: readonly string[] = ['forwarded', 'x-forwarded-for', 'x-forwarded-host', 'x-real-ip', 'via'];

/**
 * Returns true if the browser runs on this machine or connects through a tunnel to it, and contacts the node directly.
 */
export function isLoopbackCaller({ socket, headers }: Pick<IncomingMessage, 'socket' | 'headers'>): boolean {
  const { host = '', origin } = headers;
  const address = (socket.remoteAddress ?? '').replace(/^::ffff:(?=\d+\.)/i, '');
  if (!isLoopback(address) || !isLoopback(hostName(host))) return false;
  if (PROXY_HEADERS.some((name) => headers[name] !== undefined)) return false;
  // Check the origin as well, because a proxy on this machine may have rewritten the Host header to the node's name.
  return origin === undefined || hostOf(origin) === host;
}

function hostOf(origin: string): string | undefined {
  return URL.canParse(origin) ? new URL(origin).host : undefined;
}

/** Returns the host name without the port and brackets. */
function hostName(host: string): string {
  const inBrackets = /^\[(.*)\]/.exec(host)?.[1];
  return (inBrackets ?? host.replace(/:\d*$/, '')).replace(/\.$/, '').toLowerCase();
}
