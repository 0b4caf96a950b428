/**
 * Detects IPv6 in a string that is known to be an IP address or a host name. It avoids `isIPv6` from `node:net`, which
 * compiles a large regular expression and slows down startup.
 */
export function isIPv6Address(host: string): boolean {
  return host.includes(':');
}
