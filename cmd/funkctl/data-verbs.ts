/** Declares the commands that `funkctl --help` lists under "Data and shards", in that order. */
import { type Command, Option } from 'commander';
import type { EntityFlags } from './commands/entities.ts';
import type { CasFlags, DeleteFlags, GetFlags } from './commands/kv.ts';
import type { FailedFlags } from './commands/queues.ts';
import type { PlanFlags, ResizeFlags, SetFlags, UnsetFlags } from './commands/shards.ts';
import type { TaskEditFlags, TaskListFlags } from './commands/tasks.ts';
import { parseCount } from './options.ts';
import { collectValues, globals, verb } from './verbs.ts';

/** The default timeout for a backup, which can be many megabytes in size. */
const BACKUP_TIMEOUT_MS = 120_000;
const STALE = "read the node's local state, which may be stale; works without a leader";
const ENTITY_LIMIT = 'print at most this many entities (default: 1000)';

export function addDataVerbs(funkctl: Command): void {
  addKvVerbs(funkctl);
  addTaskVerbs(funkctl);
  addEntityVerbs(funkctl);
  addQueueVerbs(funkctl);
  addShardVerbs(funkctl);
  verb(funkctl, 'owner', 'find a key\'s shard and the node that owns it; for a task, use "tasks show"')
    .summary("find a key's shard and its owner")
    .argument('<key>', 'the key, as the service passes it to shardOf')
    .option('--integer', 'hash the key as an integer instead of as text')
    .addOption(new Option('--hex', 'hash the bytes that the key gives in hexadecimal').conflicts('integer'))
    .action(async (key: string, { integer, hex }: { readonly integer?: boolean; readonly hex?: boolean }, command) => {
      const { showOwner } = await import('./commands/shards.ts');
      await showOwner(key, integer === true ? 'integer' : hex === true ? 'data' : 'text', globals(command));
    });
  verb(funkctl, 'backup', 'save the replicated state (shard map, keys and values, settings) to a file')
    .summary('save the replicated state to a file')
    .argument('<file>', 'file to create; it must not exist')
    .option('--stale', 'save the data that the node has, even without a leader; it may lack acknowledged writes')
    .addOption(new Option('--require-leader', 'the default').conflicts('stale').hideHelp())
    .action(async (file: string, flags: { readonly stale?: boolean }, command) => {
      const { takeBackup } = await import('./commands/backup.ts');
      await takeBackup(file, flags.stale === true, globals(command, BACKUP_TIMEOUT_MS));
    });
}

function addKvVerbs(funkctl: Command): void {
  const kv = verb(funkctl, 'kv', "read and write the cluster's key-value store").summary(
    'read and write the key-value store',
  );
  verb(kv, 'get', 'print the value of a key; a file or pipe gets a multiline or binary value unchanged')
    .summary('print the value of a key')
    .argument('<key>')
    .option('--prefix', 'print all keys with this prefix and their values, one per line')
    .option('--keys-only', 'omit the values')
    .option('--limit <n>', 'print at most this many keys', parseCount)
    .option('--stale', STALE)
    .action(async (key: string, flags: GetFlags, command) => {
      const { getKeys } = await import('./commands/kv.ts');
      await getKeys(key, flags, globals(command));
    });
  verb(kv, 'list', 'list keys without their values')
    .alias('ls')
    .argument('[prefix]', 'only keys with this prefix; default: all keys')
    .option('--limit <n>', 'print at most this many keys', parseCount)
    .option('--stale', STALE)
    .action(async (prefix: string | undefined, flags: GetFlags, command) => {
      const { getKeys } = await import('./commands/kv.ts');
      await getKeys(prefix ?? '', { ...flags, prefix: true, keysOnly: true }, globals(command));
    });
  verb(kv, 'put', 'write a key')
    .alias('set')
    .argument('<key>')
    .argument('<value>', 'text, or - to read stdin')
    .action(async (key: string, value: string, _flags, command) => {
      const { putKey } = await import('./commands/kv.ts');
      await putKey(key, value, globals(command));
    });
  verb(kv, 'del', 'delete a key')
    .aliases(['delete', 'rm'])
    .argument('<key>')
    .option('--prefix', 'delete all keys with this prefix')
    .option('--all', 'allow an empty prefix, which deletes every key')
    .action(async (key: string, flags: DeleteFlags, command) => {
      const { deleteKeys } = await import('./commands/kv.ts');
      await deleteKeys(key, flags, globals(command));
    });
  verb(
    kv,
    'cas',
    'compare and set: write a key only if it is in the expected state; exits with 1 if it was not written, and 4 if the outcome is unknown',
  )
    .argument('<key>')
    .argument('<value>', 'text, or - to read stdin')
    .option('--expect <value>', 'require the key to have this value')
    .option('--expect-revision <n>', 'require that the key was last modified in this revision', parseCount)
    .option('--expect-absent', 'require that the key does not exist')
    .action(async (key: string, value: string, flags: CasFlags, command) => {
      const { compareAndSet } = await import('./commands/kv.ts');
      await compareAndSet(key, value, flags, globals(command));
    });
}

