/** A cluster that runs inside the test process, and the faults that the test can inject into it. */
import { booleanValue, checkCall, InvalidArgumentError, kind, optional, text, wholeNumber } from '../base/arguments.ts';
import { SeededRandom } from '../base/random.ts';
import type { NodeConfig } from '../config/node-config.ts';
import { optionFields } from '../io/option-fields.ts';
import type { NodeId } from '../model/ids.ts';
import { FunkNode } from '../node/library/funk-node.ts';
import { NotReadyError } from '../node/library/node-ready.ts';
import { NotRunningError } from '../node/node-runner.ts';
import type { KeyOnly, ShardKey } from '../model/shards/shard-hash.ts';
import { ClusterClock } from './cluster-clock.ts';
import {
  CLUSTER_OPTIONS,
  NODE_OPTIONS,
  refusePromise,
  resolveTestNodeConfig,
  SIZE_MAX,
  type TestClusterOptions,
  type TestNodeOptions,
} from './cluster-options.ts';
import { Network } from './network.ts';
import { NodeData } from './node-data.ts';
import type { ProcessEnvironment } from './node-process.ts';
import { ProcessClock } from './process-clock.ts';
import { Schedules, type TriggeredRun, type TriggerOptions } from './schedules.ts';
import { findMajority, type SettlingCluster, settle } from './settling.ts';
import { TestNode } from './test-node.ts';
import { TimeJumps } from './time-jumps.ts';

/** `advance` simulates every millisecond below this limit, which already takes many seconds of real time. */
const SIMULATED_MS_MAX = 3_600_000;
const ADVANCE_MS_MAX: number = 366 * 86_400_000;
/** The exit code that a shell reports for a process that was killed by SIGKILL. */
const EXIT_KILLED = 137;

/**
 * Starts a cluster of `FunkNode`s in this process, on a simulated network and clock. Resolves when every node is ready
 * and has its shards.
 *
 * ```ts
 * const cluster = await startCluster({ size: 3 });
 * await cluster.kill(cluster.ownerOf('cart-17'));
 * await cluster.stop();
 * ```
 * @throws {ConfigError} if a node's options are not valid.
 */
export async function startCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  checkCall({ options: CLUSTER_OPTIONS }, options);
  return await TestCluster.start(options);
}

/**
 * A cluster that runs inside the test process. Methods that change the cluster take effect immediately. They resolve
 * once the cluster has settled: a leader has been elected, shards have moved, and any locks held by unreachable nodes
 * have expired. The cluster's clock skips ahead in the meantime.
 */
export class TestCluster implements AsyncDisposable {
  readonly #options: TestClusterOptions;
  readonly #clock: ClusterClock = new ClusterClock();
  readonly #network: Network = new Network(this.#clock);
  readonly #schedules: Schedules = new Schedules(this.#clock);
  /** The generator is seeded, so that a test elects the same leaders in every run. */
  readonly #random: SeededRandom = new SeededRandom(1);
  readonly #nodes: TestNode[] = [];
  readonly #replaced: TestNode[] = [];
  readonly #stopped: AbortController = new AbortController();

  private constructor(options: TestClusterOptions) {
    this.#options = options;
  }

  /**
   * Use {@link startCluster} instead.
   * @internal
   */
  static async start(options: TestClusterOptions): Promise<TestCluster> {
    const cluster = new TestCluster(options);
    try {
      await cluster.#startNodes(options.size ?? 3);
      return cluster;
    } catch (error) {
      await cluster.stop();
      throw error;
    }
  }

  /**
   * All nodes in the order in which they were added, including killed ones. A restarted node replaces its predecessor.
   */
  get nodes(): readonly FunkNode[] {
    return this.#nodes.map(({ node }) => node);
  }

  /**
   * The leader of the majority partition.
   *
   * @throws {NotReadyError} if there is no leader.
   */
  get leader(): FunkNode {
    const leader = this.#findMajority().find((node) => node.leader === node.id);
    if (leader === undefined) throw new NotReadyError('the test cluster has no leader');
    return leader;
  }

  /**
   * Returns the node that owns a key's shard, as computed by `FunkNode.ownerOf`.
   *
   * @throws {NotReadyError} if no reachable node owns the shard.
   */
  ownerOf<Key extends ShardKey>(key: KeyOnly<Key>): FunkNode {
    const id = this.leader.ownerOf(key);
    const owner = this.#findMajority().find((node) => node.id === id);
    if (owner === undefined) throw new NotReadyError('no reachable node owns the shard for this key');
    return owner;
  }

