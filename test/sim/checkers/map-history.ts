/**
 * Checks that a cluster's shard maps form a single history. The same commit yields the same map everywhere (SH-2), no
 * process returns to an older map (SH-3), and a shard's epoch increases exactly when its (node, boot) owner changes
 * (SO-7, ownership.md 7).
 */
import type { NodeEvent } from '../../../src/model/node/node-event.ts';
import { type ShardMap, sharedShards } from '../../../src/model/shards/shard-map.ts';
import type { Checker } from './checkers.ts';
import type { SimulatedProcess } from '../world/process.ts';
import type { Simulation } from '../world/simulation.ts';
import { Violation } from './violation.ts';

interface Known {
  readonly map: ShardMap;
  readonly owners: readonly string[];
}

export class MapHistory implements Checker {
  readonly #byCluster: Map<string, Map<number, Known>> = new Map();
  readonly #newest: WeakMap<SimulatedProcess, { readonly owner: string; readonly at: number }> = new WeakMap();

  readonly #clusterBefore: WeakMap<SimulatedProcess, string> = new WeakMap();

  afterTurn(_simulation: Simulation, process: SimulatedProcess): void {
    this.#clusterBefore.set(process, process.cluster.clusterId ?? '');
  }

  onEvent(_simulation: Simulation, process: SimulatedProcess, event: NodeEvent): void {
    if (event.kind !== 'shardMapChanged') return;
    const { map } = event;
    const clusterId = process.cluster.clusterId ?? '';
    // A turn that switched clusters may report a map of the previous cluster, and the event does not identify the
    // cluster.
    if (this.#clusterBefore.get(process) !== clusterId) return;
    const before = this.#newest.get(process);
    // A node that switches clusters becomes a different owner within the same process.
    const owner = `${clusterId} ${process.cluster.view(process.clock.monotonic()).boot}`;
    if (before?.owner === owner && map.committedAt < before.at)
      throw new Violation(`SH-3: ${process.name} went from the map of ${before.at} back to that of ${map.committedAt}`);
    this.#newest.set(process, { owner, at: map.committedAt });
    const history = this.#byCluster.get(clusterId) ?? new Map<number, Known>();
    this.#byCluster.set(clusterId, history);
    const known = { map, owners: ownersOf(map) };
    const same = history.get(map.committedAt);
    if (same !== undefined) compareSame(same, known, process.name);
    else this.#insert(history, known, process.name);
  }

  #insert(history: Map<number, Known>, known: Known, name: string): void {
    const at = known.map.committedAt;
    const earlier = [...history.keys()].filter((other) => other < at);
    const later = [...history.keys()].filter((other) => other > at);
    history.set(at, known);
    if (earlier.length > 0) compareEpochs(history.get(Math.max(...earlier)) as Known, known, name);
    if (later.length > 0) compareEpochs(known, history.get(Math.min(...later)) as Known, name);
  }
}

function ownersOf(map: ShardMap): string[] {
  return Array.from(map.ownerOf, (index) => `${map.owners[index]?.node}#${map.owners[index]?.boot}`);
}

function compareSame(a: Known, b: Known, name: string): void {
  const isSame =
    a.map.version === b.map.version &&
    a.owners.every((owner, shard) => owner === b.owners[shard]) &&
    a.map.epochs.every((epoch, shard) => epoch === b.map.epochs[shard]);
  if (!isSame) throw new Violation(`SH-2: ${name} has a different map at commit ${a.map.committedAt} than other nodes`);
}

function compareEpochs(older: Known, newer: Known, name: string): void {
  const { committedAt, epochs } = newer.map;
  for (const { count, before, after } of sharedShards(older.map, newer.map))
    for (let i = 0; i < count; i++) {
      const epoch = epochs[after + i] ?? 0;
      const epochBefore = older.map.epochs[before + i] ?? 0;
      const isMoved = newer.owners[after + i] !== older.owners[before + i];
      const shard = `shard ${i} of ${count}`;
      if (epoch < epochBefore)
        throw new Violation(`SO-7: ${shard} went from epoch ${epochBefore} to ${epoch} at ${name}`);
      if (isMoved && epoch === epochBefore)
        throw new Violation(`SO-7: ${shard} changed its owner under epoch ${epoch} at ${name}`);
    }
  if (epochs.some((epoch) => epoch > committedAt)) throw new Violation('SO-7: a shard has an epoch from the future');
}
