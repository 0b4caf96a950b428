import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SeededRandom } from '../../../src/base/random.ts';
import type { RequestId, StreamId } from '../../../src/model/ids.ts';
import { swimConfig } from '../../../src/core/swim/config.ts';
import type { SwimEffect } from '../../../src/core/swim/messages.ts';
import { Swim } from '../../../src/core/swim/swim.ts';
import { encodeAlive, encodeDead, encodeNack } from '../../../src/wire/memberlist/messages.ts';
import { SwimHarness, TestDelegate, alive, dead, endpoint, record, suspect } from './harness.ts';

describe('the local node', () => {
  it('adds itself with incarnation 1 at startup, and reports this', () => {
    const bench = new SwimHarness();
    assert.equal(bench.stateOf(1), 'alive@1');
    assert.deepEqual(bench.eventKinds(), ['memberJoined n1']);
    assert.deepEqual(bench.swim.self.addressBytes, Uint8Array.of(10, 0, 0, 1));
    assert.equal(bench.swim.stats.incarnation, 1);
  });

  it('announces a new address with the next incarnation', () => {
    const bench = new SwimHarness();
    bench.hear(alive(2, 1));
    bench.forget();
    const { meta } = bench.swim.self;
    bench.step({ kind: 'setMeta', meta, advertise: endpoint(11) });
    assert.deepEqual([bench.swim.self.address, bench.stateOf(1)], [endpoint(11), 'alive@2']);
    assert.deepEqual(bench.eventKinds(), ['memberUpdated n1']);
    const spread = bench.gossipAbout('n1');
    assert.ok(spread?.kind === 'alive');
    assert.deepEqual([spread.incarnation, [...(spread.address ?? [])]], [2, [10, 0, 0, 11]]);
    bench.swim.check();
  });

  it('neither accepts nor responds to messages before it has started', () => {
    const delegate = new TestDelegate();
    const config = swimConfig({ name: 'n1', advertise: endpoint(1) });
    const swim = new Swim({ config, random: new SeededRandom(1), delegate });
    const effects: SwimEffect[] = [];
    const stream = 1 as StreamId;
    const requestId = 1 as RequestId;
    swim.step({ kind: 'datagram', from: endpoint(2), bytes: encodeAlive(alive(2, 1)) }, 0, effects);
    swim.step({ kind: 'streamAccepted', stream, from: endpoint(2) }, 0, effects);
    swim.step({ kind: 'join', requestId, addresses: [endpoint(2)] }, 0, effects);
    assert.equal(swim.memberCount, 0);
    assert.equal(swim.nextDeadline(), Number.POSITIVE_INFINITY);
    const outcome = { kind: 'refused', reason: 'gossip has not started yet' };
    assert.deepEqual(effects, [
      { kind: 'closeStream', stream },
      { kind: 'reply', requestId, outcome },
    ]);
  });
});

