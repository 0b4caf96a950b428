#!/usr/bin/env node
/** The `funkctl` program and its commands and options. Each command's code is loaded only when it runs. */
import { errorMessage } from '../../src/model/text/error-text.ts';
import type { PlanFlags, ResizeFlags, SetFlags, UnsetFlags } from './commands/shards.ts';
import { Argument, Command, CommanderError, Option } from 'commander';
import { addEntityVerbs } from './entity-verbs.ts';
import { EXIT_DONE, EXIT_UNKNOWN, EXIT_USAGE, exitCodeOf } from './exit-codes.ts';
import { parseLogin, parseRequestTimeout, parseSwitch, parseTimeout, normalizeSwitches } from './options.ts';
import { addOperationsVerbs } from './operations-verbs.ts';
import { addQueueVerbs } from './queue-verbs.ts';
import { addSecurityVerbs } from './security-verbs.ts';
import { fullHelp, HELP_CONFIGURATION } from './help.ts';
import { addKvVerbs } from './kv-verbs.ts';
import { addUsageHints, collectValues, globals, withNodeId, requireNodeId, verb } from './verbs.ts';
import { packageVersion } from '../../src/io/package-version.ts';
import { printJson, printLine, printProblem } from '../terminal.ts';

/** The default timeout for a drain, which waits until the node has released its shards. */
const DRAIN_TIMEOUT_MS = 120_000;
/**
 * The default timeout for key operations. Every member has to respond over gossip, which takes longer in a large
 * cluster.
 */
const KEYS_TIMEOUT_MS = 60_000;
/** The default timeout for a backup, which can be many megabytes in size. */
const BACKUP_TIMEOUT_MS = 120_000;

const LIST_NODES = 'list the nodes with their Raft and Serf state, as the leader sees them';

function program(): Command {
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
      new Option('--timeout <duration>', 'request timeout (default: 10s; drain and backup: 2m; keys: 1m)').argParser(
        parseRequestTimeout,
      ),
    )
    .option('--json', 'print JSON', false)
    .addOption(
      new Option(
        '--ca-file <path>',
        'CA certificate for verifying the nodes, if the cluster uses your own certificates',
      ).env('FUNKCTL_CA_FILE'),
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
  verb(funkctl, 'version', 'print the version of funkctl').action((_options, command) => {
    if (globals(command).json) printJson({ version: packageVersion() });
    else printLine(packageVersion());
  });
  addReadingVerbs(funkctl);
  addControlVerbs(funkctl);
  addGossipVerbs(funkctl);
  addMeasuringVerbs(funkctl);
  addKeyVerbs(funkctl);
  addKvVerbs(funkctl);
  addSecurityVerbs(funkctl);
  addEntityVerbs(funkctl);
  addQueueVerbs(funkctl);
  addOperationsVerbs(funkctl);
  return funkctl;
}

function addReadingVerbs(funkctl: Command): void {
  verb(funkctl, 'status', 'show the state of a node and its cluster, and what the node is waiting for').action(
    async (_options, command) => {
      const { showStatus } = await import('./commands/status.ts');
      await showStatus(globals(command));
    },
  );
  verb(funkctl, 'leader', 'print the ID of the leader; exits with 1 if there is none').action(
    async (_options, command) => {
      const { showLeader } = await import('./commands/status.ts');
      await showLeader(globals(command));
    },
  );
  verb(funkctl, 'nodes', LIST_NODES).addOption(new Option('--show-all').hideHelp()).action(listNodes);
  verb(funkctl, 'members', 'list all gossip members with their role, age, state and last heartbeat')
    .option('--tags', 'also show gossip addresses and tags')
    .option('--name <regex>', 'only members whose entire name matches this pattern')
    .option('--status <regex>', 'only members in this state: alive, leaving, left, failed')
    .option(
      '--tag <tag=regex>',
      'only members whose entire tag value matches this pattern; repeatable',
      collectValues,
      [],
    )
    .action(async (flags: MemberFlags, command) => {
      const { showMembers } = await import('./commands/members.ts');
      await showMembers({ ...globals(command), ...flags });
    });
  verb(funkctl, 'get', 'list members in Easegress format: get member [name]')
    .argument('<kind>', 'must be "member"')
    .argument('[name]', 'show only this member')
    .action(async (kind: string, name: string | undefined, _options, command) => {
      const { getResource } = await import('./commands/members.ts');
      await getResource(kind, name, globals(command));
    });
  verb(funkctl, 'endpoints', 'list the endpoints that the nodes publish')
    .argument('[filter]', 'only endpoints whose name contains this text')
    .option('--filter <text>', 'only endpoints whose name contains this text')
    .option('--service <name>', 'only nodes that belong to this service')
    .option('--show-inactive', 'also list nodes that are not alive', false)
    .addOption(
      new Option('--format <format>', 'output format').choices(['tree', 'plain', 'json', 'namevalue']).default('tree'),
    )
    .action(async (positional: string | undefined, given: EndpointFlags, command) => {
      const { showEndpoints } = await import('./commands/members.ts');
      await showEndpoints({ ...globals(command), ...given, filter: positional ?? given.filter ?? '' });
    });
  addShardVerbs(funkctl);
  verb(funkctl, 'top', 'show a live view of cluster health, suggested fixes and shard owners; press q to quit').action(
    async (_options, command) => {
      const { showTop } = await import('./commands/monitoring.ts');
      await showTop(globals(command));
    },
  );
  verb(funkctl, 'watch', 'print cluster changes as they happen, until Ctrl-C')
    .option('--full', 'with --json: include the owner of every shard')
    .action(async ({ full }: { full?: boolean }, command) => {
      const { watchNode } = await import('./commands/monitoring.ts');
      await watchNode({ ...globals(command), full: full === true });
    });
  verb(funkctl, 'backup', 'save the replicated state (shard map, keys and values, settings) to a file')
    .argument('<file>', 'file to create; it must not exist')
    .action(async (file: string, _options, command) => {
      const { takeBackup } = await import('./commands/backup.ts');
      await takeBackup(file, globals(command, BACKUP_TIMEOUT_MS));
    });
  verb(funkctl, 'diag', 'list everything that mDNS finds, for debugging').action(async (_options, command) => {
    const { diagnose } = await import('./commands/diag.ts');
    await diagnose(globals(command));
  });
}

