/**
 * Resolves `cluster:///ep.name` to the healthy endpoints with that name for grpc-js clients, and tracks changes. It uses
 * the experimental resolver interface of grpc-js (grpc-node #719), and its test fails if that interface changes.
 *
 * A resolver must call its listener **only when the list of addresses has changed**. grpc-js resolves again whenever a
 * connection is lost. If it received an unchanged list, it would immediately reconnect and resolve again, looping
 * endlessly while a server is down.
 */
import { type ChannelOptions, experimental, type ServiceConfig, type StatusObject, status } from '@grpc/grpc-js';
import { checkCall } from '../../base/arguments.ts';
import { Listeners } from '../../base/listeners.ts';
import {
  type ClusterState,
  type ClusterSource,
  endpointTag,
  liveEndpoints,
  preferHealthy,
} from '../../model/node/cluster-source.ts';
import { type Endpoint, formatEndpoint } from '../../model/endpoint.ts';
import { TAG_ZONE } from '../../model/gossip/tags.ts';
import { CLUSTER_SCHEME as SCHEME_ARGUMENTS } from './routing-arguments.ts';
import { ResolverInterfaceError, SchemeTakenError } from './errors.ts';
import { type Grpc, type GrpcModule, grpcModules } from './grpc-module.ts';
import { registerRotatingPolicy, withRotation } from './rotating-policy.ts';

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
   * is healthy and publishes the endpoint. Default: no preference.
   */
  readonly zone?: string;
  /**
   * The application's `@grpc/grpc-js` module. Pass it if the application is bundled, and has a different version
   * from this package. Default: the installed copies are found automatically.
   */
  readonly grpc?: GrpcModule;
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
  registerScheme(options.grpc);
  const slot = slotOf(authority);
  if (slot.source !== undefined) {
    throw new SchemeTakenError(`${CLUSTER_SCHEME}://${authority}/ is already registered with another source`);
  }
  slot.follow(source, zone);
  return () => {
    if (slot.source === source) slot.forget();
  };
}

/** Registers the resolver with every copy of grpc-js. It is safe to call this more than once. */
function registerScheme(given: GrpcModule | undefined): void {
  const all = grpcModules(given);
  const usable = all.filter((grpc) => typeof grpc.experimental?.registerResolver === 'function');
  // The others may belong to packages that never use the scheme.
  if (usable[0] !== all[0])
    throw new ResolverInterfaceError(
      'this version of @grpc/grpc-js has no experimental.registerResolver: install version 1.14',
    );
  for (const grpc of usable) {
    class Resolver extends ClusterResolver {
      constructor(target: experimental.GrpcUri, listener: Listener, options: ChannelOptions) {
        super(target, listener, options, grpc);
      }
    }
    grpc.experimental.registerResolver(CLUSTER_SCHEME, Resolver);
    if (supportsRotation(grpc)) registerRotatingPolicy(grpc);
  }
}

function slotOf(authority: string): Slot {
  const held = slots.get(authority) ?? new Slot();
  slots.set(authority, held);
  return held;
}

/** Before version 1.14 of grpc-js, the listener is an object. */
type Listener =
  | experimental.ResolverListener
  | {
      onSuccessfulResolution(
        endpoints: object[],
        config: object | null,
        error: null,
        selector: null,
        attributes: object,
      ): void;
      onError(error: StatusObject): void;
    };

class ClusterResolver implements experimental.Resolver {
  readonly #slot: Slot;
  readonly #tag: string;
  readonly #listener: Listener;
  readonly #grpc: Grpc;
  readonly #serviceConfig: ServiceConfig | null;
  #unsubscribe: (() => void) | undefined;
  #scheduled: NodeJS.Immediate | undefined;
  /** The most recently reported addresses, sorted, or undefined before the first report. */
  #lastReported: string | undefined;

  constructor(target: experimental.GrpcUri, listener: Listener, options: ChannelOptions, grpc: Grpc) {
    this.#slot = slotOf(target.authority ?? '');
    this.#tag = endpointTag(target.path);
    this.#listener = listener;
    this.#grpc = grpc;
    this.#serviceConfig = serviceConfigFor(grpc, options['grpc.service_config']);
  }

