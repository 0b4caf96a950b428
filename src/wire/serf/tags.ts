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
const lossyText: InstanceType<typeof TextDecoder> = new TextDecoder('utf-8', {
  ignoreBOM: true,
});

/**
 * Encodes the tags with their names sorted bytewise, so that equal tags produce equal bytes. The result may be larger
 * than {@link META_SIZE_MAX}.
 */
export function encodeTags(tags: ReadonlyMap<string, string>): Uint8Array {
  const entries = [...tags].map(([name, value]) => ({ name: utf8(name), value }));
  entries.sort((a, b) => compareBytes(a.name, b.name));
  const out = new MsgpackWriter(META_SIZE_MAX).u8(TAGS_MAGIC).mapHeader(entries.length);
  for (const { name, value } of entries) out.bytes(name).text(value);
  return out.finish();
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
