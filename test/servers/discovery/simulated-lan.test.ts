/** Tests what discovery sends and reports on a machine whose networks and clock are simulated. */
// Runs in its own process, because it replaces the timers and UDP sockets.
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { SeededRandom } from '../../../src/base/random.ts';
import { browse, type BrowseOptions } from '../../../src/servers/discovery/browse.ts';
import { SerfDiscover, type SerfDiscoverOptions } from '../../../src/servers/discovery/serf-discover.ts';
import { FakeLan, type Packet, type SentPacket, type WireRecord } from './fake-lan.ts';
import {
  announcement,
  DUAL_STACK,
  ETH0,
  NO_DROPS,
  offerOf,
  ONE_LAN,
  pointer,
  QUERY,
  questionsOf,
  TestNode,
  TRUNCATED,
  TWO_LANS,
  TYPE,
} from './lan-node.ts';

describe('a node on one network', () => {
  it('announces itself twice, searches for 800 ms, and withdraws its records when it stops', async (t) => {
    const { lan, discovery, reports, log } = await new TestNode(t).start(799);
    assert.equal(reports.length, 0);
    await lan.pass(1_201);
    assert.deepEqual(reports, [{ gossip: [], searched: true }]);
    const sent = lan.take();
    const times = (wanted: string): number[] => sent.filter(({ type }) => type === wanted).map(({ at }) => at);
    assert.deepEqual(
      [times('query'), times('response')],
      [
        [0, 100, 300, 550, 1_500],
        [0, 1_000],
      ],
    );
    assert.deepEqual(new Set(sent.map(({ on, to }) => `${on} ${to}`)), new Set(['eth0 224.0.0.251:5353']));
    assert.equal([...lan.sockets][0]?.ttl, 255, 'RFC 6762 §11');
    const name = `shop_serf_me.${TYPE}`;
    const { answers = [], additionals = [] } = sent.find(({ type }) => type === 'response') ?? {};
    const target = additionals[2]?.name ?? '';
    assert.match(target, /^me-[\da-f]{8}\.local$/);
    const text = ['txtv=0', 'name=clusterfunk cluster node', 'cluster=shop'].map((line) => Buffer.from(line));
    const records = [
      { type: 'PTR', name: TYPE, ttl: 4500, flush: false, data: name },
      { type: 'SRV', name, ttl: 120, flush: true, data: { target, port: 7946, priority: 0, weight: 0 } },
      { type: 'TXT', name, ttl: 4500, flush: true, data: text },
      { type: 'A', name: target, ttl: 120, flush: true, data: '10.0.0.5' },
    ].map((record) => ({ ...record, class: 'IN' }));
    assert.deepEqual([...answers, ...additionals], records);
    await discovery.stop();
    assert.deepEqual(
      lan.take().map((packet) => packet.answers),
      [records.map((record) => ({ ...record, ttl: 0 }))],
    );
    assert.deepEqual([lan.sockets.size, lan.timers.size, log], [0, 0, []]);
  });

  it("reports its cluster's gossip endpoints as they appear, change, withdraw and expire", async (t) => {
    const node = await new TestNode(t).start(100);
    const { lan, discovery, reports } = node;
    lan.receive(announcement('shop_serf_a', '10.0.0.1'), '10.0.0.1');
    assert.deepEqual(reports, [{ gossip: [{ host: '10.0.0.1', port: 7946 }], searched: false }]);
    lan.receive(announcement('shop_mgmt_a', '10.0.0.1', { port: 7948 }), '10.0.0.1');
    lan.receive(announcement('shop_serf_b', '10.0.0.2'), '10.0.0.2');
    lan.receive(announcement('bank_serf_c', '10.0.0.3'), '10.0.0.3');
    lan.receive(announcement('shop_serf_d', '127.0.0.1'), '10.0.0.4');
    await lan.pass(1_900);
    assert.deepEqual([node.gossip, discovery.stats().found], [['10.0.0.1 7946', '10.0.0.2 7946'], 2]);
    const count = reports.length;
    lan.receive(announcement('shop_serf_b', '10.0.0.2'), '10.0.0.2');
    assert.equal(reports.length, count, 'a repeated announcement is not reported');
    lan.receive(announcement('shop_serf_a', '10.0.0.1', { port: 8946 }), '10.0.0.1');
    lan.receive(announcement('shop_serf_b', '10.0.0.2', { ttl: 0 }), '10.0.0.2');
    await lan.pass(999);
    assert.deepEqual(node.gossip, ['10.0.0.1 8946', '10.0.0.2 7946']);
    await lan.pass(1);
    assert.deepEqual(node.gossip, ['10.0.0.1 8946']);
    const endpoint = { host: '10.0.0.1', port: 8946 };
    assert.deepEqual(discovery.peers(), [
      {
        nodeId: 'a',
        instance: 'shop_serf_a',
        endpoint,
        clusterId: undefined,
        silentMs: 1_000,
        isStranded: false,
        on: undefined,
      },
    ]);
    await lan.pass(119_000);
    assert.deepEqual([node.gossip, discovery.stats(), node.log], [[], { found: 0, dropped: NO_DROPS }, []]);
  });

  it('reports another process with its node ID, and announces itself again after that one withdraws', async (t) => {
    const node = await new TestNode(t).start();
    const twin = (ttl: number) => () => node.lan.receive(announcement('shop_serf_me', '10.0.0.9', { ttl }), '10.0.0.9');
    assert.deepEqual(await node.sends('response', 2_000, twin(120)), []);
    assert.deepEqual(node.gossip, ['10.0.0.9 7946']);
    assert.equal((await node.sends('response', 2_000, twin(0))).length, 2);
  });

  it('announces new endpoints, and withdraws only those that it no longer has', async (t) => {
    const node = await new TestNode(t).start();
    const pointers = async (kind: string, port: number): Promise<string[]> =>
      (await node.sends('response', 1_500, () => node.discovery.announce({ [kind]: { host: '10.0.0.5', port } }))).map(
        ({ answers }) => answers.map(({ type, ttl }) => `${type} ${ttl}`).join(),
      );
    assert.deepEqual(await pointers('serf', 8946), ['PTR 4500', 'PTR 4500']);
    assert.deepEqual(await pointers('mgmt', 7948), ['PTR 0,SRV 0,TXT 0', 'PTR 4500', 'PTR 4500']);
    assert.deepEqual(node.reports, [{ gossip: [], searched: true }]);
  });

  it('sends a node ID that contains dots as one label', async (t) => {
    const { lan } = await new TestNode(t, ONE_LAN, { nodeId: 'a.b' }).start();
    lan.receive(QUERY, '10.0.0.1', { port: 999 });
    await lan.pass(0);
    const labels = lan
      .take('response')
      .map(({ bytes }) => bytes.toString('latin1').split('\x0dshop_serf_a.b').length - 1);
    assert.deepEqual(labels, [3, 3, 3]);
  });

  it('answers several queries with one delayed packet, unless their senders know the answer', async (t) => {
    const node = await new TestNode(t).start();
    const ask = (...packets: readonly (readonly [Packet, string])[]): Promise<SentPacket[]> =>
      node.sends('response', 1_000, () => {
        for (const [packet, from] of packets) node.lan.receive(packet, from);
      });
    const service: Packet = { type: 'query', questions: [{ type: 'SRV', name: `shop_serf_me.${TYPE}` }] };
    const [reply, ...others] = await ask([QUERY, '10.0.0.1'], [QUERY, '10.0.0.2'], [service, '10.0.0.3']);
    assert.ok(reply !== undefined && reply.at >= 2_020 && reply.at <= 2_120);
    const types = (records: readonly WireRecord[]): string => records.map(({ type }) => type).join();
    assert.deepEqual([types(reply.answers), types(reply.additionals), others], ['PTR,SRV', 'TXT,A', []]);
    const answers = [pointer('shop_serf_me')];
    assert.deepEqual(await ask([{ ...QUERY, answers }, '10.0.0.1']), []);
    const continued = { ...QUERY, flags: TRUNCATED };
    assert.deepEqual(await ask([continued, '10.0.0.1'], [{ type: 'query', answers }, '10.0.0.1']), []);
    const [late] = await ask([continued, '10.0.0.1'], [{ type: 'query', answers }, '10.0.0.2']);
    assert.ok(late !== undefined && late.at >= 5_400 && late.at <= 5_500, 'RFC 6762 §7.2');
  });

  it('answers an ordinary resolver directly, at most 20 times a second', async (t) => {
    const node = await new TestNode(t).start();
    for (let second = 0; second < 2; second++) {
      const replies = await node.sends('response', 1_000, () => {
        for (let id = 1; id <= 30; id++) node.lan.receive({ ...QUERY, id }, '10.0.0.1', { port: 999 });
      });
      assert.deepEqual(
        replies.map(({ id, to, questions, answers }) => [id, to, questions[0]?.name, answers[0]?.ttl]),
        Array.from({ length: 20 }, (_, at) => [at + 1, '10.0.0.1:999', TYPE, 10]),
      );
    }
  });

  it('lists its peers as known answers, ten to a packet, and asks for missing records', async (t) => {
    const node = await new TestNode(t).start(1);
    for (let i = 1; i <= 20; i++) node.lan.receive(announcement(`shop_serf_n${i}`, `10.0.0.${10 + i}`), '10.0.0.1');
    node.lan.receive({ type: 'response', answers: [pointer('shop_serf_vague')] }, '10.0.0.1');
    const queries = async (ms: number): Promise<unknown[]> =>
      (await node.sends('query', ms)).map((sent) => [questionsOf(sent), sent.answers.length, sent.flags]);
    const questions = `eth0: PTR ${TYPE}, SRV shop_serf_vague`;
    assert.deepEqual(await queries(100), [[questions, 10, 0]], 'one packet during the first search');
    await node.lan.pass(1_000);
    assert.deepEqual(await queries(500), [
      [questions, 10, TRUNCATED],
      ['eth0: ', 10, 0],
    ]);
    const confirmations = await node.sends('query', 0, () => node.discovery.confirm(node.discovery.peers()));
    assert.deepEqual(
      confirmations.map((sent) => sent.questions.length),
      [8, 8, 4],
    );
  });

  it('queries less often once it has a peer on another machine, and not while others ask the same', async (t) => {
    const node = await new TestNode(t).start(10_000);
    const count = async (ms: number, act?: () => unknown): Promise<number> =>
      (await node.sends('query', ms, act)).length;
    node.lan.receive(announcement('shop_serf_local', '10.0.0.5', { port: 1, ttl: 999 }), '10.0.0.5');
    assert.ok((await count(20_000)) >= 5);
    node.lan.receive(announcement('shop_serf_a', '10.0.0.1', { ttl: 999 }), '10.0.0.1');
    await node.lan.pass(20_000);
    assert.ok((await count(20_000)) <= 2);
    const whileAsked = async (query: Packet): Promise<number> => {
      let total = 0;
      for (let i = 0; i < 8; i++) total += await count(5_000, () => node.lan.receive(query, '10.0.0.1'));
      return total;
    };
    assert.equal(await whileAsked({ ...QUERY, answers: [pointer('shop_serf_a')] }), 0);
    const answers = [pointer('shop_serf_a'), pointer('shop_serf_unknown')];
    assert.ok((await whileAsked({ ...QUERY, answers })) > 0, 'their query would not reveal the unknown node');
    assert.ok((await whileAsked({ type: 'query', questions: [{ type: 'PTR', name: '_http._tcp.local' }] })) > 0);
  });

  it('ignores and counts invalid packets, and accepts multicast from another subnet on its link', async (t) => {
    const node = await new TestNode(t, TWO_LANS).start();
    const { lan, discovery } = node;
    const peer = announcement('shop_serf_a', '10.0.0.1');
    const many = (count: number): WireRecord[] => new Array<WireRecord>(count).fill(pointer('x', 0));
    lan.receive(Buffer.from('nonsense'), '10.0.0.1');
    lan.receive({ ...QUERY, flags: 0x2800 }, '10.0.0.1');
    lan.receive(peer, '10.0.0.1', { port: 999 });
    for (const count of [0, 1]) {
      lan.receive({ type: 'query', questions: many(64 + count) }, '10.0.0.1');
      lan.receive({ type: 'query', answers: many(512 + count) }, '10.0.0.1');
      lan.receive({ type: 'response', answers: many(256), additionals: many(256 + count) }, '10.0.0.1');
    }
    for (const from of ['10.1.0.1', '192.0.2.1']) lan.receive(peer, from, { isUnicast: true });
    lan.receive(peer, '10.1.0.1');
    lan.receive(announcement('shop_serf_b', '10.0.0.2', { port: 0 }), '10.0.0.2');
    lan.receive({ ...peer, answers: [{ ...pointer('shop_serf_a'), class: 'CH' }] }, '10.0.0.1');
    assert.deepEqual(node.gossip, []);
    for (let i = 0; i < 2; i++) lan.receive(announcement('shop_serf_c', '10.7.0.1'), '10.7.0.1');
    assert.deepEqual(node.gossip, ['10.7.0.1 7946']);
    lan.receive(peer, '192.0.2.1', { isUnicast: true });
    await lan.pass(1_000);
    const dropped = { ...NO_DROPS, garbled: 2, wrongPort: 1, tooLarge: 3, offLink: 4 };
    assert.deepEqual([discovery.stats().dropped, node.log], [dropped, []]);
    await discovery.moveTo(ETH0, {});
    await lan.pass(2_000 - 1);
    lan.now += 1;
    for (let i = 0; i < 1_007; i++) lan.receive({ type: i % 2 === 0 ? 'query' : 'response' }, '10.0.0.1');
    assert.equal(discovery.stats().dropped['tooMany'], 7);
  });
});

