/** The types of a node's settings once `resolveNodeConfig` has validated them and derived the rest. */
import type { SerfConfig } from '../core/serf/config.ts';
import type { SwimConfig, SwimProfile } from '../core/swim/config.ts';
import type { Endpoint } from '../model/endpoint.ts';
import type { AgentTiming } from '../model/gossip/agent-event.ts';
import type { HandlerSpec } from '../model/gossip/handler-spec.ts';
import type { NodeKind } from '../model/node/node-state.ts';
import type { IpNetwork } from '../wire/memberlist/network.ts';
import type { HostInterface } from './host-interface.ts';
import type { CoalescingValues, EtcdValues, OptionValues, ProgramValues, TuningValues } from './option-types.ts';

/** The options that `NodeConfig` exposes only in a derived form, or that only the `funknode` program reads. */
type HiddenKey =
  | 'role'
  | 'interface'
  | 'advertise'
  | 'hostsNeverSuspend'
  | 'lease'
  | 'noShards'
  | 'ackTimeout'
  | 'releaseTimeout'
  | 'flapHold'
  | 'restartGrace'
  | 'livenessInterval'
  | 'tag'
  | 'label'
  | 'cidrsAllowed'
  | 'eventHandler'
  | `serfRpc${'Addr' | 'Auth' | 'Open'}`
  | `${EndpointName}Endpoint${'' | 'Advertise'}`
  | keyof (EtcdValues & TuningValues & CoalescingValues & Omit<ProgramValues, 'logDir'>);

/** A node's complete, validated settings. Simple options are included as they are, and the others as derived values. */
export interface NodeConfig extends Omit<OptionValues, HiddenKey> {
  readonly kind: NodeKind;
  /** Whether the node is a seed, which may start without any other node to join. */
  readonly isSeed: boolean;
  /**
   * The endpoints that the node opens, which always include gossip. The property keeps this name for compatibility with
   * released versions. The source tests it with `opensEndpoint`.
   * @internal
   */
  readonly doors: ReadonlySet<EndpointName>;
  /** The address that the node uses. If the interface has no address yet, this is 127.0.0.1 until the node starts. */
  readonly interface: HostInterface;
  /** The `interface` option as it was given, or undefined if the interface is chosen based on the machine's routes. */
  readonly wantedInterface?: string | undefined;
  /** The host that is published in place of the interface's address, if there is one. */
  readonly advertisedHost?: string | undefined;
  /**
   * A listen address that was given as an https URL, and therefore requires a certificate.
   * @internal
   */
  readonly httpsUrl?: string;
  readonly wantsShards: boolean;
  /** The parent directory of the default data directories: `$XDG_STATE_HOME` or `~/.local/state`. */
  readonly dataRoot: string;
  readonly leaseMs: number;
  /** Whether a cluster that this node creates adapts its timing, which it does unless a timing option was given. */
  readonly isTimingAdaptive?: boolean;
  readonly ackTimeoutMs: number;
  /** If it is absent or 0, a release has 80% of `ackTimeoutMs`. */
  readonly releaseTimeoutMs?: number;
  readonly flapHoldMs: number;
  readonly restartGraceMs: number;
  /** The settings for a standalone etcd, or undefined if the nodes run Raft themselves. */
  readonly etcd: EtcdConfig | undefined;
  readonly livenessIntervalMs: number;
  readonly tags: ReadonlyMap<string, string>;
  /** The gossip label, or an empty string for none. */
  readonly label: string;
  /** The networks that may take part in gossip. An empty list allows any address. */
  readonly networksAllowed: readonly IpNetwork[];
  readonly tuning: GossipTuning;
  readonly coalescing: AgentTiming;
  readonly endpoints: Readonly<Record<EndpointName, EndpointConfig>>;
  /** The Serf agent RPC settings, or undefined if it is disabled. */
  readonly serfRpc: SerfRpcConfig | undefined;
  readonly eventHandlers: readonly HandlerSpec[];
  /**
   * The reasons to refuse the start if the node turns out to have no certificate.
   * @internal
   */
  readonly problemsIfUnsecured?: readonly string[];
}

export type EndpointName = 'serf' | 'raft' | 'management' | 'liveness' | 'http' | 'client';

/** An endpoint's listen address, and the address that other nodes use to reach it. */
export interface EndpointConfig {
  readonly bind: Endpoint;
  /**
   * Whether the port was set explicitly. If an explicit port is in use, startup fails, whereas a default port falls
   * back to any free port.
   */
  readonly isPortSet: boolean;
  /**
   * Set for the etcd endpoint if its option names a network address. As in etcd, all clients that can reach it are then
   * served.
   * @internal
   */
  readonly isOpen?: true;
  /** The advertised address. Port 0 means the port of the listen address. */
  readonly advertise: Endpoint;
  /**
   * Whether the listen host and the advertised host come from the interface's address, and therefore change with it.
   */
  readonly follows?: { readonly bind: boolean; readonly advertise: boolean };
}

/** The settings for using a standalone etcd. */
export interface EtcdConfig {
  readonly endpoints: readonly string[];
  readonly prefix: string;
  readonly ttlSeconds: number;
  readonly caFile: string | undefined;
  readonly certFile: string | undefined;
  readonly keyFile: string | undefined;
}

/** The settings for the Serf agent RPC. */
export interface SerfRpcConfig {
  readonly bind: Endpoint;
  /** The key that clients must send, or undefined if no key is required. */
  readonly authKey: string | undefined;
}

/** The settings of the gossip protocol, other than names, addresses and keys. */
export interface GossipTuning {
  readonly profile: SwimProfile;
  readonly swim: Partial<SwimConfig>;
  readonly serf: Partial<Omit<SerfConfig, 'swim'>>;
}
