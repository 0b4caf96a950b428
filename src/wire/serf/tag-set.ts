/**
 * Handles tag sets that are too large for memberlist's meta field. In that case, the field carries the most important
 * tags, as many others as fit, and one tag that identifies the full set. That tag is `fn.tags` = `1:<bytes>:<hash>`,
 * which consists of a format number, the set's encoded size, and the first 128 bits of its SHA-256 in base64url. Serf
 * agents treat it like any other tag, and funknodes use it to fetch the full set.
 *
 * The request and the response are user messages on a stream, with type bytes that Serf does not use.
 */
import { createHash } from 'node:crypto';
import { equalBytes, utf8Length } from '../../base/bytes.ts';
import { ESSENTIAL_TAGS, META_ORDER, TAG_AWAITS, TAG_HEALTH, TAG_HOST, TAG_SET } from '../../model/gossip/tags.ts';
import { MsgpackReader } from '../msgpack/reader.ts';
import { MsgpackWriter } from '../msgpack/writer.ts';
import { tryDecodeSerf, type SerfDecodeFailure } from './messages.ts';
import { decodeTags, encodeTags, META_SIZE_MAX, sortedNames } from './tags.ts';

/** The maximum size of any node's tag set. */
export const TAG_SET_BYTES_MAX = 128_000;

const TYPE_REQUEST = 0xf1;
const TYPE_RESPONSE = 0xf2;
const DIGEST_FORMAT = '1';
const HASH_BYTES = 16;
const HASH_CHARACTERS = 22;
const HASH = /^[A-Za-z0-9_-]{22}$/;
const SIZE = /^[1-9][0-9]{0,8}$/;
/**
 * The maximum size of a text field, in bytes. A request contains a member's name, and memberlist limits names only by
 * the packet size.
 */
const FIELD_BYTES_MAX = 1_024;

/** The content of the `fn.tags` tag. */
export interface TagDigest {
  /** The tag's value, which is the same for equal sets. */
  readonly text: string;
  /** The size of the encoded set in bytes. */
  readonly size: number;
}

export interface TagSetRequest {
  readonly kind: 'tagSetRequest';
  /** The node whose tags are requested. */
  readonly node: string;
  readonly digest: string;
}

export interface TagSetResponse {
  readonly kind: 'tagSetResponse';
  readonly digest: string;
  /** The tags as encoded by {@link encodeTags}, or undefined if the responding node does not have them yet. */
  readonly set: Uint8Array | undefined;
}

/** Computes the digest of an encoded set. */
export function computeTagDigest(set: Uint8Array): TagDigest {
  const hash = createHash('sha256').update(set).digest().subarray(0, HASH_BYTES).toString('base64url');
  return formatDigest(set.length, hash);
}

function formatDigest(size: number, hash: string): TagDigest {
  return { text: `${DIGEST_FORMAT}:${size}:${hash}`, size };
}

/** Parses the value of the `fn.tags` tag. Returns undefined if its format is unknown. */
export function parseDigest(text: string): TagDigest | undefined {
  const [form, size, hash, ...more] = text.split(':');
  if (form !== DIGEST_FORMAT || size === undefined || hash === undefined || more.length > 0) return undefined;
  return SIZE.test(size) && HASH.test(hash) ? { text, size: Number(size) } : undefined;
}

/** The part of a tag set that is sent through gossip. */
export interface GossipedTags {
  readonly meta: Uint8Array;
  /** The digest of the full set, or undefined if all tags fit in the meta field. */
  readonly digest: TagDigest | undefined;
}

/** Builds the meta field for a set of tags. Call {@link checkTags} first. */
export function gossipedTags(tags: ReadonlyMap<string, string>): GossipedTags {
  const names = sortedNames(tags);
  const set = encodeTags(tags, names);
  if (set.length <= META_SIZE_MAX) return { meta: set, digest: undefined };
  const digest = computeTagDigest(set);
  return { meta: encodeTags(selectMetaTags(tags, byPriority(names), digest)), digest };
}

