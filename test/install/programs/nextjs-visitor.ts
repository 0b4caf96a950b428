/** Builds, starts, visits and edits the Next.js project that `nextjs.test.ts` has created in the given directory. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connectManagement } from '../../../src/client.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';

const project = process.argv[2] ?? '';

function next(...args: string[]): SpawnedProcess {
  const home = tempDir('next');
  const env = {
    PATH: process.env['PATH'],
    HOME: home,
    TMPDIR: home,
    NEXT_TELEMETRY_DISABLED: '1',
    NEXT_MANUAL_SIG_HANDLE: 'true',
  };
  const options = { cwd: project, env, detached: true, showsErrors: true };
  return new SpawnedProcess(process.execPath, ['node_modules/next/dist/bin/next', ...args], options);
}

async function visit(path: string): Promise<number> {
  const text = await (await fetch(`http://127.0.0.1:3000/${path}`)).text();
  return Number(/count=(-?\d+)/.exec(text)?.[1] ?? assert.fail(text.slice(0, 500)));
}

const build = next('build');
assert.equal(await build.exitCode(600_000), 0, build.output);
for (const mode of ['start', 'dev']) {
  await using server = next(mode, '--hostname', '127.0.0.1');
  await server.waitUntil('the server is ready', () => /Ready in/.exec(server.output)?.[0]);
  for (let count = 1; count <= 6; count++) assert.deepEqual([await visit('add'), await visit('show')], [count, count]);
  if (mode === 'dev') {
    const file = join(project, 'lib/entities.js');
    writeFileSync(file, readFileSync(file, 'utf8').replace('return this.state', 'return -this.state'));
    await until('the page runs the new code', async () => (await visit('show')) === -6);
    assert.deepEqual([await visit('add'), await visit('show')], [-7, -7]);
  }
  const client = await connectManagement('127.0.0.1:7948');
  assert.equal((await client.nodes()).nodes.length, 1);
  client.close();
  server.signal('SIGTERM');
  await server.exitCode();
}
process.stdout.write('passed\n');
