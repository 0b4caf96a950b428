/** Implements funk.v1 ReportLoad and GetLoad, the input and the output of placement by load. */
import { InvalidRequestError, NotOperationalError } from '../../../../api/management/errors.ts';
import type { NodeHandle } from '../../../../api/node-handle.ts';
import type { GetLoadRequest__Output } from '../../../../gen/funk/v1/GetLoadRequest.ts';
import type { GetLoadResponse } from '../../../../gen/funk/v1/GetLoadResponse.ts';
import type { ReportLoadRequest__Output } from '../../../../gen/funk/v1/ReportLoadRequest.ts';
import type { ReportLoadResponse } from '../../../../gen/funk/v1/ReportLoadResponse.ts';
import { LOAD_MAX, type ShardLoad } from '../../../../model/shard-load.ts';
import { SHARD_COUNT_MAX } from '../../../../model/shard-map.ts';
import { explainNoMap } from '../../../../model/text/no-map-text.ts';
import { atLeader } from '../../leader-forwarder.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';

export function reportLoad({ handle }: HandlerContext, call: UnaryCall<ReportLoadRequest__Output>): ReportLoadResponse {
  const { loads } = call.request;
  checkLoads(handle, loads);
  handle.reportLoad(loads);
  return {};
}

function checkLoads(handle: NodeHandle, loads: readonly ShardLoad[]): void {
  const view = handle.view();
  const count = view.shardMap?.shardCount;
  if (count === undefined) throw new NotOperationalError(explainNoMap(view));
  if (loads.length > SHARD_COUNT_MAX)
    throw new InvalidRequestError(`a report may have ${SHARD_COUNT_MAX} entries, not ${loads.length}`);
  for (const { shard, load } of loads) {
    if (shard >= count)
      throw new InvalidRequestError(`shard ${shard} does not exist: there are ${count} shards, numbered from 0`);
    if (!(load >= 0 && load <= LOAD_MAX))
      throw new InvalidRequestError(`the load of shard ${shard} must be a number from 0 to 1e12, not ${load}`);
  }
}

export function getLoad(context: HandlerContext, call: UnaryCall<GetLoadRequest__Output>): Promise<GetLoadResponse> {
  const { handle, protos } = context;
  return atLeader(context, call, protos.node.GetLoad, (): GetLoadResponse => {
    const { id, shardSettings } = handle.view();
    const idle = shardSettings?.balance === 'load' ? 'measuring the load' : 'shards are balanced by count';
    const { state = idle, nodes = [], hottest = [] } = handle.stats().sharding.load ?? {};
    return {
      leaderId: id,
      state,
      nodes: nodes.map(({ node, load }) => ({ nodeId: node, load })),
      hottest: hottest.map(({ node, shard, load }) => ({ nodeId: node, shard, load })),
    };
  });
}