/** Returns the reason why these tags cannot be published, or undefined if they can. */
export function checkTags(tags: ReadonlyMap<string, string>, bytesMax: number): string | undefined {
  if (tags.has(TAG_SET)) return `tag ${TAG_SET} is set by the node itself`;
  // Every change is checked, so the set is only measured here, and not sorted, encoded or hashed.
  let size = 1 + (tags.size > SHORT_MAP_ENTRIES_MAX ? MAP_HEADER_BYTES_MAX : 1);
  let isWellFormed = true;
  for (const [name, value] of tags) {
    size += packedBytes(name) + packedBytes(value);
    isWellFormed &&= name.isWellFormed();
  }
  if (size <= META_SIZE_MAX) return undefined;
  if (size > bytesMax) return tooLarge(tags, size, bytesMax);
  if (!isWellFormed && readTagSet(encodeTags(tags)) === undefined)
    return 'two tag names differ only in invalid Unicode characters';
  const metaTags = selectMetaTags(tags, ESSENTIAL_TAGS, formatDigest(size, '0'.repeat(HASH_CHARACTERS)));
  const missing = ESSENTIAL_TAGS.find((name) => tags.has(name) && !metaTags.has(name));
  if (missing === undefined) return undefined;
  return `the required tag ${missing} does not fit within the ${META_SIZE_MAX}-byte limit for gossip metadata`;
}

/** Returns a message that names the first tag to exceed the limit, in the given order, and states the total excess. */
function tooLarge(tags: ReadonlyMap<string, string>, whole: number, bytesMax: number): string | undefined {
  let size = 1 + MAP_HEADER_BYTES_MAX;
  for (const [name, value] of tags) {
    size += packedBytes(name) + packedBytes(value);
    if (size > bytesMax)
      return `tag ${name} does not fit: the tags total ${whole} bytes, ${whole - bytesMax} more than the ${bytesMax} allowed`;
  }
  return `the tags total ${whole} bytes, ${whole - bytesMax} more than the ${bytesMax} allowed`;
}

/**
 * Selects the tags for the meta field: the digest, followed by as many tags as fit, in the order of `names`. A tag that
 * does not fit is skipped.
 */
function selectMetaTags(
  tags: ReadonlyMap<string, string>,
  names: readonly string[],
  digest: TagDigest,
): ReadonlyMap<string, string> {
  const metaTags = new Map([[TAG_SET, digest.text]]);
  let left = META_SIZE_MAX - 1 - MAP_HEADER_BYTES_MAX - packedBytes(TAG_SET) - packedBytes(digest.text);
  for (const name of names) {
    const value = name.length < left ? tags.get(name) : undefined;
    if (value === undefined) continue;
    const size = packedBytes(name) + packedBytes(value);
    if (size > left) continue;
    left -= size;
    metaTags.set(name, value);
  }
  return metaTags;
}

/** Returns the names in `META_ORDER`, whether or not they are set, followed by the other names in their given order. */
function byPriority(names: readonly string[]): string[] {
  const endpoints: string[] = [];
  const others: string[] = [];
  const diagnostics: string[] = [];
  for (const name of names) {
    if (RANKED.has(name)) continue;
    // Diagnostics must not displace the application's tags.
    if (name === TAG_HEALTH || name === TAG_HOST || name === TAG_AWAITS) diagnostics.push(name);
    else (name.startsWith('ep.') ? endpoints : others).push(name);
  }
  return META_ORDER.concat(endpoints, others, diagnostics);
}

const RANKED: ReadonlySet<string> = new Set(META_ORDER);

const SHORT_MAP_ENTRIES_MAX = 15;
/** The header size of a map with more than 15 entries. */
const MAP_HEADER_BYTES_MAX = 3;

