/** The schemas for each type of option value. Flags, the environment, YAML and the library all use the same schemas. */
import { type HandlerSpec, parseHandlerSpec } from '../model/gossip/handler-spec.ts';
import { decodeBase64 } from '../base/base64.ts';
import { type Endpoint, endpointFault, parseEndpoint } from '../model/endpoint.ts';
import { parseDuration } from '../model/text/durations.ts';
import { type IpNetwork, parseNetwork } from '../wire/memberlist/network.ts';
import { keyProblem } from '../wire/memberlist/sealing.ts';
import { Refusal, Schema, type SchemaTypes } from './schema.ts';

/** The default gossip port. */
export const GOSSIP_PORT = 7946;

const PAIRS: SchemaTypes = {
  input: 'string | readonly string[] | Readonly<Record<string, string>>',
  value: 'ReadonlyMap<string, string>',
};
const SRV_NAME = /^_[A-Za-z0-9-]+\._(?:tcp|udp)\.[A-Za-z0-9._-]+$/;
const URL_TEXT = /^https?:\/\/(.*?)\/?$/;
/** Matches a host name. At least one letter is required, so that IP addresses do not match. */
const HOST_NAME =
  /^(?=.{1,253}$)(?=.*[a-z])(?:[a-z0-9_](?:[a-z0-9_-]{0,61}[a-z0-9])?\.)*[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/;
/** A certificate has up to 64 hosts, which include the node's own names and addresses. */
const HOST_NAMES_MAX = 32;
/** Matches a number as JSON writers print it. */
const NUMBER = /^\d+(?:\.\d+)?(?:[eE][-+]?\d+)?$/;
/** `10.000` is not accepted as an integer, because it may mean 10,000. */
const GROUPED = /^\d{1,3}\.000$/;
const HOST = /^[A-Za-z0-9](?:[A-Za-z0-9._-]*[A-Za-z0-9])?$|^[0-9A-Fa-f:.]+$/;

export function integerInRange(low: number, high: number): Schema<number> {
  return number(low, high, (parsed, given) => Number.isInteger(parsed) && !GROUPED.test(String(given)));
}

export function decimal(low: number, high: number): Schema<number> {
  return number(low, high, Number.isFinite);
}

function number(low: number, high: number, isValid: (parsed: number, given: unknown) => boolean): Schema<number> {
  return new Schema('number', (value) => {
    const given = typeof value === 'string' && NUMBER.test(value) ? Number(value) : value;
    const isValidNumber = typeof given === 'number' && isValid(given, value);
    return isValidNumber && given >= low && given <= high ? given : new Refusal();
  });
}

export function matching(pattern: RegExp): Schema<string> {
  return new Schema('string', (value) => {
    const text = typeof value === 'number' ? String(value) : value;
    return typeof text === 'string' && pattern.test(text) ? text : new Refusal();
  });
}

/** Accepts a path. An empty string is treated as not set. */
export function pathOrNone(): Schema<string | undefined> {
  const types = { input: 'string', value: 'string | undefined' };
  return new Schema(types, (value) => {
    if (value === undefined || value === '') return undefined;
    return typeof value === 'string' && !value.includes('\0') ? value : new Refusal();
  });
}

/** Accepts several paths, as a list or separated by commas. */
export function paths(): Schema<readonly string[]> {
  return new Schema(listOf('string'), (value) => {
    const parts: readonly unknown[] = Array.isArray(value) ? value : [value ?? ''];
    if (parts.some((part) => typeof part !== 'string')) return new Refusal();
    const all = (parts as readonly string[]).flatMap((part) => part.split(','));
    return all.map((part) => part.trim()).filter((part) => part !== '');
  });
}

/** Accepts a base64 key of 16, 24 or 32 bytes. */
export function gossipKey(): Schema<Uint8Array> {
  const types = { input: 'string', value: 'Uint8Array' };
  return new Schema(types, (value) => {
    const key = typeof value === 'string' ? decodeBase64(value.trim()) : undefined;
    if (key === undefined) return new Refusal('it is not base64; create a key with "funkctl keygen"');
    const problem = keyProblem(key);
    return problem === undefined ? key : new Refusal(`it has ${key.length} bytes`);
  });
}

/** Parses `true` and `false`, and also yes/no, on/off, 1/0 and Go's t/f. Returns undefined for anything else. */
export function parseSwitch(value: unknown): boolean | undefined {
  if (typeof value === 'boolean') return value;
  const text = typeof value === 'string' ? value : '';
  if (/^(?:true|t|yes|on|1)$/i.test(text)) return true;
  return /^(?:false|f|no|off|0)$/i.test(text) ? false : undefined;
}

export function toggle(): Schema<boolean> {
  return new Schema('boolean', (value) => parseSwitch(value) ?? new Refusal());
}

/** Accepts one of `names` or `aliases`, ignoring case. */
export function choice<Name extends string>(
  names: readonly Name[],
  aliases: Readonly<Record<string, Name>> = {},
): Schema<Name> {
  const types = names.map((name) => `'${name}'`).join(' | ');
  return new Schema(types, (value) => {
    const text = typeof value === 'string' ? value.toLowerCase() : '';
    const found = names.find((name) => name === text);
    if (found !== undefined) return found;
    const alias = Object.hasOwn(aliases, text) ? aliases[text] : undefined;
    return alias ?? new Refusal();
  });
}

/** Accepts a number of milliseconds, or a string such as `150ms`, `2s` or `5m`. */
export function duration(lowMs: number, highMs: number): Schema<number> {
  const types = { input: 'DurationOption', value: 'number' };
  return new Schema(types, (value) => {
    const ms = typeof value === 'number' ? value : parseDuration(plainText(value));
    if (ms !== undefined && ms >= lowMs && ms <= highMs) return ms;
    const isBare = typeof value === 'string' && /^\d+$/.test(value);
    return new Refusal(isBare ? `add a unit: ${value}ms or ${value}s` : '');
  });
}

/** Accepts a whole number without a unit, or a duration string. */
export function countOrDuration(lowMs: number): Schema<number | { readonly ms: number }> {
  const types = { input: 'number | string', value: 'number | { readonly ms: number }' };
  return new Schema(types, (value) => {
    const text = typeof value === 'number' ? String(value) : plainText(value);
    if (/^\d{1,15}$/.test(text)) return Number(text);
    const ms = parseDuration(text);
    return ms !== undefined && (ms === 0 || ms >= lowMs) ? { ms } : new Refusal();
  });
}

/** Accepts a fraction such as `0.02`, or a percentage such as `2%`. */
export function ratio(low: number, high: number): Schema<number> {
  const types = { input: 'number | string', value: 'number' };
  return new Schema(types, (value) => {
    const match = /^(\d+(?:\.\d+)?(?:[eE][-+]?\d+)?)(%?)$/.exec(plainText(value));
    const part = match === null ? Number.NaN : match[2] === '%' ? Number(match[1]) / 100 : Number(match[1]);
    if (part >= low && part <= high) return part;
    return new Refusal(part >= 1 && part / 100 <= high ? `did you mean ${plainText(value)}%?` : '');
  });
}

/**
 * Accepts `host:port`, or `:port` to use the node's interface, in which case `host` is empty. Port 0 selects any free
 * port.
 */
export function bindEndpoint(): Schema<Endpoint> {
  return endpoint((text) => {
    const onInterface = /^:(\d{1,5})$/.exec(text);
    if (onInterface === null) return parseEndpoint(text);
    const port = Number(onInterface[1]);
    return port <= 65_535 ? { host: '', port } : undefined;
  });
}

/** Accepts several listen addresses, as a list or separated by commas. Each must have a host. */
export function bindEndpoints(): Schema<readonly Endpoint[]> {
  return new Schema(listOf('Endpoint'), (value) => {
    const parts = wordsIn(value);
    if (parts instanceof Refusal) return parts;
    const all = parts.filter((part) => part !== '').map((part) => endpoint(parseEndpoint).read(part));
    return all.find((one) => one instanceof Refusal) ?? (all as Endpoint[]);
  });
}

/** Accepts `host:port`, or `host` alone to use the port of the listen address, in which case `port` is 0. */
export function advertisedEndpoint(): Schema<Endpoint> {
  return endpoint((text) => parseEndpoint(text, 0));
}

/**
 * Extends `parse` to accept a URL and a list with one entry, which is how etcd and Easegress specify endpoints. The
 * scheme is dropped, because the cluster determines whether TLS is used. See also `httpsListenUrl`.
 */
function endpoint(parse: (text: string) => Endpoint | undefined): Schema<Endpoint> {
  const types = { input: 'EndpointOption', value: 'Endpoint' };
  return new Schema(types, (value) => {
    const [one, ...others] = (Array.isArray(value) ? value : [value]).flatMap((part: unknown) =>
      typeof part === 'string' ? part.split(',') : [part],
    );
    if (others.length > 0) return new Refusal('only one address is allowed');
    const given = typeof one === 'object' && one !== null ? (one as Partial<Endpoint>) : undefined;
    const text =
      given === undefined
        ? plainText(one).trim().replace(URL_TEXT, '$1')
        : `${bracketed(plainText(given.host))}:${plainText(given.port)}`;
    const parsed = parse(text);
    if (parsed !== undefined && (parsed.host === '' || HOST.test(parsed.host))) return parsed;
    if (/^\d{1,5}$/.test(text)) return new Refusal(`to specify only a port, write :${text}`);
    return new Refusal(endpointFault(text) ?? '');
  });
}

function bracketed(host: string): string {
  return host.includes(':') ? `[${host}]` : host;
}

/**
 * Accepts the addresses to join, as a list or separated by commas. Each is `host`, `host:port`, the name of an SRV
 * record, or the `http://host:port` URL of a Raft endpoint. A Raft endpoint is queried for its node's gossip address.
 */
export function joinAddresses(): Schema<readonly string[]> {
  return new Schema(listOf('string'), (value) => {
    const parts = wordsIn(value);
    if (parts instanceof Refusal) return parts;
    const addresses = parts.filter((part) => part !== '').map((part) => part.replace(/(?<=^https?:.*)\/$/, ''));
    const bad = addresses.find((address) => !isJoinAddress(address) && !isHttpAddress(address));
    if (bad !== undefined) return new Refusal(describeBadAddress(bad, addresses));
    return [...new Set(addresses)];
  });
}

/** Accepts URLs of the form `http://host:port` or `https://host:port`, as a list or separated by commas. */
export function httpAddresses(): Schema<readonly string[]> {
  return new Schema(listOf('string'), (value) => {
    const parts = wordsIn(value);
    if (parts instanceof Refusal) return parts;
    const addresses = parts.filter((part) => part !== '').map((part) => part.replace(/\/$/, ''));
    const bad = addresses.find((address) => !isHttpAddress(address));
    if (bad !== undefined) return new Refusal(describeBadAddress(bad.replace(/^https?:\/\//, ''), addresses));
    return [...new Set(addresses)];
  });
}

/** Splits a string, or each string in a list, at commas and whitespace. */
function wordsIn(value: unknown): readonly string[] | Refusal {
  const items: readonly unknown[] = Array.isArray(value) ? value : [value];
  if (items.some(isRecord)) return new Refusal('expected a list, not a map');
  return items.flatMap((item) => plainText(item).split(/[\s,]+/));
}

function isRecord(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}

/** Describes an invalid address, and quotes it if several were given. */
function describeBadAddress(bad: string, given: readonly string[]): string {
  const fault = endpointFault(bad);
  if (given.length === 1) return fault ?? '';
  return fault === undefined ? `"${bad}" is invalid` : `"${bad}": ${fault}`;
}

function isHttpAddress(text: string): boolean {
  const match = /^https?:\/\/(.+)$/.exec(text);
  const endpoint = match === null ? undefined : parseEndpoint(match[1] as string);
  return endpoint !== undefined && endpoint.port > 0;
}

/** Accepts networks such as `10.0.0.0/8`, as a list or separated by commas. */
export function networks(): Schema<readonly IpNetwork[]> {
  return new Schema(listOf('IpNetwork'), (value) => {
    const parts = wordsIn(value);
    if (parts instanceof Refusal) return parts;
    const all: IpNetwork[] = [];
    for (const part of parts.filter((text) => text !== '')) {
      const network = parseNetwork(part);
      if (network === undefined) return new Refusal(`"${part}" is not a network`);
      all.push(network);
    }
    return all;
  });
}

/** Accepts host names, as a list or separated by commas, and normalizes them to lowercase without a trailing dot. */
export function hostNames(): Schema<readonly string[]> {
  return new Schema(listOf('string'), (value) => {
    const parts = wordsIn(value);
    if (parts instanceof Refusal) return parts;
    const names = parts.filter((part) => part !== '').map((part) => part.toLowerCase().replace(/\.$/, ''));
    if (names.length > HOST_NAMES_MAX) return new Refusal(`it has more than ${HOST_NAMES_MAX} names`);
    const bad = names.find((name) => !HOST_NAME.test(name));
    return bad === undefined ? [...new Set(names)] : new Refusal(names.length === 1 ? '' : `"${bad}" is invalid`);
  });
}

/** Accepts one script per value. Values are not split at commas, because scripts may contain them. */
export function handlerSpecs(): Schema<readonly HandlerSpec[]> {
  return new Schema(listOf('HandlerSpec'), (value) => {
    const specs: HandlerSpec[] = [];
    const items: readonly unknown[] = Array.isArray(value) ? value : [value];
    // In YAML, `- member-join: script` is a map.
    for (const text of items.flatMap((item) => (isRecord(item) ? pairsIn(item) : [plainText(item)]))) {
      const spec = parseHandlerSpec(text);
      if (typeof spec === 'string') return new Refusal(spec);
      specs.push(spec);
    }
    return specs;
  });
}

export function isSrvName(text: string): boolean {
  return SRV_NAME.test(text);
}

function isJoinAddress(text: string): boolean {
  const parsed = parseEndpoint(text, GOSSIP_PORT);
  return isSrvName(text) || (parsed !== undefined && parsed.port > 0 && HOST.test(parsed.host));
}

/**
 * Accepts `key=value` strings (as a list or separated by commas), an object, or a list of objects. The last value for a
 * key wins.
 */
export function tagMap(): Schema<ReadonlyMap<string, string>> {
  return new Schema(PAIRS, (value) => {
    const keys = (Array.isArray(value) ? value : [value]).filter(isRecord).flatMap((part) => Object.keys(part));
    const ambiguous = keys.find((key) => key.includes('='));
    if (ambiguous !== undefined) return new Refusal(`the key "${ambiguous}" contains "="`);
    // In `dn=cn=x,dc=y`, the comma can belong to the value or start another tag.
    const texts = [value].flat().filter((part) => typeof part === 'string');
    const unclear = texts.flatMap((text) => splitPairs(text).slice(0, -1)).find((pair) => /^[^=]+=\w+=[^=]/.test(pair));
    if (unclear !== undefined)
      return new Refusal(`"${unclear}" may continue after the comma: pass it last, or as a map in the settings file`);
    const pairs = pairsIn(value);
    const bad = pairs.find((pair) => !/^[^=\s]+=/.test(pair));
    if (bad !== undefined) return new Refusal(`"${bad}" is not in the form key=value`);
    return new Map(pairs.map((pair) => [pair.slice(0, pair.indexOf('=')), pair.slice(pair.indexOf('=') + 1)]));
  });
}

/** Accepts `name=http://host:port` entries, in the same forms as tags. */
export function namedUrls(name: RegExp): Schema<ReadonlyMap<string, string>> {
  return new Schema(PAIRS, (value) => {
    const pairs = pairsIn(value).map((pair): [string, string] => {
      const at = pair.indexOf('=');
      return [
        pair.slice(0, Math.max(at, 0)).trim(),
        pair
          .slice(at + 1)
          .trim()
          .replace(/\/$/, ''),
      ];
    });
    const bad = pairs.findIndex(([key, url]) => !name.test(key) || !isHttpAddress(url));
    if (bad !== -1) return new Refusal(`"${pairsIn(value)[bad]}" is invalid`);
    const lastAt = new Map(pairs.map(([key], at) => [key, at]));
    const twice = pairs.find(([key], at) => lastAt.get(key) !== at);
    if (twice !== undefined) return new Refusal(`"${twice[0]}" appears twice`);
    return new Map(pairs);
  });
}

/** Returns a `key=value` string for each entry. */
function pairsIn(value: unknown): readonly string[] {
  return (Array.isArray(value) ? value : [value]).flatMap((part: unknown) =>
    typeof part === 'object' && part !== null
      ? Object.entries(part).map(([key, held]) => `${key}=${plainText(held)}`)
      : splitPairs(plainText(part)),
  );
}

/** Splits only at commas that precede a `key=`, because values may contain commas. */
function splitPairs(text: string): string[] {
  const pairs: string[] = [];
  for (const part of text.split(/,(?=[^,=\s]+=)/)) {
    const last = pairs.at(-1);
    if (last !== undefined && continuesValue(last, part.slice(0, part.indexOf('='))))
      pairs[pairs.length - 1] += `,${part}`;
    else if (part !== '') pairs.push(part);
  }
  return pairs;
}

/**
 * Returns true if what looks like the next key is a part of a URL, as `b/shop?replicaSet` is in
 * `mongodb://a,b/shop?replicaSet=rs0`, or of a JSON value. A colon or a slash is not enough, because keys have them too.
 */
function continuesValue(pair: string, key: string): boolean {
  const value = pair.slice(pair.indexOf('=') + 1);
  const isInQuery = /\?./.test(key) || (/\?.*=/.test(value) && /&./.test(key));
  return isInQuery || (value.includes('://') && /;./.test(key)) || (/^[[{]/.test(value) && key.includes('"'));
}

/**
 * Converts a primitive value to a string. Returns an empty string for objects and functions, because `String()` may
 * throw on them.
 */
function plainText(value: unknown): string {
  return ['string', 'number', 'boolean', 'bigint'].includes(typeof value) ? String(value) : '';
}

function listOf(item: string): SchemaTypes {
  return { input: 'string | readonly string[]', value: `readonly ${item}[]` };
}
