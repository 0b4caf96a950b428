/** The node's public API for applications. A `NodeRunner` runs the node, in this thread or in another one. */
import type { Stream } from '../../api/stream.ts';
import { optionFields } from '../../io/option-fields.ts';
import { NodeEvents } from '../../servers/events/node-events.ts';
import { callback, checkCall, fields, finiteMilliseconds, isObject, optional, signal } from '../../base/arguments.ts';
import { checkArguments, type MethodChecks } from '../../api/checked-methods.ts';
import type { ClusterReader } from '../../client/cluster-reader.ts';
import { type NodeStreams, nodeStreams } from '../../servers/events/node-streams.ts';
import { endpointTag, type ListedEndpoint, listEndpoints, liveEndpoints } from '../../model/node/cluster-source.ts';
import type { Endpoint, ServiceEndpoint } from '../../model/endpoint.ts';
import type { NodeId, ShardId } from '../../model/ids.ts';
import { TAG_ATTACHMENT } from '../../model/gossip/tags.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { NodeRole, NodeState } from '../../model/node/node-state.ts';
import type { MemberView, NodeView } from '../../model/node/node-view.ts';
import type { Ownership } from '../../model/shards/shard-map.ts';
import { withoutSecrets, withSecrets } from '../../config/public-config.ts';
import { withLiveOptions } from '../../config/live-options.ts';
import { type ReloadReport, reloadLines } from '../../model/node/reload-report.ts';
import { ConfigError, type NodeConfig, type NodeOptions, resolveNodeConfig } from '../../config/node-config.ts';
import { withAddress } from '../../config/address-wait.ts';
import { type HostInterface, isOnMachine } from '../../config/host-interface.ts';
import { withInterface } from '../../config/options/endpoints.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { formatTaskSets } from '../../model/workloads/task-sets.ts';
import { withoutContext } from '../../io/no-context.ts';
import { withoutNextSet } from './current-set.ts';
import { handOverDuring } from './early-handover.ts';
import { OwnParts } from './own-parts.ts';
import { OwnServices } from './own-services.ts';
import { failProcess, NodeFailedError } from './node-failure.ts';
import { NodeGossip } from './node-gossip.ts';
import { HOOKS, PUBLISHED_ENDPOINT, TAG_CHANGE } from './node-arguments.ts';
import { type ReadyOptions, whenReady } from './node-ready.ts';
import { type NodeRunner, type NodeRunnerHooks, NotRunningError, type SimulatedRunner } from '../node-runner.ts';
import { type ClusterTls, type ClientMaterial, clusterTls, nodeCredentials } from '../../io/tls/secure-options.ts';
import { type AnyLogger, LOGS_EVENTS, type Logger } from '../../model/ports/logger.ts';
import type { ShardHooks } from '../../model/ports/shard-hooks.ts';
import { applicationErrorReporter, callHook } from '../../api/application-errors.ts';
import { guardListener } from '../../api/guarded-calls.ts';
import type { ReportFailure } from '../../model/node/contained-failures.ts';
import type { KeyOnly, ShardKey, ShardNumbering } from '../../model/shards/shard-hash.ts';
import { sendThroughHandle, KvClient } from '../../api/kv/kv-client.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { type NodeHost, provideHost } from '../../api/node-host.ts';
import { timersOf } from '../../api/timers-of.ts';
import { LoadCounter } from '../../api/load-counter.ts';
import { checkShard, endpointName, shardLoad } from '../../api/shared-checks.ts';
import { settledWithin } from '../../io/with-timeout.ts';
import { adaptLogger, CLUSTER_COMPONENT } from '../log/application-logger.ts';
import { ClusterLog } from '../log/cluster-log.ts';
import { OperatorWarnings, processWarningLogger } from './operator-warnings.ts';
import { hookCalls } from './shard-hooks.ts';
import { ownerOfKey, checkOwnership, shardOnNode, type ShardReadings, shardReadings } from './shard-api.ts';
import { type RunnerConfig, waitsForEndpoint } from '../own-tags.ts';
import { Ownerships } from '../ownership/ownerships.ts';
import { ThreadNode } from '../thread/thread-node.ts';
import { emitWarning } from '../../io/process-warning.ts';

