/** The handlers of each service's methods. */
import type { UntypedServiceImplementation } from '@grpc/grpc-js';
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
import { DRAIN_BOUND_MS, drain, undrain } from './handlers/node/drain.ts';
import { forceLeave } from './handlers/node/force-leave.ts';
import { getShardDistribution } from './handlers/node/get-shard-distribution.ts';
import { getShardMap } from './handlers/node/get-shard-map.ts';
import { getNodeStatus } from './handlers/node/get-status.ts';
import { join } from './handlers/node/join.ts';
import { listNodeEndpoints } from './handlers/node/list-endpoints.ts';
import { listMembers } from './handlers/node/list-members.ts';
import { MANAGE_KEYS_BOUND_MS, manageKeys } from './handlers/node/manage-keys.ts';
import { owns } from './handlers/node/owns.ts';
import { planShards } from './handlers/node/plan-shards.ts';
import { query } from './handlers/node/query.ts';
import { giveRestartPermit, takeRestartPermit } from './handlers/node/restart-permit.ts';
import { roundTrip } from './handlers/node/round-trip.ts';
import { sendEvent } from './handlers/node/send-event.ts';
import { stepDownFromLeading } from './handlers/node/step-down.ts';
import { type WatchLimits, watch } from './handlers/node/watch.ts';
import { deleteKeys } from './handlers/kv/delete.ts';
import { exchange } from './handlers/kv/exchange.ts';
import { putKey } from './handlers/kv/put.ts';
import { rangeKeys } from './handlers/kv/range.ts';
import { closeSession, openSession } from './handlers/kv/sessions.ts';
import { transact } from './handlers/kv/txn.ts';
import { pause, resume } from './handlers/operations/pause.ts';
import { readEvents } from './handlers/operations/read-events.ts';
import { reload } from './handlers/operations/reload.ts';
import { createToken, listTokens, revokeTokens } from './handlers/security/tokens.ts';
import { finishSecuring } from './handlers/security/finish-securing.ts';
import { exchangeAuthority } from './handlers/security/exchange-authority.ts';
import { issueCertificate } from './handlers/security/issue-certificate.ts';
import { readAudit } from './handlers/security/read-audit.ts';
import { changeRole, changeUser, listUsers } from './handlers/security/users.ts';
import { whoAmI } from './handlers/security/who-am-i.ts';
import type { StreamRegistry } from './stream-registry.ts';
import {
  KV_SERVICE,
  LEADER_SERVICE,
  MANAGEMENT_SERVICE,
  NODE_SERVICE,
  OPERATIONS_SERVICE,
  SECURITY_SERVICE,
} from '../../api/management/protos.ts';
import { CALL_BOUND_MS, type HandlerContext, streaming, type UnaryHandler, unary } from './rpc.ts';

export function clusterManagement(context: HandlerContext): UntypedServiceImplementation {
  const rpc = methodsOf(context, MANAGEMENT_SERVICE);
  return {
    ...rpc('GetStatus', getStatus),
    ...rpc('ListNodes', listNodes),
    ...rpc('AddNode', changeManagepbMembers('AddNode')),
    ...rpc('RemoveNode', changeManagepbMembers('RemoveNode')),
    ...rpc('StepDown', stepDown),
    ...rpc('ListShards', listShards),
    ...rpc('FindEndpoint', findEndpoint),
    ...rpc('ListEndpoints', listEndpoints),
  };
}

export function clusterLeader(context: HandlerContext): UntypedServiceImplementation {
  return methodsOf(context, LEADER_SERVICE)('ConfirmShardMap', confirmShardMap);
}

export function nodeService(
  context: HandlerContext,
  streams: StreamRegistry,
  limits: WatchLimits | undefined,
): UntypedServiceImplementation {
  const rpc = methodsOf(context, NODE_SERVICE);
  return {
    ...rpc('Owns', owns),
    ...rpc('GetStatus', getNodeStatus),
    ...rpc('ListMembers', listMembers),
    ...rpc('ListEndpoints', listNodeEndpoints),
    ...rpc('GetShardMap', getShardMap),
    ...rpc('GetShardDistribution', getShardDistribution),
    ...rpc('PlanShards', planShards),
    ...rpc('ConfigureShards', configureShards),
    ...rpc('AddNode', changeMembers('AddNode')),
    ...rpc('RemoveNode', changeMembers('RemoveNode')),
    ...rpc('StepDown', stepDownFromLeading),
    ...rpc('Drain', drain, DRAIN_BOUND_MS),
    ...rpc('Undrain', undrain),
    ...rpc('TakeRestartPermit', takeRestartPermit),
    ...rpc('GiveRestartPermit', giveRestartPermit),
    ...rpc('Join', join),
    ...rpc('RoundTrip', roundTrip),
    ...rpc('SendEvent', sendEvent),
    ...rpc('ForceLeave', forceLeave),
    ...rpc('ManageKeys', manageKeys, MANAGE_KEYS_BOUND_MS),
    Watch: watch(context, streams, limits),
    Query: streaming(context, streams, { method: `${NODE_SERVICE}/Query`, handler: query }),
    Backup: streaming(context, streams, { method: `${NODE_SERVICE}/Backup`, handler: backup }),
  };
}

export function kvService(context: HandlerContext, streams: StreamRegistry): UntypedServiceImplementation {
  const rpc = methodsOf(context, KV_SERVICE);
  return {
    ...rpc('Range', rangeKeys),
    ...rpc('Put', putKey),
    ...rpc('Delete', deleteKeys),
    ...rpc('Txn', transact),
    ...rpc('OpenSession', openSession),
    ...rpc('CloseSession', closeSession),
    Exchange: exchange(context, streams),
  };
}

export function securityService(context: HandlerContext): UntypedServiceImplementation {
  const rpc = methodsOf(context, SECURITY_SERVICE);
  return {
    ...rpc('WhoAmI', whoAmI),
    ...rpc('ReadAudit', readAudit),
    ...rpc('CreateToken', createToken),
    ...rpc('ListTokens', listTokens),
    ...rpc('RevokeTokens', revokeTokens),
    ...rpc('IssueCertificate', issueCertificate),
    ...rpc('FinishSecuring', finishSecuring),
    ...rpc('ExchangeAuthority', exchangeAuthority),
    ...rpc('ListUsers', listUsers),
    ...rpc('ChangeUser', changeUser),
    ...rpc('ChangeRole', changeRole),
  };
}

export function operationsService(context: HandlerContext): UntypedServiceImplementation {
  const rpc = methodsOf(context, OPERATIONS_SERVICE);
  return {
    ...rpc('ReadEvents', readEvents),
    ...rpc('Reload', reload),
    ...rpc('Pause', pause),
    ...rpc('Resume', resume),
  };
}

type Methods = <Request, Response>(
  name: string,
  handler: UnaryHandler<Request, Response>,
  boundMs?: number,
) => UntypedServiceImplementation;

function methodsOf(context: HandlerContext, service: string): Methods {
  return (name, handler, boundMs = CALL_BOUND_MS) => ({
    [name]: unary(context, { method: `${service}/${name}`, handler, boundMs }),
  });
}
