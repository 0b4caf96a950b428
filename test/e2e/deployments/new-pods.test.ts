/**
 * Tests a cluster whose nodes are all deleted at the same time, as Kubernetes does. Each node returns with its disk, at
 * an address that is either new or belonged to another node.
 */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { describe, it } from 'node:test';
import { promisify } from 'node:util';
import { addressOf, namespaceOf, Namespaces, skipWithoutNamespaces } from '../support/network-namespaces.ts';
import { freshClusterName, FUNKCTL, type NodeProcess, Scratch } from '../support/node-process.ts';

const IDS = [1, 2, 3];
const run = promisify(execFile);

describe('pods that are all deleted at the same time', { skip: skipWithoutNamespaces() }, () => {
  it('return at different addresses as the same cluster, with its log and keys', async () => {
    using namespaces = new Namespaces(IDS.length, 'bare');
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    /**
     * Starts all nodes. `at` lists their three addresses, which are what a headless service's name would resolve to.
     */
    const startAll = (at: readonly number[]): NodeProcess[] =>
      IDS.map((id) => {
        const args = ['--join', at.map((one) => `${addressOf(one)}:7946`).join(), '--bootstrap-expect=3'];
        return scratch.start({
          id: `n${id}`,
          cluster,
          interface: null,
          netns: namespaceOf(namespaces.prefix, id),
          args,
        });
      });
    /** Runs `funkctl kv` in the first pod. */
    const kv = async (at: number, ...words: readonly string[]): Promise<string> => {
      const command = [process.execPath, FUNKCTL, '--endpoint', `${addressOf(at)}:7948`, 'kv', ...words];
      const asked = await run('ip', ['netns', 'exec', namespaceOf(namespaces.prefix, 1), ...command]);
      return asked.stdout.trim();
    };
    const newestMap = async (nodes: readonly NodeProcess[]): Promise<number> => {
      const lines = await Promise.all(nodes.map((node) => node.operationalUnder({ owners: 3 })));
      assert.ok(lines.length === 3);
      const maps = nodes.flatMap((node) => node.lines.filter(({ event }) => event === 'shardMapChanged'));
      return Math.max(...maps.map(({ fields }) => Number(fields['version'])));
    };

    for (const id of IDS) namespaces.plug(id, addressOf(id));
    const before = startAll(IDS);
    const version = await newestMap(before);
    await kv(1, 'put', 'kept', 'since before');
    for (const node of before) node.signal('SIGKILL');
    await Promise.all(before.map((node) => node.ended));

    const next = [2, 3, 14];
    // Go in reverse order, so that no address is assigned twice.
    for (const id of IDS.toReversed()) namespaces.readdress(id, addressOf(id), addressOf(next[id - 1] as number));
    const after = startAll(next);
    assert.ok((await newestMap(after)) > version, 'the log goes on');
    assert.equal(await kv(next[0] as number, 'get', 'kept'), 'since before');
    assert.deepEqual(
      after.flatMap(({ lines }) => lines.filter(({ event }) => event === 'clusterFounded')),
      [],
    );
  });
});
