/**
 * Simulates a cluster in one thread on a virtual network. It has machines with data directories, processes that start
 * and stop on them, and a single event queue in true time. The seed determines the run. The checkers run after every
 * turn of every process.
 */
import type { ClusterConfig } from '../../../src/core/cluster/config.ts';
import type { ClusterOutcome, ClusterRequest } from '../../../src/core/cluster/messages.ts';
import type { ClusterEffect } from '../../../src/core/cluster/messages.ts';
import { DEFAULT_LIVENESS_CONFIG } from '../../../src/core/liveness/config.ts';
import { type Endpoint, formatEndpoint, parseEndpoint } from '../../../src/model/endpoint.ts';
import { LAST_FEATURE, BASE_FEATURE } from '../../../src/model/cluster/features.ts';
import type { Boot, LogIndex, NodeId } from '../../../src/model/ids.ts';
import type { RecoveredLog } from '../../../src/model/cluster/log.ts';
import type { NodeEvent } from '../../../src/model/node/node-event.ts';
import type { NodeKind } from '../../../src/model/node/node-state.ts';
import type { NodeView } from '../../../src/model/node/node-view.ts';
import {
  TAG_DEPLOYMENT,
  TAG_EP_LIVENESS,
  TAG_EP_RAFT,
  TAG_EP_SERF,
  TAG_PRIORITY,
  TAG_ROLE,
  TAG_SERVICE_NAME,
  TAG_TASKS,
  TAG_ZONE,
} from '../../../src/model/gossip/tags.ts';
import { formatTimingChange } from '../../../src/model/text/timing-text.ts';
import { DEFAULT_SNAPSHOT_POLICY } from '../../../src/core/cluster/replica/snapshot-schedule.ts';
import { DEFAULT_RAFT_CONFIG } from '../../../src/core/raft/config.ts';
import { serfConfig } from '../../../src/core/serf/config.ts';
import { shardingConfig } from '../../../src/core/sharding/config.ts';
import { Chance } from './chance.ts';
import { type Checker, makeCheckers } from '../checkers/checkers.ts';
import { ReturnedRevisions } from '../checkers/returned-revisions.ts';
import type { Directory, ProcessExitKind } from './directory.ts';
import { DiskDirectory } from './disk-directory.ts';
import { EventQueue } from './event-queue.ts';
import { GossipStreams } from './gossip-streams.ts';
import { Network, type PortName } from './network.ts';
import type { NetworkOptions, SimulationOptions } from '../runs/options.ts';
import { type ProcessHost, SimulatedProcess } from './process.ts';
import { SimulatedClock } from './simulated-clock.ts';
import { SimulatedDirectory } from './simulated-directory.ts';
import { SimulatedDiscovery } from './simulated-discovery.ts';
import { resolveJoinName } from './simulated-dns.ts';
import { SimulatedEtcd } from './simulated-etcd.ts';
import type { Trace } from './trace.ts';
import { Violation } from '../checkers/violation.ts';

const CLUSTER_NAME = 'simulated';
const EXIT_DISK_FAILED = 74;
const RESTARTED_MS = 1_000;
const WALL_MS = 1_750_000_000_000;
/**
 * The number of turns between calls to the cores' `check()`, which costs as much as a turn. An invalid state persists
 * until the next call, so it is still detected.
 */
const TURNS_BETWEEN_CHECKS = 4;

/** A host on which a node runs. It persists across restarts. */
export interface Machine {
  readonly number: number;
  readonly nodeId: NodeId;
  readonly kind: NodeKind;
  readonly directory: Directory;
  readonly rate: number;
  /** The number that determines the ports that the machine binds. Changing it changes the address. */
  address: number;
  /** The first two bytes of its address. */
  readonly subnet: string;
  /** An IP address that replaces the one derived from `address`. */
  host?: string;
  /** Whether the machine belongs to a second cluster on the same network (neighbor-cluster.ts). */
  isNeighbor?: boolean;
  boots: number;
  /** The last process that had a lease since the machine was powered on (io/storage/lock-holder.ts). */
  lockHolder?: Boot | undefined;
  process: SimulatedProcess | undefined;
  /** Whether the node left gracefully, in which case it is not restarted automatically. */
  hasLeft: boolean;
  /** The extra mean latency of the disk, in milliseconds. */
  slowness: number;
  /** The time that every disk operation takes on top of its random latency, in milliseconds. */
  syncMs: number;
  /** The lease option for the next start. */
  ownLeaseMs: number;
  /** The highest log feature that the software version of the next start can read (model/cluster/features.ts). */
  reads: number;
  /** The `--min-voters` for the next start, or 0 for none. */
  votersMin: number;
  /** The `--deployment` for the next start. */
  deployment: string | undefined;
  /** The `zone` tag of the machine's next process. */
  zone?: string;
  /** Settings that override the generated ones at the next start. */
  settings?: Partial<ClusterConfig> | undefined;
}

