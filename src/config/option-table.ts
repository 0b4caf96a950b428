/**
 * Every option, once: its type, bounds, default, names and description. Flags, environment variables, keys of the YAML file, `--help`,
 * `funknode config` and docs/options.md (`npm run docs`) all come from this table.
 *
 * A new option needs its type in {@link PlainValues}, its row in `TABLE`, and a line in `NodeOptions` for users of the library; the compiler asks for
 * each. `NodeConfig` then has its value.
 */
import type { Endpoint } from '../model/endpoint.ts';
import type { HandlerSpec } from '../servers/events/handler-spec.ts';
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
    fallback: `the interface, port ${port} or any free one`,
    ...(alias !== undefined && { aliases: [{ name: alias }] }),
  });
}

function advertiseOption(what: string, alias?: string): Option<Endpoint | undefined> {
  return option(advertisedEndpoint().optional(), {
    group: 'Endpoints',
    text: `address at which others reach the ${what} endpoint, if it is not the listen address (NAT, containers)`,
    expected: 'host:port or host',
    valueName: 'host:port',
    fallback: 'the listen address',
    ...(alias !== undefined && { aliases: [{ name: alias }] }),
  });
}

const TABLE: OptionTable<OptionValues> = {
  clusterName: option(matching(NAME).default('clusterfunk'), {
    group: 'Cluster',
    text: 'name of the cluster; nodes with another cluster name do not become part of it',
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
      text: 'voter: votes in Raft; non-voter: follows the Raft log without a vote; non-member: gossips only',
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
    text: 'only gossip, to publish the endpoints of a service: the node is a non-member and is listed under this service name',
    expected: 'a name of letters, digits, "-", "." and "_"',
    valueName: 'name',
    fallback: 'the cluster name',
  }),
  interface: option(matching(/^\S+$/).optional(), {
    group: 'Cluster',
    text: 'address or network interface to use for all sockets and for mDNS',
    expected: 'an address or an interface of this machine',
    valueName: 'address',
    fallback: 'the interface of the default route, else the first that is no container bridge',
  }),
  autoJoin: switchOption(true, {
    group: 'Cluster',
    text: 'promote nodes that join to voters as needed, and take the vote from nodes that stop in order',
  }),
  voters: option(
    whole(1, 7)
      .refine((count) => count % 2 === 1)
      .default(5),
    {
      group: 'Cluster',
      text: 'number of voters to keep, once there are that many nodes: 3 survive the loss of one, 5 of two, 7 of three',
      expected: '1, 3, 5 or 7',
      valueName: 'count',
      fallback: '5',
    },
  ),
  leaderPriority: option(whole(-100, 100).default(0), {
    group: 'Cluster',
    text: 'preference for this node as the leader: a healthy voter with a higher priority takes over leadership',
    expected: 'a whole number from -100 to 100',
    valueName: 'number',
    fallback: '0',
  }),
  raftProfile: option(choice(['fast', 'steady']).default('fast'), {
    group: 'Cluster',
    text: 'fast: a new leader within half a second; steady: for busy or shared hosts and distant sites; fixed when the cluster is created',
    expected: 'fast or steady',
    valueName: 'profile',
    fallback: 'fast',
  }),
  leaseReads: switchOption(false, {
    group: 'Cluster',
    text: 'let the leader answer key-value reads under its lease, without asking the other voters; needs --hosts-never-suspend',
  }),
  hostsNeverSuspend: switchOption(false, {
    group: 'Cluster',
    text: 'confirm that no machine of the cluster is ever suspended, as virtual machines can be; if one is, reads with --lease-reads may return old data',
  }),
  zeroconf: switchOption(false, {
    group: 'Finding others',
    text: 'find the cluster by mDNS, or create one with the nodes that are found',
    aliases: [{ name: 'zero-conf' }],
  }),
  join: option(joinAddresses().default([]), {
    group: 'Finding others',
    text: 'join the cluster through these nodes: host:port, a DNS name with one or more addresses, an SRV name, or http://host:port of a Raft endpoint',
    expected: 'host, host:port, _service._proto.name or http://host:port, with commas between several',
    valueName: 'host:port',
    fallback: 'none',
    isRepeatable: true,
    aliases: [{ name: 'serf-join-address' }, { name: 'primary-listen-peer-urls' }],
  }),
  ...FOUNDING_OPTIONS,
  bootstrap: switchOption(false, {
    group: 'Finding others',
    text: 'create a new cluster: for the first start of one node. Remove it afterwards: if the node lost its disk, it would create a second cluster',
    aliases: [{ name: 'raft-bootstrap' }],
  }),
  bootstrapExpect: option(whole(1, 1000).optional(), {
    group: 'Finding others',
    text: 'create a new cluster once this many nodes without a cluster see each other: the number of all voters, not fewer, and the same on each',
    expected: 'a whole number from 1 to 1000',
    valueName: 'count',
    fallback: 'not set',
  }),
  shards: countOption([1, 65_535], 10_000, {
    group: 'Shards',
    text: 'number of shards of a new cluster; `funkctl shards resize` changes it later',
  }),
  shardWeight: option(decimal(NODE_WEIGHT_MIN, NODE_WEIGHT_MAX).default(1), {
    group: 'Shards',
    text: 'share of the shards relative to other nodes: 2 gets twice as many as 1; `funkctl shards set --weight` takes precedence',
    expected: `a number from ${NODE_WEIGHT_MIN} to ${NODE_WEIGHT_MAX}`,
    valueName: 'number',
    fallback: '1',
  }),
  lease: option(duration(300, 60_000).optional(), {
    group: 'Shards',
    text: 'how long a node goes on serving its shards without contact to the leader; fixed when the cluster is created',
    expected: 'a duration from 300ms to 60s',
    valueName: 'duration',
    fallback: '900ms, with --raft-profile steady 3300ms',
  }),
  clockDrift: option(ratio(0, 0.2).default(0.02), {
    group: 'Shards',
    text: 'largest difference in speed between the clocks of two machines; fixed when the cluster is created',
    expected: 'a percentage from 0% to 20%',
    valueName: 'percentage',
    fallback: '2%',
  }),
  ...SHARD_OPTIONS,
  ...ETCD_OPTIONS,
  ...STORAGE_OPTIONS,
  livenessInterval: durationOption([10, 60_000], 150, {
    group: 'Monitoring',
    text: 'how often the leader pings a node from which nothing else has come, to move the shards of a dead one; the probes of gossip are --probe-interval',
  }),
  livenessRetries: countOption([1, 100], 3, {
    group: 'Monitoring',
    text: 'number of pings in a row without an answer after which a node counts as dead',
  }),
  tag: option(tagMap().default(new Map()), {
    group: 'Cluster',
    text: 'tag of this node that gossip publishes, such as zone=a',
    expected: 'key=value',
    valueName: 'key=value',
    fallback: 'none',
    isRepeatable: true,
    aliases: [{ name: 'labels' }],
  }),
  ...SECURITY_OPTIONS,
  gossipVerifyIncoming: switchOption(true, {
    group: 'Encryption',
    text: 'with a key: refuse gossip that is not encrypted; false only while encryption is rolled out',
  }),
  gossipVerifyOutgoing: switchOption(true, {
    group: 'Encryption',
    text: 'with a key: encrypt the gossip that is sent; false only while encryption is rolled out',
  }),
  label: option(matching(/^.{1,255}$/).optional(), {
    group: 'Encryption',
    text: 'gossip only with nodes that have the same label; Serf agents have none',
    expected: 'a text of 1 to 255 bytes',
    valueName: 'text',
    fallback: 'none',
  }),
  skipInboundLabelCheck: switchOption(false, {
    group: 'Encryption',
    text: 'accept gossip without the label: for nodes behind a proxy that checks and removes it',
  }),
  cidrsAllowed: option(networks().default([]), {
    group: 'Encryption',
    text: 'gossip only with addresses in these networks, such as 10.0.0.0/8',
    expected: 'address/bits, with commas between several',
    valueName: 'network',
    fallback: 'any',
    isRepeatable: true,
  }),
  ...TUNING_OPTIONS,
  serfEndpoint: listenOption('gossip, UDP and TCP', 7946),
  serfEndpointAdvertise: advertiseOption('gossip'),
  raftEndpoint: listenOption('Raft and shard leases, gRPC between nodes', 7947, 'listen-peer-urls'),
  raftEndpointAdvertise: advertiseOption('Raft', 'initial-advertise-peer-urls'),
  managementEndpoint: listenOption('management by funkctl and other gRPC clients', 7948, 'api-addr'),
  managementEndpointAdvertise: advertiseOption('management'),
  livenessEndpoint: listenOption('liveness pings, UDP', 7949),
  livenessEndpointAdvertise: advertiseOption('liveness'),
  httpEndpoint: listenOption('metrics, health checks and Prometheus service discovery, HTTP', 7950),
  httpEndpointAdvertise: advertiseOption('HTTP'),
  ...CLIENT_OPTIONS,
  ...PROGRAM_OPTIONS,
  ...ACCESS_OPTIONS,
  ...APPLICATION_OPTIONS,
  serfRpcAddr: option(bindEndpoint().optional(), {
    group: 'Endpoints',
    text: 'listen address for the RPC of the Serf agent, which the program `serf` uses; a port alone is opened on 127.0.0.1',
    expected: 'host:port or :port',
    valueName: 'host:port',
    fallback: 'off; Serf agents use 127.0.0.1:7373',
  }),
  serfRpcAuth: option(matching(/^\S{1,256}$/).optional(), {
    group: 'Endpoints',
    text: 'key that clients of the Serf agent RPC must send',
    expected: 'a key of 1 to 256 characters without blanks',
    valueName: 'key',
    fallback: 'none: anyone who can connect controls the node',
  }),
  serfRpcOpen: switchOption(false, {
    group: 'Endpoints',
    text: 'allow the Serf agent RPC to listen beyond loopback without a key',
  }),
  serfDiscover: option(matching(/^[A-Za-z0-9_-]{1,57}$/).optional(), {
    group: 'Finding others',
    text: 'find and join Serf agents that run with `-discover` and this name, by mDNS',
    expected: 'a name of at most 57 letters, digits, "-" and "_"',
    valueName: 'name',
    fallback: 'not set',
  }),
  snapshot: option(matching(/^[^\0]+$/).optional(), {
    group: 'Finding others',
    text: 'save the known members in this file, in the format of Serf, and rejoin through them after a crash',
    expected: 'a path',
    valueName: 'file',
    fallback: 'none',
    aliases: [
      { name: 'serf-snapshot-path' },
      { name: 'member-dir', meaning: (folder) => `${folder}/members.snapshot` },
    ],
  }),
  rejoinAfterLeave: switchOption(false, {
    group: 'Finding others',
    text: 'rejoin through the snapshot after an orderly stop, too',
  }),
  eventHandler: option(handlerSpecs().default([]), {
    group: 'Monitoring',
    text: 'run a shell script on events, with the environment and input that a Serf agent gives it; events: member-join, member-leave, member-failed, member-update, member-reap, user, user:NAME, query, query:NAME',
    expected: '[event,…=]script',
    valueName: '[events=]script',
    fallback: 'none',
    isRepeatable: true,
  }),
  thread: option(choice(['own', 'caller']).optional(), {
    group: 'Monitoring',
    text: 'own: run the node in a thread of its own, which no other code can block; caller: in the main thread of the program',
    expected: 'own or caller',
    valueName: 'thread',
    fallback: 'caller in the program, own in the library',
    isAdvanced: true,
  }),
  ...COALESCING_OPTIONS,
  metrics: option(choice(['prometheus', 'none'], { blackhole: 'none' }).default('prometheus'), {
    group: 'Monitoring',
    text: 'serve metrics for Prometheus at /metrics, or none',
    expected: 'prometheus or none (blackhole)',
    valueName: 'sink',
    fallback: 'prometheus',
  }),
  logLevel: option(choice(['trace', 'debug', 'info', 'warn', 'error']).default('info'), {
    group: 'Monitoring',
    text: 'lowest level of the log lines to write',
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
    text: 'format of the log; auto: text on a terminal, else JSON',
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
