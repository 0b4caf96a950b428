/** The client for a node's management endpoint, used by `funkctl` and by programs that watch or manage a cluster. */
import type { Metadata, ServiceError } from '@grpc/grpc-js';
import type { AuditEntry__Output } from '../gen/funk/v1/AuditEntry.ts';
import type { GetShardMapResponse__Output } from '../gen/funk/v1/GetShardMapResponse.ts';
import type { ListEndpointsResponse__Output } from '../gen/funk/v1/ListEndpointsResponse.ts';
import type { ListUsersResponse__Output } from '../gen/funk/v1/ListUsersResponse.ts';
import type { StepDownResponse__Output } from '../gen/funk/v1/StepDownResponse.ts';
import type { TakeRestartPermitResponse__Output } from '../gen/funk/v1/TakeRestartPermitResponse.ts';
import type { Token__Output } from '../gen/funk/v1/Token.ts';
import type { ExchangeAuthorityResponse__Output } from '../gen/funk/v1/ExchangeAuthorityResponse.ts';
import type { WhoAmIResponse__Output } from '../gen/funk/v1/WhoAmIResponse.ts';
import type { ListNodesResponse__Output } from '../gen/managepb/ListNodesResponse.ts';
import { deadlineIn } from '../io/deadlines.ts';
import { optionFields } from '../io/option-fields.ts';
import type { KeyOperation } from '../model/gossip/gossip-request.ts';
import {
  booleanValue,
  checkCall,
  fields,
  listOf,
  oneOf,
  optional,
  recordOf,
  signal,
  text,
  textOrBytes,
} from '../base/arguments.ts';
import { checkArguments, type MethodChecks } from '../api/checked-methods.ts';
import { address as addressCheck, count, signalOptions } from '../api/shared-checks.ts';
import { EMPTY_BYTES } from '../base/bytes.ts';
import type { Endpoint } from '../model/endpoint.ts';
import {
  CALL_FIELDS,
  CALL_OPTIONS,
  CONNECT_OPTIONS,
  NODE_OPTIONS,
  ROTATION_STEP,
  SHARD_SETTINGS,
  TEXTS,
} from './client-arguments.ts';
import {
  toWatchChange,
  type KeysAnswer,
  type MemberList,
  toClusterMember,
  type MemberFilter,
  toListMembersRequest,
  toPayload,
  type NodeStatus,
  type QueryMessage,
  type ClusterQuery,
  toQueryMessage,
  toQueryRequest,
  type RoundTripEstimate,
  type ShardAnswer,
  toNodeStatus,
  type WatchChange,
} from './client-messages.ts';
import {
  changeMessage,
  type LoadAnswer,
  type ShardPlan,
  type PlanShardsOptions,
  toPlanShardsRequest,
  type ShardSettingsAnswer,
  type ShardSettingsChange,
} from './client-shards.ts';
import {
  authorizationMetadata,
  type ClusterCredentials,
  type ConnectOptions,
  type CreatedToken,
  type CreateTokenOptions,
  type ManagementCallOptions,
  managementEndpoint,
  type RoleChange,
  type UserChange,
  type WatchOptions,
} from './client-options.ts';
import { retryWhileBusy } from './busy-nodes.ts';
import type { ClientConnection } from './client-connection.ts';
import { openConnection, readStream, toClientError } from './management-calls.ts';
import { OperationsClient } from './operations-client.ts';
import { CallRefusedError } from './client-errors.ts';
import type { Protos } from '../api/management/protos.ts';
import { type CallableMethod, callUnary } from '../api/management/unary-call.ts';
import { withDefaultCredentials } from './secret-credentials.ts';
import { type GeneratorStream, generatorStream } from '../api/stream.ts';

/**
 * Connects to a node's management endpoint, given as `host:port`. If the port is omitted, it defaults to 7948.
 *
 * Rejects with InvalidEndpointError, UnreachableError or the signal's reason, or with CallRefusedError if a secured
 * cluster does not accept the credentials.
 */
