/** The commands and global options of `funkctl`. Each command's code is loaded only when it runs. */
import { Command, CommanderError, Option } from 'commander';
import { packageVersion } from '../../src/io/package-version.ts';
import { addDataVerbs } from './data-verbs.ts';
import { EXIT_DONE } from './exit-codes.ts';
import { addGossipVerbs } from './gossip-verbs.ts';
import { fullHelp, HELP_CONFIGURATION } from './help.ts';
import { addInspectVerbs } from './inspect-verbs.ts';
import { addOperationsVerbs } from './operations-verbs.ts';
import { parseLogin, parseRequestTimeout, parseSwitch } from './options.ts';
import { addSecurityVerbs } from './security-verbs.ts';
import { addUsageHints } from './verbs.ts';

export function program(): Command {
  const funkctl = new Command('funkctl')
    .description('Inspects and manages a funknode cluster through any node, which forwards to the leader if needed.')
    .version(packageVersion(), '--version', 'print the version')
    .addOption(new Option('-e, --endpoint <host:port>', 'management address of any node').env('FUNKCTL_ENDPOINT'))
    .addOption(new Option('--server <host:port>', 'the same as --endpoint').hideHelp())
    .option(
      '-n, --cluster-name <name>',
      'cluster to find by mDNS (default: clusterfunk); if set, nodes in other clusters are rejected',
    )
    .option('--interface <address>', 'address or network interface on which to search for a node')
    .option(
      '-z, --zeroconf [bool]',
      'find a node by mDNS if --endpoint is not set and none runs on this machine',
      parseSwitch,
      true,
    )
    .addOption(
      new Option(
        '--timeout <duration>',
        'request timeout (default: 10s; drain, backup and secure: 2m; keys: 1m)',
      ).argParser(parseRequestTimeout),
    )
    .option('--json', 'print JSON', false)
    .addOption(
      new Option(
        '--ca-file <path>',
        'CA certificate for verifying the nodes, if the cluster uses your own certificates',
      ).env('FUNKCTL_CA_FILE'),
    )
    .addOption(
      new Option(
        '--server-name <names>',
        "with --ca-file: the name that a node's certificate must have, or several separated by commas; by default, the host that funkctl connects to",
      ).env('FUNKCTL_SERVER_NAME'),
    )
    .addOption(new Option('--cert-file <path>', 'your client certificate, signed by that CA').env('FUNKCTL_CERT_FILE'))
    .addOption(new Option('--key-file <path>', 'private key for --cert-file').env('FUNKCTL_KEY_FILE'))
    .addOption(
      new Option('--user <name:password>', 'user name and password, as in etcdctl')
        .env('FUNKCTL_USER')
        .argParser(parseLogin),
    )
    .addOption(new Option('--help-all', 'print help for every command'))
    .helpOption('-h, --help', 'print help')
    .configureHelp(HELP_CONFIGURATION)
    .exitOverride();
  addUsageHints(funkctl).on('option:help-all', () => {
    process.stdout.write(fullHelp(funkctl));
    throw new CommanderError(EXIT_DONE, 'commander.helpDisplayed', '');
  });
  addInspectVerbs(funkctl.commandsGroup('Inspect:'));
  addDataVerbs(funkctl.commandsGroup('Data and shards:'));
  addOperationsVerbs(funkctl.commandsGroup('Operate:'));
  addSecurityVerbs(funkctl.commandsGroup('Security:'));
  addGossipVerbs(funkctl.commandsGroup('Gossip:'));
  return funkctl;
}
