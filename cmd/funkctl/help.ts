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
  const titles = new Set(funkctl.commands.map((command) => command.helpGroup()));
  const groups = [...titles].map((title) => {
    const commands = funkctl.commands.filter((command) => command.helpGroup() === title);
    const lines = commands.map((command) => `  ${command.name().padEnd(16)}${help.subcommandDescription(command)}\n`);
    return `${title}\n${lines.join('')}`;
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
  const help = Object.assign(new Help(), {
    helpWidth: COLUMNS,
    subcommandDescription: (command: Command) => command.description(),
  });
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