describe('a node whose interface changes', () => {
  it('waits for its address, and starts over when the address returns or the interface is recreated', async (t) => {
    const node = await new TestNode(t, {}).start();
    const { lan, log } = node;
    const waiting = 'no interface has the address 10.0.0.5 yet: mDNS discovery will start once it is assigned';
    assert.deepEqual([log.splice(0), lan.take(), node.reports], [[waiting], [], []]);
    const announcements = async (act: () => unknown): Promise<number> =>
      (await node.sends('response', 3_000, act)).length;
    assert.equal(await announcements(() => Object.assign(lan.interfaces, ONE_LAN)), 2);
    const sockets = lan.sockets.size;
    assert.deepEqual([await announcements(() => lan.recreate('eth0')), lan.sockets.size], [2, sockets]);
    assert.deepEqual(log.splice(0), ['interface eth0 was recreated: restarting discovery']);
    assert.deepEqual([await announcements(() => delete lan.interfaces['eth0']), lan.sockets.size], [0, 0]);
    assert.equal(await announcements(() => Object.assign(lan.interfaces, ONE_LAN)), 2);
    const overIpv6 = await node.sends('response', 3_000, () => Object.assign(lan.interfaces, DUAL_STACK));
    assert.equal(overIpv6.filter(({ to }) => to === 'ff02::fb:5353').length, 2);
    lan.receive(announcement('shop_serf_a', '10.0.0.1'), '10.0.0.1');
    assert.deepEqual([node.gossip, log], [['10.0.0.1 7946'], []]);
  });

  it('replaces a socket that does not receive its own packets, and then blames the firewall once', async (t) => {
    const { lan, log } = await new TestNode(t).start();
    const [first] = lan.sockets;
    const sockets = lan.sockets.size;
    lan.isFirewalled = true;
    await lan.pass(2_900);
    assert.ok(first !== undefined && lan.sockets.has(first), 'a packet may just be late');
    await lan.pass(30_000);
    assert.deepEqual([lan.sockets.has(first), lan.sockets.size], [false, sockets]);
    assert.deepEqual(log, [
      'interface eth0 was recreated: restarting discovery',
      'mDNS: this node is not receiving its own mDNS packets on eth0 (IPv4): check that the firewall allows UDP port 5353',
    ]);
  });

  it('fails to start if the port is taken, and only warns if that happens later', async (t) => {
    const node = new TestNode(t);
    const { lan } = node;
    lan.isPortTaken = true;
    await assert.rejects(node.start(), { code: 'FUNK_DISCOVERY', message: 'mDNS on eth0 (10.0.0.5): bind EADDRINUSE' });
    assert.deepEqual([lan.sockets.size, lan.timers.size], [0, 0]);
    lan.isPortTaken = false;
    await node.start();
    lan.isPortTaken = true;
    Object.assign(lan.interfaces, DUAL_STACK);
    await lan.pass(3_000);
    assert.deepEqual(node.log.slice(-1), ['mDNS: mDNS on eth0 over IPv6: bind EADDRINUSE']);
  });
});