function addTaskVerbs(funkctl: Command): void {
  const tasks = verb(funkctl, 'tasks', "inspect and control the application's tasks");
  const load = (): Promise<typeof import('./commands/tasks.ts')> => import('./commands/tasks.ts');
  const expectRevision = (what: string) =>
    [
      '--expect-revision <n>',
      `require that the ${what} still has the revision that "tasks show" printed`,
      parseCount,
    ] as const;
  verb(tasks, 'list', "list a set's tasks, or count those of each set; exits with 1 if the result is incomplete")
    .alias('ls')
    .argument('[set]')
    .option(
      '--failing',
      'list only the tasks that are failing, have stalled or run nowhere; without a set, in all sets',
    )
    .option('--search <text>', 'list only the keys that contain this text')
    .option('--after <key>', 'start after this key')
    .option('--limit <n>', 'print at most this many tasks of a set (default: 1000)', parseCount)
    .action(async (set: string | undefined, flags: TaskListFlags, command) => {
      await (await load()).listTasks(set, flags, globals(command));
    });
  verb(tasks, 'show', "print a task's node, shard, status, last error, config and state")
    .arguments('<set> <key>')
    .action(async (set: string, key: string, _flags, command) => {
      await (await load()).showTask({ set, key }, globals(command));
    });
  for (const [name, operands, description] of [
    ['restart', '<set> <key>', "abort a task's run, and start the next one when it has returned"],
    [
      'pause',
      '<set> [key]',
      'stop a task, or without a key the whole set, until it is resumed; waits until the runs have returned, and exits with 1 if one is still stopping',
    ],
    ['resume', '<set> [key]', 'end the pause of a task, or without a key that of the whole set'],
  ] as const)
    verb(tasks, name, description)
      .arguments(operands)
      .action(async (set: string, key: string | undefined, _flags, command) => {
        await (await load()).controlTask(name, set, key, globals(command));
      });
  verb(tasks, 'put', 'create a task in a stored set, or restart it with a new config')
    .arguments('<set> <key>')
    .argument('<config>', 'JSON, or - to read stdin')
    .option(...expectRevision('config'))
    .action(async (set: string, key: string, config: string, flags: TaskEditFlags, command) => {
      await (await load()).putTask({ set, key }, config, flags, globals(command));
    });
  verb(tasks, 'set-state', "replace a task's state, and restart it from there; its current run can no longer save")
    .arguments('<set> <key>')
    .argument('<state>', 'JSON, or - to read stdin')
    .option(...expectRevision('state'))
    .action(async (set: string, key: string, state: string, flags: TaskEditFlags, command) => {
      await (await load()).setTaskState({ set, key }, state, flags, globals(command));
    });
  verb(tasks, 'reset', "remove a task's state, and restart it without one; its current run can no longer save")
    .arguments('<set> <key>')
    .option(...expectRevision('state'))
    .action(async (set: string, key: string, flags: TaskEditFlags, command) => {
      await (await load()).setTaskState({ set, key }, undefined, flags, globals(command));
    });
  verb(
    tasks,
    'rm',
    'delete a task of a stored set, with its config and state, but not its pause; exits with 1 if it does not exist',
  )
    .aliases(['del', 'delete'])
    .arguments('<set> <key>')
    .action(async (set: string, key: string, _flags, command) => {
      await (await load()).deleteTask({ set, key }, globals(command));
    });
}

