/** Declares the commands for inspecting job queues and handling their dead letters. */
import type { Command } from 'commander';
import type { FailedFlags } from './commands/queues.ts';
import { parseCount } from './options.ts';
import { globals, verb } from './verbs.ts';

export function addQueueVerbs(funkctl: Command): void {
  const queues = verb(funkctl, 'queues', 'list job queues, and retry or remove their dead letters');
  const ofQueue = (name: string, description: string): Command =>
    verb(queues, name, description)
      .argument('<namespace>', 'the option "namespace" of coordination()')
      .argument('<queue>');
  verb(queues, 'list', 'list the queues that have items or workers, with the number of items in each state')
    .alias('ls')
    .argument('[namespace]', 'only queues in this namespace; default: search all keys')
    .action(async (namespace: string | undefined, _flags, command) => {
      const { listQueues } = await import('./commands/queues.ts');
      await listQueues(namespace, globals(command));
    });
  ofQueue('failed', "list a queue's dead letters, ordered by ID")
    .option('--after <id>', 'start after this ID')
    .option('--limit <n>', 'print at most this many items (default: 100)', parseCount)
    .action(async (namespace: string, name: string, flags: FailedFlags, command) => {
      const { listFailed } = await import('./commands/queues.ts');
      await listFailed({ namespace, name }, flags, globals(command));
    });
  for (const [action, description, aliases] of [
    ['retry', 'move dead letters to the back of their queue, and reset their attempts', []],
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
