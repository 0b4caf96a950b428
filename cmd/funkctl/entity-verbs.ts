/** Declares the commands for inspecting and repairing entities. */
import type { Command } from 'commander';
import type { EntityFlags } from './commands/entities.ts';
import { parseCount } from './options.ts';
import { globals, verb } from './verbs.ts';

const LIMIT = 'print at most this many entities, up to 1000 (default: 1000)';

export function addEntityVerbs(funkctl: Command): void {
  const entities = verb(funkctl, 'entities', "inspect and repair the application's entities");
  const add = (name: string, description: string): Command =>
    verb(entities, name, description).option('--service <name>', 'the option "name" of entities()', 'entities');
  add('list', 'list the saved entities of a class')
    .alias('ls')
    .argument('<class>')
    .option('--after <key>', 'start after this key')
    .option('--limit <n>', LIMIT, parseCount)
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
    .option('--limit <n>', LIMIT, parseCount)
    .action(async (flags: EntityFlags, command) => {
      const { listFailingAlarms } = await import('./commands/entities.ts');
      await listFailingAlarms(flags, globals(command));
    });
}
