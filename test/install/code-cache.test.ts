/**
 * Tests that the tarball's programs start with any Node.js binary and any state of V8's code cache. A program replaces
 * a cache file that it did not use, so an unchanged file shows that the cache was used.
 */
import assert from 'node:assert/strict';
import { type SpawnSyncReturns, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  chownSync,
  copyFileSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { before, describe, it } from 'node:test';
import { budget } from '../budget.ts';
import { skipWithout } from '../peers/peer.ts';
import { freePort } from '../support/ports.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { nodeBinary } from '../tools/node-releases.ts';
import { createPackedProject } from './packed-project.ts';

/** These releases have nearly the same V8 version, so each accepts a cache that another one wrote. */
const RELEASES = ['20.9.0', '20.18.3', '20.19.5', '20.20.1'] as const;
const ARM_RELEASE = '20.20.2';
const EXIT_UNREACHABLE = 3;
const EXIT_TIMED_OUT = 4;
const NOBODY = 65_534;
const TIMEOUT_MS = 300_000;
const IS_ROOT: boolean = process.getuid?.() === 0;

const scratch: string = tempDir('code-cache');
const installed: string = join(scratch, 'project', 'node_modules', 'funknode');
before(() => {
  chmodSync(scratch, 0o755);
  createPackedProject(join(scratch, 'project'));
});

/** A user with an empty home and an empty temporary directory. */
class User {
  readonly home: string = tempDir('home', scratch);
  readonly temporary: string = tempDir('tmp', scratch);
  readonly cache: string = join(this.home, '.cache', 'funknode', 'code');
  /** The command that runs Node.js. */
  node: readonly string[] = [process.execPath];
  env: NodeJS.ProcessEnv = { HOME: this.home, TMPDIR: this.temporary, PATH: process.env['PATH'] };
  uid: number | undefined;

  spawn(program: string, args: readonly string[]): SpawnSyncReturns<string> {
    const [command = '', ...rest] = this.#command(program, args);
    const options = { env: this.env, uid: this.uid, cwd: scratch, timeout: TIMEOUT_MS, encoding: 'utf8' } as const;
    return spawnSync(command, rest, options);
  }

  /** Runs a program, and asserts that it succeeds and prints nothing to stderr. */
  run(program: string, ...args: readonly string[]): string {
    const { status, signal, stdout, stderr } = this.spawn(program, args);
    assert.deepEqual({ status, signal, stderr }, { status: 0, signal: null, stderr: '' });
    return stdout;
  }

  printVersion(program = 'funkctl'): void {
    assert.match(this.run(program, '--version'), /^\d+\.\d+\.\d+\n$/);
  }

  /** Starts a node, calls `whileRunning` with its management address when it is Operational, and kills it. */
  async withNode(whileRunning: (management: string) => void | Promise<void>): Promise<void> {
    const management = `127.0.0.1:${await freePort()}`;
    const ports = ['serf', 'raft', 'liveness', 'http', 'client'].map((name) => `--${name}-endpoint=127.0.0.1:0`);
    const cluster = ['--cluster-name', `code-cache-${process.pid}`, '--interface', '127.0.0.1', '--bootstrap'];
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

  cacheFiles(program = 'funkctl'): string[] {
    const names = existsSync(this.cache) ? readdirSync(this.cache) : [];
    return names
      .filter((name) => name.startsWith(program) && name.endsWith('.cache'))
      .map((name) => join(this.cache, name));
  }

  /** Runs `funkctl` once and returns its only cache file. */
  warmUp(): string {
    this.printVersion();
    const [file, ...others] = this.cacheFiles();
    assert.ok(file !== undefined && others.length === 0, this.cacheFiles().join());
    return file;
  }

  usesCache(file: string, start: () => void = () => this.printVersion()): boolean {
    const before = describeFile(file);
    start();
    return describeFile(file) === before;
  }

  #command(program: string, args: readonly string[]): string[] {
    return [...this.node, join(installed, 'dist', 'cmd', program, 'start.js'), ...args];
  }
}

function describeFile(file: string): string {
  const { ino, ctimeNs } = lstatSync(file, { bigint: true });
  return `${ino} ${ctimeNs}`;
}

/**
 * Asserts that both programs start without a cache, with caches from other binaries present, and with their own cache.
 */
async function assertStarts(node: readonly string[]): Promise<void> {
  const user = new User();
  for (const program of ['funknode', 'funkctl']) user.printVersion(program);
  const foreign = user.cacheFiles('');
  user.node = node;
  for (const program of ['funknode', 'funkctl']) {
    user.printVersion(program);
    const own = user.cacheFiles(program).find((file) => !foreign.includes(file));
    assert.ok(own !== undefined, `${program} has a cache for this binary`);
    assert.ok(user.usesCache(own, () => user.printVersion(program)));
  }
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
  it('are bundled, and ship no code cache', () => {
    const files = readdirSync(installed, { recursive: true, encoding: 'utf8' });
    assert.ok(files.includes('dist/bundle/funknode.cjs'));
    assert.deepEqual(
      files.filter((name) => name.includes('.cache')),
      [],
    );
  });

  for (const release of RELEASES) it(`start on Node.js ${release}`, () => assertStarts([nodeBinary(release)]));

  const isArm = process.arch === 'arm64';
  it('start on arm64', { skip: !isArm && skipWithout('qemu-aarch64') }, () => {
    const emulator = isArm ? [] : ['qemu-aarch64', '-L', '/usr/aarch64-linux-gnu'];
    return assertStarts([...emulator, nodeBinary(ARM_RELEASE, 'arm64')]);
  });
});

