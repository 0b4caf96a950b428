/**
 * Tests `funknode/testing` from the installed tarball under three test runners and their fake timers. Each runner runs
 * its files in parallel.
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { promisify } from 'node:util';
import { tempDir } from '../support/temp-dir.ts';
import { createPackedProject } from './packed-project.ts';

/** The points at which the fake timers are installed. */
const MOMENTS = ['never', 'beforeImport', 'beforeStart', 'afterStart'] as const;

interface Runner {
  readonly packages: readonly string[];
  readonly extension: string;
  /** Source code that defines `assert`, `test`, `load(name)`, `fake()` and `tick(ms)`. */
  readonly head: string;
  readonly args: readonly string[];
  readonly summary: RegExp;
}

const NODE_TEST: Runner = {
  packages: [],
  extension: 'mjs',
  head: `import assert from 'node:assert/strict';
import { mock, test } from 'node:test';
const load = (name) => import(name);
const fake = () => mock.timers.enable();
const tick = (ms) => mock.timers.tick(ms);`,
  args: ['--test', '--test-reporter=tap', ...MOMENTS.map((moment) => `${moment}.test.mjs`)],
  summary: /^# pass 4$/m,
};

/** Jest fakes everything by default, including hrtime, nextTick, performance and queueMicrotask. */
const JEST: Runner = {
  packages: ['jest@30.5.2'],
  extension: 'cjs',
  head: `const assert = require('node:assert/strict');
const load = require;
const fake = () => jest.useFakeTimers();
const tick = (ms) => jest.advanceTimersByTime(ms);`,
  args: [
    'node_modules/jest/bin/jest.js',
    '--maxWorkers=2',
    '--no-watchman',
    '--testTimeout=120000',
    '--cacheDirectory=.cache',
  ],
  summary: /^Tests: +4 passed, 4 total$/m,
};

const VITEST: Runner = {
  packages: ['vitest@3.2.4', 'vite@6.4.6'],
  extension: 'mjs',
  head: `import assert from 'node:assert/strict';
import { test, vi } from 'vitest';
const load = (name) => import(name);
const timers = ['Timeout', 'Interval', 'Immediate'].flatMap((name) => ['set' + name, 'clear' + name]);
const fake = () => vi.useFakeTimers({ toFake: [...timers, 'Date', 'performance', 'hrtime', 'nextTick', 'queueMicrotask'] });
const tick = (ms) => vi.advanceTimersByTime(ms);`,
  // Vitest can fake nextTick only in its `threads` pool.
  args: [
    'node_modules/vitest/vitest.mjs',
    'run',
    '--pool=threads',
    '--maxWorkers=2',
    '--minWorkers=2',
    '--testTimeout=120000',
  ],
  summary: /Tests +4 passed \(4\)/,
};

/** The runner must exit even though the fake timers are never removed and the last call to the cluster is `stop`. */
const BODY = `
test('a shop survives faults', async () => {
  if (moment === 'beforeImport') fake();
  const { FunkNode, shardOfKey } = await load('funknode');
  const { coordination } = await load('funknode/recipes');
  const { startCluster } = await load('funknode/testing');
  if (moment === 'beforeStart') fake();

  const shops = new Map();
  const runs = [];
  const cluster = await startCluster({
    setup(node) {
      const shared = coordination(node, { namespace: 'shop', ttlMs: 3000 });
      shared.schedule('report', '0 3 * * *', ({ at }) => void runs.push(at.getTime()));
      const shop = { shared, acquired: 0 };
      shops.set(node, shop);
      return { onAcquire: async ({ shards }) => void (shop.acquired += shards.length) };
    },
  });
  try {
    if (moment === 'afterStart') fake();
    const shard = shardOfKey(cluster.leader.view().shardMap, 'cart-17');
    const owner = cluster.ownerOf('cart-17');
    const [other] = cluster.nodes.filter((node) => node !== owner);
    assert.ok(owner instanceof FunkNode);
    await owner.ready();
    const maps = [];
    other.streams.shardMaps.subscribe((map) => maps.push(map.owners.length));
    const { epoch } = owner.owns(shard);
    const lock = await shops.get(owner).shared.lock('invoice');
    await owner.kv.put('cart-17', Buffer.from('milk'));

    if (moment !== 'never') tick(86400000);
    assert.ok(owner.owns(shard) && lock.held());
    // Only real time passes here.
    await assert.rejects(shops.get(other).shared.lock('invoice', { timeoutMs: 100 }), { code: 'FUNK_TIMED_OUT' });

    await cluster.trigger('report');
    await cluster.partition(owner);
    assert.ok(!owner.owns(shard) && !lock.held());
    assert.ok(cluster.ownerOf('cart-17').owns(shard).epoch > epoch);
    assert.equal(maps.at(-1), 2);
    assert.equal(shops.get(other).acquired, 5000);
    await shops.get(other).shared.lock('invoice', { timeoutMs: 0 });
    await cluster.heal();
    await cluster.pause(owner);
    await cluster.resume(owner);
    await cluster.kill(owner);
    await cluster.trigger('report');
    assert.equal(runs.length, 2);
    assert.equal(runs[1] - runs[0], 86400000);
    const restarted = await cluster.restart(owner);
    assert.equal((await restarted.kv.get('cart-17')).text, 'milk');
    const taking = assert.rejects(shops.get(other).shared.queue('jobs').take({ timeoutMs: 600000 }), { code: 'FUNK_COORDINATION_CLOSED' });
    await other.stop();
    await taking;
  } finally {
    await cluster.stop();
  }
});
`;

const scratch: string = tempDir('test-cluster');

async function run(name: string, { packages, extension, head, args, summary }: Runner): Promise<void> {
  const project = join(scratch, name);
  const home = join(scratch, `${name}-home`);
  createPackedProject(project, packages);
  mkdirSync(home);
  for (const moment of MOMENTS)
    writeFileSync(join(project, `${moment}.test.${extension}`), `${head}\nconst moment = '${moment}';\n${BODY}`);
  const before = readdirSync(project);
  const env = { PATH: process.env['PATH'], HOME: home, NO_COLOR: '1' };
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { cwd: project, env, timeout: 300_000 });
  assert.match(stdout + stderr, summary);
  assert.doesNotMatch(stdout + stderr, /failed to exit|did not exit|close timed out|FunknodeWarning/);
  assert.deepEqual(readdirSync(home), []);
  assert.deepEqual(
    readdirSync(project).filter((entry) => entry !== '.cache'),
    before,
  );
}

describe('funknode/testing from the tarball', () => {
  it('works with node:test and its mock timers', () => run('node-test', NODE_TEST));
  it('works with Jest and its fake timers', () => run('jest', JEST));
  it('works with Vitest and its fake timers', () => run('vitest', VITEST));
});
