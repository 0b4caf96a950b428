/** Tests how discovery stops, moves and handles failures, on a machine whose networks and clock are simulated. */
// Runs in its own process, because it replaces the timers and UDP sockets.
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { type LinksListener, type LinksOptions, MdnsLinks } from '../../../src/servers/discovery/mdns-links.ts';
import { FakeLan, type Packet, type SentPacket } from './fake-lan.ts';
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

const ETH1 = { address: '10.1.0.5', name: 'eth1' };
const ON_ETH1 = { serf: { host: '10.1.0.5', port: 7946 } };

function summaries(sent: readonly SentPacket[]): string[] {
  return sent.map(({ at, on, type, answers }) => `${at} ${on} ${answers[0]?.ttl === 0 ? 'goodbye' : type}`);
}

function systemError(code: string): Error {
  return Object.assign(new Error(code), { code });
}

describe('a node that stops', () => {
  it('sends one goodbye, and then neither sends nor reports anything', async (t) => {
    const node = await new TestNode(t).start(100);
    const { lan, discovery, reports } = node;
    lan.receive(announcement('shop_serf_a', '10.0.0.1'), '10.0.0.1');
    lan.take();
    const stopping = [discovery.stop(), discovery[Symbol.asyncDispose]()];
    lan.receive(QUERY, '10.0.0.1', { port: 999 });
    lan.receive(announcement('shop_serf_b', '10.0.0.2'), '10.0.0.2');
    discovery.confirm(discovery.peers());
    discovery.announce({ mgmt: { host: '10.0.0.5', port: 7948 } });
    await Promise.all([...stopping, discovery.moveTo(ETH0, {})]);
    assert.deepEqual([lan.sockets.size, lan.timers.size], [0, 0]);
    await lan.pass(3_000);
    assert.deepEqual([summaries(lan.take()), reports.length, node.log], [['100 eth0 goodbye'], 1, []]);
  });

  it('sends no responses at all if it has nothing to announce, even when it moves', async (t) => {
    const node = new TestNode(t, TWO_LANS);
    node.discovery.announce({});
    await node.start();
    node.discovery.announce({});
    await node.discovery.moveTo(ETH1, {});
    await node.lan.pass(2_000);
    await node.discovery[Symbol.asyncDispose]();
    assert.deepEqual([node.lan.take('response'), node.lan.sockets.size], [[], 0]);
  });

  it('closes the sockets of a move that is in progress', async (t) => {
    const { lan, discovery } = await new TestNode(t, TWO_LANS).start();
    lan.take();
    await Promise.all([discovery.moveTo(ETH1, ON_ETH1), discovery.stop()]);
    assert.deepEqual([summaries(lan.take()), lan.sockets.size, lan.timers.size], [['2000 eth0 goodbye'], 0, 0]);
  });

  it('does not search at its new address if it stops while it leaves the old one', async (t) => {
    const node: TestNode = new TestNode(t, TWO_LANS, {
      onDiscovered: ({ gossip }) => void (gossip.length === 0 && node.discovery.stop()),
    });
    await node.start(100);
    node.lan.receive(announcement('shop_serf_a', '10.0.0.1'), '10.0.0.1');
    const queries = await node.sends('query', 2_000, () => node.discovery.moveTo(ETH1, ON_ETH1));
    assert.deepEqual([queries, node.lan.sockets.size, node.lan.timers.size, node.log], [[], 0, 0, []]);
  });

  it('opens no socket if it has not started', async (t) => {
    const { lan, discovery, log } = new TestNode(t, TWO_LANS);
    await discovery.moveTo(ETH1, ON_ETH1);
    await discovery.stop();
    assert.deepEqual([lan.take(), lan.sockets.size, lan.timers.size, log], [[], 0, 0, []]);
  });
});

