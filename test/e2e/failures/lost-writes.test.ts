/**
 * Tests real nodes that lose their unsynced writes, and a node whose disk fails one sync. See raft.md 11.5, P-53 and
 * testing.md 5.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { connectKv } from '../../../src/client.ts';
import { budget, IS_SOAK } from '../../budget.ts';
import { E2E_TIMEOUT_MS, freshClusterName, type NodeProcess, Scratch, settled } from '../support/node-process.ts';
import { kill } from '../support/program-runs.ts';
import { skipWithoutPreload, UnsyncedFolder } from '../support/unsynced.ts';

const ROUNDS: number = budget({ full: 1, long: 20 });
const WRITES = 60;
const CALL_MS = 3_000;
/** The number of the sync that fails. */
const FAILING_SYNC = 100;
/** The most batches of writes that the test adds to reach that sync. */
const MORE_BATCHES = 50;
const IDS = ['n1', 'n2', 'n3'] as const;

/** Writes up to `most` keys, one at a time, while any of the nodes is running. Returns the acknowledged keys. */
async function write(
  nodes: readonly NodeProcess[],
  prefix: string,
  most: number,
  onAcknowledged?: (count: number) => void,
): Promise<string[]> {
  const endpoints = await Promise.all(nodes.map((node) => node.endpoint('ep.clusterfunk.management')));
  const client = connectKv(endpoints);
  const acknowledged: string[] = [];
  const deadline = performance.now() + E2E_TIMEOUT_MS;
  for (let i = 0; i < most && nodes.some(({ isRunning }) => isRunning) && performance.now() < deadline; i++) {
    const key = `${prefix}-${i}`;
    const isDone = await client.put(key, key, { timeoutMs: CALL_MS }).then(
      () => true,
      () => false,
    );
    if (!isDone) continue;
    acknowledged.push(key);
    onAcknowledged?.(acknowledged.length);
  }
  await client.close();
  return acknowledged;
}

async function missing(node: NodeProcess, keys: readonly string[]): Promise<string[]> {
  const client = connectKv([await node.endpoint('ep.clusterfunk.management')]);
  const found = await Promise.all(
    keys.map(async (key) => [key, await client.get(key, { timeoutMs: 20_000 })] as const),
  );
  await client.close();
  return found.filter(([, kv]) => kv === undefined).map(([key]) => key);
}

function killAll(nodes: readonly NodeProcess[]): void {
  for (const node of nodes) node.signal('SIGKILL');
}

const skip = skipWithoutPreload();

describe('power failures that discard unsynced writes', { skip }, () => {
  it('lose no acknowledged write on three voters, and a voter whose sync fails exits with 74 without syncing again while the others continue', async (t) => {
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    const args = ['--zeroconf', '--shards', '30'];
    const folders = new Map(IDS.map((id) => [id, new UnsyncedFolder(join(scratch.directory, id), scratch.directory)]));
    const start = (id: (typeof IDS)[number], failAt?: number): NodeProcess =>
      scratch.start({ id, cluster, args, env: folders.get(id)?.env(failAt === undefined ? {} : { failAt }) ?? {} });
    let nodes = IDS.map((id) => start(id, id === 'n2' ? FAILING_SYNC : undefined));
    const { clusterId } = await settled(nodes, { voters: 3 });
    const acknowledged: string[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      const [first, second, third] = nodes as [NodeProcess, NodeProcess, NodeProcess];
      acknowledged.push(...(await write([first, third], `r${round}`, WRITES)));
      if (round === 0) {
        // A follower that lags syncs several writes at once, so the failing sync may need more of them.
        for (let more = 0; more < MORE_BATCHES && second.isRunning; more++)
          acknowledged.push(...(await write([first, third], `m${more}`, WRITES)));
        assert.equal(await second.exitCode(E2E_TIMEOUT_MS), 74, second.output.slice(-2_000));
        assert.match(second.output, /EIO/);
        assert.deepEqual(folders.get('n2')?.failures(), { failed: 1, triedAgain: 0 });
        assert.ok(acknowledged.length > WRITES / 2, `${acknowledged.length} writes were acknowledged`);
      }
      // Cut the power while writes are in progress.
      const cut = (count: number): void => {
        if (count === 20) setImmediate(() => killAll(nodes));
      };
      acknowledged.push(...(await write([first, third], `u${round}`, 1_000, cut)));
      await Promise.all(nodes.map((node) => node.exitCode(E2E_TIMEOUT_MS)));
      for (const [id, folder] of folders) t.diagnostic(`${id}: undone ${JSON.stringify(folder.cutPower())}`);
      nodes = IDS.map((id) => start(id));
      assert.equal((await settled(nodes, { voters: 3 })).clusterId, clusterId);
      assert.deepEqual(await missing(nodes[round % 3] as NodeProcess, acknowledged), []);
    }
    t.diagnostic(`${acknowledged.length} acknowledged writes are there`);
  });

  it('lose writes on a node whose disk only pretends to sync, which proves that the test detects losses', {
    skip: !IS_SOAK && 'runs in the soak',
  }, async (t) => {
    await using scratch = new Scratch();
    const folder = new UnsyncedFolder(join(scratch.directory, 'n1'), scratch.directory);
    const options = { id: 'n1', cluster: freshClusterName(), args: ['--bootstrap'], env: folder.env() };
    const honest = scratch.start(options);
    const { clusterId } = await settled([honest], { voters: 1 });
    await kill(honest);
    folder.cutPower();
    const lying = scratch.start({ ...options, env: folder.env({ lies: true }) });
    assert.equal((await settled([lying], { voters: 1 })).clusterId, clusterId);
    const acknowledged = await write([lying], 'k', 20);
    await kill(lying);
    t.diagnostic(`undone ${JSON.stringify(folder.cutPower())}`);
    const after = scratch.start({ ...options, env: folder.env() });
    await settled([after], { voters: 1 });
    assert.equal((await missing(after, acknowledged)).length, acknowledged.length);
    assert.equal(acknowledged.length, 20);
  });
});
