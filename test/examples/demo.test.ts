/**
 * Runs a shortened version of the demo as a reader would. It must exit on its own, lose no addition, and fail no
 * request for a shard that did not move.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { groupRequests, groupTable } from '../../examples/demo/figures.ts';

const ENDS_WITHIN_MS = 180_000;

describe('the demo', { timeout: ENDS_WITHIN_MS }, () => {
  const timeline = { killedAt: 1_000, returnedAt: 9_000, lost: new Set([1]), gained: new Set([1]), victim: 'ada' };

  it('counts the same failures on unaffected shards in its summary as in its table', () => {
    const samples = [1_500, 9_500, 9_600].flatMap((at) =>
      [1, 2].map((shard) => ({ shard, at, tookMs: 1, node: undefined, error: 'failed' })),
    );
    const { groups, failedUnmoved } = groupRequests(samples, timeline);
    assert.deepEqual(groupTable(groups).match(/(?<=unaffected shards.* )\d+$/gm), ['1', '2']);
    assert.equal(failedUnmoved, 3);
  });

  it('counts a failed request once if it spans the kill and the restart', () => {
    const sample = { shard: 2, at: 1_500, tookMs: 15_000, node: undefined, error: 'timed out' };
    assert.equal(groupRequests([sample], timeline).failedUnmoved, 1);
  });

  it('kills the leader under load, restarts it, and counts every addition exactly once', async (context) => {
    const path = fileURLToPath(new URL('../../examples/demo/demo.js', import.meta.url));
    const demo = spawn(process.execPath, [path, '--rate', '60', '--seconds', '4'], {
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let said = '';
    for (const stream of [demo.stdout, demo.stderr]) stream.on('data', (bytes: Buffer) => (said += bytes.toString()));
    context.after(() => demo.kill('SIGKILL'));
    const [code] = (await once(demo, 'close')) as [number | null];
    assert.equal(code, 0, said);
    assert.match(said, /kill -9 \w+, which is the leader/);
    assert.match(said, /received its share: ada 333[34], barbara 333[34], grace 333[34]/);
    assert.match(said, /\(0 on unaffected shards\)/);
    const counted = /Result: (\d+) increments were acknowledged, the store holds (\d+)/.exec(said);
    assert.ok(counted !== null && Number(counted[1]) > 100 && counted[1] === counted[2], said);
  });
});
