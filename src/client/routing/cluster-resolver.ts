/**
 * Resolves `cluster:///ep.name` for clients of grpc-js to all live endpoints of that name, and follows changes. Only this file uses the resolver
 * interface of grpc-js, which is experimental (grpc-node #719); its test fails when that has changed.
 *
 * A resolver must call its listener **only when the list of addresses has changed**. grpc-js resolves again whenever a connection is lost, and
 * after an unchanged list it would reconnect and resolve again at once, in an endless loop while a server is down.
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

/** Round robin, unless the channel has a `grpc.service_config` of its own. */
const ROUND_ROBIN = { loadBalancingConfig: [{ round_robin: {} }], methodConfig: [] };

export interface ClusterSchemeOptions {
  /**
   * Distinguishes clusters if a process uses several: `cluster://east/ep.shop` uses the source of authority `east`. Default: empty, as in
   * `cluster:///ep.shop`.
   */
  readonly authority?: string;
  /**
   * The zone of this program. Channels use only nodes whose `zone` tag has this value, as long as one of them is alive
   * and publishes the endpoint. Default: no preference.
   */
  readonly zone?: string;
}

/** Channel options for nodes that come and go. Options of a channel take precedence. */
export const CLUSTER_CHANNEL_OPTIONS: Readonly<ChannelOptions> = {
  // A killed node is back within seconds: the back-off must not grow to minutes.
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 1_000,
  // Without pings, a connection to a vanished host would seem alive for many minutes.
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 3_000,
  // Closing one channel must not affect others.
  'grpc.use_local_subchannel_pool': 1,
  'grpc.enable_http_proxy': 0,
};

/** The source of one authority. A channel may exist before and after it. */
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

/** By authority. Global, since grpc-js has one resolver per scheme in a process. */
const slots: Map<string, Slot> = new Map();

/**
 * Makes grpc-js resolve `cluster:///ep.name` (and `cluster:///name`) by `source`, in this process. Returns the function that ends it: channels then
 * keep their addresses until there is another source. Calls on a channel wait, up to their deadlines, until the source has data.
 * @throws {SchemeTakenError} when there is another source for this authority. {@link ResolverInterfaceError} when grpc-js has changed.
 */
export function serveClusterScheme(source: ClusterSource, options: ClusterSchemeOptions = {}): () => void {
  checkCall(SCHEME_ARGUMENTS, source, options);
  const { authority = '', zone } = options;
  registerScheme();
  const slot = slotOf(authority);
  if (slot.source !== undefined) {
    throw new SchemeTakenError(`${CLUSTER_SCHEME}://${authority}/ is already resolved by another source`);
  }
  slot.follow(source, zone);
  return () => {
    if (slot.source === source) slot.forget();
  };
}

/** Repeated registration is harmless. */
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
  readonly #tell: experimental.ResolverListener;
  readonly #serviceConfig: Parameters<experimental.ResolverListener>[2];
  #unsubscribe: (() => void) | undefined;
  #soon: NodeJS.Immediate | undefined;
  /** The last reported addresses, sorted; undefined before the first. */
  #told: string | undefined;

  constructor(target: experimental.GrpcUri, tell: experimental.ResolverListener, options: ChannelOptions) {
    this.#slot = slotOf(target.authority ?? '');
    this.#tag = endpointTag(target.path);
    this.#tell = tell;
    const isChosen = options['grpc.service_config'] !== undefined;
    this.#serviceConfig = isChosen ? null : experimental.statusOrFromValue(ROUND_ROBIN);
  }

  static getDefaultAuthority(target: experimental.GrpcUri): string {
    return target.path;
  }

  /** grpc-js calls this first, and repeatedly while a connection is lost. The listener must not be called synchronously. */
  updateResolution(): void {
    if (this.#unsubscribe !== undefined) return;
    this.#unsubscribe = this.#slot.subscribe(() => this.#lookSoon());
    this.#lookSoon();
  }

  /** A channel that falls idle destroys its resolver and wakes it again by `updateResolution`. */
  destroy(): void {
    this.#unsubscribe?.();
    this.#unsubscribe = undefined;
    clearImmediate(this.#soon);
    this.#soon = undefined;
    this.#told = undefined;
  }

  #lookSoon(): void {
    this.#soon ??= setImmediate(() => {
      this.#soon = undefined;
      this.#look();
    });
  }

  #look(): void {
    const picture = this.#slot.source?.picture();
    if (picture === undefined) return;
    const near = picture.members.filter(({ tags }) => tags.get(TAG_ZONE) === this.#slot.zone);
    const inZone = this.#slot.zone === undefined ? [] : distinctEndpoints(near, this.#tag);
    const endpoints = inZone.length > 0 ? inZone : distinctEndpoints(picture.members, this.#tag);
    const told = endpoints.map(formatEndpoint).join(' ');
    if (told === this.#told) return;
    const before = this.#told;
    this.#told = told;
    if (endpoints.length > 0 || (before ?? '') !== '') {
      const addresses = endpoints.map(({ host, port }) => ({ addresses: [{ host, port }] }));
      this.#tell(experimental.statusOrFromValue(addresses), {}, this.#serviceConfig, '');
    }
    // After an empty list alone, calls would wait until their deadlines without a reason.
    if (endpoints.length === 0) this.#tell(nobody(this.#tag), {}, this.#serviceConfig, '');
  }
}

function nobody(tag: string): ReturnType<typeof experimental.statusOrFromError<experimental.Endpoint[]>> {
  const details = `no live node of the cluster publishes ${tag}`;
  return experimental.statusOrFromError({ code: status.UNAVAILABLE, details, metadata: new Metadata() });
}

/** Each address once, even if several nodes publish it. */
function distinctEndpoints(members: ClusterState['members'], tag: string): Endpoint[] {
  const byText = new Map<string, Endpoint>();
  for (const endpoint of liveEndpoints(members, tag).values()) byText.set(formatEndpoint(endpoint), endpoint);
  return [...byText].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, endpoint]) => endpoint);
}
