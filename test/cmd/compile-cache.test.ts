/** Tests where the programs keep their compile cache, and that they run without one. */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  chownSync,
  mkdirSync,
  readdirSync,
  realpathSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { describe, it } from 'node:test';
import { privateCacheDirectory } from '../../cmd/compile-cache.ts';
import { freePort } from '../support/ports.ts';
import { tempDir } from '../support/temp-dir.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';

const NAME = 'funknode-compile-cache';
const USER: number = process.geteuid?.() ?? 0;
const skip: string | false = process.platform === 'win32' && 'Windows has no compile cache';

function directory(parent: string, name: string, mode: number): string {
  const path = join(parent, name);
  mkdirSync(path);
  chmodSync(path, mode);
  return path;
}

function newHome(): string {
  return realpathSync(tempDir('home'));
}

function filesIn(path: string): string[] {
  const entries = readdirSync(path, { recursive: true, withFileTypes: true });
  return entries.filter((entry) => entry.isFile()).map(({ parentPath, name }) => join(parentPath, name));
}

describe("the compile cache's directory", { skip }, () => {
  it('is private, and is in XDG_CACHE_HOME or ~/.cache', () => {
    const HOME = newHome();
    assert.equal(privateCacheDirectory({ HOME }, USER), join(HOME, '.cache', NAME));
    assert.equal(statSync(join(HOME, '.cache', NAME)).mode & 0o777, 0o700);
    assert.equal(privateCacheDirectory({ HOME, XDG_CACHE_HOME: join(HOME, 'x') }, USER), join(HOME, 'x', NAME));
    const sticky = directory(HOME, 'tmp', 0o1777);
    assert.equal(privateCacheDirectory({ XDG_CACHE_HOME: sticky }, USER), join(sticky, NAME));
  });

  it('is not created without a usable home directory', () => {
    const parent = newHome();
    writeFileSync(join(parent, 'file'), '');
    for (const HOME of [undefined, '', 'relative', join(parent, 'missing'), join(parent, 'file')])
      assert.equal(privateCacheDirectory({ HOME }, USER), undefined, HOME);
    assert.deepEqual(readdirSync(parent), ['file']);
  });

  it('is refused if others can enter it, or can replace it or one of its parents', () => {
    for (const mode of [0o777, 0o770, 0o755, 0o1777]) {
      const XDG_CACHE_HOME = newHome();
      directory(XDG_CACHE_HOME, NAME, mode);
      assert.equal(privateCacheDirectory({ XDG_CACHE_HOME }, USER), undefined, mode.toString(8));
    }
    for (const mode of [0o777, 0o775]) {
      const HOME = directory(directory(newHome(), 'shared', mode), 'home', 0o700);
      assert.equal(privateCacheDirectory({ HOME }, USER), undefined);
      assert.deepEqual(readdirSync(HOME), []);
      const XDG_CACHE_HOME = newHome();
      symlinkSync(HOME, join(XDG_CACHE_HOME, NAME));
      assert.equal(privateCacheDirectory({ XDG_CACHE_HOME }, USER), undefined);
    }
  });

  it('is refused if it belongs to another user', () => {
    const XDG_CACHE_HOME = newHome();
    directory(XDG_CACHE_HOME, NAME, 0o700);
    assert.equal(privateCacheDirectory({ XDG_CACHE_HOME }, USER + 1), undefined);
  });

  it("is not created by root in another user's home directory", { skip: USER !== 0 && 'needs root' }, () => {
    const HOME = newHome();
    chownSync(HOME, 1_000, 1_000);
    assert.equal(privateCacheDirectory({ HOME }, USER), undefined);
    assert.deepEqual(readdirSync(HOME), []);
  });
});

function startOf(program: string): string {
  return join(ROOT, 'dist/cmd', program, 'start.js');
}

/** Runs Node.js with only these variables, and returns its standard error. */
function run(env: NodeJS.ProcessEnv, ...args: string[]): string {
  const { status, stderr } = spawnSync(process.execPath, args, { env, cwd: ROOT, encoding: 'utf8' });
  assert.equal(status, 0, stderr);
  return stderr;
}

