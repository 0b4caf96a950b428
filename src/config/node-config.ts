/** Validates the options of a node, and completes them to its configuration (`NodeConfig`). */
import type { AgentTiming } from '../model/agent-event.ts';
import type { HandlerSpec } from '../model/handler-spec.ts';
import type { NodeOptions } from './node-options.ts';
import { checkCall, fields } from '../base/arguments.ts';
import { type Endpoint, formatEndpoint } from '../model/endpoint.ts';
import type { NodeKind } from '../model/node-state.ts';
import { ConfigError } from './config-error.ts';
import { type EtcdConfig, etcdConfigOf, etcdProblems } from './etcd-options.ts';
import { endpointConfig } from './endpoint-config.ts';
import { type Host, type HostInterface, isLoopback, thisHost } from './host-interface.ts';
import { firstInterface } from './address-wait.ts';
import { founderWarning, foundingProblems, impliedAddress, withFounders } from './founding-options.ts';
import { gossipProblems } from './gossip-problems.ts';
import { agentTiming } from './coalescing.ts';
import { type GossipTuning, gossipTuning, tuningProblems } from './gossip-tuning.ts';
import { nearestName } from './nearest-name.ts';
import { OPTION_KEYS, type OptionKey } from './option-table.ts';
import { type OptionValues, type PlainValues, readOption } from './option-table.ts';
import { openEndpoints, idPrefixOf, kindOf, serviceProblems } from './service-node.ts';
import { PROGRAM_OPTIONS } from './program-options.ts';
import { tagProblems } from './tag-problems.ts';
import { securityProblems, type SecurityValues } from './security-options.ts';
import { RAFT_PROFILES, type RaftProfile } from '../core/raft/config.ts';
import { KV_BYTES_MAX } from '../wire/kv/limits.ts';
import type { IpNetwork } from '../wire/memberlist/network.ts';
import {
  type ShardingConfig,
  shardingConfig,
  validateShardingConfig,
  warnShardingConfig,
} from '../core/sharding/config.ts';

export { ConfigError, type HandlerSpec, type NodeOptions };

export type EndpointName = 'serf' | 'raft' | 'management' | 'liveness' | 'http' | 'client';

/** Listen address of an endpoint, and the address that other nodes use. */
export interface EndpointConfig {
  readonly bind: Endpoint;
  /** Whether an option sets the port. If it is in use, the start fails; a default port is replaced by any free one. */
  readonly isPortSet: boolean;
  /** Port 0: that of the listen address. */
  readonly advertise: Endpoint;
  /** Which of the two hosts are the address of the interface, and change with it. */
  readonly follows?: { readonly bind: boolean; readonly advertise: boolean };
}

/** The Serf agent's RPC. */
export interface SerfRpcConfig {
  readonly bind: Endpoint;
  /** Undefined: clients need no key. */
  readonly authKey: string | undefined;
}

/** Complete and valid settings: the values of the plain options, and what follows from the others. */
export interface NodeConfig extends PlainValues, SecurityValues {
  readonly kind: NodeKind;
  /** Whether it may start alone, with nobody to join. */
  readonly isSeed: boolean;
  /** The endpoints that are opened, gossip always among them. The name is that of released versions. */
  readonly doors: ReadonlySet<EndpointName>;
  /** The address that the node uses; while the interface has none yet, 127.0.0.1 until the node starts. */
  readonly interface: HostInterface;
  /** The option `interface` as it was given; undefined: chosen by the routes of the machine. */
  readonly wantedInterface?: string | undefined;
  readonly wantsShards: boolean;
  /** The parent of default data directories: `$XDG_STATE_HOME` or `~/.local/state`. */
  readonly dataRoot: string;
  readonly leaseMs: number;
  readonly ackTimeoutMs: number;
  readonly flapHoldMs: number;
  readonly restartGraceMs: number;
  /** Undefined: the nodes run Raft themselves. */
  readonly etcd: EtcdConfig | undefined;
  readonly livenessIntervalMs: number;
  readonly tags: ReadonlyMap<string, string>;
  /** Empty for none. */
  readonly label: string;
  /** Empty for any. */
  readonly networksAllowed: readonly IpNetwork[];
  readonly tuning: GossipTuning;
  readonly coalescing: AgentTiming;
  readonly endpoints: Readonly<Record<EndpointName, EndpointConfig>>;
  /** Undefined: the Serf agent's RPC is off. */
  readonly serfRpc: SerfRpcConfig | undefined;
  readonly eventHandlers: readonly HandlerSpec[];
}

