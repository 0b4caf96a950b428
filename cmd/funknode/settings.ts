/**
 * Merges the settings from flags, the environment and the file in order of precedence, and records where each was set.
 */
import { resolve } from 'node:path';
import { isPlaceholder } from '../../src/base/placeholders.ts';
import { unlessSecret } from '../../src/base/secret-text.ts';
import { hasSecurityWord } from '../../src/config/security-sources.ts';
import { misnamedSecretProblem } from '../../src/io/cluster-secret.ts';
import { isServiceLink, wordsAfterPrefix } from '../../src/io/variable-names.ts';
import { ConfigError, type NodeConfig, resolveNodeConfig } from '../../src/config/node-config.ts';
import { thisHost } from '../../src/config/host-interface.ts';
import { isBlank } from '../../src/config/missing-values.ts';
import { isMisspelling, nearestName } from '../../src/config/nearest-name.ts';
import {
  environmentName,
  isSecuritySetting,
  OPTION_KEYS,
  optionMeta,
  optionName,
  readOption,
} from '../../src/config/option-table.ts';
import { type GivenFlag, SPELLINGS } from './arguments.ts';
import { parseSwitch } from '../../src/config/option-values.ts';
import type { Findings, Setting } from './etcd-findings.ts';
import { type FileSetting, readSettingsFile } from './settings-file.ts';
import {
  fileDifferences,
  isEtcdConfiguration,
  mayBeEmptyAsInEtcd,
  meaningDifferences,
  repeatedFlagDifferences,
} from './etcd-differences.ts';
import { etcdOption } from './etcd-options.ts';
import { applyEtcdSettings } from './etcd-settings.ts';
import type { OptionKey, ProgramValues } from '../../src/config/option-types.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

export type { Setting };

export interface Settings {
  readonly given: ReadonlyMap<OptionKey, Setting>;
  readonly problems: readonly string[];
  /** Problems that do not prevent the node from starting. */
  readonly warnings: readonly string[];
}

export interface Sources {
  readonly flags: readonly GivenFlag[];
  readonly environment: Environment;
  /** The prefix of additional environment variables to read, such as `EASEGRESS`. */
  readonly environmentPrefix?: string | undefined;
  readonly file: string | undefined;
  /** Whether the file was given with etcd's flag, `--config-file`. */
  readonly hasEtcdFileFlag?: boolean;
  /** Whether the settings are being reloaded by a running node. */
  readonly isReload?: boolean;
}

const PREFIX = 'FUNKNODE_';
/**
 * Variables that have the prefix but are not settings: the path of the settings file, the version that a container image
 * installs, and variables that the tests use.
 */
const OTHER_VARIABLES: readonly string[] = `CONFIG CONFIG_FILE VERSION DEPLOY_CACHE FUZZ_ONLY FUZZ_SECONDS PACKAGE PEERS
  RELEASES TARBALL TESTS WRITE_FORMAT`.split(/\s+/);

/** Returns the path of the settings file if an environment variable specifies one. */
export function configFileFromEnvironment(environment: Environment, prefix?: string): string | undefined {
  const names = [PREFIX, ...(prefix === undefined ? [] : [`${prefix}_`])];
  const values = names.flatMap((one) => [environment[`${one}CONFIG`], environment[`${one}CONFIG_FILE`]]);
  return values.find((value) => value !== undefined);
}

export function gatherSettings(sources: Sources): Settings {
  const problems: string[] = [];
  const warnings: string[] = [];
  const findings: Findings = { problems, warnings, etcdOnly: new Map() };
  const { flags, file: path, isReload = false } = sources;
  const file = path === undefined ? undefined : readSettingsFile(path, { isReload });
  problems.push(...(file?.problems ?? []));
  warnings.push(...(file?.warnings ?? []));
  const hasEtcdSource = sources.hasEtcdFileFlag === true || sources.environmentPrefix === 'ETCD';
  const isForEtcd = isEtcdConfiguration(flags, file?.settings ?? [], hasEtcdSource);
  const inFile = fromFile(file?.settings ?? [], isForEtcd, findings);
  const layers = [inFile, fromEnvironment(sources, findings), fromFlags(flags, findings)];
  if (isForEtcd) for (const layer of layers) dropEmptyValues(layer);
  const given = new Map(layers.flatMap((layer) => [...layer]));
  // The settings of a file that cannot be read are unknown.
  if (isForEtcd && (file?.problems.length ?? 0) === 0) {
    if (file !== undefined) warnings.push(...fileDifferences(file.settings, inFile, given));
    warnings.push(...repeatedFlagDifferences(flags), ...meaningDifferences(given));
  }
  // Translating etcd's values would turn an empty one, which is an error, into an empty list or a default.
  const empty = [...given].filter(([, setting]) => isEmpty(setting));
  applyEtcdSettings(given, findings);
  for (const [key, setting] of empty) given.set(key, setting);
  warnOfUnreadVariables(sources, warnings);
  for (const [key, { place }] of given) {
    const { idle } = optionMeta(key);
    if (idle !== undefined) warnings.push(`${place}: this option has no effect, because ${idle}`);
  }
  const home = given.get('homeDir')?.value;
  if (typeof home === 'string' && !isBlank(home)) resolveAgainstHome(home, given);
  return { given, problems, warnings };
}

