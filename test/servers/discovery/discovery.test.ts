import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { SeededRandom } from '../../../src/base/random.ts';
import { Announcement, legacyReply } from '../../../src/servers/discovery/announcement.ts';
import { joinLabels } from '../../../src/servers/discovery/mdns-socket.ts';
import {
  ALL_SERVICE_TYPES,
  type DnsRecord,
  labelOf,
  parseInstanceLabel,
  SERVICE_TYPE,
} from '../../../src/servers/discovery/records.ts';
import { type NameService, resolveJoin } from '../../../src/servers/discovery/resolve-join.ts';
import { Schedule } from '../../../src/servers/discovery/schedule.ts';
import { ServiceTable } from '../../../src/servers/discovery/service-table.ts';

const ENDPOINTS = { serf: { host: '10.0.0.1', port: 7946 }, mgmt: { host: '10.0.0.1', port: 7948 } };
const ours = new Announcement({ clusterName: 'shop', nodeId: 'n1' }, ENDPOINTS);
const askAll = [{ name: SERVICE_TYPE, type: 'PTR' }];

function allRecords(announcement: Announcement): DnsRecord[] {
  const { answers, additionals } = announcement.everything();
  return [...answers, ...additionals];
}

function openTable(): ServiceTable {
  return new ServiceTable(() => true);
}

describe('C5: the DNS records of a node', () => {
  it('are PTR, SRV, TXT and A records for `<cluster>_<kind>_<id>`, as in clusterfunk', () => {
    const records = allRecords(ours);
    const name = `shop_serf_n1.${SERVICE_TYPE}`;
    assert.equal(SERVICE_TYPE, '_clusterfunk._udp.local');
    assert.deepEqual(records.find(({ type, name: of }) => type === 'PTR' && of === SERVICE_TYPE)?.ttl, 4500);
    const srv = records.find((record) => record.type === 'SRV' && record.name === name);
    assert.ok(srv?.type === 'SRV' && srv.data.port === 7946 && srv.ttl === 120 && srv.flush === true);
    const txt = records.find((record) => record.type === 'TXT' && record.name === name);
    assert.ok(txt?.type === 'TXT');
    assert.deepEqual(txt.data.slice(0, 2), ['txtv=0', 'name=clusterfunk cluster node']);
    const address = records.find((record) => record.type === 'A');
    assert.deepEqual([address?.data, address?.name], ['10.0.0.1', srv.data.target]);
    assert.equal(records.filter(({ type }) => type === 'A').length, 1, 'one address, said once');
  });

  it('use a host name that is unique to the node, so that its goodbye does not affect other nodes', () => {
    const hostOf = (clusterName: string, nodeId: string, host: string): string | undefined =>
      allRecords(new Announcement({ clusterName, nodeId }, { serf: { host, port: 1 } })).find(
        ({ type }) => type === 'A',
      )?.name;
    const names = [
      hostOf('a-b', 'c', '10.0.0.1'),
      hostOf('a', 'b-c', '10.0.0.1'),
      hostOf('a', 'b.c', '10.0.0.1'),
      hostOf('a', 'b.c', '10.0.0.2'),
    ];
    assert.equal(new Set(names).size, 4);
    for (const name of names) assert.match(name ?? '', /^[A-Za-z0-9-]{1,63}\.local$/);
  });

  it('defer to DNS if the advertised host is a name, and use IPv6 if it is an IPv6 address', () => {
    const named = allRecords(
      new Announcement({ clusterName: 'a', nodeId: 'b' }, { serf: { host: 'n.example', port: 1 } }),
    );
    assert.deepEqual(
      named.map(({ type }) => type),
      ['PTR', 'SRV', 'TXT'],
    );
    assert.equal(named.find((record) => record.type === 'SRV')?.data.target, 'n.example');
    const six = allRecords(new Announcement({ clusterName: 'a', nodeId: 'b' }, { serf: { host: 'fe80::1', port: 1 } }));
    assert.equal(six.find(({ type }) => type === 'AAAA')?.data, 'fe80::1');
  });
});

