/** Declares the commands that `funkctl --help` lists under "Inspect", in that order. */
import { Argument, type Command, CommanderError, InvalidArgumentError, Option } from 'commander';
import { packageVersion } from '../../src/io/package-version.ts';
import { printJson, printLine } from '../terminal.ts';
import type { Limits } from '../../src/model/health/cluster-facts.ts';
import { completionScript, type Shell, SHELLS } from './completion.ts';
import { EXIT_UNKNOWN } from './exit-codes.ts';
import { parseCount, parseTimeout } from './options.ts';
import { collectValues, globals, verb } from './verbs.ts';

export const LIST_NODES = 'list the nodes with their Raft and Serf state, as the leader sees them';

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

interface EventFlags {
  readonly since?: number;
  readonly kind: readonly string[];
  readonly limit?: number;
}

export function addInspectVerbs(funkctl: Command): void {
  verb(funkctl, 'status', 'show the state of a node and its cluster, and what the node is waiting for')
    .summary('show the state of a node and its cluster')
    .action(async (_options, command) => {
      const { showStatus } = await import('./commands/status.ts');
      await showStatus(globals(command));
    });
  verb(funkctl, 'top', 'show a live view of cluster health, suggested fixes and shard owners; press q to quit')
    .summary('show a live view of cluster health and shard owners')
    .action(async (_options, command) => {
      const { showTop } = await import('./commands/monitoring.ts');
      await showTop(globals(command));
    });
  addCheckVerb(funkctl);
  verb(funkctl, 'leader', 'print the ID of the leader; exits with 1 if there is none')
    .summary('print the ID of the leader')
    .action(async (_options, command) => {
      const { showLeader } = await import('./commands/status.ts');
      await showLeader(globals(command));
    });
  verb(funkctl, 'nodes', LIST_NODES)
    .summary('list the nodes with their Raft and Serf state')
    .addOption(new Option('--show-all').hideHelp())
    .action(listNodes);
  verb(funkctl, 'members', 'list all gossip members with their role, age, state and last heartbeat')
    .summary('list all gossip members')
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
  verb(funkctl, 'events', 'list past failures, elections, shard moves and their causes, commands and denied requests')
    .summary('list past failures, elections and shard moves')
    .option('--since <duration>', 'how far back to go, such as 30m or 24h; default: all retained events', parseTimeout)
    .option(
      '--kind <kind>',
      'only events of this kind: member, leader, map, command, refusal, voters, node or warning; repeatable',
      collectValues,
      [],
    )
    .option('--limit <n>', 'show at most this many of the newest events (default: 1000)', parseCount)
    .action(async ({ since, kind, limit }: EventFlags, command) => {
      const { showEvents } = await import('./commands/operations.ts');
      const eventFilter = { ...(since !== undefined && { sinceMs: since }), ...(limit !== undefined && { limit }) };
      await showEvents({ ...eventFilter, kinds: kind }, globals(command));
    });
  verb(funkctl, 'watch', 'print cluster changes as they happen, until Ctrl-C')
    .summary('print cluster changes as they happen')
    .option('--full', 'with --json: include the owner of every shard')
    .action(async ({ full }: { full?: boolean }, command) => {
      const { watchNode } = await import('./commands/monitoring.ts');
      await watchNode({ ...globals(command), full: full === true });
    });
  verb(funkctl, 'get', 'list members in Easegress format: get member [name]')
    .summary('list members in Easegress format')
    .argument('<kind>', 'must be "member"')
    .argument('[name]', 'show only this member')
    .action(async (kind: string, name: string | undefined, _options, command) => {
      const { getResource } = await import('./commands/members.ts');
      await getResource(kind, name, globals(command));
    });
  verb(funkctl, 'completion', 'print a completion script; load it with: source <(funkctl completion bash)')
    .summary('print a shell completion script')
    .addArgument(new Argument('<shell>', 'the shell').choices(SHELLS))
    .action((shell: Shell) => void process.stdout.write(completionScript(funkctl, shell)));
  verb(funkctl, 'version', 'print the version of funkctl').action((_options, command) => {
    if (globals(command).json) printJson({ version: packageVersion() });
    else printLine(packageVersion());
  });
}

