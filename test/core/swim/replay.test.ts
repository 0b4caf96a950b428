/**
 * Tests the effect of datagrams that an outsider records and replays, or sends with another node's address (testing.md
 * 8). Without keys, gossip accepts messages from anyone who can reach the port, and these tests show the limits of what
 * such messages can do. With keys, an outsider can only replay.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SeededRandom, shuffle } from '../../../src/base/random.ts';
import {
  encodeAck,
  encodeDead,
  encodeIndirectPing,
  encodeNack,
  encodePing,
  encodeSuspect,
} from '../../../src/wire/memberlist/messages.ts';
import { parseIpAddress } from '../../../src/wire/memberlist/address.ts';
import { alive, SwimHarness, dead, endpoint, suspect } from './harness.ts';
import { GossipWorld } from '../../sim/gossip/world.ts';

const SECOND = 1_000;
const STRANGER = endpoint(200);
const VICTIM = endpoint(201);

/** Returns the bytes sent to each host since the recorded effects were last cleared. */
function bytesByHost(bench: SwimHarness): Map<string, number> {
  const sums = new Map<string, number>();
  for (const effect of bench.effects) {
    if (effect.kind !== 'sendDatagram') continue;
    sums.set(effect.to.host, (sums.get(effect.to.host) ?? 0) + effect.bytes.length);
  }
  return sums;
}

describe('replayed datagrams (S-2)', () => {
  it('do not change any node’s view while the members are remembered, even if a whole history is replayed in any order', () => {
    for (const seed of [1, 2, 3]) {
      const world = new GossipWorld({ seed });
      const heard: { readonly to: string; readonly bytes: Uint8Array }[] = [];
      world.sniff((_, to, bytes) => heard.push({ to: to.host, bytes }));
      world.grow(8);
      world.run(5 * SECOND);
      const [n1, n2, n3, n4] = world.nodes;
      assert.ok(n1 !== undefined && n2 !== undefined && n3 !== undefined && n4 !== undefined);
      world.give(n2, { kind: 'setMeta', meta: Uint8Array.of(200) });
      // Gossip occasionally misses a member, which then receives the change by push/pull.
      world.run(31 * SECOND);
      world.pause(n4);
      world.run(5 * SECOND);
      world.resume(n4);
      world.leave(n3);
      world.run(3 * SECOND);
      world.kill(n3);
      const before = new Map(world.up.map((node) => [node.name, states(node.view())]));
      const events: string[] = [];
      world.watch(({ observer, event }) => {
        if ('member' in event && event.kind !== 'memberSuspected' && event.kind !== 'memberRefuted')
          events.push(`${observer.name}: ${event.kind} ${event.member.name}`);
      });
      for (const { to, bytes } of shuffle(new SeededRandom(seed), [...heard])) {
        const target = world.up.find((node) => node.address.host === to);
        if (target !== undefined) world.give(target, { kind: 'datagram', from: STRANGER, bytes });
      }
      world.check();
      world.run(3 * SECOND);
      assert.deepEqual(events, [], `seed ${seed}`);
      for (const node of world.up) assert.equal(states(node.view()), before.get(node.name));
    }
  });

  it('do not revive a dead member, either before or after its record is deleted', () => {
    const bench = new SwimHarness().withMembers(4);
    bench.hear(dead(2, 1, 'n3'));
    bench.hear(alive(2, 1));
    assert.equal(bench.stateOf(2), 'dead@1');
    for (let i = 0; i < 60; i++) {
      bench.hear(alive(3, 2 + i), alive(4, 2 + i));
      bench.advance(SECOND);
    }
    assert.equal(bench.stateOf(2), undefined);
    for (let i = 0; i < 10; i++) {
      bench.hear(alive(2, 1), alive(3, 100 + i), alive(4, 100 + i));
      bench.advance(SECOND);
      assert.equal(bench.stateOf(2), undefined);
    }
  });

  it('trigger at most fifty responses per second when they repeatedly accuse this node', () => {
    const bench = new SwimHarness({ compression: false }).withMembers(4);
    bench.hear(suspect(1, 1, 'n2'));
    assert.equal(bench.swim.self.incarnation, 2);
    bench.forget();
    for (let ms = 0; ms < SECOND; ms++) {
      bench.step({ kind: 'datagram', from: endpoint(2), bytes: encodeSuspect(suspect(1, 1, 'n2')) });
      bench.stall(1);
    }
    assert.equal(bench.swim.self.incarnation, 2, 'what was refuted is not refuted again');
    assert.ok(bench.sent().length <= 51);
  });
});

describe('spoofed responses', () => {
  it('do not keep an unresponsive member alive with older or newer sequence numbers', () => {
    const bench = new SwimHarness({ pushPullIntervalMs: 0, tcpPing: false, indirectChecks: 0 }).withMembers(2);
    for (let i = 0; i < 400 && bench.stateOf(2) === 'alive@1'; i++) {
      bench.advance(10);
      const asked = bench.sentOf('ping').at(-1)?.message.sequence ?? 0;
      for (const sequence of [0, asked - 1, asked + 1, asked + 2, 0xffff_ffff]) {
        if (sequence < 0) continue;
        const bytes = encodeAck({ kind: 'ack', sequence, payload: undefined });
        bench.step({ kind: 'datagram', from: STRANGER, bytes });
      }
    }
    assert.equal(bench.stateOf(2), 'suspect@1');
  });

  it('do not improve local health more with thousands of nacks than with the requested ones', () => {
    const healthAfter = (nacks: number): number => {
      const bench = new SwimHarness({ pushPullIntervalMs: 0, tcpPing: false }).withMembers(6);
      bench.advance(4 * SECOND);
      const before = bench.swim.stats.healthScore;
      for (let i = 0; i < 200; i++) {
        bench.advance(50);
        for (const { message } of bench.sentOf('indirectPing'))
          for (let n = 0; n < nacks; n++)
            bench.step({
              kind: 'datagram',
              from: STRANGER,
              bytes: encodeNack({ kind: 'nack', sequence: message.sequence }),
            });
        bench.forget();
      }
      assert.ok(bench.swim.stats.healthScore >= 0);
      return bench.swim.stats.healthScore - before;
    };
    assert.equal(healthAfter(300), healthAfter(3));
  });
});