describe('an alive message (8.1)', () => {
  it('about an unknown node adds it as a member and is rebroadcast', () => {
    const bench = new SwimHarness();
    bench.forget();
    bench.hear(alive(2, 1));
    assert.deepEqual(bench.eventKinds(), ['memberJoined n2']);
    assert.equal(bench.stateOf(2), 'alive@1');
    const gossip = bench.gossipAbout('n2');
    assert.deepEqual(gossip, alive(2, 1));
  });

  it('is rejected if it has incarnation 0, invalid versions, an invalid address or name, or too much metadata', () => {
    const bench = new SwimHarness();
    bench.hear(alive(2, 0));
    for (const versions of [[], [1], [0, 5, 2, 2, 5, 5], [5, 1, 2, 2, 5, 5], [1, 5, 6, 2, 5, 5], [0, 0, 0, 0, 0, 0]]) {
      bench.hear(alive(2, 1, { versions: Uint8Array.from(versions) }));
    }
    bench.hear(alive(2, 1, { address: new Uint8Array(5) }), alive(2, 1, { name: '' }));
    bench.hear(alive(2, 1, { name: 'é'.repeat(128) }), alive(2, 1, { meta: new Uint8Array(513) }));
    bench.hear(alive(2, 0xffff_ffff));
    assert.equal(bench.swim.memberCount, 1);
    assert.deepEqual(bench.swim.stats.dropped, {
      badIncarnation: 2,
      badVersions: 6,
      badAddress: 1,
      badName: 2,
      metaTooLarge: 1,
    });
  });

  it('with port 0 uses the local default port', () => {
    const bench = new SwimHarness();
    bench.hear(alive(2, 1, { port: 0 }));
    assert.deepEqual(bench.swim.member('n2')?.address, { host: '10.0.0.2', port: 7946 });
  });

  it('keeps a 16-byte address verbatim, but shows it as IPv4', () => {
    const bench = new SwimHarness();
    const address = Uint8Array.from([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 10, 0, 0, 2]);
    bench.hear(alive(2, 1, { address }));
    assert.equal(bench.swim.member('n2')?.address.host, '10.0.0.2');
    assert.deepEqual(bench.gossipAbout('n2'), alive(2, 1, { address }));
  });

  it('with the same or an older incarnation changes nothing', () => {
    const bench = new SwimHarness().withMembers(2);
    bench.hear(alive(2, 5));
    bench.forget();
    bench.hear(alive(2, 5, { meta: Uint8Array.of(9) }), alive(2, 4, { meta: Uint8Array.of(9) }));
    assert.deepEqual(bench.eventKinds(), []);
    assert.deepEqual(bench.swim.member('n2')?.meta, Uint8Array.of(2));
  });

  it('with a higher incarnation updates the member, and causes an event only if the metadata changed', () => {
    const bench = new SwimHarness().withMembers(2);
    bench.hear(alive(2, 2, { versions: Uint8Array.of(1, 5, 2, 2, 5, 4) }));
    assert.deepEqual(bench.eventKinds(), []);
    assert.equal(bench.swim.member('n2')?.versions[5], 4);
    bench.hear(alive(2, 3, { meta: Uint8Array.of(9) }));
    assert.deepEqual(bench.eventKinds(), ['memberUpdated n2']);
  });

  it('with a different address is a conflict, regardless of its incarnation', () => {
    const bench = new SwimHarness().withMembers(2);
    bench.hear(alive(3, 9, { name: 'n2' }), alive(2, 9, { port: 7000 }));
    assert.deepEqual(bench.eventKinds(), ['nameConflict', 'nameConflict']);
    assert.equal(bench.stateOf(2), 'alive@1');
    const [first] = bench.delegate.events;
    assert.deepEqual(first?.kind === 'nameConflict' && first.theirs, endpoint(3));
  });

  it('with the same host in the other address encoding is also a conflict, as it is for peers', () => {
    const bench = new SwimHarness().withMembers(2);
    bench.hear(alive(2, 2, { address: Uint8Array.from([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 10, 0, 0, 2]) }));
    assert.deepEqual(bench.eventKinds(), ['nameConflict']);
  });

  it('with a different address takes over the name of a member that left, at any incarnation', () => {
    const bench = new SwimHarness().withMembers(2);
    bench.hear(alive(2, 7));
    bench.hear(dead(2, 7, 'n2'));
    bench.forget();
    bench.hear(alive(2, 1, { port: 7000 }));
    assert.equal(bench.stateOf(2), 'alive@1');
    assert.equal(bench.swim.member('n2')?.address.port, 7000);
    assert.deepEqual(bench.eventKinds(), ['memberJoined n2']);
  });

  it("with a different address takes over a dead member's name if the delegate allows it, or after the reclaim time", () => {
    const bench = new SwimHarness({ deadNodeReclaimMs: 5_000 }).withMembers(3);
    bench.hear(dead(2, 1, 'n3'), dead(3, 1, 'n2'));
    bench.hear(alive(2, 1, { port: 7000 }));
    assert.equal(bench.stateOf(2), 'dead@1');
    bench.delegate.reclaims = (held, claim) => held.name === 'n2' && claim.port === 7000;
    bench.hear(alive(2, 1, { port: 7000 }), alive(3, 1, { port: 7000 }));
    assert.equal(bench.stateOf(2), 'alive@1');
    assert.equal(bench.stateOf(3), 'dead@1');
    bench.now += 5_001;
    bench.hear(alive(3, 1, { port: 7000 }));
    assert.equal(bench.stateOf(3), 'alive@1');
  });

  it('about a dead member at the same address needs a strictly higher incarnation, to prevent resurrection (G-2)', () => {
    const bench = new SwimHarness().withMembers(2);
    bench.hear(dead(2, 1, 'n3'));
    bench.forget();
    bench.hear(alive(2, 1));
    assert.equal(bench.stateOf(2), 'dead@1');
    bench.hear(alive(2, 2));
    assert.deepEqual(bench.eventKinds(), ['memberJoined n2']);
  });

  it('is dropped if the delegate rejects it', () => {
    const bench = new SwimHarness();
    bench.delegate.refusesAlive = (claim) => (claim.name === 'n2' ? 'another cluster' : undefined);
    bench.hear(alive(2, 1), alive(3, 1));
    assert.equal(bench.stateOf(2), undefined);
    assert.equal(bench.stateOf(3), 'alive@1');
    assert.equal(bench.swim.stats.dropped['refusedAlive'], 1);
  });

  it('is dropped if the member table is full, with a single event for a whole list', () => {
    const bench = new SwimHarness({ membersMax: 3 }).withMembers(3);
    bench.hear(alive(4, 1));
    assert.equal(bench.swim.memberCount, 3);
    bench.forget();
    bench.exchange([4, 5, 6].map((n) => record(n, 1, 'alive')));
    assert.deepEqual(bench.eventKinds(), ['dropped']);
  });

  it("about the local node is ignored if it matches the node's own state, and is refuted otherwise", () => {
    const bench = new SwimHarness();
    bench.forget();
    bench.hear(alive(1, 1));
    assert.deepEqual(bench.eventKinds(), []);
    bench.hear(alive(1, 1, { meta: Uint8Array.of(66) }));
    assert.equal(bench.stateOf(1), 'alive@2');
    bench.hear(alive(1, 9));
    assert.equal(bench.stateOf(1), 'alive@10');
    assert.deepEqual(bench.swim.self.meta, Uint8Array.of(1), 'nothing of it is adopted');
    assert.deepEqual(bench.gossipAbout('n1') ?? alive(1, 10), alive(1, 10));
  });

  it('about the local node with a different address is a conflict', () => {
    const bench = new SwimHarness();
    bench.forget();
    bench.hear(alive(1, 9, { port: 7000 }));
    assert.deepEqual(bench.eventKinds(), ['nameConflict']);
    assert.equal(bench.stateOf(1), 'alive@1');
  });
});

