/**
 * Periodically injects faults from the families enabled for this run, and never more than a cluster must survive. Each
 * fault has its own random stream, so omitting one fault does not change the others (testing.md 2).
 */
import { Chance } from '../world/chance.ts';
import { PartitionNemesis } from './nemesis-network.ts';
import { drawSettings, drawTiming } from './nemesis-settings.ts';
import { type FaultFamily, type PlannedFault, SHRINKING } from '../runs/options.ts';
import type { SimulatedProcess } from '../world/process.ts';
import type { EtcdFaults } from '../world/simulated-etcd.ts';
import { calm, type Machine, type Simulation } from '../world/simulation.ts';

export interface FaultDone {
  readonly number: number;
  readonly at: number;
  readonly family: FaultFamily;
  readonly machine: string;
}

/**
 * A removal can be in flight for this long, or for as long as faults continue. Until it takes effect, the node is still
 * a member.
 */
const REMOVAL_MS = 5_000;

export class Nemesis {
  readonly #simulation: Simulation;
  readonly #chance: Chance;
  readonly #leftOut: ReadonlySet<number>;
  readonly #partitions: PartitionNemesis;
  readonly #drained: WeakSet<SimulatedProcess> = new WeakSet();
  /** The machines that an operator has removed and not yet readmitted, with the time of their last removal. */
  readonly #removed: Map<Machine, number> = new Map();
  /** The injected faults, in order. */
  readonly done: FaultDone[] = [];
  /** The faults in schedule form, including those that found no target. */
  readonly planned: PlannedFault[] = [];
  #number = 0;
  #startedAt = 0;
  #isOver = false;
  #isClosed = false;
  /**
   * The kind of fault that has destroyed a disk. Only one kind is used in a run, because both together could destroy
   * too many.
   */
  #losses: 'freshDisk' | 'rot' | undefined;
  /** The machines whose disks may be corrupted. */
  readonly #atlas: ReadonlySet<Machine>;

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
    this.#chance = new Chance(simulation.options.seed, 'nemesis');
    this.#leftOut = new Set(simulation.options.faultsLeftOut);
    this.#atlas = drawAtlas(simulation);
    this.#partitions = new PartitionNemesis(simulation, (delayMs, act) => this.#after(delayMs, act));
  }

  begin(): void {
    if (this.#simulation.options.hasEtcd) this.#simulation.etcd.begin(etcdHarm(this.#simulation));
    const { network, options } = this.#simulation;
    network.options = options.network;
    this.#startedAt = this.#simulation.now;
    if (options.schedule === undefined) this.#next();
    else this.#follow(options.schedule, 0);
  }

  /** Stops injecting faults, repairs everything that is broken, and restarts the nodes that are down. */
  end(): void {
    this.#simulation.etcd.end();
    this.#isOver = true;
    const { network, machines, now, options } = this.#simulation;
    const chance = new Chance(options.seed, 'nemesis/end');
    this.#partitions.end();
    network.options = calm(network.options);
    for (const machine of machines) {
      machine.slowness = 0;
      machine.directory.mend();
      machine.process?.slowDown(0);
      // Restart the node so that latent corruption is detected while the other nodes are up.
      if (machine.directory.isRotten) this.#simulation.crash(machine, 'killed');
      // A drained node has no shards until it is restarted.
      const isDrained = machine.process !== undefined && this.#drained.has(machine.process);
      if (isDrained && !machine.hasLeft) this.#simulation.crash(machine, 'killed');
      if (machine.process === undefined)
        this.#simulation.at(now + chance.between(0, 500), () => {
          if (!this.#isClosed) this.#restart(machine);
        });
    }
    this.#simulation.note('no more faults');
    this.#readmitAll();
  }

  /** Stops injecting faults, and cancels all repairs and restarts, so that the current faults become permanent. */
  freeze(): void {
    this.#isOver = true;
    this.close();
    this.#simulation.note('the faults are frozen');
  }

  /** Cancels all remaining planned actions. Call it once every node is back. */
  close(): void {
    this.#isClosed = true;
  }

  /** Whether all removed nodes have been readmitted. */
  get areAllReadmitted(): boolean {
    return this.#removed.size === 0;
  }

  #next(): void {
    const { options, now, machines } = this.#simulation;
    if (options.faultEveryMs === Number.POSITIVE_INFINITY) return;
    this.#simulation.at(now + this.#chance.exponential(options.faultEveryMs), () => {
      if (this.#isOver) return;
      const number = this.#number++;
      const family = options.faults[this.#chance.below(options.faults.length)];
      const first = this.#chance.below(machines.length);
      const order = [...machines.slice(first), ...machines.slice(0, first)];
      const machine = order.find(({ process }) => process !== undefined)?.number ?? first;
      const at = this.#simulation.now - this.#startedAt;
      if (family !== undefined && !this.#leftOut.has(number)) this.#carryOut({ at, family, machine, number });
      this.#next();
    });
  }

  /**
   * Replays a schedule. It queues one event at a time, plus one after the last fault, exactly as for random faults,
   * because each event draws a random tiebreaker.
   */
  #follow(schedule: readonly PlannedFault[], place: number): void {
    const fault = schedule[place];
    this.#simulation.at(this.#startedAt + (fault?.at ?? Number.POSITIVE_INFINITY), () => {
      if (this.#isOver || fault === undefined) return;
      this.#carryOut(fault);
      this.#follow(schedule, place + 1);
    });
  }

  #carryOut(fault: PlannedFault): void {
    const { options, now, machines, trace } = this.#simulation;
    const { family, number } = fault;
    this.planned.push(fault);
    const machine = machines[fault.machine];
    if (machine?.process === undefined) return;
    trace.count(family);
    this.done.push({ number, at: now, family, machine: machine.nodeId });
    this.#simulation.note(`fault ${number}: ${family} at ${machine.nodeId}`);
    this.#do(family, machine, new Chance(options.seed, `fault/${number}`));
  }

  #do(family: FaultFamily, machine: Machine, chance: Chance): void {
    const simulation = this.#simulation;
    const { process } = machine;
    if (process === undefined) return;
    switch (family) {
      case 'kill':
      case 'powerOff':
        this.#crash(machine, family === 'kill' ? 'killed' : 'poweredOff', chance);
        return;
      case 'powerCut':
        // A node that does not know about the cluster yet would create another one while this cluster's voters are
        // down.
        if (simulation.machines.some((one) => mayCreateAnotherCluster(simulation, one))) return;
        for (const each of simulation.machines) this.#crash(each, 'poweredOff', chance);
        return;
      case 'newAddress':
        this.#crash(machine, 'killed', chance);
        machine.address += 1;
        return;
      case 'freshDisk':
        this.#freshDisk(machine, chance);
        return;
      case 'rot':
        this.#rot(chance);
        return;
      case 'pause':
      case 'suspend':
        process.pause(pauseMs(chance), family === 'pause' ? 'stopped' : 'suspended');
        return;
      case 'midTurnPause':
        process.pauseInNextTurn(pauseMs(chance));
        return;
      case 'clockStep':
        if (process.isPaused) return;
        process.clock.step(chance.between(-2_000, 2_000));
        process.post({ kind: 'loopDelay', p99Ms: 0 });
        return;
      case 'slowNode':
        process.slowDown(chance.between(5, 80));
        this.#after(chance.between(500, 6_000), () => process.slowDown(0));
        return;
      case 'split':
      case 'isolate':
      case 'oneWay':
      case 'bridge':
      case 'pairCut':
      case 'flap':
      case 'peerPortsOnly':
      case 'gossipPortsOnly':
        this.#partitions.do(family, machine, chance);
        return;
      case 'leave':
        simulation.leave(machine, () => this.#after(chance.between(1_000, 8_000), () => this.#restart(machine)));
        return;
      case 'stepDown':
        simulation.request(simulation.leader() ?? machine, { kind: 'stepDown' });
        return;
      case 'drain':
        this.#drain(machine, chance);
        return;
      case 'churn':
        if (simulation.options.hasEtcd) return;
        this.#churn(machine, chance);
        return;
      case 'configure': {
        // A node that lost its data may have created a second cluster, which could not rejoin if it had settings.
        if (new Set(simulation.processes().flatMap(({ cluster }) => cluster.clusterId ?? [])).size > 1) return;
        const nodes = simulation.machines.map(({ nodeId }) => nodeId);
        const change = drawSettings(chance, nodes, simulation.options.shards);
        simulation.request(simulation.leader() ?? machine, { kind: 'configureShards', change });
        return;
      }
      case 'retime':
        simulation.request(simulation.leader() ?? machine, {
          kind: 'setTiming',
          change: drawTiming(chance, simulation.options.hasEtcd),
        });
        return;
      case 'slowDisk':
        machine.slowness = chance.between(20, 200);
        this.#after(chance.between(500, 5_000), () => {
          machine.slowness = 0;
        });
        return;
      case 'failedWrite':
        if (machine.kind === 'voter') machine.directory.failNext();
        return;
      case 'fullDisk':
        if (machine.kind === 'voter') this.#fillDisk(machine, chance);
        return;
    }
  }

  /** Fills the disk, keeps it full for a while, and then frees space. */
  #fillDisk({ directory }: Machine, chance: Chance): void {
    directory.setFreeSpace('low');
    this.#after(chance.between(100, 2_000), () => {
      if (directory.room === 'low' && !this.#isOver) directory.setFreeSpace('full');
    });
    this.#after(chance.between(1_000, 8_000), () => directory.setFreeSpace('enough'));
  }

  #crash(machine: Machine, how: 'killed' | 'poweredOff', chance: Chance): void {
    const simulation = this.#simulation;
    const { process } = machine;
    if (simulation.options.hasTasks === true && how === 'killed' && chance.isHit(0.5)) {
      // As after an uncaught exception, the process ends at some point of its announcement (O-45).
      simulation.request(machine, { kind: 'exit', connections: [process?.name ?? ''] });
      simulation.at(simulation.now + chance.between(0, 90), () => {
        if (machine.process === process) simulation.crash(machine, how);
      });
    } else simulation.crash(machine, how);
    this.#after(chance.between(100, 8_000), () => this.#restart(machine));
  }

  /**
   * Replaces a voter's disk with an empty one. This happens at most once, and only if the other voters remain and can
   * do without it.
   */
  #freshDisk(machine: Machine, chance: Chance): void {
    const { machines } = this.#simulation;
    const voters = machines.filter(({ kind }) => kind === 'voter');
    const isWhole = voters.every(({ process, hasLeft }) => process !== undefined && !hasLeft);
    if (machine.kind !== 'voter' || !isWhole || this.#losses !== undefined || !this.#mayLoseDisks(machine, 1)) return;
    this.#losses = 'freshDisk';
    this.#simulation.crash(machine, 'killed');
    machine.directory.wipe();
    this.#simulation.note(`${machine.nodeId} has lost its disk`);
    this.#after(chance.between(100, 8_000), () => this.#restart(machine));
  }

  /**
   * Corrupts a sector on a machine in the fault atlas. The corruption is detected at the next start, because a running
   * voter does not read its log.
   */
  #rot(chance: Chance): void {
    const machine = chance.pick([...this.#atlas].filter(({ process }) => process !== undefined));
    if (machine === undefined || this.#losses === 'freshDisk') return;
    if (!this.#mayLoseDisks(machine, this.#atlas.size) || !machine.directory.rot(chance)) return;
    this.#losses = 'rot';
    this.#simulation.trace.count('badSector');
    this.#simulation.note(`a disk sector of ${machine.nodeId} is corrupted`);
    if (chance.isHit(0.3)) return;
    const how = chance.isHit(0.5) ? 'killed' : 'poweredOff';
    this.#after(chance.between(10, 4_000), () => this.#crash(machine, how, chance));
  }

  /**
   * Returns whether `count` machines may lose their disks. Losing the disks of a majority is out of scope, so there
   * must be at least 2 * `count` + 1 voters. A departing voter could turn one lost disk out of three into one out of
   * two, and a node with a fresh disk creates its own cluster if it finds no peers.
   */
  #mayLoseDisks(machine: Machine, count: number): boolean {
    const { options } = this.#simulation;
    const isShrinking = SHRINKING.some((family) => options.faults.includes(family));
    const { voters } = this.#simulation.view(machine)?.configuration ?? { voters: [] };
    return !isShrinking && voters.length >= 2 * count + 1;
  }

  #drain(machine: Machine, chance: Chance): void {
    if (machine.process !== undefined) this.#drained.add(machine.process);
    this.#simulation.request(machine, { kind: 'drain' });
    // A drained node has no shards until it is undrained or restarted.
    const isTakenBack = chance.isHit(0.5);
    this.#after(chance.between(100, 4_000), () => {
      if (machine.process === undefined || machine.hasLeft) return;
      if (!isTakenBack) this.#crash(machine, 'killed', chance);
      else {
        this.#drained.delete(machine.process);
        this.#simulation.request(machine, { kind: 'undrain' });
      }
    });
  }

  /** Removes a voter and later readmits it, as an operator would. */
  #churn(machine: Machine, chance: Chance): void {
    const leader = this.#simulation.leader();
    if (leader === undefined || leader === machine || machine.kind !== 'voter') return;
    this.#removed.set(machine, this.#simulation.now);
    this.#simulation.request(leader, { kind: 'removeNode', node: machine.nodeId });
    this.#after(chance.between(500, 5_000), () => this.#readmit(machine));
  }

  #readmit(machine: Machine): void {
    const leader = this.#simulation.leader();
    if (leader === undefined) return;
    this.#simulation.request(leader, { kind: 'addNode', node: machine.nodeId }, (outcome) => {
      const isIn = outcome.kind === 'done' || (outcome.kind === 'refused' && outcome.code === 'ALREADY_MEMBER');
      const sinceMs = this.#simulation.now - (this.#removed.get(machine) ?? 0);
      if (isIn && this.#isOver && sinceMs > REMOVAL_MS) this.#removed.delete(machine);
    });
  }

  /** Retries until every removed node is readmitted. If the leader fails, the request is sent to its successor. */
  #readmitAll(): void {
    if (this.#removed.size === 0) return;
    for (const machine of this.#removed.keys()) this.#readmit(machine);
    this.#simulation.at(this.#simulation.now + 1_500, () => this.#readmitAll());
  }

  #restart(machine: Machine): void {
    if (machine.process === undefined) this.#simulation.start(machine);
  }

  #after(delayMs: number, act: () => void): void {
    this.#simulation.at(this.#simulation.now + delayMs, () => {
      if (!this.#isClosed) act();
    });
  }
}

function pauseMs(chance: Chance): number {
  return chance.isHit(0.6) ? chance.between(10, 900) : chance.between(900, 6_000);
}

/** Picks the machines whose disks may be corrupted, which are fewer than half of the eventual voters. */
function drawAtlas({ options, machines }: Simulation): ReadonlySet<Machine> {
  const voters = machines.filter(({ kind }) => kind === 'voter');
  const count = Math.floor((Math.min(options.votersWanted, voters.length) - 1) / 2);
  return new Set(new Chance(options.seed, 'atlas').shuffled(voters).slice(0, Math.max(0, count)));
}

function mayCreateAnotherCluster({ options }: Simulation, { kind, directory }: Machine): boolean {
  return !options.hasEtcd && kind === 'voter' && !directory.hasCluster;
}

function etcdHarm({ options }: Simulation): EtcdFaults {
  const chance = new Chance(options.seed, 'etcd harm');
  return {
    loss: chance.isHit(0.5) ? chance.between(0, 0.1) : 0,
    outageEveryMs: chance.isHit(0.7) ? chance.between(1_000, 8_000) : Number.POSITIVE_INFINITY,
    outageForMs: chance.between(200, 4_000),
  };
}
