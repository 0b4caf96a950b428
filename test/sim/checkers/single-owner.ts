/**
 * Checks SO-1 (ownership.md 7): `owns()` never succeeds for the same shard on two (node, boot) pairs at the same
 * instant of true time. A process gains ownership only during its own turns, so each turn compares it with all other
 * processes. A few shards are always compared, and all shards after a change. While the shard count is changing, a
 * shard is identified by its number within its numbering, regardless of its position in any node's map.
 */
import type { ShardId } from '../../../src/model/ids.ts';
import type { NodeEvent } from '../../../src/model/node/node-event.ts';
import { type ShardMap, slotCount, slotOf } from '../../../src/model/shards/shard-map.ts';
import type { Checker } from './checkers.ts';
import type { SimulatedProcess } from '../world/process.ts';
import type { Simulation } from '../world/simulation.ts';
import { Violation } from './violation.ts';

const SAMPLED = 3;

export class SingleOwner implements Checker {
  readonly #seen: WeakMap<SimulatedProcess, boolean> = new WeakMap();
  readonly #maps: WeakMap<SimulatedProcess, ShardMap> = new WeakMap();
  #next = 0;

  onEvent(_simulation: Simulation, process: SimulatedProcess, event: NodeEvent): void {
    if (event.kind === 'shardMapChanged') this.#maps.set(process, event.map);
    if (event.kind === 'shardMapChanged' || event.kind === 'shardMapProposed') this.#seen.delete(process);
  }

  afterTurn(simulation: Simulation, process: SimulatedProcess): void {
    const { cluster } = process;
    const isHeld = process.holdingNow < cluster.mayServeUntil;
    const map = this.#maps.get(process);
    if (map === undefined) return;
    const slots = slotCount(map);
    if (this.#seen.get(process) !== isHeld) {
      this.#seen.set(process, isHeld);
      if (isHeld) for (let slot = 0; slot < slots; slot++) this.#look(simulation, process, map, slot);
      return;
    }
    if (!isHeld) return;
    for (let i = 0; i < SAMPLED; i++) {
      this.#next = (this.#next + 7) % slots;
      this.#look(simulation, process, map, this.#next);
    }
  }

  #look(simulation: Simulation, process: SimulatedProcess, map: ShardMap, slot: number): void {
    if (!process.owns(slot as ShardId)) return;
    const isOlder = slot < map.shardCount;
    const shard = isOlder ? slot : slot - map.shardCount;
    const count = isOlder ? map.shardCount : map.nextShardCount;
    for (const other of simulation.processes()) {
      if (other === process || other.cluster.clusterId !== process.cluster.clusterId) continue;
      const otherMap = this.#maps.get(other);
      const otherSlot = otherMap === undefined ? undefined : (slotOf(otherMap, shard, count) as ShardId | undefined);
      if (otherSlot === undefined || !other.owns(otherSlot)) continue;
      throw new Violation(
        `SO-1: shard ${shard} of ${count} is owned by ${process.name} (epoch ${process.cluster.serving(slot as ShardId)}) and by ${other.name} (epoch ${other.cluster.serving(otherSlot)})`,
      );
    }
  }
}