describe('local metadata', () => {
  it('is updated with the next incarnation', () => {
    const bench = new SwimHarness().withMembers(2);
    bench.step({ kind: 'setMeta', meta: Uint8Array.of(42) });
    assert.equal(bench.stateOf(1), 'alive@2');
    assert.deepEqual(bench.eventKinds(), ['memberUpdated n1']);
    assert.deepEqual(bench.gossipAbout('n1'), alive(1, 2, { meta: Uint8Array.of(42) }));
  });
});

describe('a suspect message (8.2)', () => {
  it('is ignored if it is about an unknown node or has an older incarnation', () => {
    const bench = new SwimHarness().withMembers(2);
    bench.hear(alive(2, 3));
    bench.forget();
    bench.hear(suspect(9, 1, 'n3'), suspect(2, 2, 'n3'));
    assert.equal(bench.stateOf(2), 'alive@3');
    assert.equal(bench.stateOf(9), undefined);
  });

  it('marks a live member as suspect, sets its incarnation, and is rebroadcast', () => {
    const bench = new SwimHarness().withMembers(3);
    bench.hear(suspect(2, 4, 'n3'));
    assert.equal(bench.stateOf(2), 'suspect@4');
    assert.deepEqual(bench.eventKinds(), ['memberSuspected n2']);
    assert.deepEqual(bench.gossipAbout('n2'), suspect(2, 4, 'n3'));
  });

  it('about a dead or departed member is ignored', () => {
    const bench = new SwimHarness().withMembers(3);
    bench.hear(dead(2, 1, 'n3'), dead(3, 1, 'n3'));
    bench.forget();
    bench.hear(suspect(2, 2, 'n4'), suspect(3, 2, 'n4'));
    assert.deepEqual(bench.eventKinds(), []);
  });

  it('about the local node is refuted with a higher incarnation, and worsens the health score', () => {
    const bench = new SwimHarness().withMembers(2);
    bench.hear(suspect(1, 7, 'n2'));
    assert.equal(bench.stateOf(1), 'alive@8');
    assert.equal(bench.swim.stats.healthScore, 1);
    assert.equal(bench.swim.stats.refutations, 1);
    assert.deepEqual(bench.eventKinds(), ['refuted']);
    assert.deepEqual(bench.gossipAbout('n1'), alive(1, 8));
  });

  it('about the local node that was refuted long ago gets a rate-limited reply, but only if the sender is a member', () => {
    const bench = new SwimHarness().withMembers(2);
    bench.hear(suspect(1, 3, 'n2'));
    bench.forget();
    const old = encodeDead(dead(1, 2, 'n2'));
    bench.step({ kind: 'datagram', from: endpoint(2), bytes: old });
    bench.step({ kind: 'datagram', from: endpoint(2), bytes: old });
    bench.step({ kind: 'datagram', from: endpoint(50), bytes: old });
    assert.deepEqual(bench.sent(), [{ to: '10.0.0.2', messages: [alive(1, 4)] }]);
    assert.equal(bench.stateOf(1), 'alive@4');
  });

  it('is dropped if its incarnation is too high to refute', () => {
    const bench = new SwimHarness().withMembers(2);
    bench.hear(suspect(1, 0xffff_ffff, 'n2'), dead(2, 0xffff_ffff, 'n3'));
    assert.equal(bench.stateOf(1), 'alive@1');
    assert.equal(bench.stateOf(2), 'alive@1');
    assert.equal(bench.swim.stats.dropped['badIncarnation'], 2);
  });

  it('is cleared by a refutation with a higher incarnation', () => {
    const bench = new SwimHarness().withMembers(3);
    bench.hear(suspect(2, 1, 'n3'));
    bench.forget();
    bench.hear(alive(2, 2));
    assert.equal(bench.stateOf(2), 'alive@2');
    assert.deepEqual(bench.eventKinds(), ['memberRefuted n2']);
  });
});

