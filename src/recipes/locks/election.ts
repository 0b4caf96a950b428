/** Elects one leader at a time, and lets other processes observe it. */
import type { KvBytes } from '../../api/kv/kv-arguments.ts';
import type { Revision } from '../../model/kv/kv.ts';
import type { Context, WaitOptions } from '../context.ts';
import type { FollowOptions } from '../follow.ts';
import type { Hold } from '../hold.ts';
import { takeTurn } from './wait-queue.ts';
import { Mirror } from '../mirror.ts';

export interface LeadOptions extends WaitOptions {
  /** The value that other processes see for the leader, such as its address. Default: the host name and process ID. */
  readonly value?: KvBytes;
}

export interface Leader {
  readonly token: Revision;
  /** The `value` that the leader passed to `lead`. */
  readonly value: Uint8Array;
  /** The value as UTF-8 text. */
  readonly text: string;
}

export function lead(
  context: Context,
  name: string,
  { value = context.me, ...options }: LeadOptions = {},
): Promise<Hold> {
  return takeTurn(
    context,
    { what: `leadership of ${name}`, name, keyPrefix: context.keyPrefix('election', name), value },
    options,
  );
}

/** Yields the current leader, and then each new one. Yields undefined while there is no leader. */
export async function* leaders(
  context: Context,
  name: string,
  options?: FollowOptions,
): AsyncGenerator<Leader | undefined, void, undefined> {
  const keyPrefix = context.keyPrefix('election', name);
  using candidates = await Mirror.open(context, { prefix: keyPrefix, base: keyPrefix }, options);
  let last: string | undefined = '';
  for await (const [first] of candidates.changes(options)) {
    // Include the key, because a restored etcd reuses revisions.
    const identity = first && `${first.createRevision} ${first.keyText}`;
    if (last === identity) continue;
    last = identity;
    yield first && { token: first.createRevision, value: first.value, text: first.text };
  }
}
