/**
 * Makes any grpc-js client class, whether generated or dynamically loaded, send each call directly to the owner of its
 * shard. The client gets a channel that chooses the node for each call, and an interceptor that extracts the key from
 * the message.
 */
import {
  type ChannelCredentials,
  type ChannelInterface,
  type ChannelOptions,
  type ClientOptions,
  connectivityState,
  type Deadline,
  InterceptingCall,
  type Interceptor,
  type Metadata,
} from '@grpc/grpc-js';
import type { Random } from '../../base/random.ts';
import { TIMER_MS_MAX } from '../../base/timer-limit.ts';
import type { ChannelCall } from '../../io/channels/resendable-call.ts';
import { remainingMsUntil } from '../../io/deadlines.ts';
import type { ClusterSource } from '../../model/node/cluster-source.ts';
import { type GrpcModule, grpcModuleOf } from './grpc-module.ts';
import { OwnerCache } from './owner-cache.ts';
import { OwnerChannels } from './owner-channels.ts';
import { OWNER_WAIT_TIMEOUT_MS, queueFor } from './retry-rules.ts';
import { type CallFacts, ShardCall, type ShardCallHost } from './shard-call.ts';

/**
 * Returns the shard for a request. It must use the same function as the service, such as
 * `reader.shardOf(key)`.
 */
export type RequestShard = (request: unknown, shardCount: number) => number;

export interface ShardCallsOptions<Credentials extends object = ChannelCredentials> {
  /** The source of the cluster's members and shard map, such as a `ClusterReader`. */
  readonly source: ClusterSource;
  /** The name of the endpoint that the service publishes. The `ep.` prefix is optional. */
  readonly endpoint: string;
  /** The gRPC credentials to use when connecting to the nodes. They can be from any version of grpc-js. */
  readonly credentials: Credentials;
  /**
   * The application's `@grpc/grpc-js` module. Pass it if the application is bundled, and has a different version
   * from this package. Default: the installed copies are found automatically.
   */
  readonly grpc?: GrpcModule;
  /**
   * Functions that compute the shard from a call's first message, keyed by full method name
   * (`/package.Service/Method`). Calls to other methods go to any node, unless their metadata specifies a shard in
   * `funknode-shard`. Default: none.
   */
  readonly shardOf?: Readonly<Record<string, RequestShard>>;
  /**
   * The zone that this program runs in. Requests that any node can serve are sent to nodes whose `zone` tag has this
   * value, unless those nodes are busy. Default: no preference.
   */
  readonly zone?: string;
  /** Whether nodes should redirect requests to the owner instead of forwarding them. Default: false. */
  readonly redirect?: boolean;
  /**
   * The methods that are safe to retry after a broken connection, even though the first attempt may have taken effect.
   * Default: none.
   */
  readonly idempotent?: readonly string[];
  /**
   * The maximum number of calls that can wait for an owner at the same time. Additional calls fail with
   * RESOURCE_EXHAUSTED. Default: 1,000.
   */
  readonly queuedMax?: number;
  /** How long a call waits for a reachable owner, in milliseconds, unless its deadline is earlier. Default: 10,000. */
  readonly waitTimeoutMs?: number;
  /** The gRPC channel options to use when connecting to the nodes. Default: {@link CLUSTER_CHANNEL_OPTIONS}. */
  readonly channelOptions?: ChannelOptions;
  /** The source of randomness for retry jitter. */
  readonly random: Random;
}

export interface ShardCallCounts {
  readonly calls: number;
  /** The number of retries, by reason. */
  readonly retries: Readonly<Record<string, number>>;
  /** The number of calls that were rejected because the queue was full. */
  readonly refused: number;
  /** The number of calls that are waiting. */
  readonly waiting: number;
  /** The number of open channels. */
  readonly channels: number;
}

/**
 * The result of `shardCalls`. Pass its `clientOptions()` to a grpc-js client, whose calls then go to their shards'
 * owners.
 */
export class ShardCalls implements Disposable {
  readonly #options: ShardCallsOptions<object>;
  readonly #owners: OwnerCache;
  readonly #channels: OwnerChannels;
  readonly #host: ShardCallHost;
  readonly #channel: ShardChannel;
  readonly #unsubscribe: () => void;