  /** Starts another node. `options` overrides the cluster's `nodeOptions`. */
  async add(options?: TestNodeOptions): Promise<FunkNode> {
    checkCall({ options: NODE_OPTIONS }, options);
    this.#checkRunning();
    if (this.#nodes.length >= SIZE_MAX)
      throw new InvalidArgumentError(`a test cluster can have at most ${SIZE_MAX} nodes`);
    const index = this.#nodes.length;
    const added = this.#createNode(index, this.#resolveConfig(index, options), { seeds: this.#hosts() });
    this.#nodes.push(added);
    this.#setUp(added, () => this.#nodes.pop());
    await this.#start([added]);
    return added.node;
  }

  /**
   * Terminates a node and its recipes as SIGKILL would. The node does not release anything or call `onRelease`. To stop
   * it gracefully, call `node.stop()`.
   */
  async kill(node: FunkNode): Promise<void> {
    this.#findRunning(node).end('killed by the test', EXIT_KILLED);
    await this.#settle();
  }

  /**
   * Restarts a node with the same ID and data, killing it first if it is still running. A `FunkNode` can be started
   * only once, so this resolves with a new instance.
   */
  async restart(node: FunkNode): Promise<FunkNode> {
    const former = this.#find(node);
    const index = this.#nodes.indexOf(former);
    const { host, data } = former.environment;
    former.end('killed by the test', EXIT_KILLED);
    const seeds = this.#hosts().filter((other) => other !== host);
    const { config } = node;
    const restarted = this.#createNode(index, config, { seeds, ...(config.kind === 'voter' && { data }) });
    this.#nodes[index] = restarted;
    this.#setUp(restarted, () => this.#nodes.splice(index, 1, former));
    this.#replaced.push(former);
    await this.#start([restarted]);
    return restarted.node;
  }

  /**
   * Freezes a node and its recipes as SIGSTOP would. Calls to the node wait until `resume`, but your own code keeps
   * running.
   */
  async pause(node: FunkNode): Promise<void> {
    const { clock } = this.#findRunning(node).environment;
    if (clock.isPaused) throw new InvalidArgumentError(`${node.id} is already paused`);
    clock.pause();
    await this.#settle();
  }

  /** Resumes a paused node. */
  async resume(node: FunkNode): Promise<void> {
    const { clock } = this.#findRunning(node).environment;
    if (!clock.isPaused) throw new InvalidArgumentError(`${node.id} is not paused`);
    clock.resume();
    await this.#settle();
  }

  /**
   * Isolates a node or a group of nodes from all others until `heal` is called. The nodes in the group can still reach
   * each other.
   */
  async partition(nodes: FunkNode | readonly FunkNode[], ...surplus: never[]): Promise<void> {
    if (surplus.some((one: unknown) => one instanceof FunkNode))
      throw new InvalidArgumentError('partition takes one argument: pass several nodes as an array');
    const group = Array.isArray(nodes)
      ? Array.from(nodes, (node, at) => this.#find(node, `nodes[${at}]`))
      : [this.#find(nodes, 'nodes')];
    if (group.length === 0) throw new InvalidArgumentError('nodes must not be empty');
    this.#network.partition(group.map(({ environment }) => environment.host));
    await this.#settle();
  }

  /** Removes all network partitions. */
  async heal(): Promise<void> {
    this.#checkRunning();
    this.#network.heal();
    await this.#settle();
  }

  /**
   * Runs the next occurrence of a schedule immediately, on one of the nodes that registered it. Resolves when the job
   * has finished, or rejects with the job's error.
   */
  async trigger(name: string, options: TriggerOptions = {}): Promise<TriggeredRun> {
    checkCall({ name: text, options: optionFields({ namespace: optional(text) }) }, name, options);
    this.#checkRunning();
    return await this.#schedules.find(name, options).trigger(this.#stopped.signal);
  }

  /**
   * Advances the cluster's clock by up to a year, to trigger timeouts, retries and schedules. `Date` and your own
   * timers are not affected.
   *
   * Less than an hour is simulated in full. A longer advance is faster, because it jumps from one alarm, scheduled run,
   * delayed queue item or end of a task's `sleep` or restart delay to the next. Timeouts and idle times do not count the jumps.
   */
  async advance(
    ms: number,
    options: {
      /** Whether to jump. Default: true from an hour on. */
      readonly jump?: boolean | undefined;
    } = {},
  ): Promise<void> {
    checkCall(
      { ms: wholeNumber(0, ADVANCE_MS_MAX), options: optionFields({ jump: optional(booleanValue) }) },
      ms,
      options,
    );
    this.#checkRunning();
    if (options.jump ?? ms >= SIMULATED_MS_MAX) await new TimeJumps(this.#state, this.#schedules).advance(ms);
    else await this.#clock.skip(this.#clock.sleep(ms));
  }

  /**
   * Terminates all nodes and their recipes immediately, so that the process can exit. It is safe to call this more than
   * once.
   */
  async stop(): Promise<void> {
    this.#stopped.abort(new NotRunningError('the test cluster has been stopped'));
    for (const node of this.#nodes) node.end('the test cluster was stopped', 0);
    // Advance the clock, so that calls that are waiting to retry fail now.
    await this.#clock.skip(this.#clock.sleep(1_000));
    for (const { environment } of [...this.#nodes, ...this.#replaced]) environment.clock.cancelBackground();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  async #startNodes(size: number): Promise<void> {
    const configs: NodeConfig[] = [];
    for (let index = 0; index < size; index++) configs.push(this.#resolveConfig(index, undefined, configs));
    const voters = configs.filter((config) => config.kind === 'voter');
    const [creator] = voters.toSorted((a, b) => ((a.nodeId ?? '') < (b.nodeId ?? '') ? -1 : 1));
    if (creator === undefined)
      throw new InvalidArgumentError('a test cluster needs at least one node with the voter role');
    if (!configs.some(({ wantsShards }) => wantsShards))
      throw new InvalidArgumentError('a test cluster needs at least one node without noShards');
    // The node with the smallest ID creates the cluster after all voters have joined it, so the first shard map is also
    // the final one.
    const seeds = [hostAt(configs.indexOf(creator))];
    for (const [index, config] of configs.entries())
      this.#nodes.push(
        this.#createNode(index, config, config === creator ? { seeds: [], initialVoters: voters.length } : { seeds }),
      );
    for (const node of this.#nodes) node.setUp(this.#options.setup);
    await this.#start(this.#nodes);
  }

  /**
   * Runs the application's `setup`. If it throws, `undo` removes the node from the cluster, so that the test can retry.
   */
  #setUp(node: TestNode, undo: () => void): void {
    try {
      node.setUp(this.#options.setup);
    } catch (error) {
      node.end('its setup failed', 1);
      undo();
      throw error;
    }
  }

  #resolveConfig(
    index: number,
    overrides: TestNodeOptions | undefined,
    others: readonly NodeConfig[] = this.nodes.map(({ config }) => config),
  ): NodeConfig {
    const { nodeOptions } = this.#options;
    const options = typeof nodeOptions === 'function' ? nodeOptions(index) : nodeOptions;
    refusePromise(options, 'options.nodeOptions');
    checkCall({ 'options.nodeOptions': NODE_OPTIONS }, options);
    const given = Object.entries(overrides ?? {}).filter(([, value]) => value !== undefined);
    const config = resolveTestNodeConfig({ ...options, ...Object.fromEntries(given) }, index);
    if (others.some(({ nodeId }) => nodeId === config.nodeId))
      throw new InvalidArgumentError(`two nodes have the nodeId "${config.nodeId}"`);
    if (others.some(({ clusterName }) => clusterName !== config.clusterName))
      throw new InvalidArgumentError('all nodes in a test cluster must have the same clusterName');
    return config;
  }

  #createNode(
    index: number,
    config: NodeConfig,
    start: Pick<ProcessEnvironment, 'seeds' | 'initialVoters'> & { readonly data?: NodeData },
  ): TestNode {
    const environment = {
      id: config.nodeId as NodeId,
      host: hostAt(index),
      data: new NodeData(this.#random),
      network: this.#network,
      clusterClock: this.#clock,
      clock: new ProcessClock(this.#clock),
      random: this.#random,
      ...start,
    };
    return new TestNode(config, environment, this.#schedules);
  }

  async #start(nodes: readonly TestNode[]): Promise<void> {
    for (const { node } of nodes) await node.start();
    await this.#settle();
  }

  #settle(): Promise<void> {
    return this.#clock.skip(settle(this.#state));
  }

  get #state(): SettlingCluster {
    const clock = this.#clock;
    const network = this.#network;
    const nodes = this.#nodes;
    const replaced = this.#replaced;
    return { clock, network, nodes, replaced, stopped: this.#stopped.signal };
  }

  #hosts(): string[] {
    return this.#nodes.map(({ environment }) => environment.host);
  }

  #findMajority(): FunkNode[] {
    this.#checkRunning();
    return findMajority(this.#state).map(({ node }) => node);
  }

  #checkRunning(): void {
    this.#stopped.signal.throwIfAborted();
  }

  #find(node: unknown, name = 'node'): TestNode {
    kind('a FunkNode from cluster.nodes', (value) => value instanceof FunkNode)(node, name);
    this.#checkRunning();
    const found = this.#nodes.find((one) => one.node === node);
    if (found !== undefined) return found;
    const former = this.#replaced.find((one) => one.node === node);
    throw new InvalidArgumentError(
      former === undefined
        ? `${name} does not belong to this test cluster`
        : `${former.node.id} has been restarted: pass the node that restart() resolved with`,
    );
  }

  #findRunning(node: FunkNode): TestNode {
    const found = this.#find(node);
    if (!found.isRunning) throw new NotRunningError(`${node.id} is not running: it was killed or stopped`);
    return found;
  }
}

/** Returns the host for a node. It is a loopback address, in case an application tries to connect to it. */
function hostAt(index: number): string {
  return `127.0.0.${index + 1}`;
}
