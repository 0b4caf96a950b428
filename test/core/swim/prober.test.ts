import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { encodeAck, encodePing } from '../../../src/wire/memberlist/messages.ts';
import type { DatagramMessage, Ping } from '../../../src/wire/memberlist/messages.ts';
import { SwimHarness, VERSIONS, alive, dead, endpoint, suspect } from './harness.ts';

const SOURCE = { sourceAddress: Uint8Array.of(10, 0, 0, 1), sourcePort: 7946, sourceNode: 'n1' };

function ack(sequence: number, payload?: Uint8Array): DatagramMessage {
  return { kind: 'ack', sequence, payload };
}

function pingFrom(n: number, sequence: number, node = 'n1'): Ping {
  return {
    kind: 'ping',
    node,
    sequence,
    sourceAddress: Uint8Array.of(10, 0, 0, n),
    sourcePort: 7946,
    sourceNode: `n${n}`,
  };
}

/** Advances the clock until the next probe is sent. */
function untilProbe(bench: SwimHarness): { to: string; message: Ping } {
  bench.forget();
  for (let i = 0; i < 100 && bench.sentOf('ping').length === 0; i++) {
    bench.advance(bench.swim.nextDeadline() - bench.now);
  }
  return bench.sentOf('ping')[0] as { to: string; message: Ping };
}

const QUIET = { pushPullIntervalMs: 0 };

describe('a probe (9.1, 9.2)', () => {
  it('is sent once per interval, cycling through the other alive and suspect members in random order', () => {
    const bench = new SwimHarness(QUIET).withMembers(5);
    bench.hear(dead(5, 1, 'n5'));
    bench.hear(suspect(4, 1, 'n2'));
    const probed: string[] = [];
    for (let i = 0; i < 6; i++) {
      const { to, message } = untilProbe(bench);
      probed.push(to);
      bench.hear(ack(message.sequence));
    }
    assert.deepEqual(probed.slice(0, 3).sort(), ['10.0.0.2', '10.0.0.3', '10.0.0.4']);
    assert.deepEqual(probed.slice(3).sort(), ['10.0.0.2', '10.0.0.3', '10.0.0.4']);
  });

  it('names its target and source, takes its sequence number from the clock, and piggybacks broadcasts', () => {
    const bench = new SwimHarness({ ...QUIET, gossipIntervalMs: 50_000 }).withMembers(2);
    bench.advance(0);
    const { to, message } = untilProbe(bench);
    assert.equal(to, '10.0.0.2');
    assert.deepEqual(message, { kind: 'ping', node: 'n2', sequence: message.sequence, ...SOURCE });
    const later = new SwimHarness({ ...QUIET, gossipIntervalMs: 50_000 });
    later.now += 60_000;
    // Acks for an earlier process with the same name may still arrive.
    assert.ok(untilProbe(later.withMembers(2)).message.sequence > message.sequence + 1_000);
    const packet = bench.sent().at(-1);
    assert.deepEqual(packet?.messages.map(({ kind }) => kind).sort(), ['alive', 'alive', 'ping']);
  });

  it('carries only the suspect message when its target is suspect', () => {
    const bench = new SwimHarness(QUIET).withMembers(3);
    bench.hear(suspect(2, 1, 'n3'), suspect(3, 1, 'n3'));
    untilProbe(bench);
    const packet = bench.sent().find(({ messages }) => messages[0]?.kind === 'ping');
    assert.equal(packet?.messages.length, 2);
    const accused = packet?.messages[1];
    assert.ok(accused?.kind === 'suspect' && accused.from === 'n1' && accused.incarnation === 1);
  });

  it('improves local health and passes the payload and round-trip time to the delegate when it is acked', () => {
    const bench = new SwimHarness(QUIET).withMembers(2);
    bench.hear(suspect(1, 1, 'n2'));
    assert.equal(bench.swim.stats.healthScore, 1);
    const { message } = untilProbe(bench);
    bench.advance(30);
    bench.hear(ack(message.sequence, Uint8Array.of(1, 2, 3)));
    assert.equal(bench.swim.stats.healthScore, 0);
    assert.deepEqual(bench.delegate.payloads, [{ node: 'n2', bytes: 3, roundTripMs: 30 }]);
    bench.hear(ack(message.sequence, Uint8Array.of(1)));
    assert.equal(bench.delegate.payloads.length, 1, 'an answer counts once');
  });

  it('passes on the payload without a round-trip time when the ack is late or arrives during a stall', () => {
    const bench = new SwimHarness(QUIET).withMembers(2);
    const first = untilProbe(bench);
    bench.now += 150;
    bench.hear(ack(first.message.sequence, Uint8Array.of(1, 2, 3)));
    const second = untilProbe(bench);
    bench.advance(600);
    bench.hear(ack(second.message.sequence, Uint8Array.of(4)));
    assert.deepEqual(bench.delegate.payloads, [
      { node: 'n2', bytes: 3, roundTripMs: undefined },
      { node: 'n2', bytes: 1, roundTripMs: undefined },
    ]);
    assert.equal(bench.swim.stats.roundTrips.count, 0);
  });
});

