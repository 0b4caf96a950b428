/**
 * Tests the data directory lock on Linux with and without the `flock` program, across containers, and against released
 * versions.
 */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { after, describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { Worker } from 'node:worker_threads';
import { DirectoryLock, runningProcess } from '../../../src/io/storage/directory-lock.ts';
import { budget, TEST_SEED } from '../../budget.ts';
import { skipWithoutNamespaces } from '../../e2e/support/network-namespaces.ts';
import { programPath } from '../../peers/peer.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';

const HOLD: string = fileURLToPath(new URL('../storage/programs/hold-directory.js', import.meta.url));
const RIVAL: string = fileURLToPath(new URL('programs/lock-rival.js', import.meta.url));
const LOCK_MODULE: string = new URL('../../../src/io/storage/directory-lock.js', import.meta.url).href;
const WITH_FLOCK: string = process.env['PATH'] ?? '';
const WITHOUT_FLOCK = '';
const LOCKED = /FUNK_DIRECTORY_LOCKED|is locked by another running node/;
const HOLDS = /"isNew"|"event":"started"/;

const root: string = tempDir('lock');
const children: ChildProcess[] = [];
const newDirectory = (): string => tempDir('data', root);

interface Started {
  /** The output line that reports whether the process holds the lock. */
  readonly line: string;
  readonly child: ChildProcess;
  kill(): Promise<void>;
}

async function start([command = '', ...args]: readonly string[], PATH: string): Promise<Started> {
  const child = spawn(command, args, { env: { ...process.env, PATH } });
  children.push(child);
  const closed = once(child, 'close');
  const line = await new Promise<string>((resolve) => {
    let output = '';
    for (const input of [child.stdout, child.stderr])
      createInterface({ input }).on('line', (text) => {
        output += `${text}\n`;
        if (HOLDS.test(text)) resolve(text);
      });
    child.once('close', () => resolve(output));
  });
  const kill = async (): Promise<void> => {
    child.kill('SIGKILL');
    await closed;
  };
  return { line, child, kill };
}

function hold(directory: string, PATH: string): Promise<Started> {
  return start([process.execPath, HOLD, directory], PATH);
}

/**
 * Runs a command in its own PID, network and mount namespaces, with the directory mounted at a new path, which replaces
 * `$DIR`.
 */
function inContainer(directory: string, command: readonly string[], options = 'bind'): readonly string[] {
  const volume = newDirectory();
  const script = `${programPath('mount')} -o ${options} "$0" "$1" && ${programPath('ip')} link set lo up && shift && exec "$@"`;
  const unshare = [programPath('unshare') ?? '', '--pid', '--net', '--mount-proc', '--kill-child'];
  return [
    ...unshare,
    '/bin/sh',
    '-c',
    script,
    directory,
    volume,
    ...command.map((word) => word.replace('$DIR', volume)),
  ];
}

async function withoutFlock<T>(work: () => Promise<T>): Promise<T> {
  process.env['PATH'] = WITHOUT_FLOCK;
  try {
    return await work();
  } finally {
    process.env['PATH'] = WITH_FLOCK;
  }
}

describe('the data directory lock on Linux', { skip: process.platform !== 'linux' && 'requires Linux' }, () => {
  after(() => {
    for (const child of children) child.kill('SIGKILL');
  });

  for (const [holder, holderPath, other, otherPath] of [
    ['without', WITHOUT_FLOCK, 'without', WITHOUT_FLOCK],
    ['without', WITHOUT_FLOCK, 'with', WITH_FLOCK],
    ['with', WITH_FLOCK, 'without', WITHOUT_FLOCK],
  ] as const) {
    it(`excludes a process ${other} flock when it is held ${holder} flock, until kill -9`, async () => {
      const directory = newDirectory();
      const first = await hold(directory, holderPath);
      assert.match(first.line, HOLDS);
      assert.match((await hold(directory, otherPath)).line, new RegExp(`LOCKED.*process ${first.child.pid}\\)`));
      assert.equal(await runningProcess(directory), first.child.pid);
      assert.equal(await withoutFlock(() => runningProcess(directory)), first.child.pid);
      await first.kill();
      assert.equal(await withoutFlock(() => runningProcess(directory)), undefined);
      assert.match((await hold(directory, otherPath)).line, /"isNew":false/);
    });

    it(`works across containers, with the holder ${holder} flock and the contender ${other} flock`, {
      skip: skipWithoutNamespaces(),
    }, async () => {
      const directory = newDirectory();
      const command = [process.execPath, HOLD, '$DIR'];
      const first = await start(inContainer(directory, command), holderPath);
      assert.match(first.line, HOLDS);
      assert.match((await start(inContainer(directory, command), otherPath)).line, LOCKED);
      await first.kill();
      await until('the lock ends', async () => (await runningProcess(directory)) === undefined || 'held', 60_000);
      assert.match((await start(inContainer(directory, command), otherPath)).line, /"isNew":false/);
    });
  }

  for (const [name, paths] of [
    ['four processes without flock', [WITHOUT_FLOCK, WITHOUT_FLOCK, WITHOUT_FLOCK, WITHOUT_FLOCK]],
    ['two processes with flock and two without', [WITH_FLOCK, WITH_FLOCK, WITHOUT_FLOCK, WITHOUT_FLOCK]],
  ] as const)
    it(`admits one holder at a time among ${name}`, async () => {
      const directory = newDirectory();
      const rounds = String(budget({ full: 60, long: 1_000 }));
      const args = [RIVAL, join(directory, 'LOCK'), rounds];
      const runs = paths.map((PATH, at) =>
        promisify(execFile)(process.execPath, [...args, `rival ${at} of run ${TEST_SEED}`], { env: { PATH } }),
      );
      for (const { stdout } of await Promise.all(runs)) assert.equal(stdout.trim(), rounds);
      assert.deepEqual(
        readdirSync(directory).filter((entry) => entry !== 'LOCK'),
        [],
      );
    });

  it('stays with its holder when a process is killed while it converts the lock file', async () => {
    const directory = newDirectory();
    const path = join(directory, 'LOCK');
    const holder = await hold(directory, WITH_FLOCK);
    const take = (): Promise<DirectoryLock | undefined> => DirectoryLock.take(path);
    for (const attempt of [take, () => withoutFlock(take)]) {
      renameSync(path, `${path}.saved`);
      symlinkSync('funknode-lock/conversion', path);
      assert.equal(await attempt(), undefined);
      assert.equal(await runningProcess(directory), holder.child.pid);
    }
  });

  it('stays with a suspended process whose backlog is full', async () => {
    const directory = newDirectory();
    const { child } = await hold(directory, WITHOUT_FLOCK);
    child.kill('SIGSTOP');
    for (let attempt = 0; attempt < 600; attempt++)
      assert.equal(await DirectoryLock.take(join(directory, 'LOCK')), undefined);
  });

  it('works without flock in a directory whose path is too long for a socket, and leaves nothing behind', async () => {
    const directory = join(newDirectory(), 'long-'.repeat(40));
    mkdirSync(directory);
    await withoutFlock(async () => {
      const lock = await DirectoryLock.take(join(directory, 'LOCK'));
      assert.ok(lock);
      assert.equal(await DirectoryLock.take(join(directory, 'LOCK')), undefined);
      lock.release();
    });
    assert.deepEqual(readdirSync(directory), []);
  });

  it('is released without flock when its worker thread is terminated', async () => {
    const directory = newDirectory();
    const script = `import('${LOCK_MODULE}').then(async ({ DirectoryLock }) => {
      const { parentPort, workerData } = await import('node:worker_threads');
      await DirectoryLock.take(workerData);
      parentPort.on('message', () => undefined).postMessage('locked');
    })`;
    const worker = new Worker(script, { eval: true, workerData: join(directory, 'LOCK'), env: { PATH: '' } });
    await once(worker, 'message');
    assert.equal(await runningProcess(directory), process.pid);
    await worker.terminate();
    assert.equal(await runningProcess(directory), undefined);
  });

  it('refuses to guess about a lock file on a noexec mount', { skip: skipWithoutNamespaces() }, async () => {
    const directory = newDirectory();
    const command = inContainer(directory, [process.execPath, HOLD, '$DIR'], 'bind,noexec');
    writeFileSync(join(directory, 'LOCK'), '123\n');
    assert.match((await start(command, WITHOUT_FLOCK)).line, /FUNK_FLOCK_UNUSABLE.*delete that file if no other node/);
    rmSync(join(directory, 'LOCK'));
    assert.match((await start(command, WITHOUT_FLOCK)).line, HOLDS);
  });

  it('never executes a lock file that contains more than a PID', async () => {
    const directory = newDirectory();
    writeFileSync(join(directory, 'LOCK'), `: > ${directory}/ran\n`);
    await assert.rejects(
      withoutFlock(() => DirectoryLock.take(join(directory, 'LOCK'))),
      { code: 'FUNK_FLOCK_UNUSABLE' },
    );
    assert.deepEqual(readdirSync(directory), ['LOCK']);
  });
});
