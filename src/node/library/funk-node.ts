/** The node as an application uses it. A `NodeRunner` runs it, in this thread or in another. */
import type { Observable } from 'rxjs';
import { checkCall, fields } from '../../base/arguments.ts';
import { checkArguments } from '../../api/checked-methods.ts';
import type { ClusterReader } from '../../client/cluster-reader.ts';
import { type NodeStreams, nodeStreams } from '../../servers/events/node-streams.ts';
import { endpointTag, liveEndpoints } from '../../model/cluster-source.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import type { NodeId } from '../../model/ids.ts';
import type { NodeEvent } from '../../model/node-event.ts';
import type { NodeRole, NodeState } from '../../model/node-state.ts';
import type { MemberView, NodeView } from '../../model/node-view.ts';
import type { Ownership } from '../../model/shard-map.ts';
import { withLiveOptions } from '../../config/live-options.ts';
import { type ReloadReport, reloadLines } from '../../model/reload-report.ts';
import { ConfigError, type NodeConfig, type NodeOptions, resolveNodeConfig } from '../../config/node-config.ts';
import { withAddress } from '../../config/address-wait.ts';
import { isOnMachine } from '../../config/host-interface.ts';
import { NodeGossip } from './node-gossip.ts';
import { HOOKS, NODE_ARGUMENTS } from './node-arguments.ts';
import { type ReadyOptions, whenReady } from './node-ready.ts';
import {
  CREATE_RUNNER,
  type CreateRunner,
  type NodeRunner,
  type NodeRunnerHooks,
  NotRunningError,
} from '../node-runner.ts';
import { type ClusterTls, clusterTls } from '../../io/tls/secure-options.ts';
import type { Logger } from '../../model/ports/logger.ts';
import type { ShardHooks } from '../../model/ports/shard-hooks.ts';
import { callGuarded, callListener } from '../../api/guarded-calls.ts';
import { askHandle, KvClient } from '../../api/kv/kv-client.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { timersOf } from '../../api/timers-of.ts';
import { settledWithin } from '../../io/with-timeout.ts';
import { hookCalls } from './shard-hooks.ts';
import {
  ownerOfKey,
  ownsOf,
  type ShardKey,
  type ShardNumbering,
  type ShardReadings,
  shardReadings,
} from './shard-api.ts';
import { ThreadNode } from '../thread/thread-node.ts';

/** For closing the sessions of the key-value store. Those that stay open expire after an hour. */
const SESSIONS_CLOSE_MS = 500;
/** With other members, the sessions also close while the node leaves the cluster. */
const SESSIONS_HEAD_START_MS = 100;

/** Callbacks of the application, all called in its thread. */
export interface FunkNodeHooks extends ShardHooks {
  /** Receives the node's log lines of all levels. Default: nothing is logged. */
  readonly logger?: Logger;
  /**
   * Returns the current settings for {@link FunkNode.reload} and `funkctl reload`. Default: only keys and certificates
   * are reloaded.
   */
  readonly onReload?: () => NodeOptions | NodeConfig | Promise<NodeOptions | NodeConfig>;
}

