/** Tests that the tarball's programs start on the oldest supported Node.js, and on arm64. */
import assert from 'node:assert/strict';
import { type SpawnSyncReturns, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { before, describe, it } from 'node:test';
import { skipWithout } from '../peers/peer.ts';
import { freePort } from '../support/ports.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { LATEST_NODE, nodeBinary, OLDEST_NODE } from '../tools/node-releases.ts';
import { createPackedProject } from './packed-project.ts';

const EXIT_UNREACHABLE = 3;
const EXIT_TIMED_OUT = 4;
const TIMEOUT_MS = 300_000;

const scratch: string = tempDir('binaries');
const installed: string = join(scratch, 'project', 'node_modules', 'funknode');
before(() => createPackedProject(join(scratch, 'project')));

/** A user with an empty home and an empty temporary directory. */
class User {
  readonly home: string = tempDir('home', scratch);
  readonly temporary: string = tempDir('tmp', scratch);
  /** The command that runs Node.js. */
  node: readonly string[] = [process.execPath];
  env: NodeJS.ProcessEnv = { HOME: this.home, TMPDIR: this.temporary, PATH: process.env['PATH'] };

  spawn(program: string, args: readonly string[]): SpawnSyncReturns<string> {
    const [command = '', ...rest] = this.#command(program, args);
    const options = { env: this.env, cwd: scratch, timeout: TIMEOUT_MS, encoding: 'utf8' } as const;
    return spawnSync(command, rest, options);
  }

  /** Runs a program, and asserts that it succeeds and prints nothing to stderr. */
  run(program: string, ...args: readonly string[]): string {
    const { status, signal, stdout, stderr } = this.spawn(program, args);
    assert.deepEqual({ status, signal, stderr }, { status: 0, signal: null, stderr: '' });
    return stdout;
  }

  printVersion(program: string): void {
    assert.match(this.run(program, '--version'), /^\d+\.\d+\.\d+\n$/);
  }

  /** Starts a node, calls `whileRunning` with its management address when it is Operational, and kills it. */
  async withNode(whileRunning: (management: string) => void | Promise<void>): Promise<void> {
    const management = `127.0.0.1:${await freePort()}`;
    const ports = ['serf', 'raft', 'liveness', 'http', 'client'].map((name) => `--${name}-endpoint=127.0.0.1:0`);
    const cluster = ['--cluster-name', `binaries-${process.pid}`, '--interface', '127.0.0.1', '--bootstrap'];
    const own = ['--management-endpoint', management, '--data-dir', tempDir('data', scratch)];
    const [command = '', ...rest] = this.#command('funknode', [...cluster, ...ports, ...own, '--log-format', 'json']);
    const child = spawn(command, rest, { env: this.env, stdio: ['ignore', 'ignore', 'pipe'] });
    const closed = once(child, 'close');
    let log = '';
    child.stderr.on('data', (bytes: Buffer) => (log += bytes.toString()));
    const isOperational = (): true | string => {
      assert.deepEqual([child.exitCode, child.signalCode], [null, null], log);
      return log.includes('"to":"Operational"') || log;
    };
    try {
      await until('the node is Operational', isOperational, TIMEOUT_MS);
      await whileRunning(management);
    } finally {
      child.kill('SIGKILL');
      await closed;
    }
  }

  #command(program: string, args: readonly string[]): string[] {
    return [...this.node, join(installed, 'dist', 'cmd', program, 'start.js'), ...args];
  }
}

async function assertStarts(node: readonly string[]): Promise<void> {
  const user = new User();
  user.node = node;
  for (const program of ['funknode', 'funkctl']) user.printVersion(program);
  await user.withNode(async (management) => {
    // Under emulation, the first connection takes longer than funkctl's connection timeout.
    if (node.length > 1) user.node = [process.execPath];
    const responds = (): true | string => {
      const { status, stdout, stderr } = user.spawn('funkctl', ['--endpoint', management, '--timeout', '1m', 'status']);
      if (status === EXIT_UNREACHABLE || status === EXIT_TIMED_OUT) return stderr;
      assert.match(stdout, /Cluster name/, stderr);
      return true;
    };
    await until('the node responds', responds, TIMEOUT_MS);
  });
}

describe('the programs in the tarball', () => {
  it(`start on Node.js ${OLDEST_NODE}`, () => assertStarts([nodeBinary(OLDEST_NODE)]));

  const isArm = process.arch === 'arm64';
  it('start on arm64', { skip: !isArm && skipWithout('qemu-aarch64') }, () => {
    const emulator = isArm ? [] : ['qemu-aarch64', '-L', '/usr/aarch64-linux-gnu'];
    return assertStarts([...emulator, nodeBinary(LATEST_NODE, 'arm64')]);
  });
});
