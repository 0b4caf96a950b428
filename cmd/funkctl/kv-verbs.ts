/** Declares the commands for the key-value store. */
import type { Command } from 'commander';
import type { CasFlags, GetFlags } from './commands/kv.ts';
import { parseCount } from './options.ts';
import { globals, verb } from './verbs.ts';

const STALE = "read the node's local state, which may be stale; works without a leader";

export function addKvVerbs(funkctl: Command): void {
  const kv = verb(funkctl, 'kv', "read and write the cluster's key-value store");
  verb(kv, 'get', 'print the value of a key')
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
    .action(async (key: string, flags: GetFlags, command) => {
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