/** For programs that read options from flags, environment and files: where each came from. */
export interface ResolveContext {
  /** The interfaces, routes and state directory from which defaults are derived. Default: those of this machine. */
  readonly host?: Host;
  /** Where each option was set, for error messages, such as `--voters` or `node.yaml:4:13: voters`. Default: none. */
  readonly places?: ReadonlyMap<OptionKey, string>;
  /** Problems that were found earlier, to be reported together with the new ones. Default: none. */
  readonly problems?: readonly string[];
  /** Returns the name of an option for error messages, if `places` has none. Default: the property name. */
  readonly nameOf?: (key: OptionKey) => string;
}

/** Default lease by Raft profile, in milliseconds. A lease outlives an ordinary election (docs/ownership.md section 6). */
const LEASE_MS: Readonly<Record<RaftProfile, number>> = { fast: 900, steady: 3_300 };
/** Cluster name, kind and node id share one DNS label of 63 bytes in mDNS: `<cluster>_<kind>_<id>`. */
const NAMES_BYTES_MAX = 57;
/** The documented name of `appCheckPatience`, which stays the key in the option table and in `NodeConfig`. */
const RENAMED_KEY = 'appCheckThreshold';

/**
 * Checks options and completes them.
 * @throws {ConfigError} with all problems at once.
 */
export function resolveNodeConfig(options: NodeOptions, context: ResolveContext = {}): NodeConfig {
  checkCall({ options: fields({}) }, options);
  const problems: string[] = [...(context.problems ?? [])];
  const host = context.host ?? thisHost();
  const isRenamed = (key: OptionKey): boolean => key === 'appCheckPatience' && options[key] === undefined;
  const nameOf = context.nameOf ?? ((key: OptionKey): string => (isRenamed(key) ? RENAMED_KEY : key));
  const placeOf = (key: OptionKey): string => context.places?.get(key) ?? nameOf(key);
  for (const name of Object.keys(options)) {
    if (context.places === undefined && name in PROGRAM_OPTIONS) {
      problems.push(`${name}: this option is only available in the funknode program`);
      continue;
    }
    if (OPTION_KEYS.includes(name as OptionKey) || name === RENAMED_KEY) continue;
    const nearest = nearestName(name, [...OPTION_KEYS, RENAMED_KEY]);
    problems.push(`${name}: there is no such option${nearest === undefined ? '' : `; did you mean ${nearest}?`}`);
  }
  const appCheckPatience = options.appCheckThreshold ?? options.appCheckPatience;
  const read = withFounders(readAll({ ...options, appCheckPatience }, placeOf, problems), options);
  const values = { ...read, interface: read.interface ?? impliedAddress(read) };
  const chosen = firstInterface(values.interface, host, values.cidrsAllowed);
  if (typeof chosen === 'string') {
    problems.push(`${placeOf('interface')}: "${values.interface}" is not an address or an interface; ${chosen}`);
  }
  const on: HostInterface =
    typeof chosen === 'string' ? { name: undefined, address: '127.0.0.1', chosenBy: 'loopback' } : chosen;
  const config = complete(values, on, { host, kind: kindOf(values, options) });
  problems.push(...crossProblems(config, values, placeOf, nameOf));
  if (problems.length > 0) throw new ConfigError(problems);
  return config;
}

/** Warnings about settings that work but are risky, one sentence each. `isSecured`: the node has a certificate of its cluster. */
export function configWarnings(
  config: NodeConfig,
  { isSecured = false }: { readonly isSecured?: boolean } = {},
): string[] {
  const exposed = isSecured ? undefined : exposureWarning(config);
  const unwise = warnShardingConfig(shardingOf(config), RAFT_PROFILES[config.raftProfile].electionMs);
  const quota = config.quotaBackendBytes;
  const small = `the quota for keys and values is ${quota} bytes, but the store holds at most ${KV_BYTES_MAX}`;
  const stranger = founderWarning(config);
  const others = [exposed, stranger, quota > KV_BYTES_MAX ? small : undefined];
  return [...others.filter((text) => text !== undefined), ...unwise];
}

