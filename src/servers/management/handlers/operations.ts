/** Implements funk.v1.Operations. */
import { decide, needsChecks } from '../../../api/access/access-control.ts';
import { toAccessError } from '../../../api/access/access-errors.ts';
import { queryEventHistory } from '../../../api/event-query.ts';
import { OutcomeUnknownError, RefusedError } from '../../../api/handle-errors.ts';
import { methodTimeoutMs } from '../../../api/management/methods.ts';
import { InvalidArgumentError } from '../../../base/arguments.ts';
import type { EntitiesRequest__Output } from '../../../gen/funk/v1/EntitiesRequest.ts';
import type { EntitiesResponse } from '../../../gen/funk/v1/EntitiesResponse.ts';
import type { PauseRequest__Output } from '../../../gen/funk/v1/PauseRequest.ts';
import type { PauseResponse } from '../../../gen/funk/v1/PauseResponse.ts';
import type { ReadEventsRequest__Output } from '../../../gen/funk/v1/ReadEventsRequest.ts';
import type { ReadEventsResponse } from '../../../gen/funk/v1/ReadEventsResponse.ts';
import type { ReloadRequest__Output } from '../../../gen/funk/v1/ReloadRequest.ts';
import type { ReloadResponse } from '../../../gen/funk/v1/ReloadResponse.ts';
import type { ResumeRequest__Output } from '../../../gen/funk/v1/ResumeRequest.ts';
import type { ResumeResponse } from '../../../gen/funk/v1/ResumeResponse.ts';
import type { SetTimingRequest__Output } from '../../../gen/funk/v1/SetTimingRequest.ts';
import type { SetTimingResponse } from '../../../gen/funk/v1/SetTimingResponse.ts';
import { SystemClock } from '../../../io/system-clock.ts';
import type { AccessRequirement } from '../../../model/security/access.ts';
import { liveEndpoints } from '../../../model/node/cluster-source.ts';
import { ENTITY_LIST_MAX, type EntityRequest } from '../../../model/workloads/entity-requests.ts';
import type { NodeId } from '../../../model/ids.ts';
import type { NodeView } from '../../../model/node/node-view.ts';
import { atLeader, atNode } from '../leader-forwarder.ts';
import { timingMessage } from '../node-messages.ts';
import type { HandlerContext, UnaryHandler } from '../rpc.ts';
import type { UnaryCall } from '../unary-call.ts';

/** Implements funk.v1 ReadEvents, which returns this node's event history. */
export async function readEvents(
  { history, access, handle }: HandlerContext,
  { request, caller }: UnaryCall<ReadEventsRequest__Output>,
): Promise<ReadEventsResponse> {
  const nowMs = new SystemClock().wall();
  const { sinceMs, kinds, limit } = request;
  const from = sinceMs === 0 ? 0 : nowMs - sinceMs;
  const page = await queryEventHistory(history, { access, caller }, { from, kinds, limit });
  return { nodeId: handle.view().id, nowMs, ...page };
}

/** Implements funk.v1 Reload, which makes a node reread its settings, keys and certificates. */
export const reload: UnaryHandler<ReloadRequest__Output, ReloadResponse> = (context, call) =>
  atNode(context, call, context.protos.operations.Reload, async () => {
    if (context.reload === undefined) throw new RefusedError('this node cannot reload its settings: restart it');
    const { changed, needsRestart, refused } = await context.reload();
    return {
      nodeId: context.handle.view().id,
      changed: [...changed],
      needsRestart: [...needsRestart],
      refused: [...refused],
    };
  });

/** Implements funk.v1 SetTiming, which changes the lease, the heartbeat interval and the election timeout. */
export const setTiming: UnaryHandler<SetTimingRequest__Output, SetTimingResponse> = (context, call) => {
  const { handle, protos } = context;
  return atLeader(context, call, protos.operations.SetTiming, async (): Promise<SetTimingResponse> => {
    const { leaseMs, heartbeatMs, electionMs, isAdaptive } = call.request;
    const change = {
      ...(leaseMs > 0 && { leaseMs }),
      ...(heartbeatMs > 0 && { heartbeatMs }),
      ...(electionMs > 0 && { electionMs }),
      isAdaptive,
    };
    await handle.ask('setTiming', { change }, call);
    const view = handle.view();
    return { leaderId: view.id, timing: timingMessage(view.timing) };
  });
};

// Implements funk.v1 Pause and Resume, which suspend and resume voluntary shard moves and voter changes.

