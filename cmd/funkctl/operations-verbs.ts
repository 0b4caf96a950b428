/** Declares the commands that `funkctl --help` lists under "Operate", in that order. */
import { type Command, Option } from 'commander';
import type { TimingFlags } from './commands/operations.ts';
import { LIST_NODES, listNodes } from './inspect-verbs.ts';
import { parseTimeout } from './options.ts';
import { globals, requireNodeId, verb, withNodeId } from './verbs.ts';

/** The default timeout for a drain, which waits until the node has released its shards. */
const DRAIN_TIMEOUT_MS = 120_000;

interface PauseFlags {
  readonly reason?: string;
  readonly for?: number;
  readonly holder?: string;
}

interface PermitVerbFlags {
  readonly holder?: string;
  readonly node?: string;
  readonly lease?: number;
  readonly wait?: number;
}

export function addOperationsVerbs(funkctl: Command): void {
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
  verb(funkctl, 'drain', 'move all shards off a node; it gets none until it is undrained or restarted')
    .summary('move all shards off a node')
    .argument('[id]', 'node ID or host name; default: the node that funkctl is connected to')
    .option('--cancel', 'the same as undrain')
    .action(async (id: string | undefined, { cancel }: { cancel?: boolean }, command) => {
      const { drainNode, undrainNode } = await import('./commands/maintenance.ts');
      if (cancel === true) await undrainNode(id, globals(command));
      else await drainNode(id, globals(command, DRAIN_TIMEOUT_MS));
    });
  verb(funkctl, 'undrain', 'let a drained node own shards again')
    .argument('[id]', 'node ID or host name; default: the node that funkctl is connected to')
    .action(async (id: string | undefined, _options, command) => {
      const { undrainNode } = await import('./commands/maintenance.ts');
      await undrainNode(id, globals(command));
    });
  verb(funkctl, 'pause', 'pause voluntary shard moves and voter changes; without options, list the active pauses')
    .summary('pause voluntary shard moves and voter changes')
    .option('--reason <text>', 'reason for the pause, shown to other operators')
    .option('--for <duration>', 'how long until the pause expires, such as 2h', parseTimeout)
    .option('--holder <name>', 'holder of the pause; default: your user name')
    .action(async ({ for: forMs, ...flags }: PauseFlags, command) => {
      const { pauseMoves } = await import('./commands/operations.ts');
      await pauseMoves({ ...flags, ...(forMs !== undefined && { forMs }) }, globals(command));
    });
  verb(funkctl, 'resume', 'end a pause; moves resume once all pauses have ended')
    .summary('end a pause')
    .option('--holder <name>', 'holder of the pause; default: your user name')
    .option('--all', 'end all pauses, regardless of holder', false)
    .action(async (flags: { readonly holder?: string; readonly all: boolean }, command) => {
      const { resumeMoves } = await import('./commands/operations.ts');
      await resumeMoves(flags, globals(command));
    });
  verb(funkctl, 'timing', "change the cluster's lease, heartbeat and election timeout; without options, show them")
    .summary('show or change the lease, heartbeat and election timeout')
    .addOption(new Option('--profile <name>', 'use the values of a Raft profile').choices(['fast', 'steady']))
    .option('--lease <duration>', 'duration of a shard lease, from 300ms to 60s', parseTimeout)
    .option('--heartbeat <duration>', 'heartbeat interval, from 20ms to a fifth of the election timeout', parseTimeout)
    .option('--election-timeout <duration>', 'election timeout, from 150ms to 10s', parseTimeout)
    .option(
      '--adaptive',
      'let the cluster adapt its timing to overload and distance; without it, the timing stays fixed',
    )
    .option('--fixed', 'stop adapting, and keep the current values')
    .action(async (flags: TimingFlags, command) => {
      const { showOrSetTiming } = await import('./commands/operations.ts');
      await showOrSetTiming(flags, globals(command));
    });
  verb(funkctl, 'step-down', 'make the leader transfer leadership to another voter')
    .summary('transfer leadership to another voter')
    .action(async (_options, command) => {
      const { stepDown } = await import('./commands/maintenance.ts');
      await stepDown(globals(command));
    });
  addPermitVerbs(funkctl);
  verb(funkctl, 'reload', "reload a node's settings, keys and certificates, and report what changed")
    .summary("reload a node's settings, keys and certificates")
    .argument('[id]', 'node ID or host name; default: the node that funkctl is connected to')
    .action(async (id: string | undefined, _options, command) => {
      const { reloadNode } = await import('./commands/operations.ts');
      await reloadNode(id, globals(command));
    });
}

function addPermitVerbs(funkctl: Command): void {
  const permit = verb(
    funkctl,
    'restart-permit',
    'coordinate restarts: one node at a time, and only while the cluster is healthy',
  ).summary('restart nodes safely, one at a time');
  verb(permit, 'acquire', 'acquire the permit; it is held until the node is back, it is released, or --lease expires')
    .option('--holder <name>', 'name of the holder (default: the node ID)')
    .option('--node <id>', 'ID or host name of the node to restart (default: the node that funkctl is connected to)')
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
