/** Tests what a node concludes from the offers and announcements on a simulated machine's other networks. */
// Runs in its own process, because it replaces the list of network interfaces.
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { Announcement } from '../../../src/servers/discovery/announcement.ts';
import { findMdnsLinks, machineInterfaces, type MdnsLink } from '../../../src/servers/discovery/links.ts';
import { OtherNetworks } from '../../../src/servers/discovery/other-networks.ts';
import type { DnsRecord } from '../../../src/servers/discovery/records.ts';
import { ServiceTable } from '../../../src/servers/discovery/service-table.ts';
import { FakeLan } from './fake-lan.ts';
import { DUAL_STACK, ETH0, TYPE } from './lan-node.ts';

function recordsOf(nodeId: string, host: string, clusterName = 'shop'): DnsRecord[] {
  const { answers, additionals } = new Announcement(
    { clusterName, nodeId },
    { serf: { host, port: 7946 } },
  ).everything();
  return [...answers, ...additionals];
}

/** Sets up the node `me` on eth0. The interface wlan0 is in the same subnet, and eth1 is in another. */
function setUp(t: TestContext) {
  const lan = new FakeLan(t, { ...DUAL_STACK, wlan0: ['10.0.0.6/24'], eth1: ['10.1.0.5/24'] });
  const links = findMdnsLinks(ETH0, machineInterfaces(), 'every interface');
  const link = (name: string, family = 'IPv4'): MdnsLink =>
    links.find((one) => one.name === name && one.family === family) ?? assert.fail(name);
  const others = new OtherNetworks({ clusterName: 'shop', nodeId: 'me' });
  const home = new ServiceTable(() => true);
  const offer = (label: string, address: string, on: string): boolean => {
    const family = address.includes(':') ? 'IPv6' : 'IPv4';
    const questions = [{ name: `${label}.${TYPE}`, type: 'TXT' }];
    const from = { address, family, port: 5353, size: 0 } as const;
    return others.hearOffer({ questions, known: [], isContinued: false, id: 0, from, link: link(on, family) }, lan.now);
  };
  const sightings = (): string[] =>
    others
      .sightings(ETH0, home, lan.now)
      .map(
        (seen) =>
          `${seen.nodeId} ${seen.isResident ? 'is on' : 'offers'} ${seen.network}${seen.isRemote ? '' : ' locally'}`,
      );
  return { lan, link, others, home, offer, sightings };
}

describe('the nodes on other networks', () => {
  it("are seen at this machine's address on their network, if it has one", (t) => {
    const { link, others, home, offer, sightings } = setUp(t);
    home.take([...recordsOf('a', '10.0.0.1'), ...recordsOf('b', 'fd00::2'), ...recordsOf('me', '10.0.0.5')], 0);
    const heard = [recordsOf('c', '10.1.0.5'), recordsOf('d', 'fd01::4'), recordsOf('e', '10.1.0.9', 'bank')];
    assert.equal(others.hear(heard.flat(), link('eth1'), 0), true);
    offer('shop_move_f', '10.0.0.7', 'wlan0');
    offer('shop_move_g', 'fe80::8%eth0', 'eth0');
    offer('shop_move_h', '10.1.0.8', 'eth1');
    assert.deepEqual(sightings(), [
      'a is on 10.0.0.5',
      'b is on fd00::5',
      'c is on 10.1.0.5 locally',
      'f offers 10.0.0.5',
      'g offers fd00::5',
      'h offers 10.1.0.5',
    ]);
  });

  it('are new only once, and are forgotten when their records expire', (t) => {
    const { lan, link, others, home, sightings } = setUp(t);
    const hear = (records: DnsRecord[]): boolean => others.hear(records, link('eth1'), 0);
    assert.deepEqual(
      [hear(recordsOf('a', '10.1.0.1', 'bank')), hear(recordsOf('b', '127.0.0.1')), others.isEmpty],
      [false, false, true],
    );
    assert.deepEqual(
      [hear(recordsOf('a', '10.1.0.1')), hear(recordsOf('a', '10.1.0.1')), others.isEmpty],
      [true, false, false],
    );
    const peer = { nodeId: 'a', endpoint: { host: '10.1.0.1', port: 7946 }, on: 'eth1' };
    assert.deepEqual(others.takeNewNodes(), [{ ...peer, kind: 'serf', reachedFrom: '10.1.0.5' }]);
    assert.deepEqual(
      others.peers(home, ({ endpoint }) => endpoint, 700),
      [{ ...peer, instance: 'shop_serf_a', clusterId: undefined, silentMs: 700, isStranded: true }],
    );
    lan.now = 120_000;
    assert.deepEqual([sightings(), others.takeNewNodes()], [[], []]);
  });

  it('make offers that are valid for ten seconds after they were last repeated', (t) => {
    const { lan, others, offer, sightings } = setUp(t);
    const offerAt = (now: number, label = 'shop_move_a'): boolean => {
      lan.now = now;
      return offer(label, '10.1.0.1', 'eth1');
    };
    assert.deepEqual([offerAt(0, 'shop_move_me'), offerAt(0, 'bank_move_a'), others.isEmpty], [false, false, true]);
    assert.deepEqual([offerAt(0), offerAt(9_999), offerAt(19_998), offerAt(29_998)], [true, false, false, true]);
    assert.deepEqual([sightings(), others.isEmpty], [['a offers 10.1.0.5'], false]);
    lan.now = 39_998;
    assert.deepEqual([sightings(), others.isEmpty], [[], true]);
  });

  it('are limited to 256 offers, which can still be repeated, and 256 warnings', (t) => {
    const { lan, link, others, offer, sightings } = setUp(t);
    const ids = Array.from({ length: 257 }, (_, at) => `n${at}`);
    assert.deepEqual(
      ids.filter((id) => !offer(`shop_move_${id}`, '10.1.0.1', 'eth1')),
      ['n256'],
    );
    lan.now = 5_000;
    offer('shop_move_n7', '10.1.0.1', 'eth1');
    lan.now = 10_000;
    assert.deepEqual(sightings(), ['n7 offers 10.1.0.5']);
    others.hear(
      ids.flatMap((id) => recordsOf(id, '10.1.0.1')),
      link('eth1'),
      lan.now,
    );
    assert.deepEqual(
      others.takeNewNodes().map(({ nodeId }) => nodeId),
      ids.slice(0, 256),
    );
  });
});
