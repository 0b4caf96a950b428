/** Runs the table against the installed tarball in Jest and Vitest, with their fake timers and in Jest's realm. */
// Command: npm run test:real
import { join } from 'node:path';
import { before, describe } from 'node:test';
import { build, type Plugin } from 'esbuild';
import { createPackedProject } from '../install/packed-project.ts';
import { tempDir } from '../support/temp-dir.ts';
import { ROOT } from '../tools/source-tree.ts';
import { assertPasses, onEachStore } from './stores.ts';

const RUNNERS = [
  {
    name: 'Jest',
    packages: ['jest@30.5.2'],
    format: 'cjs',
    file: 'habits.test.cjs',
    head: 'const timers = jest;',
    args: ['node_modules/jest/bin/jest.js', '--no-watchman', '--cacheDirectory=.cache'],
  },
  {
    name: 'Vitest',
    packages: ['vitest@3.2.4', 'vite@6.4.6'],
    format: 'esm',
    file: 'habits.test.mjs',
    head: `import { afterAll, afterEach, test, vi as timers } from 'vitest';`,
    args: ['node_modules/vitest/vitest.mjs', 'run'],
  },
] as const;

const BODY = `
import { defineCases } from './tables.js';
function fakeTimers() {
  timers.useFakeTimers();
  return () => timers.useRealTimers();
}
afterEach(() => void timers.useRealTimers());
test('loads the package', () => {});
defineCases({ test, after: afterAll }, { fakeTimers }, remote);`;

const INSTALLED_PACKAGE: Plugin = {
  name: 'installed-package',
  setup: (bundler) =>
    bundler.onResolve({ filter: /\/src\// }, ({ path }) => ({
      path: path.replace(/.*\/src\/(.*)\.js$/, 'funknode/$1').replace('/index', ''),
      external: true,
    })),
};

for (const { name, packages, format, file, head, args } of RUNNERS)
  describe(`the habits in ${name}`, () => {
    const project = tempDir('habits-project');
    before(() => createPackedProject(project, ['--ignore-scripts', ...packages]));
    onEachStore(async (remote) => {
      const contents = `${head}\nconst remote = ${JSON.stringify(remote)};${BODY}`;
      await build({
        stdin: { contents, resolveDir: join(ROOT, 'dist/test/habits') },
        outfile: join(project, file),
        bundle: true,
        platform: 'node',
        packages: 'external',
        format,
        plugins: [INSTALLED_PACKAGE],
      });
      await assertPasses([...args, `--testTimeout=${process.env['HABITS_TIMEOUT_MS'] ?? 120_000}`], project);
    });
  });
