/** The client of a node's management endpoint, for `funkctl` and for programs that watch or manage a cluster. */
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
import type { KeyOperation } from '../model/gossip-request.ts';
import { checkCall } from '../base/arguments.ts';
import { checkArguments } from '../api/checked-methods.ts';
import { address as addressCheck } from '../api/shared-checks.ts';
import { EMPTY_BYTES } from '../base/bytes.ts';
import { type Endpoint, noEndpoint, parseEndpoint } from '../model/endpoint.ts';
import { CONNECT_OPTIONS, MANAGEMENT_ARGUMENTS } from './client-arguments.ts';
import {
  changeOf,
  type KeysAnswer,
  type MemberList,
  memberOf,
  type MemberFilter,
  memberQuestion,
  payloadOf,
  type NodeStatus,
  type QueryMessage,
  type ClusterQuery,
  queryMessageOf,
  questionMessage,
  type RoundTripEstimate,
  type ShardAnswer,
  statusOf,
  type WatchChange,
} from './client-messages.ts';
import {
  changeMessage,
  type ShardPlan,
  type PlanShardsOptions,
  shardQuestion,
  type ShardSettingsAnswer,
  type ShardSettingsChange,
} from './client-shards.ts';
import {
  type ClusterCredentials,
  type ConnectOptions,
  type CreatedToken,
  type ManagementCallOptions,
  type RoleChange,
  shownMetadata,
  type CreateTokenOptions,
  type UserChange,
  type WatchOptions,
} from './client-options.ts';
import type { ClientConnection } from './client-connection.ts';
import { openConnection, readStream, toClientError } from './management-calls.ts';
import { OperationsClient } from './operations-client.ts';
import { CallRefusedError, InvalidEndpointError } from './client-errors.ts';
import type { Protos } from '../api/management/protos.ts';
import { type CallableMethod, callUnary } from '../api/management/unary-call.ts';

/** The port of a management endpoint unless its address names another. */
export const MANAGEMENT_PORT: number = 7948;

/**
 * Connects to the management endpoint of a node, `host:port` or a host alone for port 7948.
 * Rejects with InvalidEndpointError, UnreachableError, CallRefusedError if a secured cluster does not take the credentials, or the signal's reason.
 */
export async function connectManagement(
  endpoint: string | Endpoint,
  options: ConnectOptions = {},
): Promise<ManagementClient> {
  checkCall({ endpoint: addressCheck, options: CONNECT_OPTIONS }, endpoint, options);
  const parsed = typeof endpoint === 'string' ? parseEndpoint(endpoint, MANAGEMENT_PORT) : endpoint;
  if (parsed === undefined || parsed.port === 0) throw new InvalidEndpointError(noEndpoint(endpoint));
  return new ManagementClient(await openConnection(parsed, options));
}

/**
 * Every call rejects with CallRefusedError, TimedOutError, UnreachableError or the reason of an aborted signal.
 * Integers are safe integers; instants are ages in milliseconds, by the clock of the node.
 */
export class ManagementClient implements Disposable {
  static {
    checkArguments(ManagementClient, MANAGEMENT_ARGUMENTS);
  }

  readonly #connection: ClientConnection;

  /** Use {@link connectManagement}. */
  constructor(connection: ClientConnection) {
    this.#connection = connection;
  }

  /** The address that it is connected to, `host:port`. */
  get address(): string {
    return this.#connection.address;
  }

  /** Those that it shows, for other clients of the same cluster. */
  get credentials(): ClusterCredentials | undefined {
    return this.#connection.credentials;
  }

  /** The status of the node, in any state. */
  async status(
    options?: ManagementCallOptions,
  ): Promise<{ readonly status: NodeStatus; readonly yourAddress: string }> {
    const { status, yourAddress } = await this.#call(this.#node.GetStatus, {}, options);
    if (status === null) throw new CallRefusedError({ message: 'an empty response', status: 'INTERNAL', reason: '' });
    return { status: statusOf(status), yourAddress };
  }

