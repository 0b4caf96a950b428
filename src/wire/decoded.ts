import type { ByteReader } from '../base/bytes.ts';
import { DecodeError } from '../base/errors.ts';

const ID_BYTES_MAX = 128;

/** Runs a decoder and returns its result or its {@link DecodeError}. Any other error is a bug and is rethrown. */
export function tryDecode<T>(decode: () => T): T | DecodeError {
  try {
    return decode();
  } catch (error) {
    if (error instanceof DecodeError) return error;
    throw error;
  }
}

/** Reads a node, member or cluster ID, and validates it with `isId`. Throws {@link DecodeError}. */
export function readId<T extends string>(reader: ByteReader, isId: (text: string) => text is T): T {
  const id = readOptionalId(reader, isId);
  if (id === undefined) throw new DecodeError('an id is missing');
  return id;
}

/** Works like `readId`, but returns undefined for an empty string. */
export function readOptionalId<T extends string>(reader: ByteReader, isId: (text: string) => text is T): T | undefined {
  const text = reader.text(ID_BYTES_MAX);
  if (text === '') return undefined;
  if (!isId(text)) throw new DecodeError('an id is malformed');
  return text;
}