export class Simulation implements ProcessHost {
  readonly options: SimulationOptions;
  readonly trace: Trace;
  readonly chance: Chance;
  readonly network: Network;
  readonly streams: GossipStreams;
  readonly discovery: SimulatedDiscovery;
  readonly etcd: SimulatedEtcd;
  readonly machines: Machine[] = [];
  readonly checkers: Checker[];
  readonly revisions: ReturnedRevisions = new ReturnedRevisions();
  readonly watchers: ((process: SimulatedProcess, event: NodeEvent) => void)[] = [];
  /** Returns the `fn.tasks` tag for a machine's next process. */
  tasksOf: ((machine: Machine) => string | undefined) | undefined;
  /** Called when a process's application has finished a release. */
  onReleased: ((process: SimulatedProcess) => void) | undefined;
  readonly #queue: EventQueue;
  #processes: readonly SimulatedProcess[] | undefined;
  now = 0;
  /** The number of turns that have run. */
  turns = 0;

  constructor(options: SimulationOptions, trace: Trace) {
    this.options = options;
    this.trace = trace;
    this.chance = new Chance(options.seed, 'world');
    const order = new Chance(options.seed, 'order');
    this.#queue = new EventQueue(() => order.next());
    this.network = new Network(this, calm(options.network), new Chance(options.seed, 'network'));
    this.streams = new GossipStreams(this.network, this);
    this.discovery = new SimulatedDiscovery(this.network, this, new Chance(options.seed, 'mdns'));
    const etcd = new Chance(options.seed, 'etcd');
    const rate = 1 + etcd.between(-options.clockDrift, options.clockDrift);
    this.etcd = new SimulatedEtcd(this, etcd, { rate, meanMs: options.network.delayMeanMs + options.diskMs });
    this.checkers = makeCheckers();
  }

  get turnDelayMs(): number {
    return this.options.turnDelayMs;
  }

  /** With a verbose trace, the cores are checked after every turn to pinpoint the turn that broke an invariant. */
  get turnsBetweenChecks(): number {
    return this.trace.isVerbose ? 1 : TURNS_BETWEEN_CHECKS;
  }

  at(instant: number, act: () => void): void {
    this.#queue.push(Math.max(this.now, instant), act);
  }

  /** Runs the simulation for `forMs`. */
  run(forMs: number): void {
    this.runUntil(() => false, forMs);
  }

