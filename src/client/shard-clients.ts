/** Public constructors of the clients in `client/routing/`. */
import { checkCall } from '../base/arguments.ts';
import { SystemRandom } from '../io/system-random.ts';
import { ShardCalls, type ShardCallsOptions } from './routing/shard-calls.ts';
import { SHARD_CALLS, SHARD_FETCH } from './routing/routing-arguments.ts';
import { ShardFetch, type ShardFetchOptions } from './routing/shard-fetch.ts';

/**
 * Makes any client class of grpc-js send each call to the owner of its shard:
 *
 * ```ts
 * const calls = shardCalls({
 *   source: reader, endpoint: 'shop', credentials: credentials.createInsecure(),
 *   shardOf: { '/shop.Shop/Buy': (order, count) => shardOfString((order as Order).customer, count) },
 * });
 * const shop = new ShopClient('unused', credentials.createInsecure(), calls.clientOptions());
 * ```
 *
 * While no owner can be reached, a call waits within its deadline. It is sent again only when no application has seen it.
 */
export function shardCalls(options: Omit<ShardCallsOptions, 'random'>): ShardCalls {
  checkCall(SHARD_CALLS, options);
  return new ShardCalls({ ...options, random: new SystemRandom() });
}

/** `fetch` of a path at the owner of a request's shard: see {@link ShardFetch.fetch}. */
export function shardFetch(options: Omit<ShardFetchOptions, 'random'>): ShardFetch {
  checkCall(SHARD_FETCH, options);
  return new ShardFetch({ ...options, random: new SystemRandom() });
}
