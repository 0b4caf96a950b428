/** Implements the methods of funk.v1.Node that read and configure the placement of shards. */
import { InvalidRequestError, NotOperationalError } from '../../../api/management/errors.ts';
import type { NodeHandle } from '../../../api/node-handle.ts';
import type { ConfigureShardsRequest__Output } from '../../../gen/funk/v1/ConfigureShardsRequest.ts';
import type { ConfigureShardsResponse } from '../../../gen/funk/v1/ConfigureShardsResponse.ts';
import type { GetLoadRequest__Output } from '../../../gen/funk/v1/GetLoadRequest.ts';
import type { GetLoadResponse } from '../../../gen/funk/v1/GetLoadResponse.ts';
import type { GetShardDistributionRequest__Output } from '../../../gen/funk/v1/GetShardDistributionRequest.ts';
import type { GetShardDistributionResponse } from '../../../gen/funk/v1/GetShardDistributionResponse.ts';
import type { GetShardMapRequest__Output } from '../../../gen/funk/v1/GetShardMapRequest.ts';
import type { GetShardMapResponse } from '../../../gen/funk/v1/GetShardMapResponse.ts';
import type { LocateKeyRequest__Output } from '../../../gen/funk/v1/LocateKeyRequest.ts';
import type { LocateKeyResponse } from '../../../gen/funk/v1/LocateKeyResponse.ts';
import type { OwnsRequest__Output } from '../../../gen/funk/v1/OwnsRequest.ts';
import type { OwnsResponse } from '../../../gen/funk/v1/OwnsResponse.ts';
import type { PlanShardsRequest__Output } from '../../../gen/funk/v1/PlanShardsRequest.ts';
import type { PlanShardsResponse } from '../../../gen/funk/v1/PlanShardsResponse.ts';
import type { ReportLoadRequest__Output } from '../../../gen/funk/v1/ReportLoadRequest.ts';
import type { ReportLoadResponse } from '../../../gen/funk/v1/ReportLoadResponse.ts';
import type { ShardId } from '../../../model/ids.ts';
import type { NodeView } from '../../../model/node/node-view.ts';
import { shardCountWarning } from '../../../model/shards/shard-count-warning.ts';
import { SHARD_COUNT_MAX } from '../../../model/shards/shard-functions.ts';
import { hashOf, parseIntegerKey, type ShardKey, shardIn } from '../../../model/shards/shard-hash.ts';
import { LOAD_MAX, type ShardLoad } from '../../../model/shards/shard-load.ts';
import { slotOf } from '../../../model/shards/shard-map.ts';
import { explainNoMap } from '../../../model/text/no-map-text.ts';
import { encodeShardDistribution } from '../../../wire/sharding/clusterfunk-map.ts';
import { atLeader } from '../leader-forwarder.ts';
import { lacksTakers, planAtLeader } from '../shard-plans.ts';
import { shardMapMessage } from '../node-messages.ts';
import type { HandlerContext } from '../rpc.ts';
import { parseSettingsChange, ruleWarnings, settingsMessage } from '../shard-messages.ts';
import { AGES_VALID_MS, SharedResponses } from '../shared-responses.ts';
import type { UnaryCall } from '../unary-call.ts';

/**
 * Implements funk.v1 Owns, which returns whether this node holds the lease for a shard at this instant, according to
 * both clocks (ownership.md O-1, O-2).
 */
export function owns(context: HandlerContext, call: UnaryCall<OwnsRequest__Output>): OwnsResponse {
  const { handle } = context;
  const { shard } = call.request;
  const count = handle.view().shardMap?.shardCount;
  if (count !== undefined && shard >= count) {
    throw new InvalidRequestError(`shard ${shard} does not exist: there are ${count} shards, numbered from 0`);
  }
  const ownership = count === undefined ? undefined : handle.owns(shard as ShardId);
  // Read the view after calling `owns`, which may have detected that the lease has expired.
  const view = handle.view();
  const owned = ownership !== undefined;
  return { nodeId: view.id, owned, epoch: ownership?.epoch ?? 0, valid: owned || view.holdsLease };
}

// Implements funk.v1 GetShardMap and LocateKey, which read the active map that this node has applied.

function shardSources({ leader, shardMap, pendingVersion, shardSettings }: NodeView): unknown[] {
  return [leader, shardMap, pendingVersion, shardSettings];
}

const MAPS: SharedResponses<GetShardMapResponse> = new SharedResponses(shardSources);
const DISTRIBUTIONS: SharedResponses<GetShardDistributionResponse> = new SharedResponses(shardSources);

export function getShardMap(context: HandlerContext, call: UnaryCall<GetShardMapRequest__Output>): GetShardMapResponse {
  const { ownersOnly, packed } = call.request;
  const parts = ownersOnly ? 'owners' : packed ? 'packed' : 'all';
  return MAPS.get(context.handle, parts, ({ id, leader, shardMap, pendingVersion, shardSettings }) => ({
    nodeId: id,
    map: shardMap === undefined ? null : shardMapMessage(shardMap, { parts }),
    pendingVersion: pendingVersion ?? 0,
    settings: shardSettings === undefined ? null : settingsMessage(shardSettings),
    mayBeStale: leader === undefined,
  }));
}

