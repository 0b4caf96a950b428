/** Implements the funk.v1 methods for entities, by passing them to the application of a node that hosts entities. */
import { decide } from '../../../../api/access/access-control.ts';
import { toAccessError } from '../../../../api/access/access-errors.ts';
import { OutcomeUnknownError, RefusedError } from '../../../../api/handle-errors.ts';
import { methodTimeoutMs } from '../../../../api/management/methods.ts';
import { InvalidArgumentError } from '../../../../base/arguments.ts';
import type { EntitiesRequest__Output } from '../../../../gen/funk/v1/EntitiesRequest.ts';
import type { EntitiesResponse } from '../../../../gen/funk/v1/EntitiesResponse.ts';
import type { AccessRequirement } from '../../../../model/access.ts';
import { liveEndpoints } from '../../../../model/cluster-source.ts';
import { ENTITY_LIST_MAX, type EntityRequest } from '../../../../model/entity-requests.ts';
import type { NodeId } from '../../../../model/ids.ts';
import type { NodeView } from '../../../../model/node-view.ts';
import type { UnaryHandler } from '../../rpc.ts';

const KINDS = {
  ListEntities: 'list',
  GetEntity: 'show',
  DeleteEntity: 'delete',
  ListFailingAlarms: 'failingAlarms',
} as const;

export function entityHandler(name: keyof typeof KINDS): UnaryHandler<EntitiesRequest__Output, EntitiesResponse> {
  const method = `funk.v1.Operations/${name}`;
  return async ({ handle, access, forwarder, protos, manageEntities }, call) => {
    const service = call.request.service || 'entities';
    const request = toEntityRequest(KINDS[name], call.request);
    const refusal = access.isEnforced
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
    const outcome = (await manageEntities?.(service, request, call.signal)) ?? { problem: 'this node has no entities' };
    if ('records' in outcome) return { entities: [...outcome.records] };
    if (outcome.code === 'FUNK_INVALID_ARGUMENT') throw new InvalidArgumentError(outcome.problem);
    throw new (outcome.code === 'FUNK_OUTCOME_UNKNOWN' ? OutcomeUnknownError : RefusedError)(outcome.problem);
  };
}

function toEntityRequest(kind: EntityRequest['kind'], request: EntitiesRequest__Output): EntityRequest {
  const [{ className, key }, limit] = [request, request.limit || ENTITY_LIST_MAX];
  if (kind === 'failingAlarms') return { kind, limit };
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
