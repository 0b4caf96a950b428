/**
 * Formats the caller's `host:port`. An IPv4-mapped address is written as IPv4, and an IPv6 address is enclosed in
 * brackets.
 */
export function peerText(peer: string): string {
  const colon = peer.lastIndexOf(':');
  const host = peer.slice(0, colon).replace(/^::ffff:(?=\d+\.)/i, '');
  return host.includes(':') && !host.startsWith('[') ? `[${host}]${peer.slice(colon)}` : `${host}${peer.slice(colon)}`;
}
