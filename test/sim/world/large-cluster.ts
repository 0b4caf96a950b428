/**
 * Simulates thousands of whole nodes on the test cluster's lossless network. Unlike `Simulation`, it runs no checkers
 * after each turn, because their cost grows with the number of nodes. It records the work that each node does.
 */
import { utf8 } from '../../../src/base/bytes.ts';
import { SeededRandom } from '../../../src/base/random.ts';
import { Cluster } from '../../../src/core/cluster/cluster.ts';
import type { ClusterConfig } from '../../../src/core/cluster/config.ts';
import type { ClusterEffect, ClusterInput } from '../../../src/core/cluster/messages.ts';
import { DEFAULT_LIVENESS_CONFIG } from '../../../src/core/liveness/config.ts';
import { DEFAULT_RAFT_CONFIG } from '../../../src/core/raft/config.ts';
import { serfConfig } from '../../../src/core/serf/config.ts';
import { shardingConfig } from '../../../src/core/sharding/config.ts';
import type { SwimConfig } from '../../../src/core/swim/config.ts';
import { type Endpoint, formatEndpoint } from '../../../src/model/endpoint.ts';
import { type NodeId, nodeIdOf, type RequestId } from '../../../src/model/ids.ts';
import type { NodeKind } from '../../../src/model/node/node-state.ts';
import {
  TAG_EP_LIVENESS,
  TAG_EP_RAFT,
  TAG_EP_SERF,
  TAG_ROLE,
  TAG_SERVICE_NAME,
} from '../../../src/model/gossip/tags.ts';
import { Network, PORTS, type Socket } from '../../../src/testing/network.ts';
import { NodeData } from '../../../src/testing/node-data.ts';
import { EventQueue } from './event-queue.ts';

const CLUSTER_NAME = 'large';
const VOTERS = 3;
const WALL_MS = 1_750_000_000_000;

/** Cumulative counters. A peer message holds all frames that one turn sends to one peer. */
export interface Work {
  turns: number;
  peerMessages: number;
  /** The peer messages for which the receiver has to send an echo. */
  confirmedMessages: number;
  /** The peer messages to nodes other than the first three voters. */
  followerMessages: number;
  probes: number;
  gossipPackets: number;
  leaseLosses: number;
  /** The real time spent in the core. */
  busyMs: number;
}

export class LargeCluster {
  readonly nodes: LargeNode[] = [];
  readonly network: Network = new Network(this);
  readonly #settings: Partial<ClusterConfig>;
  #order = 0;
  readonly #queue: EventQueue = new EventQueue(() => this.#order++);
  now = 0;

  /** Starts three voters. `settings` override the defaults on all nodes. */
  constructor(settings: Partial<ClusterConfig> = {}) {
    this.#settings = settings;
    for (let i = 0; i < VOTERS; i++) this.add('voter');
  }

  get leader(): LargeNode | undefined {
    return this.nodes.find((node) => node.isUp && node.cluster.raftStatus?.role === 'leader');
  }