describe('a dead message (8.3)', () => {
  it('is rebroadcast, and marks the member as left if it comes from the member itself', () => {
    const bench = new SwimHarness().withMembers(3);
    bench.hear(dead(2, 1, 'n3'), dead(3, 1, 'n3'));
    assert.equal(bench.stateOf(2), 'dead@1');
    assert.equal(bench.stateOf(3), 'left@1');
    assert.deepEqual(bench.eventKinds(), ['memberLeft n2', 'memberLeft n3']);
  });

  it('is ignored if it is stale or about an unknown or absent member, so dead never becomes left', () => {
    const bench = new SwimHarness().withMembers(2);
    bench.hear(alive(2, 5));
    bench.hear(dead(2, 4, 'n3'), dead(9, 1, 'n3'));
    assert.equal(bench.stateOf(2), 'alive@5');
    bench.hear(dead(2, 5, 'n3'));
    bench.forget();
    bench.hear(dead(2, 6, 'n2'));
    assert.equal(bench.stateOf(2), 'dead@5');
    assert.deepEqual(bench.eventKinds(), []);
  });

  it('about the local node is refuted', () => {
    const bench = new SwimHarness().withMembers(2);
    bench.hear(dead(1, 1, 'n2'));
    assert.equal(bench.stateOf(1), 'alive@2');
    bench.hear(dead(1, 2, 'n1'));
    assert.equal(bench.stateOf(1), 'alive@3', 'even in our own name: it is an echo of a former life');
  });
});

