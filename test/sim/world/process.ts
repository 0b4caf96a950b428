/**
 * A simulated process, which runs the production core in a loop like node/node-loop.ts with simulated sockets, disk and
 * clocks. It can exit at any instant, and can be paused even in the middle of a turn. During a pause, incoming data
 * waits in the kernel and timers are delayed.
 */
import { Cluster } from '../../../src/core/cluster/cluster.ts';
import type { ClusterConfig } from '../../../src/core/cluster/config.ts';
import type {
  ClusterEffect,
  ClusterInput,
  ClusterOutcome,
  ClusterRequest,
} from '../../../src/core/cluster/messages.ts';
import type { Endpoint } from '../../../src/model/endpoint.ts';
import type { RequestId, ShardId, StreamId } from '../../../src/model/ids.ts';
import type { Reader } from '../../../src/model/kv/item-list.ts';
import type { StoreResponse, StoreRequest } from '../../../src/model/kv/store-request.ts';
import type { RecoveredLog } from '../../../src/model/cluster/log.ts';
import type { NodeEvent } from '../../../src/model/node/node-event.ts';
import { ClockWatch } from '../../../src/io/system-clock.ts';
import { MemoryDrafts } from '../../../src/testing/node-process.ts';
import { StoreWatches } from '../../../src/node/store-watches.ts';
import type { Chance } from './chance.ts';
import type { ReturnedRevisions } from '../checkers/returned-revisions.ts';
import type { GossipStreams } from './gossip-streams.ts';
import type { Network, NetworkHost, PortName } from './network.ts';
import { SimulatedPeerLinks } from './peer-links.ts';
import type { SimulatedClock } from './simulated-clock.ts';
import type { SimulatedEtcd } from './simulated-etcd.ts';
import type { Directory, DiskEffect, ProcessExitKind } from './directory.ts';

/** As in the real loop, the sockets are read first if a timer is at least this late. */
const LATE_MS = 25;
/** The number of datagrams that the kernel buffers for a paused process. */
const HELD_DATAGRAMS_MAX = 256;

export interface ProcessHost extends NetworkHost {
  readonly network: Network;
  readonly streams: GossipStreams;
  readonly etcd: SimulatedEtcd;
  readonly revisions: ReturnedRevisions;
  readonly turnDelayMs: number;
  /** The number of turns between the core's self-checks. */
  readonly turnsBetweenChecks: number;
  processes(): readonly SimulatedProcess[];
  onEvent(process: SimulatedProcess, event: NodeEvent): void;
  /** Called after every turn, once its effects have been performed. */
  afterTurn(process: SimulatedProcess): void;
  onEffect(process: SimulatedProcess, effect: ClusterEffect): void;
  /** Called when the core requests a stop. */
  onStop(process: SimulatedProcess, reason: string, exitCode: number): void;
}

export interface SimulatedProcessOptions {
  readonly name: string;
  /** The number of the machine that the process runs on. */
  readonly machine: number;
  readonly endpoints: ReadonlyMap<PortName, Endpoint>;
  readonly tags: ReadonlyMap<string, string>;
  readonly config: ClusterConfig;
  readonly directory: Directory;
  /** The contents of the directory when it was opened. */
  readonly recovered: RecoveredLog;
  readonly clock: SimulatedClock;
  readonly chance: Chance;
}

interface Held {
  readonly input: ClusterInput;
  readonly onTaken: (() => void) | undefined;
}

export class SimulatedProcess {
  readonly name: string;
  readonly machine: number;
  endpoints: ReadonlyMap<PortName, Endpoint>;
  readonly config: ClusterConfig;
  readonly directory: Directory;
  readonly clock: SimulatedClock;
  readonly cluster: Cluster;
  readonly startedAt: number;
  readonly watches: StoreWatches;
  readonly #watch: ClockWatch;
  readonly #host: ProcessHost;
  readonly #chance: Chance;
  readonly #tags: ReadonlyMap<string, string>;
  readonly #links: SimulatedPeerLinks;
  readonly #drafts: MemoryDrafts = new MemoryDrafts();
  readonly #inbox: ClusterInput[] = [];
  readonly #waiting: Map<RequestId, (outcome: ClusterOutcome) => void> = new Map();
  readonly #storeWaiting: Map<RequestId, (response: StoreResponse) => void> = new Map();
  #held: Held[] = [];
  #heldDatagrams = 0;
  #heldTimers: (() => void)[] = [];
  #heldEffects: readonly ClusterEffect[] = [];
  #pauseNumber = 0;
  #isPaused = false;
  #pauseInTurnMs = 0;
  #extraTurnMs = 0;
  #isTurnScheduled = false;
  #nextDeadline = Number.POSITIVE_INFINITY;
  #armedAt = Number.POSITIVE_INFINITY;
  #armedNumber = 0;
  #uncheckedTurns = 0;
  #lastRequestId = 0;
  #lastAccepted = -1;
  #isUp = true;
  #isPoweredOff = false;

