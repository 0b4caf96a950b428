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
import {
  confirmShardMap,
  findEndpoint,
  getStatus,
  listEndpoints,
  listNodes,
  listShards,
  stepDown,
} from './handlers/clusterfunk.ts';
import {
  backup,
  changeManagepbMembers,
  changeMembers,
  drain,
  giveRestartPermit,
  stepDownAsLeader,
  takeRestartPermit,
  undrain,
} from './handlers/maintenance.ts';
import {
  configureShards,
  getLoad,
  getShardDistribution,
  getShardMap,
  locateKey,
  owns,
  planShards,
  reportLoad,
} from './handlers/shards.ts';
import { forceLeave, join, manageKeys, query, roundTrip, sendEvent } from './handlers/gossip.ts';
import { getNodeStatus, listMembers, listNodeEndpoints } from './handlers/status.ts';
import { own } from './handlers/own.ts';
import { type WatchLimits, watch } from './handlers/watch.ts';
import { closeSession, deleteKeys, openSession, putKey, rangeKeys, transact } from './handlers/kv.ts';
import { exchange } from './handlers/exchange.ts';
import { entityHandler, pause, readEvents, reload, resume, setTiming } from './handlers/operations.ts';
import { createToken, listTokens, revokeTokens } from './handlers/tokens.ts';
import { exchangeAuthority, finishSecuring, issueCertificate } from './handlers/certificates.ts';
import { changeRole, changeUser, listUsers, readAudit, whoAmI } from './handlers/users.ts';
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
