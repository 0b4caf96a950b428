/** Compares the metrics of real nodes with the actions that the test performed. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import { until } from '../../support/until.ts';
import { freshClusterName, type NodeProcess, Scratch, settled } from '../support/node-process.ts';

const IDS: readonly string[] = ['n1', 'n2', 'n3'];
/** The number of clock ticks per second, which is the unit of CPU times in `/proc`. */
const TICKS_PER_SECOND = 100;

async function read(node: NodeProcess, path: string): Promise<string> {
  return (await fetch(`http://${await node.endpoint('ep.http')}${path}`)).text();
}

async function numbers(node: NodeProcess): Promise<(name: string) => number> {
  const text = await read(node, '/metrics');
  const values = new Map(text.split('\n').map((line) => [line.slice(0, line.lastIndexOf(' ')), line] as const));
  return (name) => Number(values.get(name)?.split(' ').at(-1));
}

async function scraped(node: NodeProcess): Promise<string[]> {
  const targets = JSON.parse(await read(node, '/sd')) as { readonly labels: { readonly node: string } }[];
  return targets.map(({ labels }) => labels.node);
}

/** Returns the user and system CPU time that the process has used, according to the kernel. */
function processorSeconds(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8')
    .replace(/^.*\) /, '')
    .split(' ');
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
}

describe('the metrics of a running cluster', () => {
  it('count the events on each node, and list failed members as targets even after a restart', async () => {
    await using scratch = new Scratch();
    const cluster = freshClusterName();
    const start = (id: string): NodeProcess => scratch.start({ id, cluster, args: ['--zeroconf'] });
    const nodes = IDS.map(start);
    const { leader } = await settled(nodes);
    const led = nodes.find(({ id }) => id === leader) as NodeProcess;
    const client = await led.client();
    await client.stepDown({});
    await until('another leads', async () => (await settled(nodes)).leader !== leader || 'it does not', 30_000);

    let committed = 0;
    for (const node of nodes) {
      const before = processorSeconds(node.pid);
      const value = await numbers(node);
      assert.ok(value('process_cpu_seconds_total') >= before - 0.1, 'counted from the start of the process');
      assert.equal(value('funknode_discovery_nodes'), 2);
      assert.equal(value('funknode_node_state_entries_total{state="Starting"}'), 1);
      const hasLed = value('funknode_raft_elections_won_total') > 0;
      for (const name of ['proposals', 'commits', 'shards_moved', 'grants_given'])
        if (!hasLed) assert.equal(value(`funknode_sharding_${name}_total`), 0, `${node.id} has never led: ${name}`);
      committed += value('funknode_sharding_commits_total');
    }
    const maps = nodes.map(({ lines }) => lines.filter(({ event }) => event === 'shardMapChanged').length);
    assert.equal(committed, Math.max(...maps), 'each map is counted by one node');

    const [first, second, third] = nodes as [NodeProcess, NodeProcess, NodeProcess];
    third.signal('SIGKILL');
    await first.waitFor('a death', ({ event }) => event === 'memberFailed');
    assert.deepEqual(await scraped(first), IDS, 'up == 0 needs a target');
    // The node writes the members' addresses to disk within seconds.
    first.signal('SIGTERM');
    await first.ended;
    second.signal('SIGKILL');
    await second.ended;
    const back = start('n1');
    const taken = await back.endpoint('ep.http');
    const others = [second, third];
    const addresses = await Promise.all(others.map((node) => node.endpoint('ep.http')));
    // A failed member is not a target if another member has taken its address.
    const missing = others.filter((_, place) => addresses[place] !== taken).map(({ id }) => id);
    assert.deepEqual(await scraped(back), ['n1', ...missing], 'nobody has told it yet');
  });
});
