/** Tests tags that are too large for gossip, between simulated nodes. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { randomBelow, SeededRandom } from '../../../src/base/random.ts';
import { TAG_SET, TAG_DATA_ID } from '../../../src/model/gossip/tags.ts';
import type { Member } from '../../../src/model/gossip/member.ts';
import type { SerfConfig } from '../../../src/core/serf/config.ts';
import type { SerfEvent } from '../../../src/core/serf/messages.ts';
import { computeTagDigest, encodeTagSetMessage } from '../../../src/wire/serf/tag-set.ts';
import { encodeTags } from '../../../src/wire/serf/tags.ts';
import { encodeUser } from '../../../src/wire/memberlist/messages.ts';
import { encodeStreamUser } from '../../../src/wire/memberlist/stream.ts';
import { budget } from '../../budget.ts';
import { type NodeOptions, SerfWorld, type SerfNode } from './world.ts';

const SEEDS: number = budget({ quick: 1, full: 3, long: 60 });

/** Returns about 5 kB of tags. */
function large(mark: string, extra: readonly (readonly [string, string])[] = []): Map<string, string> {
  const many = Array.from({ length: 100 }, (_, i) => [`service-${i}`, `${mark} ${'v'.repeat(32)}`] as const);
  return new Map([[TAG_DATA_ID, mark.padEnd(16, '0')] as const, ['ep.raft', '10.0.0.1:1'] as const, ...many, ...extra]);
}

function small(mark: string): Map<string, string> {
  return new Map([[TAG_DATA_ID, mark.padEnd(16, '0')]]);
}

function cluster(net: SerfWorld, options: readonly NodeOptions[]): SerfNode[] {
  const nodes = options.map((one, i) => net.add(`n${i + 1}`, one));
  for (const node of nodes.slice(1)) net.join(node, nodes[0] as SerfNode);
  net.run(3_000);
  return nodes;
}

function seen(by: SerfNode, of: SerfNode): { tags: ReadonlyMap<string, string>; tagsComplete: boolean } {
  const member = by.serf.member(of.serf.name);
  assert.ok(member !== undefined);
  return member;
}

function membersReported(node: SerfNode, kind: SerfEvent['kind']): Member[] {
  return node.events.flatMap((event) => (event.kind === kind && 'member' in event ? [event.member] : []));
}

function sorted(tags: ReadonlyMap<string, string>): [string, string][] {
  return [...tags].sort(([a], [b]) => (a < b ? -1 : 1));
}

/** Returns whether every node sees the complete tags of `of`. */
function allSee(nodes: readonly SerfNode[], of: SerfNode, tags: ReadonlyMap<string, string>): boolean {
  return nodes.every((by) => {
    const { tags: shown = new Map<string, string>(), tagsComplete = false } = by.serf.member(of.serf.name) ?? {};
    return tagsComplete && JSON.stringify(sorted(shown)) === JSON.stringify(sorted(tags));
  });
}

function until(net: SerfWorld, holds: () => boolean, withinMs: number): number {
  const from = net.now;
  while (!holds()) {
    assert.ok(net.now - from < withinMs, `it did not come about within ${withinMs} ms`);
    net.run(10);
  }
  return net.now - from;
}

