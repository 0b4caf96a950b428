/**
 * Tests the encoding of peer messages and log commands. Every value must round-trip, and corrupt bytes must cause
 * nothing worse than a DecodeError.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { DecodeError } from '../../src/base/errors.ts';
import { randomBelow, SeededRandom } from '../../src/base/random.ts';
import type { Boot, ClusterId, LogIndex, MemberId, NodeId, ShardId, Term } from '../../src/model/ids.ts';
import { EMPTY_CONFIGURATION } from '../../src/model/cluster/log.ts';
import { type Command, decodeCommand, encodeCommand } from '../../src/wire/command/command.ts';
import { BATCH_FRAMES_MAX, encodePeerBatch, splitPeerBatch } from '../../src/wire/peer/peer-batch.ts';
import {
  decodePeerFrame,
  encodePeerFrame,
  type PeerFrame,
  type PeerMessage,
} from '../../src/wire/peer/peer-message.ts';

const MUTATIONS = 20_000;

function record<T>(model: { [K in keyof T]: fc.Arbitrary<T[K]> }): fc.Arbitrary<T> {
  return fc.record(model, { noNullPrototype: true });
}

const bytes = fc.uint8Array({ maxLength: 200 });
const index = fc.nat({ max: 2 ** 31 - 1 }).map((n) => (n + 1) as LogIndex);
const term = fc.nat({ max: 2 ** 31 - 1 }).map((n) => (n + 1) as Term);
const node = fc.stringMatching(/^[A-Za-z0-9._-]{1,64}$/).map((text) => text as NodeId);
const member = fc
  .tuple(node, fc.stringMatching(/^[0-9a-f]{16}$/))
  .map(([name, dataId]) => `${name}@${dataId}` as MemberId);
const clusterId = fc.stringMatching(/^[A-Za-z0-9_-]{22}$/).map((text) => text as ClusterId);
const boot = fc.maxSafeNat().map((value) => value as Boot);
const maybe = <T>(of: fc.Arbitrary<T>): fc.Arbitrary<T | undefined> => fc.option(of, { nil: undefined });
const meta = record({
  clusterId,
  lastLog: record({ term, index }),
  configuration: fc
    .uniqueArray(member, { minLength: 1, maxLength: 5 })
    .map((voters) => ({ ...EMPTY_CONFIGURATION, voters: [...voters].sort() })),
  configurationIndex: index,
});
const entries = fc
  .tuple(index, fc.array(fc.tuple(term, bytes), { maxLength: 5 }))
  .map(([first, list]) =>
    list.map(([at, data], i) => ({ index: (first + i) as LogIndex, term: at, kind: 'command' as const, data })),
  );
const message: fc.Arbitrary<PeerMessage> = fc.oneof(
  record({ kind: fc.constant('raft' as const), bytes }),
  record({ kind: fc.constant('lease' as const), bytes, relayFor: maybe(node) }),
  record({ kind: fc.constant('follow' as const), appliedIndex: index, reads: fc.nat({ max: 9 }) }),
  record({ kind: fc.constant('followEntries' as const), leader: maybe(node), term, commitIndex: index, entries }),
  record({
    kind: fc.constant('snapshotChunk' as const),
    forRaft: fc.boolean(),
    term,
    meta,
    offset: fc.nat(),
    size: fc.nat(),
    bytes,
  }),
  record({ kind: fc.constant('snapshotAck' as const), index, offset: fc.nat() }),
  record({
    kind: fc.constant('digest' as const),
    index,
    digest: fc.nat({ max: 2 ** 31 - 1 }),
    relayFor: maybe(member),
  }),
  record({ kind: fc.constant('digestDiffers' as const), index, digest: fc.nat({ max: 2 ** 31 - 1 }) }),
  record({
    kind: fc.constant('handOver' as const),
    version: index,
    seq: fc.nat(),
    fromBoot: boot,
    toBoot: boot,
    pieces: fc.array(
      record({
        shard: fc.nat({ max: 65_534 }).map((id) => id as ShardId),
        epoch: index,
        offset: fc.nat(),
        size: fc.nat(),
        bytes,
      }),
      { maxLength: 5 },
    ),
  }),
  record({ kind: fc.constant('handOverAck' as const), version: index, seq: fc.nat() }),
  record({
    kind: fc.constant('load' as const),
    report: record({
      shardCount: fc.integer({ min: 1_000, max: 65_535 }),
      spanMs: fc.integer({ min: 5_000, max: 60_000 }),
      shards: fc.uint16Array({ max: 999, minLength: 3, maxLength: 3 }),
      loads: fc.float64Array({ min: 0, max: 1e12, noNaN: true, minLength: 3, maxLength: 3 }),
    }),
    relayFor: maybe(member),
  }),
  record({
    kind: fc.constant('request' as const),
    id: fc.nat(),
    subject: fc.constantFrom(
      'retire' as const,
      'stopping' as const,
      'endDrain' as const,
      'describe' as const,
      'hasAbandoned' as const,
      'claim' as const,
      'shardHold' as const,
    ),
  }),
  record({
    kind: fc.constant('response' as const),
    id: fc.nat(),
    response: fc.oneof(
      fc.constant({ kind: 'done' as const }),
      fc.constant({ kind: 'voteKept' as const }),
      record({ kind: fc.constant('refused' as const), reason: fc.string({ maxLength: 100 }), leader: maybe(node) }),
      record({
        kind: fc.constant('description' as const),
        clusterId: maybe(clusterId),
        voters: fc.nat({ max: 9 }),
        isEmpty: fc.boolean(),
      }),
      record({ kind: fc.constant('abandoned' as const), clusterId, member }),
      record({ kind: fc.constant('shardHold' as const), deaths: fc.nat(), leftMs: fc.nat() }),
      fc.constant({ kind: 'tooOld' as const, since: '0.3.0' }),
      record({
        kind: fc.constant('claim' as const),
        claim: record({
          clusterId,
          isLed: fc.boolean(),
          voters: fc.nat({ max: 9 }),
          learners: fc.nat({ max: 9 }),
          hasKeys: fc.boolean(),
          mapIndex: fc.nat(),
          highestEpoch: fc.maxSafeNat(),
          revision: fc.maxSafeNat(),
          lowestEpoch: fc.nat(),
          replaces: fc.array(clusterId, { maxLength: 16 }),
          yieldsTo: maybe(clusterId),
        }),
      }),
    ),
  }),
);
const frame: fc.Arbitrary<PeerFrame> = record({ clusterId: maybe(clusterId), from: member, to: member, message });

it('rejects a load report with a shard, a load or a duration that is out of bounds', async () => {
  const valid = { shardCount: 4, spanMs: 5_000, shards: Uint16Array.of(3), loads: Float64Array.of(1) };
  const loads = [Number.NaN, -1, Number.POSITIVE_INFINITY].map((load) => ({ loads: Float64Array.of(load) }));
  const [envelope] = (await fc.sample(frame, { numRuns: 1 })) as [PeerFrame];
  for (const wrong of [...loads, { shardCount: 3 }, { shardCount: 65_536 }, { spanMs: 0 }]) {
    const report = { ...valid, ...wrong };
    const encoded = encodePeerFrame({ ...envelope, message: { kind: 'load', report, relayFor: undefined } });
    assert.throws(() => decodePeerFrame(encoded), /out of bounds/);
  }
});

const command: fc.Arbitrary<Command> = fc.oneof(
  record({
    kind: fc.constant('create' as const),
    clusterName: fc.string({ maxLength: 60 }),
    createdMs: fc.nat({ max: 2 ** 31 - 1 }),
    shardCount: fc.nat(),
  }),
  record({
    kind: fc.constant('create' as const),
    clusterName: fc.string({ maxLength: 60 }),
    createdMs: fc.nat({ max: 2 ** 31 - 1 }),
    shardCount: fc.nat(),
    timing: record({
      leaseMs: fc.integer({ min: 1, max: 60_000 }),
      clockDrift: fc.nat({ max: 499_999 }).map((millionths) => millionths / 1_000_000),
      heartbeatMs: fc.integer({ min: 1, max: 1_000 }),
      electionMs: fc.integer({ min: 1, max: 10_000 }),
    }),
  }),
  record({ kind: fc.constant('shard' as const), bytes }),
  record({ kind: fc.constant('exclude' as const), member }),
  record({ kind: fc.constant('include' as const), member }),
  record({
    kind: fc.constant('takePermit' as const),
    holder: fc.stringMatching(/^[a-z -]{1,64}$/),
    node,
    boot,
    leaseMs: fc.nat({ max: 86_400_000 }),
  }),
  record({ kind: fc.constant('givePermit' as const), index }),
  record({ kind: fc.constant('feature' as const), number: fc.constant(1) }),
  record({
    kind: fc.constant('pause' as const),
    holder: fc.stringMatching(/^[a-z -]{1,64}$/),
    timeMs: fc.maxSafeNat(),
    reason: fc.stringMatching(/^[a-z -]{1,200}$/),
    endsAt: fc.maxSafeNat(),
    voters: fc.nat({ max: 7 }),
  }),
  record({
    kind: fc.constant('resume' as const),
    holder: fc.stringMatching(/^[a-z -]{1,64}$/),
    timeMs: fc.maxSafeNat(),
  }),
  record({ kind: fc.constant('harmless' as const), type: fc.integer({ min: 192, max: 255 }), bytes }),
);

/** Returns a copy with one to four bytes changed, or one that is truncated or extended. */
function mutate(random: SeededRandom, original: Uint8Array): Uint8Array {
  const kind = randomBelow(random, 4);
  if (kind === 0) return original.slice(0, randomBelow(random, original.length));
  const mutated = kind === 1 ? new Uint8Array(original.length + 1 + randomBelow(random, 8)) : original.slice();
  mutated.set(original.subarray(0, mutated.length));
  for (let i = randomBelow(random, 4); i >= 0; i--)
    mutated[randomBelow(random, mutated.length)] = randomBelow(random, 256);
  return mutated;
}