describe('spoofed sources (S-3)', () => {
  it('cannot make the node send an unknown host more than a few bytes beyond what it received', () => {
    const bench = new SwimHarness({ compression: false }).withMembers(20);
    // These messages are queued, but none of them is sent to an unknown address.
    for (let n = 2; n <= 20; n++) bench.hear(alive(n, 5, { meta: new Uint8Array(300) }));
    bench.forget();
    const source = { sourceAddress: parseIpAddress(VICTIM.host), sourcePort: VICTIM.port, sourceNode: 'n9' };
    const questions = [
      encodePing({ kind: 'ping', node: '', sequence: 1, sourceAddress: undefined, sourcePort: 0, sourceNode: '' }),
      encodePing({ kind: 'ping', node: 'n1', sequence: 1, ...source }),
      encodeIndirectPing({
        kind: 'indirectPing',
        node: 'n2',
        sequence: 1,
        target: parseIpAddress(VICTIM.host),
        port: 53,
        nack: true,
        ...source,
      }),
      encodeSuspect(suspect(1, 1, 'n77')),
      encodeDead(dead(1, 1, 'n77')),
    ];
    for (const bytes of questions) {
      bench.forget();
      bench.step({ kind: 'datagram', from: STRANGER, bytes });
      const answered = bytesByHost(bench);
      const outside = (answered.get(STRANGER.host) ?? 0) + (answered.get(VICTIM.host) ?? 0);
      // The shortest ping is 15 bytes long and contains no names. Its ack is always 18 bytes long.
      assert.ok(outside <= Math.max(18, bytes.length), `${outside} bytes for ${bytes.length}`);
    }
  });

  it('receive each queued update only as often as gossip would send it, and then only acks, when they pose as members', () => {
    const bench = new SwimHarness({ compression: false, gossipIntervalMs: 60_000 }).withMembers(20);
    for (let n = 3; n <= 20; n++) bench.hear(alive(n, 7, { meta: new Uint8Array(300) }));
    bench.forget();
    const ping = encodePing({
      kind: 'ping',
      node: 'n1',
      sequence: 1,
      sourceAddress: undefined,
      sourcePort: 0,
      sourceNode: '',
    });
    for (let i = 0; i < 2_000; i++) bench.step({ kind: 'datagram', from: endpoint(2), bytes: ping });
    const sent = bytesByHost(bench).get('10.0.0.2') ?? 0;
    // There are 19 members. Each update is about 400 bytes and is sent eight times (4 * ceil(log10(21))).
    const news = 19 * 8 * 450;
    assert.ok(sent <= 2_000 * 40 + news, `${sent} bytes`);
    bench.forget();
    bench.step({ kind: 'datagram', from: endpoint(2), bytes: ping });
    assert.ok((bytesByHost(bench).get('10.0.0.2') ?? 0) <= 40);
  });

  it('cannot make the node ping an unknown host', () => {
    const bench = new SwimHarness().withMembers(5);
    const target = parseIpAddress(VICTIM.host);
    for (const node of ['n2', 'n77', 'n1', '']) {
      const asked = { kind: 'indirectPing', node, sequence: 3, target, port: 53, nack: true } as const;
      const source = { sourceAddress: undefined, sourcePort: 0, sourceNode: '' };
      bench.step({ kind: 'datagram', from: STRANGER, bytes: encodeIndirectPing({ ...asked, ...source }) });
    }
    assert.equal(bytesByHost(bench).get(VICTIM.host), undefined);
  });

  it('can forge a member’s leave, but the member refutes it by the next push/pull at the latest', () => {
    const world = new GossipWorld({ seed: 8 });
    world.grow(10);
    world.run(10 * SECOND);
    const [n1, , n3] = world.nodes;
    assert.ok(n1 !== undefined && n3 !== undefined);
    const { incarnation } = n3.swim.self;
    const bytes = encodeDead({ kind: 'dead', node: 'n3', incarnation, from: 'n3' });
    world.give(n1, { kind: 'datagram', from: n3.address, bytes });
    assert.equal(n1.swim.member('n3')?.state, 'left');
    const isBack = (): boolean =>
      world.up.every(({ swim }) => {
        const seen = swim.member('n3');
        return seen?.state === 'alive' && seen.incarnation > incarnation;
      });
    const tookMs = world.runUntil(isBack, { limitMs: 60 * SECOND });
    // A member that has left receives no gossip. It learns of the forged leave from the ack to one of its probes, or by
    // push/pull.
    assert.ok(tookMs !== undefined && tookMs < 35 * SECOND, `${tookMs} ms`);
  });
});

/**
 * Strips the incarnations from a view, leaving names, addresses and metadata. A replay may cause a refutation, but no
 * other change.
 */
function states(view: string): string {
  return view.replaceAll(/ \d+ (\d+|undefined)/g, '');
}
