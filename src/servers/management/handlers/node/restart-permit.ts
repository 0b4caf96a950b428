/** Implements funk.v1 TakeRestartPermit and GiveRestartPermit, which ensure that only one node restarts at a time. */
import type { GiveRestartPermitRequest__Output } from '../../../../gen/funk/v1/GiveRestartPermitRequest.ts';
import type { GiveRestartPermitResponse } from '../../../../gen/funk/v1/GiveRestartPermitResponse.ts';
import type { TakeRestartPermitRequest__Output } from '../../../../gen/funk/v1/TakeRestartPermitRequest.ts';
import type { TakeRestartPermitResponse } from '../../../../gen/funk/v1/TakeRestartPermitResponse.ts';
import { requireNodeId } from '../../arguments.ts';
import { InvalidRequestError } from '../../../../api/management/errors.ts';
import { atLeader } from '../../leader-forwarder.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';

const LEASE_MS = 300_000;

/**
 * Acquires the restart permit. The node that first receives the request fills in the defaults, so if no node ID is
 * given, the permit is for that node.
 */
export function takeRestartPermit(
  context: HandlerContext,
  call: UnaryCall<TakeRestartPermitRequest__Output>,
): Promise<TakeRestartPermitResponse> {
  const { handle, protos } = context;
  const { nodeId, holder: givenHolder, leaseMs: givenMs } = call.request;
  const node = requireNodeId(nodeId === '' ? handle.view().id : nodeId);
  const [holder, leaseMs] = [givenHolder === '' ? node : givenHolder, givenMs === 0 ? LEASE_MS : givenMs];
  const complete = { ...call, request: { nodeId: node, holder, leaseMs } };
  return atLeader(context, complete, protos.node.TakeRestartPermit, async (): Promise<TakeRestartPermitResponse> => {
    // A permit for a nonexistent node would block all other restarts until its lease expires.
    if (!handle.view().members.some(({ name }) => name === node))
      throw new InvalidRequestError(`${node} is not a known gossip member`);
    await handle.ask('takePermit', { holder, node, leaseMs }, call);
    return { leaderId: handle.view().id, holder, nodeId: node };
  });
}

export function giveRestartPermit(
  context: HandlerContext,
  call: UnaryCall<GiveRestartPermitRequest__Output>,
): Promise<GiveRestartPermitResponse> {
  const { handle, protos } = context;
  const holder = call.request.holder === '' ? handle.view().id : call.request.holder;
  const complete = { ...call, request: { holder } };
  return atLeader(context, complete, protos.node.GiveRestartPermit, async (): Promise<GiveRestartPermitResponse> => {
    await handle.ask('releasePermit', { holder }, call);
    return { leaderId: handle.view().id };
  });
}