/**
 * Decodes mutated samples, and returns how many were rejected. Any exception other than a DecodeError fails the test.
 */
function refusals(samples: readonly Uint8Array[], decode: (bytes: Uint8Array) => unknown): number {
  const random = new SeededRandom(20);
  let refused = 0;
  for (let i = 0; i < MUTATIONS; i++) {
    const mutated = mutate(random, samples[i % samples.length] as Uint8Array);
    try {
      decode(mutated);
    } catch (error) {
      assert.ok(error instanceof DecodeError, `${Buffer.from(mutated).toString('hex')}: ${String(error)}`);
      refused += 1;
    }
  }
  return refused;
}

describe('peer frames', () => {
  it('round-trip', async () => {
    await fc.assert(
      fc.property(frame, (one) => assert.deepEqual(decodePeerFrame(encodePeerFrame(one)), one)),
      { numRuns: 1_000 },
    );
  });

  it('are rejected if they have a different version', async () => {
    const other = encodePeerFrame((await fc.sample(frame, { numRuns: 1, seed: 1 }))[0] as PeerFrame);
    other[0] = 2;
    assert.throws(() => decodePeerFrame(other), DecodeError);
  });

  it('are rejected if they have trailing bytes', async () => {
    await fc.assert(
      fc.property(frame, (one) => {
        const long = Uint8Array.from([...encodePeerFrame(one), 0]);
        assert.throws(() => decodePeerFrame(long), DecodeError);
      }),
    );
  });

  it(`throw only DecodeError across ${MUTATIONS} mutations`, async () => {
    const samples = (await fc.sample(frame, { numRuns: 200, seed: 7 })).map(encodePeerFrame);
    assert.ok(refusals(samples, decodePeerFrame) > MUTATIONS / 10);
  });

  it('are rejected if they declare more entries than they can contain', () => {
    const huge: PeerFrame = {
      clusterId: undefined,
      from: 'a@0000000000000000' as MemberId,
      to: 'b@0000000000000000' as MemberId,
      message: { kind: 'followEntries', leader: undefined, term: 1 as Term, commitIndex: 1 as LogIndex, entries: [] },
    };
    const encoded = encodePeerFrame(huge);
    const claimed = Uint8Array.from([...encoded.subarray(0, encoded.length - 1), 0xff, 0xff, 0x7f]);
    assert.throws(() => decodePeerFrame(claimed), DecodeError);
  });
});

