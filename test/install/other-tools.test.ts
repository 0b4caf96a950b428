/**
 * Runs an embedded node from the installed tarball with third-party test runners, frameworks, bundlers and
 * runtimes.
 */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import {
  assertExampleRuns,
  exampleScript,
  exampleSource,
  run,
  scratchDirectory,
  writeFiles,
} from './example-application.ts';
import { createPackedProject } from './packed-project.ts';

const NODE: string = process.execPath;
const scratch: string = scratchDirectory();

function createProject(name: string, packages: readonly string[], files: Readonly<Record<string, string>>): string {
  const project = join(scratch, name);
  createPackedProject(project, ['--ignore-scripts', ...packages]);
  writeFiles(project, files);
  return project;
}

/** Loads the package during a request, whose async context must not reach the entities. */
const LAZY_ENTITIES = `
const requests = new (require('node:async_hooks').AsyncLocalStorage)();
requests.run('the first request', async () => {
  const { FunkNode } = require('funknode');
  const { Entity, entities } = require('funknode/entities');
  class Probe extends Entity {
    look() {
      return requests.getStore() ?? 'no request';
    }
  }
  const node = new FunkNode({ ...JSON.parse(process.env.EXAMPLE_OPTIONS), bootstrap: true });
  const app = entities(node, { Probe });
  await node.start();
  await node.ready();
  console.log('the entity sees', await app.get(Probe, 'key').look());
  await node.stop();
});`;

const AS_TEST = `test('the example', example, 300_000);`;

describe('the example', () => {
  it('runs in Jest without configuration', async () => {
    const files = { 'package.json': '{}', 'example.test.js': exampleScript('cjs', AS_TEST) };
    const project = createProject('jest', ['jest@30.5.2'], files);
    const jest = [NODE, 'node_modules/jest/bin/jest.js', '--no-watchman', '--cacheDirectory=.cache'];
    for (const node of [{}, { thread: 'caller', secure: true }] as const)
      assert.doesNotMatch(await assertExampleRuns(project, jest, { node }), /did not exit/);
  });

  it('runs in Vitest without configuration', async () => {
    const files = { 'example.test.ts': exampleSource(`import { test } from 'vitest';\n${AS_TEST}`) };
    const project = createProject('vitest', ['vitest@3.2.4', 'vite@6.4.6'], files);
    await assertExampleRuns(project, [NODE, 'node_modules/vitest/vitest.mjs', 'run']);
  });

  it('runs in a NestJS 10 project created by `nest new`', async () => {
    const nestjs = ['common', 'core', 'platform-express'].map((name) => `@nestjs/${name}@10.4.15`);
    const others = ['@nestjs/cli@10.4.9', 'reflect-metadata@0.2.2', '@types/node@26.6.13'];
    const parent = createProject('nestjs', [...nestjs, ...others], {});
    const nest = [NODE, join(parent, 'node_modules/@nestjs/cli/bin/nest.js')];
    await run(parent, [...nest, 'new', 'shop', '--skip-install', '--skip-git', '--package-manager', 'npm']);
    const project = join(parent, 'shop');
    const main = readFileSync(join(project, 'src/main.ts'), 'utf8');
    const steps = `await app.listen(0, '127.0.0.1');\nawait example();\nawait app.close();`;
    writeFiles(project, {
      'src/example.ts': exampleSource(''),
      'src/main.ts': `import { example } from './example';\n${main.replace(/await app\.listen.*/, steps)}`,
    });
    await run(project, [...nest, 'build']);
    await assertExampleRuns(project, [NODE, 'dist/main.js']);
  });

  it('runs from a single-file webpack production build', async () => {
    const output = { path: join(scratch, 'webpack-output') };
    const config = { mode: 'production', target: 'node', entry: './example.mjs', output };
    const build = `require('webpack')(${JSON.stringify(config)}, (error, stats) => console.log(error ?? stats.toString('errors-warnings')));`;
    const files = { 'example.mjs': exampleScript('esm'), 'build.cjs': build };
    const project = createProject('webpack', ['webpack@5.114.3'], files);
    assert.equal((await run(project, [NODE, 'build.cjs'])).trim(), 'webpack compiled successfully');
    assert.deepEqual(
      readdirSync(output.path).filter((name) => !name.endsWith('.txt')),
      ['main.js'],
    );
    await assertExampleRuns(output.path, [NODE, 'main.js']);
  });

  // These are the vendors' binary-only packages.
  const bun = `@oven/bun-linux-${process.arch === 'arm64' ? 'aarch64' : 'x64'}`;
  const deno = `@deno/linux-${process.arch}-glibc`;
  const runtimes = [
    { name: 'bun', release: `${bun}@1.5.0`, command: [`node_modules/${bun}/bin/bun`, '--no-install'] },
    { name: 'deno', release: `${deno}@2.9.6`, command: [`node_modules/${deno}/deno`, 'run', '-A', '--cached-only'] },
  ] as const;
  for (const { name, release, command } of runtimes)
    it(`runs in ${name} as a plain node, as a secured node, and in the caller's thread`, async () => {
      const project = createProject(name, [release], { 'example.ts': exampleSource(), 'lazy.cjs': LAZY_ENTITIES });
      assert.match(await run(project, [...command, 'lazy.cjs']), /the entity sees no request/);
      for (const node of [{}, { secure: true }, { thread: 'caller' }] as const)
        await assertExampleRuns(project, [...command, 'example.ts'], { node });
    });
});
