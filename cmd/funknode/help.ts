/** The help text for `funknode --help` and `--help-all`. This module is loaded only when help is printed. */
import { Help } from 'commander';
import { OPTION_KEYS, optionMeta, optionName } from '../../src/config/option-table.ts';
import type { OptionKey } from '../../src/config/option-types.ts';

type Item = readonly [term: string, description: string];

const COLUMNS = 100;
/** The column width reserved for terms. A longer term is printed on its own line. */
const TERM_COLUMNS = 35;

const INTRODUCTION = `Usage: funknode [command] [options]

Runs a cluster node, which finds the other nodes, elects a leader with Raft and owns a share of the
shards. Use funkctl to inspect and manage a running cluster.

Examples:
  # A cluster on this machine: run this in several terminals
  funknode --zeroconf --interface 127.0.0.1
  # Three machines on the local network, discovered through mDNS
  funknode --zeroconf
  # A secured cluster: every node gets the same "openssl rand -base64 32" output
  funknode --zeroconf --secret-file funknode.secret
  # Join through known nodes, where mDNS is not available
  funknode --join db1:7946,db2:7946
`;

const MORE_EXAMPLES = `  # Show the settings that would be used
  funknode config --json
  # Only publish a service's endpoint
  funknode --service-name shop --join db1:7946 --tag ep.shop=10.0.0.9:80
  # A seed node for others to join through
  funknode seed --http :7950 --snapshot seed.snap --live-view
`;

const COMMANDS: readonly Item[] = [
  ['run', 'start a node (the default)'],
  ['config', 'print every setting with its value and source'],
  ['seed', 'start a gossip-only node for others to join through'],
  ['version', 'print the version'],
];

const OFFLINE_COMMANDS: readonly Item[] = [
  ['local', "list this user's local clusters, or reset one"],
  ['backup', 'save, verify or convert a backup'],
  ['restore', 'create a new cluster from a backup or an etcd snapshot'],
  ['recover', 'recover from lost data, lost quorum or lost credentials'],
  ['wal, snap', 'inspect and verify the write-ahead log and snapshots'],
];

const CONFIG_FILE: Item = ['-f, --config <file>', 'read settings from a YAML file whose keys are option names'];
const HELP_OPTIONS: readonly Item[] = [
  ['-V, --version', 'print the version'],
  ['-h, --help', 'print the most common options'],
  ['--help-all', 'print all options with full descriptions'],
];
const RARE_PROGRAM_OPTIONS: readonly Item[] = [
  ['--env-prefix <name>', 'also read environment variables with this prefix, such as EASEGRESS'],
  ['--json', 'for config: print JSON'],
  ['--live-view', 'for seed: show the members in the terminal'],
  ['--show-all-nodes', 'for seed: also show members that have left or failed'],
];

/** The options that `--help` lists, each with a one-line summary. */
export const COMMON_OPTIONS: Readonly<Record<string, readonly (readonly [OptionKey, string])[]>> = {
  'Create or join a cluster': [
    ['zeroconf', 'discover the cluster through mDNS, or create it if necessary'],
    ['join', 'join through these nodes: addresses, DNS names or SRV names'],
    ['bootstrap', 'create a new cluster (first start of one node only)'],
    ['bootstrapExpect', 'create a new cluster once this many nodes find each other'],
    ['secretFile', 'secure the cluster with the secret in this file'],
    ['secure', 'create a secured cluster without a shared secret'],
    ['token', 'join a secured cluster with this token or token file'],
    ['clusterName', 'name of the cluster'],
    ['voters', 'number of Raft voters: 1, 3, 5 or 7'],
    ['minVoters', 'keep this many voters; with --zeroconf, wait for as many nodes'],
    ['shards', 'number of shards in a new cluster'],
  ],
  'This node': [
    ['nodeId', 'unique name for this node'],
    ['role', 'voter, non-voter or non-member'],
    ['tag', 'publish a tag, such as zone=a; repeatable'],
    ['dataDir', 'directory for the Raft log, snapshots and the node ID'],
    ['inMemory', 'write nothing to disk'],
    ['logLevel', 'trace, debug, info, warn or error'],
    ['logFormat', 'auto, text or json'],
  ],
  Network: [
    ['interface', 'address or network interface for all sockets and mDNS'],
    ['serfEndpoint', 'gossip (port 7946)'],
    ['raftEndpoint', 'Raft (port 7947)'],
    ['managementEndpoint', 'funkctl and gRPC clients (port 7948)'],
    ['livenessEndpoint', 'liveness pings (port 7949)'],
    ['httpEndpoint', 'console, metrics and health checks (port 7950)'],
    ['clientEndpoint', 'etcd API (port 2379)'],
  ],
};

const SOURCES = `Settings can also come from the environment (--cluster-name is FUNKNODE_CLUSTER_NAME) or from the
--config file (cluster-name: shop). Flags override the environment, which overrides the file.
Write switches as --zeroconf, --zeroconf=false or --no-zeroconf, and durations as 150ms, 2s, 1h30m.
`;

export function shortHelp(): string {
  const groups = Object.entries(COMMON_OPTIONS).map(([title, options]) =>
    formatSection(
      title,
      options.map(([key, summary]) => {
        const { fallback, valueName } = optionMeta(key);
        const hasLiteralDefault = valueName !== undefined && fallback !== 'none' && !fallback.includes(' ');
        return [optionTerm(key), hasLiteralDefault ? `${summary} (default: ${fallback})` : summary];
      }),
    ),
  );
  const general = formatSection('General', [CONFIG_FILE, ...HELP_OPTIONS]);
  return [INTRODUCTION, ...commandSections(), ...groups, general, SOURCES].join('\n');
}

export function fullHelp(): string {
  const groups = [...new Set(OPTION_KEYS.map((key) => optionMeta(key).group))].map((group) => {
    const keys = OPTION_KEYS.filter((key) => optionMeta(key).group === group);
    const advanced = keys.filter((key) => optionMeta(key).isAdvanced === true);
    const basic = keys.filter((key) => !advanced.includes(key));
    return formatSection(group, [...basic, ...advanced].map(describeOption));
  });
  const general = formatSection('General', [CONFIG_FILE, ...RARE_PROGRAM_OPTIONS, ...HELP_OPTIONS]);
  return [INTRODUCTION + MORE_EXAMPLES, ...commandSections(), general, ...groups, SOURCES].join('\n');
}

function commandSections(): readonly string[] {
  return [
    formatSection('Commands', COMMANDS),
    formatSection(
      'Commands for the data directory of a stopped node (see "funknode <command> --help")',
      OFFLINE_COMMANDS,
    ),
  ];
}

function describeOption(key: OptionKey): Item {
  const { text, fallback, isRepeatable } = optionMeta(key);
  return [optionTerm(key), `${text}${isRepeatable === true ? '; repeatable' : ''} (default: ${fallback})`];
}

function optionTerm(key: OptionKey): string {
  const { valueName } = optionMeta(key);
  return valueName === undefined ? `--${optionName(key)}` : `--${optionName(key)} <${valueName}>`;
}

function formatSection(title: string, items: readonly Item[]): string {
  const newLine = `\n${' '.repeat(TERM_COLUMNS + 2)}`;
  const lines = items.map(([term, description]) => {
    const wrapped = new Help().boxWrap(description, COLUMNS - TERM_COLUMNS - 2).replaceAll('\n', newLine);
    const fits = term.length + 2 <= TERM_COLUMNS;
    return `  ${fits ? term.padEnd(TERM_COLUMNS) : term + newLine}${wrapped}\n`;
  });
  return `${title}:\n${lines.join('')}`;
}
