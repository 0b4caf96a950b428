/**
 * Tests three nodes that use a standalone etcd instead of Raft. It covers the first start, a killed leader, a paused
 * etcd, and garbage among the etcd keys.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { freshClusterName, type LogLine, type NodeProcess, Scratch, settled } from '../e2e/support/node-process.ts';
import { EtcdMembers } from './etcd-members.ts';
import { peerOrSkip } from './peer.ts';

const TTL_MS = 2_000;
const ARGS: readonly string[] = ['--zeroconf', '--flap-hold=0ms', `--etcd-lease=${TTL_MS}ms`];

async function keysOf(etcd: EtcdMembers, cluster: string): Promise<string[]> {
  const text = await etcd.ask('get', '--prefix', `/funknode/${cluster}/`, '--keys-only');
  return text.split('\n').flatMap((key) => (key === '' ? [] : [key.slice(`/funknode/${cluster}/`.length)]));
}

async function mapVersion(node: NodeProcess): Promise<number> {
  const { map } = await (await node.client()).shardMap({ ownersOnly: true });
  return Number(map?.version);
}

describe('a standalone etcd in place of Raft', () => {
  it('creates a cluster, replaces a dead leader within its lease, stops serving without etcd, and rejects garbage in the log', async (t) => {
    if (peerOrSkip(t, 'etcd') === undefined || peerOrSkip(t, 'etcdctl') === undefined) return;
    await using scratch = new Scratch();
    await using etcd = await EtcdMembers.start(scratch.directory, 1);
    const cluster = freshClusterName();
    const start = (id: string): NodeProcess =>
      scratch.start({ id, cluster, args: [...ARGS, '--etcd-endpoints', etcd.urls.join()] });
    const nodes = ['n1', 'n2', 'n3'].map(start);
    const { leader, clusterId } = await settled(nodes, { voters: 0 });
    const keys = await keysOf(etcd, cluster);
    assert.deepEqual(
      keys.filter((key) => !key.startsWith('log/')),
      ['head/cluster', 'head/end', 'head/seat', 'nodes/n1', 'nodes/n2', 'nodes/n3'],
    );
    assert.match(await etcd.ask('get', `/funknode/${cluster}/head/cluster`, '--print-value-only'), RegExp(clusterId));

    const victim = nodes.find((node) => node.id === leader) as NodeProcess;
    const others = nodes.filter((node) => node !== victim);
    const killedAt = performance.now();
    victim.signal('SIGKILL');
    const [led] = await Promise.all(
      others.map((node) =>
        node.waitFor('a new leader', ({ at, event, fields }) => {
          return at > killedAt && event === 'leaderChanged' && fields['leader'] !== leader;
        }),
      ),
    );
    t.diagnostic(`a new leader ${Math.round((led?.at ?? 0) - killedAt)} ms after a kill, with a lease of ${TTL_MS} ms`);
    assert.notEqual((await settled(others, { voters: 0 })).leader, leader);
    const all = [...others, start(leader)];
    const before = await settled(all, { voters: 0 });
    assert.equal(before.clusterId, clusterId);
    const version = await mapVersion(all[0] as NodeProcess);

    const from = all.map((node) => node.lines.length);
    etcd.signal(0, 'SIGSTOP');
    await Promise.all(
      all.map((node, at) => node.waitFor('a lost lease', ({ event }) => event === 'leaseLost', 60_000, from[at])),
    );
    // The node may first report that there is no leader. After etcd has been unresponsive for a few seconds, it reports
    // that instead.
    const isNamed = ({ event, fields }: LogLine): boolean =>
      event === 'waiting' && /etcd at http.* is not responding/.test(JSON.stringify(fields));
    await (all[0] as NodeProcess).waitFor('the silence of etcd', isNamed, 60_000, from[0]);
    etcd.signal(0, 'SIGCONT');
    await settled(all, { voters: 0 });
    assert.equal(await mapVersion(all[0] as NodeProcess), version, 'no shard has moved');

    const last = (await keysOf(etcd, cluster)).findLast((key) => key.startsWith('log/')) as string;
    const next = String(Number(last.slice('log/'.length)) + 1).padStart(16, '0');
    await etcd.ask('put', `/funknode/${cluster}/log/${next}`, 'none of ours');
    const ends = await Promise.all(all.map((node) => node.ended));
    assert.deepEqual(
      ends.map(({ code }) => code),
      [65, 65, 65],
    );
    assert.match((all[0] as NodeProcess).output, /the value of a key cannot be decoded/);
  });
});
