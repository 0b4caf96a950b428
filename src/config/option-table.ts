/**
 * Every option, once: its type, bounds, default, names and description. Flags, environment variables, keys of the YAML file, `--help`,
 * `funknode config` and docs/options.md (`npm run docs`) all come from this table.
 *
 * A new option needs its type in {@link PlainValues}, its row in `TABLE`, and a line in `NodeOptions` for users of the library; the compiler asks for
 * each. `NodeConfig` then has its value.
 */
import type { Endpoint } from '../model/endpoint.ts';
import type { HandlerSpec } from '../model/handler-spec.ts';
import type { NodeId } from '../model/ids.ts';
import type { NodeKind } from '../model/node-state.ts';
import type { RaftProfile } from '../core/raft/config.ts';
import { NODE_WEIGHT_MAX, NODE_WEIGHT_MIN } from '../model/shard-settings.ts';
import type { LogLevel } from '../model/ports/logger.ts';
import type { IpNetwork } from '../wire/memberlist/network.ts';
import { APPLICATION_OPTIONS, type ApplicationValues, SHARD_OPTIONS, type ShardValues } from './shard-options.ts';
import { ACCESS_OPTIONS, type AccessValues } from './access-options.ts';
import { CLIENT_OPTIONS, type ClientValues } from './client-options.ts';
import { COALESCING_OPTIONS, type CoalescingValues } from './coalescing.ts';
import { ETCD_OPTIONS, type EtcdValues } from './etcd-options.ts';
import { FOUNDING_OPTIONS, type FoundingValues } from './founding-options.ts';
import { type GossipTuningValues, TUNING_OPTIONS } from './gossip-tuning.ts';
import { SECURITY_OPTIONS, type SecurityValues } from './security-options.ts';
import { PROGRAM_OPTIONS, type ProgramValues } from './program-options.ts';
import { STORAGE_OPTIONS, type StorageValues } from './storage-options.ts';
import {
  countOption,
  durationOption,
  type Option,
  option,
  type OptionMeta,
  type OptionTable,
  switchOption,
} from './option.ts';
import {
  advertisedEndpoint,
  bindEndpoint,
  choice,
  decimal,
  duration,
  handlerSpecs,
  joinAddresses,
  networks,
  ratio,
  tagMap,
  whole,
  matching,
} from './option-values.ts';
import { Refusal, type Schema } from './schema.ts';

export type { OptionMeta };
export type MetricsSink = 'prometheus' | 'none';
export type LogFormat = 'auto' | 'text' | 'json';
export type NodeThread = 'own' | 'caller';

/** Options whose values a node uses as they were read; undefined where an option without a default is not set. */
export interface PlainValues
  extends Pick<ClientValues, 'quotaBackendBytes' | 'clusterRequestTimeout'>,
    AccessValues,
    ApplicationValues,
    FoundingValues,
    StorageValues,
    Pick<ProgramValues, 'logDir'> {
  readonly clusterName: string;
  /** Undefined: the one in the data directory, or 16 random hex digits kept there. */
  readonly nodeId: NodeId | undefined;
  /** The value of the tag `meta.serviceName`; undefined: the cluster name. */
  readonly serviceName: string | undefined;
  readonly zeroconf: boolean;
  /** As `resolveJoin` takes them. */
  readonly join: readonly string[];
  readonly bootstrap: boolean;
  readonly bootstrapExpect: number | undefined;
  readonly autoJoin: boolean;
  readonly voters: number;
  readonly leaderPriority: number;
  readonly raftProfile: RaftProfile;
  readonly leaseReads: boolean;
  readonly shards: number;
  /** A weight that was set with `funkctl shards set --weight` takes precedence. */
  readonly shardWeight: number;
  readonly clockDrift: number;
  readonly livenessRetries: number;
  readonly gossipVerifyIncoming: boolean;
  readonly gossipVerifyOutgoing: boolean;
  readonly skipInboundLabelCheck: boolean;
  readonly serfDiscover: string | undefined;
  readonly snapshot: string | undefined;
  readonly rejoinAfterLeave: boolean;
  readonly thread: NodeThread | undefined;
  readonly metrics: MetricsSink;
  readonly logLevel: LogLevel;
  readonly logFormat: LogFormat;
}

