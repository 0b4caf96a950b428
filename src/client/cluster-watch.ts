/**
 * Tracks a cluster's state from outside by watching one of its nodes. If that node fails or does not know of a leader,
 * the watch switches to another node. The last known state is kept until the new node has sent its full state, so
 * subscribers do not see a gap.
 */
import type { Client } from '@grpc/grpc-js';
import { backoffMs, withJitter } from '../base/backoff.ts';
import { Listeners } from '../base/listeners.ts';
import { type Random, shuffle } from '../base/random.ts';
import { handshakeOf } from '../io/channels/channel.ts';
import { HomeCluster, type Identify } from '../io/channels/home-cluster.ts';
import { namedEndpoint } from '../io/host-names.ts';
import { withoutContext } from '../io/no-context.ts';
import type { ClusterState, ClusterSource } from '../model/node/cluster-source.ts';
import { formatEndpoint, parseEndpoint } from '../model/endpoint.ts';
import { TAG_CA } from '../model/gossip/tags.ts';
import { isNodeFull, retryWhileBusy } from './busy-nodes.ts';
import type { ClusterMember } from './client-messages.ts';
import type { ClientConnection } from './client-connection.ts';
import { withHosts } from '../io/tls/secure-options.ts';
import { type ClusterCredentials, managementEndpoint } from './client-options.ts';
import { ManagementClient } from './client.ts';
import { CallRefusedError, WrongClusterError } from './client-errors.ts';
import { type Connected, ConnectionAttempts } from './connection-attempts.ts';
import { CurrentCredentials } from './current-credentials.ts';
import { openConnection } from './management-calls.ts';
import { identifyNode } from './node-identity.ts';
import { runtimeName } from '../io/runtime.ts';
import { NodeSearch } from './node-search.ts';
import { WatchedCluster } from './watched-cluster.ts';
import { emitWarning } from '../io/process-warning.ts';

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
/** The average additional time for a node that has accepted the connection. */
const BUSY_NODE_MS = 3_000;
/** The total time for a connection attempt that keeps making progress. */
const CONNECT_TIMEOUT_MS = 30_000;
/** This share of the attempts allows for a slow TCP handshake. The others notice the end of an outage sooner. */
const SLOW_LINK_SHARE = 0.25;
const SLOW_LINK_STEP_MS = 10_000;
/** The readers of a failed node reconnect at random times within this period. */
const RECONNECT_JITTER_MS = 200;
/** The time allowed between connecting and receiving `synced`, in addition to the round trips. */
const SYNC_TIMEOUT_MS = 15_000;
const SYNC_ROUND_TRIPS = 10;
/** Other runtimes may not count the bytes of a socket that carries HTTP/2, so they rely on the timeout of the pings. */
const DETECTS_SILENCE: boolean = runtimeName() === 'Node.js';
/** Pings keep a live node from being silent for `SILENCE_MS`. */
const KEEPALIVE = { timeMs: 2_000, timeoutMs: DETECTS_SILENCE ? 20_000 : 1_000 };
const SILENCE_MS = 3_000;
/** The back-off after a round of attempts in which no node responded. It doubles each round, with jitter. */
const ROUND_BACKOFF_MS_MIN = 100;
const ROUND_BACKOFF_MS_MAX = 2_000;
/** The same if a node was full, because each attempt then costs it a handshake. */
const FULL_BACKOFF_MS_MIN = 500;
const FULL_BACKOFF_MS_MAX = 10_000;
/** How long a reader may be without a node before it warns. */
const STALE_AFTER_MS = 30_000;
/** The maximum number of node addresses to keep. */
const KNOWN_MAX = 1_000;
/** The number of known nodes that are checked before the watch moves to another cluster. */
const SURVEYED_MAX = 5;

