/**
 * Checks SH-4 and SH-5: when a map is first seen as committed, no process would still serve a shard that it loses in
 * that map. The process must have released the shard or its lease must have expired, whatever messages it has received,
 * and even if it is partitioned, was paused or has a faulty clock. SO-1 checks the same thing in the next owner's first
 * turn, but this checker does not wait for the next owner.
 */
import type { ShardId } from '../../../src/model/ids.ts';
import type { NodeEvent } from '../../../src/model/node/node-event.ts';
import { type ShardMap, slotCount, slotOf } from '../../../src/model/shards/shard-map.ts';
import type { Checker } from './checkers.ts';
import type { SimulatedProcess } from '../world/process.ts';
import type { Simulation } from '../world/simulation.ts';
import { Violation } from './violation.ts';

export class ReleasedFirst implements Checker {
  readonly #maps: WeakMap<SimulatedProcess, ShardMap> = new WeakMap();
  readonly #seen: Set<string> = new Set();
  /** Each process's cluster before the turn. A turn that switches clusters may report a map of the previous cluster. */
  readonly #clusterBefore: WeakMap<SimulatedProcess, string | undefined> = new WeakMap();

  afterTurn(_simulation: Simulation, process: SimulatedProcess): void {
    this.#clusterBefore.set(process, process.cluster.clusterId);
  }

  onEvent(simulation: Simulation, process: SimulatedProcess, event: NodeEvent): void {
    if (event.kind !== 'shardMapChanged') return;
    const { map } = event;
    this.#maps.set(process, map);
    const { clusterId } = process.cluster;
    const key = `${clusterId} ${map.committedAt}`;
    if (this.#seen.has(key) || this.#clusterBefore.get(process) !== clusterId) return;
    this.#seen.add(key);
    for (const other of simulation.processes())
      if (other !== process && other.cluster.clusterId === clusterId) this.#checkLoser(other, map);
  }

  #checkLoser(loser: SimulatedProcess, map: ShardMap): void {
    if (loser.holdingNow >= loser.cluster.mayServeUntil) return;
    const own = this.#maps.get(loser);
    if (own === undefined || own.committedAt >= map.committedAt) return;
    const { boot } = loser.cluster.view(loser.clock.monotonic());
    for (let slot = 0; slot < slotCount(map); slot++) {
      const owner = map.owners[map.ownerOf[slot] ?? -1];
      if (owner === undefined || (owner.node === loser.name && owner.boot === boot)) continue;
      const isOlder = slot < map.shardCount;
      const shard = isOlder ? slot : slot - map.shardCount;
      const held = slotOf(own, shard, isOlder ? map.shardCount : map.nextShardCount) as ShardId | undefined;
      if (held === undefined || !loser.owns(held)) continue;
      throw new Violation(
        `SO-1, SH-4: map ${map.version} assigns shard ${shard} to ${owner.node} while ${loser.name} still serves it (map ${own.version})`,
      );
    }
  }
}
