/**
 * Tests the user events and queries that a node originates, on simulated networks. See serf-wire.md 15.1, 16.1, 16.4.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fromUtf8, utf8 } from '../../../src/base/bytes.ts';
import type { GossipEvent, QueryParameters } from '../../../src/model/gossip/gossip-request.ts';
import { SerfWorld, type SerfNode } from './world.ts';

function eventsOfKind<Kind extends GossipEvent['kind']>(
  node: SerfNode,
  kind: Kind,
): Extract<GossipEvent, { kind: Kind }>[] {
  return node.events.flatMap((event) => (event.kind === kind ? [event as Extract<GossipEvent, { kind: Kind }>] : []));
}

function ask(net: SerfWorld, node: SerfNode, query: number, over: Partial<QueryParameters> = {}): number {
  const parameters = { name: 'uptime', payload: utf8('since'), ...over };
  return net.ask(node, (requestId) => ({ kind: 'query', requestId, query, parameters }));
}

/** Makes every node respond to its pending queries with its own name. */
function answerAll(net: SerfWorld, nodes: readonly SerfNode[]): void {
  for (const node of nodes) {
    for (const { token } of eventsOfKind(node, 'queryAsked'))
      net.ask(node, (requestId) => ({ kind: 'respond', requestId, token, payload: utf8(node.serf.name) }));
  }
}

function names(list: readonly { readonly from: string }[]): string[] {
  return list.map(({ from }) => from).sort();
}

describe('an outgoing query', () => {
  it('16.1: reaches every member, including the sender, and completes at its deadline with the responses so far', () => {
    const net = new SerfWorld(1);
    const nodes = net.cluster(5, { tags: new Map([['dc', 'ams']]) });
    const [n1] = nodes as [SerfNode];
    const asked = ask(net, n1, 7, { wantsAck: true });
    net.run(1_000);
    for (const node of nodes) {
      const [question, ...more] = eventsOfKind(node, 'queryAsked');
      assert.deepEqual(
        [question?.name, fromUtf8(question?.payload ?? utf8('')), question?.source],
        ['uptime', 'since', 'n1'],
      );
      assert.equal(more.length, 0, 'each is asked once');
    }
    answerAll(net, nodes);
    net.run(100);
    const all = ['n1', 'n2', 'n3', 'n4', 'n5'];
    assert.deepEqual(names(eventsOfKind(n1, 'queryAck')), all);
    assert.deepEqual(names(eventsOfKind(n1, 'queryResponse')), all);
    for (const { from, payload } of eventsOfKind(n1, 'queryResponse')) assert.equal(fromUtf8(payload), from);
    assert.equal(n1.replies.get(asked), undefined, 'it is open until its time is up');
    net.run(2_100);
    assert.deepEqual(n1.replies.get(asked), { kind: 'queryEnded', acks: 5, responses: 5 });
    assert.deepEqual(eventsOfKind(n1, 'queryEnded'), [{ kind: 'queryEnded', query: 7 }]);
  });

  it('13.6: is answered only by members that match its filters', () => {
    const net = new SerfWorld(2);
    const nodes = ['web', 'web', 'db'].map((role, i) => net.add(`n${i + 1}`, { tags: new Map([['role', role]]) }));
    const [n1, n2, n3] = nodes as [SerfNode, SerfNode, SerfNode];
    for (const node of [n2, n3]) net.join(node, n1);
    net.run(2_000);
    ask(net, n1, 1, { nodes: ['n2', 'n3'], tags: new Map([['role', '^we']]), wantsAck: true });
    net.run(1_000);
    assert.deepEqual(names(eventsOfKind(n1, 'queryAck')), ['n2']);
    assert.equal(eventsOfKind(n3, 'queryAsked').length, 0);
    const bad = ask(net, n1, 2, { tags: new Map([['role', '(']]) });
    assert.match(JSON.stringify(n1.replies.get(bad)), /refused.*not a valid regular expression/);
  });

  it('reaches the other members with as many filters as it may have', () => {
    const net = new SerfWorld(2);
    const [n1] = net.cluster(3, { config: { queryBytesMax: 1_300 } }) as [SerfNode];
    const tags = (count: number) => new Map(Array.from({ length: count }, (_, at) => [`${at}`, '']));
    ask(net, n1, 1, { nodes: ['n2', 'n3'], tags: tags(64), wantsAck: true });
    net.run(1_000);
    assert.deepEqual(names(eventsOfKind(n1, 'queryAck')), ['n2', 'n3']);
    const refused = ask(net, n1, 2, { tags: tags(65) });
    assert.match(JSON.stringify(n1.replies.get(refused)), /refused.*at most 64 tags/);
  });

  it('16.3: accepts one response per member, before the deadline and within the size limit', () => {
    const net = new SerfWorld(3);
    const [n1, n2] = net.cluster(2) as [SerfNode, SerfNode];
    ask(net, n1, 1, { timeoutMs: 1_000 });
    net.run(500);
    const token = eventsOfKind(n2, 'queryAsked')[0]?.token ?? assert.fail('nobody asked');
    const respond = (payload: Uint8Array): unknown => {
      const id = net.ask(n2, (requestId) => ({ kind: 'respond', requestId, token, payload }));
      return n2.replies.get(id);
    };
    assert.match(JSON.stringify(respond(new Uint8Array(1_024))), /response exceeds limit of 1024 bytes/);
    assert.deepEqual(respond(utf8('yes')), { kind: 'done' });
    assert.match(JSON.stringify(respond(utf8('again'))), /already answered/);
    net.run(100);
    assert.deepEqual(names(eventsOfKind(n1, 'queryResponse')), ['n2']);
    ask(net, n1, 2, { timeoutMs: 1_000 });
    net.run(1_500);
    const late = eventsOfKind(n2, 'queryAsked').at(-1)?.token ?? 0;
    const id = net.ask(n2, (requestId) => ({ kind: 'respond', requestId, token: late, payload: utf8('late') }));
    assert.match(JSON.stringify(n2.replies.get(id)), /deadline passed/);
  });

  it('16.3: gets its response through a relay if the direct return path is cut', () => {
    const net = new SerfWorld(4);
    const [n1, n2] = net.cluster(6) as [SerfNode, SerfNode];
    net.isCut = (from, to) => from === n2 && to === n1;
    ask(net, n1, 1, { wantsAck: true, relayFactor: 3 });
    net.run(1_500);
    assert.ok(names(eventsOfKind(n1, 'queryAck')).includes('n2'));
  });

  it('can be closed, and is validated before anything is sent', () => {
    const net = new SerfWorld(5);
    const [n1] = net.cluster(2) as [SerfNode];
    const refusal = (over: Partial<QueryParameters>): string => JSON.stringify(n1.replies.get(ask(net, n1, 9, over)));
    assert.match(refusal({ name: '' }), /needs a name/);
    assert.match(refusal({ name: '_serf_list-keys' }), /reserved by Serf/);
    assert.match(refusal({ payload: new Uint8Array(1_100) }), /query exceeds limit of 1024 bytes/);
    assert.match(refusal({ relayFactor: 6 }), /from 0 to 5/);
    assert.match(refusal({ timeoutMs: -1 }), /timeout/);
    const asked = ask(net, n1, 9);
    assert.match(JSON.stringify(n1.replies.get(ask(net, n1, 9))), /already open/);
    const closed = net.ask(n1, (requestId) => ({ kind: 'closeQuery', requestId, query: 9 }));
    assert.deepEqual(n1.replies.get(closed), { kind: 'done' });
    assert.equal(n1.replies.get(asked)?.kind, 'queryEnded');
  });
});