describe('a suspicion (9.4)', () => {
  it('ends with the local node declaring the member dead at its known incarnation', () => {
    // With three members, no other node can confirm the suspicion, so the minimum of 4 s applies.
    const bench = new SwimHarness({ probeIntervalMs: 1_000, pushPullIntervalMs: 0 }).withMembers(3);
    bench.hear(suspect(2, 1, 'n3'));
    bench.advance(3_999);
    assert.equal(bench.stateOf(2), 'suspect@1');
    bench.forget();
    bench.advance(1);
    assert.equal(bench.stateOf(2), 'dead@1');
    assert.deepEqual(bench.gossipAbout('n2'), dead(2, 1, 'n1'));
  });

  it('starts with a long timeout that each additional accuser shortens, and rebroadcasts each confirmation once', () => {
    const bench = new SwimHarness({ pushPullIntervalMs: 0, probeIntervalMs: 100_000, probeTimeoutMs: 100 }).withMembers(
      8,
    );
    const died = (): boolean => bench.stateOf(2)?.startsWith('dead') === true;
    bench.hear(suspect(2, 1, 'n3'), suspect(2, 1, 'n3'));
    // With an interval of 100 s, the minimum is 400 s, the maximum is 2400 s, and two confirmations are expected.
    bench.advance(400_000);
    assert.equal(died(), false);
    bench.hear(suspect(2, 1, 'n4'));
    assert.deepEqual(bench.gossipAbout('n2'), suspect(2, 1, 'n4'));
    bench.hear(suspect(2, 1, 'n4'));
    bench.advance(600_000);
    assert.equal(died(), false);
    bench.hear(suspect(2, 1, 'n5'));
    bench.tick();
    assert.equal(died(), false, 'the minimum is long over, but the accused has a last word');
    bench.advance(6 * bench.config.gossipIntervalMs);
    assert.equal(died(), true);
  });

  it('does not advance while the local process is paused, which worsens local health instead', () => {
    const bench = new SwimHarness({ pushPullIntervalMs: 0 }).withMembers(3);
    bench.hear(suspect(2, 1, 'n3'));
    bench.advance(1_000);
    const health = bench.swim.stats.healthScore;
    bench.stall(60_000);
    bench.tick();
    assert.equal(bench.stateOf(2), 'suspect@1');
    assert.ok(bench.swim.stats.healthScore > health);
    // Packets that were queued in the socket are processed before the tick.
    bench.stall(60_000);
    bench.hear(alive(2, 2));
    bench.tick();
    assert.equal(bench.stateOf(2), 'alive@2');
  });
});

describe('a packet', () => {
  it('from a member that is considered suspect, dead or left gets that status in reply, so that it can refute it', () => {
    const bench = new SwimHarness({ pushPullIntervalMs: 0 }).withMembers(4);
    bench.hear(suspect(2, 3, 'n4'), dead(3, 5, 'n4'), dead(4, 1, 'n4'));
    bench.forget();
    const nack = encodeNack({ kind: 'nack', sequence: 9 });
    for (const n of [2, 2, 3, 4, 50]) bench.step({ kind: 'datagram', from: endpoint(n), bytes: nack });
    assert.deepEqual(bench.sent(), [
      { to: '10.0.0.2', messages: [suspect(2, 3, 'n1')] },
      { to: '10.0.0.3', messages: [dead(3, 5, 'n1')] },
      { to: '10.0.0.4', messages: [dead(4, 1, 'n1')] },
    ]);
  });

  it('that contains the refutation itself gets no reply', () => {
    const bench = new SwimHarness({ pushPullIntervalMs: 0 }).withMembers(3);
    bench.hear(suspect(2, 1, 'n3'));
    bench.forget();
    bench.step({ kind: 'datagram', from: endpoint(2), bytes: encodeAlive(alive(2, 2)) });
    assert.deepEqual(bench.sent(), []);
  });
});

describe('removal (8.7)', () => {
  it('drops dead and departed members after the gossip-to-the-dead time, when the probe order wraps around', () => {
    const bench = new SwimHarness({ gossipToTheDeadMs: 10_000, pushPullIntervalMs: 0 }).withMembers(3);
    bench.hear(dead(2, 1, 'n2'), dead(3, 1, 'n1'));
    bench.advance(9_000);
    assert.equal(bench.swim.memberCount, 3);
    bench.advance(4_000);
    assert.equal(bench.swim.memberCount, 1);
    assert.deepEqual(
      bench
        .eventKinds()
        .filter((kind) => kind.startsWith('memberRemoved'))
        .sort(),
      ['memberRemoved n2', 'memberRemoved n3'],
    );
  });
});

