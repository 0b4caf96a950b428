/**
 * Follows the state of a cluster from outside by watching one of its nodes. When that node fails, or knows no leader, it changes to another. The last
 * known state stays until the new node has sent all of its own, so subscribers see no gap.
 */
import { backoffMs } from '../base/backoff.ts';
import { Listeners } from '../base/listeners.ts';
import { type Random, shuffle } from '../base/random.ts';
import type { ClusterState, ClusterSource } from '../model/cluster-source.ts';
import type { ClusterCredentials } from './client-options.ts';
import { connectManagement, type ManagementClient } from './client.ts';
import { CallRefusedError, WrongClusterError } from './client-errors.ts';
import { WatchedCluster } from './watched-cluster.ts';

export interface ClusterWatchOptions {
  /** Addresses to begin with, and to return to when no known node answers. Called for each attempt. */
  readonly contacts: () => readonly string[];
  readonly random: Random;
  /** Asked before each connection: those of a node are renewed. */
  readonly credentials?: () => ClusterCredentials | undefined;
  /** Nodes of other clusters are ignored; the name of the first node that answers unless given. */
  readonly clusterName?: string | undefined;
}

export interface ClusterWatchStats {
  /** The watched node, `host:port`; undefined while it looks for one. */
  readonly watched: string | undefined;
  /** Why the last attempt or watch ended. */
  readonly lastError: Error | undefined;
  /** Number of watches that reached `synced`. */
  readonly watches: number;
}

/** A node nearby answers in milliseconds; there are others to try. */
const CONNECT_TIMEOUT_MS = 1_000;
/** From the connection to `synced`. */
const SYNC_TIMEOUT_MS = 3_000;
/** A lost host is detected after the sum of both. */
const KEEPALIVE = { timeMs: 2_000, timeoutMs: 1_000 };
/** Pause between rounds in which no node answered; doubles, with jitter. */
const ROUND_BACKOFF_MS_MIN = 100;
const ROUND_BACKOFF_MS_MAX = 2_000;
/** Longer than an election. A node that knows no leader for this long may be cut off. */
const LEADERLESS_MS = 3_000;
/** The most node addresses to keep. */
const KNOWN_MAX = 1_000;

export class ClusterWatch implements ClusterSource {
  readonly #options: ClusterWatchOptions;
  readonly #listeners: Listeners = new Listeners();
  /** Management addresses of members that were alive when last seen, those with a map before those without. */
  #known: readonly string[] = [];
  #picture: ClusterState | undefined;
  #running: Promise<void> | undefined;
  #isClosed = false;
  /** Ends the present watch. (AbortSignal.any leaks on Node 20.) */
  #ending: AbortController | undefined;
  #endPause: () => void = () => undefined;
  #watched: string | undefined;
  #lastError: Error | undefined;
  #watches = 0;

  constructor(options: ClusterWatchOptions) {
    this.#options = options;
  }

  /** Begins in the background. */
  start(): void {
    this.#running ??= this.#run();
  }

  /** Ends the watch and closes its connection. The last known state stays readable. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#ending?.abort();
    this.#endPause();
    this.#listeners.clear();
    await this.#running;
  }

  picture(): ClusterState | undefined {
    return this.#picture;
  }

  subscribe(listener: () => void): () => void {
    return this.#listeners.add(listener);
  }

  /** Why no node that answers takes the credentials; undefined if one does, or none answers. */
  get refusal(): Error | undefined {
    return this.#watched === undefined && this.#lastError instanceof CallRefusedError ? this.#lastError : undefined;
  }

