/** Exposes a cluster's state as values, streams and observers, either to an external client or within a node. */
import { type ArgumentChecks, callback, checkCall, optional, signal, text } from '../base/arguments.ts';
import { checkArguments } from '../api/checked-methods.ts';
import { checkedShardOf, checkShard, endpointName, signalOptions } from '../api/shared-checks.ts';
import { FunkError } from '../base/errors.ts';
import { Listeners } from '../base/listeners.ts';
import {
  type EndpointFollowOptions,
  endpointChanges,
  type ClosableSource,
  type FollowOptions,
  observeEndpoints,
  clusterStates,
  distinctValues,
} from '../api/watch-iterator.ts';
import { optionFields } from '../io/option-fields.ts';
import { ADDRESSES, optionsWithCredentials } from './client-arguments.ts';
import { type ClusterCredentials, MANAGEMENT_PORT } from './client-options.ts';
import { InvalidEndpointError } from './client-errors.ts';
import { ClusterWatch } from './cluster-watch.ts';
import {
  type ClusterState,
  type ClusterSource,
  endpointTag,
  type ListedEndpoint,
  listEndpoints,
  liveEndpoints,
  ownerOf,
  preferHealthy,
  type SeenMember,
} from '../model/node/cluster-source.ts';
import type { Timers } from '../model/ports/timers.ts';
import { type Endpoint, formatEndpoint, parseEndpoint } from '../model/endpoint.ts';
import type { EndpointChange } from '../model/gossip/endpoint-table.ts';
import type { NodeId, ShardId } from '../model/ids.ts';
import type { ShardKey, ShardNumbering } from '../model/shards/shard-hash.ts';
import type { ShardMap } from '../model/shards/shard-map.ts';
import { guardListener } from '../api/guarded-calls.ts';
import { SystemRandom } from '../io/system-random.ts';
import { defaultCredentials } from './secret-credentials.ts';
import { type GeneratorStream, generatorStream } from '../api/stream.ts';

/** The reader was closed, or its node stopped, while a call was waiting. */
export class ReaderClosedError extends FunkError {
  readonly code = 'FUNK_READER_CLOSED';
}

export interface ReaderOptions {
  /**
   * The name of the cluster. Nodes in other clusters are ignored. Default: the cluster that the first responding node
   * belongs to.
   */
  readonly clusterName?: string;
  /**
   * The credentials for a secured cluster, as returned by `readCredential`. Default: those of the secret in
   * `FUNKNODE_SECRET` or `FUNKNODE_SECRET_FILE`. Without either, the connection is not encrypted.
   */
  readonly credentials?: ClusterCredentials;
}

/** An endpoint and the node that publishes it. */
export interface NamedEndpoint {
  readonly node: string;
  readonly endpoint: Endpoint;
}

/** A reader's dependencies. */
export interface ReaderDependencies {
  readonly source: ClusterSource;
  readonly close: () => Promise<void>;
  /**
   * Returns the `host:port` of the node that the reader is connected to. Returns undefined if it is not connected, or
   * if it reads from a node in this process.
   */
  readonly watched: () => string | undefined;
  /** Returns the authentication error if no node accepts the credentials, and undefined otherwise. */
  readonly refusal?: () => Error | undefined;
}

const following: ArgumentChecks = { options: signalOptions };

/**
 * Provides a cluster's members, endpoints, leader and shard map, both as values and as streams. The reader is not a
 * member of the cluster, and gets its updates from any node that responds. While no node responds, it keeps the last
 * known members and shard map, and reports no leader.
 *
 * ```ts
 * const reader = openClusterReader(['10.0.0.1:7948', '10.0.0.2:7948']);
 * const { endpoint } = await reader.waitForEndpoint('shop');
 * for await (const change of reader.endpointChanges({ name: 'shop' })) console.log(change);
 * ```
 */
export class ClusterReader implements ClosableSource, AsyncDisposable {
  static {
    checkArguments(ClusterReader, {
      rejecting: { ready: following, waitForEndpoint: { name: endpointName, ...following } },
      throwing: {
        subscribe: { listener: callback },
        ownerOf: 'inside',
        shardOf: 'inside',
        endpoints: { name: endpointName },
        endpointList: { name: endpointName },
        clusterStates: following,
        leaders: following,
        memberLists: following,
        shardMaps: following,
        endpointChanges: {
          options: optional(optionFields({ signal: optional(signal), name: optional(endpointName) })),
        },
        observeEndpoints: { listener: callback, options: optional(optionFields({ name: optional(endpointName) })) },
      },
    });
  }