describe('an indirect probe (9.3)', () => {
  it('goes to up to three other members with the same sequence number and dials the target after the probe timeout', () => {
    const bench = new SwimHarness(QUIET).withMembers(6);
    const { to, message } = untilProbe(bench);
    bench.forget();
    bench.advance(499);
    assert.deepEqual(bench.sentOf('indirectPing'), []);
    bench.advance(1);
    const requests = bench.sentOf('indirectPing');
    assert.equal(requests.length, 3);
    assert.equal(new Set(requests.map((request) => request.to)).size, 3);
    for (const request of requests) {
      assert.notEqual(request.to, to);
      assert.deepEqual(request.message, {
        kind: 'indirectPing',
        sequence: message.sequence,
        target: Uint8Array.of(10, 0, 0, Number(to.split('.')[3])),
        port: 7946,
        node: message.node,
        nack: true,
        ...SOURCE,
      });
    }
    assert.deepEqual(
      bench.dialled().map((dial) => dial.to),
      [to],
    );
    assert.equal(bench.swim.stats.indirectProbes, 3);
  });

  it('does not request nacks from old peers or dial those that do not support TCP pings', () => {
    const bench = new SwimHarness(QUIET).withMembers(3, { versions: Uint8Array.of(1, 2, 2, 2, 5, 5) });
    untilProbe(bench);
    bench.advance(500);
    assert.deepEqual(
      bench.sentOf('indirectPing').map(({ message }) => message.nack),
      [false],
    );
    assert.deepEqual(bench.dialled(), []);
  });

  it('succeeds when an ack arrives', () => {
    const bench = new SwimHarness(QUIET).withMembers(3);
    const { message } = untilProbe(bench);
    bench.advance(600);
    bench.hear(ack(message.sequence));
    bench.advance(600);
    assert.equal(bench.stateOf(2), 'alive@1');
    assert.equal(bench.stateOf(3), 'alive@1');
    assert.equal(bench.swim.stats.probesFailed, 0);
  });

  it('marks the target as suspect at the end of the interval if there is no response', () => {
    const bench = new SwimHarness(QUIET).withMembers(3);
    const { message } = untilProbe(bench);
    bench.advance(999);
    assert.equal(bench.swim.member(message.node)?.state, 'alive');
    bench.advance(1);
    assert.equal(bench.swim.member(message.node)?.state, 'suspect');
    assert.equal(bench.swim.stats.probesFailed, 1);
    assert.equal(bench.swim.stats.healthScore, 1, 'one nack was due and did not come');
  });

  it('does not lower local health when every helper sends a nack, because the target is at fault', () => {
    const bench = new SwimHarness(QUIET).withMembers(4);
    const { message } = untilProbe(bench);
    bench.advance(500);
    assert.equal(bench.sentOf('indirectPing').length, 2);
    bench.hear({ kind: 'nack', sequence: message.sequence }, { kind: 'nack', sequence: message.sequence });
    bench.hear({ kind: 'nack', sequence: message.sequence });
    bench.advance(500);
    assert.equal(bench.swim.member(message.node)?.state, 'suspect');
    assert.equal(bench.swim.stats.healthScore, 0);
  });

  it('costs one health point when no helper is available', () => {
    const bench = new SwimHarness(QUIET).withMembers(2);
    untilProbe(bench);
    bench.advance(1_000);
    assert.equal(bench.swim.stats.healthScore, 1);
  });

  it('has a longer timeout when local health is poor', () => {
    const bench = new SwimHarness(QUIET).withMembers(3);
    bench.hear(suspect(1, 1, 'n2'), suspect(1, 2, 'n2'));
    assert.equal(bench.swim.stats.healthScore, 2);
    const { message } = untilProbe(bench);
    bench.advance(2_999);
    assert.equal(bench.swim.member(message.node)?.state, 'alive');
    bench.advance(1);
    assert.equal(bench.swim.member(message.node)?.state, 'suspect');
  });

  it('succeeds with a warning when only the TCP ping is acked', () => {
    const bench = new SwimHarness(QUIET).withMembers(2);
    const { message } = untilProbe(bench);
    bench.advance(500);
    const [dial] = bench.dialled();
    assert.ok(dial !== undefined);
    bench.step({ kind: 'streamOpened', stream: dial.stream });
    const asked = bench.answerOn(dial.stream);
    assert.deepEqual(asked, message, 'the same ping');
    bench.forget();
    const answer = encodeAck({ kind: 'ack', sequence: message.sequence, payload: undefined });
    bench.step({ kind: 'streamBytes', stream: dial.stream, bytes: answer });
    assert.ok(bench.isClosed(dial.stream));
    bench.advance(500);
    assert.equal(bench.stateOf(2), 'alive@1');
    assert.deepEqual(bench.eventKinds(), ['datagramsBlocked n2']);
  });

  it('fails when the TCP ping gets a wrong sequence number, an error or no connection', () => {
    for (const end of ['wrong number', 'closed', 'silence'] as const) {
      const bench = new SwimHarness(QUIET).withMembers(2);
      const { message } = untilProbe(bench);
      bench.advance(500);
      const stream = bench.dialled()[0]?.stream;
      assert.ok(stream !== undefined);
      const wrong = encodeAck({ kind: 'ack', sequence: message.sequence + 1, payload: undefined });
      if (end === 'wrong number') bench.step({ kind: 'streamBytes', stream, bytes: wrong });
      if (end === 'closed') bench.step({ kind: 'streamClosed', stream, error: 'refused' });
      bench.advance(500);
      assert.equal(bench.stateOf(2), 'suspect@1', end);
    }
  });

  it('uses neither helpers nor TCP when both are disabled', () => {
    const bench = new SwimHarness({ ...QUIET, indirectChecks: 0, tcpPing: false }).withMembers(4);
    untilProbe(bench);
    bench.forget();
    bench.advance(500);
    assert.deepEqual(bench.sentOf('indirectPing'), []);
    assert.deepEqual(bench.dialled(), []);
  });
});

