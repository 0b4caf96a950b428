/** Tests three real voters with default options whose syncs are slow (raft.md 4.8). */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { connectKv } from '../../../src/client.ts';
import { programPath } from '../../peers/peer.ts';
import { freshClusterName, type NodeProcess, Scratch, settled } from '../support/node-process.ts';
import { kill } from '../support/program-runs.ts';
import { skipWithoutPreload } from '../support/unsynced.ts';

const SOURCE: string = fileURLToPath(new URL('../../../../test/e2e/programs/slow-sync.c', import.meta.url));
const IDS = ['n1', 'n2', 'n3'] as const;
const PHASE_MS = 180_000;

async function write(nodes: readonly NodeProcess[], key: string): Promise<void> {
  const client = connectKv(await Promise.all(nodes.map((node) => node.endpoint('ep.clusterfunk.management'))));
  try {
    await client.put(key, key, { timeoutMs: 60_000 });
  } finally {
    await client.close();
  }
}

describe('three voters on slow disks', { skip: skipWithoutPreload(), concurrency: true }, () => {
  for (const syncMs of [300, 700, 2_000])
    it(`form a cluster, replace a killed leader, restart, and name the disk, with syncs of ${syncMs} ms`, async (t) => {
      await using scratch = new Scratch();
      const library = join(scratch.directory, 'slow-sync.so');
      execFileSync(programPath('gcc') ?? 'gcc', ['-shared', '-fPIC', '-O1', '-o', library, SOURCE, '-ldl']);
      const cluster = freshClusterName();
      const env = { LD_PRELOAD: library, SLOW_SYNC_MS: String(syncMs) };
      const start = (id: string): NodeProcess => scratch.start({ id, cluster, env });
      const serve = async (phase: string, nodes: readonly NodeProcess[]): ReturnType<typeof settled> => {
        const startedAt = performance.now();
        const state = await settled(nodes, { voters: 3, ms: PHASE_MS });
        t.diagnostic(`${phase}: ${((performance.now() - startedAt) / 1_000).toFixed(1)} s`);
        await write(nodes, phase);
        return state;
      };

      const first = IDS.map(start);
      const { clusterId, leader } = await serve('creation', first);
      const survivors = first.filter(({ id }) => id !== leader);
      await kill(first.find(({ id }) => id === leader) as NodeProcess);
      await serve('failover', survivors);

      for (const node of survivors) node.signal('SIGTERM');
      for (const node of survivors) assert.equal((await node.ended).code, 0, node.output.slice(-2_000));
      const second = IDS.map(start);
      assert.equal((await serve('restart', second)).clusterId, clusterId);

      for (const node of survivors) {
        assert.ok(
          node.output.includes(`disk is slow: syncing the log in ${join(scratch.directory, node.id)}`),
          node.output,
        );
        assert.doesNotMatch(node.output, /open the Raft port/);
      }
    });
});