  readonly #deps: ReaderDependencies;
  readonly #listeners: Listeners = new Listeners();
  readonly #unsubscribe: () => void;
  #closing: Promise<void> | undefined;

  /** @internal Applications use {@link openClusterReader} or `FunkNode.openReader`. */
  constructor(deps: ReaderDependencies) {
    this.#deps = deps;
    this.#unsubscribe = deps.source.subscribe(() => this.#listeners.call());
  }

  /**
   * Returns the latest state of the cluster, or undefined until the first node has responded. The same object is
   * returned until something changes.
   */
  clusterState(): ClusterState | undefined {
    return this.#deps.source.clusterState();
  }

  /**
   * Calls `listener` after changes. The listener must return quickly and must not throw. To receive the changes
   * themselves, use the streams. Returns a function that unsubscribes.
   */
  subscribe(listener: () => void): () => void {
    return this.#listeners.add(guardListener('subscribe', listener));
  }

  /** See {@link ClusterSource.timers}. */
  get timers(): Timers | undefined {
    return this.#deps.source.timers;
  }

  get hasEnded(): boolean {
    return this.#closing !== undefined;
  }

  /**
   * The `host:port` of the node that the reader is connected to. It is undefined while the reader is searching for a
   * node, and for a reader opened on a local voter or non-voter.
   */
  get watched(): string | undefined {
    return this.#deps.watched();
  }

  /** The cluster's name, or undefined until the first node has responded. */
  get clusterName(): string | undefined {
    return this.clusterState()?.clusterName;
  }

  /**
   * All gossip members, including those that have recently left or failed, sorted by name. The list is empty until the
   * first node has responded.
   */
  get members(): readonly SeenMember[] {
    return this.clusterState()?.members ?? [];
  }

  /** The leader, or undefined while no leader is known. */
  get leader(): NodeId | undefined {
    return this.clusterState()?.leader;
  }

  /** The active shard map, or undefined if there is none yet. */
  get shardMap(): ShardMap | undefined {
    return this.clusterState()?.shardMap;
  }

  /**
   * Returns a key's shard, using the cluster's hash. It works like `FunkNode.shardOf`. `shardFetch` and `shardCalls`
   * wait for a shard map before they call your shard function, so it can always use this method.
   * @throws {ShardKeyError} if the key is not a string, bytes or a non-negative integer.
   * @throws {NoShardMapError} while `shardMap` is undefined.
   */
  shardOf(key: ShardKey, of?: ShardNumbering): ShardId {
    return checkedShardOf(
      this.shardMap,
      key,
      of,
      () => 'this reader has no shard map yet, so wait for one with shardMaps()',
    );
  }

