/** Tests which network interfaces mDNS uses on realistic machines. */
import assert from 'node:assert/strict';
import type { NetworkInterfaceInfo } from 'node:os';
import { describe, it } from 'node:test';
import {
  addressTowards,
  contains,
  findMdnsLinks,
  isFromOtherSubnet,
  isOwnAddress,
  parseGroupInterfaces,
  type MachineInterfaces,
  type InterfaceScope,
  parseTentativeAddresses,
} from '../../../src/servers/discovery/links.ts';

const MAC = '02:00:00:00:00:01';

function entry(cidr: string, scopeid = 0): NetworkInterfaceInfo {
  const address = cidr.slice(0, cidr.indexOf('/'));
  const internal = cidr.startsWith('127.') || cidr.startsWith('::1/');
  const shared = { address, cidr, mac: MAC, netmask: '', internal };
  return cidr.includes(':') ? { ...shared, family: 'IPv6', scopeid } : { ...shared, family: 'IPv4' };
}

const LAPTOP: MachineInterfaces = {
  interfaces: {
    lo: [entry('127.0.0.1/8'), entry('::1/128')],
    docker0: [entry('172.17.0.1/16')],
    eth0: [entry('10.0.0.5/24'), entry('fd00::5/64'), entry('fe80::5/64', 3)],
    wlan0: [entry('10.0.0.6/24')],
    vpn0: [entry('10.8.0.2/24')],
  },
  unsettled: new Set(),
};

function describeLinks(address: string, reach: InterfaceScope, machine: MachineInterfaces = LAPTOP): string[] {
  return findMdnsLinks({ address, name: undefined }, machine, reach).map(
    ({ name, family, isOurs }) => `${name} ${family}${isOurs ? '' : ' listening'}`,
  );
}