describe('an outgoing user event', () => {
  it('15.1: is delivered once to every member, including the sender', () => {
    // With this seed, gossip reaches every member. A push/pull would deliver the event without its coalesce flag.
    const net = new SerfWorld(5);
    net.loss = 0.1;
    const nodes = net.cluster(8);
    const id = net.ask(nodes[2] as SerfNode, (requestId) => ({
      kind: 'userEvent',
      requestId,
      name: 'deploy',
      payload: utf8('v2'),
      coalesce: true,
    }));
    assert.deepEqual(nodes[2]?.replies.get(id), { kind: 'done' });
    net.run(35_000);
    for (const node of nodes) {
      const [event, ...more] = eventsOfKind(node, 'userEvent');
      assert.deepEqual(
        [event?.name, fromUtf8(event?.payload ?? utf8('')), event?.coalesce, more.length],
        ['deploy', 'v2', true, 0],
      );
    }
  });

  it('15.1: is rejected without advancing the clock if it exceeds the size limit', () => {
    const net = new SerfWorld(7);
    const [n1] = net.cluster(2) as [SerfNode];
    const { eventClock } = n1.serf.stats;
    const send = (name: string, bytes: number): string => {
      const payload = new Uint8Array(bytes);
      const id = net.ask(n1, (requestId) => ({ kind: 'userEvent', requestId, name, payload, coalesce: false }));
      return JSON.stringify(n1.replies.get(id));
    };
    assert.match(send('x', 512), /user event exceeds configured limit of 512 bytes before encoding/);
    assert.match(send('x', 490), /encoded user event exceeds configured limit of 512 bytes after encoding/);
    assert.match(send('', 1), /must have a name/);
    assert.equal(n1.serf.stats.eventClock, eventClock);
    assert.match(send('x', 400), /done/);
    assert.equal(n1.serf.stats.eventClock, eventClock + 1);
  });
});