/**
 * Returns a string's encoded size under the old msgpack specification. The prefix takes one byte for up to 31 bytes of
 * text, three bytes for up to 65,535, and five bytes otherwise.
 */
function packedBytes(text: string): number {
  const size = utf8Length(text);
  return size + (size <= 31 ? 1 : size <= 0xffff ? 3 : 5);
}

/**
 * Decodes `set` if it matches `digest` and is in the form that {@link encodeTags} writes. Otherwise returns an error
 * message. `metaTags` holds the tags from the node's gossip meta field, all of which must also be in the set.
 */
export function verifyTagSet(
  set: Uint8Array,
  digest: TagDigest,
  metaTags: ReadonlyMap<string, string>,
): ReadonlyMap<string, string> | string {
  if (set.length !== digest.size) return `it is ${set.length} bytes long, not ${digest.size}`;
  if (computeTagDigest(set).text !== digest.text) return 'its hash does not match';
  const tags = readTagSet(set);
  if (tags === undefined) return 'it is not a valid tag set encoding';
  if (tags.has(TAG_SET)) return `it contains the tag ${TAG_SET} itself`;
  for (const [name, value] of metaTags)
    if (name !== TAG_SET && tags.get(name) !== value) return `tag ${name} differs from its value in gossip`;
  return tags;
}

/**
 * Decodes a tag set. Returns undefined unless it is exactly what {@link encodeTags} would write, which rules out
 * unsorted or duplicate names, invalid UTF-8, and trailing bytes.
 */
export function readTagSet(set: Uint8Array): ReadonlyMap<string, string> | undefined {
  if (set[0] !== encodeTags(new Map())[0]) return undefined;
  const tags = decodeTags(set);
  return tags !== undefined && equalBytes(encodeTags(tags), set) ? tags : undefined;
}

export function encodeTagSetMessage(message: TagSetRequest | TagSetResponse): Uint8Array {
  if (message.kind === 'tagSetRequest') {
    const out = new MsgpackWriter().u8(TYPE_REQUEST).mapHeader(2);
    return out.text('Digest').text(message.digest).text('Node').text(message.node).finish();
  }
  const out = new MsgpackWriter(128 + (message.set?.length ?? 0)).u8(TYPE_RESPONSE).mapHeader(2);
  return out.text('Digest').text(message.digest).text('Set').bytesOrNil(message.set).finish();
}

/**
 * Decodes a tag set request or response, and returns a failure instead of throwing. Returns undefined for other
 * messages, such as Serf's. The set is a view into `bytes`.
 */
export function decodeTagSetMessage(bytes: Uint8Array): TagSetRequest | TagSetResponse | SerfDecodeFailure | undefined {
  const [type] = bytes;
  if (type !== TYPE_REQUEST && type !== TYPE_RESPONSE) return undefined;
  return tryDecodeSerf(() => {
    const reader = new MsgpackReader(bytes, 1, TAG_SET_BYTES_MAX);
    return type === TYPE_REQUEST ? readRequest(reader) : readResponse(reader);
  });
}

function readRequest(reader: MsgpackReader): TagSetRequest {
  const zero: { readonly Digest: string; readonly Node: string } = { Digest: '', Node: '' };
  const raw = reader.struct({ Digest: (r) => r.text(FIELD_BYTES_MAX), Node: (r) => r.text(FIELD_BYTES_MAX) }, zero);
  return { kind: 'tagSetRequest', node: raw.Node, digest: raw.Digest };
}

function readResponse(reader: MsgpackReader): TagSetResponse {
  const zero: { readonly Digest: string; readonly Set: Uint8Array | undefined } = { Digest: '', Set: undefined };
  const raw = reader.struct(
    { Digest: (r) => r.text(FIELD_BYTES_MAX), Set: (r) => r.bytesOrNil(TAG_SET_BYTES_MAX) },
    zero,
  );
  return { kind: 'tagSetResponse', digest: raw.Digest, set: raw.Set };
}