describe('mDNS', () => {
  it('uses only the interface of an explicitly configured address, over both IPv4 and IPv6', () => {
    assert.deepEqual(describeLinks('10.0.0.5', 'own interface'), ['eth0 IPv4', 'eth0 IPv6']);
    assert.deepEqual(describeLinks('fd00::5', 'own interface'), ['eth0 IPv4', 'eth0 IPv6']);
    assert.deepEqual(describeLinks('10.8.0.2', 'own interface'), ['vpn0 IPv4']);
  });

  it("otherwise announces on every interface in the address's subnet, and only listens on the rest", () => {
    assert.deepEqual(describeLinks('10.0.0.5', 'every interface'), [
      'eth0 IPv4',
      'eth0 IPv6',
      'wlan0 IPv4',
      'docker0 IPv4 listening',
      'vpn0 IPv4 listening',
    ]);
  });

  it("sends from the node's address if its interface has several", () => {
    const eth0 = ['10.0.0.4/24', '10.0.0.5/24', '10.0.0.6/24'].map((cidr) => entry(cidr));
    const links = findMdnsLinks(
      { address: '10.0.0.5', name: 'eth0' },
      { ...LAPTOP, interfaces: { eth0 } },
      'own interface',
    );
    assert.deepEqual(
      links.map((link) => link.interface),
      ['10.0.0.5'],
    );
  });

  it('uses only IPv4 loopback for a node on a loopback address of either family', () => {
    for (const address of ['127.0.0.1', '127.0.0.9', '::1'])
      assert.deepEqual(describeLinks(address, 'every interface'), ['loopback IPv4']);
  });

  it('does not announce while no interface has the address', () => {
    assert.deepEqual(describeLinks('10.0.0.9', 'own interface'), []);
    assert.ok(describeLinks('10.0.0.9', 'every interface').every((link) => link.endsWith('listening')));
  });

  it('uses IPv6 only after the kernel has verified the address', () => {
    const table = [
      'fd000000000000000000000000000005 03 40 00 40    eth0',
      'fe800000000000000000000000000005 03 40 20 c0    eth0',
      '00000000000000000000000000000001 01 80 10 80      lo',
    ];
    const unsettled = parseTentativeAddresses(table.join('\n'));
    assert.deepEqual([...unsettled], ['fd00::5', 'fe80::5']);
    assert.deepEqual(describeLinks('10.0.0.5', 'own interface', { ...LAPTOP, unsettled }), ['eth0 IPv4']);
  });

  it("meets a peer at an address in the peer's subnet, and at a link-local one only if there is no other", () => {
    const eth1 = ['169.254.7.7/16', '10.1.0.5/24', '10.2.0.5/24', 'fd00::6/64', 'fd00::5/64'].map((cidr) =>
      entry(cidr),
    );
    const machine = { interfaces: { eth1, eth2: [entry('169.254.8.8/16')] }, unsettled: new Set(['fd00::6']) };
    assert.deepEqual(
      ['10.2.0.9', '10.3.0.9', 'fd00::9'].map((peer) => addressTowards(peer, 'eth1', machine)),
      ['10.2.0.5', '10.1.0.5', 'fd00::5'],
    );
    assert.equal(addressTowards('169.254.1.1', 'eth2', machine), '169.254.8.8');
  });

  it('accepts multicast from an unknown subnet, unless it may have arrived on an excluded interface', () => {
    const header = 'Idx\tDevice    : Count Querier\tGroup    Users Timer\tReporter\n';
    const section = (name: string, group: string): string =>
      `2\t${name.padEnd(10)}:     1      V3\n\t\t\t\t${group}     1 0:00000000\t\t0\n`;
    const accepting = (from: string, reach: InterfaceScope, joined: readonly string[]): string[] => {
      const table = header + section('vpn0', '010000E0') + joined.map((name) => section(name, 'FB0000E0')).join('');
      const inGroup = parseGroupInterfaces(table);
      assert.deepEqual(inGroup, joined);
      const links = findMdnsLinks({ address: '10.0.0.5', name: 'eth0' }, { ...LAPTOP, inGroup }, reach);
      return links.filter((link) => isFromOtherSubnet(link, from)).map(({ name }) => name);
    };
    assert.deepEqual(accepting('10.5.0.9', 'own interface', ['lo', 'eth0']), ['eth0']);
    assert.deepEqual(accepting('10.5.0.9', 'own interface', ['eth0', 'wlx0123456789ab']), []);
    assert.deepEqual(accepting('10.5.0.9', 'every interface', ['eth0', 'docker0']), ['eth0', 'wlan0']);
    for (const from of ['172.17.0.3', '127.0.0.1']) assert.deepEqual(accepting(from, 'every interface', ['eth0']), []);
  });

  it('otherwise communicates only with hosts in the subnets of the link', () => {
    const [v4, v6] = findMdnsLinks({ address: '10.0.0.5', name: 'eth0' }, LAPTOP, 'own interface');
    assert.ok(v4 !== undefined && v6 !== undefined);
    assert.deepEqual(
      ['10.0.0.200', '10.0.1.5', '172.17.0.3'].map((from) => contains(v4.neighbors, from)),
      [true, false, false],
    );
    assert.deepEqual(
      ['fe80::77', 'fd00::77', 'fd00:1::77'].map((from) => contains(v6.neighbors, from)),
      [true, true, false],
    );
  });

  it('treats all loopback addresses, all link-local addresses, or an address without a prefix as its subnet', () => {
    const interfaces = { ...LAPTOP.interfaces, ppp0: [{ ...entry('10.9.0.2/32'), cidr: null }] };
    const accepted = (address: string, senders: readonly string[]): string[] => {
      const links = findMdnsLinks({ address, name: undefined }, { ...LAPTOP, interfaces }, 'own interface');
      return senders.filter((from) => links.some(({ neighbors }) => contains(neighbors, from)));
    };
    assert.deepEqual(accepted('::1', ['126.0.0.1', '127.0.0.1', '127.200.0.1']), ['127.0.0.1', '127.200.0.1']);
    assert.deepEqual(accepted('fd00::5', ['febf::1', 'fec0::1']), ['febf::1']);
    assert.deepEqual(accepted('10.9.0.2', ['10.9.0.2', '10.9.0.3']), ['10.9.0.2']);
  });

  it("recognizes the machine's own addresses, with or without a zone", () => {
    const addresses = ['10.0.0.5', 'fe80::5%eth0', '10.8.0.2', '10.0.0.7', 'fe80::7%eth0'];
    assert.deepEqual(
      addresses.filter((address) => isOwnAddress(address, LAPTOP)),
      addresses.slice(0, 3),
    );
  });

  it('listens on at most 16 other interfaces', () => {
    const bridges = Array.from({ length: 20 }, (_, at) => [`br${at}`, [entry(`172.16.${at}.1/24`)]] as const);
    const interfaces = { ...Object.fromEntries(bridges), eth0: [entry('10.0.0.5/24')] };
    assert.deepEqual(describeLinks('10.0.0.5', 'every interface', { ...LAPTOP, interfaces }), [
      'eth0 IPv4',
      ...bridges.slice(0, 16).map(([name]) => `${name} IPv4 listening`),
    ]);
  });

  it('notices that an interface was recreated with another index or hardware address', () => {
    const changed = (eth0: NetworkInterfaceInfo[]): string[] => {
      const on = { address: '10.0.0.5', name: 'eth0' };
      const before = findMdnsLinks(on, LAPTOP, 'own interface').map(({ identity }) => identity);
      return findMdnsLinks(on, { ...LAPTOP, interfaces: { eth0 } }, 'own interface')
        .filter(({ identity }) => !before.includes(identity))
        .map((link) => link.interface);
    };
    const eth0 = (index: number): NetworkInterfaceInfo[] => [
      entry('10.0.0.5/24'),
      entry('fd00::5/64'),
      entry('fe80::5/64', index),
    ];
    assert.deepEqual(changed(eth0(3)), []);
    assert.deepEqual(changed(eth0(4)), ['::%eth0']);
    assert.deepEqual(changed(eth0(3).map((one) => ({ ...one, mac: '02:00:00:00:00:02' }))), ['10.0.0.5', '::%eth0']);
  });

  it('does not use an IPv6 address that another host already has', () => {
    assert.deepEqual([...parseTentativeAddresses('fd000000000000000000000000000006 03 40 00 08 eth0\n')], ['fd00::6']);
  });
});