describe('the code cache', () => {
  it('is private, and grows once for each new command', () => {
    const user = new User();
    const file = user.warmUp();
    assert.deepEqual([lstatSync(user.cache).mode & 0o777, lstatSync(file).mode & 0o777], [0o700, 0o600]);
    const keygen = (): void => void user.run('funkctl', 'keygen');
    assert.deepEqual([user.usesCache(file, keygen), user.usesCache(file, keygen)], [false, true]);
    assert.ok(user.usesCache(file));
  });

  it('is saved by a node that keeps running', async () => {
    const user = new User();
    await user.withNode(async () => {
      await until('there is a cache', () => user.cacheFiles('funknode').length > 0 || 'none yet', TIMEOUT_MS);
    });
  });

  it('is not used after the binary is replaced by another release or by a copy', () => {
    const user = new User();
    const binary = join(user.home, 'node');
    user.node = [binary];
    copyFileSync(nodeBinary('20.19.5'), binary);
    const file = user.warmUp();
    for (const release of ['20.20.1', '20.20.1']) {
      copyFileSync(nodeBinary(release), binary);
      assert.deepEqual([user.usesCache(file), user.usesCache(file)], [false, true]);
    }
  });

  it('is not used after the bundle changes, even if its length stays the same', () => {
    const user = new User();
    user.run('funkctl', '--help');
    const bundle = join(installed, 'dist', 'bundle', 'funkctl.cjs');
    const text = readFileSync(bundle, 'latin1');
    writeFileSync(bundle, text.replaceAll('print the version', 'PRINT THE VERSION'), 'latin1');
    try {
      assert.match(user.run('funkctl', '--help'), /PRINT THE VERSION/);
    } finally {
      writeFileSync(bundle, text, 'latin1');
    }
  });

  it('is separate for each set of flags', () => {
    const user = new User();
    const file = user.warmUp();
    user.env['NODE_OPTIONS'] = '--max-old-space-size=256';
    user.printVersion();
    user.node = [process.execPath, '--no-opt'];
    user.printVersion();
    assert.equal(user.cacheFiles().length, 3);
    user.node = [process.execPath];
    delete user.env['NODE_OPTIONS'];
    assert.ok(user.usesCache(file));
  });

  const overwrite = (file: string, share: number, length: number): void => {
    const bytes = readFileSync(file);
    const from = Math.floor((bytes.length - length) * share);
    for (let at = from; at < from + length; at += 1) bytes[at] = ~(bytes[at] ?? 0);
    writeFileSync(file, bytes);
  };
  const spoilers: Readonly<Record<string, (file: string) => void>> = {
    empty: (file) => truncateSync(file, 0),
    truncated: (file) => truncateSync(file, lstatSync(file).size - 1_000),
    'damaged in its header': (file) => overwrite(file, 0, 16),
    'damaged in its code': (file) => overwrite(file, 0.5, 4_096),
    'damaged in its last byte': (file) => overwrite(file, 1, 1),
    'writable by the group': (file) => chmodSync(file, 0o620),
    'a symbolic link': (file) => {
      renameSync(file, `${file}-target`);
      symlinkSync(`${file}-target`, file);
    },
    ...(IS_ROOT && { "another user's": (file: string) => chownSync(file, NOBODY, NOBODY) }),
  };
  for (const [what, spoil] of Object.entries(spoilers))
    it(`is replaced if it is ${what}`, () => {
      // Before Node.js 20.15, the checksum is computed differently.
      for (const release of what.includes('code')
        ? RELEASES.slice(0, 2)
        : budget({ full: [RELEASES[1]], long: [...RELEASES] })) {
        const user = new User();
        user.node = [nodeBinary(release)];
        const file = user.warmUp();
        spoil(file);
        assert.deepEqual([user.usesCache(file), user.usesCache(file)], [false, true], release);
      }
    });

  it('falls back to the temporary directory if other users can write to the cache directory', () => {
    const user = new User();
    user.warmUp();
    chmodSync(user.cache, 0o777);
    user.printVersion();
    const fallback = join(user.temporary, `funknode-code-${process.getuid?.()}`);
    const [name = ''] = readdirSync(fallback);
    assert.ok(user.usesCache(join(fallback, name)));
  });

  it("creates nothing in another user's home", { skip: !IS_ROOT && 'only root can write there' }, () => {
    const user = new User();
    chownSync(user.home, NOBODY, NOBODY);
    user.printVersion();
    assert.deepEqual(readdirSync(user.home), []);
  });

  it('is optional, so its directories can be read-only or missing, and it can be disabled', () => {
    const user = new User();
    user.env['NODE_DISABLE_COMPILE_CACHE'] = '1';
    user.printVersion();
    delete user.env['NODE_DISABLE_COMPILE_CACHE'];
    if (IS_ROOT) {
      // File modes do not restrict root, and other users may be unable to access root's Node.js binary.
      user.uid = NOBODY;
      user.node = [join(scratch, 'node')];
      copyFileSync(process.execPath, join(scratch, 'node'));
      for (const directory of [user.home, user.temporary]) chownSync(directory, NOBODY, NOBODY);
    }
    for (const directory of [user.home, user.temporary]) chmodSync(directory, 0o500);
    user.printVersion();
    assert.deepEqual([readdirSync(user.home), readdirSync(user.temporary)], [[], []]);
    user.env = { TMPDIR: join(user.temporary, 'missing') };
    user.printVersion();
  });

  it('keeps a bounded number of files, and deletes only its own', () => {
    const user = new User();
    mkdirSync(user.cache, { recursive: true, mode: 0o700 });
    writeFileSync(join(user.cache, 'notes.txt'), '');
    for (let count = 0; count < 100; count += 1) writeFileSync(join(user.cache, `yaml-${count}.cache`), '');
    const file = user.warmUp();
    assert.equal(user.cacheFiles('').length, 48);
    assert.ok(existsSync(join(dirname(file), 'notes.txt')));
  });
});
