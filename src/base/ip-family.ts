/**
 * Returns true if the host is an IPv6 address. The string must be a valid IP address or host name. This avoids `isIPv6`
 * from `node:net`, which compiles a large regular expression and slows down startup.
 */
export function isIPv6Address(host: string): boolean {
  return host.includes(':');
}
