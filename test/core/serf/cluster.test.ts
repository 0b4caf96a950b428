import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SerfWorld, type SerfNode } from './world.ts';

/** Returns each node's view of all members, as one string per node. */
function memberViews(nodes: readonly SerfNode[]): string[] {
  return nodes.map((node) =>
    node.serf
      .members()
      .map((member) => `${member.name}:${member.status}:${[...member.tags].join(';')}`)
      .sort()
      .join(' '),
  );
}

function assertAllSee(nodes: readonly SerfNode[], name: string, status: string | undefined): void {
  for (const node of nodes) assert.equal(node.statusOf(name), status, `${node.serf.name} of ${name}`);
}

describe('a network of Serf nodes', () => {
  for (const count of [1, 2, 3, 8, 20]) {
    it(`converges at size ${count}, with every node knowing every member's tags`, () => {
      const net = new SerfWorld(count);
      const nodes = Array.from({ length: count }, (_, i) => net.add(`n${i}`, { tags: new Map([['i', String(i)]]) }));
      const joins = nodes.slice(1).map((node) => ({ node, id: net.join(node, nodes[0] as SerfNode) }));
      net.run(5_000);
      for (const { node, id } of joins)
        assert.deepEqual(node.replies.get(id), { kind: 'joined', count: 1, errors: [] });
      assert.equal(new Set(memberViews(nodes)).size, 1);
      assert.equal(nodes[0]?.serf.members().length, count);
      for (const [i] of nodes.entries()) {
        for (const node of nodes) assert.equal(node.serf.member(`n${i}`)?.tags.get('i'), String(i));
      }
      assert.ok(nodes.every((node) => node.heard('memberJoined').length === count));
    });
  }

  it('reports a graceful leave as left rather than failed, and completes it once the intent has been sent', () => {
    const net = new SerfWorld(1);
    const nodes = net.cluster(5);
    const leaver = nodes[2] as SerfNode;
    const id = net.leave(leaver);
    net.run(50);
    assertAllSee(nodes, 'n3', 'leaving');
    assert.equal(leaver.replies.get(id), undefined);
    net.run(200);
    assert.deepEqual(leaver.replies.get(id), { kind: 'left' });
    assertAllSee(nodes, 'n3', 'left');
    for (const node of nodes) assert.deepEqual(node.heard('memberFailed'), []);
    net.kill(leaver);
    net.run(60_000);
    assertAllSee(
      nodes.filter((node) => node !== leaver),
      'n3',
      'left',
    );
  });

  it('notifies all 40 members of a leave within 250 ms', () => {
    const net = new SerfWorld(1);
    const nodes = net.cluster(40);
    const leaver = nodes[2] as SerfNode;
    const id = net.leave(leaver);
    net.run(250);
    assert.deepEqual(leaver.replies.get(id), { kind: 'left' });
    assertAllSee(nodes, 'n3', 'left');
  });

  it('lets a lone node leave immediately', () => {
    const net = new SerfWorld(1);
    const [node] = net.cluster(1) as [SerfNode];
    const id = net.leave(node);
    assert.deepEqual(node.replies.get(id), { kind: 'left' });
    const again = net.leave(node);
    assert.deepEqual(node.replies.get(again), { kind: 'left' });
    const join = net.join(node, node);
    assert.deepEqual(node.replies.get(join), { kind: 'refused', reason: 'this node is leaving' });
  });

  it('marks a killed node as failed, redials it, and readmits it under its name at the same address', () => {
    const net = new SerfWorld(4);
    const nodes = net.cluster(4);
    const rest = nodes.slice(0, 3);
    net.kill(nodes[3] as SerfNode);
    net.run(20_000);
    assertAllSee(rest, 'n4', 'failed');
    for (const node of rest) assert.equal(node.serf.stats.membersFailed, 1);
    const back = net.add('n4', { port: (nodes[3] as SerfNode).address.port });
    // The node is not asked to join, so the others must find it by redialing. Serf's reconnect rule makes this slow.
    net.run(600_000);
    assertAllSee([...rest, back], 'n4', 'alive');
    assert.equal(new Set(memberViews([...rest, back])).size, 1);
  });

  it('immediately readmits a failed or departed member at a new address', () => {
    for (const how of ['kill', 'leave'] as const) {
      const net = new SerfWorld(7);
      const nodes = net.cluster(4);
      const rest = nodes.slice(0, 3);
      if (how === 'leave') net.leave(nodes[3] as SerfNode);
      net.run(how === 'leave' ? 5_000 : 0);
      net.kill(nodes[3] as SerfNode);
      net.run(20_000);
      assertAllSee(rest, 'n4', how === 'leave' ? 'left' : 'failed');
      const back = net.add('n4', { port: 9_000 });
      net.join(back, nodes[0] as SerfNode);
      net.run(5_000);
      for (const node of [...rest, back]) {
        assert.equal(node.statusOf('n4'), 'alive', `${how}: ${node.serf.name}`);
        assert.equal(node.serf.member('n4')?.address.port, 9_000);
        assert.deepEqual(node.heard('nameConflict'), []);
      }
    }
  });

  it('readmits a member at a new address before its failure is detected, if its data ID is the same', () => {
    const net = new SerfWorld(9);
    const tags = (n: number): ReadonlyMap<string, string> =>
      new Map([
        ['fn.stamp', `dataId${n}`],
        ['fn.cid', 'c'],
        ['n', `${n}`],
      ]);
    const nodes = [1, 2, 3, 4].map((n) => net.add(`n${n}`, { tags: tags(n) }));
    for (const node of nodes.slice(1)) net.join(node, nodes[0] as SerfNode);
    net.run(3_000);
    // Apply a few updates, so that its incarnation is higher than that of the restarted process.
    for (let i = 0; i < 5; i++) {
      net.give(nodes[3] as SerfNode, { kind: 'setTags', tags: new Map([...tags(4), ['round', `${i}`]]) });
      net.run(500);
    }
    net.kill(nodes[3] as SerfNode);
    const back = net.add('n4', { port: 9_000, tags: tags(4) });
    net.join(back, nodes[0] as SerfNode);
    net.run(5_000);
    for (const node of [...nodes.slice(0, 3), back]) {
      assert.equal(node.statusOf('n4'), 'alive');
      assert.equal(node.serf.member('n4')?.address.port, 9_000, node.serf.name);
      assert.deepEqual(node.heard('nameConflict'), []);
      assert.deepEqual(node.heard('memberFailed'), []);
    }
    net.run(60_000);
    assertAllSee([...nodes.slice(0, 3), back], 'n4', 'alive');
  });

  it('readmits a node that restarted without its data, as soon as its old process is known to be unresponsive', () => {
    for (const loss of [0, 0.1]) {
      const net = new SerfWorld(12);
      net.loss = loss;
      const tags = (dataId: string): ReadonlyMap<string, string> => new Map([['fn.stamp', dataId]]);
      const nodes = [1, 2, 3, 4, 5].map((n) => net.add(`n${n}`, { tags: tags(`s${n}`) }));
      for (const node of nodes.slice(1)) net.join(node, nodes[0] as SerfNode);
      net.run(5_000);
      net.kill(nodes[4] as SerfNode);
      const back = net.add('n5', { port: 9_000, tags: tags('new') });
      net.join(back, nodes[0] as SerfNode);
      net.run(loss === 0 ? 2_500 : 6_000);
      for (const node of [...nodes.slice(0, 4), back]) {
        assert.equal(node.statusOf('n5'), 'alive', node.serf.name);
        assert.equal(node.serf.member('n5')?.address.port, 9_000, node.serf.name);
        assert.deepEqual(node.heard('memberFailed'), []);
      }
      net.run(40_000);
      assertAllSee([...nodes.slice(0, 4), back], 'n5', 'alive');
      for (const node of [...nodes, back]) assert.deepEqual(node.heard('nameLost'), []);
    }
  });

  it('17.3: stops the second of two live agents with the same name by a vote of the others, and keeps the first', () => {
    for (const seed of [21, 22, 23]) {
      const net = new SerfWorld(seed);
      const nodes = net.cluster(4);
      const twin = net.add('n2', { port: 9_000 });
      net.join(twin, nodes[0] as SerfNode);
      net.run(8_000);
      const [lost] = twin.events.filter((event) => event.kind === 'nameLost');
      assert.match(JSON.stringify(lost), /(\d) of \1 members voted for that process/);
      for (const node of nodes) {
        assert.deepEqual(node.heard('nameLost'), [], node.serf.name);
        assert.equal(node.serf.member('n2')?.address.port, nodes[1]?.address.port);
      }
    }
  });

  it('keeps the first of two processes with the same name, and reports the conflict', () => {
    const net = new SerfWorld(9);
    const tags = new Map([['fn.stamp', 'one']]);
    const nodes = [1, 2, 3].map((n) => net.add(`n${n}`, { tags }));
    for (const node of nodes.slice(1)) net.join(node, nodes[0] as SerfNode);
    net.run(3_000);
    const twin = net.add('n2', { port: 9_000, tags: new Map([['fn.stamp', 'two']]) });
    net.join(twin, nodes[0] as SerfNode);
    net.run(5_000);
    for (const node of nodes) {
      assert.equal(node.serf.member('n2')?.address.port, nodes[1]?.address.port);
      assert.ok(node.heard('nameConflict').length <= 1, 'one word, no flood');
      // The duplicate mistakes the real n2 for itself, so it gossips only to the other nodes.
      const hasSeen = node.events.some((event) => event.kind === 'nameConflict' && event.name === 'n2');
      assert.equal(hasSeen, node !== nodes[1], node.serf.name);
    }
  });

  it('force-leaves a failed node on all members, and forgets it when asked to prune', () => {
    const net = new SerfWorld(5);
    const nodes = net.cluster(5);
    const rest = nodes.slice(0, 4);
    const [first] = rest as [SerfNode];
    net.kill(nodes[4] as SerfNode);
    net.run(20_000);
    const forced = net.ask(first, (requestId) => ({ kind: 'forceLeave', requestId, node: 'n5', prune: false }));
    net.run(4_000);
    assert.deepEqual(first.replies.get(forced), { kind: 'done' });
    assertAllSee(rest, 'n5', 'left');
    net.ask(first, (requestId) => ({ kind: 'forceLeave', requestId, node: 'n5', prune: true }));
    net.run(4_000);
    assertAllSee(rest, 'n5', undefined);
    for (const node of rest) assert.deepEqual(node.heard('memberReaped'), ['n5']);
    net.run(60_000);
    assertAllSee(rest, 'n5', undefined);
    const own = net.ask(first, (requestId) => ({ kind: 'forceLeave', requestId, node: 'n1', prune: false }));
    assert.equal(first.replies.get(own)?.kind, 'refused');
  });

  it('cannot force-leave a live node, which refutes the leave', () => {
    const net = new SerfWorld(6);
    const nodes = net.cluster(5);
    net.ask(nodes[0] as SerfNode, (requestId) => ({ kind: 'forceLeave', requestId, node: 'n4', prune: true }));
    net.run(10_000);
    assertAllSee(nodes, 'n4', 'alive');
    net.kill(nodes[3] as SerfNode);
    net.run(20_000);
    assertAllSee(
      nodes.filter((_, i) => i !== 3),
      'n4',
      'failed',
    );
  });

  it('propagates a tag change and reports the update', () => {
    const net = new SerfWorld(8);
    const nodes = net.cluster(8);
    net.give(nodes[5] as SerfNode, { kind: 'setTags', tags: new Map([['role', 'db']]) });
    // Gossip alone misses one node in a hundred, but the next push/pull reaches it.
    net.run(40_000);
    for (const node of nodes) {
      assert.deepEqual(node.serf.member('n6')?.tags, new Map([['role', 'db']]));
      assert.deepEqual(node.heard('memberUpdated'), ['n6']);
    }
  });

  it('recovers automatically from a partition in which each half saw the other fail', () => {
    const net = new SerfWorld(10);
    const nodes = net.cluster(6);
    const half = new Set(nodes.slice(0, 3));
    net.isCut = (from, to) => half.has(from) !== half.has(to);
    net.run(60_000);
    assertAllSee(nodes.slice(0, 3), 'n6', 'failed');
    net.isCut = () => false;
    net.run(300_000);
    for (const node of nodes) assertAllSee(nodes, node.serf.name, 'alive');
  });

  it('declares no member failed under 20% packet loss', () => {
    const net = new SerfWorld(11);
    const nodes = net.cluster(10);
    net.loss = 0.2;
    net.run(180_000);
    for (const node of nodes) assert.deepEqual(node.heard('memberFailed'), []);
  });

  it('rejects nodes that fail the merge filter, and keeps them out of all member tables', () => {
    const net = new SerfWorld(12);
    const mergeFilter = (tags: ReadonlyMap<string, string>, name: string): string | undefined =>
      tags.get('cluster') === 'b' ? `${name} belongs to b` : undefined;
    const ours = [1, 2, 3].map((n) => net.add(`n${n}`, { mergeFilter, tags: new Map([['cluster', 'a']]) }));
    for (const node of ours.slice(1)) net.join(node, ours[0] as SerfNode);
    net.run(2_000);
    const plain = net.add('plain');
    net.join(plain, ours[0] as SerfNode);
    const foreign = net.add('foreign', { tags: new Map([['cluster', 'b']]) });
    net.join(foreign, ours[0] as SerfNode);
    net.run(5_000);
    assertAllSee(ours, 'plain', 'alive');
    assertAllSee(ours, 'foreign', undefined);
    assert.ok(ours[0]?.events.some((event) => event.kind === 'mergeRefused' && event.reason.includes('belongs to b')));
    // A node that accepts everyone does not act as a bridge for the foreign node.
    net.join(foreign, plain);
    net.run(60_000);
    assertAllSee(ours, 'foreign', undefined);
  });

  it('rejects names with characters other than letters, digits, dashes and dots, if validation is enabled', () => {
    const net = new SerfWorld(15);
    const strict = net.add('n1', { config: { validatesNames: true } });
    const lenient = net.add('n2');
    for (const name of ['web-1.example', 'a_b', 'a b']) net.join(net.add(name), lenient);
    net.run(2_000);
    net.join(lenient, strict);
    net.join(net.add('n3'), strict);
    net.run(60_000);
    assertAllSee([strict], 'n3', 'alive');
    for (const name of ['a_b', 'a b']) {
      assertAllSee([lenient], name, 'alive');
      assertAllSee([strict], name, undefined);
    }
  });

  it('tracks when a member was first seen and when it was last heard from', () => {
    const net = new SerfWorld(13);
    const nodes = net.cluster(3);
    const [first] = nodes as [SerfNode];
    net.run(30_000);
    assert.ok((first.serf.knownSince('n2') ?? Number.POSITIVE_INFINITY) < 1_000);
    assert.ok(net.now - (first.serf.lastHeard('n2') ?? 0) < 3_000);
    net.kill(nodes[1] as SerfNode);
    net.run(30_000);
    assert.equal(first.serf.knownSince('n2'), undefined);
    assert.ok(net.now - (first.serf.lastHeard('n2') ?? 0) >= 30_000);
    assert.equal(first.serf.lastHeard('nobody'), undefined);
  });

  it('reaps failed and departed members after their timeouts', () => {
    const net = new SerfWorld(14);
    const config = { reconnectTimeoutMs: 60_000, tombstoneTimeoutMs: 90_000 };
    const nodes = net.cluster(4, { config });
    net.leave(nodes[3] as SerfNode);
    net.run(5_000);
    net.kill(nodes[3] as SerfNode);
    net.kill(nodes[2] as SerfNode);
    net.run(30_000);
    const rest = nodes.slice(0, 2);
    assertAllSee(rest, 'n3', 'failed');
    assertAllSee(rest, 'n4', 'left');
    net.run(65_000);
    assertAllSee(rest, 'n3', undefined);
    net.run(60_000);
    assertAllSee(rest, 'n4', undefined);
    for (const node of rest) assert.deepEqual(node.heard('memberReaped').sort(), ['n3', 'n4']);
  });

  it('behaves identically for the same seed', () => {
    const run = (seed: number): string => {
      const net = new SerfWorld(seed);
      net.loss = 0.1;
      const nodes = net.cluster(5);
      net.kill(nodes[1] as SerfNode);
      net.run(20_000);
      return net.trace.join('\n');
    };
    assert.equal(run(3), run(3));
    assert.notEqual(run(3), run(4));
  });
});
