/** Implements clusterfunk's services, managepb and clusterpb. AddNode and RemoveNode are in `maintenance.ts`. */
import { RefusedError } from '../../../api/handle-errors.ts';
import { NotOperationalError } from '../../../api/management/errors.ts';
import { isExpectedError, managepbError } from '../../../api/management/status.ts';
import type { ConfirmShardMapRequest__Output } from '../../../gen/clusterpb/ConfirmShardMapRequest.ts';
import type { ConfirmShardMapResponse } from '../../../gen/clusterpb/ConfirmShardMapResponse.ts';
import type { EndpointInfo } from '../../../gen/managepb/EndpointInfo.ts';
import type { EndpointRequest__Output } from '../../../gen/managepb/EndpointRequest.ts';
import type { EndpointResponse } from '../../../gen/managepb/EndpointResponse.ts';
import type { Error as ManagepbError } from '../../../gen/managepb/Error.ts';
import type { GetStatusRequest__Output } from '../../../gen/managepb/GetStatusRequest.ts';
import type { GetStatusResponse, GetStatusResponse__Output } from '../../../gen/managepb/GetStatusResponse.ts';
import type { ListEndpointRequest__Output } from '../../../gen/managepb/ListEndpointRequest.ts';
import type { ListEndpointResponse } from '../../../gen/managepb/ListEndpointResponse.ts';
import type { ListNodesRequest__Output } from '../../../gen/managepb/ListNodesRequest.ts';
import type { ListNodesResponse } from '../../../gen/managepb/ListNodesResponse.ts';
import type { ListShardsRequest__Output } from '../../../gen/managepb/ListShardsRequest.ts';
import type { ListShardsResponse } from '../../../gen/managepb/ListShardsResponse.ts';
import type { StepDownRequest__Output } from '../../../gen/managepb/StepDownRequest.ts';
import type { StepDownResponse } from '../../../gen/managepb/StepDownResponse.ts';
import type { NodeView } from '../../../model/node/node-view.ts';
import { errorMessage } from '../../../model/text/error-text.ts';
import { requireNodeId } from '../arguments.ts';
import { aliveCount, nodeInfos, NOT_OPERATIONAL, requireOperational, shardInfos } from '../clusterfunk-messages.ts';
import { raftStates } from '../../../model/node/member-list.ts';
import { lookUpEndpoints } from '../../../model/gossip/endpoint-directory.ts';
import { atLeader } from '../leader-forwarder.ts';
import { type HandlerContext, reportIfUnexpected } from '../rpc.ts';
import { SharedResponses } from '../shared-responses.ts';
import type { UnaryCall } from '../unary-call.ts';

const FOUND: SharedResponses<EndpointResponse> = new SharedResponses(({ members }) => [members]);
const LISTED: SharedResponses<ListEndpointResponse> = new SharedResponses(({ members }) => [members]);

/** Implements managepb GetStatus. A follower fetches the node counts from the leader, whose view is authoritative. */
export async function getStatus(
  context: HandlerContext,
  call: UnaryCall<GetStatusRequest__Output>,
): Promise<GetStatusResponse> {
  const view = context.handle.view();
  const local: GetStatusResponse = {
    localNodeId: view.id,
    localRole: view.role,
    localState: view.state,
    clusterName: view.clusterName,
    created: nanoseconds(view.clusterCreatedMs),
    yourIp: call.caller.address,
  };
  switch (view.state) {
    case 'Invalid':
    case 'Joining':
    case 'Starting':
    case 'Stopping':
      return { ...local, error: { ...managepbError(notReady(view)), errorCode: 'INVALID' } };
    case 'Voting':
      return local;
    case 'Resharding':
    case 'Operational':
    case 'Draining': {
      const shardCount = view.shardMap?.shardCount ?? 0;
      return { ...local, shardCount, shardWeight: shardCount, ...(await counts(context, call, view)) };
    }
  }
}

type Counts = Pick<GetStatusResponse, 'leaderNodeId' | 'raftNodeCount' | 'serfNodeCount'>;

async function counts(
  context: HandlerContext,
  call: UnaryCall<GetStatusRequest__Output>,
  view: NodeView,
): Promise<Counts> {
  const local: Counts = {
    leaderNodeId: view.leader ?? '',
    raftNodeCount: raftStates(view.configuration).size,
    serfNodeCount: aliveCount(view),
  };
  if (view.role === 'Leader' || view.leader === undefined || call.hops > 0) return local;
  try {
    const method = context.protos.management.GetStatus;
    const theirs: GetStatusResponse__Output = await context.forwarder.forward(call, view.leader, method, {});
    if (theirs.error !== null || theirs.leaderNodeId === '') return local;
    const { leaderNodeId, raftNodeCount, serfNodeCount } = theirs;
    return { leaderNodeId, raftNodeCount, serfNodeCount };
  } catch (error) {
    // If the leader does not respond, this node's own counts are more useful than an error.
    if (!isExpectedError(error) || call.signal.aborted) throw error;
    context.logger?.log('debug', 'leaderSilent', { error: errorMessage(error) });
    return local;
  }
}