export function locateKey(
  context: HandlerContext,
  { request }: UnaryCall<LocateKeyRequest__Output>,
): LocateKeyResponse {
  const { shardMap: map, leader } = context.handle.placement;
  if (map === undefined) throw new NotOperationalError(explainNoMap(context.handle.view()));
  const shardCount = request.shardCount === 0 ? map.shardCount : request.shardCount;
  if (shardCount !== map.shardCount && shardCount !== map.nextShardCount)
    throw new InvalidRequestError(`shard_count is ${shardCount}, but the cluster has ${map.shardCount} shards`);
  const [keyType, key] = parseKey(request);
  const shard = shardIn(map, key, shardCount);
  const slot = slotOf(map, shard, shardCount) as number;
  const owner = map.owners[map.ownerOf[slot] as number]?.node ?? '';
  return {
    shard,
    shardCount,
    owner,
    epoch: map.epochs[slot] as number,
    mapVersion: map.version,
    shardHash: hashOf(map),
    keyType,
    mayBeStale: leader === undefined,
  };
}

function parseKey({ text, data, integer }: LocateKeyRequest__Output): [keyType: string, key: ShardKey] {
  if (text !== undefined) return ['text', text];
  if (data !== undefined) return ['data', data];
  if (integer === undefined) throw new InvalidRequestError('the request has no key: set text, data or integer');
  const key = parseIntegerKey(integer);
  if (key === undefined) throw new InvalidRequestError('integer must be a decimal number from 0 to 2^64 - 1');
  return ['integer', key];
}

/** Implements funk.v1 GetShardDistribution, which returns the active map in clusterfunk's format. */
export function getShardDistribution(
  context: HandlerContext,
  _call: UnaryCall<GetShardDistributionRequest__Output>,
): GetShardDistributionResponse {
  return DISTRIBUTIONS.get(context.handle, '', ({ id, leader, shardMap, shardSettings }) => {
    const bytes = shardMap === undefined ? [] : encodeShardDistribution(shardMap, shardSettings?.shardCosts ?? []);
    return { nodeId: id, distribution: Buffer.from(bytes), mayBeStale: leader === undefined };
  });
}

// Implements funk.v1 ReportLoad and GetLoad, the input and the output of placement by load.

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

/** A summary takes a pass over all shards, and the loads in it are averages over a much longer time. */
const LOADS: SharedResponses<GetLoadResponse> = new SharedResponses(shardSources, AGES_VALID_MS);

export function getLoad(context: HandlerContext, call: UnaryCall<GetLoadRequest__Output>): Promise<GetLoadResponse> {
  const { handle, protos } = context;
  return atLeader(context, call, protos.node.GetLoad, () => LOADS.get(handle, '', (view) => loadMessage(handle, view)));
}

function loadMessage(handle: NodeHandle, { id, shardSettings }: NodeView): GetLoadResponse {
  const idle = shardSettings?.balance === 'load' ? 'measuring the load' : 'shards are balanced by count';
  const { state = idle, nodes = [], hottest = [] } = handle.stats().sharding.load ?? {};
  return {
    leaderId: id,
    state,
    nodes: nodes.map(({ node, load }) => ({ nodeId: node, load })),
    hottest: hottest.map(({ node, shard, load }) => ({ nodeId: node, shard, load })),
  };
}

/**
 * Implements funk.v1 PlanShards, a dry run that shows how the leader would assign shards under the given conditions.
 */
export function planShards(
  context: HandlerContext,
  call: UnaryCall<PlanShardsRequest__Output>,
): Promise<PlanShardsResponse> {
  return planAtLeader(context, call);
}

/** Implements funk.v1 ConfigureShards, which changes the shard placement settings. */
export function configureShards(
  context: HandlerContext,
  call: UnaryCall<ConfigureShardsRequest__Output>,
): Promise<ConfigureShardsResponse> {
  const { handle, protos } = context;
  const change = parseSettingsChange(call.request.change);
  return atLeader(context, call, protos.node.ConfigureShards, async (): Promise<ConfigureShardsResponse> => {
    const settings = await handle.ask('configureShards', { change }, call);
    const view = handle.view();
    const warnings = ruleWarnings(view, settings, change);
    const mayWarn = change.resize?.kind === 'begin' && view.shardMap?.shardHash === 'crc64';
    const badCount = mayWarn ? shardCountWarning(change.resize.to, settings.shardCount) : undefined;
    if (badCount !== undefined)
      warnings.push(`${badCount}. To cancel this resize, run \`funkctl shards resize --abort\`.`);
    if ((change.exclude ?? []).length > 0 && (await lacksTakers(context, call, [])))
      warnings.push('No other node can take shards, so the excluded nodes keep theirs until one can.');
    return { leaderId: view.id, settings: settingsMessage(settings), warnings };
  });
}
