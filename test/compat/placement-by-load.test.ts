/** Tests that placement by load cannot be switched on, or get lost, while a node of 0.4.0 is in the cluster. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { it } from 'node:test';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';
import { openBuild } from './build.ts';
import { NodeRun, runHosted, scratchFolder } from './program-runs.ts';
import { releasedBuildOrSkip } from './released-build.ts';

const WAIT_MS = 120_000;
const SWITCH_ON = ['shards', 'set', '--balance', 'load', '--move-cap', '7'];

it('placement by load requires every node to be upgraded, and older tools then leave it on', async (t) => {
  const released = releasedBuildOrSkip(t, '0.4.0');
  const current = openBuild(ROOT);
  if (released === undefined) return;
  const folder = scratchFolder();
  const common = ['--cluster-name', `load-${process.pid}`, '--shards', '16', '--raft-profile', 'steady'];
  const old = await NodeRun.create(released, 'old', [...common, '--data-dir', join(folder, 'old')]);
  const fresh = await NodeRun.create(current, 'new', [...common, '--data-dir', join(folder, 'new')]);
  t.after(() => Promise.all([old.stop('SIGKILL'), fresh.stop('SIGKILL')]));
  const settings = (): Promise<{ balance: string; moveCap: number }> => fresh.json(['shards', 'settings']);
  const assertRefused = async (): Promise<void> => {
    for (const { management } of [old, fresh]) {
      const { code, err } = await runHosted(current.funkctl, ['--endpoint', management, ...SWITCH_ON]);
      assert.notEqual(code, 0);
      assert.match(
        err,
        /requires version 0\.5\.0 or newer on every node: (upgrade old|old at \S+ runs an older version)/,
      );
    }
    assert.equal((await settings()).moveCap, 0, 'no part of the change is applied');
  };
  old.start(['--bootstrap']);
  await old.ready();
  fresh.start(['--join', old.gossip]);
  await fresh.ready();
  await assertRefused();

  await old.stop();
  const leads = async (): Promise<boolean> => /\bnew\b/.test((await fresh.ctl(['leader'])).out);
  await until('the new node leads', leads, WAIT_MS);
  old.start(['--join', fresh.gossip]);
  await old.ready();
  await assertRefused();

  await old.stop();
  old.build = current;
  old.start(['--join', fresh.gossip]);
  await old.ready();
  await until('the setting is accepted', async () => (await old.ctl(SWITCH_ON)).code === 0, WAIT_MS);
  const changed = await runHosted(released.funkctl, ['--endpoint', old.management, 'shards', 'set', '--move-cap', '9']);
  assert.equal(changed.code, 0, changed.err);
  await until('the change is applied', async () => (await settings()).moveCap === 9, WAIT_MS);
  assert.equal((await settings()).balance, 'load');
});