  /**
   * The members as this node sees them, including Raft members that gossip no longer knows. Regular expressions (RE2) in `filter` must match
   * the whole name, status or tag. Refused when one is invalid.
   */
  async members(filter: MemberFilter = {}, options?: ManagementCallOptions): Promise<MemberList> {
    const { nodeId, leaderId, members } = await this.#call(this.#node.ListMembers, memberQuestion(filter), options);
    return { nodeId, leaderId, members: members.map(memberOf) };
  }

  /** The nodes as the leader sees them, by clusterfunk's call. Refused with reason `NO_LEADER` unless Operational. */
  async nodes(options?: ManagementCallOptions): Promise<ListNodesResponse__Output> {
    const answer = await this.#call(this.#connection.protos.management.ListNodes, {}, options);
    if (answer.error !== null) {
      const { errorCode, message } = answer.error;
      throw new CallRefusedError({ message, status: 'OK', reason: errorCode });
    }
    return answer;
  }

  /** Endpoints whose name contains `filter`, of alive members unless `includeInactive`. */
  endpoints(
    query: {
      /** Lists only endpoints whose name contains this string. Default: all endpoints. */
      readonly filter?: string;
      /** Also lists the endpoints of members that are not alive. Default: false. */
      readonly includeInactive?: boolean;
    } = {},
    options?: ManagementCallOptions,
  ): Promise<ListEndpointsResponse__Output> {
    return this.#call(this.#node.ListEndpoints, query, options);
  }

  /** The active shard map; `map` is null before the first one. `ownersOnly` leaves out the list of shards. */
  shardMap(
    query: {
      /** Returns only the owners, without the list of shards. Default: false. */
      readonly ownersOnly?: boolean;
    } = {},
    options?: ManagementCallOptions,
  ): Promise<GetShardMapResponse__Output> {
    return this.#call(this.#node.GetShardMap, query, options);
  }

  /** Whether this node held the lease on `shard` when it answered. That may have changed since. */
  owns(shard: number, options?: ManagementCallOptions): Promise<ShardAnswer> {
    return this.#call(this.#node.Owns, { shard }, options);
  }

  /** The shards that would move under these conditions, where and why; nothing changes. Refused with a reason when there is no such plan. */
  planShards(question: PlanShardsOptions = {}, options?: ManagementCallOptions): Promise<ShardPlan> {
    return this.#call(this.#node.PlanShards, shardQuestion(question), options);
  }

  /**
   * Changes settings of shard placement; the nodes begin to move shards at once. Resolves with all settings. Refused with a reason: nothing changed.
   * After a timeout the change may still take effect.
   */
  async configureShards(
    change: ShardSettingsChange,
    options?: ManagementCallOptions,
  ): Promise<{ readonly leaderId: string; readonly settings: ShardSettingsAnswer }> {
    const request = { change: changeMessage(change) };
    const { leaderId, settings } = await this.#call(this.#node.ConfigureShards, request, options);
    if (settings === null) throw new CallRefusedError({ message: 'an empty response', status: 'INTERNAL', reason: '' });
    return { leaderId, settings };
  }