/** The timeout for closing the key-value store's sessions. Sessions that stay open expire after an hour. */
const SESSIONS_CLOSE_MS = 500;
/**
 * The time to wait for sessions to close if there are other members. It is shorter because the sessions continue to
 * close while the node leaves the cluster.
 */
const SESSIONS_HEAD_START_MS = 100;
/** Besides the release of its shards, a node takes this long to stop serving only if its thread is stuck. */
const STOP_SERVING_MS = 60_000;
/** The time for requests that no release waits for, because the shards do not move or have moved without them. */
const LATE_HOLDS_MS = 2_000;

/**
 * The application's callbacks. They are all called in the application's thread. With a pino logger or `console`, the
 * type is `FunkNodeHooks<LevelLogger>`.
 */
export interface FunkNodeHooks<Log extends AnyLogger = Logger> extends ShardHooks {
  /**
   * Receives the lines that the `funknode` program would log. It can be a pino logger, `console`, or a {@link Logger},
   * which receives all levels. Default: conditions that need an operator are emitted as process warnings, once each.
   */
  readonly logger?: Log;
  /**
   * Returns the current settings for {@link FunkNode.reload} and `funkctl reload`. Default: only keys and certificates
   * are reloaded.
   */
  readonly onReload?: () => NodeOptions | NodeConfig | Promise<NodeOptions | NodeConfig>;
  /**
   * Called if the node stops itself after it has started, for example after a disk failure. Clean up and exit with
   * `error.exitCode`, or create a new node. An error that it throws is an unhandled rejection. Default: sets
   * `process.exitCode`, and throws the error as an uncaught exception if the process is still running 5 s later.
   */
  readonly onFailure?: (error: NodeFailedError) => unknown;
}

/** The argument checks for each `FunkNode` method. */
const NODE_ARGUMENTS: MethodChecks<FunkNode> = {
  rejecting: {
    ready: { options: optional(optionFields({ timeoutMs: optional(finiteMilliseconds), signal: optional(signal) })) },
    setEndpoint: { name: endpointName, endpoint: optional(PUBLISHED_ENDPOINT) },
    setTags: { tags: TAG_CHANGE },
  },
  throwing: {
    endpoints: { name: endpointName },
    endpointList: { name: endpointName },
    owns: 'inside',
    ownerOf: 'inside',
    shardOf: 'inside',
    reportLoad: 'inside',
    subscribe: { listener: callback },
  },
};

/**
 * A cluster node, which provides gossip, discovery, consensus, shard ownership and management in one process.
 *
 * ```ts
 * const node = new FunkNode({ clusterName: 'shop', zeroconf: true, interface: '127.0.0.1' });
 * await node.start();
 * await node.ready();
 * if (node.owns(shard)) serve(shard);
 * await node.stop();
 * ```
 */
export class FunkNode implements AsyncDisposable {
  static {
    checkArguments(FunkNode, NODE_ARGUMENTS);
  }

  #config: NodeConfig;
  readonly #hooks: FunkNodeHooks<AnyLogger>;
  #logger: Logger | undefined;
  readonly #stopRequested: AbortController = new AbortController();
  /** The guarded listeners, keyed by the application's functions. */
  readonly #listeners: Map<unknown, (event: NodeEvent) => void> = new Map();
  readonly #services: OwnServices = new OwnServices((tags) => this.handle.setTags(this.#withAdmission(tags)));
  /** The functions to call when `start` has succeeded. */
  readonly #startListeners: (() => void)[] = [];
  readonly #events: NodeEvents = new NodeEvents(() => this.#runner?.handle);
  readonly #parts: OwnParts = new OwnParts();
  readonly #host: NodeHost<SimulatedRunner> = {
    parts: this.#parts.all,
    taskSets: new Map(),
    taskRuns: 0,
    hungTasks: new Map(),
    entityServices: new Map(),
    handle: () => this.#runner?.handle,
    ownerships: () => this.#ownerships,
    tlsIdentity: () => this.#runner?.identity,
    whenStarted: (listener) => {
      if (this.#runner?.handle === undefined) this.#startListeners.push(listener);
      else listener();
    },
    isStopping: () => this.#stopRequested.signal.aborted,
    warn: (topic, text) => this.#report('warn', topic, text),
  };
  #opening: Promise<NodeRunner> | undefined;
  #runner: NodeRunner | undefined;
  #ownerships: Ownerships | undefined;
  #warnings: OperatorWarnings | undefined;
  #clusterLog: ClusterLog | undefined;
  #streams: NodeStreams | undefined;
  #load: LoadCounter | undefined;
  /** The ID is cached because it never changes, and reading it from the node's thread takes tens of microseconds. */
  #id: NodeId | undefined;
  #starting: Promise<void> | undefined;
  #hasStarted = false;
  #stopping: Promise<void> | undefined;

