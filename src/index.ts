/** The library entry point, which runs a node in this process. To connect to a remote node, use `funknode/client`. */
export { InvalidArgumentError } from './base/arguments.ts';
export { FunkError } from './base/errors.ts';
export type { ClusterReader } from './client/cluster-reader.ts';
export type { NodeStreams } from './servers/events/node-streams.ts';
export { LivenessSettingsError } from './core/liveness/errors.ts';
export { type Endpoint, formatEndpoint, parseEndpoint, type ServiceEndpoint } from './model/endpoint.ts';
export type { ListedEndpoint } from './model/node/cluster-source.ts';
export type { EndpointHealth } from './model/gossip/endpoint-health.ts';
export type { EndpointChange } from './model/gossip/endpoint-table.ts';
export type { Boot, ClusterId, LogIndex, NodeId, ShardId, Term } from './model/ids.ts';
export type { Member, MemberStatus } from './model/gossip/member.ts';
export type { NodeEvent } from './model/node/node-event.ts';
export type { NodeKind, NodeRole, NodeState } from './model/node/node-state.ts';
export type { NodeStats } from './model/node/node-stats.ts';
export type { FeatureState } from './model/cluster/features.ts';
export type { RestartPermit } from './model/cluster/restart-permit.ts';
export type { MemberView, NodeView, Waiting } from './model/node/node-view.ts';
export type { FormerOwner, Owner, OwnerPair, Ownership, ReleaseEnd, ShardMap } from './model/shards/shard-map.ts';
export type { ClusterTls } from './io/tls/secure-options.ts';
export { FunkNode, type FunkNodeHooks } from './node/library/funk-node.ts';
export { ConfigError, type NodeConfig, type NodeOptions } from './config/node-config.ts';
export { resolveNodeConfig } from './config/public-config.ts';
export { NotReadyError, type ReadyOptions } from './node/library/node-ready.ts';
export { NodeFailedError } from './node/library/node-failure.ts';
export { NodeThreadError, NotRunningError } from './node/node-runner.ts';
export type { AnyLogger, LevelLogger, Logger, LogLevel } from './model/ports/logger.ts';
export {
  type IncomingQuery,
  NodeGossip,
  type QueryAnswer,
  type QueryCounts,
  type QueryOptions,
  type UserEvent,
} from './node/library/node-gossip.ts';
export {
  AlreadyMemberError,
  JoinFailedError,
  NotLeaderError,
  OutcomeUnknownError,
  RefusedError,
  StoppedError,
  StorageShortError,
  TagsTooLargeError,
  UnknownNodeError,
} from './api/handle-errors.ts';
export { LivenessChecker, type LivenessCheckerOptions } from './node/library/liveness-checker.ts';
export { LivenessEndpoint } from './node/library/liveness-endpoint.ts';
export type { NodeHandle } from './api/node-handle.ts';
export type { PermitRequest } from './api/node-requests.ts';
export type {
  KvBytes,
  KvCompareInput,
  KvKeyRange,
  KvKeys,
  KvMutationInput,
  KvOperationInput,
} from './api/kv/kv-arguments.ts';
export {
  type KvCallOptions,
  KvClient,
  type KvRangeAnswer,
  type KvRangeOptions,
  type KvReadOptions,
  type KvTxnAnswer,
} from './api/kv/kv-client.ts';
export {
  BusyError,
  InvalidKvRequestError,
  NoLeaderError,
  ReplyGoneError,
  SessionExpiredError,
  SessionMisusedError,
  StoreFullError,
  TooLargeError,
} from './api/kv/kv-errors.ts';
export type { KvOperationResult, KvText } from './api/kv/kv-entries.ts';
export { ShardKeyError } from './model/shards/shard-functions.ts';
export { shardOfKey } from './api/shard-of-key.ts';
export { type KeyLayout, NoShardMapError, type ShardKey, type ShardNumbering } from './model/shards/shard-hash.ts';
export type { ShardHash } from './model/shards/shard-hash.ts';
export type { ShardReadings } from './node/library/shard-api.ts';
export type { KeyValue, KvCompare, KvResult, Revision } from './model/kv/kv.ts';
export {
  type AcquiredShard,
  HandOverRefusedError,
  type HookEnd,
  HookOverError,
  type LostShard,
  type OwnershipEnd,
  OwnershipEndedError,
  type ReleasedShard,
  type ShardAcquisition,
  type ShardHooks,
  type ShardLoss,
  type ShardRelease,
  type ShardResumption,
  type ShardSet,
} from './model/ports/shard-hooks.ts';
export type { GeneratorStream, Stream } from './api/stream.ts';
