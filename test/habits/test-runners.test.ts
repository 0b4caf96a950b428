/** Runs the table against the installed tarball in Jest and Vitest, with their fake timers and in Jest's realm. */
// Command: npm run test:real
import { writeFileSync } from 'node:fs';
import { extname, join } from 'node:path';
import { before, describe } from 'node:test';
import { createPackedProject } from '../install/packed-project.ts';
import { tempDir } from '../support/temp-dir.ts';
import { assertPasses, bundleCases, onEachStore } from './stores.ts';

const RUNNERS = [
  {
    name: 'Jest',
    packages: ['jest@30.5.2'],
    file: 'habits.test.cjs',
    head: 'const timers = jest;',
    load: `const { defineCases } = require('./tables.cjs');`,
    args: ['node_modules/jest/bin/jest.js', '--no-watchman', '--cacheDirectory=.cache'],
  },
  {
    name: 'Vitest',
    packages: ['vitest@3.2.4', 'vite@6.4.6'],
    file: 'habits.test.mjs',
    head: `import { afterAll, afterEach, test, vi as timers } from 'vitest';`,
    load: `const { defineCases } = await import('./tables.mjs');`,
    args: ['node_modules/vitest/vitest.mjs', 'run'],
  },
] as const;

const BODY = `
function fakeTimers() {
  timers.useFakeTimers({ now: new Date('2020-01-01') });
  return () => timers.useRealTimers();
}
afterEach(() => void timers.useRealTimers());
test('loads the package', () => {});
defineCases({ test, after: afterAll }, { fakeTimers }, remote);`;

for (const { name, packages, file, head, load, args } of RUNNERS)
  describe(`the habits in ${name}`, () => {
    const project = tempDir('habits-project');
    before(() => createPackedProject(project, ['--ignore-scripts', ...packages]));
    onEachStore(async (remote) => {
      const locate = (entry: string): string => `funknode/${entry}`.replace('/index', '');
      const body = `const remote = ${JSON.stringify(remote)};${BODY}`;
      const early = `process.env.HABITS ??= 'fake timers';\ntimers.useFakeTimers();`;
      writeFileSync(join(project, file), [head, load, body].join('\n'));
      await bundleCases(`export * from './tables.js';`, join(project, `tables${extname(file)}`), locate);
      const fakedBeforeImport = [head, early, load, 'timers.useRealTimers();', body];
      writeFileSync(join(project, `early-${file}`), fakedBeforeImport.join('\n'));
      await assertPasses([...args, `--testTimeout=${process.env['HABITS_TIMEOUT_MS'] ?? 120_000}`], project);
    });
  });