export async function connectManagement(
  endpoint: string | Endpoint,
  options: ConnectOptions = {},
): Promise<ManagementClient> {
  checkCall({ endpoint: addressCheck, options: CONNECT_OPTIONS }, endpoint, options);
  return new ManagementClient(await openConnection(managementEndpoint(endpoint), withDefaultCredentials(options)));
}

/** The argument checks for each method of `ManagementClient`. */
const MANAGEMENT_ARGUMENTS: MethodChecks<ManagementClient> = {
  rejecting: {
    status: {
      options: optional(optionFields({ ...CALL_FIELDS, probe: optional(booleanValue), node: optional(text) })),
    },
    members: {
      filter: optional(optionFields({ name: optional(text), status: optional(text), tags: optional(recordOf(text)) })),
      options: CALL_OPTIONS,
    },
    nodes: { options: CALL_OPTIONS },
    endpoints: {
      query: optional(optionFields({ filter: optional(text), includeInactive: optional(booleanValue) })),
      options: CALL_OPTIONS,
    },
    shardMap: { query: optional(optionFields({ ownersOnly: optional(booleanValue) })), options: CALL_OPTIONS },
    owns: { shard: count, options: CALL_OPTIONS },
    planShards: {
      question: optional(optionFields({ without: TEXTS, joined: TEXTS, change: optional(SHARD_SETTINGS) })),
      options: CALL_OPTIONS,
    },
    configureShards: { change: SHARD_SETTINGS, options: CALL_OPTIONS },
    load: { options: CALL_OPTIONS },
    shardDistribution: { options: CALL_OPTIONS },
    addNode: { node: text, options: CALL_OPTIONS },
    removeNode: { node: text, options: CALL_OPTIONS },
    stepDown: { options: CALL_OPTIONS },
    drain: { options: NODE_OPTIONS },
    undrain: { options: NODE_OPTIONS },
    takeRestartPermit: {
      permit: optional(optionFields({ holder: optional(text), node: optional(text), leaseMs: optional(count) })),
      options: CALL_OPTIONS,
    },
    releaseRestartPermit: { holder: optional(text), options: CALL_OPTIONS },
    roundTrip: { from: text, to: optional(text), options: CALL_OPTIONS },
    join: { addresses: listOf(text), options: CALL_OPTIONS },
    keys: {
      operation: oneOf('install', 'use', 'remove', 'list'),
      query: optional(optionFields({ key: optional(text), relayFactor: optional(count) })),
      options: CALL_OPTIONS,
    },
    sendEvent: {
      name: text,
      event: optional(optionFields({ payload: optional(textOrBytes), coalesce: optional(booleanValue) })),
      options: CALL_OPTIONS,
    },
    forceLeave: { name: text, how: optional(optionFields({ prune: optional(booleanValue) })), options: CALL_OPTIONS },
    whoAmI: { options: CALL_OPTIONS },
    createToken: {
      token: optionFields({
        nodeRole: optional(text),
        user: optional(text),
        roles: TEXTS,
        ttlMs: optional(count),
        isForOneUse: optional(booleanValue),
      }),
      options: CALL_OPTIONS,
    },
    tokens: { options: CALL_OPTIONS },
    revokeToken: { id: text, options: CALL_OPTIONS },
    revokeAllTokens: { options: CALL_OPTIONS },
    finishSecuring: { options: CALL_OPTIONS },
    rotateCa: { step: ROTATION_STEP, options: CALL_OPTIONS },
    users: { options: CALL_OPTIONS },
    changeUser: {
      user: text,
      change: optionFields({ change: text, roles: TEXTS, password: optional(text) }),
      options: CALL_OPTIONS,
    },
    changeRole: {
      role: text,
      change: optionFields({
        change: text,
        key: optional(text),
        isPrefix: optional(booleanValue),
        allows: optional(text),
      }),
      options: CALL_OPTIONS,
    },
    audit: { limit: optional(count), options: CALL_OPTIONS },
  },
  throwing: {
    watch: {
      options: optional(
        optionFields({
          signal: optional(signal),
          deltas: optional(booleanValue),
          since: optional(fields({ version: count, clusterId: text })),
        }),
      ),
    },
    query: {
      question: optionFields({
        name: text,
        payload: optional(textOrBytes),
        nodes: TEXTS,
        tags: optional(recordOf(text)),
        wantsAck: optional(booleanValue),
        relayFactor: optional(count),
        timeoutMs: optional(count),
      }),
      options: signalOptions,
    },
    backup: { options: optional(optionFields({ signal: optional(signal), stale: optional(booleanValue) })) },
  },
};

