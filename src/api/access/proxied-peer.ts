/** Applies protected mode to the client behind a reverse proxy, which would otherwise get the proxy's own access. */
import type { IncomingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';
import { UNKNOWN_CLIENT } from '../../io/transport/trusted-hosts.ts';
import { formatEndpoint } from '../../model/endpoint.ts';
import type { Peer } from '../../model/security/access.ts';
import type { AccessControl } from './access-control.ts';

const PROXY_HEADERS: readonly string[] = ['forwarded', 'x-forwarded-for', 'x-forwarded-host', 'x-real-ip', 'via'];

/** Returns true if a proxy has forwarded the request, whose client could then be anywhere. */
export function isProxied(headers: IncomingHttpHeaders): boolean {
  return PROXY_HEADERS.some((name) => headers[name] !== undefined);
}

/** Returns the peer with its client's address, if only that one is untrusted. The headers thus never add access. */
export function behindProxy(
  peer: Peer,
  headers: IncomingHttpHeaders,
  access: Pick<AccessControl, 'isRestricted'>,
): Peer {
  if (!isProxied(headers) || access.isRestricted(peer)) return peer;
  // Each proxy appends its own client, so an untrusted client cannot hide behind the addresses that it has sent.
  const hosts = String(headers['x-forwarded-for'] ?? '').split(',');
  const clients = hosts.map((text) => {
    const host = text.trim().replace(/^::ffff:(?=\d+\.)/i, '');
    return { ...peer, address: formatEndpoint({ host: isIP(host) === 0 ? UNKNOWN_CLIENT : host, port: 0 }) };
  });
  return clients.findLast((client) => access.isRestricted(client)) ?? peer;
}
