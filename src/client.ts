/**
 * `funknode/client`: lets programs that are not nodes read a cluster's state, call services on shard owners, and manage
 * nodes.
 */
export { InvalidArgumentError } from './base/arguments.ts';
export { FunkError } from './base/errors.ts';
export {
  ClusterReader,
  type NamedEndpoint,
  openClusterReader,
  ReaderClosedError,
  type ReaderOptions,
} from './client/cluster-reader.ts';
export type { EndpointFollowOptions, FollowOptions } from './api/watch-iterator.ts';
export { connectManagement, type ManagementClient } from './client/client.ts';
export { MANAGEMENT_PORT } from './client/client-options.ts';
export type {
  ClusterCredentials,
  ConnectOptions,
  CreatedToken,
  ManagementCallOptions,
  RoleChange,
  CreateTokenOptions,
  UserChange,
  WatchOptions,
} from './client/client-options.ts';
export type {
  ClusterTiming,
  EntityAddress,
  EntityFilter,
  EventFilter,
  OperationsClient,
  SavedEntity,
  TaskAddress,
  TaskChange,
  TaskFilter,
  TaskInfo,
  TaskList,
  TaskRevision,
  TaskSetList,
} from './client/operations-client.ts';
export type { TimingChange } from './model/cluster/timing.ts';
export { logIn, type LoginOptions } from './client/login.ts';
export { type Credential, CredentialFileError, readCredential } from './io/tls/credential-file.ts';
export { NodeNotReachedError, WrongAuthorityError } from './io/tls/presented-ca.ts';
export { connectKv, type ConnectKvOptions } from './client/kv-stream.ts';
export type { KeyValue, KvCompare, KvResult, Revision } from './model/kv/kv.ts';
export type {
  KvBytes,
  KvCompareInput,
  KvKeyRange,
  KvKeys,
  KvMutationInput,
  KvOperationInput,
} from './api/kv/kv-arguments.ts';
export type { KvOperationResult, KvText } from './api/kv/kv-entries.ts';
export type {
  KvCallOptions,
  KvClient,
  KvRangeAnswer,
  KvRangeOptions,
  KvReadOptions,
  KvTxnAnswer,
} from './api/kv/kv-client.ts';
export {
  CallRefusedError,
  InvalidEndpointError,
  TimedOutError,
  UnreachableError,
  WrongClusterError,
} from './client/client-errors.ts';
export type {
  ClusterEndpoint,
  ClusterMember,
  ClusterNode,
  ClusterShardMap,
  ClusterShardMapDelta,
  KeysAnswer,
  MemberList,
  MemberFilter,
  NodeNotice,
  NodeStatus,
  QueryMessage,
  ClusterQuery,
  RoundTripEstimate,
  ShardAnswer,
  WatchChange,
} from './client/client-messages.ts';
export type {
  LoadAnswer,
  ShardPlan,
  PlanShardsOptions,
  ShardSettingsAnswer,
  ShardSettingsChange,
} from './client/client-shards.ts';
export { secretCredentials } from './client/secret-credentials.ts';
export { withDelta } from './api/management/map-delta.ts';
export type { ClusterState, ClusterSource, SeenMember } from './model/node/cluster-source.ts';
export type { Endpoint } from './model/endpoint.ts';
export type { ListedEndpoint } from './model/node/cluster-source.ts';
export type { EndpointHealth } from './model/gossip/endpoint-health.ts';
export type { EndpointChange } from './model/gossip/endpoint-table.ts';
export type { KeyOperation } from './model/gossip/gossip-request.ts';
export { PORT_NAMES, type PortKind, portKindAt } from './io/transport/port-kind.ts';
export { ShardKeyError } from './model/shards/shard-functions.ts';
export { shardOfKey } from './api/shard-of-key.ts';
export { type KeyLayout, NoShardMapError, type ShardKey, type ShardNumbering } from './model/shards/shard-hash.ts';
export type { ShardHash } from './model/shards/shard-hash.ts';
export type { Owner, ShardMap } from './model/shards/shard-map.ts';
export type { ShardRange } from './model/shards/shard-settings.ts';
export {
  CLUSTER_CHANNEL_OPTIONS,
  type ClusterSchemeOptions,
  serveClusterScheme,
} from './routing/client/cluster-resolver.ts';
export { ResolverInterfaceError, SchemeTakenError } from './routing/client/errors.ts';
export type { GrpcModule } from './routing/client/grpc-module.ts';
export type { ShardOf } from './routing/client/owner-cache.ts';
export type { RequestShard, ShardCallCounts, ShardCalls, ShardCallsOptions } from './routing/client/shard-calls.ts';
export {
  NoOwnerError,
  type ShardFetch,
  type ShardFetchOptions,
  type ShardRequest,
} from './routing/client/shard-fetch.ts';
export { shardCalls, shardFetch } from './routing/client/shard-clients.ts';
export { type OwnedShards, type OwnShardsHooks, ownShards } from './node/library/own-shards.ts';
export type { GeneratorStream } from './api/stream.ts';