  /**
   * Returns the owner of `shard` according to the active map, or undefined if there is no map or no such shard. The
   * shard may have moved since the map was received.
   */
  ownerOf(shard: number): NodeId | undefined {
    checkShard(shard);
    return ownerOf(this.clusterState(), shard);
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
   * Streams the cluster's state. Like the reader's other streams, it yields the current
   * value as soon as it is known, and then every change. Changes that occur while the loop body is running are merged
   * into one. A stream ends when the reader is closed, and throws the abort reason if its signal is aborted.
   */
  clusterStates(options?: FollowOptions): GeneratorStream<ClusterState> {
    return generatorStream((given) => clusterStates(this, given), options);
  }

  leaders(options?: FollowOptions): GeneratorStream<NodeId | undefined> {
    return generatorStream((given) => distinctValues(this, (clusterState) => clusterState.leader, given), options);
  }

  memberLists(options?: FollowOptions): GeneratorStream<readonly SeenMember[]> {
    return generatorStream((given) => distinctValues(this, (clusterState) => clusterState.members, given), options);
  }

  shardMaps(options?: FollowOptions): GeneratorStream<ShardMap | undefined> {
    return generatorStream((given) => distinctValues(this, (clusterState) => clusterState.shardMap, given), options);
  }

  /**
   * Yields every current endpoint as `added`, and then the differences from what it has yielded. An endpoint is removed
   * once its member has left or failed. A change in health is not reported: use `memberLists` and `endpointList`.
   */
  endpointChanges(options?: EndpointFollowOptions): GeneratorStream<EndpointChange> {
    return generatorStream((given) => endpointChanges(this, given), options);
  }

  /**
   * Like `endpointChanges`, but delivers the changes to a listener. The listener is never called synchronously. Returns
   * a function that unsubscribes immediately, even when it is called from within the listener. An error thrown by the
   * listener becomes an uncaught exception.
   */
  observeEndpoints(
    listener: (change: EndpointChange) => void,
    options: {
      /** Restricts the results to endpoints with this name. The `ep.` prefix is optional. Default: all endpoints. */
      readonly name?: string;
    } = {},
  ): () => void {
    return observeEndpoints(this, guardListener('observeEndpoints', listener), options);
  }

  /**
   * Resolves with the cluster's state once the first node has responded, which is immediately for a reader opened on a
   * local node. The state may not have a leader or a shard map yet. It waits indefinitely, so pass a signal to
   * limit the wait. Rejects with the signal's abort reason, with {@link ReaderClosedError}, or with
   * {@link CallRefusedError} if the cluster rejects the credentials.
   */
  async ready(options: FollowOptions = {}): Promise<ClusterState> {
    using waiting = this.#untilRefused(options);
    for await (const clusterState of this.clusterStates(waiting)) return clusterState;
    throw new ReaderClosedError('the reader was closed before any node responded');
  }

  /**
   * Resolves with a live endpoint that has this name, as soon as one is available. It prefers a healthy one. The `ep.`
   * prefix is optional. It waits indefinitely, so pass a signal to limit the wait.
   *
   * Rejects with the same errors as `ready`.
   */
  async waitForEndpoint(name: string, options: FollowOptions = {}): Promise<NamedEndpoint> {
    using waiting = this.#untilRefused(options);
    for await (const { members } of this.clusterStates(waiting)) {
      for (const [node, endpoint] of liveEndpoints(preferHealthy(members, name), name)) return { node, endpoint };
    }
    throw new ReaderClosedError(`the reader was closed before any node published ${endpointTag(name)}`);
  }

  /** Ends all streams and observers, and closes the connection. The last known values remain readable. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  /**
   * Returns a signal that also aborts when the cluster rejects the credentials. Otherwise, the caller would wait
   * forever.
   */
  #untilRefused({ signal: given }: FollowOptions): { readonly signal: AbortSignal } & Disposable {
    const stop = new AbortController();
    const onAbort = (): void => stop.abort(given?.reason);
    const checkRefusal = (): void => {
      const refusal = this.#deps.refusal?.();
      if (refusal !== undefined) stop.abort(refusal);
    };
    given?.addEventListener('abort', onAbort, { once: true });
    const end = this.subscribe(checkRefusal);
    if (given?.aborted === true) onAbort();
    checkRefusal();
    return {
      signal: stop.signal,
      [Symbol.dispose]: () => {
        end();
        given?.removeEventListener('abort', onAbort);
      },
    };
  }

  async #close(): Promise<void> {
    this.#unsubscribe();
    await Promise.resolve();
    // `hasEnded` is true at this point, so waking the streams ends them.
    this.#listeners.call();
    this.#listeners.clear();
    await this.#deps.close();
  }
}

/**
 * Opens a reader that connects to one of the given management endpoints and discovers the cluster's other nodes from
 * there. Each address has the form `host:port`. If the port is omitted, it defaults to 7948.
 *
 * The function returns immediately and connects in the background. Use `ready` to wait for the connection. If the node
 * that the reader is connected to fails, the reader switches to another one as soon as the connection closes, or after
 * a few seconds if the node has become unreachable.
 * @throws {InvalidEndpointError} if an address cannot be parsed.
 */
export function openClusterReader(addresses: string | readonly string[], options: ReaderOptions = {}): ClusterReader {
  const checks = optionsWithCredentials({ clusterName: optional(text) });
  checkCall({ addresses: ADDRESSES, options: optional(checks) }, addresses, options);
  const given = typeof addresses === 'string' ? [addresses] : addresses;
  const contacts = given.map((address) => {
    const endpoint = parseEndpoint(address, MANAGEMENT_PORT);
    if (endpoint === undefined || endpoint.port === 0)
      throw new InvalidEndpointError(`"${address}" is not a valid host:port`);
    return formatEndpoint(endpoint);
  });
  if (contacts.length === 0) throw new InvalidEndpointError('no address was given');
  const credentials = options.credentials ?? defaultCredentials();
  const watch = new ClusterWatch({
    contacts: () => contacts,
    random: new SystemRandom(),
    clusterName: options.clusterName,
    credentials: () => credentials,
  });
  watch.start();
  return new ClusterReader({
    source: watch,
    close: () => watch.close(),
    watched: () => watch.stats().watched,
    refusal: () => watch.refusal,
  });
}