  constructor(options: ShardCallsOptions<object>) {
    const grpc = grpcModuleOf(options.credentials, options.grpc);
    const credentials = options.credentials as ChannelCredentials;
    this.#options = options;
    this.#owners = new OwnerCache(options.source, options.endpoint, options.zone);
    this.#channels = new OwnerChannels(this.#owners, grpc, credentials, options.channelOptions ?? {});
    this.#host = {
      grpc,
      owners: this.#owners,
      channels: this.#channels,
      queue: queueFor(options),
      redirect: options.redirect ?? false,
      idempotent: new Set(options.idempotent),
      waitTimeoutMs: options.waitTimeoutMs ?? OWNER_WAIT_TIMEOUT_MS,
      random: options.random,
      counts: { calls: 0, refused: 0, retries: new Map() },
    };
    this.#channel = new ShardChannel(this.#host, options.source);
    this.#unsubscribe = options.source.subscribe(() => this.#channels.prune());
  }

  /**
   * Returns the options to pass to a client's constructor. The client then ignores its own address and credentials.
   * Your own `interceptors` run before the routing interceptor. Interceptors passed to an individual call replace all
   * of these, including the routing interceptor, so the key cannot be extracted from such a call. `Options` is
   * the `ClientOptions` type of your version of grpc-js, which is inferred where you pass the result to a constructor.
   */
  clientOptions<Options extends { readonly interceptors?: readonly unknown[] | undefined } = ClientOptions>(own?: {
    /** Your own interceptors, which run before the routing interceptor. Default: none. */
    readonly interceptors?: readonly NonNullable<Options['interceptors']>[number][];
  }): Options;
  /** By default, the result has the type from this package's version of grpc-js. */
  clientOptions(own?: {
    /** Your own interceptors. Default: none. */
    readonly interceptors?: readonly Interceptor[];
  }): ClientOptions;
  clientOptions(own: { readonly interceptors?: readonly Interceptor[] } = {}): ClientOptions {
    return { channelOverride: this.#channel, interceptors: [...(own.interceptors ?? []), this.#interceptor] };
  }

  counts(): ShardCallCounts {
    const { calls, refused, retries } = this.#host.counts;
    const waiting = this.#host.queue.size;
    const channels = this.#channels.size;
    return { calls, refused, retries: Object.fromEntries(retries), waiting, channels };
  }

  /**
   * Rejects waiting calls, and closes the connections once in-flight calls have finished, so cancel your open
   * streams. Calling `close` on a client has the same effect.
   */
  close(): void {
    this.#unsubscribe();
    this.#channel.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  readonly #interceptor: Interceptor = (options, nextCall) => {
    const { path, responseStream } = options.method_definition;
    const find = this.#options.shardOf?.[path];
    let facts: CallFacts | undefined;
    return new InterceptingCall(nextCall(options), {
      start: (metadata, listener, next) => {
        facts = { hasOneResponse: !responseStream, hasKey: find !== undefined, shardOf: undefined };
        factsOf.set(metadata, facts);
        next(metadata, listener);
      },
      sendMessage: (message: unknown, next) => {
        if (facts !== undefined && find !== undefined) facts.shardOf ??= (count) => find(message, count);
        next(message);
      },
    });
  };
}

/**
 * Per-call information, keyed by the call's metadata object because both the interceptor and the channel have access to
 * it.
 */
const factsOf: WeakMap<Metadata, CallFacts> = new WeakMap();

/** The channel that the client uses. It chooses a node separately for each call. */
class ShardChannel implements ChannelInterface {
  readonly #host: ShardCallHost;
  readonly #source: ClusterSource;
  #isClosed = false;

  constructor(host: ShardCallHost, source: ClusterSource) {
    this.#host = host;
    this.#source = source;
  }

  createCall(
    method: string,
    deadline: Deadline,
    host: string | null | undefined,
    parent: unknown,
    flags: unknown,
  ): ChannelCall {
    if (this.#isClosed) throw new Error('the channel has been closed');
    type Arguments = Parameters<ChannelInterface['createCall']>;
    const start = (channel: ChannelInterface): ChannelCall =>
      channel.createCall(method, deadline, host, parent as Arguments[3], flags as Arguments[4]);
    return new ShardCall(this.#host, { method, deadline, start, factsOf: (metadata) => factsOf.get(metadata) });
  }

  close(): void {
    this.#isClosed = true;
    this.#host.channels.close();
    this.#host.queue.retryAll();
  }

  getTarget(): string {
    return `cluster:///${this.#host.owners.tag}`;
  }

  /** Returns READY as soon as any node is available. */
  getConnectivityState(): connectivityState {
    if (this.#isClosed) return connectivityState.SHUTDOWN;
    return this.#host.owners.endpoints().size > 0 ? connectivityState.READY : connectivityState.CONNECTING;
  }

  watchConnectivityState(current: connectivityState, deadline: Date | number, settled: (error?: Error) => void): void {
    const untilMs = Math.min(remainingMsUntil(deadline), TIMER_MS_MAX);
    const end = (error?: Error): void => {
      clearTimeout(timer);
      clearImmediate(first);
      unsubscribe();
      settled(error);
    };
    const timer = setTimeout(() => end(new Error('Deadline passed without connectivity state change')), untilMs);
    const checkState = (): void => {
      if (this.getConnectivityState() !== current) end();
    };
    const unsubscribe = this.#source.subscribe(checkState);
    const first = setImmediate(checkState);
  }

  getChannelzRef(): ReturnType<ChannelInterface['getChannelzRef']> {
    // This channel is not registered with channelz, but the underlying per-node channels are.
    const ref = { kind: 'channel', id: 0, name: this.getTarget() };
    return ref as ReturnType<ChannelInterface['getChannelzRef']>;
  }
}
