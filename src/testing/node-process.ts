/**
 * A simulated node process in a test cluster. It runs the production core, loop, handle and hooks on the cluster's
 * simulated clock, network and storage.
 */
import { assert, present } from '../base/assert.ts';
import type { Random } from '../base/random.ts';
import { toClusterConfig } from '../config/cluster-config.ts';
import type { NodeConfig } from '../config/node-config.ts';
import { opensEndpoint } from '../config/options/endpoints.ts';
import { Cluster } from '../core/cluster/cluster.ts';
import { ContainedFailures } from '../model/node/contained-failures.ts';
import type { Endpoint } from '../model/endpoint.ts';
import type { NodeId } from '../model/ids.ts';
import type { PeerStats } from '../model/node/node-stats.ts';
import type { NodeView } from '../model/node/node-view.ts';
import type { Logger } from '../model/ports/logger.ts';
import type { Timers } from '../model/ports/timers.ts';
import type { ReloadReport } from '../model/node/reload-report.ts';
import { TAG_EP_LIVENESS, TAG_EP_RAFT, TAG_EP_SERF } from '../model/gossip/tags.ts';
import { LocalNodeHandle } from '../node/local-node-handle.ts';
import { type IoEffect, NodeLoop } from '../node/node-loop.ts';
import { type NodeRunner, type NodeRunnerHooks, NotRunningError } from '../node/node-runner.ts';
import { ownTags } from '../node/own-tags.ts';
import { type HookFunctions, ShardHookCalls } from '../node/ownership/shard-hook-calls.ts';
import type { ClusterClock } from './cluster-clock.ts';
import { type Network, PORTS, type Socket } from './network.ts';
import type { NodeData } from './node-data.ts';
import type { ProcessClock } from './process-clock.ts';
import { concatBytes, EMPTY_BYTES } from '../base/bytes.ts';
import type { ClusterEffect, ClusterInput } from '../core/cluster/messages.ts';
import { type DraftName, PART_BYTES } from '../model/cluster/snapshot-parts.ts';

const SILENT: Logger = { log: () => undefined, child: () => SILENT };

const NO_PEER_STATS: PeerStats = {
  links: 0,
  messagesSent: 0,
  messagesReceived: 0,
  messagesDropped: 0,
  bytesSent: 0,
  bytesReceived: 0,
  reconnects: 0,
  connectionsAccepted: 0,
  connectionsRefused: 0,
  connectionsMalformed: 0,
};

export interface ProcessEnvironment {
  readonly id: NodeId;
  readonly host: string;
  /** The hosts of the other nodes. */
  readonly seeds: readonly string[];
  /** If set, this node creates the cluster once it sees this many voters. */
  readonly initialVoters?: number | undefined;
  readonly data: NodeData;
  readonly network: Network;
  readonly clusterClock: ClusterClock;
  readonly clock: ProcessClock;
  readonly random: Random;
}

class TestNodeHandle extends LocalNodeHandle {
  override readonly timers: Timers;
  readonly #loop: NodeLoop;

  constructor(loop: NodeLoop, clock: ProcessClock, { ownerships }: NodeRunnerHooks) {
    super(loop, clock, { peers: () => NO_PEER_STATS, storage: () => undefined }, ownerships);
    this.timers = clock;
    this.#loop = loop;
  }

  /** Reports a killed node as `Stopping`. The test can still inspect the node, and must not see it as `Operational`. */
  override view(): NodeView {
    return this.#loop.isStopped ? { ...super.view(), state: 'Stopping' } : super.view();
  }
}

export class NodeProcess implements NodeRunner {
  readonly dataDir: undefined = undefined;
  readonly material: undefined = undefined;
  readonly loop: NodeLoop;
  readonly handle: LocalNodeHandle;
  readonly #config: NodeConfig;
  readonly #drafts: MemoryDrafts = new MemoryDrafts();
  readonly #environment: ProcessEnvironment;
  readonly #socket: Socket;

