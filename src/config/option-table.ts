/**
 * Combines the option groups in `options/` into one table. Flags, environment variables, YAML keys, `--help`,
 * `funknode config` and docs/reference/options.md (`npm run docs`) are all derived from it.
 *
 * To add an option, add a row to its group. The build derives its types and their comments (`option-types.ts`), and its
 * value appears in `NodeConfig`.
 */
import { mayContainSecret } from '../base/secret-text.ts';
import type { Option, OptionMeta, OptionTable } from './option.ts';
import { Refusal } from './schema.ts';
import { ACCESS_OPTIONS } from './options/access.ts';
import { APPLICATION_OPTIONS } from './options/application.ts';
import { CLIENT_OPTIONS } from './options/client.ts';
import { CLUSTER_OPTIONS } from './options/cluster.ts';
import { COALESCING_OPTIONS } from './options/coalescing.ts';
import { ENDPOINT_OPTIONS } from './options/endpoints.ts';
import { ETCD_OPTIONS } from './options/etcd.ts';
import { ETCD_TLS_OPTIONS } from './options/etcd-tls.ts';
import { CREATION_OPTIONS } from './options/creation.ts';
import { TUNING_OPTIONS } from './options/gossip-tuning.ts';
import { LIVENESS_OPTIONS } from './options/liveness.ts';
import { MONITORING_OPTIONS } from './options/monitoring.ts';
import { PROGRAM_OPTIONS } from './options/program.ts';
import { SECURITY_OPTIONS } from './options/security.ts';
import { SERF_AGENT_OPTIONS } from './options/serf-agent.ts';
import { SHARD_OPTIONS } from './options/shards.ts';
import { STORAGE_OPTIONS } from './options/storage.ts';
import { TAG_OPTIONS } from './options/tags.ts';
import { THREAD_OPTIONS } from './options/thread.ts';
import type { OptionKey, OptionValues } from './option-types.ts';

export type { OptionMeta };

/** Help, `funknode config` and error messages list the options in this order. A group's key names its types. */
export const OPTION_GROUPS: Readonly<Record<string, Partial<OptionTable<OptionValues>>>> = {
  Cluster: CLUSTER_OPTIONS,
  Creation: CREATION_OPTIONS,
  Shard: SHARD_OPTIONS,
  Etcd: ETCD_OPTIONS,
  Storage: STORAGE_OPTIONS,
  Liveness: LIVENESS_OPTIONS,
  Tag: TAG_OPTIONS,
  Security: SECURITY_OPTIONS,
  EtcdTls: ETCD_TLS_OPTIONS,
  Tuning: TUNING_OPTIONS,
  Endpoint: ENDPOINT_OPTIONS,
  Client: CLIENT_OPTIONS,
  Program: PROGRAM_OPTIONS,
  Access: ACCESS_OPTIONS,
  Application: APPLICATION_OPTIONS,
  SerfAgent: SERF_AGENT_OPTIONS,
  Thread: THREAD_OPTIONS,
  Coalescing: COALESCING_OPTIONS,
  Monitoring: MONITORING_OPTIONS,
};

const TABLE = Object.assign({}, ...Object.values(OPTION_GROUPS)) as OptionTable<OptionValues>;

export const OPTION_KEYS: readonly OptionKey[] = Object.keys(TABLE) as OptionKey[];

export function optionMeta(key: OptionKey): OptionMeta {
  return TABLE[key].meta;
}

/** Returns an error message for each given option that has no effect on a seed. */
export function seedProblems(places: ReadonlyMap<OptionKey, string>): string[] {
  return [...places].flatMap(([key, place]) =>
    optionMeta(key).isNotForSeeds === true ? [`${place}: has no effect on a seed, which only gossips`] : [],
  );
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