describe('a process that has stalled', () => {
  it('does not suspect a member that responded during the stall', () => {
    const bench = new SwimHarness(QUIET).withMembers(3);
    const { message } = untilProbe(bench);
    bench.stall(30_000);
    bench.hear(ack(message.sequence));
    bench.tick();
    assert.equal(bench.swim.stats.probesFailed, 0);
    assert.equal(bench.swim.member(message.node)?.state, 'alive');
  });

  it('probes indirectly before suspecting a member whose ack was lost, and lowers its own health', () => {
    const bench = new SwimHarness(QUIET).withMembers(3);
    const { message } = untilProbe(bench);
    bench.forget();
    bench.stall(30_000);
    bench.tick();
    assert.equal(bench.swim.member(message.node)?.state, 'alive');
    assert.equal(bench.swim.stats.healthScore, 1);
    bench.advance(500);
    assert.equal(bench.sentOf('indirectPing').length, 1);
  });

  it('accounts for a stall only once, however many inputs were queued', () => {
    const bench = new SwimHarness(QUIET).withMembers(3);
    bench.hear(suspect(2, 1, 'n3'));
    bench.stall(10_000);
    for (let i = 0; i < 20; i++) bench.hear(ack(4_000 + i));
    bench.tick();
    assert.equal(bench.swim.stats.healthScore, 1);
    assert.equal(bench.stateOf(2), 'suspect@1');
    bench.advance(4_100);
    assert.equal(bench.stateOf(2), 'dead@1', 'four seconds of listening are enough');
  });

  it('does not probe faster afterward', () => {
    const bench = new SwimHarness(QUIET).withMembers(2);
    const { message } = untilProbe(bench);
    bench.hear(ack(message.sequence));
    const probes = bench.swim.stats.probes;
    bench.stall(10_000);
    bench.advance(1_500);
    assert.ok(bench.swim.stats.probes <= probes + 2);
  });
});

