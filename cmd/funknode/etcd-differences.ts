/** Recognizes a configuration that was written for etcd, and warns wherever etcd would read it differently. */
import { parseSwitch } from '../../src/config/option-values.ts';
import type { GivenFlag } from './arguments.ts';
import type { Setting } from './etcd-findings.ts';
import { etcdOption } from './etcd-options.ts';
import type { FileSetting } from './settings-file.ts';
import type { OptionKey } from '../../src/config/option-types.ts';

type Layer = ReadonlyMap<OptionKey, Setting>;

/** etcd's names for options that funknode's own manual calls something else. */
const ALIASES = `listen-client-urls advertise-client-urls listen-peer-urls initial-advertise-peer-urls
  initial-cluster-token experimental-watch-progress-notify-interval`.split(/\s+/);
/** etcd's file has these only in its TLS sections. */
const TLS_NAMES = `cert-file key-file trusted-ca-file client-cert-auth peer-cert-file peer-key-file peer-trusted-ca-file
  peer-cert-allowed-cn peer-cert-allowed-hostname`.split(/\s+/);
const SHARED_NAMES: ReadonlySet<string> = new Set([
  ...ALIASES,
  ...TLS_NAMES,
  ...`name data-dir wal-dir initial-cluster initial-cluster-state force-new-cluster listen-metrics-urls metrics debug
  log-level log-format quota-backend-bytes auto-compaction-mode auto-compaction-retention max-request-bytes max-txn-ops
  watch-progress-notify-interval auth-token-ttl tls-min-version cipher-suites`.split(/\s+/),
]);
/** Easegress has many of etcd's names too, but it also has these. */
const EASEGRESS_NAMES = ['cluster-role', 'api-addr', 'primary-listen-peer-urls', 'state-flag'];
/** The lists that a repeated flag extends. */
const REPEATABLE = /^--(?:initial-cluster|listen-metrics-urls|cipher-suites|peer-cert-allowed-(?:cn|hostname))$/;

const DEFAULTS: readonly (readonly [key: OptionKey, name: string, inEtcd: string, here: string])[] = [
  ['clientEndpoint', 'listen-client-urls', 'localhost:2379', "port 2379 of the node's interface"],
  ['raftEndpoint', 'listen-peer-urls', 'localhost:2380', "port 7947 of the node's interface"],
  ['dataDir', 'data-dir', 'NAME.etcd', "a directory under the user's state directory"],
  ['quotaBackendBytes', 'quota-backend-bytes', '2 GiB', 'at most 512 MiB'],
  ['autoCompactionRetention', 'auto-compaction-retention', 'unlimited', '10 minutes to 1 hour'],
];

/** Returns whether etcd and funknode both have an option with this name. */
function isSharedName(name: string): boolean {
  return SHARED_NAMES.has(name);
}

/** `hasEtcdSource` is true for `--config-file` and `--env-prefix ETCD`. */
export function isEtcdConfiguration(
  flags: readonly GivenFlag[],
  file: readonly FileSetting[],
  hasEtcdSource: boolean,
): boolean {
  const names = [...flags.map(({ flag }) => flag.slice('--'.length)), ...file.map(({ name }) => name)];
  if (names.some((name) => EASEGRESS_NAMES.includes(name)) || file.some(({ section }) => section === 'cluster'))
    return false;
  return (
    hasEtcdSource ||
    file.some(({ section }) => section !== undefined) ||
    names.some((name) => ALIASES.includes(name) || etcdOption(name) !== undefined)
  );
}

/**
 * Returns true if an empty value means that the option is not set, as in etcd. It never does if that would disable TLS,
 * or select another cluster or other data. etcd's sample file has an empty `data-dir`.
 */
export function mayBeEmptyAsInEtcd({ name = '', source, place }: Omit<Setting, 'value'>): boolean {
  if (!isSharedName(name) || place.startsWith('FUNKNODE_')) return false;
  return name === 'data-dir' ? source === 'file' : !TLS_NAMES.includes(name) && name !== 'initial-cluster-token';
}

/** With a file, etcd ignores all flags and variables. It also ignores keys that are in the wrong place. */
export function fileDifferences(file: readonly FileSetting[], inFile: Layer, given: Layer): string[] {
  const warnings: string[] = [];
  for (const [key, { name = '', value, source, place }] of given) {
    const overridden = inFile.get(key);
    if (source === 'file' || !isSharedName(name) || place.startsWith('FUNKNODE_')) continue;
    if (overridden !== undefined && String(overridden.value) === String(value)) continue;
    const inEtcd = overridden === undefined ? 'its default' : `${quote(overridden.value)} (${overridden.place})`;
    warnings.push(
      `${place}: funknode uses ${quote(value)}, but etcd ignores flags and variables when it has a configuration file, and uses ${inEtcd}`,
    );
  }
  for (const { name, value, section, place } of file) {
    const isSetAtTopLevel = section === undefined && value !== undefined && value !== '';
    if (isSetAtTopLevel && TLS_NAMES.includes(name))
      warnings.push(
        `${place}: ${name}: funknode uses ${quote(value)}, but etcd ignores this key, because its TLS settings are in client-transport-security and peer-transport-security`,
      );
  }
  const retention = given.get('autoCompactionRetention');
  if (retention?.source === 'file' && /^[1-9]\d*$/.test(String(retention.value)) && !inFile.has('autoCompactionMode'))
    warnings.push(
      `${retention.place}: funknode and etcd 3.6 read it as hours, but etcd 3.4 and 3.5 never compact unless the file sets auto-compaction-mode`,
    );
  return warnings;
}

export function repeatedFlagDifferences(flags: readonly GivenFlag[]): string[] {
  return [...new Set(flags.map(({ flag }) => flag))]
    .filter((flag) => REPEATABLE.test(flag))
    .flatMap((flag) => {
      const values = flags.filter((one) => one.flag === flag).map(({ value }) => value);
      if (new Set(values).size === 1) return [];
      return `${flag} is repeated: funknode uses ${quote(values)}, but etcd uses only ${quote(values.at(-1))}`;
    });
}

/** Reports the options that are not set and have another default, and those that behave differently. */
export function meaningDifferences(given: Layer): string[] {
  const warnings: string[] = [];
  const usesDefault = (key: OptionKey): boolean =>
    key === 'quotaBackendBytes' ? String(given.get(key)?.value ?? 0) === '0' : !given.has(key);
  const defaults = DEFAULTS.filter(([key]) => usesDefault(key)).map(
    ([, name, inEtcd, here]) => `${name} is ${here} (in etcd, ${inEtcd})`,
  );
  if (defaults.length > 0) warnings.push(`these defaults differ from etcd's: ${defaults.join('; ')}`);
  const forced = given.get('forceNewCluster');
  if (forced !== undefined && parseSwitch(forced.value) === true)
    warnings.push(
      `${forced.place}: etcd removes the other members at every start, but funknode does so once, and only if none of them responds`,
    );
  return warnings;
}

function quote(value: unknown): string {
  return JSON.stringify(Array.isArray(value) ? value.join() : value);
}
