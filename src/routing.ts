/**
 * Routes requests from any node to the node that owns the request's shard. To use it, write `import { ShardRouter,
 * GrpcRouting } from 'funknode/routing'`.
 */
export { InvalidArgumentError } from './base/arguments.ts';
export { FunkError } from './base/errors.ts';
export type { Endpoint } from './model/endpoint.ts';
export type { LogIndex, NodeId, ShardId } from './model/ids.ts';
export { ShardKeyError } from './model/shards/shard-functions.ts';
export { shardOfKey } from './api/shard-of-key.ts';
export { type KeyLayout, NoShardMapError, type ShardKey, type ShardNumbering } from './model/shards/shard-hash.ts';
export type { Ownership } from './model/shards/shard-map.ts';
export {
  GrpcRouting,
  type GrpcRoutingOptions,
  servedOwnership,
  type ServiceRoutes,
} from './routing/server/grpc-routing.ts';
export type { MethodRoute } from './routing/server/routed-call.ts';
export { HttpRouting, type HttpRoutingOptions } from './routing/server/http-routing.ts';
export type { ShardOf } from './routing/server/http-host.ts';
export type { ShutDownOptions } from './routing/server/http-shutdown.ts';
export type { OwnerTls, OwnerTlsSettings } from './routing/server/owner-connections.ts';
export type { TlsServer } from './routing/server/server-certificates.ts';
export { type KnownOwner, RouteAbandonedError, RouteError } from './routing/shared/route-error.ts';
export {
  HEADER_ENDPOINT,
  HEADER_EPOCH,
  HEADER_HOPS,
  HEADER_MAP,
  HEADER_OWNER,
  HEADER_REASON,
  HEADER_REDIRECT,
  HEADER_SHARD,
  HOPS_MAX,
  type RouteReason,
} from './routing/shared/route-headers.ts';
export { type RoutedNode, ShardRouter, type ShardRouterOptions } from './routing/server/shard-router.ts';
