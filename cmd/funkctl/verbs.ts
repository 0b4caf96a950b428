/** Helpers shared by the command declarations. */
import type { Command, CommandOptions } from 'commander';
import { withoutArguments } from '../usage-errors.ts';
import { abbreviated } from '../../src/model/text/printed-text.ts';
import { describeUnset } from '../../src/io/unset-fields.ts';
import { checkVariables } from './variables.ts';
import { EXIT_USAGE } from './exit-codes.ts';
import { withHint } from './help.ts';
import { type GlobalOptions, parsePermission } from './options.ts';

export function collectValues(value: string, before: readonly string[]): readonly string[] {
  return [...before, value];
}

/** Declares a command. If its description does not fit on one line of `funkctl --help`, add a `.summary()`. */
export function verb(parent: Command, name: string, description: string, options?: CommandOptions): Command {
  return addUsageHints(parent.command(name, options).description(description).exitOverride());
}

export function addUsageHints(command: Command): Command {
  return command.configureOutput({
    outputError: (message, write) => write(abbreviated(withHint(withoutArguments(message), command))),
  });
}

export function withPermission(command: Command, description: string): Command {
  return command.option('--permission <permission>', description, parsePermission);
}

/** Adds the node ID as an argument, and also as an option for compatibility with clusterfunk. */
export function withNodeId(command: Command): Command {
  return command.argument('[id]', 'node ID or host name').option('-N, --id <id>', 'node ID or host name');
}

export function requireNodeId(command: Command, id: string | undefined): string {
  return (
    id ?? command.error(`error: missing node id; usage: funkctl node ${command.name()} <id>`, { exitCode: EXIT_USAGE })
  );
}

export function globals(command: Command, timeoutMs = 10_000): GlobalOptions {
  const { endpoint, server, clusterName, zeroconf, timeout, json, ...rest } = command.optsWithGlobals<{
    endpoint?: string;
    server?: string;
    clusterName?: string;
    interface?: string;
    zeroconf: boolean;
    timeout?: number;
    json: boolean;
    caFile?: string;
    serverName?: string;
    certFile?: string;
    keyFile?: string;
    user?: GlobalOptions['login'];
  }>();
  const { caFile, certFile, keyFile, serverName, user } = rest;
  checkVariables(process.env);
  const given = {
    endpoint,
    server,
    interface: rest.interface,
    'cluster-name': clusterName,
    'ca-file': caFile,
    'cert-file': certFile,
  };
  for (const [name, value] of Object.entries({ ...given, 'key-file': keyFile, 'server-name': serverName })) {
    // In `--endpoint $UNSET --ca-file=ca.crt`, the shell drops the value.
    const problem = value === undefined ? undefined : value.startsWith('--') ? 'missing' : describeUnset(value);
    if (problem !== undefined)
      command.error(`error: the value of --${name} is ${problem}: set it, or omit the option and its variable`, {
        exitCode: EXIT_USAGE,
      });
  }
  if (caFile === undefined && (certFile ?? keyFile) !== undefined)
    command.error('error: --cert-file and --key-file require --ca-file', {
      exitCode: EXIT_USAGE,
    });
  if (caFile === undefined && serverName !== undefined)
    command.error('error: --server-name requires --ca-file', { exitCode: EXIT_USAGE });
  const at = server?.replace(/^https?:\/\/(.*?)\/?$/, '$1') ?? endpoint;
  return {
    ...(at === undefined ? {} : { endpoint: at }),
    ...(rest.interface === undefined ? {} : { interface: rest.interface }),
    ...(clusterName === undefined ? {} : { clusterName }),
    zeroconf,
    timeoutMs: timeout ?? timeoutMs,
    json,
    ...(caFile === undefined ? {} : { files: { caFile, certFile, keyFile, serverName, endpoint: at } }),
    ...(user === undefined ? {} : { login: user }),
  };
}
