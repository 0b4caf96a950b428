/**
 * Encodes tags in memberlist's meta field, as a magic byte followed by a msgpack map of strings to strings. See
 * serf-wire.md 18.1.
 */
import { compareBytes, utf8 } from '../../base/bytes.ts';
import { DecodeError } from '../../base/errors.ts';
import { MsgpackReader } from '../msgpack/reader.ts';
import { MsgpackWriter } from '../msgpack/writer.ts';

/** memberlist's size limit for a node's meta field, including the magic byte. */
export const META_SIZE_MAX = 512;

const TAGS_MAGIC = 0xff;
const SURROGATE = /[\ud800-\udfff]/;
const lossyText: InstanceType<typeof TextDecoder> = new TextDecoder('utf-8', {
  ignoreBOM: true,
});

/**
 * Encodes the tags with their names sorted bytewise, so that equal tags produce equal bytes. The result may be larger
 * than {@link META_SIZE_MAX}.
 */
export function encodeTags(
  tags: ReadonlyMap<string, string>,
  names: readonly string[] = sortedNames(tags),
): Uint8Array {
  const out = new MsgpackWriter(META_SIZE_MAX).u8(TAGS_MAGIC).mapHeader(names.length);
  for (const name of names) out.text(name).text(tags.get(name) as string);
  return out.finish();
}

/** Returns the names, sorted by their UTF-8 bytes. */
export function sortedNames(tags: ReadonlyMap<string, string>): string[] {
  const names = [...tags.keys()];
  // Strings compare by UTF-16 code units, which is much faster, and gives the same order unless there are surrogates.
  if (!SURROGATE.test(names.join(''))) return names.sort();
  const entries = names.map((name) => ({ name, bytes: utf8(name) }));
  return entries.sort((a, b) => compareBytes(a.bytes, b.bytes)).map(({ name }) => name);
}

/**
 * Decodes tags, and never throws. Returns undefined if the meta field does not contain a map. If the magic byte is
 * missing, the field holds the `role` of a peer that uses Serf protocol 2. Invalid UTF-8 is decoded with replacement
 * characters, but the field itself is forwarded unchanged.
 */
export function decodeTags(meta: Uint8Array): ReadonlyMap<string, string> | undefined {
  if (meta[0] !== TAGS_MAGIC) return new Map([['role', lossyText.decode(meta)]]);
  try {
    const reader = new MsgpackReader(meta, 1);
    const count = reader.mapHeader() ?? 0;
    const tags = new Map<string, string>();
    for (let i = 0; i < count; i++) {
      const name = lossyText.decode(reader.bytes());
      tags.set(name, lossyText.decode(reader.bytes()));
    }
    return tags;
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
