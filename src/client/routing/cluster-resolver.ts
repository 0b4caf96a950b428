/**
 * Resolves `cluster:///ep.name` to all live endpoints with that name for grpc-js clients, and tracks changes. It uses
 * the experimental resolver interface of grpc-js (grpc-node #719), and its test fails if that interface changes.
 *
 * A resolver must call its listener **only when the list of addresses has changed**. grpc-js resolves again whenever a
 * connection is lost. If it received an unchanged list, it would immediately reconnect and resolve again, looping
 * endlessly while a server is down.
 */
import { type ChannelOptions, experimental, Metadata, status } from '@grpc/grpc-js';
import { checkCall } from '../../base/arguments.ts';
import { Listeners } from '../../base/listeners.ts';
import { type ClusterState, type ClusterSource, endpointTag, liveEndpoints } from '../../model/cluster-source.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { TAG_ZONE } from '../../model/tags.ts';
import { CLUSTER_SCHEME as SCHEME_ARGUMENTS } from './routing-arguments.ts';
import { ResolverInterfaceError, SchemeTakenError } from './errors.ts';

export const CLUSTER_SCHEME = 'cluster';

/** The default service config, used unless the channel sets its own `grpc.service_config`. */
const ROUND_ROBIN = { loadBalancingConfig: [{ round_robin: {} }], methodConfig: [] };

export interface ClusterSchemeOptions {
  /**
   * Distinguishes clusters if a process uses several. For example, `cluster://east/ep.shop` uses the source that was
   * registered with the authority `east`. Default: empty, as in `cluster:///ep.shop`.
   */
  readonly authority?: string;
  /**
   * The zone that this program runs in. Channels use only nodes whose `zone` tag has this value, as long as one of them
   * is alive and publishes the endpoint. Default: no preference.
   */
  readonly zone?: string;
}

/** Default channel options, tuned for nodes that frequently join and leave. A channel's own options take precedence. */
export const CLUSTER_CHANNEL_OPTIONS: Readonly<ChannelOptions> = {
  // A killed node restarts within seconds, so the back-off must not grow to minutes.
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1_000,
  // Without keepalive pings, a connection to an unreachable host would appear to be alive for many minutes.
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 3_000,
  // Closing one channel must not affect others.
  'grpc.use_local_subchannel_pool': 1,
  'grpc.enable_http_proxy': 0,
};

/** Holds the source for one URI authority. A channel may be created before the source is set, and may outlive it. */
class Slot {
  readonly #listeners: Listeners = new Listeners();
  #source: ClusterSource | undefined;
  #unsubscribe: () => void = () => undefined;
  zone: string | undefined;

  get source(): ClusterSource | undefined {
    return this.#source;
  }

  follow(source: ClusterSource, zone: string | undefined): void {
    this.#source = source;
    this.zone = zone;
    this.#unsubscribe = source.subscribe(() => this.#listeners.call());
    this.#listeners.call();
  }

  forget(): void {
    this.#unsubscribe();
    this.#source = undefined;
  }

  subscribe(listener: () => void): () => void {
    return this.#listeners.add(listener);
  }
}

/**
 * The slots, keyed by URI authority. This map is global because grpc-js allows only one resolver per scheme in a
 * process.
 */
const slots: Map<string, Slot> = new Map();

/**
 * Registers `source` with grpc-js as the resolver for `cluster:///ep.name` (and `cluster:///name`) in this process.
 * Calls on a channel wait until the source has data, or until their deadline. Returns a function that unregisters the
 * source. After that, channels keep their current addresses until another source is registered.
 * @throws {SchemeTakenError} if another source is already registered for this authority.
 * @throws {ResolverInterfaceError} if the resolver interface of grpc-js has changed.
 */
export function serveClusterScheme(source: ClusterSource, options: ClusterSchemeOptions = {}): () => void {
  checkCall(SCHEME_ARGUMENTS, source, options);
  const { authority = '', zone } = options;
  registerScheme();
  const slot = slotOf(authority);
  if (slot.source !== undefined) {
    throw new SchemeTakenError(`${CLUSTER_SCHEME}://${authority}/ is already registered with another source`);
  }
  slot.follow(source, zone);
  return () => {
    if (slot.source === source) slot.forget();
  };
}