/** The values of all options. Durations are milliseconds. */
export interface OptionValues
  extends PlainValues,
    SecurityValues,
    GossipTuningValues,
    CoalescingValues,
    EtcdValues,
    ShardValues,
    ClientValues,
    ProgramValues {
  readonly role: NodeKind;
  readonly interface: string | undefined;
  /** Undefined: the default of the Raft profile. */
  readonly lease: number | undefined;
  readonly hostsNeverSuspend: boolean;
  readonly livenessInterval: number;
  readonly tag: ReadonlyMap<string, string>;
  readonly label: string | undefined;
  readonly cidrsAllowed: readonly IpNetwork[];
  readonly serfEndpoint: Endpoint | undefined;
  readonly serfEndpointAdvertise: Endpoint | undefined;
  readonly raftEndpoint: Endpoint | undefined;
  readonly raftEndpointAdvertise: Endpoint | undefined;
  readonly managementEndpoint: Endpoint | undefined;
  readonly managementEndpointAdvertise: Endpoint | undefined;
  readonly livenessEndpoint: Endpoint | undefined;
  readonly livenessEndpointAdvertise: Endpoint | undefined;
  readonly httpEndpoint: Endpoint | undefined;
  readonly httpEndpointAdvertise: Endpoint | undefined;
  readonly serfRpcAddr: Endpoint | undefined;
  readonly serfRpcAuth: string | undefined;
  readonly serfRpcOpen: boolean;
  readonly eventHandler: readonly HandlerSpec[];
}

export type OptionKey = keyof OptionValues;

const NAME = /^[A-Za-z0-9_-][A-Za-z0-9._-]{0,63}$/;

function listenOption(what: string, port: number, alias?: string): Option<Endpoint | undefined> {
  return option(bindEndpoint().optional(), {
    group: 'Endpoints',
    text: `listen address for ${what}`,
    expected: 'host:port or :port',
    valueName: 'host:port',
    fallback: `port ${port} on the interface, or any free port`,
    ...(alias !== undefined && { aliases: [{ name: alias }] }),
  });
}

function advertiseOption(what: string, alias?: string): Option<Endpoint | undefined> {
  return option(advertisedEndpoint().optional(), {
    group: 'Endpoints',
    text: `advertised address of the ${what} endpoint, if it differs from the listen address (NAT, containers)`,
    expected: 'host:port or host',
    valueName: 'host:port',
    fallback: 'the listen address',
    ...(alias !== undefined && { aliases: [{ name: alias }] }),
  });
}

