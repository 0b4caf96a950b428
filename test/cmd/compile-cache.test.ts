/** Tests where the programs keep their compile cache, and that they run without one. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { chmodSync, chownSync, mkdirSync, readdirSync, realpathSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { privateCacheDirectory } from '../../cmd/compile-cache.ts';
import { tempDir } from '../support/temp-dir.ts';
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

/** Runs Node.js with only these variables, and returns its standard error. */
function run(env: NodeJS.ProcessEnv, ...args: string[]): string {
  const { status, stderr } = spawnSync(process.execPath, args, { env, cwd: ROOT, encoding: 'utf8' });
  assert.equal(status, 0, stderr);
  return stderr;
}

for (const program of ['funknode', 'funkctl'])
  describe(program, { skip }, () => {
    const command = [`dist/cmd/${program}/start.js`, '--version'];

    it('uses the cache from its second run on, and ignores a damaged one', () => {
      const HOME = newHome();
      run({ HOME }, ...command);
      const log = run({ HOME, NODE_DEBUG_NATIVE: 'COMPILE_CACHE' }, ...command);
      assert.match(log, new RegExp(`${program}\\.cjs was accepted`));
      for (const file of filesIn(HOME)) writeFileSync(file, 'damaged');
      assert.equal(run({ HOME }, ...command), '');
    });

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

it('the library does not enable the compile cache', () => {
  const script = "require('funknode'); require('node:assert').equal(require('node:module').getCompileCacheDir(), undefined)";
  run({ HOME: newHome() }, '-e', script);
});
