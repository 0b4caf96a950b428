/**
 * Determines whether a request comes from this console's own page. Browsers send any request that a website makes, with
 * the user's privileges. A site can also point one of its own names at a node's address (DNS rebinding), which lets its
 * scripts read the node's responses. The console therefore responds only to host names that an outsider cannot own.
 */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { isLoopback } from '../../model/endpoint.ts';

/**
 * The domain suffixes that no public registry assigns (RFC 6761, 6762, 8375, 9476, and ICANN's `internal`), and those
 * that Kubernetes uses.
 */
const PRIVATE_SUFFIXES =
  /\.(?:localhost|local|internal|intranet|lan|home|corp|private|home\.arpa|test|invalid|alt|svc|svc\.cluster\.local)$/;

/**
 * Returns the host name if the console must not respond to it, and undefined if it is allowed. `own` lists the names
 * that the operator has declared, in lowercase.
 */
export function foreignHost(host: string | undefined, own: readonly string[] = []): string | undefined {
  // Browsers always send a Host header.
  if (host === undefined) return undefined;
  const name = hostName(host);
  // A name without a dot belongs to this machine or its local network.
  if (isIP(name) !== 0 || !name.includes('.') || PRIVATE_SUFFIXES.test(name) || own.includes(name)) return undefined;
  return name;
}

/**
 * Returns true if the request comes from another site's script. Links and typed addresses do not count, because a site
 * cannot read the pages that they open.
 */
export function isForeignScript({ origin, host, 'sec-fetch-site': site }: IncomingHttpHeaders): boolean {
  // The browser's own header is reliable even behind a proxy that rewrites the host. Browsers send it only over HTTPS
  // and to the local machine.
  if (site !== undefined) return site !== 'same-origin' && site !== 'none';
  return origin !== undefined && hostOf(origin) !== host;
}

/** The headers that proxies add. A proxy's client may be anywhere. */
const PROXY_HEADERS: readonly string[] = ['forwarded', 'x-forwarded-for', 'x-forwarded-host', 'x-real-ip', 'via'];

/**
 * Returns true if the browser runs on this machine or connects through a tunnel to it, and contacts the node directly.
 */
export function isLoopbackCaller({ socket, headers }: Pick<IncomingMessage, 'socket' | 'headers'>): boolean {
  const { host = '', origin } = headers;
  const address = (socket.remoteAddress ?? '').replace(/^::ffff:(?=\d+\.)/i, '');
  if (!isLoopback(address) || !isLoopback(hostName(host))) return false;
  if (PROXY_HEADERS.some((name) => headers[name] !== undefined)) return false;
  // A proxy on this machine may rewrite the host to the node's name.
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