export const pause: UnaryHandler<PauseRequest__Output, PauseResponse> = (context, call) => {
  const { handle, protos } = context;
  return atLeader(context, call, protos.operations.Pause, async (): Promise<PauseResponse> => {
    const { holder, reason, forMs } = call.request;
    await handle.ask('pause', { holder, reason, forMs }, call);
    return { leaderId: handle.view().id };
  });
};

export const resume: UnaryHandler<ResumeRequest__Output, ResumeResponse> = (context, call) => {
  const { handle, protos } = context;
  return atLeader(context, call, protos.operations.Resume, async (): Promise<ResumeResponse> => {
    await handle.ask('resume', { holder: call.request.holder }, call);
    return { leaderId: handle.view().id };
  });
};

const ENTITY_REQUEST_KINDS = {
  ListEntities: 'list',
  GetEntity: 'show',
  DeleteEntity: 'delete',
  ListFailingAlarms: 'failingAlarms',
} as const;

type EntityHandler = UnaryHandler<EntitiesRequest__Output, EntitiesResponse>;

export const listEntities: EntityHandler = entityHandler('ListEntities');
export const getEntity: EntityHandler = entityHandler('GetEntity');
export const deleteEntity: EntityHandler = entityHandler('DeleteEntity');
export const listFailingAlarms: EntityHandler = entityHandler('ListFailingAlarms');

/** Implements the funk.v1 methods for entities, by passing them to the application of a node that hosts entities. */
function entityHandler(name: keyof typeof ENTITY_REQUEST_KINDS): EntityHandler {
  const method = `funk.v1.Operations/${name}`;
  return async ({ handle, access, forwarder, protos, manageWorkload }, call) => {
    const service = call.request.service || 'entities';
    const request = toEntityRequest(ENTITY_REQUEST_KINDS[name], call.request);
    const refusal = needsChecks(access, call.caller)
      ? await decide(access, call.caller, [requirementOf(service, request)])
      : undefined;
    if (refusal !== undefined) {
      access.record(call.caller, method, refusal);
      throw toAccessError(refusal);
    }
    const view = handle.view();
    const node = call.hops > 0 ? view.id : findHost(view, service);
    if (node !== view.id)
      return await forwarder.forwardTo(
        call,
        { node, boundMs: methodTimeoutMs(method) },
        protos.operations[name],
        call.request,
      );
    if (manageWorkload === undefined) throw new RefusedError('this node has no entities');
    const { entities } = await manageWorkload({ kind: 'entities', name: service, request }, call.signal);
    const outcome = entities ?? { problem: 'the application did not respond' };
    if ('records' in outcome) return { entities: [...outcome.records], nextKey: outcome.next ?? '' };
    if (outcome.code === 'FUNK_INVALID_ARGUMENT') throw new InvalidArgumentError(outcome.problem);
    throw new (outcome.code === 'FUNK_OUTCOME_UNKNOWN' ? OutcomeUnknownError : RefusedError)(outcome.problem);
  };
}

function toEntityRequest(kind: EntityRequest['kind'], request: EntitiesRequest__Output): EntityRequest {
  const { className, key } = request;
  const limit = request.limit || ENTITY_LIST_MAX;
  if (kind === 'failingAlarms') return { kind, after: key, limit };
  return kind === 'list' ? { kind, className, after: key, limit } : { kind, className, key };
}

/** These are the keys in the cluster's store. The same permissions apply if the entities are in PostgreSQL. */
function requirementOf(service: string, request: EntityRequest): AccessRequirement {
  const parent = `funknode/${service}/state${'className' in request ? `/${request.className}` : ''}`;
  const [key, rangeEnd] = 'key' in request ? [`${parent}/${request.key}`, ''] : [`${parent}/`, `${parent}0`];
  const range = { key: Buffer.from(key), rangeEnd: Buffer.from(rangeEnd) };
  return { kind: request.kind === 'delete' ? 'writeKeys' : 'readKeys', range };
}

/** Prefers shard owners, because a node that cannot reach the database is not one. */
function findHost({ id, members, shardMap }: NodeView, service: string): NodeId {
  const hosts = [...liveEndpoints(members, service).keys()] as NodeId[];
  const owners = shardMap?.owners.map(({ node }) => node).filter((node) => hosts.includes(node)) ?? [];
  const host = owners.includes(id) ? id : (owners[0] ?? hosts[0]);
  if (host === undefined) throw new RefusedError(`no running node hosts entities under the name "${service}"`);
  return host;
}