async function listNodes(_options: unknown, command: Command): Promise<void> {
  const { showNodes } = await import('./commands/members.ts');
  await showNodes(globals(command));
}

function addShardVerbs(funkctl: Command): void {
  verb(funkctl, 'owner', "find a key's shard and the node that owns it")
    .argument('<key>', 'the key, as the service passes it to shardOfString')
    .action(async (key: string, _options, command) => {
      const { showOwner } = await import('./commands/shards.ts');
      await showOwner(key, globals(command));
    });
  const shards = verb(
    funkctl,
    'shards',
    'show the number of shards per node; the subcommands explain and change their placement',
  );
  shards.action(async (_options, command) => {
    const { showShards } = await import('./commands/shards.ts');
    await showShards(globals(command));
  });
  verb(shards, 'show', 'show the owner and standbys of a shard')
    .argument('<shard>', 'shard number, starting at 0')
    .option('--of <count>', 'during a resize: select the old or new set of shards by its shard count')
    .action(async (shard: string, { of }: { of?: string }, command) => {
      const { showShard, parseCount } = await import('./commands/shards.ts');
      const count = of === undefined ? undefined : parseCount(of, '--of');
      await showShard(
        parseCount(shard, 'the shard number (to look up a key, use funkctl owner KEY)'),
        count,
        globals(command),
      );
    });
  withSettings(verb(shards, 'plan', 'show which shards would move, where and why, without changing anything'), 'with-')
    .option('--without <node>', 'assume that this node has failed; repeatable', collectValues, [])
    .option('--with <node>', 'assume that this node has joined; repeatable', collectValues, [])
    .action(async (flags: PlanFlags, command) => {
      const { planShards, plannedChange } = await import('./commands/shards.ts');
      await planShards({ without: flags.without, joined: flags.with, change: plannedChange(flags) }, globals(command));
    });
  verb(shards, 'settings', 'show the shard placement settings').action(async (_options, command) => {
    const { showSettings } = await import('./commands/shards.ts');
    await showSettings(globals(command));
  });
  withSettings(verb(shards, 'set', 'change shard placement settings; shards move immediately'), '')
    .option('--balance <count|load>', 'give nodes equal numbers of shards, or equal shares of the measured load')
    .option('--worker-quarantine <duration>', 'how long a worker ID stays unused before it can be reassigned')
    .action(async (flags: SetFlags, command) => {
      const { configureShards, setChange } = await import('./commands/shards.ts');
      await configureShards(setChange(flags), globals(command));
    });
  verb(shards, 'unset', 'reset shard placement settings to their defaults')
    .option('--balance', 'give nodes equal numbers of shards')
    .option('--replicas', 'keep no standbys')
    .option('--move-cap', 'remove the limit on moves per shard map update')
    .option('--worker-quarantine', 'use the default quarantine period for worker IDs')
    .option('--weight <node>', "use the node's own --shard-weight; repeatable", collectValues, [])
    .option('--cost <shards>', 'reset the cost of these shards to 1; repeatable', collectValues, [])
    .option('--pin <shards>', 'unpin these shards; repeatable', collectValues, [])
    .option('--avoid <shards=node>', 'allow these shards on the node again; repeatable', collectValues, [])
    .option('--exclude <node>', 'assign shards to the node again; repeatable', collectValues, [])
    .action(async (flags: UnsetFlags, command) => {
      const { configureShards, unsetChange } = await import('./commands/shards.ts');
      await configureShards(unsetChange(flags), globals(command));
    });
  verb(shards, 'resize', 'change the number of shards in two steps: start with a count, then use --done or --abort')
    .argument('[count]', 'new number of shards; both the old and the new shards have owners until --done')
    .option('--done', 'finish: remove the old shards')
    .option('--abort', 'cancel: remove the new shards')
    .action(async (count: string | undefined, flags: ResizeFlags, command) => {
      const { configureShards, resizeChange } = await import('./commands/shards.ts');
      await configureShards(resizeChange(count, flags), globals(command));
    });
}