function isEmpty({ value }: Setting): boolean {
  return [value].flat().some(isBlank);
}

function dropEmptyValues(layer: Map<OptionKey, Setting>): void {
  for (const [key, setting] of layer)
    if (String(setting.value) === '' && mayBeEmptyAsInEtcd(setting)) layer.delete(key);
}

/** etcd's variables are read only on request, because they may be meant for an etcd on the same machine. */
function warnOfUnreadVariables({ environment, environmentPrefix }: Sources, warnings: string[]): void {
  if (environmentPrefix === 'ETCD') return;
  const unread = Object.keys(environment).filter((variable) => {
    const name = variable.startsWith('ETCD_') ? flagName(variable.slice('ETCD_'.length)) : '';
    return SPELLINGS.has(name) || name === 'config-file' || etcdOption(name) !== undefined;
  });
  if (unread.length > 0) warnings.push(`${unread.join(', ')}: etcd's variables are read only with --env-prefix ETCD`);
}

function flagName(variable: string): string {
  return variable.toLowerCase().replaceAll('_', '-');
}

/** Resolves the node's relative paths against `--home-dir`. */
function resolveAgainstHome(home: string, given: Map<OptionKey, Setting>): void {
  for (const key of ['dataDir', 'walDir', 'logDir', 'snapshot'] as const) {
    const setting = given.get(key);
    const path = setting?.value;
    if (setting === undefined || typeof path !== 'string' || isBlank(path) || isPlaceholder(path)) continue;
    given.set(key, { ...setting, value: resolve(home, path) });
  }
}

/**
 * Returns the value of an option that exists only in the program, not in the library. The settings must have been
 * validated.
 */
export function programOption<Key extends keyof ProgramValues>(settings: Settings, key: Key): ProgramValues[Key] {
  const read = readOption(key, settings.given.get(key)?.value);
  if ('problem' in read) throw new ConfigError([read.problem]);
  return read.value;
}

/** @throws {ConfigError} listing the problems found in all sources. */
export function resolveSettings(settings: Settings): NodeConfig {
  const options = Object.fromEntries([...settings.given].map(([key, { value }]) => [key, value]));
  return resolveNodeConfig(options, {
    host: thisHost(),
    // The settings already include the variables.
    environment: {},
    places: new Map([...settings.given].map(([key, { place }]) => [key, place])),
    problems: settings.problems,
    nameOf: (key) => `--${optionName(key)}`,
  });
}

function fromFlags(flags: readonly GivenFlag[], { problems, etcdOnly }: Findings): Map<OptionKey, Setting> {
  const found = new Map<OptionKey, Setting>();
  for (const { key, flag, value } of flags) {
    const setting = { value, source: 'flag', place: flag, name: flag.slice('--'.length) } as const;
    if (key === undefined) {
      etcdOnly.set(setting.name, setting);
      continue;
    }
    if (key === 'secret')
      problems.push(
        `${flag}: other users can see flags in the process list: set FUNKNODE_SECRET, or use --secret-file`,
      );
    const before = found.get(key);
    // Repeatable options collect all values. For other options, the last value wins, so that users can override a
    // script's flags by appending their own.
    const isGathered = optionMeta(key).isRepeatable === true && before !== undefined;
    const gathered = isGathered ? [...(before.value as readonly string[]), value] : [value];
    found.set(key, { ...setting, value: optionMeta(key).isRepeatable === true ? gathered : value });
  }
  return found;
}