/** Registers the resolver with grpc-js. It is safe to call this more than once. */
function registerScheme(): void {
  if (typeof experimental?.registerResolver !== 'function') {
    throw new ResolverInterfaceError('this version of @grpc/grpc-js has no experimental.registerResolver');
  }
  experimental.registerResolver(CLUSTER_SCHEME, ClusterResolver);
}

function slotOf(authority: string): Slot {
  const held = slots.get(authority) ?? new Slot();
  slots.set(authority, held);
  return held;
}

class ClusterResolver implements experimental.Resolver {
  readonly #slot: Slot;
  readonly #tag: string;
  readonly #listener: experimental.ResolverListener;
  readonly #serviceConfig: Parameters<experimental.ResolverListener>[2];
  #unsubscribe: (() => void) | undefined;
  #scheduled: NodeJS.Immediate | undefined;
  /** The most recently reported addresses, sorted, or undefined before the first report. */
  #lastReported: string | undefined;

  constructor(target: experimental.GrpcUri, resolverListener: experimental.ResolverListener, options: ChannelOptions) {
    this.#slot = slotOf(target.authority ?? '');
    this.#tag = endpointTag(target.path);
    this.#listener = resolverListener;
    const isChosen = options['grpc.service_config'] !== undefined;
    this.#serviceConfig = isChosen ? null : experimental.statusOrFromValue(ROUND_ROBIN);
  }

  static getDefaultAuthority(target: experimental.GrpcUri): string {
    return target.path;
  }

  /**
   * grpc-js calls this initially, and then repeatedly while a connection is down. The listener must not be called
   * synchronously.
   */
  updateResolution(): void {
    if (this.#unsubscribe !== undefined) return;
    this.#unsubscribe = this.#slot.subscribe(() => this.#scheduleResolve());
    this.#scheduleResolve();
  }

  /** A channel that becomes idle destroys its resolver, and later reactivates it by calling `updateResolution`. */
  destroy(): void {
    this.#unsubscribe?.();
    this.#unsubscribe = undefined;
    clearImmediate(this.#scheduled);
    this.#scheduled = undefined;
    this.#lastReported = undefined;
  }

  #scheduleResolve(): void {
    this.#scheduled ??= setImmediate(() => {
      this.#scheduled = undefined;
      this.#resolveNow();
    });
  }

  #resolveNow(): void {
    const picture = this.#slot.source?.picture();
    if (picture === undefined) return;
    const near = picture.members.filter(({ tags }) => tags.get(TAG_ZONE) === this.#slot.zone);
    const inZone = this.#slot.zone === undefined ? [] : distinctEndpoints(near, this.#tag);
    const endpoints = inZone.length > 0 ? inZone : distinctEndpoints(picture.members, this.#tag);
    const addressList = endpoints.map(formatEndpoint).join(' ');
    if (addressList === this.#lastReported) return;
    const before = this.#lastReported;
    this.#lastReported = addressList;
    if (endpoints.length > 0 || (before ?? '') !== '') {
      const addresses = endpoints.map(({ host, port }) => ({ addresses: [{ host, port }] }));
      this.#listener(experimental.statusOrFromValue(addresses), {}, this.#serviceConfig, '');
    }
    // Also report an error. With only an empty list, calls would wait until their deadlines with no explanation.
    if (endpoints.length === 0) this.#listener(noEndpointsError(this.#tag), {}, this.#serviceConfig, '');
  }
}

function noEndpointsError(tag: string): ReturnType<typeof experimental.statusOrFromError<experimental.Endpoint[]>> {
  const details = `no live node of the cluster publishes ${tag}`;
  return experimental.statusOrFromError({ code: status.UNAVAILABLE, details, metadata: new Metadata() });
}

/** Returns each address once, even if several nodes publish it. */
function distinctEndpoints(members: ClusterState['members'], tag: string): Endpoint[] {
  const byText = new Map<string, Endpoint>();
  for (const endpoint of liveEndpoints(members, tag).values()) byText.set(formatEndpoint(endpoint), endpoint);
  return [...byText].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, endpoint]) => endpoint);
}