/**
 * A node of a cluster: gossip, discovery, consensus, shard ownership and management in one process.
 *
 * ```ts
 * const node = new FunkNode({ zeroconf: true });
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
  readonly #hooks: FunkNodeHooks;
  /** Ends the wait for an address. */
  readonly #stopAsked: AbortController = new AbortController();
  readonly #listeners: Set<(event: NodeEvent) => void> = new Set();
  #opening: Promise<NodeRunner> | undefined;
  #runner: NodeRunner | undefined;
  #streams: NodeStreams | undefined;
  /** Cached: it never changes, and reading it from the node's thread takes tens of microseconds. */
  #id: NodeId | undefined;
  #starting: Promise<void> | undefined;
  #stopping: Promise<void> | undefined;

  /** @throws {ConfigError} naming every setting that cannot be used. Nothing starts before `start`. */
  constructor(settings: NodeOptions | NodeConfig = {}, hooks: FunkNodeHooks = {}) {
    checkCall({ settings: fields({}), hooks: HOOKS }, settings, hooks);
    this.#config = 'endpoints' in settings ? settings : resolveNodeConfig(settings);
    this.#hooks = hooks;
  }

  /**
   * Opens the data directory, binds the ports and begins to gossip; `ready` waits until the node is Operational. On a machine without an
   * address it waits for one, logs that, and stops waiting on `stop`. Rejects with an error that has a `code` and names what could not be opened;
   * then everything is closed again. A node starts once.
   */
  start(): Promise<void> {
    this.#starting ??= this.#start();
    return this.#starting;
  }

  /**
   * Resolves when the node is Operational, which means that its cluster has a leader, and when `onAcquire` has taken over its shards, if there is
   * such a hook. Call it after `start`; it waits for that, too. Rejects with {@link NotReadyError}, which says what the node waits for, after
   * `timeoutMs`; with the reason of the signal; with StoppedError when the node stops first. After 5 to 10 s it reports what it waits for,
   * to the logger or else as a process warning.
   */
  async ready(options: ReadyOptions = {}): Promise<void> {
    const started = this.#starting?.then(() => this.handle);
    if (started === undefined) throw new NotRunningError('the node has not been started');
    await whenReady(started, options, (text) => this.#report('warn', 'ready', text));
  }

  /**
   * Leaves the cluster: moves its shards away, hands over leadership, leaves gossip; then closes everything. A voter keeps its vote unless a spare
   * node takes it over, or the cluster must shrink to keep its quorum (see `minVoters`).
   * It normally takes less than a second, and less than 1.6 s among workers on one machine or when all nodes stop together. Leaving takes 13 s at most, closing each part 8 s. Safe to call at any time, and again.
   */
  stop(): Promise<void> {
    this.#stopAsked.abort(new NotRunningError('the node was stopped before it had an address'));
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  /**
   * Reads the settings again by the hook `onReload`, and keys and certificates from their files. Resolves with what has changed, what needs a restart, and
   * what was refused with the old value kept. Waits for `start`. Rejects with {@link NotRunningError}, and with what the hook throws, unless that is a ConfigError.
   */
  async reload(): Promise<ReloadReport> {
    await this.#starting;
    const runner = this.#runner;
    if (runner === undefined) throw new NotRunningError('the node has not been started');
    const { config, problems } = await this.#readSettings();
    const report = await runner.reload(config, problems);
    this.#config = withLiveOptions(this.#config, config);
    const level = report.refused.length > 0 ? 'warn' : 'info';
    for (const text of reloadLines(report)) this.#hooks.logger?.child('reload').log(level, 'reload', { text });
    return report;
  }

  /**
   * Tells the node that your program works, when `appCheck` is `heartbeat`. Call it at least once in each `appCheckInterval`, from where it stops when the
   * program hangs. While none comes, the shards of this node are on others.
   */
  heartbeat(): void {
    this.#runner?.heartbeat();
  }

  /** With problems, the settings stay as they are. */
  async #readSettings(): Promise<{ readonly config: NodeConfig; readonly problems: readonly string[] }> {
    try {
      const settings = (await this.#hooks.onReload?.()) ?? this.#config;
      return { config: 'endpoints' in settings ? settings : resolveNodeConfig(settings), problems: [] };
    } catch (error) {
      if (error instanceof ConfigError) return { config: this.#config, problems: error.problems };
      throw error;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  /** All settings, defaults included; after `start` with the address that the node uses. */
  get config(): NodeConfig {
    return this.#config;
  }

  /** The folder of this node's data; undefined in memory and before `start`. */
  get dataDir(): string | undefined {
    return this.#runner?.dataDir;
  }

  /**
   * In a secured cluster: the certificate of this node, and what checks those of others, for servers and clients of the application, such as
   * `https.createServer(node.tls, …)` and `tls: () => node.tls ?? {}` of a router. Certificates are renewed: read it again for new connections.
   * Undefined in any other cluster, and before `start`.
   */
  get tls(): ClusterTls | undefined {
    const material = this.#runner?.material;
    return material && clusterTls(material);
  }

  /** For servers and tools beside the node. @throws {NotRunningError} before `start`. */
  get handle(): NodeHandle {
    const handle = this.#runner?.handle;
    if (handle === undefined) throw new NotRunningError('the node has not been started');
    return handle;
  }

  /** The state of the node and its cluster. @throws {NotRunningError} before `start`. */
  view(): NodeView {
    return this.handle.view();
  }

  /** Monotonic milliseconds: the clock of all instants in views and events. @throws {NotRunningError} before `start`. */
  now(): number {
    return this.handle.now();
  }

  /** @throws {NotRunningError} before `start`. */
  get id(): NodeId {
    this.#id ??= this.view().id;
    return this.#id;
  }

  get clusterName(): string {
    return this.#config.clusterName;
  }

  /** `Invalid` before `start`. */
  get state(): NodeState {
    return this.#runner?.handle === undefined ? 'Invalid' : this.view().state;
  }

  get role(): NodeRole {
    return this.#runner?.handle === undefined ? 'Unknown' : this.view().role;
  }

  /** Undefined while no leader is known. */
  get leader(): NodeId | undefined {
    return this.#runner?.handle?.view().leader;
  }

  /** Every gossip member, this node included, sorted by name. */
  get members(): readonly MemberView[] {
    return this.#runner?.handle?.view().members ?? [];
  }

  /** Live endpoints of a name (`ep.` may be left out), by node. No promise that they answer. */
  endpoints(name: string): ReadonlyMap<string, Endpoint> {
    return liveEndpoints(this.members, name);
  }

  /** Publishes `ep.<name>`, or withdraws it (undefined). Rejects with TagsTooLargeError, StoppedError: nothing changed. */
  async setEndpoint(name: string, endpoint: Endpoint | undefined): Promise<void> {
    await this.handle.setTags(
      new Map([[endpointTag(name), endpoint === undefined ? undefined : formatEndpoint(endpoint)]]),
    );
  }

  /** Sets and removes (undefined) tags together. Rejects with TagsTooLargeError, StoppedError: nothing changed. */
  async setTags(tags: Readonly<Record<string, string | undefined>>): Promise<void> {
    await this.handle.setTags(new Map(Object.entries(tags)));
  }

  /**
   * Whether this node serves `shard` at this instant, with the fencing token to pass to the storage that it writes to; undefined when it does not. A
   * process may be paused right after the answer: only the token protects against that. `shardOfString` computes the shard of a key.
   * @throws {InvalidArgumentError} when `shard` is no whole number from 0. A shard beyond the map has no owner.
   */
  owns(shard: number, of?: ShardNumbering): Ownership | undefined {
    return ownsOf(this.#runner?.handle, shard, of);
  }

  /**
   * The node that owns the shard of a key by the active map; undefined before the first one. Text and bytes go by `shardOfString` and `shardOfBytes`,
   * integers by `shardOfInteger`: a service that uses another function asks `shards.ownerOf`. @throws {ShardKeyError} for any other key.
   */
  ownerOf(key: ShardKey): NodeId | undefined {
    return ownerOfKey(this.#runner?.handle?.view().shardMap, key);
  }

  readonly shards: ShardReadings = shardReadings(() => this.#runner?.handle);

  /** User events and queries; its calls throw {@link NotRunningError} before `start`. */
  readonly gossip: NodeGossip = new NodeGossip(() => this.handle);

  /**
   * The replicated key-value store, with the semantics of etcd; usable from any node. Writes are retried until their timeout and take effect once;
   * reads are linearizable unless `consistency` says otherwise. Its calls throw {@link NotRunningError} before `start`.
   */
  readonly kv: KvClient = new KvClient(
    askHandle(() => this.handle),
    undefined,
    () => timersOf(this.#runner?.handle),
  );

  /** The public streams; see `NodeStreams`. @throws {NotRunningError} before `start`. */
  get streams(): NodeStreams {
    this.#streams ??= nodeStreams(this.handle);
    return this.#streams;
  }

  /**
   * Members, endpoints, leader and shard map of the cluster, read from this node; `openClusterReader` of `funknode/client` does the same without a node.
   * A `non-member` keeps no shard map: its reader watches a member for that. Close the reader; it ends by itself when the node has stopped.
   * Rejects with {@link NotRunningError} before `start`.
   */
  async openReader(): Promise<ClusterReader> {
    const { handle } = this;
    // Loaded on demand: the watch needs gRPC, which the application's thread does not load otherwise.
    const { readerOfNode } = await import('./node-reader.ts');
    return readerOfNode(handle, () => this.#runner?.material);
  }

  /** All events in order, as one typed union; completes when the node has stopped. The same as `streams.events`. @throws {NotRunningError} before `start`. */
  get events(): Observable<NodeEvent> {
    return this.streams.events;
  }

  /** Events in order, from now on, also across `start`. Returns the function that ends it. */
  subscribe(listener: (event: NodeEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  async #start(): Promise<void> {
    if (this.#stopping !== undefined) throw new NotRunningError('the node has been stopped; create a new one');
    for (let isStarted = false; !isStarted; ) {
      const wait = { signal: this.#stopAsked.signal, tell: (text: string) => this.#report('info', 'network', text) };
      // A node of a test cluster uses no interface of this machine.
      if (!(CREATE_RUNNER in this.#hooks)) this.#config = await withAddress(this.#config, wait);
      this.#stopAsked.signal.throwIfAborted();
      this.#opening = this.#makeRunner();
      this.#runner = await this.#opening;
      isStarted = await this.#startsOnAddress(this.#runner);
    }
  }

  /** False when the machine has lost the chosen address meanwhile: then the node waits for another one. */
  async #startsOnAddress(runner: NodeRunner): Promise<boolean> {
    try {
      await runner.start();
      return true;
    } catch (error) {
      const { code } = error as { readonly code?: unknown };
      if (code !== 'FUNK_ENDPOINT_UNUSABLE' || isOnMachine(this.#config.interface.address)) throw error;
      return false;
    }
  }

  /** Without a logger it becomes a warning of the process: a start that waits must be visible. */
  #report(level: 'info' | 'warn', topic: string, text: string): void {
    const { logger } = this.#hooks;
    if (logger === undefined) process.emitWarning(text, 'FunknodeWarning');
    else logger.child(topic).log(level, topic, { text });
  }

  async #makeRunner(): Promise<NodeRunner> {
    const { logger } = this.#hooks;
    const hooks: NodeRunnerHooks = {
      ...(logger !== undefined && { logger: harmless(logger) }),
      ...hookCalls(this.#hooks),
      onReloadAsked: () => this.reload(),
      onEvent: (event) => {
        for (const listener of this.#listeners) callListener(listener, event);
      },
    };
    const createRunner = (this.#hooks as { readonly [CREATE_RUNNER]?: CreateRunner })[CREATE_RUNNER];
    if (createRunner !== undefined) return createRunner(this.#config, hooks);
    if (this.#config.thread === 'caller') {
      // Loaded only in the thread that runs it: the modules take some 20 MB.
      const { LocalNode } = await import('../local-node.ts');
      return new LocalNode(this.#config, hooks);
    }
    return new ThreadNode(this.#config, hooks);
  }

  async #stop(): Promise<void> {
    const runner = await this.#opening?.catch(() => undefined);
    if (this.#runner?.handle !== undefined) {
      const isAlone = this.members.filter(({ status }) => status === 'alive').length <= 1;
      await settledWithin(this.kv.close(), isAlone ? SESSIONS_CLOSE_MS : SESSIONS_HEAD_START_MS);
    }
    await runner?.stop();
  }
}

/** Errors that the logger throws become uncaught exceptions of the application, as those of its listeners do; the node goes on. */
function harmless(logger: Logger): Logger {
  return {
    log: (level, event, details) => callGuarded(() => logger.log(level, event, details)),
    child: (component) => {
      const child = callGuarded(() => logger.child(component));
      return child === undefined ? harmless(logger) : harmless(child);
    },
  };
}