function notReady(view: NodeView): NotOperationalError {
  return new NotOperationalError(`node ${view.id} is ${view.state}, so it is not currently part of the cluster`);
}

/**
 * Converts milliseconds to nanoseconds. The result is a string, because a Unix time in nanoseconds exceeds the safe
 * integer range.
 */
function nanoseconds(unixMs: number | undefined): string {
  return unixMs === undefined ? '0' : (BigInt(Math.round(unixMs)) * 1_000_000n).toString();
}

/**
 * Implements managepb ListNodes, which returns the leader's list of nodes. The response identifies the node that
 * received the request.
 */
export function listNodes(
  context: HandlerContext,
  call: UnaryCall<ListNodesRequest__Output>,
): Promise<ListNodesResponse> {
  return orRefusal(context, call, async () => {
    const view = context.handle.view();
    requireOperational(view);
    const method = context.protos.management.ListNodes;
    const nodes = await atLeader(
      context,
      call,
      method,
      (): ListNodesResponse => ({
        leaderId: view.leader ?? '',
        nodes: [...nodeInfos(view)],
      }),
    );
    return { ...nodes, nodeId: view.id };
  });
}

/**
 * Implements managepb StepDown, which makes the leader transfer leadership. The response identifies the former leader.
 */
export function stepDown(context: HandlerContext, call: UnaryCall<StepDownRequest__Output>): Promise<StepDownResponse> {
  return orRefusal(context, call, () => {
    const view = context.handle.view();
    requireOperational(view);
    return atLeader(context, call, context.protos.management.StepDown, async (): Promise<StepDownResponse> => {
      await context.handle.ask('stepDown', {}, call);
      return { nodeId: view.id };
    });
  });
}

/**
 * Implements managepb ListShards, which returns the number of shards that each node owns according to this node's shard
 * map.
 */
export function listShards(
  context: HandlerContext,
  call: UnaryCall<ListShardsRequest__Output>,
): Promise<ListShardsResponse> {
  return orRefusal(context, call, () => {
    const view = context.handle.view();
    requireOperational(view);
    if (view.shardMap === undefined) throw new NotOperationalError(NOT_OPERATIONAL);
    const total = view.shardMap.shardCount;
    return { nodeId: view.id, shards: [...shardInfos(view.shardMap)], totalShards: total, totalWeight: total };
  });
}

// Implements managepb FindEndpoint (first generation), which returns the endpoints of live members whose endpoint name
// contains the given text.

export function findEndpoint(context: HandlerContext, call: UnaryCall<EndpointRequest__Output>): EndpointResponse {
  const { endpointName } = call.request;
  return FOUND.get(context.handle, endpointName, (view) => ({
    nodeId: view.id,
    endpoints: endpointInfos(view, endpointName),
  }));
}

function endpointInfos(view: NodeView, fragment: string): EndpointInfo[] {
  return lookUpEndpoints(view.members, { fragment, members: 'alive' }).map((entry) => ({
    nodeId: entry.node,
    name: entry.name,
    hostPort: entry.address,
  }));
}

/** Implements managepb ListEndpoints (first generation), which returns every endpoint of every live member. */
export function listEndpoints(
  context: HandlerContext,
  _call: UnaryCall<ListEndpointRequest__Output>,
): ListEndpointResponse {
  return LISTED.get(context.handle, '', (view) => ({ nodeId: view.id, endpoints: endpointInfos(view, '') }));
}

/**
 * Implements clusterpb ConfirmShardMap, which acknowledges a proposed shard map. The request is never forwarded,
 * because the sender knows which node is the leader.
 */
export function confirmShardMap(
  context: HandlerContext,
  call: UnaryCall<ConfirmShardMapRequest__Output>,
): ConfirmShardMapResponse {
  const view = context.handle.view();
  // Both error messages match clusterfunk's.
  if (view.role !== 'Leader') throw new RefusedError('not a leader');
  if (view.pendingVersion === undefined) throw new RefusedError('not in resharding mode');
  return context.handle.confirmShardMap(requireNodeId(call.request.nodeId), call.request.logIndex);
}

export interface Refusal {
  readonly nodeId: string;
  readonly error: ManagepbError;
}

/**
 * An error response. clusterfunk's services report errors in a response field rather than as a gRPC status. Returns the
 * result of `work`, or converts its error to an error response from this node.
 */
export async function orRefusal<Result>(
  context: HandlerContext,
  call: UnaryCall<unknown>,
  work: () => Result | Promise<Result>,
): Promise<Result | Refusal> {
  try {
    return await work();
  } catch (error) {
    // The caller has disconnected. Rethrow so that `unary` counts the call.
    if (call.signal.aborted) throw error;
    reportIfUnexpected(context, 'managepb.ClusterManagement', error);
    return { nodeId: context.handle.view().id, error: managepbError(error) };
  }
}
