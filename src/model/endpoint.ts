import { checkCall, fields, text } from '../base/arguments.ts';

/** A host (IPv4, IPv6 or DNS name) and a port. */
export interface Endpoint {
  readonly host: string;
  /** The port, from 0 to 65535. When a socket is bound, 0 selects any free port. */
  readonly port: number;
}

/** The address of a server that runs next to a node. Without a host, it has the node's advertised address. */
export interface ServiceEndpoint {
  readonly host?: string | undefined;
  readonly port: number;
}

/** Formats an endpoint as `host:port`, with brackets around an IPv6 host. */
export function formatEndpoint(endpoint: Endpoint): string {
  if (typeof endpoint?.host !== 'string') checkCall({ endpoint: fields({ host: text }) }, endpoint);
  return endpoint.host.includes(':') ? `[${endpoint.host}]:${endpoint.port}` : `${endpoint.host}:${endpoint.port}`;
}

/**
 * Parses `host:port` or `[v6]:port`. If `defaultPort` is given, it also accepts a host alone, including an IPv6 address
 * without brackets. Returns undefined for anything else.
 */
export function parseEndpoint(text: string, defaultPort?: number): Endpoint | undefined {
  // Node.js throws at a null byte in a host, instead of reporting a failed lookup.
  if (typeof text !== 'string' || text.includes('\0')) return undefined;
  if (defaultPort !== undefined && isIPv6(text)) return { host: text, port: defaultPort };
  const bracketed = /^\[([0-9A-Fa-f:.%]+)\](?::(\d{1,5}))?$/.exec(text);
  const plain = bracketed ?? /^([^:\s/[\]]+)(?::(\d{1,5}))?$/.exec(text);
  if (plain === null) return undefined;
  const host = plain[1] as string;
  const port = plain[2] === undefined ? defaultPort : Number(plain[2]);
  if (port === undefined || port > 65_535) return undefined;
  return { host, port };
}

const DEFAULT_PORTS: ReadonlyMap<string, number> = new Map([
  ['http', 80],
  ['https', 443],
]);

/**
 * Parses the value of an `ep.*` tag, which is `host:port` or a URL. A missing or wildcard host stands for `memberHost`,
 * the gossip address of the member that publishes the tag. Returns undefined if the value cannot be dialed.
 */
export function parseEndpointTag(value: string, memberHost: string): Endpoint | undefined {
  const [, scheme = '', address = value] = /^([a-z][a-z0-9+.-]*):\/\/(?:[^/?#@]*@)?([^/?#]*)/i.exec(value) ?? [];
  const withHost = /^:\d+$/.test(address) ? `0.0.0.0${address}` : address;
  const endpoint = parseEndpoint(withHost, DEFAULT_PORTS.get(scheme.toLowerCase()));
  if (endpoint === undefined || endpoint.port === 0) return undefined;
  return isWildcard(endpoint.host) ? { host: memberHost, port: endpoint.port } : endpoint;
}

/** Returns the value of an `ep.*` tag with a missing or wildcard host replaced by `memberHost`. A URL stays a URL. */
export function resolveEndpointTag(value: string, memberHost: string): string {
  const host = memberHost.includes(':') ? `[${memberHost}]` : memberHost;
  const noHost = /^((?:[a-z][a-z0-9+.-]*:\/\/)?)(?:(?:0\.0\.0\.0|\[::\])(?=[:/]|$)|(?=:\d+(?:\/|$)))/i;
  return value.replace(noHost, (_, scheme: string) => scheme + host);
}

/** Explains why an address is invalid or cannot be dialed. Returns undefined if the reason is unknown. */
export function endpointFault(text: string): string | undefined {
  if (/^[a-z][a-z0-9+.-]*:\/\//i.test(text)) return 'omit the scheme, such as "http://"';
  const port = /:(\d+)$/.exec(text)?.[1];
  if (port === undefined) return undefined;
  if (Number(port) > 65_535) return `port ${port} exceeds 65535`;
  return Number(port) === 0 ? 'cannot connect to port 0' : undefined;
}

/** Returns the error message for an invalid address. */
export function invalidEndpointMessage(given: string | Endpoint): string {
  const text = typeof given === 'string' ? given : formatEndpoint(given);
  const fault = endpointFault(text);
  return `"${text}" is not a valid host:port${fault === undefined ? '' : `: ${fault}`}`;
}

/**
 * Returns whether the text is an IPv6 address, which has eight groups of hex digits, or fewer with a single `::`. The
 * last two groups may be written as an IPv4 address.
 */
function isIPv6(text: string): boolean {
  const [address = ''] = text.split('%');
  if (!/^[0-9A-Fa-f:]*:(?:[0-9A-Fa-f]{0,4}|\d{1,3}(?:\.\d{1,3}){3})$/.test(address)) return false;
  const halves = address.split('::');
  const groups = halves.flatMap((half) => (half === '' ? [] : half.split(':')));
  const count = groups.length + (address.includes('.') ? 1 : 0);
  const areGroupsValid = groups.every((group) => group.includes('.') || /^[0-9A-Fa-f]{1,4}$/.test(group));
  return areGroupsValid && (halves.length === 2 ? count < 8 : halves.length === 1 && count === 8);
}

/**
 * Returns a target for grpc-js. Without `dns:///`, a host named `dns`, `unix` or `ipv4` would be mistaken for a scheme.
 */
export function grpcTarget(endpoint: Endpoint): string {
  return `dns:///${formatEndpoint(endpoint)}`;
}

/** Returns true for the hosts that make a server listen on all interfaces. */
export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || host === '::';
}

/** Returns true if only programs on the same machine can reach the host. */
export function isLoopback(host: string): boolean {
  // A host name such as 127.example.com can resolve to any address.
  return host === 'localhost' || host === '::1' || /^127(?:\.\d+){1,3}$/.test(host);
}

/**
 * Returns true for a link-local IPv6 address (fe80::/10), which is valid only together with a zone (an interface name).
 */
export function isZoned(address: string): boolean {
  return /^fe[89ab][0-9a-f]:/i.test(address);
}

/** Returns true for a link-local IPv4 address (RFC 3927), which a host assigns to itself when DHCP does not respond. */
export function isSelfAssigned(address: string): boolean {
  return address.startsWith('169.254.');
}

/** Returns whether an address advertised by another machine can be dialed directly. */
export function isRoutable(address: string): boolean {
  return !isLoopback(address) && !isZoned(address);
}

export function sameEndpoint(a: Endpoint, b: Endpoint): boolean {
  return a.port === b.port && a.host === b.host;
}

/** Stands for the Raft endpoint of a node that has none. Frames reach that node over the link that it has opened. */
export const NO_RAFT_ENDPOINT: Endpoint = { host: '', port: 0 };