describe('an instance name', () => {
  const text = (cluster: string): string[] => ['txtv=0', `cluster=${cluster}`];

  it('is matched against the whole cluster name, including underscores', () => {
    assert.deepEqual(parseInstanceLabel('x_serf_n1', 'x', []), { kind: 'serf', nodeId: 'n1' });
    assert.deepEqual(parseInstanceLabel('x_mgmt_n_1', 'x', text('x')), { kind: 'mgmt', nodeId: 'n_1' });
    assert.equal(parseInstanceLabel('xy_serf_n1', 'x', []), undefined);
    assert.equal(parseInstanceLabel('x_svc_n1', 'x', []), undefined);
    assert.equal(parseInstanceLabel('x_serf_', 'x', []), undefined);
  });

  it("is attributed correctly when one cluster's name is another's followed by a kind", () => {
    assert.equal(parseInstanceLabel('x_serf_serf_a', 'x', text('x_serf')), undefined);
    assert.deepEqual(parseInstanceLabel('x_serf_serf_a', 'x_serf', text('x_serf')), { kind: 'serf', nodeId: 'a' });
    assert.deepEqual(parseInstanceLabel('x_serf_serf_a', 'x', text('x')), { kind: 'serf', nodeId: 'serf_a' });
  });

  it('is ignored if it has a different service type', () => {
    assert.equal(labelOf('a_serf_b._other._udp.local'), undefined);
    assert.equal(labelOf(SERVICE_TYPE), undefined);
    assert.equal(labelOf(`a.b_serf_c.${SERVICE_TYPE.toUpperCase()}`), 'a.b_serf_c');
  });

  it('remains a single label on the wire, even if it contains dots', () => {
    const parted = Buffer.from('\u0001a\u0008b_serf_c\u000c_clusterfunk\u0004_udp\u0005local\u0000');
    const packet = Buffer.concat([Buffer.from([7, 1, 97, 0]), parted, parted]);
    joinLabels(packet, 'a.b_serf_c');
    assert.equal(packet.subarray(4, 16).toString('latin1'), '\u000aa.b_serf_c\u000c');
    assert.equal(packet.subarray(4).toString('latin1').split('a.b_serf_c').length, 3);
    const other = Buffer.from(parted);
    joinLabels(other, 'z.b_serf_c');
    assert.deepEqual(other, parted, 'another name is left alone');
  });
});

describe('an mDNS query', () => {
  it('for the service is answered with all records needed to connect', () => {
    const reply = ours.answer(askAll, []);
    assert.deepEqual(
      reply?.answers.map(({ type }) => type),
      ['PTR', 'PTR'],
    );
    assert.deepEqual(reply?.additionals.map(({ type }) => type).sort(), ['A', 'SRV', 'SRV', 'TXT', 'TXT']);
  });

  it('is not answered with known answers that have more than half of their TTL left', () => {
    const [serf, mgmt] = ours.everything().answers as [DnsRecord, DnsRecord];
    assert.deepEqual(ours.answer(askAll, [serf])?.answers, [mgmt]);
    assert.equal(ours.answer(askAll, [serf, mgmt]), undefined);
    assert.deepEqual(ours.answer(askAll, [{ ...serf, ttl: 2000 }, mgmt])?.answers, [serf]);
  });

  it('has its known answers omitted from both the answer and the additional section', () => {
    const types: DnsRecord = { type: 'PTR', name: ALL_SERVICE_TYPES, ttl: 4500, data: SERVICE_TYPE };
    assert.equal(ours.answer([{ name: ALL_SERVICE_TYPES, type: 'PTR' }], [types]), undefined);
    const details = allRecords(ours).filter(({ type }) => type !== 'PTR');
    const [address, ...others] = details.filter(({ type }) => type === 'A');
    assert.ok(address !== undefined && others.length === 0);
    const asked = [...askAll, { name: ALL_SERVICE_TYPES, type: 'PTR' }];
    const reply = ours.answer(asked, [ours.everything().answers[0] as DnsRecord, address]);
    assert.deepEqual(reply?.answers, [ours.everything().answers[1], types]);
    assert.deepEqual(reply?.additionals.map(({ type }) => type).sort(), ['SRV', 'TXT']);
    assert.equal(ours.answer([{ name: address.name, type: 'A' }], [address]), undefined);
  });

  it('for service types, an instance or a host is answered, and any other query is ignored', () => {
    assert.equal(ours.answer([{ name: ALL_SERVICE_TYPES, type: 'PTR' }], [])?.answers[0]?.data, SERVICE_TYPE);
    const instance = `shop_mgmt_n1.${SERVICE_TYPE}`;
    assert.deepEqual(
      ours.answer([{ name: instance, type: 'SRV' }], [])?.additionals.map(({ type }) => type),
      ['A'],
    );
    assert.deepEqual(
      ours.answer([{ name: instance.toUpperCase(), type: 'ANY' }], [])?.answers.map(({ type }) => type),
      ['SRV', 'TXT'],
    );
    const host = allRecords(ours).find(({ type }) => type === 'A')?.name ?? '';
    assert.deepEqual(ours.answer([{ name: host, type: 'A' }], [])?.answers.length, 1);
    assert.equal(
      ours.answer(
        [
          { name: '_http._tcp.local', type: 'PTR' },
          { name: host, type: 'AAAA' },
        ],
        [],
      ),
      undefined,
    );
    assert.equal(new Announcement({ clusterName: 'a', nodeId: 'b' }, {}).answer(askAll, []), undefined);
  });

  it('from a legacy resolver is answered with short-lived records', () => {
    const { answers, additionals } = legacyReply(ours.everything());
    assert.deepEqual([answers.length, additionals.length], [2, 5]);
    assert.ok(
      [...answers, ...additionals].every(
        (record) => record.ttl === 10 && (record.type === 'PTR' || record.flush === false),
      ),
    );
  });
});

