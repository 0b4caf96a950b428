/** Uses the tarball in applications that have another version of grpc-js, or whose tests mock the file system. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { before, describe, it } from 'node:test';
import { buildSync } from 'esbuild';
import { CA, issue } from '../io/tls/openssl-authority.ts';
import { tempDir } from '../support/temp-dir.ts';
import { ROOT } from '../tools/source-tree.ts';
import { createPackedProject } from './packed-project.ts';

const PROGRAM = readFileSync(join(ROOT, 'test/install/programs/grpc-application.ts'), 'utf8');

function run(cwd: string, ...args: string[]): void {
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd, encoding: 'utf8', timeout: 180_000 });
  assert.equal(status, 0, stdout + stderr);
}

for (const version of ['1.10.12', '1.13.7', 'latest'])
  describe(`an application with grpc-js ${version}`, () => {
    const project = tempDir('application-grpc');
    const build = (outfile: string, bundle: boolean): unknown =>
      buildSync({
        absWorkingDir: project,
        entryPoints: ['app.ts'],
        outfile,
        bundle,
        platform: 'node',
        format: bundle ? 'cjs' : 'esm',
      });
    before(() => {
      createPackedProject(project, ['--ignore-scripts', `@grpc/grpc-js@${version}`, '@types/node@26']);
      writeFileSync(
        join(project, 'app.ts'),
        PROGRAM.replace(/(?:\.\.\/)+src\/(\w+)\.ts/g, 'funknode/$1').replace('/index', ''),
      );
    });
    const ca = issue(project, 'ca', { extensions: CA });
    const { certFile, keyFile } = issue(project, 'server', { by: ca, extensions: ['subjectAltName=DNS:shop.test'] });

    it('compiles', () => {
      const flags = '--noEmit --strict --skipLibCheck --module nodenext --target esnext --types node'.split(' ');
      run(project, join(ROOT, 'node_modules/typescript/bin/tsc'), ...flags, 'app.ts');
    });

    it('works unchanged, with and without TLS', () => {
      build('app.mjs', false);
      run(project, 'app.mjs', 'found');
      run(project, 'app.mjs', 'found', ca.certFile, certFile, keyFile);
    });

    if (version === '1.13.7')
      it('is told to pass its module if it is bundled, and then works', () => {
        build('bundle.cjs', true);
        assert.throws(() => run(project, 'bundle.cjs', 'found'), /another copy of @grpc\/grpc-js.*options\.grpc/);
        run(project, 'bundle.cjs', 'passed');
      });
  });

it('works under Mocha with mock-fs, whether the package is loaded before or after Mocha', (t) => {
  const project = tempDir('mock-fs');
  createPackedProject(project, ['--ignore-scripts', 'mocha@11', 'mock-fs@5']);
  // mock-fs 5.5 relies on internals that Node.js 26.8 removed: https://github.com/tschaub/mock-fs/issues/447
  const alone = spawnSync(process.execPath, ['-e', `require('mock-fs')`], { cwd: project, timeout: 180_000 });
  if (alone.stderr.includes('patchReadFileContext')) return t.skip(`mock-fs does not load on ${process.version}`);
  const test = `
    const mock = require('mock-fs');
    const { FunkNode, formatEndpoint } = require('funknode');
    const { connectKv, connectManagement, openClusterReader } = require('funknode/client');
    const { coordination } = require('funknode/recipes');
    const node = new FunkNode({ bootstrap: true, interface: '127.0.0.1', clientEndpoint: '127.0.0.1:0', managementEndpoint: '127.0.0.1:0' });
    before(() => node.start().then(() => node.ready()));
    afterEach(() => mock.restore());
    after(() => node.stop());
    for (const isMocked of [true, false]) it('connects', async () => {
      if (isMocked) mock({});
      const shared = coordination(node, { namespace: 'test' });
      await (await shared.lock('a', { timeoutMs: 20000 })).release();
      const address = formatEndpoint(node.endpoints('clusterfunk.management').get(node.id));
      const clients = [connectKv(address), await connectManagement(address), openClusterReader(address), shared];
      await Promise.all([clients[0].put('a', 'b'), clients[1].status(), clients[2].ready()]);
      await Promise.all(clients.map((client) => client.close()));
    });`;
  writeFileSync(join(project, 'test.cjs'), test);
  writeFileSync(join(project, 'setup.cjs'), `require('funknode/recipes');`);
  const mocha = ['node_modules/mocha/bin/mocha.js', '--exit', '--timeout=60000', 'test.cjs'];
  run(project, ...mocha);
  run(project, ...mocha, '--require=./setup.cjs');
});
