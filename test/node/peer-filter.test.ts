import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate as nextIteration } from 'node:timers/promises';
import { resolveNodeConfig } from '../../src/config/node-config.ts';
import { PeerFilter, type PeerFilterOptions } from '../../src/node/peer-filter.ts';

function createFilter(options: Partial<PeerFilterOptions> = {}): { filter: PeerFilter; warnings: string[] } {
  const warnings: string[] = [];
  const logger: PeerFilterOptions['logger'] = {
    log: (_level, _event, { text }) => void warnings.push(String(text)),
    child: () => logger,
  };
  const defaults = {
    config: { join: [], networksAllowed: [] },
    isSecured: () => false,
    members: () => [],
    now: () => 0,
  };
  return { filter: new PeerFilter({ ...defaults, logger, ...options }), warnings };
}

describe('PeerFilter', () => {
  it('accepts private addresses, and refuses public ones', () => {
    const { filter } = createFilter();
    const inside = ['10.1.2.3', '172.31.0.1', '192.168.9.9', '100.100.1.1', '169.254.1.1', '::ffff:10.1.2.3'];
    for (const host of [...inside, '127.0.0.2', '::1', 'fd7a::1', 'fe80::1%eth0']) assert(filter.accepts(host), host);
    for (const host of ['203.0.113.1', '::ffff:203.0.113.1', '172.32.0.1', '100.128.0.1', '2001:db8::1', ''])
      assert(!filter.accepts(host), host);
  });

  it('accepts the benchmarking and reserved ranges, but no address that may stand for an internet host', () => {
    const { filter } = createFilter();
    for (const host of ['198.18.0.1', '198.19.255.254', '240.0.0.1', '::ffff:254.1.2.3', '2001:2::1'])
      assert(filter.accepts(host), host);
    const translated = ['64:ff9b::a00:1', '64:ff9b:1::a00:1', '2002:a00:1::1', '2001::1', '192.0.0.8'];
    for (const host of [...translated, '198.17.255.255', '198.20.0.1', '239.255.255.255', '2001:2:1::1'])
      assert(!filter.accepts(host), host);
  });

  it('accepts members, --cidrs-allowed, and the hosts of --join and its URLs', async () => {
    const { networksAllowed } = resolveNodeConfig({
      interface: '127.0.0.1',
      cidrsAllowed: '127.0.0.0/8,2001:db8::/64',
    });
    const { filter } = createFilter({
      config: { join: ['203.0.113.1:7946', 'http://203.0.113.2:2380'], networksAllowed },
      members: () => [{ host: '203.0.113.3', port: 7946 }],
    });
    await nextIteration();
    for (const host of ['203.0.113.1', '203.0.113.2', '::ffff:203.0.113.3', '2001:db8::1'])
      assert(filter.accepts(host), host);
    assert(!filter.accepts('203.0.113.4'));
  });

  it('accepts every address once the node is secured', () => {
    assert(createFilter({ isSecured: () => true }).filter.accepts('203.0.113.1'));
  });

  it('resolves --join again for an unknown peer, and limits its lookups and warnings', async () => {
    const dns = { addresses: ['203.0.113.1'], lookups: 0 };
    let now = 0;
    const addresses = async (): Promise<string[]> => {
      dns.lookups += 1;
      return dns.addresses;
    };
    const { filter, warnings } = createFilter({
      config: { join: ['nodes.test'], networksAllowed: [] },
      names: { addresses, services: async () => [] },
      now: () => now,
    });
    const knock = async (host: string): Promise<void> => {
      now += 2_000;
      for (let packet = 0; packet < 100; packet++) assert(!filter.accepts(host));
      await nextIteration();
    };
    await nextIteration();
    dns.addresses = ['203.0.113.1', '203.0.113.2'];
    await knock('203.0.113.2');
    assert(filter.accepts('203.0.113.2'));
    assert.equal(warnings.length, 0);
    await knock('203.0.113.3');
    await knock('203.0.113.3');
    assert.equal(dns.lookups, 4);
    assert.equal(warnings.length, 1);
    assert.match(warnings[0] ?? '', /203\.0\.113\.3/);
  });
});
