/**
 * The options of a run, derived from its seed. Each run enables only a few kinds of fault (swarm testing,
 * testing.md 2).
 */
import type { NodeId } from '../../../src/model/ids.ts';
import { Chance } from '../world/chance.ts';

export const FAULT_FAMILIES = [
  'kill',
  'powerOff',
  'powerCut',
  'pause',
  'midTurnPause',
  'suspend',
  'clockStep',
  'slowNode',
  'split',
  'isolate',
  'oneWay',
  'bridge',
  'pairCut',
  'flap',
  'peerPortsOnly',
  'gossipPortsOnly',
  'leave',
  'stepDown',
  'drain',
  'churn',
  'configure',
  'newAddress',
  'freshDisk',
  'rot',
  'slowDisk',
  'failedWrite',
  'fullDisk',
  'retime',
] as const;

export type FaultFamily = (typeof FAULT_FAMILIES)[number];

/** A fault that is determined before the run (schedule.ts). */
export interface PlannedFault {
  /** The time since fault injection started, in milliseconds. */
  readonly at: number;
  readonly family: FaultFamily;
  /** The number of the target machine. The fault is skipped if the machine is not running at that time. */
  readonly machine: number;
  /**
   * The number of the random stream that determines the fault's details, such as its duration, the partition's halves
   * and the restart time.
   */
  readonly number: number;
}

/** The faults that make voters unavailable, at least temporarily. */
export const SHRINKING: readonly FaultFamily[] = ['leave', 'churn', 'powerCut'];

export interface NetworkOptions {
  readonly delayMinMs: number;
  readonly delayMeanMs: number;
  /**
   * The fraction of datagrams that are lost, including multicast. Streams retransmit and are delayed instead. This and
   * the following options apply only during fault injection.
   */
  readonly loss: number;
  /** The fraction of datagrams that are duplicated. Streams are not affected. */
  readonly duplication: number;
  /** The fraction of datagrams and segments that are delayed by up to 1.5 s. */
  readonly lateness: number;
  /**
   * The fraction of datagrams that trigger a replay of one of the last few hundred datagrams, even if nodes have
   * restarted since.
   */
  readonly replay: number;
}

export interface SimulationOptions {
  readonly seed: number;
  readonly voters: number;
  readonly nonVoters: number;
  readonly shards: number;
  readonly votersWanted: number;
  /** The `--min-voters` of all machines, or 0 for an undeclared cluster. */
  readonly votersMin: number;
  /** Whether the nodes have loopback addresses, so that the cluster has no default minimum number of voters. */
  readonly isOneMachine: boolean;
  /** The size that `--bootstrap-expect` declares on all machines, as far as it affects a scale-in. */
  readonly declaredSize?: number;
  /** The `--leader-priority` of each machine, in order. Machines beyond the end of the list have priority 0. */
  readonly priorities: readonly number[];
  /** The `--initial-cluster` of all machines, which replaces discovery. */
  readonly founders?: readonly NodeId[];
  /** Whether machines use `--join` with a DNS name and `--bootstrap-expect 3`, instead of mDNS. */
  readonly hasJoinName?: boolean;
  /** The `--lease` of all machines at their first start. */
  readonly leaseMs: number;
  /** Whether the cluster is created with an adaptive timing. */
  readonly isTimingAdaptive: boolean;
  readonly restartGraceMs: number;
  /** The longest time that an application takes to release shards while faults occur, or 0 if it has no hook. */
  readonly releaseMsMax: number;
  /** Whether a standalone etcd stores the log instead of Raft. */
  readonly hasEtcd: boolean;
  /**
   * Whether voters run the production storage code on a simulated disk that loses unsynced data (disk-directory.ts).
   */
  readonly hasFiles: boolean;
  /** The number of clients of the sharded application. */
  readonly clients: number;
  /** Whether clients watch keys. */
  readonly hasWatches: boolean;
  readonly network: NetworkOptions;
  /** The fraction of the application's store requests that take up to three seconds. */
  readonly storeLateness: number;
  /** How long clients wait for a response. */
  readonly patienceMs: number;
  readonly diskMs: number;
  /** The maximum error in a clock's rate, in either direction. */
  readonly clockDrift: number;
  readonly faults: readonly FaultFamily[];
  /** The mean time between faults, or Infinity for no faults. */
  readonly faultEveryMs: number;
  readonly faultsForMs: number;
  /** Whether faults start during cluster creation instead of after it. */
  readonly isCreationDisturbed: boolean;
  /** The number of entries between snapshots, and the number retained before a snapshot. */
  readonly snapshots: { readonly entries: number; readonly trailing: number } | undefined;
  /** Whether the faults become permanent instead of ending, and progress is checked (progress.ts). */
  readonly checksProgress: boolean;
  /** Whether new clusters derive their tokens from the time. Nodes of older versions cannot join such a cluster. */
  readonly raisesTokens: boolean;
  /** Whether the processes run tasks, and report half of their crashes (task-clients.ts). No seed draws this. */
  readonly hasTasks?: boolean;
  /** The maximum delay of a loop turn. */
  readonly turnDelayMs: number;
  /** The numbers of the seed's faults to omit, which is used to shrink a failing seed (shrink.ts). */
  readonly faultsLeftOut: readonly number[];
  /** A fixed list of faults that replaces those derived from the seed. */
  readonly schedule: readonly PlannedFault[] | undefined;
}