  /** Runs until `isReached`, which is polled every `everyMs`. Returns the elapsed time, or undefined on timeout. */
  runUntil(isReached: () => boolean, withinMs: number, everyMs = 10): number | undefined {
    const start = this.now;
    const end = start + withinMs;
    let lookAt = start;
    while (this.now < end) {
      if (this.now >= lookAt) {
        if (isReached()) return this.now - start;
        lookAt = this.now + everyMs;
      }
      const next = Math.min(this.#queue.nextAt, lookAt, end);
      this.now = next;
      if (this.#queue.nextAt <= next) this.#queue.pop()?.act();
    }
    return isReached() ? this.now - start : undefined;
  }

  // Machines and their processes

  addMachine(kind: NodeKind, name?: string): Machine {
    const number = this.machines.length;
    const chance = new Chance(this.options.seed, `machine/${number}`);
    const nodeId = (name ?? `${kind === 'voter' ? 'v' : 'n'}${chance.hex(2)}-${number}`) as NodeId;
    const Kept = this.options.hasFiles && kind === 'voter' ? DiskDirectory : SimulatedDirectory;
    const machine: Machine = {
      number,
      nodeId,
      kind,
      rate: 1 + chance.between(-this.options.clockDrift, this.options.clockDrift),
      address: 0,
      subnet: this.options.isOneMachine ? '127.0' : '10.0',
      boots: 0,
      process: undefined,
      hasLeft: false,
      slowness: 0,
      syncMs: 0,
      ownLeaseMs: this.options.leaseMs,
      reads: LAST_FEATURE,
      votersMin: this.options.votersMin,
      deployment: undefined,
      directory: new Kept({
        nodeId,
        after: (delayMs, act) => this.at(this.now + delayMs, act),
        latencyMs: () => 0.05 + machine.syncMs + chance.exponential(this.options.diskMs + machine.slowness),
        chance,
        isInMemory: kind !== 'voter',
      }),
    };
    this.machines.push(machine);
    return machine;
  }

  start(machine: Machine): void {
    if (machine.process !== undefined) throw new Error(`${machine.nodeId} runs already`);
    machine.boots += 1;
    machine.hasLeft = false;
    const chance = new Chance(this.options.seed, `process/${machine.number}/${machine.boots}`);
    const clock = new SimulatedClock(() => this.now, {
      rate: machine.rate,
      origin: chance.between(1_000, 1e8),
      wallMs: WALL_MS + chance.between(-500, 500),
    });
    const recovered = this.#open(machine);
    if (recovered === undefined) return;
    const endpoints = endpointsOf(machine);
    const gossip = endpoints.get('gossip') as Endpoint;
    const tags = tagsOf(machine, endpoints, this.options.priorities[machine.number]);
    if (machine.zone !== undefined) tags.set(TAG_ZONE, machine.zone);
    if (machine.deployment !== undefined) tags.set(TAG_DEPLOYMENT, `${machine.deployment}@${Math.floor(clock.wall())}`);
    const tasks = this.tasksOf?.(machine);
    if (tasks !== undefined) tags.set(TAG_TASKS, tasks);
    const process = new SimulatedProcess(
      {
        name: machine.nodeId,
        machine: machine.number,
        endpoints,
        tags,
        config: this.#configOf(machine, gossip, clock),
        directory: machine.directory,
        recovered,
        clock,
        chance,
      },
      this,
    );
    machine.process = process;
    this.#processes = undefined;
    this.note(`${machine.nodeId} starts (boot ${machine.boots})`);
    process.start();
    if (this.options.hasJoinName) resolveJoinName(this, machine, process);
    else this.discovery.join(process);
  }

  /** Changes the machine's address while its process is running, as a new DHCP lease would. */
  move(machine: Machine): void {
    const { process } = machine;
    if (process === undefined) return;
    machine.address += 1;
    const endpoints = endpointsOf(machine);
    this.note(`${machine.nodeId} moves to ${formatEndpoint(endpoints.get('gossip') as Endpoint)}`);
    process.moveTo(endpoints);
    const told = [...tagsOf(machine, endpoints, undefined)].flatMap(([name, text]) => {
      const endpoint = name.startsWith('ep.') ? parseEndpoint(text) : undefined;
      return endpoint === undefined ? [] : [[name, endpoint] as const];
    });
    const gossip = endpoints.get('gossip') as Endpoint;
    this.request(machine, { kind: 'readdress', gossip, endpoints: new Map(told) });
  }

  /**
   * Opens the data directory. A node that rejects its data comes back with an empty directory, and a node whose
   * disk has failed or is full is restarted.
   */
  #open(machine: Machine): RecoveredLog | undefined {
    const { nodeId, directory } = machine;
    const found = directory.open();
    if (!('why' in found)) return found;
    this.note(`${nodeId} failed to start: ${found.text}`);
    if (found.why === 'failed') {
      this.#startAgain(machine);
      return undefined;
    }
    this.trace.count('setAside');
    directory.setAside();
    const again = directory.open();
    if ('why' in again) throw new Violation(`${nodeId} failed to start in an empty directory: ${again.text}`);
    return again;
  }

  #startAgain(machine: Machine): void {
    const { boots } = machine;
    this.at(this.now + RESTARTED_MS, () => {
      // Another fault may have started and stopped the machine in the meantime.
      if (machine.process === undefined && machine.boots === boots) this.start(machine);
    });
  }

