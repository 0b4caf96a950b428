/** Checks that are shared by several argument tables. */
import {
  booleanValue,
  type Check,
  either,
  fields,
  isObject,
  isText,
  kind,
  optional,
  signal,
  text,
  wholeNumber,
} from '../base/arguments.ts';
import { optionFields } from '../io/option-fields.ts';
import { LOAD_MAX } from '../model/shards/shard-load.ts';
import {
  type KeyLayout,
  NoShardMapError,
  type ShardKey,
  type ShardNumbering,
  checkShardKey,
  shardIn,
} from '../model/shards/shard-hash.ts';
import type { ShardId } from '../model/ids.ts';
import { TagsTooLargeError } from './handle-errors.ts';

export const count: Check = wholeNumber();
export const number: Check = kind('a number', (value) => typeof value === 'number' && !Number.isNaN(value));
export const shardLoad: Check = kind(
  'a number from 0 to 1e12',
  (value) => typeof value === 'number' && value >= 0 && value <= LOAD_MAX,
);
export const endpoint: Check = fields({ host: text, port: wholeNumber(0, 65_535) });
export const address: Check = either('text (host:port) or { host, port }', [isText, text], [isObject, endpoint]);
/** Checks the options of a call that can be aborted. */
export const signalOptions: Check = optional(optionFields({ signal: optional(signal) }));

export const endpointName: Check = (value, name) => {
  text(value, name);
  kind('the name of an endpoint, such as "shop"', (given) => given !== '' && given !== 'ep.')(value, name);
};

/** A change may also remove every tag, and the node applies the exact limit. */
const TAG_CHANGE_LENGTH_MAX = 512_000;

/** Rejects a change that is far too large before it is copied to the node's thread, whose heap it could exhaust. */
export function checkTagChange(names: Iterable<unknown>, valueOf: (name: string) => unknown): void {
  let length = 0;
  for (const name of names) {
    if (!isText(name)) return;
    const value = valueOf(name);
    length += name.length + (isText(value) ? value.length : 0) + 2;
    if (length > TAG_CHANGE_LENGTH_MAX)
      throw new TagsTooLargeError(`the tags are too large: the change has more than ${TAG_CHANGE_LENGTH_MAX} bytes`);
  }
}

const NUMBERING = { shardCount: optional(wholeNumber()) };
/** Any object with a `shardCount` identifies a set, such as a shard that a hook has received. */
const numbering: Check = optional(
  either(
    'an object',
    [(value) => isObject(value) && 'shardCount' in value, fields(NUMBERING)],
    [isObject, optionFields(NUMBERING)],
  ),
);

/** Validates a shard number. This runs on every request, so the common case is checked first. */
export function checkShard(shard: number, of?: { readonly shardCount?: number }): void {
  if (!Number.isInteger(shard) || shard < 0) count(shard, 'shard');
  if (of !== undefined) numbering(of, 'of');
}

/** Only ensures that a duration fits into its protobuf field. The leader checks the ranges. */
const timingMs: Check = optional(wholeNumber(1, 2 ** 32 - 1));

export const timingChange: Check = optionFields({
  leaseMs: timingMs,
  heartbeatMs: timingMs,
  electionMs: timingMs,
  isAdaptive: optional(booleanValue),
});

/** Implements the public `shardOf` methods. `explainNoMap` says why `layout` is undefined, and what to do about it. */
export function checkedShardOf(
  layout: KeyLayout | undefined,
  key: ShardKey,
  of: ShardNumbering | undefined,
  explainNoMap: () => string,
): ShardId {
  numbering(of, 'of');
  if (layout !== undefined) return shardIn(layout, key, of?.shardCount);
  checkShardKey(key, of?.shardCount);
  throw new NoShardMapError(`the key's shard is not known: ${explainNoMap()}`);
}