  constructor(parts: SimulatedProcessOptions, host: ProcessHost) {
    this.name = parts.name;
    this.machine = parts.machine;
    this.endpoints = parts.endpoints;
    this.config = parts.config;
    this.directory = parts.directory;
    this.clock = parts.clock;
    this.startedAt = host.now;
    this.#tags = parts.tags;
    this.#chance = parts.chance;
    this.#host = host;
    this.#watch = new ClockWatch(parts.clock);
    this.#links = new SimulatedPeerLinks(this, host.network, host, parts.chance);
    this.cluster = new Cluster(parts.config, parts.recovered, parts.directory.written.clusterId, parts.chance);
    this.watches = new StoreWatches(this);
  }

  get isUp(): boolean {
    return this.#isUp;
  }

  get isStopped(): boolean {
    return !this.#isUp;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** Whether the machine is powered off, in which case it does not even refuse connections. */
  get isPoweredOff(): boolean {
    return this.#isPoweredOff;
  }

  get links(): SimulatedPeerLinks {
    return this.#links;
  }

  start(): void {
    this.#host.network.listen(this);
    const endpoints = new Map([...this.endpoints].map(([name, endpoint]) => [`ep.${name}`, endpoint]));
    this.post({ kind: 'start', tags: this.#tags, endpoints });
    this.directory.onRoom = (diskSpace) => this.receive({ kind: 'diskSpace', diskSpace });
    this.directory.onFailure = (reason) => this.receive({ kind: 'persistFailed', reason });
    if (this.directory.room !== 'enough') this.receive({ kind: 'diskSpace', diskSpace: this.directory.room });
    const { peers } = this.directory;
    if (peers.length > 0) this.post({ kind: 'discovered', gossip: peers, searched: false });
  }

  /** Moves the process to new endpoints. Its old address becomes unreachable. */
  moveTo(endpoints: ReadonlyMap<PortName, Endpoint>): void {
    this.#host.network.silence(this);
    this.endpoints = endpoints;
    this.#host.network.listen(this);
  }

  get openRequests(): number {
    return this.#waiting.size + this.#storeWaiting.size;
  }

  nextAcceptedStream(): StreamId {
    this.#lastAccepted += 2;
    return this.#lastAccepted as StreamId;
  }

  request(request: ClusterRequest, response: (outcome: ClusterOutcome) => void): void {
    this.#lastRequestId += 1;
    const requestId = this.#lastRequestId as RequestId;
    this.#waiting.set(requestId, response);
    this.post({ kind: 'request', requestId, request });
  }

  /** Sends a request to the store. There is no response once the process has exited. */
  callStore(
    request: StoreRequest,
    respond: (response: StoreResponse) => void,
    reader?: Reader,
    leaderWaitMs?: number,
  ): void {
    this.#lastRequestId += 1;
    const requestId = this.#lastRequestId as RequestId;
    const check = this.#host.revisions.onRequest(this, request);
    this.#storeWaiting.set(requestId, (response) => {
      if (response.kind === 'done') check(response.revision);
      respond(response);
    });
    this.post({ kind: 'storeRequests', requests: [{ requestId, request, reader, leaderWaitMs }] });
  }

  /** Delivers an input from a socket. `onTaken` runs when the loop has received it. */
  receive(input: ClusterInput, onTaken?: () => void): void {
    if (!this.#isUp) return;
    if (!this.#isPaused) {
      this.post(input);
      onTaken?.();
      return;
    }
    if (input.kind === 'datagram') {
      if (this.#heldDatagrams >= HELD_DATAGRAMS_MAX) return;
      this.#heldDatagrams += 1;
    }
    this.#held.push({ input, onTaken });
  }

  /** Runs `act` now or, if the process is paused, along with the socket inputs when it resumes. */
  whenRunning(act: () => void): void {
    if (!this.#isUp) return;
    if (this.#isPaused) this.#held.push({ input: NOTHING, onTaken: act });
    else act();
  }

  /**
   * Runs `act` now or, if the process is paused, along with the timers when it resumes. Timers run before sockets are
   * read.
   */
  onTimer(act: () => void): void {
    if (!this.#isUp) return;
    if (this.#isPaused) this.#heldTimers.push(act);
    else act();
  }

  post(input: ClusterInput): void {
    if (!this.#isUp) return;
    this.#inbox.push(input);
    this.#scheduleTurn();
  }

  // These accessors match node/local-node-handle.ts.

  /**
   * The monotonic time plus any forward jumps of the wall clock, in milliseconds. Lease expiry times are compared with
   * it.
   */
  get holdingNow(): number {
    return this.clock.monotonic() + this.#watch.peek();
  }

  owns(shard: ShardId): boolean {
    return this.cluster.serving(shard) !== undefined && this.holdingNow < this.cluster.mayServeUntil;
  }

  // Fault injection

  pause(forMs: number, kind: 'stopped' | 'suspended'): void {
    if (!this.#isUp || this.#isPaused) return;
    this.#isPaused = true;
    this.#pauseNumber += 1;
    const number = this.#pauseNumber;
    if (kind === 'suspended') this.clock.suspend();
    this.#host.at(this.#host.now + forMs, () => {
      if (this.#isUp && this.#isPaused && number === this.#pauseNumber) this.#resume(forMs);
    });
  }

  /** Pauses the next turn after its decisions but before its effects. */
  pauseInNextTurn(forMs: number): void {
    this.#pauseInTurnMs = forMs;
  }

  /** Delays every turn by `extraTurnMs`, as on a busy machine. */
  slowDown(extraTurnMs: number): void {
    this.#extraTurnMs = extraTurnMs;
  }

  end(how: ProcessExitKind): void {
    if (!this.#isUp) return;
    this.#isUp = false;
    this.#isPoweredOff = how === 'poweredOff';
    this.clock.resume();
    if (!this.#isPoweredOff) this.#host.network.silence(this);
    this.#host.streams.onCrash(this, this.#isPoweredOff);
    this.#inbox.length = 0;
    this.#held.length = 0;
    this.#waiting.clear();
    this.#storeWaiting.clear();
  }

  /** In the simulation, the only connection of an exiting process is named after that process. */
  #watchExit({ exit }: Extract<ClusterEffect, { kind: 'watchExit' }>): void {
    const exiting = this.#host.processes().find(({ name }) => exit.connections.includes(name));
    const report = (): void => {
      const hasEnded = exiting?.isUp !== true;
      this.receive({ kind: 'exitWatched', exit, hasEnded });
      if (!hasEnded && this.#isUp) this.#host.at(this.#host.now + this.#chance.between(1, 50), report);
    };
    report();
  }

  #resume(afterMs: number): void {
    this.clock.resume();
    this.#isPaused = false;
    const effects = this.#heldEffects;
    this.#heldEffects = [];
    for (const effect of effects) this.#perform(effect);
    this.watches.onTurnEnd();
    const timers = this.#heldTimers.splice(0);
    for (const act of timers) if (this.#isUp) act();
    if (this.#armedAt <= this.clock.monotonic() && afterMs <= LATE_MS) this.#turn();
    const held = this.#held.splice(0);
    this.#heldDatagrams = 0;
    for (const { input, onTaken } of held) {
      if (input !== NOTHING) this.post(input);
      onTaken?.();
    }
    // An earlier timer may have been used up during the pause, for a time that the process's own clock has not reached
    // yet.
    this.#armedAt = Number.POSITIVE_INFINITY;
    this.#isTurnScheduled = false;
    this.#scheduleTurn();
  }

  #scheduleTurn(): void {
    if (this.#isTurnScheduled) return;
    this.#isTurnScheduled = true;
    this.#host.at(this.#host.now + this.#chance.between(0.01, this.#host.turnDelayMs + this.#extraTurnMs), () => {
      if (this.#isPaused || !this.#isTurnScheduled) return;
      this.#turn();
    });
  }

  #onTimer(number: number): void {
    if (!this.#isUp || number !== this.#armedNumber || this.#isTurnScheduled) return;
    if (this.#isPaused) return;
    this.#turn();
  }

  #turn(): void {
    this.#isTurnScheduled = false;
    if (!this.#isUp) return;
    const effects: ClusterEffect[] = [];
    const jump = this.#watch.take();
    const inputs = this.#inbox.splice(0);
    this.watches.onTurnStart();
    const now = this.clock.monotonic();
    if (jump > 0) inputs.unshift({ kind: 'clockJumped', byMs: jump });
    this.#nextDeadline = this.cluster.turn(inputs, now, effects);
    this.#check();
    if (this.#pauseInTurnMs > 0) {
      this.#heldEffects = effects;
      const forMs = this.#pauseInTurnMs;
      this.#pauseInTurnMs = 0;
      this.pause(forMs, 'stopped');
      this.#armedAt = Number.POSITIVE_INFINITY;
      this.#host.afterTurn(this);
      return;
    }
    for (const effect of effects) this.#perform(effect);
    this.watches.onTurnEnd();
    if (!this.#isUp) return;
    this.#host.afterTurn(this);
    this.#arm();
  }

  #check(): void {
    this.#uncheckedTurns += 1;
    if (this.#uncheckedTurns < this.#host.turnsBetweenChecks) return;
    this.#uncheckedTurns = 0;
    this.cluster.check();
  }

  #arm(): void {
    const at = this.#nextDeadline;
    const now = this.clock.monotonic();
    if (at === Number.POSITIVE_INFINITY) {
      this.#armedNumber += 1;
      this.#armedAt = at;
      return;
    }
    if (this.#armedAt > now && this.#armedAt <= at) return;
    this.#armedAt = Math.max(at, now);
    this.#armedNumber += 1;
    const number = this.#armedNumber;
    // Node.js timers use whole milliseconds, with a minimum of one.
    const delay =
      Math.max(1, Math.ceil(at - now)) + this.#chance.between(0, this.#host.turnDelayMs + this.#extraTurnMs);
    this.#host.at(this.clock.trueAt(now + delay), () => this.#onTimer(number));
  }

  #perform(effect: ClusterEffect): void {
    if (!this.#isUp) return;
    this.#host.onEffect(this, effect);
    switch (effect.kind) {
      case 'sendDatagram':
        this.#host.network.send(this, effect.channel, effect.to, effect.bytes);
        return;
      case 'openStream':
        this.#host.streams.open(this, effect.stream, effect.to);
        return;
      case 'sendStream':
        this.#host.streams.send(this, effect.stream, effect.bytes);
        return;
      case 'closeStream':
        this.#host.streams.close(this, effect.stream);
        return;
      case 'holdStream':
        this.#host.streams.hold(this, effect.stream);
        return;
      case 'tryPort':
        this.#host.network.tryPort(this, effect);
        return;
      case 'sendPeer':
        this.#links.send(effect.to, effect.endpoint, effect.bytes, effect.when === 'routine', effect.isUrgent);
        return;
      case 'watchExit':
        this.#watchExit(effect);
        return;
      case 'persist':
      case 'identify':
      case 'resetLog':
        this.#store(effect);
        return;
      case 'saveSnapshot':
      case 'installSnapshot':
        this.#store(this.#drafts.withBytes(effect));
        return;
      case 'snapshotPart':
        this.post(this.#drafts.perform(effect));
        return;
      case 'etcd':
        this.#host.etcd.perform(this, effect.request);
        return;
      case 'saveKeyring':
        throw new Error(`${this.name} has no keyring file`);
      case 'rememberPeers':
        this.directory.peers = effect.gossip;
        this.directory.locations = effect.locations;
        return;
      case 'rememberCluster':
        this.directory.followed = effect.clusterId;
        return;
      case 'rememberYielded':
        this.directory.yielded = effect.yielded;
        return;
      case 'reply':
        this.#answer(effect.requestId, effect.outcome);
        return;
      case 'kvWatched':
        this.watches.deliver(effect.outputs);
        return;
      case 'storeResponses':
        for (const { requestId, response } of effect.responses) this.#respondToStore(requestId, response);
        return;
      case 'notify':
        this.#host.onEvent(this, effect.event);
        return;
      case 'failure':
        throw effect.error;
      case 'stop':
        this.#host.onStop(this, effect.reason, effect.exitCode);
        return;
    }
  }

  #store(effect: DiskEffect): void {
    this.directory.submit(effect, (input) => this.receive(input));
  }

  #respondToStore(requestId: RequestId, response: StoreResponse): void {
    const settle = this.#storeWaiting.get(requestId);
    if (settle === undefined) throw new Error(`${this.name} replied to store request ${requestId} twice`);
    this.#storeWaiting.delete(requestId);
    settle(response);
  }

  #answer(requestId: RequestId, outcome: ClusterOutcome): void {
    if (requestId < 0) throw new Error(`${this.name} replied to one of its own requests: ${requestId}`);
    const response = this.#waiting.get(requestId);
    if (response === undefined) throw new Error(`${this.name} replied to request ${requestId} twice`);
    this.#waiting.delete(requestId);
    response(outcome);
  }
}

/** A placeholder for a callback among the held inputs. */
const NOTHING: ClusterInput = { kind: 'loopDelay', p99Ms: 0 };