  static getDefaultAuthority(target: experimental.GrpcUri): string {
    return target.path;
  }

  /**
   * grpc-js calls this initially, and then repeatedly while a connection is down. The listener must not be called
   * synchronously.
   */
  updateResolution(): void {
    // Before version 1.14, grpc-js forgets an error after a back-off, and makes calls wait for the next report.
    if (this.#lastReported === '' && typeof this.#listener !== 'function') this.#lastReported = undefined;
    else if (this.#unsubscribe !== undefined) return;
    this.#unsubscribe ??= this.#slot.subscribe(() => this.#scheduleResolve());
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
    const clusterState = this.#slot.source?.clusterState();
    if (clusterState === undefined) return;
    const members = preferHealthy(clusterState.members, this.#tag);
    const near = members.filter(({ tags }) => tags.get(TAG_ZONE) === this.#slot.zone);
    const inZone = this.#slot.zone === undefined ? [] : distinctEndpoints(near, this.#tag);
    const endpoints = inZone.length > 0 ? inZone : distinctEndpoints(members, this.#tag);
    const addressList = endpoints.map(formatEndpoint).join(' ');
    if (addressList === this.#lastReported) return;
    const before = this.#lastReported;
    this.#lastReported = addressList;
    if (endpoints.length > 0 || (before ?? '') !== '') this.#report(endpoints);
    // Also report an error. With only an empty list, calls would wait until their deadlines with no explanation.
    if (endpoints.length === 0) this.#reportNoEndpoints();
  }

  #report(endpoints: readonly Endpoint[]): void {
    const config = this.#serviceConfig;
    const list = endpoints.map(({ host, port }) => ({ addresses: [{ host, port }] }));
    if (typeof this.#listener === 'function') {
      this.#listener(experimental.statusOrFromValue(list), {}, config && experimental.statusOrFromValue(config), '');
      return;
    }
    // Before version 1.10, grpc-js expects an address in the place of each list of addresses.
    const inBothForms = list.map((one) => ({ ...one, ...one.addresses[0] }));
    this.#listener.onSuccessfulResolution(inBothForms, config, null, null, {});
  }

  #reportNoEndpoints(): void {
    const config = this.#serviceConfig;
    const details = `no live node of the cluster publishes ${this.#tag}`;
    const error = { code: status.UNAVAILABLE, details, metadata: new this.#grpc.Metadata() };
    if (typeof this.#listener !== 'function') this.#listener.onError(error);
    else
      this.#listener(experimental.statusOrFromError(error), {}, config && experimental.statusOrFromValue(config), '');
  }
}

function supportsRotation(grpc: Grpc): boolean {
  return typeof grpc.experimental.selectLbConfigFromList === 'function';
}

/** Null makes grpc-js use the channel's own config. */
function serviceConfigFor(grpc: Grpc, own: string | undefined): ServiceConfig | null {
  if (supportsRotation(grpc)) return withRotation(own === undefined ? ROUND_ROBIN : JSON.parse(own || '{}'));
  return own === undefined ? roundRobinFor(grpc) : null;
}

/** Before version 1.10, grpc-js expects the resolver to parse the policy. */
function roundRobinFor(grpc: Grpc): typeof ROUND_ROBIN {
  const { validateLoadBalancingConfig: parse } = grpc.experimental as {
    validateLoadBalancingConfig?: <T>(policy: T) => T;
  };
  return parse === undefined
    ? ROUND_ROBIN
    : { ...ROUND_ROBIN, loadBalancingConfig: ROUND_ROBIN.loadBalancingConfig.map(parse) };
}

/** Returns each address once, even if several nodes publish it. */
function distinctEndpoints(members: ClusterState['members'], tag: string): Endpoint[] {
  const byText = new Map<string, Endpoint>();
  for (const endpoint of liveEndpoints(members, tag).values()) byText.set(formatEndpoint(endpoint), endpoint);
  return [...byText].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, endpoint]) => endpoint);
}