export const QUIET_NETWORK: NetworkOptions = {
  delayMinMs: 0.1,
  delayMeanMs: 0.2,
  loss: 0,
  duplication: 0,
  lateness: 0,
  replay: 0,
};

/** Returns the options of a fault-free run, which are the defaults that a seed modifies. */
export function quietOptions(seed: number, overrides: Partial<SimulationOptions> = {}): SimulationOptions {
  return {
    seed,
    voters: 3,
    nonVoters: 0,
    shards: 48,
    votersWanted: 5,
    votersMin: 0,
    isOneMachine: false,
    priorities: [],
    leaseMs: 900,
    isTimingAdaptive: false,
    restartGraceMs: 0,
    releaseMsMax: 0,
    hasEtcd: false,
    hasFiles: false,
    clients: 0,
    hasWatches: false,
    network: QUIET_NETWORK,
    storeLateness: 0.05,
    patienceMs: 1_500,
    diskMs: 1,
    clockDrift: 0.02,
    faults: [],
    faultEveryMs: Number.POSITIVE_INFINITY,
    faultsForMs: 0,
    isCreationDisturbed: false,
    snapshots: undefined,
    checksProgress: false,
    raisesTokens: false,
    turnDelayMs: 0.3,
    faultsLeftOut: [],
    schedule: undefined,
    ...overrides,
  };
}

/** Returns overrides that extend the seed's fault injection period by `factor`. */
export function extendFaultPeriod(seed: number, factor: number): Partial<SimulationOptions> {
  return factor === 1 ? {} : { faultsForMs: Math.round(drawOptions(seed).faultsForMs * factor) };
}

