/** Declares the commands that `funkctl --help` lists under "Gossip", in that order. */
import { Argument, type Command, Option } from 'commander';
import { parseTimeout } from './options.ts';
import { collectValues, globals, verb } from './verbs.ts';

/**
 * The default timeout for key operations. Every member has to respond over gossip, which takes longer in a large
 * cluster.
 */
const KEYS_TIMEOUT_MS = 60_000;

interface QueryFlags {
  readonly node: readonly string[];
  readonly tag: readonly string[];
  readonly ack: boolean;
  readonly relayFactor: string;
  readonly wait?: number;
}

export function addGossipVerbs(funkctl: Command): void {
  verb(funkctl, 'join', 'make a node join the members at these gossip addresses')
    .summary('make a node join other members')
    .addArgument(new Argument('<addresses...>', 'host:port; the default port is 7946'))
    .action(async (addresses: string[], _options, command) => {
      const { joinAddresses } = await import('./commands/gossip.ts');
      await joinAddresses(addresses, globals(command));
    });
  verb(funkctl, 'force-leave', 'mark a failed member as left')
    .argument('<name>', 'member name or host name')
    .option('--prune', 'remove it from the member list completely', false)
    .action(async (name: string, { prune }: { prune: boolean }, command) => {
      const { forceLeave } = await import('./commands/gossip.ts');
      await forceLeave(name, prune, globals(command));
    });
  verb(funkctl, 'event', 'send a Serf user event to all members')
    .summary('send a Serf user event')
    .argument('<name>', 'name of the event')
    .argument('[payload]', 'text to send with it', '')
    .option('--no-coalesce', 'deliver every event, not only the newest of each name')
    .action(async (name: string, payload: string, { coalesce }: { coalesce: boolean }, command) => {
      const { sendEvent } = await import('./commands/gossip.ts');
      await sendEvent({ name, payload, coalesce }, globals(command));
    });
  verb(funkctl, 'query', 'send a Serf query to the members, and print acknowledgements and responses')
    .summary('send a Serf query and print the responses')
    .argument('<name>', 'name of the query')
    .argument('[payload]', 'text to send with it', '')
    .option('--node <name>', 'only this member; repeatable', collectValues, [])
    .option('--tag <tag=regex>', 'only members whose tag matches; repeatable', collectValues, [])
    .option('--no-ack', 'do not request acknowledgements')
    .addOption(
      new Option('--relay-factor <n>', 'also send responses through this many other members: 0 to 5').default('0'),
    )
    .addOption(
      new Option(
        '--wait <duration>',
        'how long to wait for responses; the default depends on the cluster size',
      ).argParser(parseTimeout),
    )
    .action(async (name: string, payload: string, flags: QueryFlags, command) => {
      const { queryMembers } = await import('./commands/gossip.ts');
      await queryMembers({ name, payload, ...flags }, globals(command));
    });
  addKeyVerbs(funkctl);
  verb(funkctl, 'rtt', 'estimate the round-trip time between two members from their network coordinates')
    .summary('estimate the round-trip time between two members')
    .argument('<from>', 'member name or host name')
    .argument('[to]', 'member name or host name; default: the node that funkctl is connected to')
    .action(async (from: string, to: string | undefined, _options, command) => {
      const { showRoundTrip } = await import('./commands/gossip.ts');
      await showRoundTrip(from, to, globals(command));
    });
  verb(funkctl, 'reachability', 'check that every member that gossip lists as alive responds')
    .summary('check that all live members respond')
    .option('--verbose', 'print each response', false)
    .action(async ({ verbose }: { verbose: boolean }, command) => {
      const { testReachability } = await import('./commands/gossip.ts');
      await testReachability({ ...globals(command), verbose });
    });
  verb(funkctl, 'diag', 'list everything that mDNS finds, for debugging')
    .summary('list everything that mDNS finds')
    .action(async (_options, command) => {
      const { diagnose } = await import('./commands/diag.ts');
      await diagnose(globals(command));
    });
}

function addKeyVerbs(funkctl: Command): void {
  const keys = verb(funkctl, 'keys', 'manage the gossip encryption keys of all members').summary(
    'manage gossip encryption keys',
  );
  for (const [operation, description] of [
    ['list', 'list the keys and the number of members that have each'],
    ['install', 'install a key on all members, so that they can decrypt with it'],
    ['use', 'make an installed key the primary key, which is used for encryption'],
    ['remove', 'remove a key other than the primary key'],
  ] as const) {
    const one = verb(keys, operation, description);
    if (operation !== 'list') one.argument('<key>', 'key in base64');
    one.action(async (...args: unknown[]) => {
      const command = args.at(-1) as Command;
      const { manageKeys } = await import('./commands/gossip.ts');
      await manageKeys(operation, command.args[0], globals(command, KEYS_TIMEOUT_MS));
    });
  }
  verb(funkctl, 'keygen', 'generate a random gossip encryption key')
    .summary('generate a gossip encryption key')
    .action(async (_options, command: Command) => {
      const { printNewKey } = await import('./commands/keygen.ts');
      printNewKey(globals(command).json);
    });
}
