import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { StreamId } from '../../../src/model/ids.ts';
import { encodeErr, encodePing } from '../../../src/wire/memberlist/messages.ts';
import { encodePushPull, encodeStreamUser } from '../../../src/wire/memberlist/stream.ts';
import type { NodeRecord } from '../../../src/wire/memberlist/stream.ts';
import { SwimHarness, VERSIONS, endpoint, record } from './harness.ts';

const QUIET = { pushPullIntervalMs: 0, probeIntervalMs: 100_000 };
const NONE = new Uint8Array(0);

function state(nodes: readonly NodeRecord[], join: boolean, userState: string): Uint8Array {
  return encodePushPull({ join, nodes, userState: new TextEncoder().encode(userState) });
}

/** Simulates the peer on `stream` responding with `bytes`. */
function answer(bench: SwimHarness, stream: StreamId, bytes: Uint8Array): void {
  bench.step({ kind: 'streamOpened', stream });
  bench.step({ kind: 'streamBytes', stream, bytes });
}

describe('an incoming push/pull', () => {
  it('is answered with the state from before the merge and the same join flag, and is then merged', () => {
    const bench = new SwimHarness(QUIET).withMembers(2);
    bench.delegate.state = new TextEncoder().encode('ours');
    const reply = bench.pushPullOf(
      bench.exchange([record(3, 1, 'alive')], { join: true, state: new TextEncoder().encode('theirs') }),
    );
    assert.equal(reply.join, true);
    assert.deepEqual(reply.nodes.map(({ name }) => name).sort(), ['n1', 'n2']);
    assert.deepEqual(reply.nodes[0], record(1, 1, 'alive', { meta: Uint8Array.of(1) }));
    assert.equal(new TextDecoder().decode(reply.userState), 'ours');
    assert.equal(bench.stateOf(3), 'alive@1');
    assert.deepEqual(bench.delegate.merged, ['join:theirs']);
  });

  it('is answered before the peer closes its side, and the stream is closed locally', () => {
    const bench = new SwimHarness(QUIET);
    const stream = bench.accept();
    const bytes = state([record(2, 1, 'alive')], false, '');
    for (const byte of bytes) bench.step({ kind: 'streamBytes', stream, bytes: Uint8Array.of(byte) });
    assert.equal(bench.answerOn(stream)?.kind, 'pushPull');
    assert.ok(bench.isClosed(stream));
    assert.equal(bench.stateOf(2), 'alive@1');
  });

  it('is rejected by the delegate if it comes from another cluster, but only during a join', () => {
    const bench = new SwimHarness(QUIET);
    bench.delegate.refusesMerge = 'another cluster';
    bench.exchange([record(2, 1, 'alive')], { join: true });
    assert.equal(bench.stateOf(2), undefined);
    assert.deepEqual(bench.eventKinds().at(-1), 'mergeRefused');
    bench.exchange([record(2, 1, 'alive')], { join: false });
    assert.equal(bench.stateOf(2), 'alive@1');
  });

  it('is rejected as a whole if it contains incompatible versions (8.6)', () => {
    for (const bad of [
      record(2, 1, 'alive', { versions: Uint8Array.of(3, 5, 3, 2, 5, 5) }),
      record(2, 1, 'dead', { versions: Uint8Array.of(1, 5, 2, 6, 7, 7) }),
      record(2, 1, 'alive', { versions: NONE }),
    ]) {
      const bench = new SwimHarness(QUIET);
      bench.exchange([bad, record(3, 1, 'alive')]);
      assert.equal(bench.swim.memberCount, 1);
      assert.equal(bench.eventKinds().at(-1), 'mergeRefused');
      assert.equal(bench.swim.stats.pushPullsFailed, 1);
    }
  });

  it('is merged if it contains older but compatible versions', () => {
    const bench = new SwimHarness(QUIET);
    bench.exchange([record(2, 1, 'alive', { versions: Uint8Array.of(1, 3, 2, 2, 5, 5) })]);
    assert.equal(bench.stateOf(2), 'alive@1');
    assert.deepEqual(bench.swim.self.versions, VERSIONS);
  });
});