export function drawOptions(seed: number): SimulationOptions {
  const chance = new Chance(seed, 'options');
  const isCreationDisturbed = chance.isHit(0.25);
  // A power cut during creation is drawn from a separate stream, so that it does not change the other draws.
  const families = FAULT_FAMILIES.filter(
    (family) =>
      family !== 'rot' &&
      family !== 'configure' &&
      family !== 'retime' &&
      !(isCreationDisturbed && family === 'powerCut'),
  );
  const faults: FaultFamily[] = families.filter(() => chance.isHit(0.35));
  if (isCreationDisturbed && new Chance(seed, 'powerCut').isHit(0.35)) faults.push('powerCut');
  // These options also use separate streams.
  const hasEtcd = new Chance(seed, 'who keeps the log').isHit(0.08);
  const disks = new Chance(seed, 'disks');
  const hasFiles = disks.isHit(0.8);
  if (hasFiles && disks.isHit(0.35)) {
    // Corruption is injected only into clusters that do not shrink (nemesis.ts), which would otherwise be rare.
    const isSteady = disks.isHit(0.7);
    const kept = faults.filter((family) => !(isSteady && SHRINKING.includes(family)));
    faults.splice(0, faults.length, ...kept, 'rot');
  }
  const wishes = new Chance(seed, 'wishes of operators');
  const priorities = wishes.isHit(0.2) ? Array.from({ length: 7 }, () => wishes.below(4)) : [];
  // Faults during creation can produce two clusters. If the one that yields has shard settings, it stays stopped until
  // an operator moves its nodes (duplicates.md), as it does if it has keys.
  if (wishes.isHit(0.25) && !isCreationDisturbed) faults.push('configure');
  const restartGraceMs = wishes.isHit(0.2) ? wishes.between(500, 4_000) : 0;
  const timing = new Chance(seed, 'timing');
  if (timing.isHit(0.25)) faults.push('retime');
  const isLan = chance.isHit(0.6);
  const options = quietOptions(seed, {
    voters: chooseVoterCount(seed, 1 + chance.below(7)),
    nonVoters: chance.isHit(0.5) ? chance.below(4) : 0,
    votersWanted: chance.pick([1, 3, 5, 5, 5, 7]) ?? 5,
    clients: chance.below(5),
    hasWatches: new Chance(seed, 'who watches').isHit(0.25),
    network: {
      delayMinMs: isLan ? 0.1 : chance.between(0.1, 5),
      delayMeanMs: isLan ? 0.3 : chance.between(0.3, 8),
      loss: chance.isHit(0.4) ? chance.between(0, 0.15) : 0,
      duplication: chance.isHit(0.3) ? chance.between(0, 0.2) : 0,
      lateness: chance.isHit(0.3) ? chance.between(0, 0.01) : 0,
      replay: chance.isHit(0.3) ? chance.between(0, 0.2) : 0,
    },
    diskMs: chance.isHit(0.7) ? chance.between(0.2, 2) : chance.between(2, 15),
    clockDrift: chance.isHit(0.7) ? 0.02 : 0,
    priorities,
    isTimingAdaptive: timing.isHit(0.25),
    restartGraceMs,
    releaseMsMax: new Chance(seed, 'slow applications').isHit(0.1) ? 2_500 : 0,
    hasEtcd,
    hasFiles,
    faults: faults.length > 0 ? faults : ['kill'],
    faultEveryMs: chance.isHit(0.5) ? chance.between(300, 1_500) : chance.between(1_500, 6_000),
    faultsForMs: chance.between(10_000, 25_000),
    isCreationDisturbed,
    isOneMachine: new Chance(seed, 'machines').isHit(0.5),
    raisesTokens: new Chance(seed, 'tokens').isHit(0.7),
    snapshots: chance.isHit(0.4) ? { entries: 3 + chance.below(20), trailing: chance.below(8) } : undefined,
    turnDelayMs: chance.isHit(0.8) ? 0.3 : chance.between(0.3, 15),
  });
  const isDeclared = !hasEtcd && new Chance(seed, 'declared size').isHit(0.4);
  return { ...options, votersMin: isDeclared ? Math.min(3, options.voters, options.votersWanted) : 0 };
}

/** Returns the number of voters below which stops must not take a cluster that has `voters` of them. */
export function expectedVotersMin({ votersMin, isOneMachine }: SimulationOptions, voters: number): number {
  return votersMin === 0 && !isOneMachine && voters >= 3 ? 3 : votersMin;
}

/** Gives every 25th seed a single voter, so that every hundred seeds include enough such clusters (strata.test.ts). */
function chooseVoterCount(seed: number, drawn: number): number {
  return seed % 25 === 1 ? 1 : drawn;
}
