/**
 * Whether a request comes from a page of this console. Browsers send what any web site tells them to, with the rights of the user, and a site may point a name of
 * its own at the address of a node (DNS rebinding); then its script reads what the node answers. So the console answers only under names that no
 * stranger can own.
 */
import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { isLoopback } from '../../model/endpoint.ts';

/** Ends of names that no public registry gives away (RFC 6761, 6762, 8375, 9476; ICANN's `internal`), and those of Kubernetes. */
const PRIVATE_ENDS =
  /\.(?:localhost|local|internal|intranet|lan|home|corp|private|home\.arpa|test|invalid|alt|svc|svc\.cluster\.local)$/;

/** Undefined: the browser may ask under this name. `own`: names that the operator says are his, in lower case. */
export function foreignHost(host: string | undefined, own: readonly string[] = []): string | undefined {
  // Browsers always send one.
  if (host === undefined) return undefined;
  const name = hostName(host);
  // A name without a dot is of this machine or its network.
  if (isIP(name) !== 0 || !name.includes('.') || PRIVATE_ENDS.test(name) || own.includes(name)) return undefined;
  return name;
}

/** Whether a script of another site asks. Links and typed addresses do not count: a site cannot read what they show. */
export function isForeignScript({ origin, host, 'sec-fetch-site': site }: IncomingHttpHeaders): boolean {
  // What browsers say themselves also holds behind a proxy that asks under another name. They say it to https and to this machine alone.
  if (site !== undefined) return site !== 'same-origin' && site !== 'none';
  return origin !== undefined && hostOf(origin) !== host;
}

/** Added by proxies: who asks them may be anywhere. */
const PROXY_HEADERS: readonly string[] = ['forwarded', 'x-forwarded-for', 'x-forwarded-host', 'x-real-ip', 'via'];

/** Whether the browser runs on this machine, or comes through a tunnel to it, and asks the node itself. */
export function isLoopbackAsker({ socket, headers }: Pick<IncomingMessage, 'socket' | 'headers'>): boolean {
  const { host = '', origin } = headers;
  const address = (socket.remoteAddress ?? '').replace(/^::ffff:(?=\d+\.)/i, '');
  if (!isLoopback(address) || !isLoopback(hostName(host))) return false;
  if (PROXY_HEADERS.some((name) => headers[name] !== undefined)) return false;
  // A proxy on this machine may ask under the name of the node.
  return origin === undefined || hostOf(origin) === host;
}

function hostOf(origin: string): string | undefined {
  return URL.canParse(origin) ? new URL(origin).host : undefined;
}

/** Without port and brackets. */
function hostName(host: string): string {
  const inBrackets = /^\[(.*)\]/.exec(host)?.[1];
  return (inBrackets ?? host.replace(/:\d*$/, '')).replace(/\.$/, '').toLowerCase();
}