describe('a node that moves', () => {
  it('forgets the peers and the queries of its old network', async (t) => {
    const node = await new TestNode(t, TWO_LANS, { reach: 'every interface' }).start();
    const { lan, discovery } = node;
    lan.receive(announcement('shop_serf_a', '10.0.0.1'), '10.0.0.1');
    lan.receive(announcement('shop_serf_b', '10.1.0.2'), '10.1.0.2', { on: 'eth1' });
    lan.receive(QUERY, '10.0.0.1');
    await discovery.moveTo(ETH0, { serf: { host: '10.0.0.5', port: 8946 } });
    assert.deepEqual([discovery.peers(), node.reports.at(-1)], [[], { gossip: [], searched: false }]);
    await lan.pass(2_000);
    const text: Packet = { type: 'query', questions: [{ type: 'TXT', name: `shop_serf_me.${TYPE}` }] };
    const replies = await node.sends('response', 500, () => lan.receive(text, '10.0.0.1'));
    assert.deepEqual(
      replies.map(({ answers }) => answers.map(({ type }) => type)),
      [['TXT']],
    );
    lan.receive(announcement('shop_serf_me', '10.0.0.5'), '10.0.0.1');
    assert.deepEqual(node.gossip, [], 'its old endpoint is not another process');
  });

  it('stays quiet until it has its new address, and warns once for each of the first 20 addresses', async (t) => {
    const node = await new TestNode(t, TWO_LANS, { reach: 'every interface' }).start();
    const hosts = Array.from({ length: 22 }, (_, at) => `10.2.0.${at + 1}`);
    for (const address of hosts.flatMap((host) => [host, host]))
      await node.discovery.moveTo({ address, name: undefined }, { serf: { host: address, port: 7946 } });
    assert.deepEqual(await node.sends('query', 5_000), []);
    assert.deepEqual(
      node.log,
      hosts
        .slice(0, 20)
        .map((host) => `no interface has the address ${host} yet: mDNS discovery will start once it is assigned`),
    );
  });

  it('stays where it is if mDNS is unavailable at the new address', async (t) => {
    const node = await new TestNode(t, TWO_LANS).start();
    node.lan.isPortTaken = true;
    await assert.rejects(node.discovery.moveTo(ETH1, ON_ETH1), { code: 'FUNK_DISCOVERY' });
    const [reply] = await node.sends('response', 500, () => node.lan.receive(QUERY, '10.0.0.1'));
    assert.deepEqual([reply?.on, reply?.additionals.at(-1)?.data], ['eth0', '10.0.0.5']);
  });

  it('tries one move at a time, reports its failure, and tries again later', async (t) => {
    const failures: ((error: Error) => void)[] = [];
    const goTo = (): Promise<boolean> => new Promise((_, reject) => failures.push(reject));
    const node = new TestNode(t, TWO_LANS, { reach: 'every interface', alternatives: () => ['10.1.0.5'], goTo });
    await node.start();
    node.lan.receive(offerOf('a'), '10.1.0.1', { on: 'eth1' });
    await node.lan.pass(4_000);
    assert.equal(failures.length, 1);
    node.lan.receive(offerOf('a'), '10.1.0.1', { on: 'eth1' });
    failures[0]?.(new Error('address in use'));
    await node.lan.pass(5_000);
    assert.deepEqual([failures.length, node.log], [2, ['Error: address in use']]);
  });
});

