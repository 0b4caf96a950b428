/** Reads the state of a cluster, from outside or from a node: values, streams, observers. */
import { type ArgumentChecks, callback, checkCall, fields, optional, signal, text } from '../base/arguments.ts';
import { checkArguments } from '../api/checked-methods.ts';
import { checkShard, endpointName, signalOptions } from '../api/shared-checks.ts';
import { FunkError } from '../base/errors.ts';
import { Listeners } from '../base/listeners.ts';
import {
  type EndpointFollowOptions,
  endpointChanges,
  type EndingSource,
  type FollowOptions,
  observeEndpoints,
  pictures,
  readings,
} from '../api/watch-iterator.ts';
import { MANAGEMENT_PORT } from './client.ts';
import { ADDRESSES, CREDENTIALS } from './client-arguments.ts';
import type { ClusterCredentials } from './client-options.ts';
import { InvalidEndpointError } from './client-errors.ts';
import { ClusterWatch } from './cluster-watch.ts';
import {
  type ClusterState,
  type ClusterSource,
  endpointTag,
  liveEndpoints,
  ownerOf,
  type SeenMember,
} from '../model/cluster-source.ts';
import type { Timers } from '../model/ports/timers.ts';
import { type Endpoint, formatEndpoint, parseEndpoint } from '../model/endpoint.ts';
import type { EndpointChange } from '../model/endpoint-table.ts';
import type { NodeId } from '../model/ids.ts';
import type { ShardMap } from '../model/shard-map.ts';
import { callGuarded } from '../api/guarded-calls.ts';
import { SystemRandom } from '../io/system-random.ts';

/** The reader was closed, or its node has stopped, during the wait. */
export class ReaderClosedError extends FunkError {
  readonly code = 'FUNK_READER_CLOSED';
}

export interface ReaderOptions {
  /**
   * The name of the cluster; nodes of other clusters are ignored. Default: the cluster of the first node that responds.
   */
  readonly clusterName?: string;
  /**
   * The credentials for a secured cluster, as `readCredential` returns them. Default: none, and the connection is not
   * encrypted.
   */
  readonly credentials?: ClusterCredentials;
}

/** An endpoint and who publishes it. */
export interface NamedEndpoint {
  readonly node: string;
  readonly endpoint: Endpoint;
}

/** What a reader is made of. */
export interface ReaderParts {
  readonly source: ClusterSource;
  readonly close: () => Promise<void>;
  /** `host:port` of the node that it reads from; undefined while there is none, and for the node of this process. */
  readonly watched: () => string | undefined;
  /** Why no node takes the credentials; undefined if that is not the cause. */
  readonly refusal?: () => Error | undefined;
}

const following: ArgumentChecks = { options: signalOptions };

/**
 * Members, endpoints, leader and shard map of a cluster, as values and as streams, kept up to date from any node that answers. The reader is no
 * member of the cluster. While no node answers, it keeps the last known values.
 *
 * ```ts
 * const reader = openClusterReader(['10.0.0.1:7948', '10.0.0.2:7948']);
 * const { endpoint } = await reader.waitForEndpoint('shop');
 * for await (const change of reader.endpointChanges({ name: 'shop' })) console.log(change);
 * ```
 */
export class ClusterReader implements EndingSource, AsyncDisposable {
  static {
    checkArguments(ClusterReader, {
      rejecting: { ready: following, waitForEndpoint: { name: endpointName, ...following } },
      throwing: {
        subscribe: { listener: callback },
        ownerOf: 'inside',
        endpoints: { name: endpointName },
        clusterStates: following,
        pictures: following,
        leaders: following,
        memberLists: following,
        shardMaps: following,
        endpointChanges: { options: optional(fields({ signal: optional(signal), name: optional(endpointName) })) },
        observeEndpoints: { listener: callback, options: optional(fields({ name: optional(endpointName) })) },
      },
    });
  }

  readonly #parts: ReaderParts;
  readonly #listeners: Listeners = new Listeners();
  readonly #unsubscribe: () => void;
  #closing: Promise<void> | undefined;

  /** Use {@link openClusterReader}, or `FunkNode.openReader`. */
  constructor(parts: ReaderParts) {
    this.#parts = parts;
    this.#unsubscribe = parts.source.subscribe(() => this.#notify());
  }

  /** The newest state of the cluster; the same object until something changes. Undefined before the first node has answered. */
  clusterState(): ClusterState | undefined {
    return this.#parts.source.picture();
  }

  /** @deprecated Use {@link clusterState}. */
  picture(): ClusterState | undefined {
    return this.clusterState();
  }

  /** Called after changes; it must be quick and must not throw. For the changes themselves see the streams. Returns the function that ends it. */
  subscribe(listener: () => void): () => void {
    return this.#listeners.add(listener);
  }

  /** See {@link ClusterSource.timers}. */
  get timers(): Timers | undefined {
    return this.#parts.source.timers;
  }

  get hasEnded(): boolean {
    return this.#closing !== undefined;
  }

  /** `host:port` of the node that it reads from; undefined while it looks for one, and for a node's own reader. */
  get watched(): string | undefined {
    return this.#parts.watched();
  }

  /** Undefined before the first picture. */
  get clusterName(): string | undefined {
    return this.clusterState()?.clusterName;
  }

  /** Every gossip member, sorted by name; empty before the first picture. */
  get members(): readonly SeenMember[] {
    return this.clusterState()?.members ?? [];
  }

  /** Undefined while nobody is known to lead. */
  get leader(): NodeId | undefined {
    return this.clusterState()?.leader;
  }

  /** The active map; undefined before the first one. */
  get shardMap(): ShardMap | undefined {
    return this.clusterState()?.shardMap;
  }