  /** Starts a node that joins through one of the voters. `swim` overrides its gossip settings. */
  add(kind: NodeKind, swim: Partial<SwimConfig> = {}): LargeNode {
    const number = this.nodes.length;
    const seed = this.nodes[number < VOTERS ? 0 : number % VOTERS];
    const node = new LargeNode(this, { number, kind, seed: seed?.gossip, settings: this.#settings, swim });
    this.nodes.push(node);
    return node;
  }

  /** Returns true if the leader's map lists exactly the running nodes, and all of them hold a lease. */
  isWhole(): boolean {
    const running = this.nodes.filter((node) => node.isUp);
    const view = this.leader?.cluster.view(this.now);
    if (view?.pendingVersion !== undefined || view?.shardMap?.owners.length !== running.length) return false;
    return (
      view.configuration.voters.length === VOTERS && running.every((node) => this.now < node.cluster.mayServeUntil)
    );
  }

  run(forMs: number): void {
    const end = this.now + forMs;
    while (this.#queue.nextAt <= end) {
      this.now = this.#queue.nextAt;
      this.#queue.pop()?.act();
    }
    this.now = end;
  }

  /** Returns the simulated time until the cluster is whole, or undefined if that takes longer than `withinMs`. */
  runUntilWhole(withinMs: number): number | undefined {
    const start = this.now;
    while (!this.isWhole()) {
      if (this.now - start >= withinMs) return undefined;
      this.run(20);
    }
    return this.now - start;
  }

  after(ms: number, act: () => void): () => void {
    let isCanceled = false;
    this.#queue.push(this.now + ms, () => isCanceled || act());
    return () => {
      isCanceled = true;
    };
  }

  urgently(ms: number, act: () => void): () => void {
    return this.after(ms, act);
  }
}

interface NodeOptions {
  readonly number: number;
  readonly kind: NodeKind;
  readonly seed: Endpoint | undefined;
  readonly settings: Partial<ClusterConfig>;
  readonly swim: Partial<SwimConfig>;
}

export class LargeNode {
  readonly cluster: Cluster;
  readonly gossip: Endpoint;
  readonly work: Work = {
    turns: 0,
    peerMessages: 0,
    confirmedMessages: 0,
    followerMessages: 0,
    probes: 0,
    gossipPackets: 0,
    leaseLosses: 0,
    busyMs: 0,
  };
  readonly #world: LargeCluster;
  readonly #data: NodeData;
  readonly #socket: Socket;
  #inbox: ClusterInput[] = [];
  #turnAt: number = Number.POSITIVE_INFINITY;
  #pausedUntil: number = Number.NEGATIVE_INFINITY;
  isUp = true;
  /** Selects the hosts that do not receive this node's peer messages. */
  isCutFrom: (host: string) => boolean = () => false;

  constructor(world: LargeCluster, { number, kind, seed, settings, swim }: NodeOptions) {
    const random = new SeededRandom(number + 1);
    const nodeId = `n${number}` as NodeId;
    const host = `10.0.${number >> 7}.${(number & 127) + 1}`;
    this.#world = world;
    this.#data = new NodeData(random);
    this.gossip = { host, port: PORTS.gossip };
    const config: ClusterConfig = {
      nodeId,
      dataId: this.#data.dataId,
      clusterName: CLUSTER_NAME,
      kind,
      creation: { isZeroconf: false, isBootstrap: number === 0, expect: 0, initialNodes: [] },
      isAutoJoin: true,
      isTimingAdaptive: true,
      votersWanted: VOTERS,
      leaderPriority: 0,
      ownsShards: true,
      isDirectoryLocked: kind === 'voter',
      hasReleaseHook: false,
      hasAcquireHook: false,
      startedWallMs: WALL_MS + world.now,
      startedAt: world.now,
      // Compression would take most of the simulation's time.
      serf: serfConfig({ swim: { name: nodeId, advertise: this.gossip, compression: false, ...swim } }),
      raft: DEFAULT_RAFT_CONFIG,
      sharding: shardingConfig(),
      liveness: DEFAULT_LIVENESS_CONFIG,
      ...settings,
    };
    this.cluster = new Cluster(config, this.#data.recover(), undefined, random);
    this.#socket = world.network.attach(host, (input) => this.#post(input));
    const endpoints = new Map([
      [TAG_EP_SERF, this.gossip],
      [TAG_EP_RAFT, { host, port: PORTS.raft }],
      [TAG_EP_LIVENESS, { host, port: PORTS.liveness }],
    ]);
    const tags = new Map([...endpoints].map(([name, at]) => [name, formatEndpoint(at)]));
    this.#post({ kind: 'start', tags: tags.set(TAG_SERVICE_NAME, CLUSTER_NAME).set(TAG_ROLE, kind), endpoints });
    this.#post({ kind: 'discovered', gossip: seed === undefined ? [] : [seed], searched: true, named: [] });
  }

  kill(): void {
    this.isUp = false;
    this.#world.network.detach(this.#socket);
  }

  /** Keeps the node from running for `ms`. */
  pause(ms: number): void {
    this.#pausedUntil = this.#world.now + ms;
  }

  /** Writes a key through this node, without waiting for the response. */
  put(key: string): void {
    const mutation = { kind: 'put', key: utf8(key), value: utf8('value'), prevKv: false } as const;
    const request = { kind: 'mutate', mutation, session: undefined } as const;
    this.#post({ kind: 'storeRequests', requests: [{ requestId: 1 as RequestId, request }] });
  }

  #post(input: ClusterInput): void {
    this.#inbox.push(input);
    this.#turnBy(this.#world.now);
  }

  #turnBy(at: number): void {
    if (at >= this.#turnAt) return;
    this.#turnAt = at;
    this.#world.after(at - this.#world.now, () => {
      if (this.isUp && this.#turnAt === at) this.#turn();
    });
  }

  #turn(): void {
    const { now } = this.#world;
    const inputs = this.#inbox;
    const startedAt = performance.now();
    const effects: ClusterEffect[] = [];
    this.#turnAt = Number.POSITIVE_INFINITY;
    if (now < this.#pausedUntil) return this.#turnBy(this.#pausedUntil);
    this.#inbox = [];
    const next = this.cluster.turn(inputs, now, effects);
    this.work.busyMs += performance.now() - startedAt;
    this.work.turns += 1;
    const frames = effects.filter((effect) => effect.kind === 'sendPeer');
    const receivers = new Set(frames.map(({ to }) => to));
    this.work.peerMessages += receivers.size;
    for (const to of receivers) if (Number(nodeIdOf(to).slice(1)) >= VOTERS) this.work.followerMessages += 1;
    this.work.confirmedMessages += new Set(frames.filter(({ when }) => when !== 'routine').map(({ to }) => to)).size;
    for (const effect of effects) this.#perform(effect);
    // Like a real timer, this one has a resolution of a millisecond.
    this.#turnBy(Math.max(next, now + 1));
  }

  #perform(effect: ClusterEffect): void {
    switch (effect.kind) {
      case 'persist':
      case 'saveSnapshot':
      case 'installSnapshot':
      case 'identify':
      case 'resetLog':
        return this.#post(this.#data.write(effect));
      case 'sendDatagram':
        this.work[effect.channel === 'gossip' ? 'gossipPackets' : 'probes'] += 1;
        return this.#world.network.send(this.#socket, effect);
      case 'sendPeer':
        if (!this.isCutFrom(effect.endpoint.host)) this.#world.network.send(this.#socket, effect);
        return;
      case 'tryPort':
      case 'openStream':
      case 'sendStream':
      case 'closeStream':
        return this.#world.network.send(this.#socket, effect);
      case 'notify':
        if (effect.event.kind === 'leaseLost') this.work.leaseLosses += 1;
        return;
      case 'failure':
        throw effect.error;
      case 'stop':
        throw new Error(`${this.cluster.self} has stopped: ${effect.reason}`);
      default:
    }
  }
}

/** Runs the cluster for `forMs`, and returns each node's work per second. */
export function measureWork(world: LargeCluster, forMs: number): Map<LargeNode, Work> {
  const before = new Map(world.nodes.map((node) => [node, { ...node.work }]));
  world.run(forMs);
  for (const [node, work] of before)
    for (const name of Object.keys(work) as (keyof Work)[])
      work[name] = ((node.work[name] - work[name]) * 1_000) / forMs;
  return before;
}