for (const program of ['funknode', 'funkctl'])
  describe(program, { skip }, () => {
    const command = [startOf(program), '--version'];

    it("runs without a cache, and follows Node.js's variables", () => {
      const [HOME, NODE_COMPILE_CACHE] = [newHome(), newHome()];
      assert.equal(run({}, ...command), '');
      assert.equal(run({ HOME }, '--permission', `--allow-fs-read=${ROOT}`, ...command), '');
      run({ HOME, NODE_DISABLE_COMPILE_CACHE: '1' }, ...command);
      run({ HOME, NODE_COMPILE_CACHE }, ...command);
      assert.deepEqual(readdirSync(HOME), []);
      assert.notDeepEqual(filesIn(NODE_COMPILE_CACHE), []);
    });
  });

describe('a filled cache', { skip }, () => {
  const largestIn = (path: string): number => Math.max(...filesIn(path).map((file) => statSync(file).size));

  it('has the functions that have run, loses its old entries, and is ignored if it is damaged', () => {
    const [HOME, plain] = [newHome(), newHome()];
    const [file, main] = [join(HOME, 'part.cjs'), join(HOME, 'main.mjs')];
    writeFileSync(file, `exports.lazy = (list) => { ${'list.push(list.length);'.repeat(1_000)} };`);
    const script = `import { createRequire } from 'node:module';
      import { enableCompileCache } from '${new URL('../../cmd/compile-cache.js', import.meta.url).href}';
      const [load, file] = [createRequire(import.meta.url), ${JSON.stringify(file)}];
      const steps = enableCompileCache([file], load);
      const part = load(file);
      part.lazy([]);
      for (const step of steps) step();
      console.error(steps.length > 0 ? 'filled' : 'used', load(file) === part);`;
    writeFileSync(main, script);
    const release = directory(privateCacheDirectory({ HOME }, USER) ?? assert.fail(), 'another-release', 0o700);
    for (const days of [29, 31]) {
      const writtenAt = new Date(Date.now() - days * 24 * 3_600_000);
      writeFileSync(join(release, `${days}`), '');
      utimesSync(join(release, `${days}`), writtenAt, writtenAt);
    }
    assert.equal(run({ HOME }, main), 'filled true\n');
    assert.deepEqual(readdirSync(release), ['29']);
    assert.equal(run({ HOME }, main), 'used true\n');
    run({ NODE_COMPILE_CACHE: plain }, '-e', `require(${JSON.stringify(file)})`);
    assert.ok(largestIn(join(HOME, '.cache')) > 5 * largestIn(plain));
    for (const entry of filesIn(join(HOME, '.cache'))) writeFileSync(entry, 'damaged');
    assert.equal(run({ HOME }, main), 'used true\n');
  });

  it('is left by a node that is killed, and by funkctl, and both use it', async () => {
    const HOME = newHome();
    const endpoint = `127.0.0.1:${await freePort()}`;
    const args = ['--bootstrap', '--interface', '127.0.0.1', '--management-endpoint', endpoint];
    const node = spawn(process.execPath, [startOf('funknode'), ...args], { env: { HOME }, stdio: 'ignore' });
    const exited = once(node, 'exit');
    try {
      const isMarker = (file: string): boolean => basename(file).startsWith(process.version);
      await until('the cache is filled', () => filesIn(HOME).some(isMarker) || 'no marker', 60_000);
      run({ HOME }, startOf('funkctl'), '--endpoint', endpoint, '--timeout', '60s', 'status');
    } finally {
      node.kill('SIGKILL');
      await exited;
    }
    for (const program of ['funknode', 'funkctl']) {
      const log = run({ HOME, NODE_DEBUG_NATIVE: 'COMPILE_CACHE' }, startOf(program), '--version');
      assert.match(log, new RegExp(`${program}\\.cjs was accepted`));
    }
  });
});

it('the library does not enable the compile cache', () => {
  const script =
    "require('funknode'); require('node:assert').equal(require('node:module').getCompileCacheDir(), undefined)";
  run({ HOME: newHome() }, '-e', script);
});
