/**
 * Tracks a cluster's state from outside by watching one of its nodes. If that node fails or does not know of a leader,
 * the watch switches to another node. The last known state is kept until the new node has sent its full state, so
 * subscribers do not see a gap.
 */
import { backoffMs } from '../base/backoff.ts';
import { Listeners } from '../base/listeners.ts';
import { type Random, shuffle } from '../base/random.ts';
import { handshakeOf } from '../io/channels/channel.ts';
import { HomeCluster } from '../io/channels/home-cluster.ts';
import { namedEndpoint } from '../io/host-names.ts';
import type { ClusterState, ClusterSource } from '../model/cluster-source.ts';
import { parseEndpoint } from '../model/endpoint.ts';
import type { ClientConnection } from './client-connection.ts';
import type { ClusterCredentials } from './client-options.ts';
import { ManagementClient, managementEndpoint } from './client.ts';
import { CallRefusedError, WrongClusterError } from './client-errors.ts';
import { type Connected, ConnectionAttempts } from './connection-attempts.ts';
import { openConnection } from './management-calls.ts';
import { identifyNode } from './node-identity.ts';
import { WatchedCluster } from './watched-cluster.ts';

export interface ClusterWatchOptions {
  /**
   * Returns the initial addresses, which are also the fallback if no known node responds. It is called for each
   * attempt.
   */
  readonly contacts: () => readonly string[];
  readonly random: Random;
  /**
   * Returns the credentials. It is called before each connection, because a node's credentials are renewed
   * periodically.
   */
  readonly credentials?: () => ClusterCredentials | undefined;
  /**
   * The expected cluster name. Nodes in other clusters are ignored. Default: the cluster name of the first node that
   * responds.
   */
  readonly clusterName?: string | undefined;
}

export interface ClusterWatchStats {
  /** The watched node as `host:port`, or undefined while the watch is searching for one. */
  readonly watched: string | undefined;
  /** The error that ended the last attempt or watch. */
  readonly lastError: Error | undefined;
  /** The number of watches that reached `synced`. */
  readonly watches: number;
}

/** After this long without a connection, the next node is tried as well. */
const NEXT_NODE_AFTER_MS = 1_000;
/** The total time for a connection attempt that keeps making progress. */
const CONNECT_TIMEOUT_MS = 15_000;
/** The time allowed between connecting and receiving `synced`, in addition to the round trips. */
const SYNC_TIMEOUT_MS = 3_000;
const SYNC_ROUND_TRIPS = 10;
/** The keepalive settings. An unreachable host is detected after `timeMs` plus `timeoutMs`. */
const KEEPALIVE = { timeMs: 2_000, timeoutMs: 1_000 };
/** The back-off after a round of attempts in which no node responded. It doubles each round, with jitter. */
const ROUND_BACKOFF_MS_MIN = 100;
const ROUND_BACKOFF_MS_MAX = 2_000;
/**
 * How long a node may be without a leader before it is assumed to be partitioned. This is longer than an election
 * takes.
 */
const LEADERLESS_TIMEOUT_MS = 3_000;
/** The maximum number of node addresses to keep. */
const KNOWN_MAX = 1_000;
/** The number of known nodes that are checked before the watch moves to another cluster. */
const SURVEYED_MAX = 5;