const TABLE: OptionTable<OptionValues> = {
  clusterName: option(matching(NAME).default('clusterfunk'), {
    group: 'Cluster',
    text: 'name of the cluster; nodes with a different cluster name cannot join',
    expected: 'a name of letters, digits, "-", "." and "_"',
    valueName: 'name',
    fallback: 'clusterfunk',
    aliases: [{ name: 'initial-cluster-token' }],
  }),
  nodeId: option((matching(NAME) as Schema<NodeId>).optional(), {
    group: 'Cluster',
    text: 'unique name of this node',
    expected: 'a name of at most 64 letters, digits, "-", "." and "_"',
    valueName: 'id',
    fallback: '16 random hex digits, kept with the data',
    aliases: [{ name: 'name' }],
  }),
  role: option(
    choice(['voter', 'non-voter', 'non-member'], {
      primary: 'voter',
      secondary: 'non-voter',
      client: 'non-member',
      writer: 'voter',
      reader: 'non-voter',
    }).default('voter'),
    {
      group: 'Cluster',
      text: 'a voter votes in Raft; a non-voter replicates the Raft log without voting; a non-member only gossips',
      expected: 'voter (primary), non-voter (secondary) or non-member (client)',
      valueName: 'role',
      fallback: 'voter',
      aliases: [
        { name: 'cluster-role' },
        { name: 'primary', gives: 'voter' },
        { name: 'secondary', gives: 'non-voter' },
        { name: 'non-voting', gives: 'non-voter' },
        { name: 'non-member', gives: 'non-member' },
      ],
    },
  ),
  serviceName: option(matching(NAME).optional(), {
    group: 'Cluster',
    text: 'run as a gossip-only non-member that publishes endpoints under this service name',
    expected: 'a name of letters, digits, "-", "." and "_"',
    valueName: 'name',
    fallback: 'the cluster name',
  }),
  interface: option(matching(/^\S+$/).optional(), {
    group: 'Cluster',
    text: 'address or network interface to use for all sockets and for mDNS',
    expected: 'an address or an interface of this machine',
    valueName: 'address',
    fallback: 'the interface of the default route, otherwise the first one that is not a container bridge',
  }),
  autoJoin: switchOption(true, {
    group: 'Cluster',
    text: 'promote joining nodes to voters as needed, and replace stopped voters with spare nodes',
  }),
  voters: option(
    whole(1, 7)
      .refine((count) => count % 2 === 1)
      .default(5),
    {
      group: 'Cluster',
      text: 'target number of voters: 3 tolerate one failure, 5 tolerate two, and 7 tolerate three',
      expected: '1, 3, 5 or 7',
      valueName: 'count',
      fallback: '5',
    },
  ),
  leaderPriority: option(whole(-100, 100).default(0), {
    group: 'Cluster',
    text: 'leadership priority of this node; a healthy voter with a higher priority takes over as leader',
    expected: 'a whole number from -100 to 100',
    valueName: 'number',
    fallback: '0',
  }),
  raftProfile: option(choice(['fast', 'steady']).default('fast'), {
    group: 'Cluster',
    text: 'Raft timing: fast elects a new leader within half a second; steady suits busy or shared hosts and distant sites. Fixed when the cluster is created',
    expected: 'fast or steady',
    valueName: 'profile',
    fallback: 'fast',
  }),
  leaseReads: switchOption(false, {
    group: 'Cluster',
    text: 'let the leader serve key-value reads under its lease, without contacting the other voters; requires --hosts-never-suspend',
  }),
  hostsNeverSuspend: switchOption(false, {
    group: 'Cluster',
    text: 'confirm that no host in the cluster is ever suspended, as virtual machines can be; otherwise --lease-reads may return stale data',
  }),
  zeroconf: switchOption(false, {
    group: 'Discovery',
    text: 'find the cluster by mDNS, or create it with the nodes found',
    aliases: [{ name: 'zero-conf' }],
  }),
  join: option(joinAddresses().default([]), {
    group: 'Discovery',
    text: 'join the cluster through these nodes: host:port, a DNS name with one or more addresses, an SRV name, or http://host:port of a Raft endpoint',
    expected: 'host, host:port, _service._proto.name or http://host:port, or a comma-separated list',
    valueName: 'host:port',
    fallback: 'none',
    isRepeatable: true,
    aliases: [{ name: 'serf-join-address' }, { name: 'primary-listen-peer-urls' }],
  }),
  ...FOUNDING_OPTIONS,
  bootstrap: switchOption(false, {
    group: 'Discovery',
    text: 'create a new cluster. Use it only for the first start of one node, then remove it: if the node lost its disk, it would create a second cluster',
    aliases: [{ name: 'raft-bootstrap' }],
  }),
  bootstrapExpect: option(whole(1, 1000).optional(), {
    group: 'Discovery',
    text: 'create a new cluster once this many nodes without a cluster see each other. Set it to the total number of voters, no fewer, on every node',
    expected: 'a whole number from 1 to 1000',
    valueName: 'count',
    fallback: 'not set',
  }),
  shards: countOption([1, 65_535], 10_000, {
    group: 'Shards',
    text: 'number of shards in a new cluster; change it later with `funkctl shards resize`',
  }),
  shardWeight: option(decimal(NODE_WEIGHT_MIN, NODE_WEIGHT_MAX).default(1), {
    group: 'Shards',
    text: "this node's share of the shards, relative to other nodes: weight 2 gets twice as many as weight 1; `funkctl shards set --weight` takes precedence",
    expected: `a number from ${NODE_WEIGHT_MIN} to ${NODE_WEIGHT_MAX}`,
    valueName: 'number',
    fallback: '1',
  }),
  lease: option(duration(300, 60_000).optional(), {
    group: 'Shards',
    text: 'how long a node keeps serving its shards without contact with the leader; fixed when the cluster is created',
    expected: 'a duration from 300ms to 60s',
    valueName: 'duration',
    fallback: '900ms, with --raft-profile steady 3300ms',
  }),
  clockDrift: option(ratio(0, 0.2).default(0.02), {
    group: 'Shards',
    text: 'maximum difference between the clock rates of two hosts; fixed when the cluster is created',
    expected: 'a percentage from 0% to 20%',
    valueName: 'percentage',
    fallback: '2%',
  }),
  ...SHARD_OPTIONS,
  ...ETCD_OPTIONS,
  ...STORAGE_OPTIONS,
  livenessInterval: durationOption([10, 60_000], 150, {
    group: 'Monitoring',
    text: 'how often the leader pings an otherwise silent node, to detect a failure and move its shards; for gossip probes, see --probe-interval',
  }),
  livenessRetries: countOption([1, 100], 3, {
    group: 'Monitoring',
    text: 'number of consecutive unanswered pings after which a node is considered dead',
  }),
  tag: option(tagMap().default(new Map()), {
    group: 'Cluster',
    text: 'tag to publish through gossip, such as zone=a',
    expected: 'key=value',
    valueName: 'key=value',
    fallback: 'none',
    isRepeatable: true,
    aliases: [{ name: 'labels' }],
  }),
  ...SECURITY_OPTIONS,
  gossipVerifyIncoming: switchOption(true, {
    group: 'Security',
    text: 'reject unencrypted gossip if a key is set; disable it only while rolling out encryption',
  }),
  gossipVerifyOutgoing: switchOption(true, {
    group: 'Security',
    text: 'encrypt outgoing gossip if a key is set; disable it only while rolling out encryption',
  }),
  label: option(matching(/^.{1,255}$/).optional(), {
    group: 'Security',
    text: 'gossip only with nodes that have the same label; Serf agents have none',
    expected: 'a string of 1 to 255 bytes',
    valueName: 'text',
    fallback: 'none',
  }),
  skipInboundLabelCheck: switchOption(false, {
    group: 'Security',
    text: 'accept gossip without the label, for nodes behind a proxy that checks and removes it',
  }),
  cidrsAllowed: option(networks().default([]), {
    group: 'Security',
    text: 'gossip only with addresses in these networks, such as 10.0.0.0/8',
    expected: 'address/bits, or a comma-separated list',
    valueName: 'network',
    fallback: 'any',
    isRepeatable: true,
  }),
  ...TUNING_OPTIONS,
  serfEndpoint: listenOption('gossip (UDP and TCP)', 7946),
  serfEndpointAdvertise: advertiseOption('gossip'),
  raftEndpoint: listenOption('Raft and shard leases (gRPC between nodes)', 7947, 'listen-peer-urls'),
  raftEndpointAdvertise: advertiseOption('Raft', 'initial-advertise-peer-urls'),
  managementEndpoint: listenOption('management by funkctl and other gRPC clients', 7948, 'api-addr'),
  managementEndpointAdvertise: advertiseOption('management'),
  livenessEndpoint: listenOption('liveness pings (UDP)', 7949),
  livenessEndpointAdvertise: advertiseOption('liveness'),
  httpEndpoint: listenOption('the console, metrics, health checks and Prometheus service discovery (HTTP)', 7950),
  httpEndpointAdvertise: advertiseOption('HTTP'),
  ...CLIENT_OPTIONS,
  ...PROGRAM_OPTIONS,
  ...ACCESS_OPTIONS,
  ...APPLICATION_OPTIONS,
  serfRpcAddr: option(bindEndpoint().optional(), {
    group: 'Endpoints',
    text: 'listen address for the Serf agent RPC, which the `serf` command uses; an address without a host binds to 127.0.0.1',
    expected: 'host:port or :port',
    valueName: 'host:port',
    fallback: 'off; Serf agents use 127.0.0.1:7373',
  }),
  serfRpcAuth: option(matching(/^\S{1,256}$/).optional(), {
    group: 'Endpoints',
    text: 'authentication key that Serf agent RPC clients must send',
    expected: 'a key of 1 to 256 characters without whitespace',
    valueName: 'key',
    fallback: 'none, so anyone who can connect controls the node',
  }),
  serfRpcOpen: switchOption(false, {
    group: 'Endpoints',
    text: 'allow the Serf agent RPC to listen on a non-loopback address without a key',
  }),
  serfDiscover: option(matching(/^[A-Za-z0-9_-]{1,57}$/).optional(), {
    group: 'Discovery',
    text: 'use mDNS to find and join Serf agents that run with `-discover` and this name',
    expected: 'a name of at most 57 letters, digits, "-" and "_"',
    valueName: 'name',
    fallback: 'not set',
  }),
  snapshot: option(matching(/^[^\0]+$/).optional(), {
    group: 'Discovery',
    text: "save the known members to this file in Serf's format, and rejoin through them after a crash",
    expected: 'a path',
    valueName: 'file',
    fallback: 'none',
    aliases: [
      { name: 'serf-snapshot-path' },
      { name: 'member-dir', meaning: (folder) => `${folder}/members.snapshot` },
    ],
  }),
  rejoinAfterLeave: switchOption(false, {
    group: 'Discovery',
    text: 'also rejoin through the snapshot after a graceful shutdown',
  }),
  eventHandler: option(handlerSpecs().default([]), {
    group: 'Monitoring',
    text: 'run a shell script on events, with the same environment and input as under a Serf agent; events: member-join, member-leave, member-failed, member-update, member-reap, user, user:NAME, query, query:NAME',
    expected: '[event,…=]script',
    valueName: '[events=]script',
    fallback: 'none',
    isRepeatable: true,
  }),
  thread: option(choice(['own', 'caller']).optional(), {
    group: 'Monitoring',
    text: "own runs the node in a dedicated thread that other code cannot block; caller runs it in the program's main thread",
    expected: 'own or caller',
    valueName: 'thread',
    fallback: 'caller in the program, own in the library',
    isAdvanced: true,
  }),
  ...COALESCING_OPTIONS,
  metrics: option(choice(['prometheus', 'none'], { blackhole: 'none' }).default('prometheus'), {
    group: 'Monitoring',
    text: 'prometheus serves metrics at /metrics; none disables them',
    expected: 'prometheus or none (blackhole)',
    valueName: 'sink',
    fallback: 'prometheus',
  }),
  logLevel: option(choice(['trace', 'debug', 'info', 'warn', 'error']).default('info'), {
    group: 'Monitoring',
    text: 'minimum level of log messages',
    expected: 'trace, debug, info, warn or error',
    valueName: 'level',
    fallback: 'info',
    aliases: [
      { name: 'verbose', gives: 'debug' },
      { name: 'debug', gives: 'debug' },
    ],
  }),
  logFormat: option(choice(['auto', 'text', 'json']).default('auto'), {
    group: 'Monitoring',
    text: 'log format; auto uses text on a terminal and JSON otherwise',
    expected: 'auto, text or json',
    valueName: 'format',
    fallback: 'auto',
  }),
};

