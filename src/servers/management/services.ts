/** Maps each service's methods to their handlers. */
import type {
  handleBidiStreamingCall,
  handleServerStreamingCall,
  ServiceDefinition,
  UntypedServiceImplementation,
} from '@grpc/grpc-js';
import type { MethodDefinition } from '@grpc/proto-loader';
import { indexByMethod, type Services } from '../../api/management/methods.ts';
import { assert } from '../../base/assert.ts';
import { confirmShardMap } from './handlers/clusterfunk/confirm-shard-map.ts';
import { findEndpoint } from './handlers/clusterfunk/find-endpoint.ts';
import { getStatus } from './handlers/clusterfunk/get-status.ts';
import { listEndpoints } from './handlers/clusterfunk/list-endpoints.ts';
import { listNodes } from './handlers/clusterfunk/list-nodes.ts';
import { listShards } from './handlers/clusterfunk/list-shards.ts';
import { stepDown } from './handlers/clusterfunk/step-down.ts';
import { changeManagepbMembers, changeMembers } from './handlers/membership.ts';
import { backup } from './handlers/node/backup.ts';
import { configureShards } from './handlers/node/configure-shards.ts';
import { drain, undrain } from './handlers/node/drain.ts';
import { forceLeave } from './handlers/node/force-leave.ts';
import { getShardDistribution } from './handlers/node/get-shard-distribution.ts';
import { getShardMap, locateKey } from './handlers/node/get-shard-map.ts';
import { getNodeStatus } from './handlers/node/get-status.ts';
import { join } from './handlers/node/join.ts';
import { listNodeEndpoints } from './handlers/node/list-endpoints.ts';
import { listMembers } from './handlers/node/list-members.ts';
import { getLoad, reportLoad } from './handlers/node/load.ts';
import { manageKeys } from './handlers/node/manage-keys.ts';
import { own } from './handlers/node/own.ts';
import { owns } from './handlers/node/owns.ts';
import { planShards } from './handlers/node/plan-shards.ts';
import { query } from './handlers/node/query.ts';
import { giveRestartPermit, takeRestartPermit } from './handlers/node/restart-permit.ts';
import { roundTrip } from './handlers/node/round-trip.ts';
import { sendEvent } from './handlers/node/send-event.ts';
import { stepDownAsLeader } from './handlers/node/step-down.ts';
import { type WatchLimits, watch } from './handlers/node/watch.ts';
import { deleteKeys } from './handlers/kv/delete.ts';
import { exchange } from './handlers/kv/exchange.ts';
import { putKey } from './handlers/kv/put.ts';
import { rangeKeys } from './handlers/kv/range.ts';
import { closeSession, openSession } from './handlers/kv/sessions.ts';
import { transact } from './handlers/kv/txn.ts';
import { entityHandler } from './handlers/operations/entities.ts';
import { pause, resume } from './handlers/operations/pause.ts';
import { readEvents } from './handlers/operations/read-events.ts';
import { setTiming } from './handlers/operations/set-timing.ts';
import { reload } from './handlers/operations/reload.ts';
import { createToken, listTokens, revokeTokens } from './handlers/security/tokens.ts';
import { finishSecuring } from './handlers/security/finish-securing.ts';
import { exchangeAuthority } from './handlers/security/exchange-authority.ts';
import { issueCertificate } from './handlers/security/issue-certificate.ts';
import { readAudit } from './handlers/security/read-audit.ts';
import { changeRole, changeUser, listUsers } from './handlers/security/users.ts';
import { whoAmI } from './handlers/security/who-am-i.ts';
import type { StreamRegistry } from './stream-registry.ts';
import { type HandlerContext, streaming, type UnaryHandler, unary } from './rpc.ts';

/** A streaming method. `create` returns its grpc-js handler, and `method` has the form `package.Service/Method`. */
interface StreamMethod<Request, Response> {
  readonly create: (
    context: HandlerContext,
    method: string,
  ) => handleServerStreamingCall<Request, Response> | handleBidiStreamingCall<Request, Response>;
}

type Handler<Definition> =
  Definition extends MethodDefinition<infer _SentRequest, infer Response, infer Request, infer _ReadResponse>
    ? UnaryHandler<Request, Response> | StreamMethod<Request, Response>
    : never;

/**
 * The handlers for all services. A missing handler, or one with the wrong request or response type, causes a compile
 * error.
 */