export async function listNodes(_options: unknown, command: Command): Promise<void> {
  const { showNodes } = await import('./commands/members.ts');
  await showNodes(globals(command));
}

interface CheckFlags {
  readonly format: 'text' | 'json' | 'prometheus';
  readonly spareVoters: Limits;
  readonly unserved: Limits;
  readonly clock: Limits;
  readonly loopDelay: Limits;
  readonly certificate: Limits;
  readonly ignoreJobs?: boolean;
}

/** Creates an option that takes a warning threshold and a critical threshold. */
function limitsOption(flags: string, description: string, fallback: string, parse: (text: string) => number): Option {
  const read = (text: string): Limits => {
    const [warning = '', critical = warning, ...rest] = text.split(':');
    if (rest.length > 0) throw new InvalidArgumentError(`Expected warning:critical, such as ${fallback}.`);
    return { warning: parse(warning), critical: parse(critical) };
  };
  const defaultLimits = read(fallback);
  return new Option(flags, description).default(defaultLimits, fallback).argParser((text: string) => {
    const { warning, critical } = read(text);
    const isFalling = defaultLimits.warning > defaultLimits.critical;
    if (isFalling ? warning < critical : warning > critical)
      throw new InvalidArgumentError(
        `The warning threshold must not be more severe than the critical one, as in ${fallback}.`,
      );
    return { warning, critical };
  });
}

function parseShards(text: string): number {
  const count = parseCount(text);
  if (count === 0) throw new InvalidArgumentError('Expected 1 or more.');
  return count;
}

/** Parses a certificate expiry threshold. With `0d`, the alert is not raised until the certificate has expired. */
function parseValidity(text: string): number {
  return /^0+d$/.test(text) ? 0 : parseTimeout(text);
}

function addCheckVerb(funkctl: Command): void {
  const check = verb(
    funkctl,
    'check',
    'check the health of the whole cluster, for monitoring. Exits with 0 (OK), 1 (warning), 2 (critical) or 3 (unknown). --endpoint can list several nodes, separated by commas; if none of them responds, the result is critical. In the performance data, "voters" is the number of voter failures that can be tolerated, and "shards", "nodes", "disk" and "applications" count problems',
  ).summary('check cluster health, with Nagios exit codes');
  // Monitoring systems interpret exit code 2 as critical, so usage errors exit with the code for "unknown".
  check.exitOverride((error) => {
    throw new CommanderError(error.exitCode === 0 ? 0 : EXIT_UNKNOWN, error.code, error.message);
  });
  check
    .addOption(new Option('--format <format>', 'output format').choices(['text', 'json', 'prometheus']).default('text'))
    .addOption(
      limitsOption(
        '--spare-voters <warn:crit>',
        'alert when the cluster can tolerate fewer voter failures than this; unless you set it, a cluster that has only ever had one voter is OK',
        '1:0',
        parseCount,
      ),
    )
    .addOption(limitsOption('--unserved <warn:crit>', 'alert when this many shards are not served', '1:1', parseShards))
    .addOption(
      limitsOption('--clock <warn:crit>', "alert when two nodes' clocks differ by this much", '500ms:5s', parseTimeout),
    )
    .addOption(
      limitsOption(
        '--loop-delay <warn:crit>',
        "alert when a node's event loop is delayed by this much",
        '100ms:1s',
        parseTimeout,
      ),
    )
    .addOption(
      limitsOption(
        '--certificate <warn:crit>',
        "alert when a node's certificate or its CA expires within this time; unless you set it, the thresholds are at most a quarter and a twelfth of that certificate's lifetime",
        '20d:7d',
        parseValidity,
      ),
    )
    .option('--ignore-jobs', 'do not check tasks, queues and schedules, for example when waiting between restarts')
    .action(async ({ format, ...thresholds }: CheckFlags, command) => {
      const options = globals(command);
      const { checkCluster } = await import('./commands/monitoring.ts');
      const spareVoters =
        command.getOptionValueSource('spareVoters') === 'default' ? undefined : thresholds.spareVoters;
      const scalesWithLifetime = command.getOptionValueSource('certificate') === 'default';
      const certificate = { ...thresholds.certificate, scalesWithLifetime };
      await checkCluster({ ...thresholds, spareVoters, certificate }, options.json ? 'json' : format, options);
    });
}
