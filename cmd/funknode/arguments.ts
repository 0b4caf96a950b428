/**
 * Parses the `funknode` command line, which accepts every option in the option table with its aliases and negations.
 * Values are validated later.
 */
import { Command, Option } from 'commander';
import { unlessSecret } from '../../src/base/secret-text.ts';
import { isBlank } from '../../src/config/missing-values.ts';
import { nearestName } from '../../src/config/nearest-name.ts';
import { isSecuritySetting, OPTION_KEYS, optionMeta, optionName } from '../../src/config/option-table.ts';
import { parseSwitch } from '../../src/config/option-values.ts';
import { etcdOption } from './etcd-options.ts';
import type { OptionKey } from '../../src/config/option-types.ts';

export interface GivenFlag {
  /** The option, or undefined for an etcd option that has no equivalent. */
  readonly key: OptionKey | undefined;
  /** The flag as the user typed it, such as `--primary` or `--voters`. */
  readonly flag: string;
  readonly value: string;
}

export interface Arguments {
  readonly command: string;
  readonly flags: readonly GivenFlag[];
  readonly configFile: string | undefined;
  /** Whether the file was given with etcd's flag, `--config-file`. */
  readonly hasEtcdFileFlag: boolean;
  /** The value of `--env-prefix`. */
  readonly environmentPrefix: string | undefined;
  readonly json: boolean;
  readonly seed: SeedArguments;
  /** One error for each unknown option, command or argument. */
  readonly unknown: readonly string[];
}

/** The options that apply only to `funknode seed`. */
export interface SeedArguments {
  readonly liveView: boolean;
  readonly showAllNodes: boolean;
}

/** One name of an option, either its canonical name or an alias. */
export interface Spelling {
  readonly key: OptionKey;
  readonly name: string;
  /**
   * The fixed value that this name sets when used as a switch, or undefined if it accepts the same values as the
   * option.
   */
  readonly gives: string | undefined;
  /** Converts a value that was passed with this name to the option's value. */
  readonly meaning: (given: string) => string;
  readonly isSwitch: boolean;
}

function asIs(value: string): string {
  return value;
}

export const SPELLINGS: ReadonlyMap<string, Spelling> = new Map(
  OPTION_KEYS.flatMap((key) => {
    const { aliases = [], valueName } = optionMeta(key);
    const own: Spelling = {
      key,
      name: optionName(key),
      gives: undefined,
      meaning: asIs,
      isSwitch: valueName === undefined,
    };
    const others = aliases.map(({ name, gives, meaning = asIs }) => ({
      ...own,
      name,
      gives,
      meaning,
      isSwitch: own.isSwitch || gives !== undefined,
    }));
    return [own, ...others].map((spelling): [string, Spelling] => [spelling.name, spelling]);
  }),
);

/** Maps Easegress flags to their equivalents. */
const EASEGRESS_ALIASES: ReadonlyMap<string, string> = new Map([
  ['--config-file', '--config'],
  ['-v', '--version'],
]);
/** The flags that are not settings. */
const OWN_FLAGS: ReadonlyMap<string, { readonly isSwitch: boolean }> = new Map([
  ['config', { isSwitch: false }],
  ['config-file', { isSwitch: false }],
  ['env-prefix', { isSwitch: false }],
  ['help', { isSwitch: true }],
  ['version', { isSwitch: true }],
]);
const PRINT_CONFIG: readonly string[] = ['--print-config', '-c'];
const COMMANDS: readonly string[] = ['run', 'config', 'seed', 'version', 'help', 'help-all'];
/** The commands that operate on the data directory of a stopped node. They have their own parser. */
export const OFFLINE_COMMANDS: readonly string[] = ['wal', 'snap', 'recover', 'backup', 'restore', 'local'];
/** Matches funkctl commands that users are likely to pass to `funknode` by mistake. */
const FUNKCTL_COMMANDS = /^(?:status|members|nodes?|leader|kv|shards|top|check|drain|token|login|keygen)$/;
/** The `funknode seed` flags that are not node settings. */
const SEED_SWITCHES: readonly string[] = ['live-view', 'show-all-nodes'];
/**
 * Maps each short endpoint flag of the clusterfunk seed program to the equivalent flag and a function that converts its
 * value.
 */
const SEED_ENDPOINTS: ReadonlyMap<string, { readonly flag: string; readonly valueOf: (value: string) => string }> =
  new Map([
    ['--serf-port', { flag: '--serf-endpoint', valueOf: (port) => `:${port}` }],
    ['--http', { flag: '--http-endpoint', valueOf: (at) => at }],
  ]);

/**
 * Parses the arguments. Throws CommanderError for `--version` or a missing value. `--help` and `--help-all` are
 * returned as commands.
 */
