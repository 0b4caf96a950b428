/** Generates funkctl.md from the program's commands (`npm run docs`). A test checks that the page is up to date. */
import { type Command, Help } from 'commander';
import {
  EXIT_DONE,
  EXIT_KEEPS_ACCESS,
  EXIT_REFUSED,
  EXIT_TIMED_OUT,
  EXIT_UNREACHABLE,
  EXIT_USAGE,
} from '../../cmd/funkctl/exit-codes.ts';
import { program } from '../../cmd/funkctl/program.ts';

const HEAD = `# funkctl

\`funkctl\` inspects and manages a cluster through any node. It uses the node on this machine, or [finds another](network.md#how-funkctl-finds-a-node). In a checkout, or in a project that has installed funknode, run it as \`npx --no -- funkctl\`.

This page is generated from the commands by \`npm run docs\`. \`funkctl COMMAND --help\` prints the same information.`;

const EXIT_CODES = `## Exit codes

| Code | Meaning |
|---|---|
| ${EXIT_DONE} | The command succeeded. |
| ${EXIT_REFUSED} | The request was rejected or failed. |
| ${EXIT_USAGE} | The command line is invalid. |
| ${EXIT_UNREACHABLE} | No node could be reached. |
| ${EXIT_TIMED_OUT} | The request timed out, so a change may or may not have taken effect. |
| ${EXIT_KEEPS_ACCESS} | \`node rm\` has removed the node, but its machine [keeps its access](../guides/security.md#revoking-a-nodes-access). |

[\`check\`](#check) has its own exit codes.`;

const help = new Help();

export function funkctlPage(): string {
  const funkctl = program();
  const commands = subcommands(funkctl);
  const groups = [...new Set(commands.map((command) => command.helpGroup()))].map((group) => ({
    title: group.replace(/:$/u, ''),
    members: commands.filter((command) => command.helpGroup() === group),
  }));
  const link = (command: Command): string => `[${command.name()}](#${command.name()})`;
  const paragraphs = [
    HEAD,
    groups.map(({ title, members }) => `- **${title}:** ${members.map(link).join(', ')}`).join('\n'),
    '## Global options',
    parameterTable(funkctl),
    EXIT_CODES,
    ...groups.flatMap(({ title, members }) => [`## ${title}`, ...members.flatMap((command) => describe(command, []))]),
  ];
  return `${paragraphs.filter((paragraph) => paragraph !== '').join('\n\n')}\n`;
}

/** Omits hidden commands, and the `help` command that Commander adds. */
function subcommands(command: Command): Command[] {
  return help.visibleCommands(command).filter((child) => command.commands.includes(child));
}

/** Returns the paragraphs for a command and its subcommands. */
function describe(command: Command, parents: readonly string[]): string[] {
  const path = [...parents, command.name()];
  return [
    `${parents.length === 0 ? '###' : '####'} ${path.join(' ')}`,
    `\`${help.commandUsage(command)}\``,
    toSentence(command.description()),
    parameterTable(command),
    ...subcommands(command).flatMap((child) => describe(child, path)),
  ];
}

function parameterTable(command: Command): string {
  const row = (term: string, text: string): string =>
    `| ${[`\`${term}\``, toSentence(text)].map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  const rows = [
    ...command.registeredArguments
      .filter(({ description }) => description !== '')
      .map((argument) => row(argument.name(), help.argumentDescription(argument))),
    ...command.options
      .filter(({ hidden }) => !hidden)
      .map((option) => row(option.flags, help.optionDescription(option))),
  ];
  return rows.length === 0 ? '' : ['| Parameter | Description |', '|---|---|', ...rows].join('\n');
}

/** Converts a help text to Markdown, without the defaults that mean only "not set". */
function toSentence(text: string): string {
  const markdown = text
    .replace(/ \(default: (?:false|\[\]|"")\)/u, '')
    .replaceAll('<', '&lt;')
    .replace(/--[a-z][a-z-]*/gu, '`$&`');
  return `${markdown.charAt(0).toUpperCase()}${markdown.slice(1)}.`;
}