  crash(machine: Machine, how: ProcessExitKind): void {
    const { process } = machine;
    if (process === undefined) return;
    this.note(`${machine.nodeId} is ${how}`);
    machine.process = undefined;
    this.#processes = undefined;
    process.end(how);
    machine.directory.crash(how);
    if (how === 'poweredOff') machine.lockHolder = undefined;
    else for (const other of this.processes()) other.links.onRemoteGone(process);
  }

  /** Stops a node gracefully. It sends the request, waits up to 30 s for the response, and ends the process. */
  leave(machine: Machine, then?: (outcome: ClusterOutcome | undefined) => void): void {
    const { process } = machine;
    if (process === undefined) return;
    this.note(`${machine.nodeId} is asked to leave`);
    machine.hasLeft = true;
    let isOver = false;
    const end = (outcome: ClusterOutcome | undefined): void => {
      if (isOver || !process.isUp) return;
      isOver = true;
      this.note(`${machine.nodeId} has left: ${outcome?.kind ?? 'in vain'}`);
      this.crash(machine, 'stopped');
      then?.(outcome);
    };
    process.request({ kind: 'leave' }, end);
    this.at(this.now + 30_000, () => end(undefined));
  }

  request(machine: Machine, request: ClusterRequest, then?: (outcome: ClusterOutcome) => void): void {
    machine.process?.request(request, (outcome) => {
      this.note(`${machine.nodeId} answers ${request.kind}: ${outcome.kind}`);
      then?.(outcome);
    });
  }

  /**
   * Returns the running processes. The list is needed after every turn, so it is recomputed only when a process starts
   * or exits.
   */
  processes(): readonly SimulatedProcess[] {
    this.#processes ??= this.machines.flatMap(({ process }) => (process === undefined ? [] : [process]));
    return this.#processes;
  }

  /** Returns this cluster's machines whose process is running and not leaving. */
  running(): Machine[] {
    return this.machines.filter(({ process, hasLeft, isNeighbor }) => process !== undefined && !hasLeft && !isNeighbor);
  }

  view(machine: Machine): NodeView | undefined {
    const { process } = machine;
    return process?.cluster.view(process.clock.monotonic());
  }

  leader(): Machine | undefined {
    return this.running().find((machine) => this.view(machine)?.role === 'Leader');
  }

  note(text: string): void {
    this.trace.line(this.now, text);
  }

  // Callbacks from processes

  onEvent(process: SimulatedProcess, event: NodeEvent): void {
    this.trace.mix(event.kind.length, process.machine);
    const text = formatEvent(event);
    if (text !== undefined) this.note(`${process.name} ${text}`);
    for (const checker of this.checkers) checker.onEvent?.(this, process, event);
    for (const watcher of this.watchers) watcher(process, event);
    if (event.kind === 'leaseGained' && process.config.isDirectoryLocked)
      (this.machines[process.machine] as Machine).lockHolder = process.cluster.boot;
    if (event.kind === 'shardsReleasing' && this.options.releaseMsMax > 0) this.#release(process, event.version);
  }

