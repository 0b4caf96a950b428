/**
 * Tests the installed package in a root file system that contains only Node.js, and on a simulated macOS. Each run has
 * its own network namespace.
 */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, cpSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { before, describe, it } from 'node:test';
import { skipWithoutNamespaces } from '../e2e/support/network-namespaces.ts';
import { skipWithoutPreload } from '../e2e/support/unsynced.ts';
import { programPath } from '../peers/peer.ts';
import { IN_EVERY_THREAD } from '../support/thread-preload.ts';
import { ROOT } from '../tools/source-tree.ts';
import { exampleScript, scratchDirectory, writeFiles } from './example-application.ts';
import { createPackedProject } from './packed-project.ts';

const EXAMPLE_RAN = /cart-17 is served here, fencing token \d+[\s\S]*all checks passed/;
const SECOND_NODE = `import { FunkNode } from 'funknode';
  const [first, second] = [1, 2].map(() => new FunkNode({ zeroconf: true, dataDir: process.argv[2] }));
  await first.start();
  await second.start().catch((error) => console.log(error.code));
  console.log(JSON.stringify(first.config.interface));
  await first.stop();`;

const root: string = scratchDirectory();
const project: string = join(root, 'app');

/** Runs a shell script in new PID, mount and network namespaces, and returns its output. */
function runIsolated(script: string): string {
  const namespaces = ['--pid', '--mount', '--net', '--kill-child'];
  const setup = 'set -e; ip link set lo up; mount -t tmpfs none /sys';
  const options = { cwd: project, encoding: 'utf8', timeout: 300_000, killSignal: 'SIGKILL' } as const;
  const { stdout, stderr } = spawnSync('unshare', [...namespaces, 'sh', '-c', `${setup}; ${script}`], options);
  return stdout + stderr;
}

describe('the installed package', { skip: skipWithoutPreload() || skipWithoutNamespaces() }, () => {
  before(() => {
    createPackedProject(project);
    writeFiles(project, { 'example.mjs': exampleScript('esm'), 'second-node.mjs': SECOND_NODE });
  });

  describe('in a root file system with no shell, flock, passwd or HOME', () => {
    before(() => {
      const libraries = execFileSync('ldd', [process.execPath], { encoding: 'utf8' }).match(/\/\S+/g) ?? [];
      execFileSync('cp', ['--parents', '--dereference', ...libraries, root]);
      cpSync(process.execPath, join(root, 'node'));
      for (const name of ['proc', 'data']) mkdirSync(join(root, name));
      chmodSync(root, 0o755);
      chmodSync(join(root, 'data'), 0o777);
    });
    const run = (args: string, env = ''): string =>
      runIsolated(
        `mount -t proc none ${root}/proc; env -i ${env} ${programPath('chroot')} --userspec=54321:54321 ${root} /node ${args}`,
      );

    it('runs an embedded node and recipes', () => {
      assert.match(run('/app/example.mjs', 'XDG_STATE_HOME=/data'), EXAMPLE_RAN);
    });

    it('locks its data directory', () => {
      assert.match(run('/app/second-node.mjs /data/locked'), /FUNK_DIRECTORY_LOCKED/);
    });

    it('explains what to set when it needs a default data directory', () => {
      const output = run('/app/node_modules/funknode/dist/cmd/funknode/start.js --zeroconf');
      assert.match(output, /cannot be used: EACCES.*--data-dir.*XDG_STATE_HOME/);
    });
  });

  describe('on a simulated macOS', () => {
    before(() => {
      execFileSync('gcc', [
        '-shared',
        '-fPIC',
        '-o',
        join(root, 'like-macos.so'),
        join(ROOT, 'test/install/programs/like-macos.c'),
      ]);
      writeFiles(root, {
        'darwin.cjs': `${IN_EVERY_THREAD} Object.defineProperty(process, 'platform', { value: 'darwin' });`,
      });
    });
    /** The default route is on the second of two interfaces. */
    const network = [5, 0].map(
      (n) =>
        `ip link add en${n} type veth peer name peer${n}; ip address add 10.93.${n}.2/24 dev en${n}; ip link set en${n} up; ip link set peer${n} up`,
    );
    const run = (args: string): string =>
      runIsolated(
        [
          ...network,
          'ip route add default via 10.93.0.1',
          `env -i PATH= HOME=${root}/user LD_PRELOAD=${root}/like-macos.so NODE_OPTIONS='--require ${root}/darwin.cjs' ${process.execPath} ${args}`,
        ].join('; '),
      );

    it('runs an embedded node and recipes', () => {
      assert.match(run('example.mjs'), EXAMPLE_RAN);
    });

    it("locks its data directory with O_EXLOCK, and chooses the default route's interface", () => {
      const output = run(`second-node.mjs ${root}/locked`);
      assert.match(output, /FUNK_DIRECTORY_LOCKED/);
      assert.match(output, /\{"name":"en0","address":"10\.93\.0\.2","chosenBy":"default route"\}/);
    });
  });
});
