/** Finds the default routes on macOS and Windows, where they cannot be read from /proc. */
import { createSocket } from 'node:dgram';

/** Addresses reserved for documentation (RFC 5737, RFC 3849). Only a default route matches them. */
const DESTINATIONS = { udp4: '203.0.113.1', udp6: '2001:db8::1' } as const;
const DISCARD_PORT = 9;

/**
 * Returns the source addresses of the IPv4 and IPv6 default routes. Nothing is sent, because connecting a UDP socket
 * only selects a route.
 */
export function defaultRouteAddresses(): readonly string[] {
  return (['udp4', 'udp6'] as const).flatMap((type) => sourceAddress(type) ?? []);
}

function sourceAddress(type: keyof typeof DESTINATIONS): string | undefined {
  // With a synchronous `lookup`, `bind` and `connect` complete before they return.
  const socket = createSocket({ type, lookup: (host, _options, done) => done(null, host, type === 'udp4' ? 4 : 6) });
  // ENETUNREACH or EAFNOSUPPORT means that there is no default route for this IP version. In that case, `remoteAddress`
  // throws.
  socket.on('error', () => undefined);
  try {
    socket.bind({ port: 0, exclusive: true });
    socket.connect(DISCARD_PORT, DESTINATIONS[type]);
    socket.remoteAddress();
    return socket.address().address;
  } catch {
    return undefined;
  } finally {
    socket.close();
  }
}
