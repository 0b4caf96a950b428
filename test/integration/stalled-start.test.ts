/** Tests that `ready()` does not resolve while a stall of the whole process has suspended the node's first lease. */
import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { FunkNode, type NodeOptions } from '../../src/index.ts';

const SHARDS = 16;

/** Freezes all threads for longer than the default lease. */
function stall(): void {
  execSync(`kill -STOP ${process.pid}; sleep 1.2; kill -CONT ${process.pid}`);
}

for (const thread of ['own', 'caller'] as const) {
  const options: NodeOptions = { interface: '127.0.0.1', inMemory: true, bootstrap: true, shards: SHARDS, thread };
  const skip = process.platform === 'win32' && 'Windows has no SIGSTOP';

  describe(`ready() after a stall, with thread: '${thread}'`, { timeout: 180_000, skip }, () => {
    it('waits until the node owns its shards again', async (t) => {
      await using node = new FunkNode(options);
      await node.start();
      const readStats = node.handle.stats.bind(node.handle);
      const { mock } = t.mock.method(node.handle, 'stats', () => {
        const stats = readStats();
        if (stats.sharding.shardsOwned === 0) return stats;
        mock.restore();
        stall();
        return stats;
      });
      await node.ready({ timeoutMs: 60_000 });
      assert.equal(node.owns(3)?.shard, 3);
    });

    it('waits if the node has not noticed yet that its lease has expired', async () => {
      await using node = new FunkNode(options);
      await node.start();
      await node.ready({ timeoutMs: 60_000 });
      stall();
      await node.ready({ timeoutMs: 60_000 });
      assert.equal(node.owns(3)?.shard, 3);
    });

    it('waits for the lease while shard moves are paused', async () => {
      await using node = new FunkNode(options);
      await node.start();
      await node.ready({ timeoutMs: 60_000 });
      await node.handle.ask('pause', { holder: 'ann', reason: 'update', forMs: 600_000 });
      while (node.handle.view().pauses?.length !== 1) await sleep(20);
      stall();
      await node.ready({ timeoutMs: 60_000 });
      assert.equal(node.owns(3)?.shard, 3);
    });

    it('waits until onResume has restarted the work', async () => {
      for (let round = 0; round < 4; round++) {
        let jobs = 0;
        await using node = new FunkNode(options, {
          onAcquire: async ({ shards }) => {
            if (round % 2 === 0) stall();
            else setImmediate(stall);
            jobs = shards.length;
          },
          onLost: () => {
            jobs = 0;
          },
          onResume: ({ shards }) => {
            jobs = shards.length;
          },
        });
        await node.start();
        await node.ready({ timeoutMs: 60_000 });
        assert.equal(jobs, SHARDS);
      }
    });
  });
}