/** Names the endpoints that anyone on the network can use; undefined when all are on loopback. */
function exposureWarning(config: NodeConfig): string | undefined {
  const open = (Object.keys(config.endpoints) as EndpointName[]).filter(
    (name) =>
      config.doors.has(name) &&
      !isLoopback(config.endpoints[name].bind.host) &&
      !(name === 'serf' && isEncrypted(config)),
  );
  if (open.length === 0) return undefined;
  const where = open.map((name) => `${name} on ${config.endpoints[name].bind.host}`).join(', ');
  return `anyone who can reach these ports can control the cluster: create it with --secure, or use a firewall to restrict them to nodes and operators: ${where}`;
}

/** Whether gossip is encrypted in both directions. */
function isEncrypted(config: NodeConfig): boolean {
  const hasKeys = config.encrypt !== undefined || config.keyringFile !== undefined;
  return hasKeys && config.gossipVerifyIncoming && config.gossipVerifyOutgoing;
}

function readAll(options: NodeOptions, placeOf: (key: OptionKey) => string, problems: string[]): OptionValues {
  const entries = OPTION_KEYS.map((key) => {
    const read = readOption(key, (options as Readonly<Record<string, unknown>>)[key] ?? undefined);
    if ('value' in read) return [key, read.value];
    problems.push(`${placeOf(key)}: ${read.problem}`);
    const fallback = readOption(key, undefined);
    return [key, 'value' in fallback ? fallback.value : undefined];
  });
  return Object.fromEntries(entries) as unknown as OptionValues;
}

function complete(
  values: OptionValues,
  on: HostInterface,
  { host, kind }: { readonly host: Host; readonly kind: NodeKind },
): NodeConfig {
  const endpoint = (name: EndpointName): EndpointConfig =>
    endpointConfig(name, values[`${name}Endpoint`], values[`${name}EndpointAdvertise`], on);
  return {
    ...values,
    kind,
    isSeed: false,
    doors: openEndpoints(values, kind),
    interface: on,
    wantedInterface: values.interface,
    wantsShards: !values.noShards && kind !== 'non-member',
    dataRoot: host.stateHome,
    leaseMs: values.lease ?? LEASE_MS[values.raftProfile],
    ackTimeoutMs: values.ackTimeout,
    flapHoldMs: values.flapHold,
    restartGraceMs: values.restartGrace,
    etcd: kind === 'non-member' ? undefined : etcdConfigOf(values),
    livenessIntervalMs: values.livenessInterval,
    tags: values.tag,
    label: values.label ?? '',
    networksAllowed: values.cidrsAllowed,
    tuning: gossipTuning(values),
    coalescing: agentTiming(values),
    endpoints: {
      serf: endpoint('serf'),
      raft: endpoint('raft'),
      management: endpoint('management'),
      liveness: endpoint('liveness'),
      http: endpoint('http'),
      client: endpoint('client'),
    },
    serfRpc: serfRpcOf(values),
    eventHandlers: values.eventHandler,
  };
}

function serfRpcOf({ serfRpcAddr: at, serfRpcAuth: authKey }: OptionValues): SerfRpcConfig | undefined {
  if (at === undefined) return undefined;
  return { bind: { host: at.host === '' ? '127.0.0.1' : at.host, port: at.port }, authKey };
}

/** Clients of the RPC can do everything, such as stopping the node: beyond loopback a key is required. */
function serfRpcProblems({ serfRpc }: NodeConfig, values: OptionValues, placeOf: (key: OptionKey) => string): string[] {
  if (serfRpc === undefined) {
    const idle = (['serfRpcAuth', 'serfRpcOpen'] as const).filter((key) => values[key]);
    return idle.map((key) => `${placeOf(key)}: requires ${placeOf('serfRpcAddr')}`);
  }
  if (isLoopback(serfRpc.bind.host) || serfRpc.authKey !== undefined || values.serfRpcOpen) return [];
  const [addr, auth, open] = [placeOf('serfRpcAddr'), placeOf('serfRpcAuth'), placeOf('serfRpcOpen')];
  return [
    `${addr}: on ${formatEndpoint(serfRpc.bind)} anyone on the network could control the node: ` +
      `set ${auth}, or ${open} to allow it`,
  ];
}