describe('the queries of a node', () => {
  const peer = announcement('shop_serf_a', '10.0.0.1', { ttl: 999 });

  it('catch up when the rest of a known-answer list names an unknown node', async (t) => {
    const node = await new TestNode(t).start(1);
    node.lan.receive(peer, '10.0.0.1');
    await node.lan.pass(30_000);
    const queriesAfter = async (label: string): Promise<number> => {
      const other = { type: 'PTR', name: '_http._tcp.local', ttl: 120, data: 'printer._http._tcp.local' };
      const sent = await node.sends('query', 2_000, () => {
        node.lan.receive({ ...QUERY, flags: TRUNCATED }, '10.0.0.1');
        node.lan.receive({ type: 'query', answers: [other, pointer(label)] }, '10.0.0.1');
      });
      return sent.length;
    };
    assert.deepEqual([await queriesAfter('shop_serf_a'), await queriesAfter('shop_serf_b')], [0, 1]);
  });

  it('continue while others ask the same, if they carry an offer to move', async (t) => {
    const node = await new TestNode(t, TWO_LANS, { alternatives: () => ['10.1.0.5'] }).start(10_000);
    node.lan.take();
    for (let second = 0; second < 4; second++) {
      node.lan.receive(QUERY, '10.0.0.1');
      await node.lan.pass(1_000);
    }
    assert.deepEqual(node.lan.take('query').map(questionsOf), [`eth0: PTR ${TYPE}, TXT shop_move_me`]);
  });

  it('list at most 400 known answers, never its own name, and eight incomplete services', async (t) => {
    const node = await new TestNode(t).start(1_400);
    node.lan.receive(announcement('shop_serf_me', '10.0.0.9'), '10.0.0.9');
    const labels = Array.from({ length: 401 }, (_, at) => `bank_serf_${at}`);
    const packets = labels.map((label) => announcement(label, '10.0.0.1'));
    for (let at = 0; at < packets.length; at += 100) {
      const answers = packets
        .slice(at, at + 100)
        .flatMap(({ answers = [], additionals = [] }) => [...answers, ...additionals]);
      node.lan.receive({ type: 'response', answers }, '10.0.0.1');
    }
    node.lan.receive({ type: 'response', answers: [...'abcdefghi'].map((label) => pointer(label)) }, '10.0.0.1');
    const sent = await node.sends('query', 100);
    assert.deepEqual(
      sent.flatMap(({ answers }) => answers.map(({ data }) => data)),
      labels.slice(0, 400).map((label) => `${label}.${TYPE}`),
    );
    assert.equal(sent.map(questionsOf)[0], `eth0: PTR ${TYPE}, SRV a, SRV b, SRV c, SRV d, SRV e, SRV f, SRV g, SRV h`);
  });
});

describe('the responses of a node', () => {
  it('repeat its announcement at most twice a second, and only if its own records are withdrawn', async (t) => {
    const node = await new TestNode(t).start();
    const withdraw = async (label: string): Promise<number> => {
      const goodbye: Packet = { type: 'response', answers: [pointer(label, 0)] };
      return (await node.sends('response', 100, () => node.lan.receive(goodbye, '10.0.0.9'))).length;
    };
    const counts = [];
    for (const id of ['a', 'me', 'me', 'me']) counts.push(await withdraw(`shop_serf_${id}`));
    assert.deepEqual(counts, [0, 1, 1, 0]);
  });

  it('have no address record if it advertises a host name, which its peers resolve through DNS', async (t) => {
    const node = new TestNode(t);
    node.discovery.announce({ serf: { host: 'me.example.com', port: 7946 } });
    await node.start();
    const service: Packet = { type: 'query', questions: [{ type: 'SRV', name: `shop_serf_me.${TYPE}` }] };
    const [reply] = await node.sends('response', 500, () => node.lan.receive(service, '10.0.0.1'));
    assert.deepEqual([reply?.answers.length, reply?.additionals], [1, []]);
    const data = { target: 'a.example.com', port: 7946 };
    const answers = [pointer('shop_serf_a'), { type: 'SRV', name: `shop_serf_a.${TYPE}`, ttl: 120, data }];
    node.lan.receive({ type: 'response', answers }, '10.0.0.1');
    assert.deepEqual([node.gossip, node.log], [['a.example.com 7946'], []]);
  });

  it('answer on each link only what was asked there', async (t) => {
    const node = await new TestNode(t, DUAL_STACK).start();
    const replies = await node.sends('response', 1_000, () => {
      node.lan.receive(QUERY, '10.0.0.1');
      node.lan.receive({ type: 'query', questions: [{ type: 'TXT', name: `shop_serf_me.${TYPE}` }] }, 'fe80::1%eth0');
    });
    assert.deepEqual(
      replies.map(({ to, answers, additionals }) => `${to} ${[...answers, ...additionals].map(({ type }) => type)}`),
      ['224.0.0.251:5353 PTR,SRV,TXT,A', 'ff02::fb:5353 TXT'],
    );
  });
});

