/**
 * Tests `funkctl` as users and scripts run it, against servers backed by fake nodes. Each command runs once in its own
 * process, and further runs share a process.
 */
// Command: npm run test:real
import assert from 'node:assert/strict';
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { after, before, describe, it } from 'node:test';
import { SeededRandom } from '../../src/base/random.ts';
import { JoinFailedError } from '../../src/api/handle-errors.ts';
import { Discovery } from '../../src/servers/discovery/discovery.ts';
import { FakeNodeHandle, fakeMember, fakeView } from '../fake-node-handle.ts';
import { type ClusterOfTwo, clusterOfTwo, type ServedNode, serve } from '../servers/management/cluster-of-two.ts';
import type { Ended } from '../tools/hosted-program.ts';
import { runHosted, PROGRAM, run, start } from './funkctl-program.ts';

/** A name that no running cluster uses. */
const NO_CLUSTER = `funkctl-test-${process.pid}`;

/** Splits a table into rows of cells. Cells are separated by at least one space. */
function rows(out: string): string[][] {
  return out
    .trimEnd()
    .split('\n')
    .map((line) => line.trim().split(/\s+/));
}

describe('funkctl: read-only commands', () => {
  let cluster: ClusterOfTwo;
  before(async () => {
    cluster = await clusterOfTwo();
  });
  after(() => cluster[Symbol.asyncDispose]());
  const ask = (...args: string[]): Promise<Ended> => run(['-e', cluster.follower.address, ...args]);
  const askHosted = (...args: string[]): Promise<Ended> => runHosted(['-e', cluster.follower.address, ...args]);

  it('status: prints an aligned list', async () => {
    const { code, out, err } = await ask('status');
    assert.deepEqual([code, err], [0, '']);
    const lines = new Map(
      out
        .trimEnd()
        .split('\n')
        .map((line) => [line.slice(0, line.indexOf(':')), line.slice(line.indexOf(':') + 1).trim()]),
    );
    assert.equal(lines.get('Cluster name'), 'demo');
    assert.match(lines.get('Created at') ?? '', /^Tue, 14 Nov 2023 22:13:20 GMT \(\d+d \d+h ago\)$/);
    assert.deepEqual(
      ['Node ID', 'State', 'Role', 'Leader ID', 'Nodes', 'Shards'].map((name) => lines.get(name)),
      ['n2', 'Operational for 10s', 'Follower', 'n1', '3 Raft, 2 Serf', '100, 33 here'],
    );
    assert.match(lines.get('Your IP') ?? '', /^127\.0\.0\.1:\d+$/);
    const columns = new Set(
      out
        .trimEnd()
        .split('\n')
        .map((line) => /^[^:]*:\s+/.exec(line)?.[0].length),
    );
    assert.equal(columns.size, 1);
  });

  it('status: reports what the node is waiting for and what to do', async () => {
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n9', state: 'Voting' })));
    const nodes = [fakeView({ id: 'n1' }).id];
    const calm = await runHosted(['-e', node.address, 'status']);
    assert.match(calm.out, /Voters: +3: 1 can fail\n/);
    const dead = node.handle
      .view()
      .members.map((one) => (one.name === 'n3' ? { ...one, status: 'failed' as const } : one));
    node.handle.change({ members: dead });
    const one = await runHosted(['-e', node.address, 'status']);
    assert.match(one.out, /Voters: +3: 1 is down \(n3\), and no further failure can be tolerated\n/);
    node.handle.change({ waiting: { reason: 'quorum', nodes, since: 57_000, advice: 'start n1 again' } });
    const { code, out } = await runHosted(['-e', node.address, 'status']);
    assert.equal(code, 0);
    assert.match(out, /Voters: +3: 1 missing, no majority\n/);
    assert.match(out, /Waiting for: +a quorum of voters: n1 \(3s\); start n1 again\n/);
    assert.match(out, /Leader ID: +none\n/);
    await node.server.close();
  });

  it('nodes: marks the leader with a star, and then names the reporting node and the leader', async () => {
    const { code, out } = await ask('nodes');
    assert.equal(code, 0);
    const expected = [
      '  Node ID Raft  Serf',
      '* n1      Voter alive',
      '  n2      Voter alive',
      '  n3      Voter failed',
      '',
      'Reporting node: n2   Leader node: n1',
      '',
    ];
    assert.equal(out, expected.join('\n'));
  });

  it('nodes: fails with advice if the cluster is not Operational', async () => {
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n1', state: 'Voting' })));
    const { code, out, err } = await run(['-e', node.address, '--timeout', '2s', 'nodes']);
    await node.server.close();
    assert.deepEqual([code, out], [1, '']);
    assert.match(err, /^funkctl: .* has no leader: an election may be under way/);
  });

  it('members: prints name, role, age, state, address and heartbeat, plus gossip addresses and tags on request', async () => {
    const { out } = await ask('members');
    assert.deepEqual(rows(out), [
      ['NAME', 'ROLE', 'AGE', 'STATE', 'API-ADDR', 'HEARTBEAT'],
      ['n1', 'Leader', '50s', 'alive', cluster.leader.address, '0.5s'],
      ['n2', 'Follower', '50s', 'alive', cluster.follower.address, '0.0s'],
      ['n3', 'Follower', '50s', 'failed', '-', '0.5s'],
    ]);
    const tagged = rows((await askHosted('members', '--tags')).out);
    assert.deepEqual(tagged[0]?.slice(-2), ['ADDRESS', 'TAGS']);
    assert.match(tagged[3]?.at(-1) ?? '', /ep\.raft=10\.0\.0\.3:7947,/);
  });

  it('members: explains why an eligible node is not a voter', async () => {
    const members = [{ name: 'n1' }, { name: 'n2', raft: 'Staging' as const }];
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n1', members })));
    const { out, err } = await runHosted(['-e', node.address, 'members']);
    assert.equal(rows(out)[2]?.[1], 'NonVoter');
    assert.match(err, /may be stale\.\nWaiting to become voters: n2\. .* odd, .*another node must join.*\n$/);
    const nobodyVotes = members.map((member) => ({ ...member, raft: 'Staging' as const }));
    node.handle.change({ ...fakeView({ id: 'n1', members: nobodyVotes }), role: 'NonVoter' });
    assert.doesNotMatch((await runHosted(['-e', node.address, 'members'])).err, /Waiting/);
    await node.server.close();
  });

  it('members: shows a voter that gossip has not seen yet as unknown, not as removed', async () => {
    const view = fakeView({ id: 'n1' });
    const node = await serve(
      new FakeNodeHandle({ ...view, members: view.members.filter(({ name }) => name === 'n1') }),
    );
    const { out } = await runHosted(['-e', node.address, 'members']);
    assert.deepEqual(rows(out)[2], ['n2', 'Follower', '-', 'unknown', '-', '-']);
    await node.server.close();
  });

  it('members: escapes terminal control characters in peer names', async () => {
    const view = fakeView({ id: 'n1', members: [{ name: 'n1' }] });
    const evil = { ...fakeMember({ name: 'n2' }), name: 'a\u001b[2Jb\r' };
    const node = await serve(new FakeNodeHandle({ ...view, members: [...view.members, evil] }));
    const { out } = await runHosted(['-e', node.address, 'members']);
    assert(!out.includes('\u001b') && !out.includes('\r'));
    assert(out.includes('a\\x1b[2Jb\\x0d'));
    await node.server.close();
  });

  it('endpoints: prints a tree, a table, name=value pairs or JSON grouped by node', async () => {
    const tree = (await ask('endpoints', '--filter', 'ep.raft')).out;
    const rule = '-'.repeat(48);
    assert.equal(
      tree,
      `${rule}\nNode: n1, Service: demo\n  \\- ep.raft -> 10.0.0.1:7947\n${rule}\nNode: n2, Service: demo\n  \\- ep.raft -> 10.0.0.2:7947\n`,
    );
    assert.match(
      (await askHosted('endpoints')).out,
      /\n {2}\|- ep\.raft -> 10\.0\.0\.1:7947\n {2}\\- ep\.serf -> 127\.0\.0\.1:7946\n/,
    );
    assert.deepEqual(rows((await askHosted('endpoints', 'serf', '--format=plain')).out), [
      ['Node', 'Service', 'Name', 'Endpoint', 'Health'],
      ['n1', 'demo', 'ep.serf', '127.0.0.1:7946', 'healthy'],
      ['n2', 'demo', 'ep.serf', '127.0.0.1:7946', 'healthy'],
    ]);
    assert.equal(
      (await askHosted('endpoints', 'serf', '--format', 'namevalue', '--show-inactive')).out,
      'n1.demo.ep.serf=127.0.0.1:7946\nn2.demo.ep.serf=127.0.0.1:7946\nn3.demo.ep.serf=10.0.0.3:7946\n',
    );
    const json = {
      nodeId: 'n1',
      service: 'demo',
      endpoints: [{ name: 'ep.raft', listenAddress: '10.0.0.1:7947', health: 'healthy' }],
    };
    assert.deepEqual(JSON.parse((await askHosted('endpoints', 'raft', '--format=json')).out).n1, json);
    assert.equal((await askHosted('endpoints', '--service', 'other')).out, '');
  });

  it('shards: prints the count and percentage per node, and then the total', async () => {
    const { code, out } = await ask('shards');
    assert.equal(code, 0);
    const expected = [
      'Node ID Shards Percent',
      'n1      34     (34.0%)',
      'n2      33     (33.0%)',
      'n3      33     (33.0%)',
      '',
      'Reporting node: n2    Total shards: 100',
      '',
    ];
    assert.equal(out, expected.join('\n'));
  });

  it('prints JSON with stable field names for every command', async () => {
    const keys = async (...args: string[]): Promise<string[]> => {
      const { code, out } = await askHosted(...args, '--json');
      assert.equal(code, 0);
      return Object.keys(JSON.parse(out)).sort();
    };
    assert.deepEqual(await keys('nodes'), ['leaderId', 'nodeId', 'nodes']);
    assert.deepEqual(await keys('members'), ['leaderId', 'members', 'nodeId']);
    assert.deepEqual(await keys('shards'), [
      'committedAt',
      'nextShardCount',
      'nodeId',
      'owners',
      'pendingVersion',
      'shardCount',
      'version',
    ]);
    assert.deepEqual(await keys('endpoints', 'raft'), ['n1', 'n2']);
    const status = JSON.parse((await askHosted('--json', 'status')).out);
    assert.equal(status.state, 'Operational');
    assert.equal(status.endpoints['ep.clusterfunk.management'], cluster.follower.address);
    const members = JSON.parse((await askHosted('members', '--json')).out);
    assert.equal(members.members[0].tags['ep.raft'], '10.0.0.1:7947');
  });
});

