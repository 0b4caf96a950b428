/**
 * Tests that `funknode --signal-upgrade` signals the node and no other process, and reports success only if it did so.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { freshClusterName, Scratch, START } from '../support/node-process.ts';
import { funknode } from '../support/program-runs.ts';

/** With these flags, the command runs as process 1 of a new PID namespace and exits along with `unshare`. */
const UNSHARE = ['--pid', '--fork', '--kill-child', '--mount-proc'];
const skip = spawnSync('unshare', [...UNSHARE, 'true']).status === 0 ? false : 'PID namespaces need root and unshare';
const LOCK_MODULE = new URL('../../../src/io/storage/directory-lock.js', import.meta.url).href;

function upgradeWords(dataDir: string): string[] {
  return ['--signal-upgrade', '--interface', '127.0.0.1', '--data-dir', dataDir];
}

/** Starts an application that locks the directory, as an application with an embedded node does. */
async function startApplication(dataDir: string): Promise<ChildProcess> {
  mkdirSync(dataDir);
  const script = `const { DirectoryLock } = await import('${LOCK_MODULE}');
    await DirectoryLock.take(process.argv[1]);
    process.stdin.pipe(process.stdout);
    console.log('locked');`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', script, join(dataDir, 'LOCK')]);
  await once(child.stdout, 'data');
  return child;
}

describe('--signal-upgrade', () => {
  it('does not kill an application that embeds a node', async () => {
    await using scratch = new Scratch();
    const application = await startApplication(join(scratch.directory, 'data'));
    const exited = once(application, 'exit');
    const { code, stdout, stderr } = await funknode(...upgradeWords(join(scratch.directory, 'data')));
    application.stdin?.end();
    assert.deepEqual(await exited, [0, null]);
    assert.deepEqual([code, stdout], [78, '']);
    assert.match(stderr, /could not signal the node using .+: process \d+ is not the funknode program/);
  });

  it('keeps waiting for the restart permit when it is run again', async () => {
    await using scratch = new Scratch();
    const node = scratch.start({ id: 'n1', cluster: freshClusterName(), args: ['--bootstrap'] });
    await node.waitForState('Operational');
    const client = await node.client();
    await client.takeRestartPermit({ holder: 'operator', leaseMs: 600_000 });
    const words = upgradeWords(join(scratch.directory, 'n1'));
    assert.equal((await funknode(...words)).code, 0);
    await node.waitFor('the refusal', ({ fields }) => /^no restart yet/.test(String(fields['msg'])));
    assert.equal((await funknode(...words)).code, 0);
    await client.releaseRestartPermit('operator');
    assert.deepEqual(await node.ended, { code: 0, signal: null });
  });

  it('fails in a PID namespace where another process has the node’s PID', { skip }, async () => {
    await using scratch = new Scratch();
    // In both namespaces, the shell is process 1 and its first child is process 2.
    const wrap = ['unshare', ...UNSHARE, 'sh', '-c', '"$@" & wait', 'sh'];
    const node = scratch.start({ id: 'n1', cluster: freshClusterName(), args: ['--bootstrap'], wrap });
    await node.waitForState('Operational');
    const script = 'sleep 600 & "$@"; echo "exit $?"; kill $!; wait $!; echo "bystander $?"';
    const command = [process.execPath, START, ...upgradeWords(join(scratch.directory, 'n1'))];
    const { stdout, stderr } = spawnSync('unshare', [...UNSHARE, 'sh', '-c', script, 'sh', ...command], {
      encoding: 'utf8',
    });
    assert.equal(stdout, 'exit 78\nbystander 143\n');
    assert.match(stderr, /its process is not visible from here/);
  });

  it('reaches a node in a container from the host', { skip }, async () => {
    await using scratch = new Scratch();
    // The outer namespace acts as the host, so that a misdirected signal cannot escape the test.
    const dataDir = join(scratch.directory, 'n1');
    const script = `unshare ${UNSHARE.join(' ')} "$@" 2>"$DATA.log" &
      until grep -qs Operational "$DATA.log"; do sleep 0.2; done
      "$1" "$2" ${upgradeWords('"$DATA"').join(' ')} && wait $!`;
    const wrap = ['unshare', ...UNSHARE, 'timeout', '60', 'sh', '-c', script, 'sh'];
    const options = { id: 'n1', cluster: freshClusterName(), args: ['--bootstrap'], wrap, env: { DATA: dataDir } };
    const host = scratch.start(options);
    assert.deepEqual(await host.ended, { code: 0, signal: null }, host.output);
  });
});
