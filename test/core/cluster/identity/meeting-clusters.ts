/** Sets up simulated clusters with the same name. Operator commands are modeled by their effect on the disk. */
import assert from 'node:assert/strict';
import { utf8 } from '../../../../src/base/bytes.ts';
import { copyOfLog, forcedState, logOfCopy } from '../../../../src/core/cluster/cluster.ts';
import type { ClusterId, ShardId, DataId } from '../../../../src/model/ids.ts';
import { memberId } from '../../../../src/model/ids.ts';
import type { KvConsistency, KvRequest } from '../../../../src/model/kv/kv.ts';
import { EMPTY_CONFIGURATION, type RecoveredLog } from '../../../../src/model/cluster/log.ts';
import { quietOptions } from '../../../sim/runs/options.ts';
import { type Machine, Simulation } from '../../../sim/world/simulation.ts';
import { mustBecome } from '../../../sim/runs/swarm.ts';
import { Trace } from '../../../sim/world/trace.ts';
import type { StoreResponse } from '../../../../src/model/kv/store-request.ts';

export const SHARDS = 48;
export const FORCED = 'FFFFFFFFFFFFFFFFFFFFFA' as ClusterId;

export function partitionMachines(simulation: Simulation, one: readonly Machine[], other: readonly Machine[]): void {
  for (const a of one)
    for (const b of other) {
      simulation.network.cut(a.number, b.number, ['gossip', 'peer']);
      simulation.network.cut(b.number, a.number, ['gossip', 'peer']);
    }
}

export function ask(simulation: Simulation, machine: Machine, request: KvRequest): StoreResponse {
  let told: StoreResponse | undefined;
  machine.process?.callStore(request, (answer) => {
    told = answer;
  });
  simulation.runUntil(() => told !== undefined, 10_000);
  assert.ok(told !== undefined, `${machine.nodeId} answers`);
  return told;
}

export function put(simulation: Simulation, machine: Machine, key: string): StoreResponse {
  const mutation = { kind: 'put', key: utf8(key), value: utf8('1'), prevKv: false } as const;
  return ask(simulation, machine, { kind: 'mutate', mutation, session: undefined });
}

export function read(
  simulation: Simulation,
  machine: Machine,
  key: string,
  consistency: KvConsistency = 'linearizable',
): number {
  const query = { key: utf8(key), rangeEnd: new Uint8Array(0), limit: 0, keysOnly: false, countOnly: false };
  const answer = ask(simulation, machine, { kind: 'read', query, consistency });
  assert(answer.kind === 'done' && answer.result.kind === 'range');
  return answer.result.count;
}

/** Returns the nodes in either cluster that currently serve the shard. */
export function owners(simulation: Simulation, shard: number): string[] {
  return simulation
    .running()
    .filter(({ process }) => process?.owns(shard as ShardId) === true)
    .map(({ nodeId }) => nodeId);
}

/** Returns the fencing token under which a shard is currently served. */
export function epochOf(simulation: Simulation, shard: number): number {
  const owner = simulation.running().find(({ process }) => process?.owns(shard as ShardId) === true);
  return owner?.process?.cluster.serving(shard as ShardId) ?? 0;
}

export function servedTwice(simulation: Simulation): string | undefined {
  for (let shard = 0; shard < SHARDS; shard++) {
    const found = owners(simulation, shard);
    if (found.length > 1) return `shard ${shard} is served by ${found.join(' and ')}`;
  }
  return undefined;
}

/** Runs for `forMs`, and checks that no shard is served by two nodes. */
export function assertSingleOwner(simulation: Simulation, forMs: number): void {
  let found: string | undefined;
  const isBroken = (): boolean => {
    found = servedTwice(simulation);
    return found !== undefined;
  };
  simulation.runUntil(isBroken, forMs, 20);
  assert.equal(found, undefined);
}

export function clusterOf(machine: Machine): ClusterId | undefined {
  return machine.process?.cluster.clusterId;
}

export function serves(machine: Machine): boolean {
  return Array.from({ length: SHARDS }, (_, shard) => shard).some((shard) => machine.process?.owns(shard as ShardId));
}

/** Creates two separate clusters with the given numbers of voters. Each stores a key unless `hasKeys` is false. */
export function twoClusters(
  seed: number,
  sizes: readonly [number, number],
  hasKeys = true,
  votersMin: readonly [number, number] = [0, 0],
): [Simulation, Machine[], Machine[]] {
  const simulation = new Simulation(
    quietOptions(seed, { votersWanted: 3, shards: SHARDS, raisesTokens: true }),
    new Trace(),
  );
  const groups = sizes.map((size) => Array.from({ length: size }, () => simulation.addMachine('voter')));
  const [ours, theirs] = groups as [Machine[], Machine[]];
  for (const [at, group] of groups.entries()) for (const machine of group) machine.votersMin = votersMin[at] ?? 0;
  partitionMachines(simulation, ours, theirs);
  for (const machine of simulation.machines) simulation.start(machine);
  const isFormed = (group: readonly Machine[]): boolean =>
    group.every((machine) => {
      const view = simulation.view(machine);
      return view?.state === 'Operational' && view.configuration.voters.length === group.length;
    });
  mustBecome(simulation, 'creation', () => (groups.every(isFormed) ? undefined : 'not yet'), 90_000);
  if (hasKeys) for (const [group] of groups) assert.equal(put(simulation, group as Machine, 'k').kind, 'done');
  return [simulation, ours, theirs];
}

export function mustStop(simulation: Simulation, machines: readonly Machine[], withinMs: number): void {
  mustBecome(simulation, 'stopping', () => machines.find(serves)?.nodeId ?? servedTwice(simulation), withinMs);
}

/** Applies `funknode recover rejoin` to the simulated disk. */
export function setAside({ directory }: Machine): void {
  directory.durable.apply({ kind: 'resetLog', abandoned: undefined }, 'e'.repeat(16) as DataId);
  directory.written = directory.durable.copy();
}

/** Applies `funknode recover force-new-cluster`, or a plain `restore` of the source's data, to the simulated disk. */
export function forceNewCluster(
  { directory, nodeId }: Machine,
  isRestore = false,
  source: Machine['directory'] = directory,
): void {
  const image = directory.durable;
  const { hardState, snapshot, entries, commitHint, clusterId } = source.durable;
  const log: RecoveredLog = { hardState, snapshot, entries, commitHint, tornTail: undefined };
  const copy = copyOfLog(log, clusterId);
  assert.ok(copy !== undefined);
  const forced = forcedState(logOfCopy(copy), isRestore ? undefined : clusterId, Date.UTC(2027, 0));
  const dataId = 'f'.repeat(16) as DataId;
  const configuration = { ...EMPTY_CONFIGURATION, voters: [memberId(nodeId, dataId)] };
  const { base } = forced;
  image.dataId = dataId;
  image.clusterId = FORCED;
  image.hardState = { term: base.term, vote: null };
  const meta = { clusterId: FORCED, lastLog: base, configuration, configurationIndex: base.index };
  image.snapshot = { meta, bytes: forced.image };
  image.entries = [];
  image.commitHint = base.index;
  directory.written = image.copy();
}