describe('funkctl: administrative commands', () => {
  it('adds and removes a node given as a positional argument or with clusterfunk’s flag', async () => {
    for (const flag of [[], ['-N'], ['--id']]) {
      const joiner = { name: 'n4', raft: '', tags: { 'ep.raft': '10.0.0.4:7947' } } as const;
      await using cluster = await clusterOfTwo([joiner]);
      const endpoint = ['--endpoint', cluster.follower.address];
      const give = flag.length === 0 ? run : runHosted;
      const added = await give([...endpoint, 'node', 'add', ...flag, 'n4']);
      assert.deepEqual(added, { code: 0, out: 'Node n4 added to cluster\n', err: '' });
      const removed = await give(['node', 'rm', ...flag, 'n4', '-z', ...endpoint]);
      assert.deepEqual(removed, { code: 0, out: 'Node n4 removed from cluster\n', err: '' });
    }
  });

  it('makes the leader step down, and names the old and new leaders', async () => {
    await using cluster = await clusterOfTwo();
    const { code, out } = await run(['-e', cluster.follower.address, 'step-down']);
    assert.deepEqual([code, out], [0, 'Leader node n1 has stepped down\nLeader node n2 has taken over\n']);
  });

  it('drains the connected node or a named node', async () => {
    await using cluster = await clusterOfTwo();
    assert.equal((await run(['-e', cluster.follower.address, 'drain', 'n1'])).out, 'Node n1 is drained\n');
    assert.equal(cluster.leader.handle.view().state, 'Draining');
    assert.equal(cluster.follower.handle.view().state, 'Operational');
    const json = await runHosted(['-e', cluster.follower.address, 'drain', '--json']);
    assert.deepEqual(JSON.parse(json.out), { nodeId: 'n2', drained: true });
    const unknown = await runHosted(['-e', cluster.follower.address, 'drain', 'nobody']);
    assert.deepEqual([unknown.code, unknown.out], [1, '']);
  });

  it('joins the given addresses', async () => {
    await using cluster = await clusterOfTwo();
    const { code, out } = await run(['-e', cluster.leader.address, 'join', '10.9.9.9:7946', '10.9.9.8']);
    assert.deepEqual([code, out], [0, '2 of 2 addresses responded\n']);
    cluster.leader.handle.answers.join = ({ addresses: [address] }) => {
      if (address?.host === '10.9.9.9') return 1;
      throw new JoinFailedError(`${address?.host}:7946: connect ECONNREFUSED`);
    };
    const join = (...addresses: string[]): Promise<Ended> =>
      runHosted(['-e', cluster.leader.address, 'join', ...addresses]);
    const refused = '10.9.9.8:7946: connect ECONNREFUSED';
    const some = await join('10.9.9.9', '10.9.9.8');
    assert.deepEqual(some, { code: 0, out: '1 of 2 addresses responded\n', err: `${refused}\n` });
    assert.deepEqual(await join('10.9.9.8'), { code: 1, out: '', err: `funkctl: ${refused}\n` });
    const before = cluster.leader.handle.calls.length;
    const wrong = await join('10.9.9.9', '10.9.9.8:0');
    assert.deepEqual([wrong.code, cluster.leader.handle.calls.length], [1, before], 'nothing was sent');
  });
});

