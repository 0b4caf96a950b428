import assert from 'node:assert/strict';
import type { NetworkInterfaceInfo } from 'node:os';
import { describe, it } from 'node:test';
import { type NodeOptions, resolveNodeConfig } from '../../src/config/node-config.ts';
import { alternativeAddresses, onPeersNetwork } from '../../src/config/peer-network.ts';

const OWN = '10.0.2.15';
const SECOND = '192.168.56.11';
const entry = (address: string): NetworkInterfaceInfo[] => [
  { address, internal: false, family: 'IPv4', netmask: '255.255.255.0', mac: '', cidr: `${address}/24` },
];
const host = {
  interfaces: { eth0: entry(OWN), eth1: entry(SECOND), docker0: entry('172.17.0.1') },
  routes: '',
  stateHome: '',
};

function alternatives(peers: readonly string[], options: NodeOptions = {}): string[] {
  const config = resolveNodeConfig({ zeroconf: true, ...options }, { host });
  return alternativeAddresses(config, host, peers).map(({ address }) => address);
}

describe('a node with two networks', () => {
  it('may move while its peers are on its own machine or on the other network', () => {
    for (const peers of [[], [OWN, '127.0.0.1'], ['192.168.56.12']]) assert.deepEqual(alternatives(peers), [SECOND]);
  });

  it('does not leave its peers', () => {
    for (const peers of [['10.0.2.16'], ['10.9.9.9'], ['10.0.2.16', '192.168.56.12']])
      assert.deepEqual(alternatives(peers), []);
  });

  it('is confined by its options', () => {
    for (const options of [
      { interface: 'eth0' },
      { advertise: '203.0.113.5' },
      { cidrsAllowed: ['10.0.0.0/8'] },
      { zeroconf: false },
    ])
      assert.deepEqual(alternatives([], options), []);
  });

  it('restarts where it last saw its peers', () => {
    const config = resolveNodeConfig({ zeroconf: true }, { host });
    assert.equal(onPeersNetwork(config, host, ['192.168.56.12']).endpoints.raft.bind.host, SECOND);
    for (const peers of [[], [OWN], ['::1'], ['10.0.2.16']]) assert.equal(onPeersNetwork(config, host, peers), config);
  });
});