describe('a node with several networks', () => {
  const EVERYWHERE = { reach: 'every interface' } as const;

  /** Returns a node that may move to eth1, and logs the time at which it does. */
  function movable(t: TestContext, mayMove = true): TestNode {
    let alternatives = ['10.1.0.5'];
    const goTo = async (address: string): Promise<boolean> => {
      node.log.push(`${address} at ${node.lan.now}`);
      alternatives = [];
      if (mayMove) await node.discovery.moveTo({ address, name: 'eth1' }, { serf: { host: address, port: 7946 } });
      return mayMove;
    };
    const interfaces = { ...TWO_LANS, docker0: ['172.17.0.1/16'] };
    const node: TestNode = new TestNode(t, interfaces, { ...EVERYWHERE, alternatives: () => alternatives, goTo });
    return node;
  }

  it('queries all of them, announces itself only on its own, and names the peers that it cannot join', async (t) => {
    const node = await new TestNode(t, TWO_LANS, EVERYWHERE).start(100);
    const { lan, discovery, log } = node;
    for (const label of ['shop_serf_a', 'shop_mgmt_a', 'bank_serf_b', 'shop_serf_me'])
      lan.receive(announcement(label, '10.1.0.1'), '10.1.0.1', { on: 'eth1' });
    lan.receive(QUERY, '10.1.0.1', { on: 'eth1' });
    assert.equal(log.length, 0, 'the node could still move');
    await lan.pass(1_900);
    const stranded = (id: string, host: string): string =>
      `node ${id} in this cluster was discovered on eth1 at ${host}:7946, which 10.0.0.5 cannot reach, but --interface 10.1.0.5 can`;
    assert.deepEqual([log.splice(0), node.gossip], [[stranded('a', '10.1.0.1')], []]);
    const sent = lan.take();
    assert.deepEqual(
      sent.filter(({ type }) => type === 'response').map(({ on }) => on),
      ['eth0', 'eth0'],
    );
    assert.deepEqual(
      sent.slice(-2).map(({ on, answers }) => [on, answers.length]),
      [
        ['eth0', 0],
        ['eth1', 3],
      ],
    );
    lan.receive(announcement('shop_serf_a', '10.1.0.1', { port: 8946 }), '10.1.0.1', { on: 'eth1' });
    lan.receive(announcement('shop_serf_c', '10.1.0.3'), '10.1.0.3', { on: 'eth1' });
    assert.deepEqual(log, [stranded('c', '10.1.0.3')]);
    lan.receive(announcement('shop_serf_c', '10.0.0.3'), '10.0.0.3');
    const peers = discovery.peers();
    assert.deepEqual(
      peers.map(({ nodeId, endpoint, isStranded, on }) => [nodeId, endpoint.host, isStranded, on]),
      [
        ['c', '10.0.0.3', false, undefined],
        ['a', '10.1.0.1', true, 'eth1'],
      ],
    );
    const confirmations = await node.sends('query', 0, () => discovery.confirm(peers));
    assert.deepEqual(confirmations.map(questionsOf), ['eth0: ANY shop_serf_c', 'eth1: ANY shop_serf_a']);
    await lan.pass(120_000);
    assert.deepEqual(discovery.peers(), []);
  });

  it('announces and reports nothing when an unrelated interface or a node on another network appears', async (t) => {
    const node = await new TestNode(t, TWO_LANS, EVERYWHERE).start();
    const responses = await node.sends('response', 3_000, () => {
      Object.assign(node.lan.interfaces, { docker0: ['172.17.0.1/16'] });
      node.lan.receive(announcement('shop_serf_a', '10.1.0.1'), '10.1.0.1', { on: 'eth1' });
    });
    assert.deepEqual([responses, node.reports], [[], [{ gossip: [], searched: true }]]);
  });

  it('joins only peers of its IP version, and answers on the link of the query', async (t) => {
    const node = await new TestNode(t, DUAL_STACK, { interface: { address: 'fd00::5', name: 'eth0' } }).start();
    node.lan.receive(announcement('shop_serf_a', 'fd00::1'), 'fd00::1');
    node.lan.receive(announcement('shop_serf_b', '10.0.0.2'), '10.0.0.2');
    node.lan.receive(announcement('shop_serf_c', 'fd00::3'), 'fe80::3%eth9');
    assert.deepEqual(node.gossip, ['fd00::1 7946']);
    assert.match(node.log.join('\n'), /^node b .* at 10\.0\.0\.2:7946, .* but --interface 10\.0\.0\.5 can$/);
    const destinations = async (...senders: string[]): Promise<string[]> => {
      const ask = (): void[] => senders.map((from) => node.lan.receive(QUERY, from));
      return (await node.sends('response', 500, ask)).map(({ to }) => to);
    };
    assert.deepEqual(await destinations('fd00::1'), ['ff02::fb:5353']);
    assert.deepEqual(await destinations('10.0.0.2', 'fd00::1', '10.0.0.3'), ['224.0.0.251:5353', 'ff02::fb:5353']);
  });

  it('offers to move, and moves to its peer before it concludes that it is alone', async (t) => {
    const node = await movable(t).start(0);
    const { lan } = node;
    const offer = `PTR ${TYPE}, TXT shop_move_me`;
    assert.deepEqual(lan.take('query').map(questionsOf), [`eth0: ${offer}`, `eth1: ${offer}`, `docker0: PTR ${TYPE}`]);
    const peer = (): void => lan.receive(announcement('shop_serf_a', '10.1.0.1'), '10.1.0.1', { on: 'eth1' });
    const sockets = lan.sockets.size;
    const responses = await node.sends('response', 900, peer);
    assert.deepEqual(
      responses.map(({ on, answers }) => [on, answers[0]?.ttl]),
      [
        ['eth0', 0],
        ['eth1', 4500],
      ],
    );
    peer();
    await lan.pass(1_000);
    const gossip = [{ host: '10.1.0.1', port: 7946 }];
    assert.deepEqual(node.reports, [
      { gossip, searched: false },
      { gossip, searched: true },
    ]);
    assert.deepEqual([node.log, lan.sockets.size], [['10.1.0.5 at 800'], sockets]);
  });

  it('repeats its offer to a later peer, and moves half a second afterwards', async (t) => {
    const node = await movable(t).start(2_100);
    node.lan.receive(announcement('shop_serf_z', '10.0.0.5', { port: 1 }), '10.0.0.5');
    const peer = (): void => node.lan.receive(announcement('shop_serf_a', '10.1.0.1'), '10.1.0.1', { on: 'eth1' });
    assert.equal((await node.sends('query', 10, peer)).length, 3);
    await node.lan.pass(500);
    assert.deepEqual([node.log.at(-1), node.reports.at(-1)], ['10.1.0.5 at 2600', { gossip: [], searched: false }]);
  });

  it('moves to a network on which another node only offers to meet, and ends its search if it cannot', async (t) => {
    const node = await movable(t, false).start(100);
    node.lan.receive(offerOf('a'), '10.1.0.1', { on: 'eth1' });
    await node.lan.pass(900);
    assert.deepEqual([node.log, node.reports], [['10.1.0.5 at 800'], [{ gossip: [], searched: true }]]);
  });

  it('names a peer on another network that appeared during its first search as soon as that ends', async (t) => {
    const node = await new TestNode(t, TWO_LANS, EVERYWHERE).start(100);
    node.lan.receive(announcement('shop_serf_a', 'fd00::1'), '10.1.0.1', { on: 'eth1' });
    await node.lan.pass(700);
    assert.deepEqual(node.log, [
      'node a in this cluster was discovered on eth1 at [fd00::1]:7946, which 10.0.0.5 cannot reach, and no other address on this machine can reach it either',
    ]);
  });

  it('does not name a peer that it moves to, if the peer appears just before the move', async (t) => {
    const node = await movable(t).start(700);
    node.lan.receive(announcement('shop_serf_a', '10.1.0.1'), '10.1.0.1', { on: 'eth1' });
    await node.lan.pass(3_000);
    assert.deepEqual(node.log, ['10.1.0.5 at 800']);
  });

  it('sends no extra query for a newcomer if it has no offer to make', async (t) => {
    const node = await new TestNode(t, TWO_LANS, EVERYWHERE).start();
    assert.deepEqual(
      await node.sends('query', 600, () => node.lan.receive(offerOf('a'), '10.1.0.1', { on: 'eth1' })),
      [],
    );
  });

  for (const [outcome, arrives, searchMs] of [
    ['arrives', true, 2_300],
    ['stays away', false, 5_300],
  ] as const)
    it(`extends its first search for a node that offers to come, and ${outcome}`, async (t) => {
      const { lan, reports } = await new TestNode(t).start(100);
      lan.receive(offerOf('a'), '10.0.0.1');
      await lan.pass(1_900);
      if (arrives) lan.receive(announcement('shop_serf_a', '10.0.0.1'), '10.0.0.1');
      await lan.pass(searchMs - 2_001);
      assert.notEqual(reports.at(-1)?.searched, true);
      await lan.pass(1);
      assert.equal(reports.at(-1)?.searched, true);
    });
});

