/**
 * Combines the option groups in `options/` into one table. Flags, environment variables, YAML keys, `--help`,
 * `funknode config` and docs/reference/options.md (`npm run docs`) are all derived from it.
 *
 * Each group's file declares the public type of its options (`…Options`), their parsed values (`…Values`) and their
 * table rows. To add an option, change only that file. Its value then appears in `NodeConfig` automatically.
 */
import { mayContainSecret } from '../base/secret-text.ts';
import type { Option, OptionMeta, OptionTable } from './option.ts';
import { Refusal } from './schema.ts';
import { ACCESS_OPTIONS, type AccessOptions, type AccessValues } from './options/access.ts';
import { APPLICATION_OPTIONS, type ApplicationOptions, type ApplicationValues } from './options/application.ts';
import { CLIENT_OPTIONS, type ClientOptions, type ClientValues } from './options/client.ts';
import { CLUSTER_OPTIONS, type ClusterOptions, type ClusterValues } from './options/cluster.ts';
import { COALESCING_OPTIONS, type CoalescingOptions, type CoalescingValues } from './options/coalescing.ts';
import { ENDPOINT_OPTIONS, type EndpointOptions, type EndpointValues } from './options/endpoints.ts';
import { ETCD_OPTIONS, type EtcdOptions, type EtcdValues } from './options/etcd.ts';
import { ETCD_TLS_OPTIONS, type EtcdTlsOptions, type EtcdTlsValues } from './options/etcd-tls.ts';
import { CREATION_OPTIONS, type CreationOptions, type CreationValues } from './options/creation.ts';
import { type GossipTuningValues, TUNING_OPTIONS, type TuningOptions } from './options/gossip-tuning.ts';
import { LIVENESS_OPTIONS, type LivenessOptions, type LivenessValues } from './options/liveness.ts';
import { MONITORING_OPTIONS, type MonitoringOptions, type MonitoringValues } from './options/monitoring.ts';
import { PROGRAM_OPTIONS, type ProgramValues } from './options/program.ts';
import { SECURITY_OPTIONS, type SecurityOptions, type SecurityValues } from './options/security.ts';
import { SERF_AGENT_OPTIONS, type SerfAgentOptions, type SerfAgentValues } from './options/serf-agent.ts';
import { SHARD_OPTIONS, type ShardOptions, type ShardValues } from './options/shards.ts';
import { STORAGE_OPTIONS, type StorageOptions, type StorageValues } from './options/storage.ts';
import { TAG_OPTIONS, type TagOptions, type TagValues } from './options/tags.ts';
import { THREAD_OPTIONS, type ThreadOptions, type ThreadValues } from './options/thread.ts';

export type { OptionMeta };

/** The options for a node. Each option also accepts a string in the same format as its command-line flag. */
export interface NodeOptions
  extends TuningOptions,
    CreationOptions,
    ApplicationOptions,
    ClusterOptions,
    ShardOptions,
    EtcdOptions,
    StorageOptions,
    LivenessOptions,
    TagOptions,
    SecurityOptions,
    EtcdTlsOptions,
    EndpointOptions,
    ClientOptions,
    AccessOptions,
    SerfAgentOptions,
    ThreadOptions,
    CoalescingOptions,
    MonitoringOptions {}

/** The values of all options. Durations are in milliseconds. */
export interface OptionValues
  extends ClusterValues,
    CreationValues,
    ShardValues,
    EtcdValues,
    StorageValues,
    LivenessValues,
    TagValues,
    SecurityValues,
    EtcdTlsValues,
    GossipTuningValues,
    EndpointValues,
    ClientValues,
    ProgramValues,
    AccessValues,
    ApplicationValues,
    SerfAgentValues,
    ThreadValues,
    CoalescingValues,
    MonitoringValues {}

export type OptionKey = keyof OptionValues;

/** Help, `funknode config` and error messages list the options in this order. */
const TABLE: OptionTable<OptionValues> = {
  ...CLUSTER_OPTIONS,
  ...CREATION_OPTIONS,
  ...SHARD_OPTIONS,
  ...ETCD_OPTIONS,
  ...STORAGE_OPTIONS,
  ...LIVENESS_OPTIONS,
  ...TAG_OPTIONS,
  ...SECURITY_OPTIONS,
  ...ETCD_TLS_OPTIONS,
  ...TUNING_OPTIONS,
  ...ENDPOINT_OPTIONS,
  ...CLIENT_OPTIONS,
  ...PROGRAM_OPTIONS,
  ...ACCESS_OPTIONS,
  ...APPLICATION_OPTIONS,
  ...SERF_AGENT_OPTIONS,
  ...THREAD_OPTIONS,
  ...COALESCING_OPTIONS,
  ...MONITORING_OPTIONS,
};

export const OPTION_KEYS: readonly OptionKey[] = Object.keys(TABLE) as OptionKey[];

export function optionMeta(key: OptionKey): OptionMeta {
  return TABLE[key].meta;
}

export const SECRET_KEYS: readonly OptionKey[] = OPTION_KEYS.filter((key) => optionMeta(key).isSecret === true);

export function isSecuritySetting(key: OptionKey): boolean {
  const { group, isSecret = false, isProtective = false } = optionMeta(key);
  return group === 'Security' || isSecret || isProtective;
}

/** Returns the name of an option's flag and YAML key, such as `cluster-name` for `clusterName`. */
export function optionName(key: OptionKey): string {
  return key.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/** Returns the name of an option's environment variable, such as `FUNKNODE_CLUSTER_NAME` for `cluster-name`. */
export function environmentName(name: string): string {
  return `FUNKNODE_${name.toUpperCase().replaceAll('-', '_')}`;
}

/**
 * Matches control characters, unusual whitespace and zero-width characters, which error messages print as escape
 * sequences.
 */
const INVISIBLE_CHARACTERS = /[\u0000-\u001f\u007f-\u00a0\u00ad\u2000-\u200f\u2028-\u202f\u2060-\u2069\u3000\ufeff]/g;

function escaped(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
}

/**
 * Parses one value, or returns the default if it is undefined. On failure, `problem` explains what is wrong and what is
 * accepted.
 */
export function readOption<Key extends OptionKey>(
  key: Key,
  value: unknown,
): { readonly value: OptionValues[Key] } | { readonly problem: string } {
  const { schema, meta }: Option<OptionValues[Key]> = TABLE[key];
  const result = schema.read(value);
  if (!(result instanceof Refusal)) return { value: result };
  const given = Array.isArray(value) && value.every((item) => typeof item === 'string') ? value.join(',') : value;
  const text = typeof given === 'string' ? `"${given.replace(INVISIBLE_CHARACTERS, escaped)}"` : JSON.stringify(given);
  // A switch such as `secure` is easily given the password that was meant for the option beside it.
  const isMisplaced = (isSecuritySetting(key) && meta.valueName === undefined) || mayContainSecret(text ?? '');
  const shown = meta.isSecret === true || isMisplaced ? 'the given value' : text;
  // Other options' hints can quote a part of the value.
  const hasHint = result.hint !== '' && (meta.isSecret === true || !isMisplaced);
  return { problem: `${shown} is not ${meta.expected}${hasHint ? ` (${result.hint})` : ''}` };
}