/** Adds the options for the settings that `set` changes and `plan` previews. */
function withSettings(command: Command, prefix: string): Command {
  return command
    .option(`--${prefix}replicas <n>`, 'number of standbys per shard, in different zones if possible')
    .option(
      `--${prefix}move-cap <n>`,
      'maximum number of shards moved from live owners per shard map update; 0 means no limit',
    )
    .option(
      `--${prefix}weight <node=number>`,
      "the node's share of the shards, relative to other nodes; repeatable",
      collectValues,
      [],
    )
    .option(
      `--${prefix}cost <shards=number>`,
      'load of these shards (7 or 0-99) relative to others; repeatable',
      collectValues,
      [],
    )
    .option(`--${prefix}pin <shards=node>`, 'keep these shards on the node; repeatable', collectValues, [])
    .option(
      `--${prefix}avoid <shards=node>`,
      'keep these shards and their standbys off a node, or off nodes that match a tag, as in 0-99=disk!=ssd; repeatable',
      collectValues,
      [],
    )
    .option(`--${prefix}exclude <node>`, 'assign no shards to the node; repeatable', collectValues, []);
}

interface MemberFlags {
  readonly tags?: boolean;
  readonly name?: string;
  readonly status?: string;
  readonly tag: readonly string[];
}

interface EndpointFlags {
  readonly filter?: string;
  readonly service?: string;
  readonly showInactive: boolean;
  readonly format: string;
}

function addControlVerbs(funkctl: Command): void {
  const node = verb(funkctl, 'node', 'list nodes, add a voter or remove a node');
  verb(node, 'list', LIST_NODES).alias('ls').action(listNodes);
  withNodeId(verb(node, 'add', 'promote a node to voter')).action(
    async (positional, { id }: { id?: string }, command) => {
      const { addNode } = await import('./commands/maintenance.ts');
      await addNode(requireNodeId(command, positional ?? id), globals(command));
    },
  );
  withNodeId(verb(node, 'rm', 'remove a node from the cluster, even if it is down'))
    .alias('remove')
    .action(async (positional, { id }: { id?: string }, command) => {
      const { removeNode } = await import('./commands/maintenance.ts');
      await removeNode(requireNodeId(command, positional ?? id), globals(command));
    });
  verb(funkctl, 'step-down', 'make the leader transfer leadership to another voter').action(
    async (_options, command) => {
      const { stepDown } = await import('./commands/maintenance.ts');
      await stepDown(globals(command));
    },
  );
  verb(funkctl, 'drain', 'move all shards off a node; it gets none until it is undrained or restarted')
    .argument('[id]', 'node ID; default: the node that funkctl is connected to')
    .option('--cancel', 'the same as undrain')
    .action(async (id: string | undefined, { cancel }: { cancel?: boolean }, command) => {
      const { drainNode, undrainNode } = await import('./commands/maintenance.ts');
      if (cancel === true) await undrainNode(id, globals(command));
      else await drainNode(id, globals(command, DRAIN_TIMEOUT_MS));
    });
  verb(funkctl, 'undrain', 'let a drained node own shards again')
    .argument('[id]', 'node ID; default: the node that funkctl is connected to')
    .action(async (id: string | undefined, _options, command) => {
      const { undrainNode } = await import('./commands/maintenance.ts');
      await undrainNode(id, globals(command));
    });
  addPermitVerbs(funkctl);
  verb(funkctl, 'join', 'make a node join the members at these gossip addresses')
    .addArgument(new Argument('<addresses...>', 'host:port; the default port is 7946'))
    .action(async (addresses: string[], _options, command) => {
      const { joinAddresses } = await import('./commands/gossip.ts');
      await joinAddresses(addresses, globals(command));
    });
}

function addKeyVerbs(funkctl: Command): void {
  const keys = verb(funkctl, 'keys', 'manage the gossip encryption keys of all members');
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
  verb(funkctl, 'keygen', 'generate a random gossip encryption key').action(async (_options, command: Command) => {
    const { printNewKey } = await import('./commands/keygen.ts');
    printNewKey(globals(command).json);
  });
}