describe('the service table', () => {
  it('reports a service once its records are complete, and removes it after its goodbye', () => {
    const table = openTable();
    const [pointer] = ours.everything().answers as [DnsRecord];
    assert.deepEqual(table.take([pointer], 0).found, []);
    assert.deepEqual(table.unresolved(), ['shop_serf_n1']);
    const { found } = table.take(allRecords(ours), 10);
    assert.deepEqual(
      found.map(({ instance, endpoint }) => [instance, endpoint.port]),
      [
        ['shop_serf_n1', 7946],
        ['shop_mgmt_n1', 7948],
      ],
    );
    assert.deepEqual(table.take(allRecords(ours), 20), { found: [], gone: [] }, 'said again is no news');
    assert.equal(table.take(ours.goodbye().answers, 30).gone.length, 0);
    assert.equal(table.nextExpiry(), 1030, 'a second later, so that whoever else holds the name can say so');
    assert.equal(table.expire(1030).gone.length, 2);
    assert.deepEqual(table.found(), []);
    assert.equal(table.nextExpiry(), Number.POSITIVE_INFINITY, 'nothing is kept');
  });

  it('reports a service again when its node moves, and drops the endpoints that it no longer has', () => {
    const table = openTable();
    table.take(allRecords(ours), 0);
    const moved = new Announcement({ clusterName: 'shop', nodeId: 'n1' }, { serf: { host: '10.0.0.9', port: 1 } });
    table.take(ours.goodbyeBefore(moved).answers, 5);
    const { found } = table.take(allRecords(moved), 10);
    assert.deepEqual(
      found.map(({ endpoint }) => endpoint),
      [{ host: '10.0.0.9', port: 1 }],
    );
    assert.deepEqual(
      table.expire(1005).gone.map(({ instance }) => instance),
      ['shop_mgmt_n1'],
    );
  });

  it('reports a service again when only its port, host name, addresses or text change', () => {
    const name = `shop_serf_n.${SERVICE_TYPE}`;
    const first = { port: 7946, hostName: 'n.local', ipv4: ['10.0.0.1'], ipv6: ['fd00::1'], text: ['txtv=0'] };
    const recordsOf = ({ port, hostName, ipv4, ipv6, text }: typeof first): DnsRecord[] => [
      { type: 'PTR', name: SERVICE_TYPE, ttl: 4500, data: name },
      { type: 'SRV', name, ttl: 120, data: { target: hostName, port, priority: 0, weight: 0 } },
      { type: 'TXT', name, ttl: 4500, data: text },
      ...ipv4.map((data) => ({ type: 'A', name: hostName, ttl: 120, data }) as const),
      ...ipv6.map((data) => ({ type: 'AAAA', name: hostName, ttl: 120, data }) as const),
    ];
    for (const change of [
      { port: 8946 },
      { hostName: 'm.local' },
      { ipv4: ['10.0.0.1', '10.0.0.2'] },
      { ipv6: ['fd00::1', 'fd00::2'] },
      { text: ['txtv=0', 'cluster=shop'] },
    ]) {
      const table = openTable();
      table.take(recordsOf(first), 0);
      const next = { ...first, ...change };
      const found = [{ ...next, instance: 'shop_serf_n', endpoint: { host: '10.0.0.1', port: next.port } }];
      assert.deepEqual(table.take(recordsOf(next), 5_000), { found, gone: [] });
      assert.deepEqual(table.found(), found);
    }
  });

  it('keeps a service that is announced again within a second of its goodbye', () => {
    const table = openTable();
    table.take(allRecords(ours), 0);
    table.take(ours.goodbye().answers, 100);
    table.take(allRecords(ours), 900);
    assert.deepEqual(table.expire(2000).gone, []);
  });

  it('keeps the addresses of both families, regardless of cache-flush bits and how they are split across packets', () => {
    const table = openTable();
    const host = { name: 'n.local', ttl: 120, flush: true };
    const at = (type: 'A' | 'AAAA', data: string): DnsRecord => ({ ...host, type, data });
    const addresses = (): string[] => table.found().flatMap(({ ipv4, ipv6 }) => [...ipv4, ...ipv6]);
    const instance = `shop_serf_n.${SERVICE_TYPE}`;
    const data = { target: 'n.local', port: 7946, priority: 0, weight: 0 };
    const pointer: DnsRecord = { type: 'PTR', name: SERVICE_TYPE, ttl: 4500, data: instance };
    table.take([pointer, { type: 'SRV', name: instance, ttl: 120, data }, at('AAAA', 'fd00::1')], 0);
    table.take([at('A', '10.0.0.1')], 5000);
    assert.deepEqual(addresses(), ['10.0.0.1', 'fd00::1']);
    table.take([at('A', '10.0.0.2')], 5500);
    assert.deepEqual(addresses(), ['10.0.0.1', '10.0.0.2', 'fd00::1'], 'said within one second, they are one answer');
    table.take([at('A', '10.0.0.3')], 9000);
    assert.deepEqual(addresses(), ['10.0.0.3', 'fd00::1'], 'and later they are replaced');
    assert.equal(table.nextExpiry(), 10_000);
  });

  it('removes a service when its TTL expires', () => {
    const table = openTable();
    table.take(allRecords(ours), 0);
    assert.equal(table.nextExpiry(), 120_000);
    assert.deepEqual(table.expire(119_999).gone, []);
    assert.equal(table.expire(120_000).gone.length, 2, 'the host is gone, so nobody can be reached');
    assert.equal(table.knownPointers(120_000).length, 0, 'and it will be asked for');
  });

  it('removes a service whose SRV record expires before its address', () => {
    const table = openTable();
    table.take(
      allRecords(ours).map((record) => (record.type === 'SRV' ? { ...record, ttl: 5 } : record)),
      0,
    );
    assert.deepEqual([table.expire(4_999).gone.length, table.expire(5_000).gone.length], [0, 2]);
  });

  it('lists records as known answers only while they are fresh', () => {
    const table = openTable();
    table.take(allRecords(ours), 0);
    assert.equal(table.knownPointers(59_000).length, 2);
    assert.equal(table.knownPointers(61_000).length, 0, 'so that the host is asked for before it runs out');
  });

  it('ignores addresses that are unusable from this node', () => {
    const table = new ServiceTable((address) => !address.startsWith('127.'));
    const lost = new Announcement({ clusterName: 'shop', nodeId: 'n1' }, { serf: { host: '127.0.0.1', port: 1 } });
    assert.deepEqual(table.take(allRecords(lost), 0).found, []);
    assert.deepEqual(table.unresolved(), [], 'asking again would get the same answer');
  });

  it('uses a target outside .local only if it is a valid host name', () => {
    const hosts = ['node.example', 'a\0b.example', 'a b.example'].map((target) => {
      const records = allRecords(
        new Announcement({ clusterName: 'shop', nodeId: 'n1' }, { serf: { host: '10.0.0.1', port: 1 } }),
      );
      const changed = records.map((record) =>
        record.type === 'SRV' ? { ...record, data: { ...record.data, target } } : record,
      );
      return openTable().take(changed, 0).found[0]?.endpoint.host;
    });
    assert.deepEqual(hosts, ['node.example', undefined, undefined]);
  });

  it('stays bounded in size, whatever other hosts announce', () => {
    const table = openTable();
    const refusedOf = (count: number, recordAt: (i: number) => DnsRecord): number => {
      const before = table.refused;
      const records = Array.from({ length: count }, (_, i) => recordAt(i));
      table.take(records, 0);
      return table.refused - before;
    };
    const refused = [
      refusedOf(20, (i) => ({ type: 'A', name: 'h0.local', ttl: 60, data: `10.0.0.${i}` })),
      refusedOf(5000, (i) => ({ type: 'A', name: `h${i}.local`, ttl: 60, data: '10.0.0.1' })),
      refusedOf(6000, (i) => ({ type: 'PTR', name: SERVICE_TYPE, ttl: 60, data: `x_serf_${i}.${SERVICE_TYPE}` })),
    ];
    assert.deepEqual(refused, [20 - 8, 5000 - 4096, 6000 - 4096]);
    assert.equal(table.unresolved().length, 4096);
  });

  it('never throws, regardless of the order in which records arrive', async () => {
    const record = fc.constantFrom(...allRecords(ours), ...ours.goodbye().answers);
    await fc.assert(
      fc.property(fc.array(fc.tuple(fc.array(record), fc.nat(200_000))), (packets) => {
        const table = openTable();
        let now = 0;
        const shown = new Set<string>();
        for (const [records, later] of packets) {
          now += later;
          const { found, gone } = table.take(records, now);
          for (const service of gone) assert.ok(shown.delete(service.instance), 'only what was found can be gone');
          for (const service of found) shown.add(service.instance);
          assert.deepEqual(new Set(table.found().map(({ instance }) => instance)), shown);
        }
      }),
    );
  });
});

