/** Tests how long received records stay valid, and which of them a query lists as known answers. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { DnsRecord } from '../../../src/servers/discovery/records.ts';
import { ServiceTable } from '../../../src/servers/discovery/service-table.ts';

const TYPE = '_clusterfunk._udp.local';
const NAME = `a.${TYPE}`;

function pointer(ttl: number): DnsRecord {
  return { type: 'PTR', name: TYPE, ttl, data: NAME };
}

function service(ttl: number, port = 7946): DnsRecord {
  return { type: 'SRV', name: NAME, ttl, data: { target: 'Host.local', port, priority: 0, weight: 0 } };
}

function address(ttl: number, data = '10.0.0.1', flush = false): DnsRecord {
  return { type: data.includes(':') ? 'AAAA' : 'A', name: 'HOST.local', ttl, data, flush };
}

function tableWith(records: readonly DnsRecord[], now = 0): ServiceTable {
  const table = new ServiceTable((host) => host !== '127.0.0.1');
  table.take(records, now);
  return table;
}

/** Returns the addresses of the service at the given time. */
function addressesAt(table: ServiceTable, now: number): string[] {
  table.expire(now);
  return table.found().flatMap(({ ipv4, ipv6 }) => [...ipv4, ...ipv6]);
}

describe('a received service', () => {
  for (const [type, record] of Object.entries({ PTR: pointer, SRV: service, A: address })) {
    const others = [pointer(100), service(100), address(100)].filter((other) => other.type !== type);

    it(`expires with its ${type} record`, () => {
      const table = tableWith([...others, record(30)], 5_000);
      assert.deepEqual(
        [table.nextExpiry(), addressesAt(table, 34_999), addressesAt(table, 35_000)],
        [35_000, ['10.0.0.1'], []],
      );
    });

    it(`expires a second after the first goodbye for its ${type} record`, () => {
      const table = tableWith([...others, record(30)]);
      for (const now of [5_000, 5_500]) table.take([record(0)], now);
      assert.deepEqual(
        [table.nextExpiry(), addressesAt(table, 5_999), addressesAt(table, 6_000)],
        [6_000, ['10.0.0.1'], []],
      );
    });

    it(`is not completed by a goodbye for its ${type} record`, () => {
      assert.deepEqual(tableWith([...others, record(0)]).found(), []);
    });
  }

  it('is kept for at most a day, and leaves nothing behind', () => {
    const table = tableWith([pointer(999_999), service(999_999), address(999_999)]);
    assert.equal(table.nextExpiry(), 86_400_000);
    table.expire(86_400_000);
    assert.deepEqual([table.nextExpiry(), table.unresolved()], [Number.POSITIVE_INFINITY, []]);
  });

  it('keeps its text and its other addresses after goodbyes for records that it does not have', () => {
    const text = (ttl: number, line: string): DnsRecord => ({ type: 'TXT', name: NAME, ttl, data: [line] });
    const table = tableWith([pointer(100), service(100), address(100), text(100, 'new')]);
    assert.deepEqual(table.take([text(0, 'old'), address(0, '10.0.0.2')], 1), { found: [], gone: [] });
    assert.deepEqual([table.found()[0]?.text, table.nextExpiry()], [['new'], 100_000]);
  });

  it('loses the addresses that are more than a second older than one with the cache-flush bit', () => {
    const after = (now: number, flush: boolean): string[] => {
      const table = tableWith([pointer(100), service(100), address(100), address(100, 'fd00::1')], 5_000);
      table.take([address(100, '10.0.0.2', flush)], now);
      return addressesAt(table, now);
    };
    assert.deepEqual(after(6_000, true), ['10.0.0.1', '10.0.0.2', 'fd00::1']);
    assert.deepEqual(after(6_001, true), ['10.0.0.2', 'fd00::1']);
    assert.deepEqual(after(6_001, false), ['10.0.0.1', '10.0.0.2', 'fd00::1']);
  });

  it('renews its addresses even if it has the maximum number of them', () => {
    const hosts = Array.from({ length: 8 }, (_, at) => `10.0.0.${at + 1}`);
    const table = tableWith([pointer(100), service(100), ...hosts.map((host) => address(10, host))]);
    table.take([address(50, '10.0.0.8')], 1_000);
    assert.deepEqual([addressesAt(table, 20_000), table.refused], [['10.0.0.8'], 0]);
  });

  it('is accepted in a table that was full of hosts, once those have expired', () => {
    const hosts = Array.from({ length: 4096 }, (_, at) => ({ ...address(10), name: `h${at}.local` }));
    const table = tableWith(hosts);
    table.take([address(0)], 0);
    table.expire(10_000);
    table.take([pointer(100), service(100), address(100)], 10_000);
    assert.deepEqual([addressesAt(table, 10_000), table.refused], [['10.0.0.1'], 0]);
  });

  it('is not created by other records that name it', () => {
    const subtype: DnsRecord = { ...pointer(100), name: `_printer._sub.${TYPE}` };
    const text: DnsRecord = { type: 'TXT', name: TYPE, ttl: 100, data: [] };
    const table = tableWith([subtype, text, service(100), address(100)]);
    assert.deepEqual([table.found(), table.unresolved()], [[], []]);
  });
});

describe('a known answer', () => {
  it('has the remaining TTL in whole seconds, and is listed until half of the PTR or SRV record has expired', () => {
    const short = tableWith([pointer(100), service(120), address(120)], 5_000);
    assert.deepEqual(
      [5_500, 54_999, 55_000].map((now) => short.knownPointers(now)),
      [[pointer(99)], [pointer(50)], []],
    );
    const long = tableWith([pointer(4500), service(120), address(120)], 5_000);
    assert.deepEqual(
      [64_999, 65_000].map((now) => long.knownPointers(now)),
      [[pointer(4440)], []],
    );
    long.take([pointer(0)], 6_000);
    assert.deepEqual(long.knownPointers(6_000), []);
  });

  it('is listed for a service with an unusable address, while a service without an address is queried again', () => {
    const unusable = tableWith([pointer(100), service(120), address(120, '127.0.0.1')]);
    assert.deepEqual([unusable.found(), unusable.knownPointers(0), unusable.unresolved()], [[], [pointer(100)], []]);
    const incomplete = tableWith([pointer(100), service(120)]);
    assert.deepEqual([incomplete.knownPointers(0), incomplete.unresolved()], [[], ['a']]);
  });

  it('is listed only on the first eight links on which it was received', () => {
    const table = new ServiceTable(() => true);
    const links = [...'abcdefghi'];
    for (const link of links) table.take([pointer(100), service(120), address(120)], 0, link);
    assert.deepEqual(
      links.filter((link) => table.knownPointers(0, link).length > 0),
      links.slice(0, 8),
    );
  });
});
