/** Interprets the text in the search box of the shards panel. */
import { type KeyLayout, parseIntegerKey, shardIn } from '../../../model/shards/shard-hash.ts';

export interface KeyLookup {
  readonly shard: number | undefined;
  /** How the key was hashed, or what to enter if there is no shard. It is empty for a shard number. */
  readonly note: string;
}

/** Finds the shard for the search text, which is either a shard number such as `#17` or a key. */
export function lookUpKey(map: KeyLayout, text: string, isInteger: boolean): KeyLookup {
  if (text === '') return { shard: undefined, note: 'Enter the key exactly as your service passes it to shardOf.' };
  const number = /^#(\d+)$/.exec(text)?.[1];
  if (number !== undefined) return { shard: Number(number), note: '' };
  const key = isInteger ? parseIntegerKey(text) : text;
  if (key === undefined) return { shard: undefined, note: 'An integer key is a whole number from 0 to 2^64 - 1.' };
  const note = `${map.shardHash}, ${isInteger ? 'integer' : 'text'} key`;
  return { shard: shardIn(map, key), note };
}