describe('the mDNS sockets', () => {
  async function open(
    t: TestContext,
    interfaces: Record<string, string[]>,
    options: Partial<LinksOptions> = {},
    overrides: Partial<LinksListener> = {},
  ) {
    const lan = new FakeLan(t, interfaces);
    const log: string[] = [];
    const listener: LinksListener = {
      onQuery: () => undefined,
      onResponse: () => undefined,
      onWarning: (text) => log.push(text),
      onLink: ({ link, kind, isHome }) =>
        log.push(`${lan.now} ${link.name} ${link.family} ${kind}${isHome ? ' home' : ''}`),
      ...overrides,
    };
    return { lan, log, links: await MdnsLinks.open({ on: ETH0, reach: 'own interface', listener, ...options }) };
  }

  it('follow the interfaces once a second', async (t) => {
    const { lan, log, links } = await open(t, ONE_LAN);
    for (const eth0 of [DUAL_STACK.eth0, ['10.0.0.5/24'], []]) {
      lan.interfaces['eth0'] = eth0;
      await lan.pass(1_000);
    }
    assert.deepEqual(log, ['1000 eth0 IPv6 came', '2000 eth0 IPv6 left', '3000 eth0 IPv4 left home']);
    assert.deepEqual([links.isOpen, lan.sockets.size], [false, 0]);
  });

  it('wait until the kernel has verified an IPv6 address', async (t) => {
    const { lan, log } = await open(t, ONE_LAN);
    lan.kernelFiles['/proc/net/if_inet6'] = 'fd000000000000000000000000000005 03 40 00 40 eth0';
    Object.assign(lan.interfaces, DUAL_STACK);
    await lan.pass(1_000);
    lan.kernelFiles['/proc/net/if_inet6'] = '';
    await lan.pass(1_000);
    assert.deepEqual(log, ['2000 eth0 IPv6 came']);
  });

  it("accept a subnet that is added to the node's interface", async (t) => {
    const { lan, log, links } = await open(t, ONE_LAN);
    lan.receive(QUERY, '10.5.0.1', { isUnicast: true });
    lan.interfaces['eth0'] = ['10.0.0.5/24', '10.5.0.5/24'];
    await lan.pass(1_000);
    lan.receive(QUERY, '10.5.0.1', { isUnicast: true });
    assert.deepEqual([links.drops.offLink, log], [1, []]);
  });

  it('stay open while the interfaces cannot be listed, and warn once about each of the first 20 errors', async (t) => {
    const { lan, log, links } = await open(t, ONE_LAN);
    const errors = Array.from({ length: 22 }, (_, at) => `error ${at}`);
    for (const error of errors) {
      lan.listingError = error;
      await lan.pass(2_000);
    }
    const warnings = errors.slice(0, 20).map((error) => `mDNS: failed to list the network interfaces: ${error}`);
    assert.deepEqual([log, links.isOpen], [warnings, true]);
  });

  it('all close, even while a new one is being opened', async (t) => {
    const { lan, log, links } = await open(t, ONE_LAN, { reach: 'every interface' });
    Object.assign(lan.interfaces, DUAL_STACK, { eth1: ['10.1.0.5/24'] });
    const [check] = lan.timers;
    lan.timers.clear();
    check?.run();
    await links.close();
    assert.equal(links.isOpen, false);
    await lan.pass(0);
    assert.deepEqual([log, lan.sockets.size, lan.timers.size], [[], 0, 0]);
  });

  it('send no queries and pass on no packets or errors while they close', async (t) => {
    let packets = 0;
    const { lan, log, links } = await open(t, ONE_LAN, {}, { onQuery: () => packets++ });
    const [socket] = lan.sockets;
    await links.close();
    socket?.emit('message', Buffer.alloc(12), { address: '10.0.0.1', port: 5353 });
    socket?.emit('error', systemError('ENETDOWN'));
    links.query([{ name: TYPE, type: 'PTR' }], () => []);
    await lan.pass(0);
    assert.deepEqual([packets, log, lan.take()], [0, [], []]);
  });

  it('warn about errors of the system, and about a packet that could not be handled', async (t) => {
    const fail = (): never => {
      throw new Error('bug');
    };
    const { lan, log } = await open(t, ONE_LAN, {}, { onQuery: fail, onResponse: fail });
    const [socket, groupSocket] = lan.sockets;
    lan.receive(QUERY, '10.0.0.1');
    lan.receive({ type: 'response' }, '10.0.0.1');
    for (const code of ['ENETDOWN', 'EACCES']) socket?.emit('error', systemError(code));
    groupSocket?.emit('error', systemError('ENETDOWN'));
    assert.deepEqual([...lan.sockets], [socket]);
    lan.membershipError = 'ENOBUFS';
    Object.assign(lan.interfaces, DUAL_STACK);
    await lan.pass(1_000);
    assert.deepEqual(log, [
      'handling an mDNS query failed: bug',
      'handling an mDNS response failed: bug',
      'mDNS: ENETDOWN',
      'mDNS on eth0 (10.0.0.5): EACCES',
      'mDNS on eth0 over IPv6: ENOBUFS',
      '1000 eth0 IPv6 came',
    ]);
  });

  it('do not warn if the port is taken on an interface where the node only listens', async (t) => {
    const { lan, log } = await open(t, ONE_LAN, { reach: 'every interface' });
    lan.isPortTaken = true;
    Object.assign(lan.interfaces, TWO_LANS);
    await lan.pass(2_000);
    assert.deepEqual([log, lan.sockets.size], [[], 2]);
  });

  it("are replaced after three checks without an echo, each time, and blame the firewall only on the node's link", async (t) => {
    const { lan, log, links } = await open(t, TWO_LANS, { reach: 'every interface' });
    for (const isFirewalled of [true, false, true, true]) {
      lan.isFirewalled = isFirewalled;
      links.query([{ name: TYPE, type: 'PTR' }]);
      await lan.pass(4_000);
    }
    assert.deepEqual(log, [
      '3000 eth0 IPv4 renewed home',
      '11000 eth0 IPv4 renewed home',
      'mDNS: this node is not receiving its own mDNS packets on eth0 (IPv4): check that the firewall allows UDP port 5353',
    ]);
  });

  it('expect no echo and join no group if they use a random port', async (t) => {
    const { lan, log, links } = await open(t, ONE_LAN, { side: 'own' });
    links.query([{ name: TYPE, type: 'PTR' }]);
    await lan.pass(5_000);
    assert.deepEqual([log, [...lan.sockets].map(({ joined }) => joined.size)], [[], [0]]);
  });

  it('pass on only valid records of the types that discovery uses', async (t) => {
    const received: unknown[] = [];
    const { lan, links } = await open(t, ONE_LAN, {}, { onResponse: (records) => received.push(...records) });
    const lines = Array.from({ length: 33 }, (_, at) => `line=${at}`);
    const service = { target: 'a.local', port: 1, priority: 2, weight: 3 };
    const valid = [
      { type: 'PTR', name: TYPE, ttl: 0, data: 'a' },
      { type: 'SRV', name: 'a', ttl: 1, flush: true, data: service },
      { type: 'A', name: 'a', ttl: 2, flush: false, data: '10.0.0.1' },
      { type: 'AAAA', name: 'a', ttl: 3, flush: true, data: 'fd00::1' },
    ];
    const text = { type: 'TXT', name: 'a', ttl: 4, flush: false, data: [...lines] };
    const unused = [
      { type: 'CNAME', name: 'a', ttl: 5, data: 'b' },
      { type: 'MX', name: 'a', ttl: 5, data: { exchange: 'b' } },
    ];
    lan.receive({ type: 'response', answers: [...valid, text, ...unused] }, '10.0.0.1');
    assert.deepEqual(received, [...valid, { ...text, data: lines.slice(0, 32) }]);
    assert.deepEqual({ ...NO_DROPS, ...links.drops }, NO_DROPS);
  });
});
