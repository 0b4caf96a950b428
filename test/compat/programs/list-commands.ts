/**
 * Prints the commands that a program registers with its command-line parser, instead of running one. It is preloaded
 * with `--import`, and COMPAT_BUILD must be set to the root of the build.
 */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type { Command as CommandType } from 'commander';

const resolve = createRequire(join(process.env['COMPAT_BUILD'] ?? '', 'package.json'));
const { Command } = resolve('commander') as { readonly Command: typeof CommandType };

function list(command: CommandType, path: string, surface: Record<string, string>): Record<string, string> {
  surface[`command ${path}`] = command.registeredArguments
    .map(({ required, variadic }) => (required ? 'must' : 'may') + (variadic ? ' many' : ''))
    .join(', ');
  for (const alias of command.aliases()) surface[`command ${path} alias ${alias}`] = '';
  for (const option of command.options) {
    const kind = option.required ? 'value' : option.optional ? 'perhaps value' : option.negate ? 'negation' : 'switch';
    const text = [
      kind,
      option.variadic ? 'many' : '',
      JSON.stringify(option.defaultValue),
      option.envVar,
      option.argChoices?.join('|'),
    ]
      .filter((part) => part !== undefined && part !== '')
      .join('; ');
    for (const flag of [option.short, option.long])
      if (flag !== undefined && flag !== null) surface[`option ${path} ${flag}`] = text;
  }
  for (const below of command.commands) list(below, `${path} ${below.name()}`, surface);
  return surface;
}

function printCommands(this: CommandType): Promise<CommandType> {
  process.stdout.write(JSON.stringify(list(this, 'PROGRAM', {})), () => process.exit(0));
  return new Promise(() => undefined);
}

Command.prototype.parseAsync = printCommands;
Command.prototype.parse = printCommands as unknown as CommandType['parse'];
