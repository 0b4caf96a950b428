/** The public factory functions for the clients in this directory. */
import { checkCall } from '../../base/arguments.ts';
import { SystemRandom } from '../../io/system-random.ts';
import { ShardCalls, type ShardCallsOptions } from './shard-calls.ts';
import { SHARD_CALLS, SHARD_FETCH } from './routing-arguments.ts';
import { ShardFetch, type ShardFetchOptions } from './shard-fetch.ts';

/**
 * Makes any grpc-js client class send each call to the owner of its shard:
 *
 * ```ts
 * const calls = shardCalls({
 *   source: reader, endpoint: 'shop', credentials: credentials.createInsecure(),
 *   shardOf: { '/shop.Shop/Buy': (order) => reader.shardOf((order as Order).customer) },
 * });
 * const shop = new ShopClient('unused', credentials.createInsecure(), calls.clientOptions());
 * ```
 *
 * While no owner is reachable, a call waits, but not beyond its deadline. It is retried only if no application has seen
 * it, or if its method is listed in `idempotent`.
 * @throws {InvalidArgumentError} if an option is invalid.
 */
export function shardCalls(options: Omit<ShardCallsOptions<{ _isSecure(): boolean }>, 'random'>): ShardCalls;
/** The credentials can come from this package's version of grpc-js, or from your own. */
export function shardCalls(options: Omit<ShardCallsOptions, 'random'>): ShardCalls;
export function shardCalls(options: Omit<ShardCallsOptions<{ _isSecure(): boolean }>, 'random'>): ShardCalls {
  checkCall(SHARD_CALLS, options);
  return new ShardCalls({ ...options, random: new SystemRandom() });
}

/**
 * Creates a client that sends each HTTP request to the owner of its shard. See {@link ShardFetch.fetch}.
 * @throws {InvalidArgumentError} if an option is invalid.
 */
export function shardFetch(options: Omit<ShardFetchOptions, 'random'>): ShardFetch {
  checkCall(SHARD_FETCH, options);
  return new ShardFetch({ ...options, random: new SystemRandom() });
}