describe('the mDNS schedule', () => {
  function drive(until: number): Record<string, number[]> {
    const schedule = new Schedule(new SeededRandom(4), 0);
    schedule.announce(0);
    const log: Record<string, number[]> = { query: [], announce: [], answer: [], searched: [] };
    for (let now = 0; now <= until; now = Math.max(now + 1, Math.ceil(schedule.next()))) {
      if (schedule.takeAnnouncement(now)) log['announce']?.push(now);
      if (schedule.takeAnswer(now)) log['answer']?.push(now);
      if (schedule.takeQuery(now)) log['query']?.push(now);
      if (schedule.takeSearched(now)) log['searched']?.push(now);
      assert.ok(schedule.next() > now, `the node would not sleep at ${now} ms`);
    }
    return log;
  }

  it('queries at 0, 100, 300, 550 and 1500 ms, and then backs off but queries at least twice a minute', () => {
    const { query = [], announce, searched } = drive(200_000);
    assert.deepEqual(query.slice(0, 5), [0, 100, 300, 550, 1500]);
    const pauses = query.slice(8).map((at, index) => at - (query[index + 7] as number));
    assert.ok(
      pauses.every((pause) => pause >= 9_999 && pause <= 30_001),
      String(pauses),
    );
    assert.ok((query.at(-1) ?? 0) >= 170_000, String(query));
    assert.deepEqual(announce, [0, 1000]);
    assert.deepEqual(searched, [800]);
  });

  it('does not finish the search until four queries have had time to be answered, even if timers fire late', () => {
    const schedule = new Schedule(new SeededRandom(4), 0);
    const asked: number[] = [];
    for (const now of [0, 900, 1800, 2700]) if (schedule.takeQuery(now)) asked.push(now);
    assert.equal(asked.length, 4);
    assert.equal(schedule.takeSearched(2949), false);
    assert.equal(schedule.takeSearched(2950), true);
    assert.equal(schedule.takeSearched(2951), false, 'once');
  });

  it('answers closely spaced queries with one packet, at most four times a second', () => {
    const schedule = new Schedule(new SeededRandom(4), 0);
    const answer: number[] = [];
    for (let now = 0; now < 4000; now += 5) {
      if (now > 2000) schedule.answer(now);
      if (schedule.takeAnswer(now)) answer.push(now);
    }
    assert.ok(answer.length > 1 && answer.length <= 9, String(answer));
    assert.ok(
      answer.slice(1).every((at, index) => at - (answer[index] as number) >= 250),
      String(answer),
    );
  });

  it('drops a pending answer when an announcement covers it', () => {
    const schedule = new Schedule(new SeededRandom(4), 0);
    schedule.answer(0);
    schedule.announce(10);
    assert.deepEqual([schedule.takeAnnouncement(10), schedule.takeAnswer(500)], [true, false]);
  });

  it('queries for a newcomer 250 ms after its last query, to catch up within 1.6 s, and at once on a new link', () => {
    const nextQuery = (act: (schedule: Schedule) => void): number => {
      const schedule = new Schedule(new SeededRandom(4), 0);
      for (let now = 0; now <= 600_000; now += 60_000) schedule.takeQuery(now);
      act(schedule);
      let now = 600_000;
      while (now < 700_000 && !schedule.takeQuery(now)) now += 1;
      return now - 600_000;
    };
    assert.equal(
      nextQuery((schedule) => schedule.querySoon(600_010)),
      250,
    );
    assert.equal(
      nextQuery((schedule) => schedule.querySoon(600_400)),
      400,
    );
    assert.equal(
      nextQuery((schedule) => schedule.again(600_010)),
      10,
    );
    const catchUp = nextQuery((schedule) => schedule.scheduleCatchUpQuery(600_000));
    assert.ok(catchUp > 800 && catchUp <= 1_600, String(catchUp));
  });

  it('keeps overdue queries 50 ms apart, and ends the search once it has sent more than four', () => {
    const schedule = new Schedule(new SeededRandom(4), 0);
    const times = Array.from({ length: 201 }, (_, at) => 2_000 + at).filter((now) => schedule.takeQuery(now));
    assert.deepEqual([times, schedule.takeSearched(2_200)], [[2_000, 2_050, 2_100, 2_150, 2_200], true]);
  });

  it('does not answer within 250 ms of an announcement', () => {
    const schedule = new Schedule(new SeededRandom(4), 0);
    schedule.announce(0);
    assert.equal(schedule.takeAnnouncement(0), true);
    schedule.answer(1);
    assert.deepEqual([schedule.takeAnswer(249), schedule.takeAnswer(250)], [false, true]);
  });

  it("suppresses its own query after another host's query, once the initial search is done", () => {
    const schedule = new Schedule(new SeededRandom(4), 0);
    const queries: number[] = [];
    for (let now = 0; now < 200_000; now += 50) {
      if (now < 100_000) schedule.onDuplicateQuery(now);
      if (schedule.takeQuery(now)) queries.push(now);
    }
    assert.deepEqual(queries.slice(0, 5), [0, 100, 300, 550, 1500]);
    // The sixth query still belongs to the start.
    const resumed = queries[6] ?? 0;
    assert.ok(resumed > 100_000 && resumed <= 130_000, String(queries));
  });
});