export const OPTION_KEYS: readonly OptionKey[] = Object.keys(TABLE) as OptionKey[];

export function optionMeta(key: OptionKey): OptionMeta {
  return TABLE[key].meta;
}

/** `clusterName` → `cluster-name`: the flag, and the key in YAML. */
export function optionName(key: OptionKey): string {
  return optionMeta(key).renamedTo ?? releasedName(key);
}

/** The name under which an option was first released. `funknode config --json` always has it. */
export function releasedName(key: OptionKey): string {
  return key.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/** `cluster-name` → `FUNKNODE_CLUSTER_NAME`. */
export function environmentName(name: string): string {
  return `FUNKNODE_${name.toUpperCase().replaceAll('-', '_')}`;
}

/** Control characters, unusual blanks and marks without width: errors print their code. */
const UNSEEN = /[\u0000-\u001f\u007f-\u00a0\u00ad\u2000-\u200f\u2028-\u202f\u2060-\u2069\u3000\ufeff]/g;

function escaped(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
}

/** Reads one value; undefined gives the default. `problem` says what is wrong and what would be accepted. */
export function readOption<Key extends OptionKey>(
  key: Key,
  value: unknown,
): { readonly value: OptionValues[Key] } | { readonly problem: string } {
  const { schema, meta }: Option<OptionValues[Key]> = TABLE[key];
  const result = schema.read(value);
  if (!(result instanceof Refusal)) return { value: result };
  const given = Array.isArray(value) && value.every((item) => typeof item === 'string') ? value.join(',') : value;
  const text = typeof given === 'string' ? `"${given.replace(UNSEEN, escaped)}"` : JSON.stringify(given);
  const shown = meta.isSecret === true ? 'the given value' : text;
  const said = result.hint === '' ? '' : ` (${result.hint})`;
  return { problem: `${shown} is not ${meta.expected}${said}` };
}