  /** The owner of `shard` by the active map; undefined when there is no map or no such shard. The shard may have moved since. */
  ownerOf(shard: number): NodeId | undefined {
    checkShard(shard);
    return ownerOf(this.clusterState(), shard);
  }

  /** Live endpoints of a name (`ep.` may be left out), by node. No promise that they answer. */
  endpoints(name: string): ReadonlyMap<string, Endpoint> {
    return liveEndpoints(this.members, name);
  }

  /**
   * The streams are async iterators. Each yields the present value as soon as it is known, then every change; changes during the body of the loop
   * are merged into one. They end when the reader is closed, and throw the reason of an aborted signal.
   */
  clusterStates(options?: FollowOptions): AsyncGenerator<ClusterState, void, undefined> {
    return pictures(this, options);
  }

  /** @deprecated Use {@link clusterStates}. */
  pictures(options?: FollowOptions): AsyncGenerator<ClusterState, void, undefined> {
    return this.clusterStates(options);
  }

  leaders(options?: FollowOptions): AsyncGenerator<NodeId | undefined, void, undefined> {
    return readings(this, (picture) => picture.leader, options);
  }

  memberLists(options?: FollowOptions): AsyncGenerator<readonly SeenMember[], void, undefined> {
    return readings(this, (picture) => picture.members, options);
  }

  shardMaps(options?: FollowOptions): AsyncGenerator<ShardMap | undefined, void, undefined> {
    return readings(this, (picture) => picture.shardMap, options);
  }

  /** Every present endpoint as `added`, then every change. */
  endpointChanges(options?: EndpointFollowOptions): AsyncGenerator<EndpointChange, void, undefined> {
    return endpointChanges(this, options);
  }

  /**
   * The same for a listener, which is never called synchronously. Returns the function that ends it at once, also from within the listener.
   * What a listener throws becomes an uncaught exception.
   */
  observeEndpoints(
    listener: (change: EndpointChange) => void,
    options: {
      /** Reports only endpoints with this name, with or without `ep.`. Default: all endpoints. */
      readonly name?: string;
    } = {},
  ): () => void {
    return observeEndpoints(this, listener, options);
  }

  /**
   * Resolves with the first picture. Waits for as long as it takes: give a signal. Rejects with its reason, {@link ReaderClosedError}, or
   * {@link CallRefusedError} if the cluster does not take the credentials.
   */
  async ready(options: FollowOptions = {}): Promise<ClusterState> {
    using waiting = this.#untilRefused(options);
    for await (const picture of this.clusterStates(waiting)) return picture;
    throw new ReaderClosedError('the reader was closed before any node responded');
  }

  /**
   * Resolves with a live endpoint of this name (`ep.` may be left out), as soon as there is one. Waits for as long as it takes: give a signal.
   * Rejects as `ready` does.
   */
  async waitForEndpoint(name: string, options: FollowOptions = {}): Promise<NamedEndpoint> {
    using waiting = this.#untilRefused(options);
    for await (const { members } of this.clusterStates(waiting)) {
      for (const [node, endpoint] of liveEndpoints(members, name)) return { node, endpoint };
    }
    throw new ReaderClosedError(`the reader was closed before any node published ${endpointTag(name)}`);
  }

  /** Ends streams and observers, and closes its connection. Readings stay. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  /** Whoever waits for a cluster that refuses him would wait for ever. */
  #untilRefused({ signal: given }: FollowOptions): { readonly signal: AbortSignal } & Disposable {
    const stop = new AbortController();
    const onAbort = (): void => stop.abort(given?.reason);
    const look = (): void => {
      const refusal = this.#parts.refusal?.();
      if (refusal !== undefined) stop.abort(refusal);
    };
    given?.addEventListener('abort', onAbort, { once: true });
    const end = this.subscribe(look);
    if (given?.aborted === true) onAbort();
    look();
    return {
      signal: stop.signal,
      [Symbol.dispose]: () => {
        end();
        given?.removeEventListener('abort', onAbort);
      },
    };
  }

  /** What a listener throws becomes an uncaught exception; the source goes on. */
  #notify(): void {
    callGuarded(() => this.#listeners.call());
  }

  async #close(): Promise<void> {
    this.#unsubscribe();
    await Promise.resolve();
    // `hasEnded` is true now: this wakes the streams, which end.
    this.#notify();
    this.#listeners.clear();
    await this.#parts.close();
  }
}

/**
 * Reads a cluster through the management endpoints of some of its nodes (`host:port`, or a host for port 7948); it learns the others from them.
 * Returns at once and connects in the background; `ready` waits for that. When the node that it reads from fails, it changes to another within
 * milliseconds. @throws {InvalidEndpointError} when an address cannot be parsed.
 */
export function openClusterReader(addresses: string | readonly string[], options: ReaderOptions = {}): ClusterReader {
  const checks = fields({ clusterName: optional(text), credentials: optional(CREDENTIALS) });
  checkCall({ addresses: ADDRESSES, options: optional(checks) }, addresses, options);
  const given = typeof addresses === 'string' ? [addresses] : addresses;
  const contacts = given.map((address) => {
    const endpoint = parseEndpoint(address, MANAGEMENT_PORT);
    if (endpoint === undefined || endpoint.port === 0)
      throw new InvalidEndpointError(`"${address}" is not a valid host:port`);
    return formatEndpoint(endpoint);
  });
  if (contacts.length === 0) throw new InvalidEndpointError('no address was given');
  const watch = new ClusterWatch({
    contacts: () => contacts,
    random: new SystemRandom(),
    clusterName: options.clusterName,
    credentials: () => options.credentials,
  });
  watch.start();
  return new ClusterReader({
    source: watch,
    close: () => watch.close(),
    watched: () => watch.stats().watched,
    refusal: () => watch.refusal,
  });
}