describe('commands', () => {
  it('round-trip', async () => {
    await fc.assert(
      fc.property(command, (one) => assert.deepEqual(decodeCommand(encodeCommand(one)), one)),
      { numRuns: 1_000 },
    );
  });

  it('have stable type numbers', () => {
    const first = (one: Command): number | undefined => encodeCommand(one)[0];
    const who = 'a@0000000000000000' as MemberId;
    assert.deepEqual(
      [
        first({ kind: 'create', clusterName: 'x', createdMs: 1, shardCount: 1 }),
        first({ kind: 'shard', bytes: new Uint8Array() }),
        first({ kind: 'exclude', member: who }),
        first({ kind: 'include', member: who }),
        first({ kind: 'feature', number: 1 }),
        first({
          kind: 'create',
          clusterName: 'x',
          createdMs: 1,
          shardCount: 1,
          timing: { leaseMs: 900, clockDrift: 0.02, heartbeatMs: 50, electionMs: 250 },
        }),
      ],
      [1, 2, 3, 4, 64, 32],
    );
  });

  it(`throw only DecodeError across ${MUTATIONS} mutations`, async () => {
    const samples = (await fc.sample(command, { numRuns: 200, seed: 8 })).map(encodeCommand);
    refusals(samples, decodeCommand);
  });
});