describe('funkctl: exit codes', () => {
  let cluster: ClusterOfTwo;
  before(async () => {
    cluster = await clusterOfTwo();
  });
  after(() => cluster[Symbol.asyncDispose]());

  const oneLine = (err: string): void => assert.match(err, /^funkctl: [^\n]+\n$/);

  it('1: the request was rejected', async () => {
    const { code, out, err } = await run(['-e', cluster.leader.address, 'node', 'add', 'n1']);
    assert.deepEqual([code, out, err], [1, '', 'funkctl: node n1 is already a voter\n']);
  });

  it('shortens a huge argument that an error quotes', async () => {
    const huge = 'x'.repeat(50_000);
    for (const words of [
      [huge],
      ['status', '--timeout', huge],
      ['events', '--kind', huge],
      ['check', '--ca-file', huge],
    ]) {
      const { code, out, err } = await run(['-e', cluster.leader.address, ...words]);
      assert.notEqual(code, 0);
      assert.match(out + err, /characters omitted/);
      assert.ok(out.length + err.length < 1_000);
    }
  });

  it('2: invalid usage, with a hint about the correct usage', async () => {
    const wrong = [
      ['nosuchverb'],
      ['status', '--nosuch'],
      ['node', 'add'],
      ['join'],
      ['keys', 'use'],
      ['keys', 'forge', 'AA=='],
      ['endpoints', '--format=xml'],
      ['--timeout=soon', 'status'],
      ['-z=perhaps', 'status'],
      [],
      ['-e', 'no:port', 'status'],
    ];
    // Both Commander and funkctl itself can exit with this code, so the first and last cases run in their own process.
    for (const [at, args] of wrong.entries()) {
      const { code, out, err } = await (at === 0 || at === wrong.length - 1 ? run : runHosted)(args);
      assert.deepEqual([code, out], [2, ''], args.join(' '));
      assert(err.length > 0);
    }
  });

  it('3: no node responds', async () => {
    const dead = await run(['-e', '127.0.0.1:1', 'status']);
    assert.deepEqual([dead.code, dead.out], [3, '']);
    oneLine(dead.err);
    const none = await runHosted(['-n', NO_CLUSTER, '--interface', '127.0.0.1', '-z=false', 'status']);
    assert.equal(none.code, 3);
    oneLine(none.err);
    assert.match(none.err, /--endpoint/);
  });

  it('3: a different service listens on the port, and the process does not hang', async () => {
    const sockets: Socket[] = [];
    const mute = createServer((socket) => sockets.push(socket.on('error', () => undefined)));
    await once(mute.listen(0, '127.0.0.1'), 'listening');
    const { port } = mute.address() as { port: number };
    const { code, err } = await run(['-e', `127.0.0.1:${port}`, '--timeout', '300ms', 'status']);
    assert.equal(code, 3);
    oneLine(err);
    for (const socket of sockets) socket.destroy();
    mute.close();
  });

  it('4: the request times out', async () => {
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n1' })), { stopGraceMs: 1 });
    node.handle.answers.drain = () => new Promise(() => undefined);
    // The node loads its request handlers on the first connection.
    await runHosted(['-e', node.address, 'status']);
    const { code, err } = await run(['-e', node.address, '--timeout', '3s', 'drain']);
    await node.server.close();
    assert.equal(code, 4);
    // If the node reports its cluster's state in time, `funkctl` prints that instead of the timeout.
    assert.match(err, /^(?:n1: 34 shards left\n)?funkctl: [^\n]+ (?:did not respond in time|has no leader: [^\n]+)\n$/);
  });

  it('0: help and version, which do not load unneeded modules', async () => {
    const help = await run(['--help']);
    assert.equal(help.code, 0);
    for (const verb of [
      'status',
      'nodes',
      'members',
      'endpoints',
      'shards',
      'watch',
      'node',
      'step-down',
      'drain',
      'join',
      'keys',
      'keygen',
      'diag',
    ]) {
      assert.match(help.out, new RegExp(`^  ${verb}\\b`, 'm'));
    }
    assert.match((await run(['--version'])).out, /^\d+\.\d+\.\d+\n$/);
    const traced = await new Promise<string>((resolve) => {
      const code = `process.argv = [process.argv[0], ${JSON.stringify(PROGRAM)}, '--help'];
        require('node:module').registerHooks({ load: (url, context, next) => (console.error(url), next(url, context)) });
        import(${JSON.stringify(PROGRAM)});`;
      const child = spawn(process.execPath, ['-e', code]);
      let err = '';
      child.stderr.on('data', (chunk) => {
        err += chunk;
      });
      child.on('close', () => resolve(err));
    });
    assert.match(traced, /commander/);
    assert.doesNotMatch(traced, /grpc-js|protobufjs|multicast-dns/);
  });

  it('2: extra arguments and the value of an unknown option, which are not printed', async () => {
    for (const args of [
      ['keys', 'install', 'old-secret', 'new\nsecret'],
      ['status', '--user', 'root:my', 'secret'],
    ]) {
      const { code, err } = await run(args);
      assert.equal(code, 2);
      assert.match(err, /^error: too many arguments .* but got \d\.\n\(See "funkctl /);
      assert.doesNotMatch(err, /secret/);
    }
    assert.match((await run(['status', "--usr=root:it's"])).err, /^error: unknown option '--usr'\n/);
  });
});

describe('funkctl: finding a node', () => {
  it('uses FUNKCTL_ENDPOINT, but prefers --endpoint', async () => {
    await using cluster = await clusterOfTwo();
    const env = { FUNKCTL_ENDPOINT: cluster.follower.address };
    assert.equal(JSON.parse((await run(['status', '--json'], env)).out).nodeId, 'n2');
    const named = await runHosted(['status', '--json', '-e', cluster.leader.address], env);
    assert.equal(JSON.parse(named.out).nodeId, 'n1');
  });

  it('discovers a node by mDNS, skipping dead ones', async () => {
    const clusterName = NO_CLUSTER;
    const view = { ...fakeView({ id: 'n2', leader: 'n2' }), clusterName };
    const node: ServedNode = await serve(new FakeNodeHandle(view));
    const on = { address: '127.0.0.1', name: 'lo' };
    const announce = async (nodeId: string, port: number): Promise<Discovery> => {
      const random = new SeededRandom(port);
      const discovery = new Discovery({ interface: on, clusterName, nodeId, random });
      discovery.announce({ mgmt: { host: '127.0.0.1', port } });
      await discovery.start();
      return discovery;
    };
    const dead = await announce('n1', 1);
    const alive = await announce('n2', node.server.endpoint.port);
    const options = ['--interface', '127.0.0.1', '--cluster-name', clusterName];
    const { code, out, err } = await run([...options, 'status', '--json']);
    assert.equal(err, '');
    assert.deepEqual([code, JSON.parse(out).nodeId], [0, 'n2']);
    const diag = rows((await run([...options, '--timeout', '1s', 'diag'])).out);
    assert.deepEqual(diag[0], ['Instance', 'HostName', 'Port', 'IPv4', 'IPv6']);
    assert.deepEqual(
      diag.slice(1).map(([instance, , port, ip]) => [instance, port, ip]),
      [
        [`${clusterName}_mgmt_n1`, '1', '127.0.0.1'],
        [`${clusterName}_mgmt_n2`, String(node.server.endpoint.port), '127.0.0.1'],
      ],
    );
    await Promise.all([dead.stop(), alive.stop()]);
    const none = await runHosted([...options, 'status']);
    assert.deepEqual([none.code, none.out], [3, '']);
    assert.match(none.err, /mDNS/);
    await node.server.close();
  });
});

describe('funkctl watch', () => {
  /** Yields the child's output lines as they arrive. */
  async function* linesOf(child: ChildProcessWithoutNullStreams): AsyncGenerator<string, void, undefined> {
    let rest = '';
    for await (const chunk of child.stdout) {
      const parts = (rest + String(chunk)).split('\n');
      rest = parts.pop() ?? '';
      yield* parts;
    }
  }

  async function until(lines: AsyncGenerator<string, void, undefined>, wanted: RegExp): Promise<string> {
    for (;;) {
      const { value } = await lines.next();
      assert(typeof value === 'string', `the watch ended before ${wanted}`);
      if (wanted.test(value)) return value;
    }
  }

  it('prints the current state and then one line per change, and exits cleanly when interrupted', async () => {
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })));
    const child = start(['-e', node.address, 'watch']);
    const lines = linesOf(child);
    await until(lines, /^\d\d:\d\d:\d\d node n1 of demo: Operational, Leader, term 3, leader n1$/);
    await until(lines, /member n3 alive, Follower, 10\.0\.0\.3:7946$/);
    await until(lines, /shard map 40 \(100 shards\): n1 34, n2 33, n3 33$/);
    node.handle.enter('Resharding');
    await until(lines, /state Operational -> Resharding$/);
    node.handle.change({
      members: node.handle.view().members.map((one) => (one.name === 'n3' ? { ...one, status: 'failed' } : one)),
    });
    node.handle.emit({ kind: 'warning', text: 'two clusters of one name' });
    await until(lines, /member n3 alive -> failed$/);
    await until(lines, /warning: two clusters of one name$/);
    child.kill('SIGINT');
    const [code] = (await once(child, 'exit')) as [number | null];
    assert.equal(code, 0);
    await node.server.close();
  });

  it('prints JSON lines, and includes the per-shard arrays only on request', async () => {
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })));
    for (const full of [false, true]) {
      const child = start(['-e', node.address, 'watch', '--json', ...(full ? ['--full'] : [])]);
      const lines = linesOf(child);
      const seen = new Map<string, Record<string, unknown>>();
      while (!seen.has('synced')) {
        const line = JSON.parse(await until(lines, /^\{/));
        assert.match(line.at, /^\d{4}-\d\d-\d\dT/);
        seen.set(line.kind, line);
      }
      assert.deepEqual([...seen.keys()], ['status', 'members', 'shardMap', 'synced']);
      const map = seen.get('shardMap')?.['shardMap'];
      assert(typeof map === 'object' && map !== null);
      assert.equal('ownerOf' in map, full);
      child.kill('SIGTERM');
      await once(child, 'exit');
    }
    await node.server.close();
  });

  it('exits with 3 when the node goes away, and with 0 when its output is closed', async () => {
    const node = await serve(new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })));
    const cut = start(['-e', node.address, 'watch']);
    await until(linesOf(cut), /shard map/);
    const piped = start(['-e', node.address, 'watch']);
    piped.stdout.destroy();
    while (node.server.stats().streams < 2 && piped.exitCode === null)
      await new Promise((resolve) => setTimeout(resolve, 20));
    node.handle.enter('Voting');
    const [pipedCode] = piped.exitCode === null ? ((await once(piped, 'exit')) as [number | null]) : [piped.exitCode];
    assert.equal(pipedCode, 0);
    const closed = once(cut, 'exit');
    await node.server.close();
    const [code] = (await closed) as [number | null];
    assert.equal(code, 3);
  });
});
