/** For text that is known to be an IP address or a host name. `isIPv6` of `node:net` compiles a large regular expression, which slows every start. */
export function isIPv6Address(host: string): boolean {
  return host.includes(':');
}