export function readArguments(argv: readonly string[], version: string): Arguments {
  const flags: GivenFlag[] = [];
  const program = new Command('funknode')
    .version(version, '-V, --version')
    .helpOption(false)
    .option('-h, --help')
    .option('--help-all')
    .argument('[command]')
    .option('-f, --config <file>')
    .option('--env-prefix <name>')
    .option('--json')
    .option('--live-view')
    .option('--show-all-nodes')
    .allowUnknownOption()
    .allowExcessArguments()
    .exitOverride()
    .action(() => undefined);
  const isSeed = argv.includes('seed');
  const longWords = withDoubleDashes(argv);
  const hasEtcdFileFlag = longWords.some((word) => /^--config-file(?:=|$)/.test(word));
  const words = (isSeed ? seedWords(longWords) : longWords)
    .map(withoutMissingValue)
    .flatMap(normalizeSwitch)
    .map((word) => EASEGRESS_ALIASES.get(word) ?? word.replace(/^--config-file=/, '--config='));
  // To save startup time, register only the options that appear on the command line.
  for (const name of new Set(words.map((word) => /^--([^=]+)/.exec(word)?.[1] ?? ''))) {
    const spelling = SPELLINGS.get(name);
    if (spelling !== undefined) program.addOption(createOption(spelling, flags));
    else if (etcdOption(name) !== undefined)
      program.option(`--${name} <value>`, '', (value) => flags.push({ key: undefined, flag: `--${name}`, value }));
  }
  program.parse(words, { from: 'user' });
  const { config, envPrefix, json, liveView, showAllNodes, help, helpAll } = program.opts<{
    help?: true;
    helpAll?: true;
    config?: string;
    envPrefix?: string;
    json?: true;
    liveView?: true;
    showAllNodes?: true;
  }>();
  const plain = program.args.filter((word) => !word.startsWith('-'));
  if (argv.some((word) => PRINT_CONFIG.includes(word))) plain.unshift('config');
  const unknownOptions = program.args.filter((word) => word.startsWith('-') && !PRINT_CONFIG.includes(word));
  const command = helpAll ? 'help-all' : help ? 'help' : (plain[0] ?? 'run');
  const isKnown = COMMANDS.includes(command);
  const unknown = unknownOptions.map(
    (word) => `${optionPart(word)}: unknown option${hint(word, [...SPELLINGS.keys(), 'config', 'env-prefix'], '--')}`,
  );
  // A word after an unknown option may be that option's value, so it is not reported.
  const strays = unknownOptions.length > 0 ? [] : isKnown ? plain.slice(1) : [command];
  const switchBefore = SPELLINGS.get(longWords[longWords.lastIndexOf(strays[0] ?? '--') - 1]?.slice('--'.length) ?? '');
  if (strays.length > 0 && switchBefore?.isSwitch === true && isSecuritySetting(switchBefore.key))
    unknown.push(`--${switchBefore.name} is a switch, so it cannot be followed by a value`);
  else if (strays.length > 0 && isKnown) unknown.push(`${strays.map(unlessSecret).join(' ')}: unexpected argument`);
  else if (strays.length > 0) unknown.push(`${unlessSecret(command)}: unknown command${commandHint(command)}`);
  if (envPrefix !== undefined && !/^\w+$/.test(envPrefix))
    unknown.push('--env-prefix: the value is not a prefix of variables, such as ETCD');
  const seed = { liveView: liveView === true, showAllNodes: showAllNodes === true };
  if (command !== 'seed' && (seed.liveView || seed.showAllNodes))
    unknown.push('--live-view and --show-all-nodes can only be used with funknode seed');
  const environmentPrefix = envPrefix?.replace(/_$/, '');
  return { command, flags, configFile: config, hasEtcdFileFlag, environmentPrefix, json: json === true, seed, unknown };
}

function createOption({ key, name, gives, meaning, isSwitch }: Spelling, flags: GivenFlag[]): Option {
  const option = new Option(`--${name} <${isSwitch ? 'bool' : optionMeta(key).valueName}>`);
  // Commander would treat `--no-shards` as the negation of `--shards`, but it is a separate option.
  option.negate = false;
  return option.argParser((value) => {
    if (gives === undefined) flags.push({ key, flag: `--${name}`, value: isBlank(value) ? value : meaning(value) });
    else if (parseSwitch(value) === true) flags.push({ key, flag: `--${name}`, value: gives });
    else if (parseSwitch(value) === undefined) flags.push({ key, flag: `--${name}`, value });
    return value;
  });
}

/** Returns an unknown option without its value, which may be a secret, and so may a word that starts with a dash. */
function optionPart(word: string): string {
  const name = word.replace(/[=:\s].*/s, '');
  return /^--?[a-z-]+$/.test(name) ? name : unlessSecret(name);
}

/**
 * Gives an empty value to an option that is followed by another one. In `--data-dir $UNSET --secure`, the shell drops
 * the value, and `--secure` would become the directory of an unsecured node.
 */