describe('frame batches', () => {
  const frame = (n: number): Uint8Array =>
    encodePeerFrame({
      clusterId: undefined,
      from: 'a@0123456789abcdef' as MemberId,
      to: 'b@0123456789abcdef' as MemberId,
      message: { kind: 'follow', appliedIndex: n as LogIndex, reads: 0 },
    });

  it('round-trip in order, and send a single frame unwrapped', () => {
    const one = frame(7);
    assert.equal(encodePeerBatch([one]), one);
    assert.deepEqual(splitPeerBatch(one), [one]);
    const sent = Array.from({ length: BATCH_FRAMES_MAX }, (_, n) => frame(n));
    assert.deepEqual(splitPeerBatch(encodePeerBatch(sent)), sent);
  });

  it('end with an undecodable frame if truncated or over the limit, and stay bounded for any input', () => {
    const message = encodePeerBatch([frame(1), frame(2)]);
    assert.deepEqual(splitPeerBatch(message.subarray(0, message.length - 1)), [frame(1), new Uint8Array(0)]);
    const many = new Uint8Array(1_000_000).fill(0);
    many[0] = message[0] as number;
    assert.equal(splitPeerBatch(many).length, BATCH_FRAMES_MAX + 1);
    const random = new SeededRandom(3);
    for (let i = 0; i < MUTATIONS; i++) {
      const damaged = message.slice();
      for (let n = 0; n < 3; n++) damaged[randomBelow(random, damaged.length)] = randomBelow(random, 256);
      const frames = splitPeerBatch(damaged);
      assert.ok(frames.length >= 1 && frames.reduce((sum, { length }) => sum + length, 0) <= damaged.length);
    }
  });
});
