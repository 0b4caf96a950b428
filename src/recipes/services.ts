/** Registers and tracks the instances of a service. */
import type { KvBytes } from '../api/kv/kv-arguments.ts';
import type { Context } from './context.ts';
import { EphemeralKey, type EphemeralOptions } from './ephemeral-key.ts';
import type { KeyEntry, FollowOptions } from './follow.ts';
import { Mirror } from './mirror.ts';
import { Waiting } from './waiting.ts';

/** Registers an instance of a service. Each call registers a separate instance. */
export async function announce(
  context: Context,
  service: string,
  value: KvBytes,
  options?: EphemeralOptions,
): Promise<EphemeralKey> {
  const waiting = new Waiting(context, options);
  const session = await waiting.bound(`service ${service}`, context.session());
  return await EphemeralKey.make(
    context,
    session.newKey(context.keyPrefix('service', service)),
    value,
    options,
    waiting,
  );
}

/** Yields all instances, oldest first, and yields them again after each change. */
export async function* track(
  context: Context,
  service: string,
  options?: FollowOptions,
): AsyncGenerator<readonly KeyEntry[], void, undefined> {
  const keyPrefix = context.keyPrefix('service', service);
  const opening = Mirror.open(context, { prefix: keyPrefix, base: keyPrefix }, options);
  using instances = await context.guardCall(opening, options);
  yield* instances.changes(options);
}