  /** Plays an application that takes its time, sometimes more than it has, for half of its releases. */
  #release(process: SimulatedProcess, version: LogIndex): void {
    const { seed, releaseMsMax, faultsForMs } = this.options;
    const chance = new Chance(seed, `release ${version} on ${process.machine}`);
    const isSlow = this.now < faultsForMs && chance.isHit(0.5);
    this.at(this.now + chance.between(0, isSlow ? releaseMsMax : 5), () => {
      this.onReleased?.(process);
      process.receive({ kind: 'released', version, states: [] });
    });
  }

  onEffect(process: SimulatedProcess, effect: ClusterEffect): void {
    const code = process.machine * 32 + effect.kind.length;
    if ('bytes' in effect && effect.bytes !== undefined) this.trace.mixBytes(code, effect.bytes);
    else this.trace.mix(code, Math.round(this.now * 1_000));
    if (!this.trace.isVerbose || effect.kind === 'notify') return;
    if (effect.kind === 'sendPeer') this.note(`  ${process.name} > ${effect.to} ${effect.bytes.length} bytes`);
    else this.note(`  ${process.name} ${effect.kind}${formatEffect(effect)}`);
  }

  onEtcdOutage(machine: number | undefined): void {
    this.trace.count('etcdOutage');
    this.note(
      `etcd is unavailable for ${machine === undefined ? 'all' : (this.machines[machine]?.nodeId ?? 'nobody')}`,
    );
  }

  afterTurn(process: SimulatedProcess): void {
    this.turns += 1;
    for (const checker of this.checkers) checker.afterTurn?.(this, process);
  }

  /**
   * Handles a stop requested by the core. Only a disk failure may stop a process, and a supervisor then restarts it.
   */
  onStop(process: SimulatedProcess, reason: string, exitCode: number): void {
    const machine = this.machines[process.machine] as Machine;
    if (exitCode === EXIT_DISK_FAILED && machine.directory.hasFailed) {
      this.note(`${process.name} stops (${exitCode}): ${reason}`);
      this.crash(machine, 'killed');
      this.#startAgain(machine);
      return;
    }
    throw new Violation(`${process.name} stopped unexpectedly (${exitCode}): ${reason}`);
  }

  #configOf(machine: Machine, gossip: Endpoint, clock: SimulatedClock): ClusterConfig {
    const { snapshots, founders, raisesTokens } = this.options;
    return {
      // Every second cluster compacts its log constantly, and all clusters compare their states frequently.
      snapshots: {
        ...DEFAULT_SNAPSHOT_POLICY,
        ...(snapshots && { ...snapshots, bytes: Number.POSITIVE_INFINITY }),
        ...(this.options.seed % 2 === 0 && { entries: 6, bytes: 1_048_576, trailing: 2 }),
        // Some of them handle even small snapshots in parts.
        ...(this.options.seed % 4 === 2 && { partBytes: 64 }),
        digests: 4,
      },
      // In every third cluster, most writes to the store take several turns.
      sliceWork: this.options.seed % 3 === 0 ? 8 : undefined,
      nodeId: machine.nodeId,
      dataId: machine.directory.written.dataId,
      abandoned: machine.directory.written.abandonedClusters,
      followed: machine.directory.followed,
      locations: machine.directory.locations,
      yielded: machine.directory.yielded,
      clusterName: CLUSTER_NAME,
      kind: machine.kind,
      reads: machine.reads,
      oldestPeerReads: BASE_FEATURE,
      creation: {
        isZeroconf: founders === undefined,
        isBootstrap: false,
        expect: 0,
        initialNodes: founders ?? [],
        raisesTokens,
      },
      ...(this.options.hasJoinName && {
        creation: { isZeroconf: false, isBootstrap: false, expect: 3, raisesTokens },
        discovery: { zeroconf: false, join: true, remembersPeers: machine.directory.peers.length > 0 },
      }),
      isAutoJoin: true,
      votersWanted: this.options.votersWanted,
      votersMin: machine.votersMin || undefined,
      declaredSize: this.options.declaredSize,
      leaderPriority: this.options.priorities[machine.number] ?? 0,
      ownsShards: machine.kind !== 'non-member',
      isDirectoryLocked: machine.kind === 'voter',
      exitedBoot: machine.lockHolder,
      hasReleaseHook: this.options.releaseMsMax > 0,
      hasAcquireHook: false,
      startedWallMs: clock.wall(),
      startedAt: clock.monotonic(),
      serf: serfConfig({ swim: { name: machine.nodeId, advertise: gossip } }),
      raft: DEFAULT_RAFT_CONFIG,
      isTimingAdaptive: this.options.isTimingAdaptive,
      // These times are shorter than the defaults, because faults occur much more often than in production.
      sharding: shardingConfig({
        shardCount: this.options.shards,
        leaseMs: machine.ownLeaseMs,
        flapHoldMs: 500,
        restartGraceMs: this.options.restartGraceMs,
        releaseTimeoutMs: 0.8 * this.options.releaseMsMax,
      }),
      liveness: DEFAULT_LIVENESS_CONFIG,
      etcd: this.options.hasEtcd ? { prefix: '/simulated', ttlSeconds: 2, where: 'nowhere' } : undefined,
      ...machine.settings,
    };
  }
}

/** Returns network options with the same delays but no loss, for use before fault injection starts. */
export function calm(network: NetworkOptions): NetworkOptions {
  return { ...network, loss: 0, duplication: 0, lateness: 0, replay: 0 };
}