function withoutMissingValue(word: string, at: number, words: readonly string[]): string {
  const name = word === '-f' ? 'config' : word.replace(/^--/, '');
  const takesValue = word.startsWith('-') && knownFlag(name)?.isSwitch === false;
  const [, dashes, next = ''] = /^(--?)([a-z][a-z\d-]*)(?:=|$)/.exec(words[at + 1] ?? '') ?? [];
  const isFollowedByOption = dashes === '--' || knownFlag(next) !== undefined || words[at + 1] === '-f';
  return takesValue && isFollowedByOption ? `--${name}=` : word;
}

function knownFlag(name: string): { readonly isSwitch: boolean } | undefined {
  return SPELLINGS.get(name) ?? etcdOption(name) ?? OWN_FLAGS.get(name);
}

/** Rewrites `-name` to `--name`, because Go programs such as etcd accept both. An option's value is left as it is. */
function withDoubleDashes(argv: readonly string[]): string[] {
  let isValue = false;
  return argv.map((word) => {
    const [, name = '', inline] = (isValue ? null : /^--?([a-z][a-z\d-]*)(=.*)?$/s.exec(word)) ?? [];
    const option = knownFlag(name);
    isValue = word === '-f' || (option?.isSwitch === false && inline === undefined);
    return option === undefined ? word : `--${name}${inline ?? ''}`;
  });
}

/**
 * Translates options from the clusterfunk seed program: `--serf-port 7946` → `--serf-endpoint :7946`,
 * `--live-view=true` → `--live-view`.
 */
function seedWords(argv: readonly string[]): string[] {
  const words: string[] = [];
  for (let at = 0; at < argv.length; at++) {
    const word = argv[at] as string;
    const cut = word.indexOf('=');
    const [name, inline] = cut === -1 ? [word, undefined] : [word.slice(0, cut), word.slice(cut + 1)];
    const endpoint = SEED_ENDPOINTS.get(name);
    if (endpoint !== undefined) {
      const value = inline ?? argv[++at];
      words.push(value === undefined ? endpoint.flag : `${endpoint.flag}=${endpoint.valueOf(value)}`);
      continue;
    }
    const isSwitch = SEED_SWITCHES.some((one) => name === `--${one}`) && inline !== undefined;
    if (isSwitch && inline === 'false') continue;
    words.push(isSwitch && inline === 'true' ? name : word);
  }
  return words;
}

/**
 * Rewrites `--zeroconf` to `--zeroconf=true` and `--no-zeroconf` to `--zeroconf=false`, so that a switch never consumes
 * the next word as its value.
 */
function normalizeSwitch(word: string, at: number, words: readonly string[]): string[] {
  if (words.indexOf('--') !== -1 && words.indexOf('--') <= at) return [word];
  const match = /^--([a-z\d-]+)(?:=(.*))?$/.exec(word);
  if (match === null) return [word];
  const [, name, value = 'true'] = match as unknown as [string, string, string | undefined];
  if ((SPELLINGS.get(name) ?? etcdOption(name))?.isSwitch === true) return [`--${name}=${value}`];
  const negated = name.startsWith('no-') ? name.slice('no-'.length) : '';
  if (SPELLINGS.get(negated)?.isSwitch !== true || !/^(?:true|false)$/.test(value)) return [word];
  return [`--${negated}=${value === 'true' ? 'false' : 'true'}`];
}

/**
 * Explains the options that npm has taken for itself, as in `npm start --cluster-name shop`. It passes them on only as
 * environment variables.
 */
export function explainNpmOptions(environment: NodeJS.ProcessEnv): string | undefined {
  if (environment['npm_lifecycle_event'] !== 'start') return undefined;
  const taken = [...SPELLINGS.keys()].filter((name) => `npm_config_${name.replaceAll('-', '_')}` in environment);
  if (taken.length === 0) return undefined;
  const flags = taken.map((name) => `--${name}`);
  return `npm did not pass on ${flags.join(', ')}; put options after two dashes: npm start -- ${flags[0]} ...`;
}

function commandHint(command: string): string {
  if (FUNKCTL_COMMANDS.test(command)) return `; did you mean funkctl ${command}?`;
  if (OFFLINE_COMMANDS.includes(command)) return `; ${command} must come before all options`;
  return hint(command === 'agent' || command === 'start' ? 'run' : command, [...COMMANDS, ...OFFLINE_COMMANDS], '');
}

function hint(word: string, known: readonly string[], prefix: string): string {
  const bare = word.replace(/^-+/, '').replace(/=.*$/, '');
  const nearest = nearestName(bare, known);
  const help = prefix === '' ? '--help' : '--help-all';
  return nearest === undefined ? `; see ${help}` : `; did you mean ${prefix}${nearest}?`;
}