export type HandlerTable<Of = Services> = {
  readonly [Service in keyof Of]: { readonly [Method in keyof Of[Service]]: Handler<Of[Service][Method]> };
};

/**
 * The handlers, keyed by `package.Service/Method`. Their message types have already been checked through
 * `HandlerTable`.
 */
export type Handlers = ReadonlyMap<string, UnaryHandler<unknown, unknown> | StreamMethod<unknown, unknown>>;

export interface StreamOptions {
  readonly streams: StreamRegistry;
  /** The registry for the streams of key-value clients and applications, which have their own limit. */
  readonly exchanges: StreamRegistry;
  readonly watchLimits: WatchLimits | undefined;
}

export function createHandlers({ streams, exchanges, watchLimits }: StreamOptions): Handlers {
  const table: HandlerTable = {
    'managepb.ClusterManagement': {
      GetStatus: getStatus,
      ListNodes: listNodes,
      AddNode: changeManagepbMembers('AddNode'),
      RemoveNode: changeManagepbMembers('RemoveNode'),
      StepDown: stepDown,
      ListShards: listShards,
      FindEndpoint: findEndpoint,
      ListEndpoints: listEndpoints,
    },
    'clusterpb.ClusterLeaderService': {
      ConfirmShardMap: confirmShardMap,
    },
    'funk.v1.Node': {
      Owns: owns,
      GetStatus: getNodeStatus,
      ListMembers: listMembers,
      ListEndpoints: listNodeEndpoints,
      GetShardMap: getShardMap,
      LocateKey: locateKey,
      ReportLoad: reportLoad,
      GetLoad: getLoad,
      GetShardDistribution: getShardDistribution,
      PlanShards: planShards,
      ConfigureShards: configureShards,
      AddNode: changeMembers('AddNode'),
      RemoveNode: changeMembers('RemoveNode'),
      StepDown: stepDownAsLeader,
      Drain: drain,
      Undrain: undrain,
      TakeRestartPermit: takeRestartPermit,
      GiveRestartPermit: giveRestartPermit,
      Join: join,
      RoundTrip: roundTrip,
      SendEvent: sendEvent,
      ForceLeave: forceLeave,
      ManageKeys: manageKeys,
      Watch: { create: (context) => watch(context, streams, watchLimits) },
      Query: { create: (context, method) => streaming(context, streams, { method, handler: query }) },
      Backup: { create: (context, method) => streaming(context, streams, { method, handler: backup }) },
    },
    'funk.v1.Kv': {
      Range: rangeKeys,
      Put: putKey,
      Delete: deleteKeys,
      Txn: transact,
      OpenSession: openSession,
      CloseSession: closeSession,
      Exchange: { create: (context) => exchange(context, exchanges) },
    },
    'funk.v1.Security': {
      WhoAmI: whoAmI,
      ReadAudit: readAudit,
      CreateToken: createToken,
      ListTokens: listTokens,
      RevokeTokens: revokeTokens,
      IssueCertificate: issueCertificate,
      FinishSecuring: finishSecuring,
      ExchangeAuthority: exchangeAuthority,
      ListUsers: listUsers,
      ChangeUser: changeUser,
      ChangeRole: changeRole,
    },
    'funk.v1.Operations': {
      ReadEvents: readEvents,
      Reload: reload,
      ListEntities: entityHandler('ListEntities'),
      GetEntity: entityHandler('GetEntity'),
      DeleteEntity: entityHandler('DeleteEntity'),
      ListFailingAlarms: entityHandler('ListFailingAlarms'),
      SetTiming: setTiming,
      Pause: pause,
      Resume: resume,
    },
    'funk.v1.Ownership': {
      Own: { create: (context) => own(context, exchanges) },
    },
  };
  return indexByMethod<unknown>(table) as Handlers;
}

/** Adapts a service's handlers to grpc-js. */
export function implementService(
  context: HandlerContext,
  service: ServiceDefinition,
  handlers: Handlers,
): UntypedServiceImplementation {
  const implementation: UntypedServiceImplementation = {};
  for (const [name, { path, responseStream }] of Object.entries(service)) {
    const method = path.slice(1);
    const handler = handlers.get(method);
    const isUnary = typeof handler === 'function';
    // Check this at run time, because the generated types do not indicate which methods are streaming.
    assert(handler !== undefined && isUnary !== responseStream, `${method} must have a handler of the matching kind`);
    implementation[name] = isUnary ? unary(context, { method, handler }) : handler.create(context, method);
  }
  return implementation;
}