describe('an incoming ping', () => {
  it('is acked to its source address with payload and broadcasts if it comes from a member', () => {
    const bench = new SwimHarness({ ...QUIET, gossipIntervalMs: 50_000 }).withMembers(2);
    bench.delegate.payload = Uint8Array.of(7, 7);
    bench.delegate.broadcasts = [Uint8Array.of(1, 2, 3)];
    bench.hear(pingFrom(2, 77));
    const [packet] = bench.sent();
    assert.equal(packet?.to, '10.0.0.2');
    assert.deepEqual(packet?.messages[0], ack(77, Uint8Array.of(7, 7)));
    assert.deepEqual(packet?.messages.at(-1), { kind: 'user', bytes: Uint8Array.of(1, 2, 3) });
    assert.deepEqual(packet?.messages.map(({ kind }) => kind).sort(), ['ack', 'alive', 'alive', 'user']);
  });

  it('is acked to the sender if it has no source address, with a minimal ack for unknown senders (S-3)', () => {
    const bench = new SwimHarness(QUIET).withMembers(2);
    bench.delegate.payload = new Uint8Array(200);
    bench.delegate.broadcasts = [new Uint8Array(300)];
    const ping = encodePing({
      kind: 'ping',
      node: '',
      sequence: 3,
      sourceAddress: undefined,
      sourcePort: 0,
      sourceNode: '',
    });
    bench.step({ kind: 'datagram', from: endpoint(50, 1234), bytes: ping });
    const [effect] = bench.effects;
    assert.ok(effect?.kind === 'sendDatagram');
    assert.deepEqual(effect.to, endpoint(50, 1234));
    assert.deepEqual(bench.sent()[0]?.messages, [ack(3, undefined)]);
  });

  it('is dropped if it names another node', () => {
    const bench = new SwimHarness(QUIET).withMembers(2);
    bench.hear(pingFrom(2, 77, 'n3'));
    assert.deepEqual(bench.sent(), []);
    assert.equal(bench.swim.stats.dropped['pingForAnother'], 1);
  });
});

describe('a relayed ping', () => {
  const request = (over: Partial<Extract<DatagramMessage, { kind: 'indirectPing' }>> = {}): DatagramMessage => ({
    ...pingFrom(2, 900),
    kind: 'indirectPing',
    target: Uint8Array.of(10, 0, 0, 3),
    port: 7946,
    node: 'n3',
    nack: true,
    ...over,
  });

  it('uses a local sequence number, and its ack is forwarded with the requester’s number and no payload', () => {
    const bench = new SwimHarness({ ...QUIET, probeIntervalMs: 100_000 }).withMembers(3);
    bench.hear(request());
    const [ping] = bench.sentOf('ping');
    assert.equal(ping?.to, '10.0.0.3');
    const sequence = ping?.message.sequence as number;
    assert.deepEqual(ping?.message, { kind: 'ping', node: 'n3', sequence, ...SOURCE });
    bench.forget();
    bench.hear(ack(sequence, Uint8Array.of(9)));
    const [answer] = bench.sentOf('ack');
    assert.equal(answer?.to, '10.0.0.2');
    assert.deepEqual(answer?.message, ack(900, undefined));
    bench.advance(1_000);
    assert.deepEqual(bench.sentOf('nack'), []);
  });

  it('produces a nack after the timeout if one was requested, and no late ack', () => {
    const bench = new SwimHarness({ ...QUIET, probeIntervalMs: 100_000 }).withMembers(3);
    bench.hear(request(), request({ nack: false, sequence: 901 }));
    const [first, second] = bench.sentOf('ping').map(({ message }) => message.sequence);
    bench.advance(499);
    assert.deepEqual(bench.sentOf('nack'), []);
    bench.advance(1);
    assert.deepEqual(
      bench.sentOf('nack').map(({ to, message }) => [to, message.sequence]),
      [['10.0.0.2', 900]],
    );
    bench.forget();
    bench.hear(ack(first as number), ack(second as number));
    assert.deepEqual(bench.sentOf('ack'), []);
  });

  it('is not sent to an unknown member or to an address other than the member’s (S-3)', () => {
    const bench = new SwimHarness({ ...QUIET, probeIntervalMs: 100_000 }).withMembers(3);
    bench.hear(request({ node: 'n9' }), request({ port: 53 }), request({ target: Uint8Array.of(8, 8, 8, 8) }));
    bench.hear(request({ target: undefined }));
    assert.deepEqual(bench.sentOf('ping'), []);
    assert.equal(bench.sentOf('nack').length, 4);
    assert.equal(bench.swim.stats.dropped['indirectPingForStranger'], 4);
  });

  it('is dropped when a flood of requests exceeds the limit', () => {
    const bench = new SwimHarness({ ...QUIET, probeIntervalMs: 100_000 }).withMembers(3);
    for (let i = 0; i < 1_030; i++) bench.hear(request({ sequence: i }));
    assert.equal(bench.swim.stats.dropped['tooManyIndirectPings'], 6);
  });
});