  constructor(config: NodeConfig, hooks: NodeRunnerHooks, environment: ProcessEnvironment) {
    const { host, network, clock, clusterClock } = environment;
    this.#config = config;
    this.#environment = environment;
    const logger = hooks.logger ?? SILENT;
    const failures = new ContainedFailures(logger.child('node'), () => clock.now());
    const performer = { perform: (effect: IoEffect) => this.#perform(effect) };
    this.loop = new NodeLoop(createCore(config, hooks, environment), clock, performer, failures);
    this.handle = new TestNodeHandle(this.loop, clock, hooks);
    this.#socket = network.attach(host, (input) => clock.run(() => this.loop.post(input)));
    const shardHooks = new ShardHookCalls(inRealTime(hooks, clusterClock), this.handle, logger.child('shards'));
    this.loop.subscribe((event) => {
      hooks.onEvent(event);
      shardHooks.onEvent(event);
    });
  }

  async start(): Promise<void> {
    const { host, seeds } = this.#environment;
    const endpoints = new Map<string, Endpoint>([[TAG_EP_SERF, { host, port: PORTS.gossip }]]);
    if (opensEndpoint(this.#config, 'raft')) endpoints.set(TAG_EP_RAFT, { host, port: PORTS.raft });
    if (opensEndpoint(this.#config, 'liveness')) endpoints.set(TAG_EP_LIVENESS, { host, port: PORTS.liveness });
    await this.loop.take({ kind: 'start', tags: ownTags(this.#config, endpoints), endpoints });
    const gossip = seeds.map((seed) => ({ host: seed, port: PORTS.gossip }));
    if (gossip.length > 0) this.handle.discovered({ gossip, searched: false, named: [] });
  }

  async stop(): Promise<void> {
    // `leave` rejects only if the node is killed in the meantime, which also stops it.
    if (!this.loop.isStopped) await this.handle.leave().catch(() => undefined);
    this.end('left gracefully', 0);
  }

  /** Terminates the process without notifying the other nodes. */
  end(reason: string, exitCode: number): void {
    this.#environment.network.detach(this.#socket);
    this.#environment.clock.resume();
    this.loop.stop(reason, exitCode);
  }

  async reload(): Promise<ReloadReport> {
    throw new NotRunningError('a node in a test cluster cannot reload its settings');
  }

  /** A test cluster does not perform application health checks. */
  heartbeat(): void {}

  #perform(effect: IoEffect): void {
    const { network, data } = this.#environment;
    switch (effect.kind) {
      case 'persist':
      case 'identify':
      case 'resetLog':
        return this.loop.post(data.write(effect));
      case 'saveSnapshot':
      case 'installSnapshot':
        return this.loop.post(data.write(this.#drafts.withBytes(effect)));
      case 'snapshotPart':
        return this.loop.post(this.#drafts.perform(effect));
      case 'stop':
        return this.end(effect.reason, effect.exitCode);
      // These effects are not needed, because idle streams do not time out, no process announces its exit, and a
      // restarted node is given its peers.
      case 'holdStream':
      case 'watchExit':
      case 'rememberPeers':
      case 'rememberCluster':
      case 'rememberYielded':
        return;
      default:
        assert(
          effect.kind !== 'etcd' && effect.kind !== 'saveKeyring',
          'a test cluster does not support etcd or a keyring',
        );
        network.send(this.#socket, effect);
    }
  }
}

function createCore(config: NodeConfig, hooks: NodeRunnerHooks, environment: ProcessEnvironment): Cluster {
  const { id, host, seeds, data, clock, random } = environment;
  const identity = { nodeId: id, dataId: data.dataId, abandonedClusters: data.abandonedClusters };
  const settings = toClusterConfig(
    config,
    identity,
    { host, port: PORTS.gossip },
    {
      startedAt: clock.now(),
      startedWallMs: clock.wall(),
      remembersPeers: seeds.length > 0,
      hasReleaseHook: hooks.onRelease !== undefined,
      hasAcquireHook: hooks.onAcquire !== undefined,
      startsLoading: hooks.onAcquire !== undefined && hooks.servesBeforeAcquired !== true,
    },
  );
  // Unlike the `bootstrapExpect` option, this does not declare a minimum cluster size.
  const creation = { ...settings.creation, expect: environment.initialVoters ?? 0 };
  return new Cluster({ ...settings, bindsTasks: true, creation }, data.recover(), data.clusterId, random);
}

function inRealTime(
  { onRelease, onAcquire, servesBeforeAcquired = false }: HookFunctions,
  clock: ClusterClock,
): HookFunctions {
  return {
    servesBeforeAcquired,
    ...(onRelease && { onRelease: (call) => clock.hold(onRelease(call), call.signal) }),
    ...(onAcquire && { onAcquire: (call) => clock.hold(onAcquire(call), call.signal) }),
  };
}

type SnapshotEffect = Extract<ClusterEffect, { kind: 'saveSnapshot' | 'installSnapshot' }>;

/** Adapts a data directory that holds whole snapshots in memory to a node that writes and reads them in parts. */
export class MemoryDrafts {
  readonly #drafts: Map<DraftName, { readonly size: number; readonly parts: Uint8Array[] }> = new Map();
  #installed: Uint8Array = EMPTY_BYTES;

  /** Performs a request, and returns the input that reports its completion. */
  perform({ id, request }: Extract<ClusterEffect, { kind: 'snapshotPart' }>): ClusterInput {
    if (request.kind === 'discard') this.#drafts.delete(request.draft);
    if (request.kind === 'write') {
      if (request.offset === 0) this.#drafts.set(request.draft, { size: request.size, parts: [] });
      present(this.#drafts.get(request.draft), 'a draft must start at offset 0').parts.push(request.bytes);
    }
    const isRead = request.kind === 'read';
    const bytes = isRead ? this.#installed.subarray(request.offset, request.offset + PART_BYTES) : EMPTY_BYTES;
    return { kind: 'snapshotPartDone', id, bytes };
  }

  /** Returns the effect with the whole snapshot in place of its draft. */
  withBytes<Effect extends SnapshotEffect>(effect: Effect): Effect {
    if (effect.draft === undefined) return effect;
    const { size, parts } = present(this.#drafts.get(effect.draft), 'a draft must be written before it is used');
    const bytes = concatBytes(parts);
    assert(bytes.length === size, 'a draft must be complete before it is used');
    this.#drafts.delete(effect.draft);
    if (effect.kind === 'installSnapshot') this.#installed = bytes;
    return { ...effect, bytes };
  }
}