describe('--join', () => {
  const names: NameService = {
    addresses: (host) =>
      host === 'db.example'
        ? Promise.resolve(['10.0.0.1', 'fd00::1'])
        : Promise.reject(Object.assign(new Error('no'), { code: 'ENOTFOUND' })),
    services: () =>
      Promise.resolve([
        { name: 'db.example', port: 99 },
        { name: '10.9.9.9', port: 98 },
      ]),
  };

  it('resolves all addresses of a name, applies the default port, and follows SRV targets', async () => {
    const { endpoints, failures } = await resolveJoin(
      ['10.0.0.1', 'db.example:1', 'db.example', '_funk._tcp.example'],
      names,
    );
    assert.deepEqual(
      endpoints.map(({ host, port }) => `${host} ${port}`),
      ['10.0.0.1 7946', '10.0.0.1 1', 'fd00::1 1', 'fd00::1 7946', '10.0.0.1 99', 'fd00::1 99', '10.9.9.9 98'],
    );
    assert.deepEqual(failures, []);
  });

  it('explains each kind of failure', async () => {
    const failing: NameService = {
      addresses: (host) => Promise.reject(Object.assign(new Error('no'), { code: host.toUpperCase() })),
      services: () => Promise.reject(new Error('refused')),
    };
    const { failures } = await resolveJoin(['enodata', 'econnrefused', 'etimeout', 'db:port', '_a._udp.b'], failing);
    assert.deepEqual(failures, [
      'enodata: the host name has no address (ENODATA)',
      'econnrefused: the DNS server is not responding (ECONNREFUSED)',
      'etimeout: ETIMEOUT',
      'db:port: not host:port',
      '_a._udp.b: refused',
    ]);
  });

  it('looks up at most 1,024 targets of an SRV name, and returns at most 1,024 addresses', async () => {
    let lookups = 0;
    const { endpoints } = await resolveJoin(['_funk._tcp.example'], {
      addresses: async () => [`fd00::${++lookups}`, `fd01::${lookups}`],
      services: async () => Array.from({ length: 1_030 }, (_, at) => ({ name: `db${at}.example`, port: 99 })),
    });
    assert.deepEqual([lookups, endpoints.length, endpoints[0]], [1_024, 1_024, { host: 'fd00::1', port: 99 }]);
  });

  it('reports the names that did not resolve, and continues with the others', async () => {
    const { endpoints, failures } = await resolveJoin(['nowhere', '10.0.0.2:5'], names);
    assert.deepEqual(endpoints, [{ host: '10.0.0.2', port: 5 }]);
    assert.deepEqual(failures, ['nowhere: host not found (ENOTFOUND)']);
  });
});
