/** The overview that `funkctl --help` prints, the full text of `--help-all`, and hints for unknown commands. */
import { type Command, Help, type HelpConfiguration } from 'commander';

const COLUMNS = 100;

const INTRODUCTION = `Usage: funkctl [options] <command>

Inspects and manages a funknode cluster through any node, which forwards to the leader if needed.

Examples:
  funkctl status                       # the node on this machine, or one found by mDNS
  funkctl -e 10.0.0.5:7948 members     # ask a specific node
  funkctl kv put greeting hello        # write a key
  funkctl drain n2                     # move all shards off a node before maintenance
`;

/** The visible commands by group, each with a one-line summary. */
const GROUPS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  Inspect: {
    status: 'show the state of a node and its cluster',
    top: 'show a live view of cluster health and shard owners',
    check: 'check cluster health, with Nagios exit codes',
    leader: 'print the ID of the leader',
    nodes: 'list the nodes with their Raft and Serf state',
    members: 'list all gossip members',
    endpoints: 'list the endpoints that the nodes publish',
    events: 'list past failures, elections and shard moves',
    watch: 'print cluster changes as they happen',
    get: 'list members in Easegress format',
    version: 'print the version of funkctl',
  },
  'Data and shards': {
    kv: 'read and write the key-value store',
    entities: "inspect and repair the application's entities",
    queues: 'list job queues, and retry or remove their dead letters',
    shards: 'show, plan and configure shard placement',
    owner: "find a key's shard and its owner",
    backup: 'save the replicated state to a file',
  },
  Operate: {
    node: 'list nodes, add a voter or remove a node',
    drain: 'move all shards off a node',
    undrain: 'let a drained node own shards again',
    pause: 'pause voluntary shard moves and voter changes',
    resume: 'end a pause',
    timing: 'show or change the lease, heartbeat and election timeout',
    'step-down': 'transfer leadership to another voter',
    'restart-permit': 'restart nodes safely, one at a time',
    reload: "reload a node's settings, keys and certificates",
  },
  Security: {
    login: 'exchange a token for a credential',
    logout: 'delete your credential from this machine',
    whoami: 'show your identity and permissions',
    token: 'manage join and login tokens',
    user: 'manage users and their permissions',
    role: 'manage roles, which grant access to keys',
    certificate: 'export your certificate, or rotate the CA',
    secure: 'finish securing a running cluster',
    audit: 'list recently allowed and denied requests',
  },
  Gossip: {
    join: 'make a node join other members',
    'force-leave': 'mark a failed member as left',
    event: 'send a Serf user event',
    query: 'send a Serf query and print the responses',
    keys: 'manage gossip encryption keys',
    keygen: 'generate a gossip encryption key',
    rtt: 'estimate the round-trip time between two members',
    reachability: 'check that all live members respond',
    diag: 'list everything that mDNS finds',
  },
};

const OVERVIEW_OPTIONS: readonly string[] = ['--endpoint', '--cluster-name', '--timeout', '--json'];
const FOOTER = 'Run "funkctl <command> --help" for details and all options, or "funkctl --help-all" for everything.\n';

/** Maps commands that etcdctl, serf and consul users are likely to type to their funknode equivalents. */
const EQUIVALENTS: ReadonlyMap<string, string> = new Map(
  Object.entries({
    'funkctl kv put': ['put', 'set'],
    'funkctl kv del': ['del', 'delete'],
    'funkctl members': ['member', 'list', 'ls'],
    'funkctl status': ['info', 'cluster'],
    'funkctl check': ['health'],
    'funkctl watch': ['monitor'],
    'funkctl events': ['log', 'logs'],
    'funkctl backup': ['snapshot'],
    'funkctl step-down': ['move-leader', 'transfer-leader'],
    'funkctl node rm': ['leave', 'remove', 'rm'],
    'funkctl keys': ['keyring'],
    'funkctl certificate': ['cert', 'ca', 'tls'],
    funknode: ['agent', 'run', 'start'],
    'funknode restore': ['restore'],
    'funknode recover': ['recover'],
  }).flatMap(([command, guesses]) => guesses.map((guess): [string, string] => [guess, command])),
);

export const HELP_CONFIGURATION: HelpConfiguration = {
  showGlobalOptions: true,
  helpWidth: COLUMNS,
  formatHelp: (command, help) =>
    command.parent === null ? formatOverview(command, help) : formatDetails(command, help),
};

function formatOverview(funkctl: Command, help: Help): string {
  const groups = Object.entries(GROUPS).map(([title, commands]) => {
    const lines = Object.entries(commands).map(([name, summary]) => `  ${name.padEnd(16)}${summary}\n`);
    return `${title}:\n${lines.join('')}`;
  });
  const options = funkctl.options
    .filter(({ long = '' }) => OVERVIEW_OPTIONS.includes(long))
    .map((option) => `${help.formatItem(option.flags, 26, help.optionDescription(option), help)}\n`);
  return [INTRODUCTION, ...groups, `Common options:\n${options.join('')}`, FOOTER].join('\n');
}

function formatDetails(command: Command, help: Help): string {
  return Help.prototype.formatHelp.call(help, command, help);
}

/** Returns the help text for every command, with the global options listed once. */
export function fullHelp(funkctl: Command): string {
  const help = Object.assign(new Help(), { helpWidth: COLUMNS });
  const describe = (command: Command): string[] => [
    formatDetails(command, help),
    ...help
      .visibleCommands(command)
      .filter((child) => command.commands.includes(child))
      .flatMap(describe),
  ];
  return describe(funkctl).join('\n');
}

/** Adds a hint to Commander's error message about an unknown command or an extra argument. */
export function withHint(message: string, command: Command): string {
  const [error = '', suggestion = ''] = message.split('\n');
  const unknown = /^error: unknown command '(.*)'$/.exec(error)?.[1];
  if (unknown === undefined && !error.startsWith('error: too many arguments')) return message;
  const equivalent = command.parent === null ? EQUIVALENTS.get(unknown ?? '') : undefined;
  if (equivalent !== undefined) return `${error}\n(Did you mean "${equivalent}"?)\n`;
  return suggestion === '' ? `${error}\n(See "${commandPath(command)} --help".)\n` : message;
}

function commandPath(command: Command): string {
  return command.parent === null ? command.name() : `${commandPath(command.parent)} ${command.name()}`;
}
