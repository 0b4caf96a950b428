/** Tests the programs from the installed tarball. `package-install.test.ts` runs the same cluster from a git URL. */
import assert from 'node:assert/strict';
import { appendFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { before, describe, it } from 'node:test';
import { Scratch } from '../e2e/support/node-process.ts';
import { until } from '../support/until.ts';
import { scratchDirectory, writeFiles } from './example-application.ts';
import { assertClusterWorks, InstalledPrograms } from './installed-cluster.ts';
import { createPackedProject } from './packed-project.ts';
import { itInSoak } from '../support/soak-only.ts';

const DEPENDENCIES = [
  '@grpc/grpc-js',
  'commander',
  'multicast-dns',
  'pino',
  'pino-pretty',
  'prom-client',
  'protobufjs/light.js',
  'yaml',
];

const project: string = scratchDirectory();
before(() => createPackedProject(project));

describe('three funknode --zeroconf from the tarball', () => {
  it('form a cluster, respond to funkctl without an election, and survive a killed leader', () =>
    assertClusterWorks(project, { isSecured: false }));

  itInSoak('do the same in a secured cluster', () => assertClusterWorks(project, { isSecured: true }));
});

describe('the installed funknode', () => {
  it('runs patched dependencies', async () => {
    await using scratch = new Scratch();
    const programs = new InstalledPrograms(project, scratch);
    writeFiles(project, { 'node.yaml': 'shards: 8\n' });
    const { resolve } = createRequire(join(project, 'node_modules/funknode/package.json'));
    const patches = DEPENDENCIES.map((name) => `${name} was patched`);
    for (const [at, name] of DEPENDENCIES.entries()) appendFileSync(resolve(name), `\nconsole.log('${patches[at]}');`);
    const node = programs.funknode('patched', ['--config-file', join(project, 'node.yaml'), '--log-format', 'text']);
    await until('the node is Operational', () => /Operational/.test(node.output) || node.output, 60_000);
    node.signal('SIGTERM');
    assert.equal((await node.ended).code, 0, node.output);
    assert.deepEqual(
      patches.filter((text) => !node.output.includes(text)),
      [],
    );
  });
});