/** Options that contradict each other. */
function crossProblems(
  config: NodeConfig,
  values: OptionValues,
  placeOf: (key: OptionKey) => string,
  nameOf: (key: OptionKey) => string,
): string[] {
  const problems: string[] = [];
  const randomId = idPrefixOf(config) + '0'.repeat(16);
  const names = Buffer.byteLength(config.clusterName) + Buffer.byteLength(config.nodeId ?? randomId);
  if (names > NAMES_BYTES_MAX) {
    const id =
      config.nodeId === undefined ? `a random node id (${randomId.length})` : `${placeOf('nodeId')} "${config.nodeId}"`;
    problems.push(
      `${placeOf('clusterName')} "${config.clusterName}" and ${id} have ${names} bytes together; ` +
        `at most ${NAMES_BYTES_MAX} fit into one mDNS name`,
    );
  }
  if (values.leaseReads && !values.hostsNeverSuspend) {
    problems.push(
      `${placeOf('leaseReads')}: requires ${placeOf('hostsNeverSuspend')}, since a leader whose machine was suspended ` +
        'would serve stale data under an expired lease',
    );
  }
  if (config.inMemory && config.dataDir !== undefined) {
    problems.push(`${placeOf('inMemory')} and ${placeOf('dataDir')}: use one or the other, not both`);
  }
  if (config.bootstrap && config.bootstrapExpect !== undefined) {
    problems.push(`${placeOf('bootstrap')} and ${placeOf('bootstrapExpect')}: use one or the other, not both`);
  }
  for (const key of ['bootstrap', 'bootstrapExpect'] as const) {
    if (config.kind !== 'voter' && values[key]) {
      problems.push(`${placeOf(key)}: only a voter can create a cluster, and ${placeOf('role')} is ${config.kind}`);
    }
  }
  for (const name of Object.keys(config.endpoints) as EndpointName[]) {
    const { advertise } = config.endpoints[name];
    if (advertise.host === '0.0.0.0' || advertise.host === '::') {
      problems.push(
        `${placeOf(`${name}EndpointAdvertise`)}: other nodes cannot reach ${advertise.host}; use an address of this machine`,
      );
    }
  }
  problems.push(...foundingProblems(config, values, placeOf));
  problems.push(...serfRpcProblems(config, values, placeOf), ...serviceProblems(config, placeOf));
  problems.push(...etcdProblems(config, values, placeOf), ...securityProblems(config, values, placeOf));
  problems.push(...validateShardingConfig(shardingOf(config)));
  problems.push(...gossipProblems(config, placeOf), ...tuningProblems(values, placeOf));
  return [...problems, ...portClashes(config, placeOf), ...tagProblems(config, placeOf, nameOf)];
}

function shardingOf(config: NodeConfig): ShardingConfig {
  const { shards: shardCount, wantsShards, leaseMs, clockDrift, ackTimeoutMs } = config;
  return shardingConfig({ shardCount, wantsShards, leaseMs, clockDrift, ackTimeoutMs });
}

/** Two TCP or two UDP endpoints with the same host and port. */
function portClashes(config: NodeConfig, placeOf: (key: OptionKey) => string): string[] {
  const transports: readonly (readonly EndpointName[])[] = [
    ['serf', 'raft', 'management', 'http', 'client'],
    ['serf', 'liveness'],
  ];
  const found = new Set<string>();
  for (const names of transports) {
    const holders = new Map<string, EndpointName>();
    for (const name of names) {
      const { bind, isPortSet } = config.endpoints[name];
      if (!isPortSet || bind.port === 0) continue;
      const text = formatEndpoint(bind);
      const other = holders.get(text);
      if (other === undefined) holders.set(text, name);
      else found.add(`${placeOf(`${name}Endpoint`)}: ${text} is already used by ${placeOf(`${other}Endpoint`)}`);
    }
  }
  return [...found];
}
