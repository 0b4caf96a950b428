/** Interprets the text in the search box of the shards panel. */
import { type KeyLayout, type KeyType, parseTypedKey, shardIn } from '../../../model/shards/shard-hash.ts';

export interface KeyLookup {
  readonly shard: number | undefined;
  /** How the key was hashed, or what to enter if there is no shard. It is empty for a shard number. */
  readonly note: string;
}

export type LookupType = KeyType | 'shard';

/** The user chooses the type, because any text can be a key. */
export const LOOKUP_TYPES: Readonly<Record<LookupType, { readonly label: string; readonly hint: string }>> = {
  text: { label: 'Text', hint: 'Enter the key exactly as your service passes it to shardOf.' },
  integer: { label: 'Integer', hint: 'An integer key is a whole number from 0 to 2^64 - 1.' },
  data: { label: 'Bytes', hint: 'Enter two hexadecimal digits for each byte, such as 00ff2a.' },
  shard: { label: 'Shard number', hint: 'Enter the number of a shard.' },
};

export function lookUpKey(map: KeyLayout, text: string, type: LookupType): KeyLookup {
  const invalid = { shard: undefined, note: LOOKUP_TYPES[type].hint };
  if (type === 'shard') return /^\d+$/.test(text) ? { shard: Number(text), note: '' } : invalid;
  const key = text === '' ? undefined : parseTypedKey(text, type);
  return key === undefined ? invalid : { shard: shardIn(map, key), note: `${map.shardHash}, ${type} key` };
}