  /**
   * Creates a node. Nothing runs until you call `start`.
   * @throws {ConfigError} if any settings are invalid. The error lists all of them.
   */
  constructor(settings: NodeOptions | NodeConfig = {}, hooks: FunkNodeHooks<AnyLogger> = {}) {
    checkCall({ settings: fields({}), hooks: HOOKS }, settings, hooks);
    this.#config = toConfig(settings);
    this.#hooks = hooks;
    provideHost(this, this.#host);
  }

  /**
   * Opens the data directory, binds the ports, and starts gossip. Use `ready` to wait until the node is Operational. A
   * node can be started only once.
   *
   * If the machine has no network address, this logs a message and waits until it gets one or `stop` is called. On
   * failure, it closes everything and rejects with an error that has a `code` and identifies the resource that could
   * not be opened.
   */
  start(): Promise<void> {
    this.#starting ??= this.#start().catch((error: unknown) => {
      const exitCode = this.#stopping === undefined ? 1 : 0;
      this.#events.onEvent({ kind: 'stopped', reason: errorMessage(error), exitCode });
      throw error;
    });
    return this.#starting;
  }

  /**
   * Resolves when the node is Operational, which means that its cluster has a leader, and the `onAcquire` hook, if any,
   * has completed for the node's shards. You must call `start` first, but do not need to await it. If the node is still
   * not ready after 5 to 10 s, the reason is written to the logger, or emitted as a process warning if there is no
   * logger. A non-member is Operational as soon as it sees a node of the cluster, even if there is no leader.
   *
   * After `timeoutMs`, it rejects with {@link NotReadyError}, which describes what the node is waiting for. It rejects
   * with the abort reason if the signal is aborted, and with `StoppedError` if the node stops first. If the cluster
   * refuses the node's entities, it rejects with the reason.
   */
  async ready(options: ReadyOptions = {}): Promise<void> {
    if (this.#starting === undefined) throw new NotRunningError('the node has not been started');
    options.signal?.throwIfAborted();
    const started = this.#starting.then(() => this.handle);
    const refusal = (): Error | undefined =>
      [...this.#host.entityServices.values()].find((one) => one.refusal)?.refusal;
    await whenReady(started, options, {
      warn: (text) => this.#report('warn', 'ready', text),
      refusal,
      isResumeDue: () => this.#ownerships?.isResumeDue === true,
    });
  }

  /**
   * Stops the node and everything that was built on it, and leaves the cluster gracefully. Queue workers and schedules
   * take no new work, singletons are handed over, and running work gets the coordination's `stopTimeoutMs` to finish.
   * Tasks are aborted, and get `releaseTimeout` to return. Meanwhile, the node hands over its shards. It then releases
   * the coordinations' leases, transfers leadership, leaves gossip, and closes everything. A voter keeps its vote unless
   * a spare replaces it or the cluster must shrink to keep its quorum (see `minVoters`).
   *
   * Without running work, stopping normally takes less than a second. It takes less than 1.6 s when the nodes are
   * workers on one machine, or when all nodes stop together. In the worst case, leaving takes 13 s, and closing each
   * component takes 8 s. A slow release of shards adds up to `releaseTimeout`, and a voter that the quorum depends on
   * waits up to `replacementTimeout` for a spare node. Holds that no release waits for add up to 4 s. It is safe to
   * call this method at any time, and more than once.
   */
  stop(): Promise<void> {
    this.#stopRequested.abort(new NotRunningError('the node was stopped before it had an address'));
    this.#stopping ??= this.#stop();
    this.#clusterLog?.onStopping();
    this.#parts.stopTakingWork();
    return this.#stopping;
  }

  /**
   * Reloads the settings through the `onReload` hook, and reloads keys and certificates from their files. If the node
   * is still starting, it waits for `start` to complete. Resolves with a report that lists the changes that were
   * applied, those that require a restart, and those that were rejected. Rejected settings keep their old values.
   *
   * Rejects with {@link NotRunningError} if the node has not been started, or with the error that the hook throws,
   * unless that is a `ConfigError`.
   */
  async reload(): Promise<ReloadReport> {
    await this.#starting;
    const runner = this.#runner;
    if (runner === undefined) throw new NotRunningError('the node has not been started');
    const { config, problems } = await this.#readSettings();
    const report = await runner.reload(config, problems);
    this.#config = withLiveOptions(this.#config, config);
    const level = report.refused.length > 0 ? 'warn' : 'info';
    for (const text of reloadLines(report)) this.#logger?.child('reload').log(level, 'reload', { text });
    return report;
  }

  /**
   * Reports that your program is healthy, for use when `appCheck` is `heartbeat`. Call it at least once per
   * `appCheckInterval`, from code that stops running if the program hangs. While heartbeats are missing, this node's
   * shards are assigned to other nodes.
   */
  heartbeat(): void {
    this.#runner?.heartbeat();
  }

  /**
   * Reads the new settings. If they are invalid, the current settings are returned unchanged, together with the
   * problems.
   */
  async #readSettings(): Promise<{ readonly config: NodeConfig; readonly problems: readonly string[] }> {
    try {
      const settings = (await this.#hooks.onReload?.()) ?? this.#config;
      return { config: toConfig(settings), problems: [] };
    } catch (error) {
      if (error instanceof ConfigError) return { config: this.#config, problems: error.problems };
      throw error;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  /**
   * All settings, including defaults. After `start`, they include the address that the node currently uses. Secrets and
   * keys are shown as `(hidden)`.
   */
  get config(): NodeConfig {
    return withoutSecrets(this.#config);
  }

  /** This node's data directory. It is undefined for in-memory storage and before `start`. */
  get dataDir(): string | undefined {
    return this.#runner?.dataDir;
  }

  /**
   * TLS options for your application's own servers and clients in a secured cluster. They contain this node's
   * certificate and everything needed to verify other nodes' certificates. For example, use
   * `https.createServer(node.tls, …)`, or `tls: () => node.tls ?? {}` in a router's options.
   *
   * Certificates are renewed periodically, so read this property again for each new connection, and pass a server to
   * `router.keepCertificateCurrent`. It is undefined before `start`, and if the cluster is not secured.
   */
  get tls(): ClusterTls | undefined {
    const credentials = this.#credentials;
    return credentials && clusterTls(credentials);
  }

  get #credentials(): ClientMaterial | undefined {
    const identity = this.#runner?.material && this.#runner.identity;
    return identity && nodeCredentials(identity);
  }

  /**
   * The handle for servers and tools that run alongside the node.
   * @throws {NotRunningError} before `start`.
   */
  get handle(): NodeHandle {
    const handle = this.#runner?.handle;
    if (handle === undefined) throw new NotRunningError('the node has not been started');
    return handle;
  }

  /**
   * Returns the state of the node and its cluster.
   * @throws {NotRunningError} before `start`.
   */
  view(): NodeView {
    return this.handle.view();
  }

  /**
   * Returns the time in monotonic milliseconds. Timestamps in views and events use this clock.
   * @throws {NotRunningError} before `start`.
   */
  now(): number {
    return this.handle.now();
  }

  /**
   * This node's ID.
   * @throws {NotRunningError} before `start`.
   */
  get id(): NodeId {
    this.#id ??= this.view().id;
    return this.#id;
  }

  get clusterName(): string {
    return this.#config.clusterName;
  }

  /** The node's state. It is `Invalid` before `start`. */
  get state(): NodeState {
    return this.#runner?.handle === undefined ? 'Invalid' : this.view().state;
  }

  get role(): NodeRole {
    return this.#runner?.handle === undefined ? 'Unknown' : this.view().role;
  }

  /** The leader, or undefined while no leader is known. On a non-member, use {@link openReader} instead. */
  get leader(): NodeId | undefined {
    return this.#runner?.handle?.placement.leader;
  }

  /** All gossip members, including this node and those that have recently left or failed, sorted by name. */
  get members(): readonly MemberView[] {
    return this.#runner?.handle?.view().members ?? [];
  }

  /**
   * Returns the endpoints that live members publish under `name`, keyed by node. The `ep.` prefix is optional. The
   * endpoints are not guaranteed to respond, and include unhealthy ones: see {@link endpointList}.
   */
  endpoints(name: string): ReadonlyMap<string, Endpoint> {
    return liveEndpoints(this.members, name);
  }

  /** Returns the same endpoints as {@link endpoints}, sorted by node, each with its health. */
  endpointList(name: string): readonly ListedEndpoint[] {
    return listEndpoints(this.members, name);
  }

  /**
   * Publishes an endpoint as `ep.<name>`, or withdraws it if `endpoint` is undefined. If the host is omitted, a
   * wildcard or the node's own address, the node's advertised address is published, and is updated when the node moves.
   * If it rejects with `TagsTooLargeError` or `StoppedError`, nothing has changed.
   *
   * With `waitForApp`, the first endpoint lets the node take shards. Before `start`, the call resolves immediately, and
   * `start` publishes the endpoint.
   */
  async setEndpoint(name: string, endpoint: Endpoint | ServiceEndpoint | undefined): Promise<void> {
    if (this.#runner?.handle === undefined && this.#stopping === undefined)
      this.#services.remember(endpointTag(name), endpoint);
    else if (endpoint === undefined) await this.#services.setTags(new Map([[endpointTag(name), undefined]]));
    else await this.#services.publish(endpointTag(name), endpoint, this.#config);
  }

  /**
   * Sets several tags atomically. An undefined value removes the tag. If it rejects with `TagsTooLargeError` or
   * `StoppedError`, nothing has changed.
   */
  async setTags(tags: Readonly<Record<string, string | undefined>>): Promise<void> {
    await this.#services.setTags(new Map(Object.entries(tags)));
  }

  /**
   * Checks whether this node is serving `shard` at this moment. If so, it returns the fencing token, which you should
   * include in your writes to external storage. Otherwise, it returns undefined. The process may be paused right after
   * the call, and only the token protects against that. The result's `signal` is aborted when the ownership ends.
   *
   * Use {@link shardOf} to compute a key's shard. A shard number that is out of range for the map has no owner.
   * @throws {InvalidArgumentError} if `shard` is not a non-negative integer.
   */
  owns(shard: number, of?: ShardNumbering): Ownership | undefined {
    return checkOwnership(this.#runner?.handle, this.#ownerships, shard, of);
  }

  /**
   * Adds to a shard's load, which decides its placement after `funkctl shards set --balance load`. The call is cheap
   * enough for every request. Routers and entities already report 1 for each request, so use the same scale if you
   * combine them with your own reports. It has no effect before `start`, on a non-member, or if there is no such shard.
   * @throws {InvalidArgumentError} if `shard` is not a non-negative integer, or `load` is not a number from 0 to 1e12.
   */
  reportLoad(shard: number, load: number = 1): void {
    checkShard(shard);
    shardLoad(load, 'load');
    const handle = this.#runner?.handle;
    if (handle === undefined) return;
    this.#load ??= new LoadCounter(handle);
    this.#load.add(shard, load);
  }

  /**
   * Returns a key's shard, using the cluster's hash and number of shards. The integer `17` and the string `'17'` are
   * different keys.
   * @throws {ShardKeyError} if the key is not a string, bytes or a non-negative integer.
   * @throws {NoShardMapError} if the node has no shard map, as before `ready` resolves and on a non-member.
   */
  shardOf(key: ShardKey, of?: ShardNumbering): ShardId {
    return shardOnNode(this.#runner?.handle, key, of);
  }

  /**
   * Returns the node that owns a key's shard according to the active map, or undefined if there is no map yet. Keys are
   * mapped with {@link shardOf}. If your service uses its own function, call `shards.ownerOf` instead. A non-member has
   * no map, so use {@link openReader} there.
   * @throws {ShardKeyError} if the key is not a string, bytes or a non-negative integer.
   */
  ownerOf<Key extends ShardKey>(key: KeyOnly<Key>): NodeId | undefined {
    return ownerOfKey(this.#runner?.handle?.placement.shardMap, key);
  }

  readonly shards: ShardReadings = shardReadings(
    () => this.#runner?.handle,
    () => this.#ownerships,
  );

  /** User events and queries. Before `start`, you can listen for them, but other calls fail with {@link NotRunningError}. */
  readonly gossip: NodeGossip = new NodeGossip(() => this.handle, this.#events);

  /**
   * The replicated key-value store, which has etcd's semantics and can be used from any node. Writes are retried until
   * they time out, and are never applied twice. Reads are linearizable unless `consistency` specifies otherwise. Its
   * methods throw {@link NotRunningError} before `start`.
   */
  readonly kv: KvClient = new KvClient(
    sendThroughHandle(() => this.handle),
    undefined,
    () => timersOf(this.#runner?.handle),
    () => true,
  );

  /** The node's event streams, which you can subscribe to before `start`. */
  get streams(): NodeStreams {
    this.#streams ??= nodeStreams(this.#events, (event) => this.#forApplication(event));
    return this.#streams;
  }

  /**
   * Opens a reader for the cluster's members, endpoints, leader and shard map, as seen by this node.
   * `openClusterReader` in `funknode/client` does the same without a node. A `non-member` does not have the shard map,
   * so its reader gets the map by watching a member.
   *
   * Close the reader when you are done with it. It also closes automatically when the node stops. Rejects with
   * {@link NotRunningError} before `start`.
   */
  async openReader(): Promise<ClusterReader> {
    const { handle } = this;
    // The module is loaded lazily because the watch needs gRPC, which the application's thread would not load
    // otherwise.
    const { createNodeReader: readerOfNode } = await import('./node-reader.ts');
    return readerOfNode(handle, () => this.#credentials);
  }

  /**
   * All events in order, as one typed union. The stream completes when the node stops. It is the same as
   * `streams.events`.
   */
  get events(): Stream<NodeEvent> {
    return this.streams.events;
  }

  /**
   * Calls `listener` for all future events, in order. You can subscribe before `start`. Returns a function that
   * unsubscribes.
   */
  subscribe(listener: (event: NodeEvent) => void): () => void {
    this.#listeners.set(listener, guardListener('subscribe', listener));
    return () => this.#listeners.delete(listener);
  }

  async #start(): Promise<void> {
    if (this.#stopping !== undefined) throw new NotRunningError('the node has been stopped; create a new one');
    const { logger } = this.#hooks;
    this.#logger = logger && guardLogger(adaptLogger(logger, () => this.#config.logLevel));
    for (let isStarted = false; !isStarted;) {
      const wait = {
        signal: this.#stopRequested.signal,
        report: (text: string) => this.#report('info', 'network', text),
      };
      // A node in a test cluster does not use any of this machine's network interfaces.
      if (this.#host.simulation === undefined) this.#config = await withAddress(this.#config, wait);
      this.#stopRequested.signal.throwIfAborted();
      this.#opening = this.#createRunner();
      this.#runner = await this.#opening;
      isStarted = await this.#tryStart(this.#runner);
    }
    try {
      for (const listener of this.#startListeners.splice(0)) listener();
      await this.#services.publishAll(this.#config);
    } catch (error) {
      await this.#runner?.stop();
      throw error;
    }
  }

  /** Ends the wait of `waitForApp` in the same update that publishes an endpoint. Those of entities do not count. */
  #withAdmission(tags: ReadonlyMap<string, string | undefined>): ReadonlyMap<string, string | undefined> {
    if (!waitsForEndpoint(this.#config)) return tags;
    const entityTags = [...this.#host.entityServices.keys()].map(endpointTag);
    const isPublishing = [...tags].some(
      ([tag, value]) => tag.startsWith('ep.') && value !== undefined && !entityTags.includes(tag),
    );
    return isPublishing ? new Map([...tags, [TAG_ATTACHMENT, undefined]]) : tags;
  }

  /**
   * Starts the runner. Returns false if the machine has lost the chosen address in the meantime, in which case the node
   * waits for another one.
   */
  async #tryStart(runner: NodeRunner): Promise<boolean> {
    try {
      await runner.start();
      this.#hasStarted = true;
      this.#warnings?.onStarted();
      this.#clusterLog?.onStarted();
      return true;
    } catch (error) {
      if (runner.handle !== undefined) this.#clusterLog?.onStartFailed();
      const { code } = error as { readonly code?: unknown };
      if (code !== 'FUNK_ENDPOINT_UNUSABLE' || isOnMachine(this.#config.interface.address)) throw error;
      return false;
    }
  }

  /** Logs a message, or emits a process warning if there is no logger, so that a stalled start is always visible. */
  #report(level: 'info' | 'warn', topic: string, text: string): void {
    const logger = this.#logger;
    if (logger === undefined) emitWarning(text);
    else logger.child(topic).log(level, topic, { text });
  }

  async #createRunner(): Promise<NodeRunner> {
    const { simulation, taskSets, entityServices: services } = this.#host;
    // The faults in a test cluster are intended, and it has no real ports.
    const isReal = simulation === undefined;
    const fallback = isReal ? processWarningLogger(this.#stopRequested.signal) : undefined;
    const logger = this.#logger ?? fallback;
    if (logger !== undefined && !(LOGS_EVENTS in this.#hooks))
      this.#logCluster(logger.child(CLUSTER_COMPONENT), isReal);
    const ownerships = new Ownerships(this.#hooks, {
      onChange: () => {
        for (const set of taskSets.values()) set.onOwnershipChange();
      },
      warn: (text) => this.#report('warn', 'shards', text),
    });
    this.#ownerships = ownerships;
    const config: RunnerConfig = {
      ...this.#config,
      ...(services.size > 0 && { hasEntities: true }),
      ...(taskSets.size > 0 && { taskSets: formatTaskSets(Array.from(taskSets.values(), ({ info }) => info)) }),
    };
    const hooks: NodeRunnerHooks = {
      ...(logger !== undefined && { logger }),
      ...hookCalls(this.#hooks, ownerships),
      ownerships,
      onReloadRequested: () => this.reload(),
      onMoved: (to) => this.#onMoved(to),
      manageWorkload: async ({ kind, name, request }) => {
        if (kind === 'tasks') return { tasks: taskSets.get(name)?.manage(request) };
        const entities = await services.get(name)?.manage(request);
        return { entities: entities ?? { problem: `node ${this.id} has no entities named ${name}` } };
      },
      onEvent: (event) => {
        ownerships.onEvent(event);
        this.#warnings?.onEvent(event);
        this.#clusterLog?.onEvent(event);
        this.#events.onEvent(event);
        // A listener may call `stop` because of this event.
        const isUnrequested = event.kind === 'stopped' && this.#stopping === undefined;
        const visible = this.#forApplication(event);
        if (visible !== undefined) for (const listener of this.#listeners.values()) listener(visible);
        if (event.kind === 'stopped' && this.#hasStarted && !this.#stopping) this.#parts.onNodeLost();
        if (isUnrequested && event.exitCode !== 0 && isReal)
          this.#onFailure(new NodeFailedError(event.reason, event.exitCode));
      },
    };
    if (simulation !== undefined) return simulation.createRunner(config, hooks);
    if (this.#config.thread === 'caller') {
      // Load the modules only in the thread that runs the node, because they take about 20 MB.
      const { LocalNode } = await import('../local-node.ts');
      return new LocalNode(config, hooks);
    }
    return new ThreadNode(config, hooks);
  }

  #forApplication(event: NodeEvent): NodeEvent | undefined {
    return this.#hooks.preparesForResize === true ? event : withoutNextSet(event);
  }

  #onFailure(error: NodeFailedError): void {
    const report = (): unknown => (this.#hooks.onFailure ? this.#hooks.onFailure(error) : failProcess(error));
    // If `start` rejects, its caller has the error. In the context of an entity's method, an uncaught one would not be
    // fatal.
    void withoutContext(() => this.#starting?.then(report, () => undefined));
  }

  /** An application's logger receives all events. Process warnings are only for those that need an operator. */
  #logCluster(logger: Logger, isReal: boolean): void {
    const hasLogger = this.#logger !== undefined;
    if (hasLogger) this.#clusterLog = new ClusterLog(this, logger, () => timersOf(this.#runner?.handle));
    if (isReal) this.#warnings = new OperatorWarnings(this, logger, { areEventsLogged: hasLogger });
  }

  #onMoved(to: HostInterface): void {
    const before = this.#config;
    this.#config = withInterface(before, to);
    this.#services.move(before, this.#config).catch((error: unknown) => {
      if (this.#stopping === undefined)
        this.#report('warn', 'network', `failed to publish the endpoints at ${to.address}: ${errorMessage(error)}`);
    });
  }

  get #isAlone(): boolean {
    return this.members.filter(({ status }) => status === 'alive').length <= 1;
  }

  async #stop(): Promise<void> {
    const runner = await this.#opening?.catch(() => undefined);
    const hasParts = !this.#parts.isEmpty;
    if (hasParts) {
      const work = this.#parts.finishWork();
      const movesShards = this.#hasStarted && this.#config.wantsShards && this.#config.restartGraceMs === 0;
      await (movesShards ? handOverDuring(work, this.handle) : work);
    }
    // If the shards do not move, no release waits for their holders, and no other node serves their entities.
    const hasEntities = this.#host.entityServices.size > 0;
    const hasHolds = this.#ownerships?.hasHolds === true;
    const waitsFirst = hasEntities && (this.#config.restartGraceMs > 0 || this.#isAlone);
    if (waitsFirst) await this.#ownerships?.whenHoldsEnd(LATE_HOLDS_MS);
    if (hasParts || (hasHolds && !waitsFirst)) {
      const limitMs = STOP_SERVING_MS + (this.#config.releaseTimeoutMs ?? 0);
      if (this.#hasStarted) await settledWithin(this.handle.ask('stopServing', {}), limitMs);
      await this.#ownerships?.whenHoldsEnd(LATE_HOLDS_MS);
      await this.#parts.release();
    }
    if (this.#runner?.handle !== undefined)
      await settledWithin(this.kv.close(), this.#isAlone ? SESSIONS_CLOSE_MS : SESSIONS_HEAD_START_MS);
    try {
      await runner?.stop();
    } finally {
      this.#parts.dispose();
      this.#events.onEvent({ kind: 'stopped', reason: 'the node was stopped before it had started', exitCode: 0 });
    }
  }
}

/** Options that have an `endpoints` by mistake must not pass for a resolved configuration, which is not checked. */
function toConfig(settings: NodeOptions | NodeConfig): NodeConfig {
  const isResolved = 'endpoints' in settings && isObject(settings.interface);
  return isResolved ? withSecrets(settings) : resolveNodeConfig(settings as NodeOptions);
}

/** Wraps a logger, so that its own errors become process warnings. */
function guardLogger(logger: Logger, report: ReportFailure = applicationErrorReporter('FunkNode', undefined)): Logger {
  return {
    log: (level, event, details) => callHook(report, 'the logger', () => logger.log(level, event, details)),
    child: (component) => {
      try {
        return guardLogger(logger.child(component) ?? logger, report);
      } catch (error) {
        report(error, 'the logger');
        return guardLogger(logger, report);
      }
    },
  };
}