function fromEnvironment(
  { environment, environmentPrefix }: Sources,
  { problems, warnings, etcdOnly }: Findings,
): Map<OptionKey, Setting> {
  const found = new Map<OptionKey, Setting>();
  const prefixes = environmentPrefix === undefined ? [PREFIX] : [PREFIX, `${environmentPrefix}_`];
  const hasSecret = (environment[`${PREFIX}SECRET`] ?? environment[`${PREFIX}SECRET_FILE`]) !== undefined;
  const names = new Map([...SPELLINGS.values()].map((spelling) => [environmentName(spelling.name), spelling]));
  for (const [variable, value] of Object.entries(environment)) {
    if (value === undefined || isServiceLink(variable, value)) continue;
    const prefix = prefixes.find((one) => variable.startsWith(one));
    if (prefix === undefined) {
      const words = wordsAfterPrefix(variable);
      const meant = environmentName(words.join('-'));
      if (names.has(meant) || hasSecurityWord(words) || words[0] === 'config')
        problems.push(`${variable}: unknown setting; the variables start with ${PREFIX}`);
      else if (!hasSecret) problems.push(...[misnamedSecretProblem({ [variable]: value }) ?? []].flat());
      continue;
    }
    const name = variable.slice(prefix.length);
    if (OTHER_VARIABLES.includes(name)) continue;
    // Clients on the same machine would not find a variable with another prefix.
    if (name === 'SECRET' && prefix !== PREFIX)
      problems.push(`${variable}: the secret is read only from ${PREFIX}SECRET`);
    if (etcdOption(flagName(name)) !== undefined) {
      etcdOnly.set(flagName(name), { value, source: 'environment', place: variable });
      continue;
    }
    const spelling = names.get(PREFIX + name);
    if (spelling === undefined) {
      const known = [...names.keys()].map((one) => one.slice(PREFIX.length));
      const nearest = nearestName(name, known);
      // Another program's prefix also has variables that are not settings, such as ETCD_UNSUPPORTED_ARCH.
      const isMeant =
        prefix === PREFIX ||
        (nearest !== undefined && isMisspelling(name, nearest)) ||
        hasSecurityWord(flagName(name).split('-'));
      const advice = nearest === undefined ? '; correct its name, or unset it' : `; did you mean ${prefix}${nearest}?`;
      (isMeant ? problems : warnings).push(`${variable}: unknown setting${advice}`);
      continue;
    }
    addSetting(found, problems, spelling.name, { value, source: 'environment', place: variable });
  }
  return found;
}

function fromFile(
  settings: readonly FileSetting[],
  isForEtcd: boolean,
  { problems, etcdOnly }: Findings,
): Map<OptionKey, Setting> {
  const found = new Map<OptionKey, Setting>();
  for (const { name, value, lacks, place } of settings) {
    if (etcdOption(name) !== undefined) {
      etcdOnly.set(name, { value: value ?? '', source: 'file', place: `${place}: ${name}` });
      continue;
    }
    const spelling = SPELLINGS.get(name);
    if (spelling !== undefined) {
      const setting = { value, source: 'file', place: `${place}: ${name}` } as const;
      // The files that etcd and Easegress ship or print list the unused options without values.
      const mayBeEmpty =
        optionMeta(spelling.key).mayBeEmpty === true || (isForEtcd && mayBeEmptyAsInEtcd({ ...setting, name }));
      if (mayBeEmpty && (lacks === 'all' || value === '')) continue;
      // A template prints null for a missing value too.
      if (value === undefined && isSecuritySetting(spelling.key))
        problems.push(`${setting.place} has no value: set one, or omit the setting`);
      else if (lacks === 'all') problems.push(`${setting.place} has no value: set one, or use null for the default`);
      else if (lacks === 'part') problems.push(`${setting.place} has a key or an item without a value`);
      else if (value !== undefined) addSetting(found, problems, name, setting);
      continue;
    }
    const nearest = nearestName(name, SPELLINGS.keys());
    const shown = nearest === undefined ? unlessSecret(name) : name;
    problems.push(`${place}: ${shown}: unknown setting${nearest === undefined ? '' : `; did you mean ${nearest}?`}`);
  }
  return found;
}

/**
 * Adds a setting that was specified by its canonical name or an alias. It is an error for one source to set the same
 * option under two names.
 */
function addSetting(found: Map<OptionKey, Setting>, problems: string[], name: string, setting: Setting): void {
  const spelling = SPELLINGS.get(name);
  if (spelling === undefined) return;
  const { key, gives, meaning } = spelling;
  const isOn = gives === undefined ? undefined : parseSwitch(setting.value);
  if (isOn === false) return;
  const before = found.get(key);
  // etcd 3.4 accepts both `debug` and `log-level`, and its default logger obeys `debug`.
  if (before?.name === 'debug' && name === 'log-level') return;
  if (before !== undefined && !(before.name === 'log-level' && name === 'debug'))
    problems.push(`${setting.place}: ${before.place} sets the same option; use only one of them`);
  const value = typeof setting.value === 'string' && !isBlank(setting.value) ? meaning(setting.value) : setting.value;
  found.set(key, { ...setting, name, value: isOn === true ? gives : value });
}

/** Returns all options in table order, with their settings. */
export function orderedSettings(settings: Settings): readonly (readonly [OptionKey, Setting | undefined])[] {
  return OPTION_KEYS.map((key) => [key, settings.given.get(key)]);
}