  /** The active map as an encoded `shardpb.ShardDistribution`, the format of clusterfunk; empty before the first one. */
  async shardDistribution(options?: ManagementCallOptions): Promise<Uint8Array> {
    return (await this.#call(this.#node.GetShardDistribution, {}, options)).distribution;
  }

  /** Makes a node a voter. Resolves with the leader's id. After a timeout it may still take effect. */
  async addNode(node: string, options?: ManagementCallOptions): Promise<string> {
    return (await this.#call(this.#node.AddNode, { nodeId: node }, options)).leaderId;
  }

  /** Takes a node out of the Raft group and off the shard map, alive or not. Resolves with the leader's id. After a timeout it may still take effect. */
  async removeNode(node: string, options?: ManagementCallOptions): Promise<string> {
    return (await this.#call(this.#node.RemoveNode, { nodeId: node }, options)).leaderId;
  }

  /** Makes the leader hand over leadership. Resolves with the ids of both leaders. */
  stepDown(options?: ManagementCallOptions): Promise<StepDownResponse__Output> {
    return this.#call(this.#node.StepDown, {}, options);
  }

  /**
   * Moves the shards of this node, or of `node`, to others. Resolves with its id when they are gone, which may take long: set `timeoutMs`. The node
   * gets no shards until `undrain` or its next start, also when the call is aborted or times out.
   */
  async drain(
    options: ManagementCallOptions & {
      /** The id of the node. Default: the node to which the client is connected. */
      readonly node?: string;
    } = {},
  ): Promise<string> {
    return (await this.#call(this.#node.Drain, { nodeId: options.node ?? '' }, options)).nodeId;
  }

  /** Takes a drain back. Resolves with the id of the node. */
  async undrain(
    options: ManagementCallOptions & {
      /** The id of the node. Default: the node to which the client is connected. */
      readonly node?: string;
    } = {},
  ): Promise<string> {
    return (await this.#call(this.#node.Undrain, { nodeId: options.node ?? '' }, options)).nodeId;
  }

  /**
   * Takes the permit to restart a node, of which the cluster has one; taken again by its holder, its lease begins anew. Refused with reason
   * FUNK_REFUSED while another holds it, a voter is missing, or shards are moving: the message says which; retry later. The permit ends
   * when the node is back and healthy, or when its lease (`leaseMs`, 300,000 unless given) is over.
   */
  takeRestartPermit(
    permit: {
      /** A name of 1 to 64 bytes, which is also needed to release the permit. Default: the id of `node`. */
      readonly holder?: string;
      /** The id of the node to restart. Default: the node to which the client is connected. */
      readonly node?: string;
      /** How long the permit is valid, in milliseconds, from 1 second to 24 hours. Default: 300,000. */
      readonly leaseMs?: number;
    } = {},
    options?: ManagementCallOptions,
  ): Promise<TakeRestartPermitResponse__Output> {
    const { holder = '', node = '', leaseMs = 0 } = permit;
    return this.#call(this.#node.TakeRestartPermit, { holder, nodeId: node, leaseMs }, options);
  }

  /** Gives the permit back; does nothing when nobody holds it. Refused when another holds it. Resolves with the leader's id. */
  async releaseRestartPermit(holder = '', options?: ManagementCallOptions): Promise<string> {
    return (await this.#call(this.#node.GiveRestartPermit, { holder }, options)).leaderId;
  }

  /** @deprecated Use {@link releaseRestartPermit}. */
  giveRestartPermit(holder?: string, options?: ManagementCallOptions): Promise<string> {
    return this.releaseRestartPermit(holder, options);
  }

  /**
   * The round trip between two members, estimated from their network coordinates; `to` is this node unless given. Refused
   * while the coordinate of one is not known, or when the node has coordinates disabled.
   */
  roundTrip(from: string, to = '', options?: ManagementCallOptions): Promise<RoundTripEstimate> {
    return this.#call(this.#node.RoundTrip, { from, to }, options);
  }

  /** Makes this node gossip with `addresses`. Resolves with how many answered. */
  async join(addresses: readonly string[], options?: ManagementCallOptions): Promise<number> {
    return (await this.#call(this.#node.Join, { addresses: [...addresses] }, options)).answered;
  }

  /**
   * Installs, uses, removes or lists gossip keys on all members at once. Resolves when all have answered or time is up, also when single members
   * failed: compare `failures` with 0 and `responses` with `members`. Refused when the key is not base64.
   */
  keys(
    operation: KeyOperation,
    query: {
      /** The gossip key in base64, which every operation except `list` requires. Default: none. */
      readonly key?: string;
      /** The number of other members through which each response is also relayed, from 0 to 5. Default: 0. */
      readonly relayFactor?: number;
    } = {},
    options?: ManagementCallOptions,
  ): Promise<KeysAnswer> {
    return this.#call(this.#node.ManageKeys, { operation, ...query }, options);
  }

  /**
   * Yields the whole state, then `synced`, then every change, until the loop is left, the signal is aborted or the node stops. Changes that happen
   * while the loop is busy are merged into one. There is no timeout; throws UnreachableError when the node stops or the connection is lost.
   */
  async *watch(options: WatchOptions = {}): AsyncGenerator<WatchChange, void, undefined> {
    const { deltas = false, since } = options;
    const request = {
      deltas,
      packed: true,
      sinceVersion: since?.version ?? 0,
      clusterId: since?.clusterId ?? '',
    };
    for await (const message of this.#stream(this.#node.Watch, request, options)) {
      const change = changeOf(message);
      if (change !== undefined) yield change;
    }
  }

  /** Sends a user event to every member. Resolves when it is queued. */
  async sendEvent(
    name: string,
    {
      payload = EMPTY_BYTES,
      coalesce = true,
    }: {
      /** The data of the event. A string is sent as UTF-8. Default: empty. */
      readonly payload?: Uint8Array | string;
      /** Allows receivers to drop the event in favor of a newer one with the same name. Default: true. */
      readonly coalesce?: boolean;
    } = {},
    options?: ManagementCallOptions,
  ): Promise<void> {
    await this.#call(this.#node.SendEvent, { name, payload: payloadOf(payload), coalesce }, options);
  }

  /** Declares a failed member to have left; with `prune` it is removed from the member lists. */
  async forceLeave(
    name: string,
    {
      prune = false,
    }: {
      /** Also removes the member from the member lists immediately. Default: false. */
      readonly prune?: boolean;
    } = {},
    options?: ManagementCallOptions,
  ): Promise<void> {
    await this.#call(this.#node.ForceLeave, { name, prune }, options);
  }

  /**
   * Sends a query: yields acks and responses as they come, then `end` when its time is up. Ends early when the loop is left or the signal is aborted.
   * Throws CallRefusedError when nothing was sent.
   */
  async *query(
    question: ClusterQuery,
    options: {
      /** Ends the iteration, which then throws the reason of the signal. */
      readonly signal?: AbortSignal;
    } = {},
  ): AsyncGenerator<QueryMessage, void, undefined> {
    for await (const message of this.#stream(this.#node.Query, questionMessage(question), options)) {
      const answer = queryMessageOf(message);
      if (answer !== undefined) yield answer;
    }
  }

  /**
   * The bytes of a backup file in order: the replicated state as this node has applied it. Complete only when the loop ends by itself;
   * `verifyBackup` of `funknode/offline` checks the file. Throws CallRefusedError when the node has no state.
   */
  async *backup(
    options: {
      /** Ends the iteration, which then throws the reason of the signal. */
      readonly signal?: AbortSignal;
    } = {},
  ): AsyncGenerator<Uint8Array, void, undefined> {
    for await (const { piece } of this.#stream(this.#node.Backup, {}, options)) yield piece;
  }

  /** Whom the node takes the caller for, and what it may do. */
  whoAmI(options?: ManagementCallOptions): Promise<WhoAmIResponse__Output> {
    return this.#call(this.#security.WhoAmI, {}, options);
  }

  /**
   * Creates a token with which a node joins in the given role, or with which a person or program logs in as the given
   * user, who is created if necessary. It is valid for 24 hours unless `ttlMs` is set. Only this response contains the
   * token's secret.
   */
  async createToken(token: CreateTokenOptions, options?: ManagementCallOptions): Promise<CreatedToken> {
    const { nodeRole = '', user = '', roles = [], isForOneUse = false } = token;
    const request = { nodeRole, user, roles: [...roles], lastsMs: token.ttlMs ?? token.lastsMs ?? 0, isForOneUse };
    const { token: text, created } = await this.#call(this.#security.CreateToken, request, options);
    if (created === null) throw new CallRefusedError({ message: 'an empty response', status: 'INTERNAL', reason: '' });
    return { ...created, token: text };
  }

  /** Tokens that have not ended, without their secrets. */
  async tokens(options?: ManagementCallOptions): Promise<readonly Token__Output[]> {
    return (await this.#call(this.#security.ListTokens, {}, options)).tokens;
  }

  /** Who has a certificate by this token keeps that. */
  async revokeToken(id: string, options?: ManagementCallOptions): Promise<void> {
    // The node would end all of them.
    if (id === '')
      throw new CallRefusedError({ message: 'no token was specified', status: 'INVALID_ARGUMENT', reason: '' });
    await this.#call(this.#security.RevokeTokens, { id }, options);
  }

  /** Nobody can join or log in by a token of before. */
  async revokeAllTokens(options?: ManagementCallOptions): Promise<void> {
    await this.#call(this.#security.RevokeTokens, { id: '' }, options);
  }

  /** Users with their roles, and roles with the keys that they open. */
  users(options?: ManagementCallOptions): Promise<ListUsersResponse__Output> {
    return this.#call(this.#security.ListUsers, {}, options);
  }

  /** Who is deleted loses tokens, credentials and open streams at once. */
  async changeUser(user: string, change: UserChange, options?: ManagementCallOptions): Promise<void> {
    await this.#call(this.#security.ChangeUser, { ...change, user, roles: [...(change.roles ?? [])] }, options);
  }

  async changeRole(role: string, change: RoleChange, options?: ManagementCallOptions): Promise<void> {
    await this.#call(this.#security.ChangeRole, { ...change, role, key: Buffer.from(change.key ?? '') }, options);
  }

  /**
   * Ends the changeover of a running cluster: all its nodes refuse connections without TLS, and everybody needs a credential. Rejects with CallRefusedError,
   * which names the nodes that have no certificate yet.
   */
  async finishSecuring(options?: ManagementCallOptions): Promise<void> {
    await this.#call(this.#security.FinishSecuring, {}, options);
  }

  /**
   * One step of the exchange of the certificate authority, if all living nodes are ready for it. `exchange`: of the first answer. Repeat it until the phase is
   * the wanted one, and nobody is waited for.
   */
  rotateCa(
    {
      exchange = '',
      dropsFormer = false,
    }: {
      /** The id of the rotation, from the response to the first call. Default: none, for the first call. */
      readonly exchange?: string;
      /** Stops trusting the former CA as soon as every live node has a certificate from the new one. Default: false. */
      readonly dropsFormer?: boolean;
    } = {},
    options?: ManagementCallOptions,
  ): Promise<ExchangeAuthorityResponse__Output> {
    return this.#call(this.#security.ExchangeAuthority, { exchange, dropsFormer }, options);
  }

  /** @deprecated Use {@link rotateCa}. */
  exchangeAuthority(
    step?: {
      /** The id of the rotation, from the response to the first call. Default: none, for the first call. */
      readonly exchange?: string;
      /** Stops trusting the former CA as soon as every live node has a certificate from the new one. Default: false. */
      readonly dropsFormer?: boolean;
    },
    options?: ManagementCallOptions,
  ): Promise<ExchangeAuthorityResponse__Output> {
    return this.rotateCa(step, options);
  }

  /** The newest requests that this node has allowed or refused, the oldest first. */
  async audit(limit = 0, options?: ManagementCallOptions): Promise<readonly AuditEntry__Output[]> {
    return (await this.#call(this.#security.ReadAudit, { limit }, options)).entries;
  }

  /** For the operation of a running cluster. */
  get operations(): OperationsClient {
    return new OperationsClient(this.#connection.protos.operations, (method, request, options) =>
      this.#call(method, request, options),
    );
  }

  /** Closes the connection; calls under way end first. */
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
    return shownMetadata(this.#connection.credentials);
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
    const terms = {
      deadline: deadlineIn(timeoutMs),
      signal,
      metadata: this.#metadata,
      errorOf: (error: ServiceError) => toClientError(error, this.address),
    };
    return this.#connection.explained(callUnary(this.#connection.client, method, request, terms));
  }
}