export class ClusterWatch implements ClusterSource {
  readonly #options: ClusterWatchOptions;
  readonly #home: HomeCluster;
  readonly #attempts: ConnectionAttempts = new ConnectionAttempts(
    (address, signal) => this.#connect(address, signal),
    (error) => {
      this.#lastError = this.#home.rejection ?? error;
      this.#home.rejection = undefined;
    },
  );
  readonly #listeners: Listeners = new Listeners();
  /**
   * The management addresses of members that were alive when last seen. Members that have a shard map are preferred.
   */
  #known: readonly string[] = [];
  #state: ClusterState | undefined;
  #running: Promise<void> | undefined;
  #isClosed = false;
  /** Aborts the current watch. AbortSignal.any is avoided because it leaks on Node.js 20. */
  #watchAborter: AbortController | undefined;
  #watched: string | undefined;
  #lastError: Error | undefined;
  #watches = 0;

  constructor(options: ClusterWatchOptions) {
    this.#options = options;
    this.#home = new HomeCluster({
      endpoints: () => options.contacts().flatMap((contact) => parseEndpoint(contact) ?? []),
      members: () => this.#known.slice(0, SURVEYED_MAX).flatMap((address) => parseEndpoint(address) ?? []),
      identify: identifyNode(
        () => options.credentials?.(),
        () => this.#clusterName,
      ),
    });
  }

  /** Starts watching in the background. */
  start(): void {
    this.#running ??= this.#run();
  }

  /** Stops the watch and closes its connection. The last known state remains readable. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#home.close();
    this.#watchAborter?.abort();
    this.#attempts.cancel();
    this.#listeners.clear();
    await this.#running;
  }

  picture(): ClusterState | undefined {
    return this.#state;
  }

  subscribe(listener: () => void): () => void {
    return this.#listeners.add(listener);
  }

  /**
   * The error returned by nodes that reject the credentials. It is undefined if a node accepts them or no node
   * responds.
   */
  get refusal(): Error | undefined {
    return this.#watched === undefined && this.#lastError instanceof CallRefusedError ? this.#lastError : undefined;
  }

  stats(): ClusterWatchStats {
    return { watched: this.#watched, lastError: this.#lastError, watches: this.#watches };
  }

  get #clusterName(): string | undefined {
    return this.#options.clusterName ?? this.#state?.clusterName;
  }

  async #run(): Promise<void> {
    let retries = 0;
    let last: string | undefined;
    while (!this.#isClosed) {
      const startedAt = performance.now();
      let hasSynced = false;
      for (const address of this.#candidates(last)) {
        const connected = await this.#attempts.connect(address, NEXT_NODE_AFTER_MS);
        if (this.#isClosed) return connected?.connection.close();
        if (connected !== undefined) hasSynced = await this.#follow(connected);
        last = connected?.address ?? address;
        // A synced watch has refreshed the list of candidates, so start over.
        if (hasSynced || this.#isClosed) break;
      }
      if (hasSynced) {
        retries = 0;
        continue;
      }
      if (this.#isClosed) return;
      this.#forgetLeader();
      if (this.refusal !== undefined) this.#listeners.call();
      const delayMs = backoffMs(retries++, ROUND_BACKOFF_MS_MIN, ROUND_BACKOFF_MS_MAX);
      // A round that has waited for timeouts needs no further delay.
      const roundMs = performance.now() - startedAt;
      await this.#attempts.wait(Math.max(0, delayMs * (0.5 + this.#options.random.next()) - roundMs));
    }
  }

  /**
   * Returns the addresses to try: the known nodes, then the contacts, and finally the node that just failed. The known
   * nodes are shuffled, so that the clients of a failed node spread out across the cluster. The known nodes may all
   * have moved, so contacts with a host name are also tried after each connection timeout.
   */
  *#candidates(last: string | undefined): Generator<string> {
    const shuffled = [...this.#known];
    shuffle(this.#options.random, shuffled);
    const contacts = this.#options.contacts();
    const names = contacts.filter((contact) => namedEndpoint(contact) !== undefined);
    const all = [...new Set([...shuffled, ...contacts])];
    const order = all.length < 2 || last === undefined ? all : [...all.filter((one) => one !== last), last];
    let turn = 0;
    for (const address of order) {
      const startedAt = performance.now();
      yield address;
      const hasTimedOut = performance.now() - startedAt >= NEXT_NODE_AFTER_MS / 2;
      if (hasTimedOut && names.length > 0 && !names.includes(address)) yield names[turn++ % names.length] as string;
    }
  }

  async #connect(address: string, signal: AbortSignal): Promise<ClientConnection> {
    const credentials = this.#options.credentials?.();
    const options = {
      timeoutMs: CONNECT_TIMEOUT_MS,
      keepalive: KEEPALIVE,
      signal,
      ...(credentials && { credentials }),
    };
    return await openConnection(managementEndpoint(address), options, this.#home);
  }

  /**
   * Watches one node, and resolves with true if the watch reached `synced`. It never rejects, because any error just
   * means that another node is tried.
   */
  async #follow({ address, connection }: Connected): Promise<boolean> {
    const aborter = new AbortController();
    const { signal } = aborter;
    this.#watchAborter = aborter;
    this.#home.rejection = undefined;
    const client = new ManagementClient(connection);
    const cluster = new WatchedCluster();
    const timers = new WatchTimers((error) => aborter.abort(error));
    try {
      timers.expectSync(address, handshakeOf(connection.client)?.roundTripMs ?? 0);
      for await (const change of client.watch({ signal })) {
        cluster.take(change);
        this.#checkCluster(cluster);
        if (!cluster.isSynced) continue;
        if (change.kind === 'synced') this.#onSynced(address, timers);
        if (!isUseless(cluster)) this.#attempts.cancel();
        this.#publish(cluster);
        timers.onStatus({ isUseless: isUseless(cluster), hasOthers: this.#known.some((one) => one !== address) });
      }
    } catch (error) {
      if (!this.#isClosed) this.#lastError = this.#home.rejection ?? (error as Error);
    } finally {
      timers.clear();
      client.close();
      this.#watched = undefined;
    }
    return cluster.isSynced;
  }

  #onSynced(address: string, timers: WatchTimers): void {
    timers.onSynced();
    this.#watched = address;
    this.#watches += 1;
  }

  #publish(cluster: WatchedCluster): void {
    const before = this.#state?.clusterId;
    this.#state = cluster.picture(this.#state);
    // The watched node takes the reader along if its cluster merges into another.
    if (this.#state?.clusterId !== before) this.#home.id = this.#state?.clusterId ?? this.#home.id;
    const alive = cluster.members.filter((member) => member.serfState === 'alive' && member.managementAddress !== '');
    const keepsMap = alive.filter((member) => member.kind === 'voter' || member.kind === 'non-voter');
    // Seeds and service nodes have the member list, but not the shard map.
    const useful = keepsMap.length > 0 ? keepsMap : alive;
    this.#known = useful.slice(0, KNOWN_MAX).map((member) => member.managementAddress);
    this.#listeners.call();
  }

  /** Marks the leader as unknown after a round in which no node responded. The members and the shard map are kept. */
  #forgetLeader(): void {
    if (this.#state?.leader === undefined) return;
    this.#state = { ...this.#state, leader: undefined };
    this.#listeners.call();
  }

  #checkCluster({ status }: WatchedCluster): void {
    const wanted = this.#clusterName;
    if (status === undefined || wanted === undefined || status.clusterName === wanted) return;
    throw new WrongClusterError(`${status.nodeId} belongs to cluster "${status.clusterName}", not "${wanted}"`);
  }
}

/**
 * Returns true if the node does not keep a shard map or does not know of a leader. Another node may then have better
 * information.
 */
function isUseless({ status }: WatchedCluster): boolean {
  return status === undefined || status.kind === 'non-member' || status.leaderId === '';
}

/** The timeouts that end a watch. */
class WatchTimers {
  readonly #end: (error: Error) => void;
  #sync: NodeJS.Timeout | undefined;
  #switchTimer: NodeJS.Timeout | undefined;

  constructor(end: (error: Error) => void) {
    this.#end = end;
  }

  expectSync(address: string, roundTripMs: number): void {
    const timeoutMs = SYNC_TIMEOUT_MS + SYNC_ROUND_TRIPS * roundTripMs;
    this.#sync = setTimeout(() => this.#end(new Error(`${address} did not send its state in time`)), timeoutMs);
  }

  onSynced(): void {
    clearTimeout(this.#sync);
  }

  /** Schedules a switch to another node if the current one has incomplete information and another is available. */
  onStatus({ isUseless: useless, hasOthers }: { readonly isUseless: boolean; readonly hasOthers: boolean }): void {
    if (useless && hasOthers) {
      this.#switchTimer ??= setTimeout(
        () => this.#end(new Error('the node has no leader or no shard map')),
        LEADERLESS_TIMEOUT_MS,
      );
      return;
    }
    clearTimeout(this.#switchTimer);
    this.#switchTimer = undefined;
  }

  clear(): void {
    clearTimeout(this.#sync);
    clearTimeout(this.#switchTimer);
  }
}