export class ClusterWatch implements ClusterSource {
  readonly #options: ClusterWatchOptions;
  readonly #home: HomeCluster;
  readonly #identify: Identify;
  readonly #credentials: CurrentCredentials;
  readonly #attempts: ConnectionAttempts = new ConnectionAttempts(
    (...attempt) => this.#connect(...attempt),
    (error) => {
      this.#onError(error);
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
  /** Aborts the current watch. */
  #watchAborter: AbortController | undefined;
  #watched: string | undefined;
  #lastError: Error | undefined;
  #watches = 0;
  #failedRounds = 0;
  /** Whether a node has been full in the current round. */
  #hasMetFullNode = false;
  /** When to warn that there are no updates, or Infinity after the warning. */
  #warnAt: number = performance.now() + STALE_AFTER_MS;
  /** The connection for which the last watch was ended. */
  #betterNode: Connected | undefined;

  constructor(options: ClusterWatchOptions) {
    this.#options = options;
    this.#identify = identifyNode(
      () => options.credentials?.(),
      () => this.#clusterName,
      () => this.#home.id,
    );
    this.#credentials = new CurrentCredentials(options.credentials?.(), {
      nodes: () =>
        [this.#watched ?? '', ...options.contacts(), ...this.#known].flatMap((one) => parseEndpoint(one) ?? []),
      mayBeRotating: () =>
        this.#state?.members.some(({ tags }) => tags.has(TAG_CA)) === true || this.#watched === undefined,
    });
    this.#home = new HomeCluster({
      endpoints: () => options.contacts().flatMap((contact) => parseEndpoint(contact) ?? []),
      members: () => this.#known.slice(0, SURVEYED_MAX).flatMap((address) => parseEndpoint(address) ?? []),
      identify: this.#identify,
      spreadsLoad: true,
    });
  }

  /** Starts watching in the background. */
  start(): void {
    this.#running ??= withoutContext(() => this.#run());
  }

  /** Stops the watch and closes its connection. The last known state remains readable. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#home.close();
    this.#credentials.close();
    this.#watchAborter?.abort();
    this.#attempts.cancel();
    this.#listeners.clear();
    await this.#running;
  }

  clusterState(): ClusterState | undefined {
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
    const error = this.#lastError;
    if (this.#watched !== undefined || !(error instanceof CallRefusedError)) return undefined;
    return isNodeFull(error) || error.status === 'UNAVAILABLE' ? undefined : error;
  }

  stats(): ClusterWatchStats {
    return { watched: this.#watched, lastError: this.#lastError, watches: this.#watches };
  }

  get #clusterName(): string | undefined {
    return this.#options.clusterName ?? this.#state?.clusterName;
  }

  async #run(): Promise<void> {
    const { random } = this.#options;
    let last: string | undefined;
    while (!this.#isClosed) {
      const startedAt = performance.now();
      let hasSynced = false;
      this.#hasMetFullNode = false;
      for (const address of this.#candidates(last)) {
        let connected = await this.#attempts.connect(address, NEXT_NODE_AFTER_MS, BUSY_NODE_MS * (0.5 + random.next()));
        last = address;
        while (connected !== undefined) {
          if (this.#isClosed) return connected.connection.close();
          last = connected.address;
          hasSynced = await this.#follow(connected);
          connected = this.#betterNode;
          this.#betterNode = undefined;
        }
        // A synced watch has refreshed the list of candidates, so start over.
        if (hasSynced || this.#isClosed) break;
      }
      if (!hasSynced && !this.#isClosed) this.#onRoundFailed();
      if (this.#isClosed) return;
      await this.#attempts.wait(hasSynced ? RECONNECT_JITTER_MS * random.next() : this.#roundBackoffMs(startedAt));
    }
  }

  #onError(error: Error): void {
    this.#lastError = this.#home.rejection ?? error;
    this.#hasMetFullNode ||= isNodeFull(error);
  }

  #onRoundFailed(): void {
    this.#failedRounds += 1;
    this.#forgetLeader();
    if (this.refusal !== undefined) this.#listeners.call();
    if (this.#lastError !== undefined) this.#warnIfStale(this.#lastError.message);
  }

  #warnIfStale(cause: string): void {
    if (performance.now() < this.#warnAt) return;
    this.#warnAt = Number.POSITIVE_INFINITY;
    emitWarning(`a cluster reader gets no updates, and keeps its last known state while it retries: ${cause}`, {
      /** A warning that a reader has had no updates for 30 s. It keeps its last known state, and retries. */
      code: 'FUNK_READER_STALE',
    });
  }

  #roundBackoffMs(startedAt: number): number {
    const retries = this.#failedRounds - 1;
    const random = this.#options.random.next();
    if (this.#hasMetFullNode) return withJitter(backoffMs(retries, FULL_BACKOFF_MS_MIN, FULL_BACKOFF_MS_MAX), random);
    // A round that has waited for timeouts needs no further delay.
    const roundMs = performance.now() - startedAt;
    return Math.max(0, withJitter(backoffMs(retries, ROUND_BACKOFF_MS_MIN, ROUND_BACKOFF_MS_MAX), random) - roundMs);
  }

  #shuffled(addresses: readonly string[]): string[] {
    const copy = [...addresses];
    shuffle(this.#options.random, copy);
    return copy;
  }

  /**
   * Returns the addresses to try: the contacts that are known to be alive, the other known nodes, the other contacts,
   * and finally the node that just failed. Each group is shuffled, so that readers spread out. The known nodes may all
   * have moved, so contacts with a host name are also tried after each connection timeout.
   */
  *#candidates(last: string | undefined): Generator<string> {
    const contacts = this.#shuffled(this.#options.contacts());
    const names = contacts.filter((contact) => namedEndpoint(contact) !== undefined);
    const alive = contacts.filter((contact) => this.#countKnownAt(contact) > 0);
    const all = [...new Set([...alive, ...this.#shuffled(this.#known), ...contacts])];
    const order =
      all.length < 2 || last === undefined || this.#countKnownAt(last) > 1
        ? all
        : [...all.filter((one) => one !== last), last];
    let turn = 0;
    for (const address of order) {
      const startedAt = performance.now();
      yield address;
      const hasTimedOut = performance.now() - startedAt >= NEXT_NODE_AFTER_MS / 2;
      if (hasTimedOut && names.length > 0 && !names.includes(address)) yield names[turn++ % names.length] as string;
    }
  }

  /** Returns how many of the known nodes an address or a host name leads to. */
  #countKnownAt(contact: string): number {
    const at = parseEndpoint(contact);
    if (at === undefined) return 0;
    const hosts = [at.host, ...(this.#home.addresses.get(at.host) ?? [])];
    return hosts.filter((host) => this.#known.includes(formatEndpoint({ ...at, host }))).length;
  }

  /** Returns true if only chance has made a new reader try this address before the one that is listed first. */
  #isRandomStart(address: string): boolean {
    return this.#state === undefined && this.#failedRounds === 0 && address !== this.#options.contacts()[0];
  }

  async #connect(
    address: string,
    signal: AbortSignal,
    onConnecting: (client: Client) => void,
  ): Promise<ClientConnection> {
    const credentials = this.#options.credentials?.();
    const hosts = [address, ...this.#options.contacts()].map((one) => managementEndpoint(one).host);
    const allowsSlowLink = this.#options.random.next() < SLOW_LINK_SHARE;
    const options = {
      timeoutMs: CONNECT_TIMEOUT_MS,
      ...(allowsSlowLink && { connectTimeoutMs: SLOW_LINK_STEP_MS }),
      keepalive: KEEPALIVE,
      signal,
      ...(credentials && { credentials: withHosts(credentials, hosts) }),
    };
    return await openConnection(managementEndpoint(address), options, this.#home, onConnecting);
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
    const cluster: WatchedCluster = new WatchedCluster(() => this.#publish(cluster));
    const handshake = handshakeOf(connection.client);
    const syncMs = SYNC_TIMEOUT_MS + SYNC_ROUND_TRIPS * (handshake?.roundTripMs ?? 0);
    const syncTimer = setTimeout(() => aborter.abort(new Error(`${address} did not send its state in time`)), syncMs);
    let search: NodeSearch | undefined;
    const watch = async (): Promise<void> => {
      // A renewal replaces the connection's client, but the watch stays on this one.
      const carrier = connection.client;
      for await (const change of client.watch({ signal })) {
        cluster.take(change);
        this.#checkCluster(cluster);
        if (!cluster.isSynced) continue;
        if (isUseless(cluster) && this.#isRandomStart(address)) return;
        clearTimeout(syncTimer);
        if (change.kind === 'synced') {
          if (DETECTS_SILENCE) (handshakeOf(carrier) ?? handshake)?.closeWhenSilent(SILENCE_MS);
          this.#onSynced(address);
        }
        this.#publish(cluster);
        this.#credentials.onUse();
        const isBestAvailable = this.#hasMetFullNode && cluster.status?.leaderId !== '';
        if (isUseless(cluster) && !isBestAvailable) search ??= this.#searchBetterNode(address, cluster, aborter);
        else {
          search?.cancel();
          search = undefined;
        }
      }
    };
    try {
      await retryWhileBusy(watch, SYNC_TIMEOUT_MS, signal);
    } catch (error) {
      if (!this.#isClosed) this.#onError(error as Error);
      if (isNodeFull(error) && !cluster.isSynced) await this.#listOtherNodes(client, signal);
    } finally {
      clearTimeout(syncTimer);
      search?.cancel();
      if (cluster.isSynced) this.#warnAt = performance.now() + STALE_AFTER_MS;
      cluster.close();
      client.close();
      this.#watched = undefined;
    }
    return cluster.isSynced && this.#state !== undefined;
  }

  /** A full node may be the only one whose address the reader has. */
  async #listOtherNodes(client: ManagementClient, signal: AbortSignal): Promise<void> {
    const list = await client.members({}, { signal }).catch(() => undefined);
    if (list !== undefined) this.#learnNodes(list.members);
  }

  /** In a partition, the nodes that have the leader are the ones that the watched node takes for failed. */
  #searchBetterNode(watched: string, cluster: WatchedCluster, watch: AbortController): NodeSearch {
    const candidates = (): string[] => {
      const failed = cluster.members.filter((member) => member.serfState === 'failed' && keepsMap(member));
      const lists = [this.#options.contacts(), this.#known, failed.map((member) => member.managementAddress)];
      // A non-member that has a leader is left only for a node that is known to keep the map.
      const useful = cluster.status?.leaderId === '' ? lists : [this.#known];
      const all = new Set(interleave(useful.map((list) => this.#shuffled(list))));
      // A host name may lead to another node next time.
      return [...all].filter((one) => one !== '' && (one !== watched || namedEndpoint(one) !== undefined));
    };
    this.#warnAt = performance.now() + STALE_AFTER_MS;
    return new NodeSearch({
      random: this.#options.random,
      candidates,
      onRoundFailed: () => {
        if (cluster.status?.leaderId === '' && this.#state?.shardMap !== undefined)
          this.#warnIfStale('no node that it can reach has a leader');
      },
      open: async (address, signal, onConnecting) => {
        const connection = await this.#connect(address, signal, onConnecting);
        if (cluster.status?.kind === 'non-member' && this.#known.includes(address)) return connection;
        const check = new AbortController();
        const timer = setTimeout(() => check.abort(), SYNC_TIMEOUT_MS);
        signal.addEventListener('abort', () => check.abort());
        try {
          await this.#identify(connection.client, check.signal, true);
          return connection;
        } catch (error) {
          connection.close();
          throw error;
        } finally {
          clearTimeout(timer);
        }
      },
      onFound: (connected) => {
        this.#betterNode = connected;
        watch.abort(new Error('the node has no leader or no shard map'));
      },
    });
  }

  #onSynced(address: string): void {
    this.#attempts.cancel();
    this.#failedRounds = 0;
    this.#watched = address;
    this.#watches += 1;
  }

  #publish(cluster: WatchedCluster): void {
    const before = this.#state?.clusterId;
    this.#state = cluster.clusterState(this.#state);
    // The watched node takes the reader along if its cluster merges into another.
    if (this.#state?.clusterId !== before) this.#home.id = this.#state?.clusterId ?? this.#home.id;
    this.#learnNodes(cluster.members);
    this.#listeners.call();
  }

  #learnNodes(members: readonly ClusterMember[]): void {
    const alive = members.filter((member) => member.serfState === 'alive' && member.managementAddress !== '');
    // Seeds and service nodes have the member list, but not the shard map.
    const useful = alive.some(keepsMap) ? alive.filter(keepsMap) : alive;
    this.#known = useful.slice(0, KNOWN_MAX).map((member) => member.managementAddress);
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

function interleave(lists: readonly (readonly string[])[]): string[] {
  const length = Math.max(...lists.map((list) => list.length));
  return Array.from({ length }, (_, index) => lists.flatMap((list) => list[index] ?? [])).flat();
}

function keepsMap({ kind }: ClusterMember): boolean {
  return kind === 'voter' || kind === 'non-voter';
}
