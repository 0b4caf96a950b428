/** The interface between `HttpRouting` and its adapters for handlers, upgrades and `fetch`. */
import type { Away } from '../shared/route-decision.ts';
import type { HeaderReader } from '../shared/route-headers.ts';
import type { HeaderValues } from './http-headers.ts';
import type { OwnerRequest, OwnerResponse } from './owner-exchange.ts';
import type { Here, ShardRouter } from './shard-router.ts';

/**
 * Determines which shard a request belongs to, based on its method, URL and headers. Return an integer from 0 to
 * `shardCount` - 1, or undefined if the request does not belong to a shard and should be served locally. If the
 * function returns anything else or throws, the request is rejected with 400. It must be synchronous.
 */
export type ShardOf<Request> = (request: Request, shardCount: number) => number | undefined;

/** A request's method, URL and headers, in a form that is independent of the kind of server. */
export interface RequestHead {
  readonly method: string;
  readonly url: string;
  readonly header: HeaderReader;
  readonly headers: HeaderValues;
  readonly shardOf: (shardCount: number) => number | undefined;
  /** The request body. See {@link OwnerRequest}. */
  readonly body: OwnerRequest['body'];
  readonly signal: AbortSignal;
  /** Whether the request has reached this server over TLS. */
  readonly isEncrypted: boolean;
  /** The value of the `Upgrade` header. */
  readonly upgrade: string | undefined;
  /** Receives interim responses. See {@link OwnerRequest}. */
  readonly onInformation?: OwnerRequest['onInformation'];
}

/** The interface that {@link HttpRouting} provides to each kind of server. */
export interface HttpHost {
  readonly router: ShardRouter;
  bring(head: RequestHead): Promise<Brought>;
  behindProxy(request: object): boolean;
}

/**
 * The result of routing a request.
 *
 * - `here`: this node serves it.
 * - `unrouted`: it does not belong to a shard.
 * - `answered`: it was forwarded, and the owner has started to respond.
 */
export type Brought =
  | Here
  | { readonly kind: 'unrouted' }
  | { readonly kind: 'answered'; readonly away: Away; readonly answer: OwnerResponse };