describe('other streams', () => {
  it('answer TCP pings with the same sequence number and no payload', () => {
    const bench = new SwimHarness(QUIET);
    bench.delegate.payload = new Uint8Array(9);
    const source = { sourceAddress: undefined, sourcePort: 0, sourceNode: '' };
    const reply = bench.request(encodePing({ kind: 'ping', node: 'n1', sequence: 18, ...source }));
    assert.deepEqual(reply, { kind: 'ack', sequence: 18, payload: undefined });
    assert.equal(bench.request(encodePing({ kind: 'ping', node: 'n2', sequence: 18, ...source })), undefined);
  });

  it('deliver reliable user messages to the delegate', () => {
    const bench = new SwimHarness(QUIET);
    bench.request(encodeStreamUser(new TextEncoder().encode('certainly')));
    assert.deepEqual(bench.delegate.userMessages, ['certainly']);
  });

  it('return an error for an unreadable message, and close silently on an unknown type (7.2)', () => {
    const bench = new SwimHarness(QUIET);
    assert.equal(bench.request(Uint8Array.of(9, 0))?.kind, 'err');
    assert.equal(bench.request(Uint8Array.of(10, 0, 0, 0, 1, 7))?.kind, 'err');
    assert.equal(bench.request(Uint8Array.of(0x63, 1, 2)), undefined);
    assert.deepEqual(bench.swim.stats.dropped, { badMessage: 1, encrypted: 1, unknownType: 1 });
    assert.equal(bench.effects.filter((effect) => effect.kind === 'closeStream').length, 3);
  });

  it('are closed if the request is incomplete at the timeout, even while bytes trickle in (S-5)', () => {
    const bench = new SwimHarness({ ...QUIET, tcpTimeoutMs: 1_000 });
    const stream = bench.accept();
    const bytes = state([record(2, 1, 'alive')], false, '');
    for (let i = 0; i < 10; i++) {
      bench.advance(100);
      bench.step({ kind: 'streamBytes', stream, bytes: bytes.subarray(i, i + 1) });
    }
    assert.ok(bench.isClosed(stream));
    assert.equal(bench.swim.stats.dropped['streamTimedOut'], 1);
  });

  it('are closed immediately above the stream limit, and their bytes are ignored', () => {
    const bench = new SwimHarness({ ...QUIET, streamsAcceptedMax: 2 });
    bench.accept();
    bench.accept();
    const third = bench.accept();
    assert.ok(bench.isClosed(third));
    bench.step({ kind: 'streamBytes', stream: third, bytes: Uint8Array.of(6) });
    assert.equal(bench.swim.stats.dropped['tooManyStreams'], 1);
  });

  it('are closed when they buffer too many bytes in total', () => {
    const bench = new SwimHarness({ ...QUIET, streamBufferedBytesMax: 65_536 });
    const stream = bench.accept();
    const bytes = state([], false, 'x'.repeat(200_000));
    for (let at = 0; at < bytes.length; at += 10_000) {
      bench.step({ kind: 'streamBytes', stream, bytes: bytes.subarray(at, at + 10_000) });
    }
    assert.ok(bench.isClosed(stream));
    assert.equal(bench.swim.stats.dropped['tooLarge'], 1);
  });

  it('are counted when they are cut off mid-message', () => {
    const bench = new SwimHarness(QUIET);
    const stream = bench.accept();
    bench.step({ kind: 'streamBytes', stream, bytes: Uint8Array.of(6, 0x83) });
    bench.step({ kind: 'streamClosed', stream, error: undefined });
    const silent = bench.accept();
    bench.step({ kind: 'streamClosed', stream: silent, error: undefined });
    assert.deepEqual(bench.swim.stats.dropped, { streamCutOff: 1 });
  });
});

