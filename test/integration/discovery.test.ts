/** Tests discovery with real sockets on the loopback interface, so no packets leave the machine. */
import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { describe, it } from 'node:test';
import { SeededRandom } from '../../src/base/random.ts';
import { browse } from '../../src/servers/discovery/browse.ts';
import { Discovery } from '../../src/servers/discovery/discovery.ts';
import type { Discovered } from '../../src/api/node-handle.ts';
import { skipWithoutLoopback } from '../tools/platform-needs.ts';

const LOOPBACK = { address: '127.0.0.1', name: 'lo' };
const GROUP = '224.0.0.251';
const PAUSE_MS = 20;
/** The name is unique because tests from other checkouts may run on this machine at the same time. */
const CLUSTER = `t${process.pid}`;

class Watched {
  readonly pictures: Discovered[] = [];
  readonly discovery: Discovery;
  #changed: (() => void)[] = [];

  constructor(nodeId: string, clusterName: string = CLUSTER) {
    const changed = (): void => {
      for (const wake of this.#changed.splice(0)) wake();
    };
    this.discovery = new Discovery({
      interface: LOOPBACK,
      clusterName,
      nodeId,
      random: new SeededRandom(nodeId.length),
      onDiscovered: (picture) => {
        this.pictures.push(picture);
        setImmediate(changed);
      },
    });
  }

  async until(what: string, isTrue: () => boolean): Promise<void> {
    const timeout = AbortSignal.timeout(60_000);
    while (!isTrue()) {
      if (timeout.aborted) throw new Error(`not in time: ${what}; last ${JSON.stringify(this.pictures.at(-1))}`);
      await new Promise<void>((resolve) => {
        this.#changed.push(resolve);
        setTimeout(resolve, 100).unref();
      });
    }
  }

  get ports(): number[] {
    return (this.pictures.at(-1)?.gossip ?? []).map(({ port }) => port).sort();
  }
}

function at(port: number): { serf: { host: string; port: number }; mgmt: { host: string; port: number } } {
  return { serf: { host: '127.0.0.1', port }, mgmt: { host: '127.0.0.1', port: port + 100 } };
}

/** Repeats the query every second until it is answered, because a busy machine drops packets. */
async function askUntil(hasResponded: () => boolean, ask: () => void): Promise<void> {
  for (let tries = 0; !hasResponded(); tries++) {
    assert.ok(tries < 60_000 / PAUSE_MS, 'no answer');
    if (tries % (1_000 / PAUSE_MS) === 0) ask();
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
}

/** Encodes length-prefixed strings, as DNS does for labels and TXT entries. */
function lengthAndText(...texts: readonly string[]): Buffer {
  return Buffer.concat(texts.flatMap((text) => [Buffer.of(Buffer.byteLength(text)), Buffer.from(text)]));
}

describe('discovery on loopback', { timeout: 300_000 }, () => {
  it('lets nodes that start together find each other before any of them concludes that it is alone', async () => {
    const nodes = ['a', 'b.c', 'd_e'].map((id) => new Watched(id));
    try {
      for (const [index, { discovery }] of nodes.entries()) discovery.announce(at(4001 + index));
      await Promise.all(nodes.map(({ discovery }) => discovery.start()));
      for (const node of nodes) await node.until('searched', () => node.pictures.at(-1)?.searched === true);
      for (const node of nodes) {
        const first = node.pictures.find(({ searched }) => searched);
        assert.equal(first?.gossip.length, 2, 'both others are known when the search is done');
      }
      assert.deepEqual(
        nodes.map(({ ports }) => ports),
        [
          [4002, 4003],
          [4001, 4003],
          [4001, 4002],
        ],
      );
      const peers = nodes[0]?.discovery.peers() ?? [];
      assert.deepEqual(peers.map(({ nodeId }) => nodeId).sort(), ['b.c', 'd_e']);
    } finally {
      await Promise.all(nodes.map(({ discovery }) => discovery.stop()));
    }
  });

  it('gets a new response from a peer that it asks to confirm its records', async () => {
    const one = new Watched('one');
    const two = new Watched('t.wo');
    await using _one = one.discovery;
    await using _two = two.discovery;
    two.discovery.announce(at(4151));
    await Promise.all([one.discovery.start(), two.discovery.start()]);
    const silentMs = (): number => one.discovery.peers()[0]?.silentMs ?? 0;
    // Routine queries list the peer as a known answer, so it does not respond to them.
    await one.until('the announcements are over', () => silentMs() > 2_000);
    const peers = one.discovery.peers();
    assert.deepEqual(
      peers.map(({ nodeId, endpoint, isStranded }) => [nodeId, endpoint.port, isStranded]),
      [['t.wo', 4151, false]],
    );
    await askUntil(
      () => silentMs() < 2_000,
      () => one.discovery.confirm(peers),
    );
  });

  it('detects a port change and a goodbye, and keeps clusters separate', async () => {
    const one = new Watched('one');
    const two = new Watched('two');
    const other = new Watched('one', `${CLUSTER}_serf`);
    const all = [one, two, other];
    try {
      for (const [index, { discovery }] of all.entries()) {
        await discovery.start();
        discovery.announce(at(4101 + index));
      }
      await one.until('two is found', () => one.ports.join() === '4102');
      two.discovery.announce({ serf: { host: '127.0.0.1', port: 4109 } });
      await one.until('the new port', () => one.ports.join() === '4109');
      await two.discovery.stop();
      await one.until('two is gone', () => one.ports.length === 0);
      const everSeen = ({ pictures }: Watched): number[] => [
        ...new Set(pictures.flatMap(({ gossip }) => gossip.map(({ port }) => port))),
      ];
      assert.deepEqual([everSeen(one), everSeen(other)], [[4102, 4109], []]);
    } finally {
      await Promise.all(all.map(({ discovery }) => discovery.stop()));
    }
  });

  it('moves to another local address, is found there, and searches again', {
    skip: skipWithoutLoopback('127.0.0.2'),
  }, async () => {
    const stays = new Watched('stays');
    const moves = new Watched('moves');
    try {
      stays.discovery.announce(at(4151));
      moves.discovery.announce(at(4152));
      await Promise.all([stays.discovery.start(), moves.discovery.start()]);
      await stays.until('found', () => stays.ports.join() === '4152');
      await moves.until('searched', () => moves.pictures.at(-1)?.searched === true);
      const seen = moves.pictures.length;
      const there = { host: '127.0.0.2', port: 4153 };
      await moves.discovery.moveTo({ address: '127.0.0.2', name: 'lo' }, { serf: there });
      await stays.until('found elsewhere', () => stays.pictures.at(-1)?.gossip[0]?.host === '127.0.0.2');
      assert.deepEqual(stays.pictures.at(-1)?.gossip, [there]);
      await moves.until('searched anew', () => moves.pictures.at(-1)?.searched === true);
      assert.ok(moves.pictures.slice(seen).some(({ searched }) => !searched));
      assert.deepEqual(moves.ports, [4151]);
    } finally {
      await Promise.all([stays.discovery.stop(), moves.discovery.stop()]);
    }
  });

  it('treats a record with its own node ID at another address as another process', async () => {
    const first = new Watched('same');
    const second = new Watched('same');
    const all = [first, second];
    try {
      for (const [index, { discovery }] of all.entries()) {
        await discovery.start();
        discovery.announce(at(4301 + index));
        await all[index]?.until('searched', () => all[index]?.pictures.at(-1)?.searched === true);
      }
      assert.deepEqual(second.pictures.find(({ searched }) => searched)?.gossip, [at(4301).serf], 'known in time');
      await first.until('the second one', () => first.ports.join() === '4302');
      // The node recognizes both its new address and its previous one as its own.
      second.discovery.announce(at(4303));
      await first.until('the new port', () => first.ports.join() === '4303');
      assert.deepEqual(second.ports, [4301]);
    } finally {
      await Promise.all(all.map(({ discovery }) => discovery.stop()));
    }
  });

  it('makes a node known again after another process with the same node ID has sent a goodbye', async () => {
    const node = new Watched('twice');
    const same = new Watched('twice');
    const watcher = new Watched('other');
    const all = [node, same, watcher];
    try {
      for (const { discovery } of all) await discovery.start();
      node.discovery.announce(at(4311));
      await watcher.until('the node', () => watcher.ports.join() === '4311');
      same.discovery.announce(at(4312));
      await watcher.until('the other process', () => watcher.ports.join() === '4312');
      await same.discovery.stop();
      await watcher.until('the node again', () => watcher.ports.join() === '4311');
    } finally {
      await Promise.all(all.map(({ discovery }) => discovery.stop()));
    }
  });

  it('lists the available nodes for funkctl, and finishes early when it has found enough', async () => {
    const node = new Watched('n1');
    try {
      node.discovery.announce(at(4201));
      await node.discovery.start();
      const begun = performance.now();
      const found = await browse({
        interface: LOOPBACK,
        clusterName: CLUSTER,
        kind: 'mgmt',
        forMs: 5000,
        random: new SeededRandom(1),
        isEnough: (services) => services.length > 0,
      });
      assert.ok(performance.now() - begun < 4000);
      assert.deepEqual(
        found.map(({ instance, endpoint, ipv4 }) => [instance, endpoint.port, ipv4]),
        [[`${CLUSTER}_mgmt_n1`, 4301, ['127.0.0.1']]],
      );
      const none = await browse({
        interface: LOOPBACK,
        clusterName: `${CLUSTER}x`,
        forMs: 300,
        random: new SeededRandom(1),
      });
      assert.deepEqual(none, []);
    } finally {
      await node.discovery.stop();
    }
  });

  it('encodes a name with dots as one label in every startup packet', async () => {
    const listener = createSocket({ type: 'udp4', reuseAddr: true });
    const node = new Watched('x.y.z');
    const packets: Buffer[] = [];
    try {
      listener.bind(5353, '0.0.0.0');
      await once(listener, 'listening');
      listener.addMembership(GROUP, '127.0.0.1');
      listener.on('message', (bytes) => {
        if (bytes.includes(`${CLUSTER}_serf_x`)) packets.push(bytes);
      });
      node.discovery.announce(at(4501));
      await node.discovery.start();
      await node.until('searched', () => node.pictures.at(-1)?.searched === true);
      const label = `${CLUSTER}_serf_x.y.z`;
      const whole = Buffer.concat([Buffer.of(label.length), Buffer.from(label)]);
      assert.ok(packets.length > 0);
      for (const bytes of packets) assert.ok(bytes.includes(whole), bytes.toString('latin1'));
    } finally {
      listener.close();
      await node.discovery.stop();
    }
  });

  it('suppresses an answer that a follow-up packet lists as known, and answers otherwise', async () => {
    const node = new Watched('n1');
    const asker = createSocket({ type: 'udp4', reuseAddr: true });
    let answers = 0;
    try {
      node.discovery.announce(at(4551));
      await node.discovery.start();
      // Wait for the announcements to finish. No other node queries this name, so any later answer is a response to
      // this test.
      await new Promise((resolve) => setTimeout(resolve, 1_300));
      asker.bind(5353, '0.0.0.0');
      await once(asker, 'listening');
      asker.addMembership(GROUP, '127.0.0.1');
      asker.setMulticastInterface('127.0.0.1');
      const name = lengthAndText(`${CLUSTER}_serf_n1`, '_clusterfunk', '_udp', 'local', '');
      asker.on('message', (bytes) => {
        // Match a response with exactly one answer, for this node's name.
        const isResponse = (bytes.readUInt16BE(2) & 0x8000) !== 0 && bytes.readUInt16BE(6) === 1;
        if (isResponse && bytes.indexOf(name) === 12) answers += 1;
      });
      const txt = Buffer.from('00100001', 'hex');
      const ttl = Buffer.from('00001194', 'hex');
      const question = Buffer.concat([Buffer.from('000002000001000000000000', 'hex'), name, txt]);
      const data = lengthAndText('txtv=0', 'name=clusterfunk cluster node', `cluster=${CLUSTER}`);
      const known = Buffer.concat([name, txt, ttl, Buffer.of(0, data.length), data]);
      asker.send(question, 5353, GROUP);
      asker.send(Buffer.concat([Buffer.from('000000000000000100000000', 'hex'), known]), 5353, GROUP);
      await new Promise((resolve) => setTimeout(resolve, 900));
      assert.equal(answers, 0, 'it is known');
      await askUntil(
        () => answers > 0,
        () => asker.send(question, 5353, GROUP),
      );
    } finally {
      asker.close();
      await node.discovery.stop();
    }
  });

  it('drops and counts hostile packets, answers ordinary resolvers, and keeps running', async () => {
    const node = new Watched('n1');
    const stranger = createSocket('udp4');
    try {
      node.discovery.announce(at(4401));
      await node.discovery.start();
      stranger.bind(0, '127.0.0.1');
      await once(stranger, 'listening');
      stranger.setMulticastInterface('127.0.0.1');
      const send = (bytes: Uint8Array): Promise<unknown> =>
        new Promise((resolve) => stranger.send(bytes, 5353, GROUP, resolve));
      const garbage = [[], [0], new Array(12).fill(255), new Array(600).fill(0xc0)];
      for (const bytes of garbage) await send(Uint8Array.from(bytes as number[]));
      await send(Buffer.from(`000084000000ffff00000000${'c00c'.repeat(30)}`, 'hex'));
      // A response from a port other than 5353 was not sent by an mDNS responder.
      await send(Buffer.from('000084000000000000000000', 'hex'));
      const query = Buffer.from(
        '1234000000010000000000000c5f636c757374657266756e6b045f756470056c6f63616c00000c0001',
        'hex',
      );
      // Nodes from other tests on this machine may also answer.
      let answer: Buffer | undefined;
      stranger.on('message', (bytes) => {
        if (bytes.includes(`${CLUSTER}_serf_n1`)) answer ??= bytes;
      });
      await askUntil(
        () => answer !== undefined,
        () => void send(query),
      );
      assert.equal(answer?.readUInt16BE(0), 0x1234, 'a plain resolver gets its own id back');
      const { dropped } = node.discovery.stats();
      assert.ok((dropped['garbled'] ?? 0) >= 3, JSON.stringify(dropped));
      assert.ok((dropped['wrongPort'] ?? 0) >= 1, JSON.stringify(dropped));
    } finally {
      stranger.close();
      await node.discovery.stop();
    }
  });
});
