/**
 * Keeps one grpc-js channel per node. A channel is created on demand, and closed when its address is no longer
 * published.
 */
import { type ChannelCredentials, type ChannelInterface, type ChannelOptions, connectivityState } from '@grpc/grpc-js';
import { deadlineIn } from '../../io/deadlines.ts';
import { openChannel } from '../../io/channels/channel.ts';
import { withoutIpServerName } from '../../io/tls/grpc-server-name.ts';
import { formatEndpoint } from '../../model/endpoint.ts';
import { type Grpc, isPackageGrpc } from './grpc-module.ts';
import type { OwnerCache } from './owner-cache.ts';
import { CLUSTER_CHANNEL_OPTIONS } from './cluster-resolver.ts';
import { CALLS_PER_CONNECTION_MAX } from './rotating-policy.ts';

/** The connection timeout. A live host responds within milliseconds, whereas the call's deadline may be much later. */
const CONNECT_MS_MAX = 3_000;

interface OwnerChannel {
  readonly channel: ChannelInterface;
  /** The callbacks that are waiting for the connection attempt. Each is called once with the result. */
  readonly waiting: Set<(isReady: boolean) => void>;
  isWatched: boolean;
  calls: number;
  runningCalls: number;
  /** Whether the channel takes no more calls, and closes when the last one has ended. */
  isRetired: boolean;
}

export interface BorrowedChannel {
  readonly channel: ChannelInterface;
  /** Must be called once, when the call has ended. */
  readonly release: () => void;
}

export class OwnerChannels {
  readonly #owners: OwnerCache;
  readonly #grpc: Grpc;
  readonly #credentials: ChannelCredentials;
  readonly #options: ChannelOptions;
  readonly #open: Map<string, OwnerChannel> = new Map();
  #isClosed = false;

  constructor(owners: OwnerCache, grpc: Grpc, credentials: ChannelCredentials, options: ChannelOptions) {
    this.#grpc = grpc;
    this.#owners = owners;
    this.#credentials = withoutIpServerName(credentials);
    this.#options = { ...CLUSTER_CHANNEL_OPTIONS, ...options };
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  get size(): number {
    return this.#open.size;
  }

  /** Returns the channel to `address` for one call if it is already connected, and undefined otherwise. */
  borrow(address: string): BorrowedChannel | undefined {
    const held = this.#getOrCreate(address);
    if (held.channel.getConnectivityState(true) !== connectivityState.READY) return undefined;
    held.calls += 1;
    held.runningCalls += 1;
    // The application's own copy of grpc-js would not replace a connection that has run out of stream IDs.
    if (held.calls >= CALLS_PER_CONNECTION_MAX) this.#retire(address, held);
    const release = (): void => {
      held.runningCalls -= 1;
      if (held.isRetired && held.runningCalls === 0) held.channel.close();
    };
    return { channel: held.channel, release };
  }

  /**
   * Connects the channel to `address` and calls `settled` once, never synchronously, with true on success or false on
   * failure. Returns a function that cancels the callback.
   */
  connect(address: string, settled: (isReady: boolean) => void): () => void {
    const held = this.#getOrCreate(address);
    held.waiting.add(settled);
    this.#watch(address, held);
    return () => held.waiting.delete(settled);
  }

  /** Closes the channels to addresses that are no longer published, after their calls finish. */
  prune(): void {
    const wanted = new Set([...this.#owners.endpoints().values()].map(formatEndpoint));
    for (const [address, held] of this.#open)
      if (!wanted.has(address) && held.waiting.size === 0) this.#retire(address, held);
  }

  close(): void {
    this.#isClosed = true;
    for (const [address, held] of this.#open) {
      this.#retire(address, held);
      held.waiting.clear();
    }
  }

  /** grpc-js would drop the running calls of a closed channel at its next ping. */
  #retire(address: string, held: OwnerChannel): void {
    this.#open.delete(address);
    held.isRetired = true;
    const { channel } = held;
    if (held.runningCalls === 0 || channel.getConnectivityState(false) !== connectivityState.READY)
      return channel.close();
    // It must not reconnect for the calls that its server has not accepted, because those can go to another node.
    channel.watchConnectivityState(connectivityState.READY, Number.POSITIVE_INFINITY, () => channel.close());
  }

  #getOrCreate(address: string): OwnerChannel {
    const held = this.#open.get(address);
    if (held !== undefined) return held;
    const args = [`dns:///${address}`, this.#credentials, this.#options] as const;
    // This throws if the options are invalid, which this package's channel would report as a failed connection.
    let channel: ChannelInterface = new this.#grpc.Channel(...args);
    // This package's channels depend on the internals of its own version.
    if (isPackageGrpc(this.#grpc)) {
      channel.close();
      channel = openChannel(...args);
    }
    const created: OwnerChannel = {
      channel,
      waiting: new Set(),
      isWatched: false,
      calls: 0,
      runningCalls: 0,
      isRetired: false,
    };
    this.#open.set(address, created);
    return created;
  }

  /** All callers share one connectivity watch, because grpc-js cannot cancel a watch. */
  #watch(address: string, held: OwnerChannel): void {
    if (held.isWatched) return;
    held.isWatched = true;
    const { channel } = held;
    const limit = deadlineIn(CONNECT_MS_MAX);
    const checkState = (): void => {
      const state = this.#open.get(address) === held ? channel.getConnectivityState(true) : connectivityState.SHUTDOWN;
      if (state === connectivityState.READY) return settle(true);
      // The channel keeps retrying in the background, but report a failure so that the caller can choose again and
      // possibly pick another node.
      if (state === connectivityState.SHUTDOWN || state === connectivityState.TRANSIENT_FAILURE) return settle(false);
      channel.watchConnectivityState(state, limit, (error) => (error === undefined ? checkState() : settle(false)));
    };
    const settle = (isReady: boolean): void => {
      held.isWatched = false;
      const waiting = [...held.waiting];
      held.waiting.clear();
      for (const settled of waiting) settled(isReady);
    };
    setImmediate(checkState);
  }
}