  stats(): ClusterWatchStats {
    return { watched: this.#watched, lastError: this.#lastError, watches: this.#watches };
  }

  async #run(): Promise<void> {
    let retries = 0;
    let last: string | undefined;
    while (!this.#isClosed) {
      let hasSynced = false;
      for (const address of this.#candidates(last)) {
        hasSynced = await this.#follow(address);
        last = address;
        // A synced watch has renewed the list of candidates.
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
      await this.#pause(delayMs * (0.5 + this.#options.random.next()));
    }
  }

  /** Known nodes in random order, so that the watchers of a lost node spread; then the contacts; last the node that was just lost. */
  #candidates(last: string | undefined): string[] {
    const heard = [...this.#known];
    shuffle(this.#options.random, heard);
    const all = [...new Set([...heard, ...this.#options.contacts()])];
    return all.length < 2 || last === undefined ? all : [...all.filter((one) => one !== last), last];
  }

  /** Resolves with whether the watch reached `synced`. Never rejects: after any error another node is tried. */
  async #follow(address: string): Promise<boolean> {
    const ending = new AbortController();
    const { signal } = ending;
    this.#ending = ending;
    let client: ManagementClient | undefined;
    const cluster = new WatchedCluster();
    const timers = new WatchTimers((error) => ending.abort(error));
    try {
      const credentials = this.#options.credentials?.();
      client = await connectManagement(address, {
        connectTimeoutMs: CONNECT_TIMEOUT_MS,
        keepalive: KEEPALIVE,
        signal,
        ...(credentials && { credentials }),
      });
      timers.expectSync(address);
      for await (const change of client.watch({ signal })) {
        cluster.take(change);
        this.#checkCluster(cluster);
        if (!cluster.isSynced) continue;
        if (change.kind === 'synced') this.#onSynced(address, timers);
        this.#show(cluster);
        timers.onStatus({ isUseless: isUseless(cluster), hasOthers: this.#known.some((one) => one !== address) });
      }
    } catch (error) {
      if (!this.#isClosed) this.#lastError = error as Error;
    } finally {
      timers.clear();
      client?.close();
      this.#watched = undefined;
    }
    return cluster.isSynced;
  }

  #onSynced(address: string, timers: WatchTimers): void {
    timers.onSynced();
    this.#watched = address;
    this.#watches += 1;
  }

  #show(cluster: WatchedCluster): void {
    this.#picture = cluster.picture(this.#picture);
    const alive = cluster.members.filter((member) => member.serfState === 'alive' && member.managementAddress !== '');
    const keepsMap = alive.filter((member) => member.kind === 'voter' || member.kind === 'non-voter');
    // Seeds and service nodes know the members, but keep no shard map.
    const useful = keepsMap.length > 0 ? keepsMap : alive;
    this.#known = useful.slice(0, KNOWN_MAX).map((member) => member.managementAddress);
    this.#listeners.call();
  }

  /** After a round without an answer: members and map stay, the leader is unknown. */
  #forgetLeader(): void {
    if (this.#picture?.leader === undefined) return;
    this.#picture = { ...this.#picture, leader: undefined };
    this.#listeners.call();
  }

  #checkCluster({ status }: WatchedCluster): void {
    const wanted = this.#options.clusterName ?? this.#picture?.clusterName;
    if (status === undefined || wanted === undefined || status.clusterName === wanted) return;
    throw new WrongClusterError(`${status.nodeId} belongs to cluster "${status.clusterName}", not "${wanted}"`);
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, ms);
      this.#endPause = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }
}

/** The node keeps no shard map or knows no leader: another node may know more. */
function isUseless({ status }: WatchedCluster): boolean {
  return status === undefined || status.kind === 'non-member' || status.leaderId === '';
}

/** Timeouts that end a watch. */
class WatchTimers {
  readonly #end: (error: Error) => void;
  #sync: NodeJS.Timeout | undefined;
  #useless: NodeJS.Timeout | undefined;

  constructor(end: (error: Error) => void) {
    this.#end = end;
  }

  expectSync(address: string): void {
    this.#sync = setTimeout(() => this.#end(new Error(`${address} did not send its state in time`)), SYNC_TIMEOUT_MS);
  }

  onSynced(): void {
    clearTimeout(this.#sync);
  }

  /** A node that knows little is kept when there is no other. */
  onStatus({ isUseless: useless, hasOthers }: { readonly isUseless: boolean; readonly hasOthers: boolean }): void {
    if (useless && hasOthers) {
      this.#useless ??= setTimeout(() => this.#end(new Error('the node has no leader or no shard map')), LEADERLESS_MS);
      return;
    }
    clearTimeout(this.#useless);
    this.#useless = undefined;
  }

  clear(): void {
    clearTimeout(this.#sync);
    clearTimeout(this.#useless);
  }
}