/**
 * A client for a node's management endpoint. Any call can reject with CallRefusedError, TimedOutError or
 * UnreachableError, or with the abort reason if its signal is aborted. All integers are within JavaScript's safe
 * integer range. Points in time are reported as ages in milliseconds, measured by the node's clock.
 */
export class ManagementClient implements Disposable {
  static {
    checkArguments(ManagementClient, MANAGEMENT_ARGUMENTS);
  }

  readonly #connection: ClientConnection;

  /** Use {@link connectManagement} to create a client. */
  constructor(connection: ClientConnection) {
    this.#connection = connection;
  }

  /** The address of the connected node, as `host:port`. */
  get address(): string {
    return this.#connection.address;
  }

  /** The credentials that this client presents. They can be passed to other clients of the same cluster. */
  get credentials(): ClusterCredentials | undefined {
    return this.#connection.credentials;
  }

  /** Returns the node's status. This works regardless of the node's state. */
  async status(
    options?: ManagementCallOptions & {
      /** Whether the node first tests its peers' TCP ports, which takes 3 s if one is unreachable. Default: false. */
      readonly probe?: boolean;
      /**
       * The ID of another node, which the connected one queries. A node before 0.12.0 returns its own status instead.
       * Default: the connected node.
       */
      readonly node?: string;
    },
  ): Promise<{ readonly status: NodeStatus; readonly yourAddress: string }> {
    const request = { probe: options?.probe === true, nodeId: options?.node ?? '' };
    const { status, yourAddress } = await this.#call(this.#node.GetStatus, request, options);
    if (status === null) throw new CallRefusedError({ message: 'an empty response', status: 'INTERNAL', reason: '' });
    return { status: toNodeStatus(status), yourAddress };
  }

