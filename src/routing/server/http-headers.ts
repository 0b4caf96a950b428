/** Selects the headers that a router forwards, which are all except the hop-by-hop headers (RFC 9110, 7.6.1). */
import { STATUS_CODES } from 'node:http';

export type HeaderValues = Record<string, string | string[]>;

const HOP_BY_HOP: ReadonlySet<string> = new Set([
  'connection',
  'keep-alive',
  'proxy-authenticate',
  'proxy-authorization',
  'proxy-connection',
  'te',
  'transfer-encoding',
  'upgrade',
]);

/**
 * Returns the headers by lowercase name, with repeated headers as arrays. Hop-by-hop headers and those listed in
 * `Connection` are omitted. The object has no prototype, because `constructor` and `__proto__` are valid header names.
 */
export function endToEndHeaders(raw: Iterable<readonly [string, string]>): HeaderValues {
  const pairs = [...raw].map(([name, value]) => [name.toLowerCase(), value] as const);
  const named = pairs
    .filter(([name]) => name === 'connection')
    .flatMap(([, value]) => value.split(',').map((token) => token.trim().toLowerCase()));
  const dropped = new Set(named);
  const kept = Object.create(null) as HeaderValues;
  for (const [name, value] of pairs) {
    if (HOP_BY_HOP.has(name) || dropped.has(name)) continue;
    const held = kept[name];
    if (held === undefined) kept[name] = value;
    else if (typeof held === 'string') kept[name] = [held, value];
    else held.push(value);
  }
  const length = kept['content-length'];
  if (length !== undefined) {
    // Move this header to the end, because Node.js re-encodes a `Content-Disposition` header that follows it, and
    // throws if its value is not valid UTF-8.
    delete kept['content-length'];
    kept['content-length'] = length;
  }
  return kept;
}

/**
 * Appends the caller's address to `X-Forwarded-For`. If the address is not known, `unknown` is appended instead, so
 * that the caller never controls the last entry. A trusted proxy's header is left as it is, so that the owner finds the
 * client at the same position as this node would.
 */
export function addForwardedFor(headers: HeaderValues, address: string | undefined, behindProxy: boolean): void {
  if (behindProxy && headers['x-forwarded-for'] !== undefined) return;
  headers['x-forwarded-for'] = [headers['x-forwarded-for'] ?? [], address ?? 'unknown'].flat().join(', ');
}

/** Returns the name-value pairs from Node's `rawHeaders` or `rawTrailers`. */
export function toHeaderPairs(raw: readonly string[]): [string, string][] {
  const pairs: [string, string][] = [];
  for (let at = 0; at + 1 < raw.length; at += 2) pairs.push([raw[at] as string, raw[at + 1] as string]);
  return pairs;
}

/** Returns one name-value pair for each value. */
export function flatHeaders(headers: Readonly<HeaderValues>): [string, string][] {
  return Object.entries(headers).flatMap(([name, values]) =>
    [values].flat().map((value): [string, string] => [name, value]),
  );
}

/**
 * Returns the received reason phrase if it is safe to send, and the standard one otherwise. Node.js accepts control
 * characters when parsing a reason phrase, but refuses to send them.
 */
export function reasonPhrase(status: number, received?: string): string {
  return received !== undefined && /^[\t\x20-\x7e\x80-\xff]*$/.test(received) ? received : (STATUS_CODES[status] ?? '');
}

/** Formats the status line and headers of a response, for writing to a socket. */
export function formatHead(
  status: number,
  phrase: string | undefined,
  headers: readonly (readonly [string, string])[],
): Buffer {
  return Buffer.from(`HTTP/1.1 ${status} ${reasonPhrase(status, phrase)}\r\n${formatFields(headers)}\r\n`, 'latin1');
}

export function formatFields(fields: readonly (readonly [string, string])[]): string {
  return fields.map(([name, value]) => `${name}: ${value}\r\n`).join('');
}