describe('tags that are too large for gossip', () => {
  it('are fully visible to every funknode, and are not requested by other agents', () => {
    const net = new SerfWorld(1);
    const nodes = cluster(net, [{ tags: large('a') }, { tags: large('b') }, { tags: small('c') }, {}]);
    const [a, b, c, plain] = nodes as [SerfNode, SerfNode, SerfNode, SerfNode];
    for (const [owner, mark] of [
      [a, 'a'],
      [b, 'b'],
    ] as const)
      assert.ok(allSee(nodes, owner, large(mark)));
    assert.ok(!seen(c, a).tags.has(TAG_SET), 'the name of the set is no tag');
    for (const owner of [a, b, c]) assert.ok(seen(plain, owner).tagsComplete);
    assert.equal(plain.serf.stats.tags.answered, 0, 'one without a data id is no funknode');
    assert.equal(a.serf.stats.tags.fetched, 1);
    assert.equal(a.serf.stats.tags.setBytes, encodeTags(large('b')).length);
    assert.equal(a.serf.stats.tags.refused, 0);
  });

  it('are fully visible after a change, and unchanged tags never disappear in the meantime', (t) => {
    const net = new SerfWorld(2);
    const nodes = cluster(net, [
      { tags: large('a') },
      ...Array.from({ length: 9 }, (_, i) => ({ tags: small(`b${i}`) })),
    ]);
    const a = nodes[0] as SerfNode;
    for (const node of nodes) node.events.length = 0;
    const changed = large('a', [
      ['service-7', 'moved'],
      ['one-more', 'x'],
    ]);
    changed.delete('service-99');
    net.give(a, { kind: 'setTags', tags: changed });
    const took = until(net, () => allSee(nodes, a, changed), 5_000);
    t.diagnostic(`all 10 nodes saw the whole of it ${took} ms after the change`);
    for (const node of nodes.slice(1)) {
      const told = membersReported(node, 'memberUpdated');
      for (const member of told) assert.equal(member.tags.get('service-50'), changed.get('service-50'));
      assert.deepEqual(
        told.map(({ tagsComplete }) => tagsComplete),
        [false, true],
        'first what gossip says, then all of it',
      );
    }
  });

  it('can shrink and grow again', () => {
    const net = new SerfWorld(3);
    const nodes = cluster(net, [{ tags: large('a') }, { tags: small('b') }]);
    const [a, b] = nodes as [SerfNode, SerfNode];
    net.give(a, { kind: 'setTags', tags: small('a') });
    until(net, () => allSee(nodes, a, small('a')), 5_000);
    assert.equal(b.serf.stats.tags.setBytes, 0, 'what nobody names is not held');
    net.give(a, { kind: 'setTags', tags: large('a') });
    until(net, () => allSee(nodes, a, large('a')), 5_000);
  });

  it('are fetched from other nodes if their owner is unreachable by stream', () => {
    const net = new SerfWorld(4);
    const nodes = cluster(net, [{ tags: large('a') }, { tags: small('b') }, { tags: small('c') }]);
    const [a, , c] = nodes as [SerfNode, SerfNode, SerfNode];
    net.isStreamCut = (from, to) => [from, to].includes(a) && [from, to].includes(c);
    const changed = large('z');
    changed.set(TAG_DATA_ID, 'a'.padEnd(16, '0'));
    net.give(a, { kind: 'setTags', tags: changed });
    until(net, () => allSee(nodes, a, changed), 20_000);
    assert.ok(c.serf.stats.tags.failed >= 1, 'the owner was asked first');
  });

  it('are never requested from a plain Serf agent, even if there is no other source', () => {
    const net = new SerfWorld(15);
    // Without push/pulls and TCP pings, every stream is a tag request.
    const swim = { pushPullIntervalMs: 0, tcpPing: false };
    const nodes = cluster(net, [
      { tags: small('a'), swim },
      { tags: new Map([['role', 'db']]), swim },
      { tags: small('c'), swim },
    ]);
    const [a, plain, c] = nodes as [SerfNode, SerfNode, SerfNode];
    const opened: string[] = [];
    net.isStreamCut = (from, to) => {
      opened.push(`${from.serf.name} ${to.serf.name}`);
      return to === a;
    };
    net.give(a, { kind: 'setTags', tags: large('a') });
    net.run(60_000);
    assert.ok(!seen(c, a).tagsComplete);
    const asked = opened.filter((way) => way === 'n3 n1').length;
    assert.ok(asked >= 4, `${asked} times the owner was asked`);
    assert.deepEqual(
      opened.filter((way) => way.endsWith(plain.serf.name)),
      [],
    );
  });

  it('are encrypted and labeled like all other gossip', () => {
    const net = new SerfWorld(5);
    const swim = { compression: false, keys: [Uint8Array.from({ length: 32 }, (_, i) => i)], label: 'here' };
    const nodes = cluster(net, [
      { tags: large('secret'), swim },
      { tags: small('b'), swim },
    ]);
    assert.ok(allSee(nodes, nodes[0] as SerfNode, large('secret')));
    const sent = net.streamed.map((bytes) => new TextDecoder('latin1').decode(bytes)).join('');
    assert.ok(sent.length > 5_000);
    assert.ok(!sent.includes('service-50'), 'nothing of it in the clear');
  });

  it("are partly hidden if they exceed the reader's limit, which the reader reports once", () => {
    const net = new SerfWorld(6);
    const config: Partial<Omit<SerfConfig, 'swim'>> = { tagsBytesMax: 2_000 };
    const [a, b] = cluster(net, [{ tags: large('a') }, { tags: small('b'), config }]) as [SerfNode, SerfNode];
    net.run(60_000);
    assert.ok(!seen(b, a).tagsComplete);
    assert.equal(seen(b, a).tags.get('ep.raft'), '10.0.0.1:1', 'what is well known is seen');
    assert.ok(seen(b, a).tags.has(TAG_SET));
    assert.equal(a.serf.stats.tags.answered, 0, 'nothing is asked for in vain');
    const told = b.events.filter((event) => event.kind === 'tagsMissing');
    assert.deepEqual(
      told.map(({ node }) => node),
      ['n1'],
    );
    assert.match(told[0]?.reason ?? '', /total \d+ bytes, but this node accepts at most 2000/);
  });

  it('are subject to a total limit across members, and are fetched once there is space', () => {
    const net = new SerfWorld(7);
    const config: Partial<Omit<SerfConfig, 'swim'>> = { tagsHeldBytesMax: 6_000 };
    const nodes = cluster(net, [{ tags: small('r'), config }, { tags: large('a') }, { tags: large('b') }]);
    const [reader, a, b] = nodes as [SerfNode, SerfNode, SerfNode];
    net.run(5_000);
    const complete = [a, b].filter((owner) => seen(reader, owner).tagsComplete);
    assert.equal(complete.length, 1);
    const held = complete[0] as SerfNode;
    const other = held === a ? b : a;
    net.give(held, { kind: 'setTags', tags: small('h') });
    until(net, () => seen(reader, other).tagsComplete, 60_000);
  });

  it('are accepted only if they match the digest in gossip', () => {
    const net = new SerfWorld(8);
    const swim = { compression: false };
    const [a, b] = cluster(net, [{ tags: small('a'), swim }, { tags: small('b') }]) as [SerfNode, SerfNode];
    const set = encodeTags(large('a'));
    const wrong = encodeTags(large('x'));
    assert.equal(wrong.length, set.length);
    net.forge = (from, bytes) => {
      const text = new TextDecoder('latin1').decode(bytes);
      if (from !== a || !text.includes('Digest')) return bytes;
      return encodeStreamUser(
        encodeTagSetMessage({ kind: 'tagSetResponse', digest: computeTagDigest(set).text, set: wrong }),
      );
    };
    net.give(a, { kind: 'setTags', tags: large('a') });
    net.run(20_000);
    assert.ok(!seen(b, a).tagsComplete);
    assert.ok(!seen(b, a).tags.has('service-98'));
    const { refused, failed } = b.serf.stats.tags;
    assert.ok(refused >= 3 && refused === failed, `${refused} refused, ${failed} failed`);
    const told = b.events.filter((event) => event.kind === 'tagsMissing');
    assert.equal(told.length, 1, 'told once in half a minute');
    assert.match(told[0]?.reason ?? '', /do not match their digest: its hash does not match/);
  });

  it('are not read from an oversized response', () => {
    const net = new SerfWorld(9);
    const swim = { compression: false };
    const [a, b] = cluster(net, [{ tags: small('a'), swim }, { tags: small('b') }]) as [SerfNode, SerfNode];
    net.forge = (from, bytes) => {
      const text = new TextDecoder('latin1').decode(bytes);
      return from === a && text.includes('Digest') ? encodeStreamUser(new Uint8Array(1_000_000)) : bytes;
    };
    net.give(a, { kind: 'setTags', tags: large('a') });
    net.run(5_000);
    assert.equal(b.serf.stats.tags.refused, 0);
    assert.ok(b.serf.stats.tags.failed >= 2);
    assert.ok((b.serf.swimStats.dropped['tooLarge'] ?? 0) >= 2);
  });

  it("survive their owner's failure, and are replaced when it returns with different tags", () => {
    const net = new SerfWorld(10);
    const nodes = cluster(net, [{ tags: small('a') }, { tags: large('b') }, { tags: small('c') }]);
    const [a, b] = nodes as [SerfNode, SerfNode];
    net.kill(b);
    until(net, () => a.statusOf('n2') === 'failed', 60_000);
    assert.ok(seen(a, b).tagsComplete && seen(a, b).tags.has('service-3'));
    const again = net.add('n2', { tags: large('d'), port: b.address.port });
    a.events.length = 0;
    net.join(again, a);
    until(net, () => allSee([a, again], again, large('d')), 10_000);
    const [joined] = membersReported(a, 'memberJoined');
    assert.ok(joined !== undefined && !joined.tagsComplete);
    assert.ok(!joined.tags.has('service-99'), 'what its former process said counts no more');
  });

  it('reach 50 nodes without overloading their owner', (t) => {
    const net = new SerfWorld(11);
    const count = 50;
    const nodes = cluster(net, [
      { tags: large('a') },
      ...Array.from({ length: count - 1 }, (_, i) => ({ tags: small(`b${i}`) })),
    ]);
    net.run(5_000);
    const a = nodes[0] as SerfNode;
    const changed = large('a', [['one-more', 'x']]);
    net.give(a, { kind: 'setTags', tags: changed });
    const took = until(net, () => allSee(nodes, a, changed), 20_000);
    t.diagnostic(
      `all ${count} nodes saw the whole of it after ${took} ms; the owner has answered ${a.serf.stats.tags.answered} times`,
    );
    const dropped = nodes.reduce((sum, { serf }) => sum + (serf.swimStats.dropped['tooManyStreams'] ?? 0), 0);
    assert.equal(dropped, 0);
  });

  it('are visible to query filters', () => {
    const net = new SerfWorld(12);
    const [, b] = cluster(net, [{ tags: small('a') }, { tags: large('b', [['zz-last', 'yes']]) }]) as [
      SerfNode,
      SerfNode,
    ];
    const a = net.nodes[0] as SerfNode;
    const parameters = {
      name: 'who',
      payload: new Uint8Array(0),
      tags: new Map([['zz-last', '^yes$']]),
      wantsAck: true,
    };
    const id = net.ask(a, (requestId) => ({ kind: 'query', requestId, query: 1, parameters }));
    net.run(5_000);
    assert.deepEqual(a.replies.get(id), { kind: 'queryEnded', acks: 1, responses: 0 });
    assert.equal(b.heard('queryAsked').length, 1);
  });

  it('make the sender refuse a filter that is too costly, or else the receiver report it', () => {
    const net = new SerfWorld(12);
    const tags = small('b').set('big', 'a'.repeat(60_000));
    const [a, b] = cluster(net, [{ tags: small('a') }, { tags }]) as [SerfNode, SerfNode];
    net.run(5_000);
    const expression = '.*[a-z]{990}0';
    const parameters = { name: 'who', payload: new Uint8Array(0), tags: new Map([['big', expression]]) };
    const id = net.ask(a, (requestId) => ({ kind: 'query', requestId, query: 1, parameters }));
    net.run(100);
    assert.match(JSON.stringify(a.replies.get(id)), /"refused".*the filter takes too long/);
    // Like a Serf agent, the sender does not know this tag yet.
    net.give(b, { kind: 'setTags', tags: small('b').set('later', 'a'.repeat(60_000)) });
    const later = { ...parameters, tags: new Map([['later', expression]]) };
    net.ask(a, (requestId) => ({ kind: 'query', requestId, query: 2, parameters: later }));
    net.run(5_000);
    assert.deepEqual([b.heard('filterTooCostly').length, b.heard('queryAsked').length], [1, 0]);
  });

  it('converge after loss, cut streams, forged responses, failures and changes, for any seed', (t) => {
    let slowest = 0;
    let refused = 0;
    for (let seed = 100; seed < 100 + SEEDS; seed++) {
      const net = new SerfWorld(seed);
      const chance = new SeededRandom(seed);
      const options = { swim: { compression: false } };
      const nodes = cluster(
        net,
        Array.from({ length: 8 }, (_, i) => ({ ...options, tags: large(`${i}`) })),
      );
      const wanted = new Map(nodes.map((node, i) => [node, large(`${i}`)]));
      net.loss = 0.2;
      const cut = randomBelow(chance, 8);
      net.isStreamCut = (from, to) => (nodes.indexOf(from) + nodes.indexOf(to)) % 8 === cut;
      net.forge = (_from, bytes) => {
        if (chance.next() < 0.7 || !new TextDecoder('latin1').decode(bytes).includes('Digest')) return bytes;
        return bytes.map((byte, at) => (at > 100 && at % 500 === 7 ? byte ^ 1 : byte));
      };
      for (let round = 0; round < 20; round++) {
        net.run(500 * chance.next());
        const at = randomBelow(chance, nodes.length);
        const node = nodes[at] as SerfNode;
        if (round % 7 === 3 && at !== 0) {
          net.kill(node);
          net.nodes.splice(net.nodes.indexOf(node), 1);
          const again = net.add(node.serf.name, { ...options, tags: large(`again${round}`), port: node.address.port });
          wanted.delete(node);
          wanted.set(again, large(`again${round}`));
          nodes[at] = again;
          net.join(again, nodes[0] as SerfNode);
        } else {
          const tags = chance.next() < 0.2 ? small(`${at}`) : large(`${at}`, [['round', `${round}`]]);
          wanted.set(node, tags);
          net.give(node, { kind: 'setTags', tags });
        }
      }
      net.loss = 0;
      net.isStreamCut = () => false;
      net.forge = (_from, bytes) => bytes;
      // A join may also have been interrupted.
      for (const node of nodes.slice(1)) net.join(node, nodes[0] as SerfNode);
      slowest = Math.max(
        slowest,
        until(net, () => [...wanted].every(([of, tags]) => allSee(nodes, of, tags)), 150_000),
      );
      for (const node of nodes) refused += node.serf.stats.tags.refused;
    }
    assert.ok(refused > 0, 'some of the answers were forged');
    t.diagnostic(
      `all of 8 nodes see the tags of all ${slowest} ms after the trouble at the latest; ${refused} sets refused`,
    );
  });

  it('are not sent in response to a datagram, whose sender could be spoofed', () => {
    const net = new SerfWorld(14);
    const [a, b] = cluster(net, [{ tags: large('a') }, { tags: small('b') }]) as [SerfNode, SerfNode];
    const sent = net.trace.length;
    const request = {
      kind: 'tagSetRequest',
      node: 'n1',
      digest: computeTagDigest(encodeTags(large('a'))).text,
    } as const;
    net.give(a, { kind: 'datagram', from: b.address, bytes: encodeUser(encodeTagSetMessage(request)) });
    assert.deepEqual(
      net.trace.slice(sent).map((line) => line.split(' ').slice(1).join(' ')),
      ['n1 dropped'],
    );
  });

  it('produce the same trace from the same seed', () => {
    const trace = (): readonly string[] => {
      const net = new SerfWorld(13);
      cluster(net, [{ tags: large('a') }, { tags: large('b') }, { tags: small('c') }]);
      net.run(2_000);
      return net.trace;
    };
    assert.deepEqual(trace(), trace());
  });
});