function addEntityVerbs(funkctl: Command): void {
  const entities = verb(funkctl, 'entities', "inspect and repair the application's entities");
  const add = (name: string, description: string): Command =>
    verb(entities, name, description).option('--service <name>', 'the option "name" of entities()', 'entities');
  add('list', 'list the saved entities of a class')
    .alias('ls')
    .argument('<class>')
    .option('--after <key>', 'start after this key')
    .option('--limit <n>', ENTITY_LIMIT, parseCount)
    .action(async (className: string, flags: EntityFlags, command) => {
      const { listEntities } = await import('./commands/entities.ts');
      await listEntities({ ...flags, className }, globals(command));
    });
  add('show', "print an entity's saved state and alarm; exits with 1 if it is not saved")
    .arguments('<class> <key>')
    .action(async (className: string, key: string, flags: EntityFlags, command) => {
      const { showEntity } = await import('./commands/entities.ts');
      await showEntity({ ...flags, className, key }, globals(command));
    });
  add('delete', "delete an entity's state and alarm without activating it; exits with 1 if it is not saved")
    .aliases(['del', 'rm'])
    .arguments('<class> <key>')
    .action(async (className: string, key: string, flags: EntityFlags, command) => {
      const { deleteEntity } = await import('./commands/entities.ts');
      await deleteEntity({ ...flags, className, key }, globals(command));
    });
  add('alarms', 'list the alarms that are failing')
    .option('--limit <n>', ENTITY_LIMIT, parseCount)
    .action(async (flags: EntityFlags, command) => {
      const { listFailingAlarms } = await import('./commands/entities.ts');
      await listFailingAlarms(flags, globals(command));
    });
}

function addQueueVerbs(funkctl: Command): void {
  const queues = verb(funkctl, 'queues', 'list job queues, and retry or remove their dead letters');
  const ofQueue = (name: string, description: string): Command =>
    verb(queues, name, description)
      .argument('<namespace>', 'the option "namespace" of coordination()')
      .argument('<queue>');
  verb(queues, 'list', 'list the queues that have items, with the number of items in each state')
    .alias('ls')
    .argument('[namespace]', 'only queues in this namespace; default: search all keys')
    .action(async (namespace: string | undefined, _flags, command) => {
      const { listQueues } = await import('./commands/queues.ts');
      await listQueues(namespace, globals(command));
    });
  ofQueue('failed', "list a queue's dead letters, ordered by ID")
    .option('--after <id>', 'start after this ID')
    .option('--limit <n>', 'print this many items, and any others with the last ID (default: 100)', parseCount)
    .action(async (namespace: string, name: string, flags: FailedFlags, command) => {
      const { listFailed } = await import('./commands/queues.ts');
      await listFailed({ namespace, name }, flags, globals(command));
    });
  for (const [action, description, aliases] of [
    [
      'retry',
      'move dead letters to the back of their queue, and reset their attempts, unless an unfinished item has the ID',
      [],
    ],
    ['remove', 'delete dead letters', ['rm']],
  ] as const)
    ofQueue(action, `${description}; exits with 1 if an ID is not a dead letter`)
      .aliases(aliases)
      .argument('[id...]')
      .option('--all', "select all of the queue's dead letters")
      .action(async (namespace: string, name: string, ids: string[], { all }: { readonly all?: boolean }) => {
        const { changeFailed } = await import('./commands/queues.ts');
        await changeFailed({ namespace, name }, { action, ids, isAll: all === true }, globals(queues));
      });
}

function addShardVerbs(funkctl: Command): void {
  const shards = verb(
    funkctl,
    'shards',
    'show the number of shards per node; the subcommands explain and change their placement',
  ).summary('show, plan and configure shard placement');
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