function addPermitVerbs(funkctl: Command): void {
  const permit = verb(
    funkctl,
    'restart-permit',
    'coordinate restarts: one node at a time, and only while the cluster is healthy',
  );
  verb(permit, 'acquire', 'acquire the permit; it is held until the node is back, it is released, or --lease expires')
    .option('--holder <name>', 'name of the holder (default: the node ID)')
    .option('--node <id>', 'node to restart (default: the node that funkctl is connected to)')
    .addOption(
      new Option('--lease <duration>', 'maximum time to hold the permit (default: 5m)').argParser(parseTimeout),
    )
    .addOption(
      new Option('--wait [duration]', 'wait up to this long for the permit').preset('10m').argParser(parseTimeout),
    )
    .action(async ({ lease, wait, ...names }: PermitVerbFlags, command) => {
      const { takePermit } = await import('./commands/maintenance.ts');
      const times = { ...(lease !== undefined && { leaseMs: lease }), ...(wait !== undefined && { waitMs: wait }) };
      await takePermit({ ...names, ...times }, globals(command));
    });
  verb(permit, 'release', 'release the permit')
    .option('--holder <name>', 'name of the holder (default: the ID of the node that funkctl is connected to)')
    .action(async ({ holder }: PermitVerbFlags, command) => {
      const { releasePermit: givePermit } = await import('./commands/maintenance.ts');
      await givePermit(holder, globals(command));
    });
}

interface PermitVerbFlags {
  readonly holder?: string;
  readonly node?: string;
  readonly lease?: number;
  readonly wait?: number;
}

function addGossipVerbs(funkctl: Command): void {
  verb(funkctl, 'event', 'send a Serf user event to all members')
    .argument('<name>', 'name of the event')
    .argument('[payload]', 'text to send with it', '')
    .option('--no-coalesce', 'deliver every event, not only the newest of each name')
    .action(async (name: string, payload: string, { coalesce }: { coalesce: boolean }, command) => {
      const { sendEvent } = await import('./commands/gossip.ts');
      await sendEvent({ name, payload, coalesce }, globals(command));
    });
  verb(funkctl, 'query', 'send a Serf query to the members, and print acknowledgements and responses')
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
      const { queryMembers: askMembers } = await import('./commands/gossip.ts');
      await askMembers({ name, payload, ...flags }, globals(command));
    });
  verb(funkctl, 'force-leave', 'mark a failed member as left')
    .argument('<name>', 'member name')
    .option('--prune', 'remove it from the member list completely', false)
    .action(async (name: string, { prune }: { prune: boolean }, command) => {
      const { forceLeave } = await import('./commands/gossip.ts');
      await forceLeave(name, prune, globals(command));
    });
}

function addMeasuringVerbs(funkctl: Command): void {
  verb(funkctl, 'rtt', 'estimate the round-trip time between two members from their network coordinates')
    .argument('<from>', 'member name')
    .argument('[to]', 'member name; default: the node that funkctl is connected to')
    .action(async (from: string, to: string | undefined, _options, command) => {
      const { showRoundTrip } = await import('./commands/gossip.ts');
      await showRoundTrip(from, to, globals(command));
    });
  verb(funkctl, 'reachability', 'check that every member that gossip lists as alive responds')
    .option('--verbose', 'print each response', false)
    .action(async ({ verbose }: { verbose: boolean }, command) => {
      const { testReachability } = await import('./commands/gossip.ts');
      await testReachability({ ...globals(command), verbose });
    });
}

interface QueryFlags {
  readonly node: readonly string[];
  readonly tag: readonly string[];
  readonly ack: boolean;
  readonly relayFactor: string;
  readonly wait?: number;
}

async function main(): Promise<void> {
  // When the output is piped, the reading process may exit first (`funkctl watch | head`).
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') process.exit(EXIT_DONE);
    throw error;
  });
  process.exitCode = await run();
  // Exit explicitly, because a pending connection attempt would keep the process running.
  process.stdout.write('', () => process.exit());
}

/** Runs the command and resolves with the exit code. */
async function run(): Promise<number> {
  try {
    await program().parseAsync(normalizeSwitches(process.argv.slice(2)), { from: 'user' });
    return EXIT_DONE;
  } catch (error) {
    if (error instanceof CommanderError) {
      if (error.exitCode === 0 || error.exitCode === EXIT_UNKNOWN) return error.exitCode;
      return EXIT_USAGE;
    }
    const text = errorMessage(error);
    // A command that has already printed its result throws an error with an empty message, just to set the exit code.
    if (text !== '') printProblem(`funkctl: ${text}`);
    return exitCodeOf(error);
  }
}

await main();