export function hostOf(machine: Machine): string {
  return machine.host ?? `${machine.subnet}.${machine.address}.${machine.number + 1}`;
}

function endpointsOf(machine: Machine): ReadonlyMap<PortName, Endpoint> {
  const host = hostOf(machine);
  return new Map<PortName, Endpoint>([
    ['gossip', { host, port: 7946 }],
    ['streams', { host, port: 7946 }],
    ['peer', { host, port: 7947 }],
    ['liveness', { host, port: 7949 }],
  ]);
}

function tagsOf(
  machine: Machine,
  endpoints: ReadonlyMap<PortName, Endpoint>,
  priority: number | undefined,
): Map<string, string> {
  const text = (port: PortName): string => formatEndpoint(endpoints.get(port) as Endpoint);
  return new Map([
    [TAG_SERVICE_NAME, CLUSTER_NAME],
    [TAG_ROLE, machine.kind],
    [TAG_EP_SERF, text('gossip')],
    [TAG_EP_RAFT, text('peer')],
    [TAG_EP_LIVENESS, text('liveness')],
    ...(priority === undefined ? [] : ([[TAG_PRIORITY, String(priority)]] as const)),
  ]);
}

function formatEffect(effect: ClusterEffect): string {
  if (effect.kind === 'persist') {
    const { entries, truncateFrom } = effect.batch;
    return ` entries ${entries?.[0]?.index ?? '-'} to ${entries?.at(-1)?.index ?? '-'}, truncated from ${truncateFrom ?? '-'}`;
  }
  if (effect.kind === 'saveSnapshot') return ` through ${effect.meta.lastLog.index}, kept from ${effect.keepFrom}`;
  if (effect.kind === 'installSnapshot') return ` through ${effect.meta.lastLog.index}`;
  return 'bytes' in effect && effect.bytes !== undefined ? ` ${effect.bytes.length} bytes` : '';
}

/** Formats an event as one line if it is relevant to the `--story` output. */
function formatEvent(event: NodeEvent): string | undefined {
  switch (event.kind) {
    case 'stateChanged':
      return `${event.from} -> ${event.to}`;
    case 'roleChanged':
      return `role ${event.from} -> ${event.to} in term ${event.term}`;
    case 'leaderChanged':
    case 'leaderLost':
      return `${event.kind} ${event.leader} in term ${event.term}`;
    case 'memberJoined':
    case 'memberLeft':
    case 'memberFailed':
    case 'memberReaped':
      return `${event.kind} ${event.member.name}`;
    case 'clusterFounded':
    case 'clusterJoined':
      return `${event.kind} ${event.clusterId}`;
    case 'clusterConflict':
      return `conflict: ours ${event.ours}, ${event.node} is of ${event.theirs}`;
    case 'clusterDissolved':
      return `dissolves ${event.ours} into ${event.into}`;
    case 'configurationChanged':
      return `voters ${event.voters.join(',')} learners ${event.learners.join(',')}`;
    case 'shardMapProposed':
      return `proposed map ${event.version}`;
    case 'shardMapChanged':
      return `map ${event.map.version} of ${event.map.owners.map((owner) => owner.node).join(',')}`;
    case 'warning':
    case 'waiting':
      return `${event.kind}: ${event.text}`;
    case 'timingChanged':
      return formatTimingChange(event.timing);
    case 'ailmentChanged':
      return event.ailment === undefined
        ? 'healthy enough to be the leader'
        : `too unhealthy to be the leader: ${event.ailment}`;
    case 'storageRoomChanged':
      return `free space for the log: ${event.room}`;
    case 'leaseGained':
    case 'leaseLost':
    case 'stopped':
      return event.kind;
    case 'livenessChanged':
      return `finds ${event.node} ${event.alive ? 'alive' : 'dead'}`;
    case 'dropped':
      return `dropped in ${event.where}: ${event.reason}`;
    case 'eventsForgotten':
    case 'memberUpdated':
    case 'endpointChanged':
    case 'restartPermitChanged':
    case 'shardsReleasing':
    case 'shardsReleaseOver':
    case 'shardsStarted':
    case 'keysChanged':
    case 'userEvent':
    case 'queryAsked':
    case 'queryAck':
    case 'queryResponse':
    case 'queryEnded':
      return undefined;
  }
}
