/** Applies the habits to every public method. To select cases, set `HABITS` to a pattern such as `etcd.*Queue.put`. */
// Command: npm run test:real
import { describe } from 'node:test';
import { fileURLToPath } from 'node:url';
import { assertPasses, onEachStore } from './stores.ts';

const PROGRAM: string = fileURLToPath(new URL('programs/run-cases.js', import.meta.url));
/** Flushing old bytecode would shrink the heap, and hide a leak. */
const FLAGS: readonly string[] = ['--expose-gc', '--no-flush-bytecode', '--test-reporter=spec'];

describe('the habits', () => {
  onEachStore((remote) => assertPasses([...FLAGS, PROGRAM, ...(remote === undefined ? [] : [JSON.stringify(remote)])]));
});