describe('a search by funkctl', () => {
  async function search(t: TestContext, options: Partial<BrowseOptions>, act?: (lan: FakeLan) => void) {
    const lan = new FakeLan(t, TWO_LANS);
    const searching = browse({ interface: ETH0, forMs: 2_000, random: new SeededRandom(1), ...options });
    const result = searching.then((found) => ({ found: found.map(({ instance }) => instance), tookMs: lan.now }));
    await lan.pass(50);
    for (const label of ['shop_serf_b', 'shop_mgmt_b', 'bank_mgmt_c', 'shop_mgmt_a'])
      lan.receive(announcement(label, '10.0.0.1'), '10.0.0.1');
    lan.receive(announcement('shop_mgmt_far', '10.1.0.1'), '10.1.0.1', { on: 'eth1' });
    act?.(lan);
    await lan.pass(2_000);
    assert.deepEqual([lan.sockets.size, lan.timers.size], [0, 0]);
    return { ...(await result), queries: lan.take().map((sent) => `${sent.at} ${questionsOf(sent)}`) };
  }

  it('lists all services in order, and asks for missing records', async (t) => {
    const vague: Packet = { type: 'response', answers: [pointer('x')] };
    assert.deepEqual(await search(t, {}, (lan) => lan.receive(vague, '10.0.0.1')), {
      found: ['bank_mgmt_c', 'shop_mgmt_a', 'shop_mgmt_b', 'shop_serf_b'],
      tookMs: 2_000,
      queries: [`0 eth0: PTR ${TYPE}`, ...[100, 300, 550, 1_500].map((at) => `${at} eth0: PTR ${TYPE}, SRV x`)],
    });
  });

  it('asks for the missing records of at most eight services at once', async (t) => {
    const vague: Packet = { type: 'response', answers: [...'abcdefghij'].map((label) => pointer(label)) };
    const { queries } = await search(t, {}, (lan) => lan.receive(vague, '10.0.0.1'));
    assert.equal(queries[1], `100 eth0: PTR ${TYPE}, SRV a, SRV b, SRV c, SRV d, SRV e, SRV f, SRV g, SRV h`);
  });

  it('starts over within a second when its interface is recreated', async (t) => {
    const { queries } = await search(t, {}, (lan) => lan.recreate('eth0'));
    assert.deepEqual(
      queries.map((query) => Number.parseInt(query, 10)),
      [0, 100, 300, 550, 1_500, 1_550, 1_600, 1_650],
    );
  });

  it('selects a cluster and a kind on every interface, and ends when it has found enough', async (t) => {
    const isEnough = (found: readonly unknown[]): boolean => found.length === 3;
    const { found, tookMs } = await search(t, {
      clusterName: 'shop',
      kind: 'mgmt',
      reach: 'every interface',
      isEnough,
    });
    assert.deepEqual([found, tookMs], [['shop_mgmt_a', 'shop_mgmt_b', 'shop_mgmt_far'], 50]);
  });

  it('returns what it has found when it is aborted', async (t) => {
    const abort = new AbortController();
    const { found, tookMs } = await search(t, { clusterName: 'shop', signal: abort.signal }, () => abort.abort());
    assert.deepEqual([found, tookMs], [['shop_mgmt_a', 'shop_mgmt_b', 'shop_serf_b'], 50]);
  });
});

