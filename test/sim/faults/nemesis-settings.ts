/** Faults that change the shard settings or the timing, one at a time. */
import type { NodeId } from '../../../src/model/ids.ts';
import type { ShardSettingsChange } from '../../../src/model/shards/shard-plan.ts';
import type { TimingChange } from '../../../src/model/cluster/timing.ts';
import type { Chance } from '../world/chance.ts';

/**
 * The number of shards in a rule. Larger rules could leave a node without shards, which the checks would treat as a
 * failure.
 */
const SHARDS_OF_A_RULE = 6;

export function drawSettings(chance: Chance, nodes: readonly NodeId[], shards: number): ShardSettingsChange {
  const node = chance.pick(nodes) as NodeId;
  const from = chance.below(shards - SHARDS_OF_A_RULE);
  const range = { from, to: from + chance.below(SHARDS_OF_A_RULE) };
  switch (chance.below(8)) {
    case 0:
      return { replicas: chance.below(4) };
    case 1:
      return { moveCap: chance.pick([0, 0, 4, 16]) ?? 0 };
    case 2:
      return { nodeWeights: new Map([[node, chance.isHit(0.3) ? undefined : chance.between(0.5, 3)]]) };
    case 3:
      return { shardCosts: [{ ...range, cost: 1 + chance.below(4) }] };
    case 4:
      return { avoid: [{ ...range, node }] };
    case 5:
      return { unavoid: [{ from: 0, to: shards - 1, node }] };
    case 6:
      return { pin: [{ ...range, node }] };
    default:
      return { unpin: [{ from: 0, to: shards - 1 }] };
  }
}

/** The values differ by enough to expose a node that uses the wrong ones, but keep recovery within its time limits. */
export function drawTiming(chance: Chance, hasEtcd: boolean): TimingChange {
  const lease = { leaseMs: chance.pick([600, 900, 2_500]), isAdaptive: chance.isHit(0.3) };
  return hasEtcd ? lease : { ...lease, heartbeatMs: 30, electionMs: chance.pick([150, 250, 600]) };
}
