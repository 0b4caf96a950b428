/** Tests the helper that starts processes for the other tests. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, it } from 'node:test';
import { type ProcessOptions, SpawnedProcess } from './spawned-process.ts';
import { tempDir } from './temp-dir.ts';
import { until } from './until.ts';

function shell(script: string, options: ProcessOptions = {}): SpawnedProcess {
  return new SpawnedProcess('sh', ['-c', script], { stdin: 'pipe', ...options });
}

describe('a spawned process', { skip: process.platform === 'win32' && 'requires sh' }, () => {
  let directory = '';
  const readLogs = (): string[] => readdirSync(directory).map((name) => readFileSync(join(directory, name), 'utf8'));
  beforeEach(() => {
    directory = join(tempDir('logs'), 'missing');
    process.env['FUNK_TEST_LOGS'] = directory;
  });

  it('saves its command line and output in its own file while it is running', async () => {
    await using first = shell('echo one; read x', { name: 'same/name' });
    await using second = shell('echo two >&2; read x', { name: 'same/name' });
    await first.nextLine();
    await second.waitUntil('two', () => second.err || undefined);
    assert.deepEqual(readLogs().sort(), ["$ sh -c 'echo one; read x'\none\n", "$ sh -c 'echo two >&2; read x'\ntwo\n"]);
  });

  it('runs if the log directory is removed or cannot be created', async () => {
    await using first = shell('read x; echo $x');
    rmSync(directory, { recursive: true });
    first.write('one\n');
    assert.equal(await first.nextLine(), 'one');
    writeFileSync(directory, '');
    assert.equal(await shell('echo two').nextLine(), 'two');
  });

  it('does not mix a partial line with the other stream', async () => {
    await using child = shell('printf a; echo b >&2; read x; echo c; echo d; exit 3');
    const lines: string[] = [];
    child.onLine((line, stream) => lines.push(`${stream} ${line}`));
    await child.waitUntil('b', () => lines[0]);
    child.write('\n');
    assert.equal(await child.exitCode(), 3);
    assert.deepEqual(lines, ['err b', 'out ac', 'out d']);
    assert.deepEqual([await child.nextLine(), await child.nextLine()], ['ac', 'd']);
    await assert.rejects(child.nextLine(), /sh ended before "next line"/);
  });

  it('quotes its output after a timeout, and is killed together with its group', async () => {
    await using child = shell('sleep 600 & echo started; wait', { detached: true });
    await child.nextLine();
    await assert.rejects(child.exitCode(10), /no "exit" within 10 ms:\nstarted/);
    assert.deepEqual(await child.endedOrKilled(10), { code: null, signal: 'SIGKILL' });
  });

  it('is killed when the runner aborts its test file', async () => {
    const program = `
      import { SpawnedProcess } from '${new URL('./spawned-process.js', import.meta.url)}';
      console.log(new SpawnedProcess('sleep', ['600']).pid);`;
    await using file = new SpawnedProcess(process.execPath, ['--input-type=module', '-e', program], { name: 'file' });
    const pid = await file.nextLine();
    file.signal('SIGTERM');
    await until('the child has ended', async () => {
      await using check = shell(`grep -q '^State:.[RS]' /proc/${pid}/status`);
      return (await check.exitCode()) !== 0;
    });
  });

  it('reports a program that cannot be started', async () => {
    await using child = new SpawnedProcess(join(directory, 'program'), []);
    await assert.rejects(child.nextLine(), /could not be started: .*ENOENT/);
  });
});
