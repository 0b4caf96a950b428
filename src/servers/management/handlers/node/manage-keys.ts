/**
 * Implements funk.v1 ManageKeys, which manages the gossip keys of all members in one operation. Any node can serve it,
 * in any state.
 */
import type { ManageKeysRequest__Output } from '../../../../gen/funk/v1/ManageKeysRequest.ts';
import type { ManageKeysResponse } from '../../../../gen/funk/v1/ManageKeysResponse.ts';
import type { KeyOperation } from '../../../../model/gossip-request.ts';
import { RefusedError } from '../../../../api/handle-errors.ts';
import { InvalidRequestError } from '../../../../api/management/errors.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';

const OPERATIONS: readonly KeyOperation[] = ['install', 'use', 'remove', 'list'];

export async function manageKeys(
  context: HandlerContext,
  call: UnaryCall<ManageKeysRequest__Output>,
): Promise<ManageKeysResponse> {
  const { handle } = context;
  const operation = OPERATIONS.find((known) => known === call.request.operation);
  if (operation === undefined) throw new InvalidRequestError(`the operation must be one of ${OPERATIONS.join(', ')}`);
  const { key, relayFactor } = call.request;
  const request = { kind: 'keys', operation, relayFactor, ...(key === '' ? {} : { key }) } as const;
  const outcome = await handle.gossip(request, { signal: call.signal });
  if (outcome.kind === 'refused') throw new RefusedError(outcome.reason);
  if (outcome.kind !== 'keys') throw new RefusedError('this node does not manage gossip keys');
  const { members, responses, failures, messages, keys, primaryKeys } = outcome;
  const counts = (of: ReadonlyMap<string, number>): { key: string; members: number }[] =>
    [...of].map(([name, count]) => ({ key: name, members: count }));
  return {
    nodeId: handle.view().id,
    members,
    responses,
    failures,
    messages: [...messages].map(([node, text]) => ({ nodeId: node, text })),
    keys: counts(keys),
    primaryKeys: counts(primaryKeys),
  };
}
