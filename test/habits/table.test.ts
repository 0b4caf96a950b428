/** Applies the habits to every public method. To select cases, set `HABITS` to a pattern such as `etcd.*Queue.put`. */
// Command: npm run test:real
import { join } from 'node:path';
import { describe } from 'node:test';
import { TEST_SEED } from '../budget.ts';
import { tempDir } from '../support/temp-dir.ts';
import { ROOT } from '../tools/source-tree.ts';
import { assertPasses, bundleCases, onEachStore } from './stores.ts';

const PROGRAM: string = join(tempDir('habits-program'), 'run-cases.mjs');
/** The directory of the package to test, which can be an earlier release. */
const PACKAGE: string = process.env['HABITS_PACKAGE'] ?? ROOT;
/** Flushing old bytecode would shrink the heap, and hide a leak. */
const FLAGS: readonly string[] = ['--expose-gc', '--no-flush-bytecode', '--test-reporter=spec'];

/** The heap cases take minutes, so each pass of the soak runs them on one store. `HABITS=.` runs everything. */
const SOAK_CASES: string = `^(?!.*heap level)|^${['etcd', 'embedded', 'remote'][TEST_SEED % 3]}`;
process.env['HABITS'] ??= SOAK_CASES;

describe('the habits', () => {
  onEachStore(async (remote) => {
    await bundleCases(`import './programs/run-cases.js';`, PROGRAM, (entry) => join(PACKAGE, `dist/lib/${entry}.mjs`));
    await assertPasses([...FLAGS, PROGRAM, ...(remote === undefined ? [] : [JSON.stringify(remote)])]);
  });
});
