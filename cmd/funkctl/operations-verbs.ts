/** Declares the commands for operating a running cluster. */
import { type Command, CommanderError, InvalidArgumentError, Option } from 'commander';
import type { Limits } from './checks.ts';
import type { TimingFlags } from './commands/operations.ts';
import { EXIT_UNKNOWN } from './exit-codes.ts';
import { parseCount, parseTimeout } from './options.ts';
import { collectValues, globals, verb } from './verbs.ts';

interface EventFlags {
  readonly since?: number;
  readonly kind: readonly string[];
  readonly limit?: number;
}

interface PauseFlags {
  readonly reason?: string;
  readonly for?: number;
  readonly holder?: string;
}

export function addOperationsVerbs(funkctl: Command): void {
  verb(funkctl, 'reload', "reload a node's settings, keys and certificates, and report what changed")
    .argument('[id]', 'node ID; default: the node that funkctl is connected to')
    .action(async (id: string | undefined, _options, command) => {
      const { reloadNode } = await import('./commands/operations.ts');
      await reloadNode(id, globals(command));
    });
  verb(funkctl, 'pause', 'pause voluntary shard moves and voter changes; without options, list the active pauses')
    .option('--reason <text>', 'reason for the pause, shown to other operators')
    .option('--for <duration>', 'how long until the pause expires, such as 2h', parseTimeout)
    .option('--holder <name>', 'holder of the pause; default: your user name')
    .action(async ({ for: forMs, ...flags }: PauseFlags, command) => {
      const { pauseMoves } = await import('./commands/operations.ts');
      await pauseMoves({ ...flags, ...(forMs !== undefined && { forMs }) }, globals(command));
    });
  verb(funkctl, 'resume', 'end a pause; moves resume once all pauses have ended')
    .option('--holder <name>', 'holder of the pause; default: your user name')
    .option('--all', 'end all pauses, regardless of holder', false)
    .action(async (flags: { readonly holder?: string; readonly all: boolean }, command) => {
      const { resumeMoves } = await import('./commands/operations.ts');
      await resumeMoves(flags, globals(command));
    });
  verb(funkctl, 'timing', "change the cluster's lease, heartbeat and election timeout; without options, show them")
    .addOption(new Option('--profile <name>', 'use the values of a Raft profile').choices(['fast', 'steady']))
    .option('--lease <duration>', 'duration of a shard lease, from 300ms to 60s', parseTimeout)
    .option('--heartbeat <duration>', 'heartbeat interval, from 20ms to a fifth of the election timeout', parseTimeout)
    .option('--election-timeout <duration>', 'election timeout, from 150ms to 10s', parseTimeout)
    .option('--adaptive', 'let the cluster adapt its timing to its size and load; without it, the timing stays fixed')
    .option('--fixed', 'stop adapting, and keep the current values')
    .action(async (flags: TimingFlags, command) => {
      const { showOrSetTiming } = await import('./commands/operations.ts');
      await showOrSetTiming(flags, globals(command));
    });
  addCheckVerb(funkctl);
  verb(funkctl, 'events', 'list past failures, elections, shard moves and their causes, commands and denied requests')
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
}

interface CheckFlags {
  readonly format: 'text' | 'json' | 'prometheus';
  readonly spareVoters: Limits;
  readonly unserved: Limits;
  readonly clock: Limits;
  readonly loopDelay: Limits;
  readonly certificate: Limits;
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
  );
  // Monitoring systems interpret exit code 2 as critical, so usage errors exit with the code for "unknown".
  check.exitOverride((error) => {
    throw new CommanderError(error.exitCode === 0 ? 0 : EXIT_UNKNOWN, error.code, error.message);
  });
  check
    .addOption(new Option('--format <format>', 'output format').choices(['text', 'json', 'prometheus']).default('text'))
    .addOption(
      limitsOption(
        '--spare-voters <warn:crit>',
        'alert when the cluster can tolerate fewer voter failures than this',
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
        "alert when a node's certificate expires within this time",
        '20d:7d',
        parseValidity,
      ),
    )
    .action(async ({ format, ...thresholds }: CheckFlags, command) => {
      const options = globals(command);
      const { checkCluster } = await import('./commands/monitoring.ts');
      await checkCluster(thresholds, options.json ? 'json' : format, options);
    });
}