  /**
   * Lists the members as this node sees them, including Raft members that are no longer in the gossip member list. The
   * regular expressions (RE2) in `filter` must match the whole name, status or tag value. The call is rejected if one
   * of them is invalid.
   */
  async members(filter: MemberFilter = {}, options?: ManagementCallOptions): Promise<MemberList> {
    const { nodeId, leaderId, members } = await this.#call(
      this.#node.ListMembers,
      toListMembersRequest(filter),
      options,
    );
    return { nodeId, leaderId, members: members.map(toClusterMember) };
  }

  /**
   * Lists the nodes as the leader sees them, using clusterfunk's API. The call is rejected with reason `NO_LEADER`
   * unless the node is Operational.
   */
  async nodes(options?: ManagementCallOptions): Promise<ListNodesResponse__Output> {
    const response = await this.#call(this.#connection.protos.management.ListNodes, {}, options);
    if (response.error !== null) {
      const { errorCode, message } = response.error;
      throw new CallRefusedError({ message, status: 'OK', reason: errorCode });
    }
    return response;
  }

  /**
   * Lists the endpoints whose name contains `filter`. Only live members are included unless `includeInactive` is set.
   */
  endpoints(
    query: {
      /** Restricts the list to endpoints whose name contains this string. Default: all endpoints. */
      readonly filter?: string;
      /** Whether to also list the endpoints of members that are not alive. Default: false. */
      readonly includeInactive?: boolean;
    } = {},
    options?: ManagementCallOptions,
  ): Promise<ListEndpointsResponse__Output> {
    return this.#call(this.#node.ListEndpoints, query, options);
  }

  /** Returns the active shard map. `map` is null until the first map exists. `ownersOnly` omits the list of shards. */
  shardMap(
    query: {
      /** Whether to return only the owners, without the list of shards. Default: false. */
      readonly ownersOnly?: boolean;
    } = {},
    options?: ManagementCallOptions,
  ): Promise<GetShardMapResponse__Output> {
    return this.#call(this.#node.GetShardMap, query, options);
  }

  /** Reports whether this node held the lease on `shard` when it responded. Ownership may have changed since then. */
  owns(shard: number, options?: ManagementCallOptions): Promise<ShardAnswer> {
    return this.#call(this.#node.Owns, { shard }, options);
  }

  /**
   * Reports which shards would move under the given conditions, where they would go, and why. Nothing is changed. If no
   * plan is possible, the call is rejected with the reason.
   */
  planShards(request: PlanShardsOptions = {}, options?: ManagementCallOptions): Promise<ShardPlan> {
    return this.#call(this.#node.PlanShards, toPlanShardsRequest(request), options);
  }

  /**
   * Changes the shard placement settings, and resolves with the complete new settings. The nodes start moving shards
   * immediately. If the cluster rejects the call, nothing was changed. After a timeout, the change may still take
   * effect. `warnings` is present if a pin or an avoid rule cannot be met, a new selector matches no node, or a
   * resize has started to a count that the cluster's hash fills badly.
   */
  async configureShards(
    change: ShardSettingsChange,
    options?: ManagementCallOptions,
  ): Promise<{
    readonly leaderId: string;
    readonly settings: ShardSettingsAnswer;
    readonly warnings?: readonly string[];
  }> {
    const request = { change: changeMessage(change) };
    const { leaderId, settings, warnings } = await this.#call(this.#node.ConfigureShards, request, options);
    if (settings === null) throw new CallRefusedError({ message: 'an empty response', status: 'INTERNAL', reason: '' });
    return { leaderId, settings, ...(warnings.length > 0 && { warnings }) };
  }

  /** Returns the load of each owner and of the hottest shards. It is measured only while `balance` is `load`. */
  load(options?: ManagementCallOptions): Promise<LoadAnswer> {
    return this.#call(this.#node.GetLoad, {}, options);
  }

  /**
   * Returns the active shard map as an encoded `shardpb.ShardDistribution`, which is clusterfunk's format. The result
   * is empty until the first map exists.
   */
  async shardDistribution(options?: ManagementCallOptions): Promise<Uint8Array> {
    return (await this.#call(this.#node.GetShardDistribution, {}, options)).distribution;
  }

  /** Adds a node as a voter, and resolves with the leader's ID. After a timeout, the change may still take effect. */
  async addNode(node: string, options?: ManagementCallOptions): Promise<string> {
    return (await this.#call(this.#node.AddNode, { nodeId: node }, options)).leaderId;
  }

  /**
   * Removes a node from the Raft group and the shard map, whether or not it is alive, and resolves with the leader's
   * ID. After a timeout, the change may still take effect.
   */
  async removeNode(node: string, options?: ManagementCallOptions): Promise<string> {
    return (await this.#call(this.#node.RemoveNode, { nodeId: node }, options)).leaderId;
  }

  /** Transfers leadership to another voter, and resolves with the IDs of the old and new leaders. */
  stepDown(options?: ManagementCallOptions): Promise<StepDownResponse__Output> {
    return this.#call(this.#node.StepDown, {}, options);
  }

  /**
   * Moves all shards off the connected node, or off `node`, and resolves with the node's ID when they have moved. This
   * can take a long time, so set `timeoutMs`. No shards are assigned to the node until `undrain` is called or the node
   * restarts, even if this call is aborted or times out.
   */
  async drain(
    options: ManagementCallOptions & {
      /** The ID of the node. Default: the node that the client is connected to. */
      readonly node?: string;
    } = {},
  ): Promise<string> {
    return (await this.#call(this.#node.Drain, { nodeId: options.node ?? '' }, options)).nodeId;
  }

  /** Lets a drained node own shards again, and resolves with the node's ID. */
  async undrain(
    options: ManagementCallOptions & {
      /** The ID of the node. Default: the node that the client is connected to. */
      readonly node?: string;
    } = {},
  ): Promise<string> {
    return (await this.#call(this.#node.Undrain, { nodeId: options.node ?? '' }, options)).nodeId;
  }

  /**
   * Acquires the cluster-wide permit to restart a node. If the holder acquires it again, its lease is renewed. The
   * permit is released once the node has restarted and is healthy, or when its lease (`leaseMs`, 300,000 by default)
   * expires.
   *
   * The call is rejected with reason FUNK_REFUSED while someone else holds the permit, a voter is missing, or shards
   * are moving. The message states the cause, and you can retry later.
   */
  takeRestartPermit(
    permit: {
      /**
       * The name of the holder, from 1 to 64 bytes long. The same name is needed to release the permit. Default: the ID
       * of `node`.
       */
      readonly holder?: string;
      /** The ID of the node to restart. Default: the node that the client is connected to. */
      readonly node?: string;
      /** How long the permit is valid, in milliseconds, from 1 second to 24 hours. Default: 300,000. */
      readonly leaseMs?: number;
    } = {},
    options?: ManagementCallOptions,
  ): Promise<TakeRestartPermitResponse__Output> {
    const { holder = '', node = '', leaseMs = 0 } = permit;
    return this.#call(this.#node.TakeRestartPermit, { holder, nodeId: node, leaseMs }, options);
  }

  /**
   * Releases the restart permit, and resolves with the leader's ID. The call has no effect if the permit is not held,
   * and is rejected if someone else holds it.
   */
  async releaseRestartPermit(holder = '', options?: ManagementCallOptions): Promise<string> {
    return (await this.#call(this.#node.GiveRestartPermit, { holder }, options)).leaderId;
  }

  /**
   * Estimates the round-trip time between two members from their network coordinates. `to` defaults to the connected
   * node. The call is rejected if either coordinate is not yet known, or if the node has coordinates disabled.
   */
  roundTrip(from: string, to = '', options?: ManagementCallOptions): Promise<RoundTripEstimate> {
    return this.#call(this.#node.RoundTrip, { from, to }, options);
  }

  /**
   * Makes this node join the gossip members at `addresses`, and resolves with the number of addresses that responded.
   */
  async join(addresses: readonly string[], options?: ManagementCallOptions): Promise<number> {
    return (await this.#call(this.#node.Join, { addresses: [...addresses] }, options)).answered;
  }

  /**
   * Installs, activates, removes or lists gossip keys on all members. Resolves when all members have responded or the
   * query times out, even if some members failed, so check that `failures` is 0 and that `responses` equals `members`.
   * The call is rejected if the key is not valid base64.
   */
  keys(
    operation: KeyOperation,
    query: {
      /** The gossip key in base64. It is required for every operation except `list`. Default: none. */
      readonly key?: string;
      /** The number of other members that also relay each response, from 0 to 5. Default: 0. */
      readonly relayFactor?: number;
    } = {},
    options?: ManagementCallOptions,
  ): Promise<KeysAnswer> {
    return this.#call(this.#node.ManageKeys, { operation, ...query }, options);
  }

  /**
   * Yields the full state, then `synced`, and then every change, until you exit the loop, the signal is aborted or the
   * node stops. Changes that occur while the loop body is busy are merged. There is no timeout. Throws UnreachableError
   * if the node stops or the connection is lost.
   */
  watch(options?: WatchOptions): GeneratorStream<WatchChange> {
    return generatorStream((given) => this.#watch(given), options);
  }

  async *#watch(options: WatchOptions): AsyncGenerator<WatchChange, void, undefined> {
    const { deltas = false, since } = options;
    const request = {
      deltas,
      packed: true,
      sinceVersion: since?.version ?? 0,
      clusterId: since?.clusterId ?? '',
    };
    for await (const message of this.#stream(this.#node.Watch, request, options)) {
      const change = toWatchChange(message);
      if (change !== undefined) yield change;
    }
  }

  /** Sends a user event to every member, and resolves once the event is queued. */
  async sendEvent(
    name: string,
    {
      payload = EMPTY_BYTES,
      coalesce = true,
    }: {
      /** The event payload. A string is sent as UTF-8. Default: empty. */
      readonly payload?: Uint8Array | string;
      /** Whether receivers may drop the event in favor of a newer one with the same name. Default: true. */
      readonly coalesce?: boolean;
    } = {},
    options?: ManagementCallOptions,
  ): Promise<void> {
    await this.#call(this.#node.SendEvent, { name, payload: toPayload(payload), coalesce }, options);
  }

  /** Marks a failed member as left. With `prune`, it is also removed from the member lists. */
  async forceLeave(
    name: string,
    {
      prune = false,
    }: {
      /** Whether to also remove the member from the member lists immediately. Default: false. */
      readonly prune?: boolean;
    } = {},
    options?: ManagementCallOptions,
  ): Promise<void> {
    await this.#call(this.#node.ForceLeave, { name, prune }, options);
  }

  /**
   * Sends a query and yields acks and responses as they arrive, followed by `end` when the query times out. The
   * iteration ends early if you exit the loop or the signal is aborted. Throws CallRefusedError if the query was not
   * sent.
   */
  query(
    request: ClusterQuery,
    options: {
      /** Aborts the iteration, which then throws the signal's reason. */
      readonly signal?: AbortSignal;
    } = {},
  ): GeneratorStream<QueryMessage> {
    return generatorStream((given) => this.#query(request, given), options);
  }

  async *#query(request: ClusterQuery, options: ManagementCallOptions): AsyncGenerator<QueryMessage, void, undefined> {
    for await (const message of this.#stream(this.#node.Query, toQueryRequest(request), options)) {
      const response = toQueryMessage(message);
      if (response !== undefined) yield response;
    }
  }

  /**
   * Yields the chunks of a backup file, which contains every write that was acknowledged before the iteration began. The
   * backup is complete only if the iteration finishes normally. `storeBackup` from `funknode/offline` saves and verifies
   * it. Throws CallRefusedError if the node has no state, or with the reason `FUNK_NO_LEADER` if it may lack writes.
   */
  async *backup(
    options: {
      /** Aborts the iteration, which then throws the signal's reason. */
      readonly signal?: AbortSignal;
      /** Copies the data that the node has, even without a leader. It may lack acknowledged writes. Default: false. */
      readonly stale?: boolean;
    } = {},
  ): AsyncGenerator<Uint8Array, void, undefined> {
    const request = { stale: options.stale ?? false };
    for await (const { piece } of this.#stream(this.#node.Backup, request, options)) yield piece;
  }

  /** Returns the caller's identity and permissions, as the node sees them. */
  whoAmI(options?: ManagementCallOptions): Promise<WhoAmIResponse__Output> {
    return this.#call(this.#security.WhoAmI, {}, options);
  }

  /**
   * Creates a token that lets a node join in the given role, or that lets a person or program log in as the given user.
   * The user is created if necessary. The token is valid for 24 hours unless `ttlMs` is set. Its secret is returned
   * only in this response.
   */
  async createToken(token: CreateTokenOptions, options?: ManagementCallOptions): Promise<CreatedToken> {
    const { nodeRole = '', user = '', roles = [], isForOneUse = false } = token;
    const request = { nodeRole, user, roles: [...roles], lastsMs: token.ttlMs ?? 0, isForOneUse };
    const { token: text, created } = await this.#call(this.#security.CreateToken, request, options);
    if (created === null) throw new CallRefusedError({ message: 'an empty response', status: 'INTERNAL', reason: '' });
    return { ...created, token: text };
  }

  /** Lists the tokens that are still valid, without their secrets. */
  async tokens(options?: ManagementCallOptions): Promise<readonly Token__Output[]> {
    return (await this.#call(this.#security.ListTokens, {}, options)).tokens;
  }

  /** Revokes a token. Certificates that were already issued with this token remain valid. */
  async revokeToken(id: string, options?: ManagementCallOptions): Promise<void> {
    // The node would interpret an empty ID as a request to revoke all tokens.
    if (id === '')
      throw new CallRefusedError({ message: 'no token was specified', status: 'INVALID_ARGUMENT', reason: '' });
    await this.#call(this.#security.RevokeTokens, { id }, options);
  }

  /** Revokes all existing tokens, so that they can no longer be used to join or log in. */
  async revokeAllTokens(options?: ManagementCallOptions): Promise<void> {
    await this.#call(this.#security.RevokeTokens, { id: '' }, options);
  }

  /** Lists the users with their roles, and the roles with the keys that they grant access to. */
  users(options?: ManagementCallOptions): Promise<ListUsersResponse__Output> {
    return this.#call(this.#security.ListUsers, {}, options);
  }

  /**
   * Adds, changes or deletes a user. Deleting a user immediately invalidates their tokens and credentials, and closes
   * their streams.
   */
  async changeUser(user: string, change: UserChange, options?: ManagementCallOptions): Promise<void> {
    await this.#call(this.#security.ChangeUser, { ...change, user, roles: [...(change.roles ?? [])] }, options);
  }

  async changeRole(role: string, change: RoleChange, options?: ManagementCallOptions): Promise<void> {
    await this.#call(this.#security.ChangeRole, { ...change, role, key: Buffer.from(change.key ?? '') }, options);
  }

  /**
   * Finishes securing a running cluster. Afterward, all nodes reject connections without TLS, and every caller needs a
   * credential. If some nodes do not have a certificate yet, the call rejects with a CallRefusedError that lists them.
   * It occasionally waits a minute for gossip, so set `timeoutMs`.
   */
  async finishSecuring(options?: ManagementCallOptions): Promise<void> {
    await this.#call(this.#security.FinishSecuring, {}, options);
  }

  /**
   * Performs one step of a CA rotation, if all live nodes are ready for it. Pass the `exchange` from the first response
   * to later calls. Repeat the call until the rotation reaches the desired phase and is not waiting for any node.
   */
  rotateCa(
    {
      exchange = '',
      dropsFormer = false,
    }: {
      /** The ID of the rotation, as returned by the first call. Omit it in the first call. Default: none. */
      readonly exchange?: string;
      /**
       * Whether to stop trusting the old CA as soon as every live node has a certificate from the new one. Default:
       * false.
       */
      readonly dropsFormer?: boolean;
    } = {},
    options?: ManagementCallOptions,
  ): Promise<ExchangeAuthorityResponse__Output> {
    return this.#call(this.#security.ExchangeAuthority, { exchange, dropsFormer }, options);
  }

  /**
   * Returns the requests that this node has allowed or denied, oldest first. It retains the last 1,000, and `limit`
   * selects the newest of those.
   */
  async audit(limit = 0, options?: ManagementCallOptions): Promise<readonly AuditEntry__Output[]> {
    return (await this.#call(this.#security.ReadAudit, { limit }, options)).entries;
  }

  /** A client for operational tasks on a running cluster. */
  get operations(): OperationsClient {
    return new OperationsClient(this.#connection.protos.operations, (method, request, options) =>
      this.#call(method, request, options),
    );
  }

  /** Closes the connection. Await your calls first, because a call or stream that is still running can fail. */
  close(): void {
    this.#connection.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  get #node(): Protos['node'] {
    return this.#connection.protos.node;
  }

  get #security(): Protos['security'] {
    return this.#connection.protos.security;
  }

  get #metadata(): Metadata {
    return authorizationMetadata(this.#connection.credentials);
  }

  #stream<Request, Response>(
    method: CallableMethod<Request, Response>,
    request: Request,
    { signal }: ManagementCallOptions,
  ): AsyncGenerator<Response, void, undefined> {
    return readStream(this.#connection, method, request, signal);
  }

  #call<Request, Response>(
    method: CallableMethod<Request, Response>,
    request: Request,
    { timeoutMs = this.#connection.timeoutMs, signal }: ManagementCallOptions = {},
  ): Promise<Response> {
    const callOptions = {
      deadline: deadlineIn(timeoutMs),
      signal,
      metadata: this.#metadata,
      errorOf: (error: ServiceError) => toClientError(error, this.address),
    };
    const attempt = (): Promise<Response> =>
      this.#connection.withCredentialDiagnosis((client) => callUnary(client, method, request, callOptions));
    return retryWhileBusy(attempt, timeoutMs, signal);
  }
}