describe('a join (11.1)', () => {
  it('exchanges state with every address, announces the node as alive, and counts the responses', () => {
    const bench = new SwimHarness(QUIET);
    const requestId = bench.requestId();
    bench.step({ kind: 'join', requestId, addresses: [endpoint(2), endpoint(3), endpoint(4)] });
    const [first, second, third] = bench.dialled();
    assert.ok(first !== undefined && second !== undefined && third !== undefined);
    answer(bench, first.stream, state([record(2, 1, 'alive')], false, 'state of n2'));
    const told = bench.pushPullOf(bench.answerOn(first.stream));
    assert.equal(told.join, true);
    assert.deepEqual(told.nodes, [record(1, 1, 'alive', { meta: Uint8Array.of(1) })]);
    bench.step({ kind: 'streamClosed', stream: second.stream, error: 'connection refused' });
    answer(bench, third.stream, encodeErr({ kind: 'err', error: 'no room' }));
    assert.deepEqual(bench.effects.at(-1), {
      kind: 'reply',
      requestId,
      outcome: {
        kind: 'joined',
        count: 1,
        errors: ['10.0.0.3:7946: connection refused', '10.0.0.4:7946: the peer refused: no room'],
        isRefused: true,
      },
    });
    assert.equal(bench.stateOf(2), 'alive@1');
    assert.deepEqual(bench.delegate.merged, ['join:state of n2'], 'our own flag counts, not the echo');
  });

  it('announces the node once to the members that it discovers', () => {
    const bench = new SwimHarness(QUIET);
    const members = state([record(2, 1, 'alive'), record(3, 1, 'alive'), record(4, 1, 'left')], false, '');
    for (const expected of [['10.0.0.3 n1'], []]) {
      bench.step({ kind: 'join', requestId: bench.requestId(), addresses: [endpoint(2)] });
      const [dialled] = bench.dialled();
      assert.ok(dialled !== undefined);
      answer(bench, dialled.stream, members);
      assert.deepEqual(
        bench.sentOf('alive').map(({ to, message }) => `${to} ${message.node}`),
        expected,
        'n2 knows it from the exchange',
      );
      bench.now += 10;
      bench.forget();
    }
  });

  it('fails with the delegate’s reason when the delegate rejects the cluster', () => {
    const bench = new SwimHarness(QUIET);
    bench.delegate.refusesMerge = 'another cluster';
    const requestId = bench.requestId();
    bench.step({ kind: 'join', requestId, addresses: [endpoint(2)] });
    answer(bench, bench.dialled()[0]?.stream as StreamId, state([record(2, 1, 'alive')], true, ''));
    const reply = bench.effects.at(-1);
    assert.ok(reply?.kind === 'reply' && reply.outcome.kind === 'joined');
    const errors = ['10.0.0.2:7946: another cluster'];
    assert.deepEqual(reply.outcome, { kind: 'joined', count: 0, errors, isRefused: true });
  });

  it('times out if there is no response', () => {
    const bench = new SwimHarness(QUIET);
    bench.step({ kind: 'join', requestId: bench.requestId(), addresses: [endpoint(2)] });
    bench.advance(10_000);
    const reply = bench.effects.at(-1);
    assert.ok(reply?.kind === 'reply' && reply.outcome.kind === 'joined');
    assert.deepEqual(reply.outcome.errors, ['10.0.0.2:7946: timed out']);
  });

  it('completes immediately without addresses, and limits concurrent exchanges when there are many', () => {
    const bench = new SwimHarness(QUIET);
    bench.step({ kind: 'join', requestId: bench.requestId(), addresses: [] });
    assert.equal(bench.effects.at(-1)?.kind, 'reply');
    bench.forget();
    bench.step({
      kind: 'join',
      requestId: bench.requestId(),
      addresses: [2, 3, 4, 5, 6, 7, 8, 9, 10, 11].map((n) => endpoint(n)),
    });
    assert.equal(bench.dialled().length, 8);
    bench.step({ kind: 'streamClosed', stream: bench.dialled()[0]?.stream as StreamId, error: 'refused' });
    assert.equal(bench.dialled().length, 9);
  });
});

describe('the periodic push/pull (11.3)', () => {
  it('goes to one alive member, without the join flag', () => {
    const bench = new SwimHarness({ pushPullIntervalMs: 30_000, probeIntervalMs: 600_000 }).withMembers(4);
    bench.advance(60_000);
    const dials = bench.dialled();
    assert.ok(dials.length >= 1 && dials.length <= 2);
    const stream = dials[0]?.stream as StreamId;
    bench.step({ kind: 'streamOpened', stream });
    const asked = bench.answerOn(stream);
    if (asked !== undefined) assert.equal(bench.pushPullOf(asked).join, false);
    assert.equal(bench.swim.stats.pushPulls, dials.length);
  });

  it('is skipped when there are no other members', () => {
    const bench = new SwimHarness({ pushPullIntervalMs: 1_000 });
    bench.advance(20_000);
    assert.deepEqual(bench.dialled(), []);
  });
});