describe('gossip (10.3)', () => {
  it('goes to a few members, skips those that left, includes dead ones for a while, and stops when the queue is empty', () => {
    const bench = new SwimHarness({ ...QUIET, probeIntervalMs: 100_000, gossipToTheDeadMs: 1_000 }).withMembers(6);
    bench.advance(0);
    bench.hear(dead(5, 1, 'n2'), dead(6, 1, 'n6'));
    bench.forget();
    bench.advance(199);
    assert.equal(bench.sent().length, 3);
    bench.forget();
    bench.advance(800);
    const early = new Set(bench.sent().map(({ to }) => to));
    assert.ok(!early.has('10.0.0.6'));
    bench.advance(5_000);
    bench.forget();
    bench.advance(10_000);
    assert.deepEqual(bench.sent(), [], 'every message has had its transmits');
  });

  it('never exceeds the packet size limit (G-10)', () => {
    const bench = new SwimHarness({ ...QUIET, probeIntervalMs: 100_000 });
    for (let n = 2; n < 60; n++) bench.hear(alive(n, 1, { meta: new Uint8Array(300).fill(n) }));
    bench.delegate.broadcasts = Array.from({ length: 50 }, (_, i) => new Uint8Array(20 + i * 7).fill(1));
    bench.forget();
    bench.advance(5_000);
    const sizes = bench.effects.flatMap((effect) => (effect.kind === 'sendDatagram' ? [effect.bytes.length] : []));
    assert.ok(sizes.length > 50);
    assert.ok(Math.max(...sizes) <= 1_400);
    assert.ok(Math.max(...sizes) > 1_200, 'and fills it');
  });

  it('includes a checksum only for peers that support it', () => {
    const bench = new SwimHarness({ ...QUIET, probeIntervalMs: 100_000 });
    bench.hear(alive(2, 1, { versions: VERSIONS }));
    bench.forget();
    bench.advance(200);
    assert.ok(bench.effects.every((effect) => effect.kind !== 'sendDatagram' || effect.bytes[0] === 12));
    const old = new SwimHarness({ ...QUIET, probeIntervalMs: 100_000 });
    old.hear(alive(2, 1, { versions: Uint8Array.of(1, 4, 2, 2, 5, 5) }));
    old.forget();
    old.advance(200);
    assert.ok(old.effects.every((effect) => effect.kind !== 'sendDatagram' || effect.bytes[0] !== 12));
    assert.ok(old.sent().length > 0);
  });

  it('is compressed when that makes it shorter', () => {
    const bench = new SwimHarness({ ...QUIET, compression: true, probeIntervalMs: 100_000 });
    bench.advance(0);
    bench.hear(alive(2, 1, { meta: new Uint8Array(400) }));
    bench.forget();
    bench.advance(200);
    const [effect] = bench.effects;
    assert.ok(effect?.kind === 'sendDatagram' && effect.bytes[5] === 9 && effect.bytes.length < 250);
    assert.equal(bench.sentOf('alive').length > 0, true);
  });
});

describe('user messages', () => {
  it('are delivered in order with the surrounding events, and are sent directly without piggybacked broadcasts', () => {
    const bench = new SwimHarness(QUIET);
    bench.hear({ kind: 'user', bytes: new TextEncoder().encode('hello') });
    assert.deepEqual(bench.delegate.userMessages, ['hello']);
    bench.forget();
    bench.swim.sendUserMessage(endpoint(9), Uint8Array.of(5), bench.effects);
    assert.deepEqual(bench.sent(), [{ to: '10.0.0.9', messages: [{ kind: 'user', bytes: Uint8Array.of(5) }] }]);
  });
});

describe('the check of a silent member', () => {
  it('ends if the member responds over TCP', () => {
    const bench = new SwimHarness({ ...QUIET, probeIntervalMs: 100_000 }).withMembers(3);
    bench.step({ kind: 'silence', node: 'n2', until: bench.now + 2_000 });
    const { stream } = bench.dialled()[0] ?? assert.fail();
    bench.step({ kind: 'streamOpened', stream });
    bench.step({ kind: 'streamBytes', stream, bytes: encodeAck({ kind: 'ack', sequence: 1, payload: undefined }) });
    bench.forget();
    bench.advance(2_000);
    assert.deepEqual(bench.sentOf('indirectPing'), []);
  });
});
