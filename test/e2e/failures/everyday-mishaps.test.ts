/** Tests how the program copes with what happens to its files and its log on an ordinary machine. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, existsSync, readdirSync, readFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { connectKv, connectManagement } from '../../../src/client.ts';
import { skipWithout } from '../../peers/peer.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { until } from '../../support/until.ts';
import { E2E_TIMEOUT_MS, type NodeProcess, Scratch } from '../support/node-process.ts';

const NODE = { id: 'n1', cluster: 'mishaps', args: ['--bootstrap'] };
const FLOOD = fileURLToPath(new URL('../programs/log-flood.js', import.meta.url));
/** Their lines are more than the kernel and the paused stream can buffer. */
const STALLED_EVENTS = 1_000;
const NOBODY = '65534';

async function serving(node: NodeProcess): Promise<NodeProcess> {
  await node.waitForState('Operational');
  return node;
}

describe('a data directory', { skip: process.platform === 'win32' }, () => {
  const skip = process.getuid?.() === 0 ? skipWithout('setpriv') : 'only root can start a node as another user';
  it('needs only chown after one start with sudo', { skip }, async () => {
    await using scratch = new Scratch();
    chmodSync(scratch.directory, 0o777);
    const asUser = { ...NODE, wrap: ['setpriv', '--reuid', NOBODY, '--regid', NOBODY, '--clear-groups'] };
    for (const options of [asUser, NODE]) await (await serving(scratch.start(options)))[Symbol.asyncDispose]();
    const refused = scratch.start(asUser);
    assert.equal(await refused.exitCode(E2E_TIMEOUT_MS), 74, refused.output);
    const directory = join(scratch.directory, NODE.id);
    await until(() => refused.output.includes(`sudo chown -R USER ${directory}"`));
    assert.doesNotMatch(refused.output, /recover|damaged/);
    execFileSync('chown', ['-R', NOBODY, directory]);
    await serving(scratch.start(asUser));
    assert.deepEqual(readdirSync(join(directory, 'quarantine')), []);
  });

  for (const isIdle of [true, false])
    it(`stops ${isIdle ? 'an idle node' : 'a node before its next write'} when it is deleted`, async () => {
      await using scratch = new Scratch();
      const node = await serving(scratch.start(NODE));
      await using kv = connectKv(await node.endpoint('ep.clusterfunk.management'));
      // A running node could add a file while the directory is being emptied.
      await until(() => spawnSync('rm', ['-rf', join(scratch.directory, NODE.id)]).status === 0);
      if (!isIdle) await assert.rejects(kv.put('k', 'v', { timeoutMs: 2_000 }));
      assert.equal(await node.exitCode(E2E_TIMEOUT_MS), 74);
      await until(() => node.output.includes('has been deleted'));
    });
});

describe('the log', { skip: process.platform === 'win32' }, () => {
  it('continues in a new file after logrotate and SIGHUP', async () => {
    await using scratch = new Scratch();
    const node = await serving(scratch.start({ ...NODE, args: ['--bootstrap', '--log-dir', scratch.directory] }));
    const path = join(scratch.directory, 'funknode.log');
    renameSync(path, `${path}.old`);
    node.signal('SIGHUP');
    await until('a new file', () => existsSync(path), E2E_TIMEOUT_MS);
    node.signal('SIGTERM');
    await node.exitCode(E2E_TIMEOUT_MS);
    assert.match(readFileSync(path, 'utf8'), /"event":"stopped"/);
  });

  it('starts with a link to the console', async () => {
    await using scratch = new Scratch();
    const node = scratch.start({ ...NODE, args: ['--bootstrap', '--log-format', 'text'] });
    await node.waitUntil('the banner', () => node.output.includes('  try  ') || undefined);
    assert.match(node.output, /^ {2}console +http:\/\/127\.0\.0\.1:\d+\/$/m);
  });

  it('does not freeze the node while its reader stalls', async () => {
    await using scratch = new Scratch();
    const node = await serving(scratch.start({ ...NODE, args: ['--bootstrap', '--log-level', 'debug'] }));
    using client = await connectManagement(await node.endpoint('ep.clusterfunk.management'));
    node.child.stderr?.pause();
    try {
      for (let at = 0; at < STALLED_EVENTS; at++) await client.sendEvent(`${'x'.repeat(300)}${at}`);
    } finally {
      node.child.stderr?.resume();
    }
    await until('the last event is logged', () => node.output.includes(`x${STALLED_EVENTS - 1}`));
  });

  it('counts the lines that a stalled reader misses, and keeps the last one before a crash', async () => {
    await using program = new SpawnedProcess(process.execPath, [FLOOD]);
    program.child.stderr?.pause();
    const logged = Number(await program.nextLine(E2E_TIMEOUT_MS));
    program.child.stderr?.resume();
    program.signal('SIGTERM');
    assert.equal(await program.exitCode(E2E_TIMEOUT_MS), 70);
    const lines = program.err
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as { event: string; count?: number });
    const dropped = lines.reduce((sum, { count = 0 }) => sum + count, 0);
    assert.ok(dropped > 0 && lines.some(({ event }) => event === 'broken'));
    assert.equal(lines.filter(({ event }) => event === 'flood').length + dropped, logged);
  });

  it('does not keep the program from exiting if its reader never returns', async () => {
    await using program = new SpawnedProcess(process.execPath, [FLOOD], { endsOn: 'exit' });
    program.child.stderr?.pause();
    await program.nextLine(E2E_TIMEOUT_MS);
    program.signal('SIGTERM');
    assert.equal(await program.exitCode(E2E_TIMEOUT_MS), 70);
  });
});