describe('the search for Serf agents', () => {
  it('backs off to one query a minute, starts over on a recreated interface, and reports a failed join', async (t) => {
    const lan = new FakeLan(t, ONE_LAN);
    const log: string[] = [];
    const discover = new SerfDiscover({
      interface: ETH0,
      name: 'shop',
      node: 'me',
      host: 'pi1',
      endpoint: { host: '10.0.0.5', port: 7946 },
      isMember: () => false,
      join: (peers) => Promise.reject(new Error(peers.map(({ host }) => host).join(' and '))),
      onWarning: (text) => log.push(`${lan.now} ${text}`),
    });
    await discover.start();
    for (const host of ['10.0.0.1', 'fd00::2', '10.0.0.3']) {
      await lan.pass(50);
      const name = 'agent._serf_shop._tcp.local';
      const answers = [
        { type: 'PTR', name: '_serf_shop._tcp.local', ttl: 120, data: name },
        { type: 'SRV', name, ttl: 120, data: { target: 'agent', port: 7946 } },
        { type: host.includes(':') ? 'AAAA' : 'A', name: 'agent', ttl: 120, data: host },
      ];
      lan.reply({ type: 'response', answers }, '10.0.0.1');
    }
    await lan.pass(80_000);
    lan.recreate('eth0');
    await lan.pass(60_000);
    assert.deepEqual(
      lan.take('query').map(({ at }) => at / 1_000),
      [0, 1, 4, 15, 75, 82, 83, 86, 97],
    );
    assert.deepEqual(log, ['250 found a node through mDNS, but failed to join it: 10.0.0.1 and 10.0.0.3']);
    await discover.stop();
    assert.deepEqual([lan.sockets.size, lan.timers.size], [0, 0]);
  });

  const SERVICE = '_serf_shop._tcp.local';

  /** Starts a search, and logs the time and the ports of each join. */
  async function started(t: TestContext, options: Partial<SerfDiscoverOptions> = {}, joinDone = Promise.resolve(0)) {
    const lan = new FakeLan(t, ONE_LAN);
    const joins: { at: number; ports: number[] }[] = [];
    const discover = new SerfDiscover({
      interface: ETH0,
      name: 'shop',
      node: 'me',
      host: 'pi1',
      endpoint: { host: '10.0.0.5', port: 7946 },
      isMember: () => false,
      join: (peers) => {
        joins.push({ at: lan.now, ports: peers.map(({ port }) => port) });
        return joinDone;
      },
      onWarning: assert.fail,
      ...options,
    });
    await discover.start();
    await lan.pass(0);
    const agentsAt = (...ports: number[]): void => {
      const services = ports.map((port) => ({
        type: 'SRV',
        name: `a.${SERVICE}`,
        ttl: 120,
        data: { target: 'a', port },
      }));
      lan.reply(
        { type: 'response', answers: [...services, { type: 'A', name: 'a', ttl: 120, data: '10.0.0.1' }] },
        '10.0.0.1',
      );
    };
    return { lan, discover, joins, agentsAt };
  }

  it('joins at most 256 agents at once, one join at a time, also if it advertises a host name', async (t) => {
    let completeJoin = (_count: number): void => undefined;
    const joinDone = new Promise<number>((resolve) => {
      completeJoin = resolve;
    });
    const { lan, joins, agentsAt } = await started(t, { endpoint: { host: 'pi1.example.com', port: 7946 } }, joinDone);
    const ports = Array.from({ length: 257 }, (_, at) => at + 1);
    agentsAt();
    await lan.pass(200);
    agentsAt(...ports);
    await lan.pass(200);
    agentsAt(999);
    await lan.pass(200);
    completeJoin(256);
    await lan.pass(200);
    assert.deepEqual(joins, [
      { at: 300, ports: ports.slice(0, 256) },
      { at: 600, ports: [999] },
    ]);
  });

  it('answers 20 queries and handles 200 packets a second', async (t) => {
    const { lan, joins, agentsAt } = await started(t);
    await lan.pass(2_000);
    const ask = (id: number, name: string): void =>
      lan.receive({ type: 'query', id, questions: [{ type: 'PTR', name }] }, '10.0.0.1', { port: 999 });
    for (let id = 1; id <= 199; id++) ask(id, id <= 100 ? '_serf_bank._tcp.local' : SERVICE);
    agentsAt(1);
    agentsAt(2);
    await lan.pass(200);
    assert.deepEqual(
      lan.take('response').map(({ id, to, answers }) => `${id} ${to} ${answers.length}`),
      Array.from({ length: 20 }, (_, at) => `${101 + at} 10.0.0.1:999 4`),
    );
    assert.deepEqual(joins, [{ at: 2_100, ports: [1] }]);
  });

  it('does not start over when another link disappears', async (t) => {
    const { lan } = await started(t);
    Object.assign(lan.interfaces, DUAL_STACK);
    await lan.pass(7_000);
    lan.take();
    Object.assign(lan.interfaces, ONE_LAN);
    await lan.pass(11_000);
    assert.deepEqual(
      lan.take().map((sent) => `${sent.at} ${questionsOf(sent)}`),
      [`17000 eth0: PTR ${SERVICE}`],
    );
  });

  it('neither answers nor joins once it stops', async (t) => {
    const { lan, discover, joins, agentsAt } = await started(t);
    agentsAt(1);
    lan.take();
    const stopping = discover.stop();
    agentsAt(2);
    lan.receive({ type: 'query', questions: [{ type: 'PTR', name: SERVICE }] }, '10.0.0.1', { port: 999 });
    await stopping;
    assert.deepEqual([lan.sockets.size, lan.timers.size], [0, 0]);
    await lan.pass(2_000);
    assert.deepEqual([joins, lan.take()], [[], []]);
  });
});