describe('leave (11.2)', () => {
  it('completes immediately if there are no other members', () => {
    const bench = new SwimHarness();
    const requestId = bench.requestId();
    bench.step({ kind: 'leave', requestId });
    assert.deepEqual(bench.effects.at(-1), { kind: 'reply', requestId, outcome: { kind: 'left', complete: true } });
    assert.equal(bench.stateOf(1), 'left@1');
  });

  it("completes once the node's own dead message has been fully retransmitted, and the node keeps responding", () => {
    const bench = new SwimHarness().withMembers(3);
    const requestId = bench.requestId();
    bench.step({ kind: 'leave', requestId });
    assert.deepEqual(bench.eventKinds(), ['memberLeft n1']);
    bench.advance(1_000);
    const replies = bench.effects.filter((effect) => effect.kind === 'reply');
    assert.deepEqual(replies, [{ kind: 'reply', requestId, outcome: { kind: 'left', complete: true } }]);
    const dying = bench.sentOf('dead');
    assert.equal(dying.length, 4, 'retransmit multiplier 4, one digit of members');
    assert.deepEqual(dying[0]?.message, dead(1, 1, 'n1'));
    bench.forget();
    bench.hear(alive(1, 9), suspect(1, 9, 'n2'), dead(1, 9, 'n2'));
    assert.equal(bench.stateOf(1), 'left@1', 'a leaving node refutes nothing');
    bench.hear({ kind: 'ping', node: 'n1', sequence: 5, sourceAddress: undefined, sourcePort: 0, sourceNode: '' });
    assert.equal(bench.sentOf('ack').length, 1);
    const again = bench.requestId();
    bench.step({ kind: 'leave', requestId: again });
    assert.deepEqual(bench.effects.at(-1), {
      kind: 'reply',
      requestId: again,
      outcome: { kind: 'left', complete: true },
    });
  });

  it('is cut short by its timeout', () => {
    const bench = new SwimHarness({ gossipIntervalMs: 60_000, leaveTimeoutMs: 300 }).withMembers(2);
    const requestId = bench.requestId();
    bench.step({ kind: 'leave', requestId });
    bench.advance(299);
    assert.equal(bench.effects.filter((effect) => effect.kind === 'reply').length, 0);
    bench.advance(1);
    assert.deepEqual(bench.effects.at(-1), { kind: 'reply', requestId, outcome: { kind: 'left', complete: false } });
  });
});

describe('merging a member list (8.5)', () => {
  it('adopts alive and left as they are, and turns dead or suspect into a local suspicion', () => {
    const bench = new SwimHarness().withMembers(5);
    bench.exchange([
      record(2, 2, 'alive', { meta: Uint8Array.of(9) }),
      record(3, 1, 'suspect'),
      record(4, 1, 'dead'),
      record(5, 1, 'left'),
      record(6, 3, 'alive'),
      record(7, 3, 'dead'),
    ]);
    assert.equal(bench.stateOf(2), 'alive@2');
    assert.equal(bench.stateOf(3), 'suspect@1');
    assert.equal(bench.stateOf(4), 'suspect@1');
    assert.equal(bench.stateOf(5), 'left@1');
    assert.equal(bench.stateOf(6), 'alive@3');
    assert.equal(bench.stateOf(7), undefined);
    const accusers = bench.delegate.events.flatMap((event) => (event.kind === 'memberSuspected' ? [event.by] : []));
    assert.deepEqual(accusers, ['n1', 'n1']);
  });

  it('refutes a claim that the local node is dead', () => {
    const bench = new SwimHarness();
    bench.exchange([record(1, 4, 'dead', { meta: Uint8Array.of(1) })]);
    assert.equal(bench.stateOf(1), 'alive@5');
  });
});
