import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { decodeBase64, encodeBase64 } from '../../src/base/base64.ts';
import { utf8 } from '../../src/base/bytes.ts';
import { SeededRandom } from '../../src/base/random.ts';
import {
  type GossipGuard,
  guardOverheadBytes,
  guardPacket,
  guardStream,
  NO_GUARD,
  openPacket,
} from '../../src/wire/memberlist/guard.ts';
import { GuardedStream } from '../../src/wire/memberlist/guarded-stream.ts';
import { encodeNack } from '../../src/wire/memberlist/messages.ts';
import { decodePacket } from '../../src/wire/memberlist/packet.ts';
import { generateNonce, keyProblem, open, seal, sealedBytes } from '../../src/wire/memberlist/sealing.ts';
import { encodeStreamUser } from '../../src/wire/memberlist/stream.ts';
import { fromHex, hex, scenarioGuard, reportVectors, vectors } from '../vectors.ts';

const KEY = fromHex('30313233343536373839616263646566');
const OTHER = new Uint8Array(32).fill(9);
const NACK = encodeNack({ kind: 'nack', sequence: 7 });

function reasonOf(bytes: Uint8Array, guard: GossipGuard): string {
  const { messages, failures } = decodePacket(bytes, guard);
  return failures[0]?.reason ?? `${messages.length} messages`;
}

describe('an encrypted message', () => {
  it('is encrypted and decrypted as in memberlist, for both versions and all key sizes, with and without additional data', (t) => {
    interface Row {
      readonly aad: string;
      readonly key: string;
      readonly nonce: string;
      readonly packet: string;
      readonly plaintext: string;
      readonly version: 0 | 1;
    }
    const { vectors: list } = vectors<{ readonly vectors: readonly Row[] }>('crypto.json');
    for (const { aad, key, nonce, packet, plaintext, version } of list) {
      const options = { key: fromHex(key), nonce: fromHex(nonce), additionalData: fromHex(aad), version };
      const sealed = seal(fromHex(plaintext), options);
      assert.equal(hex(sealed), packet);
      assert.equal(sealed.length, sealedBytes(version, plaintext.length / 2));
      const opened = open(fromHex(packet), [OTHER, options.key], options.additionalData);
      assert.ok('plain' in opened);
      assert.equal(hex(opened.plain), plaintext);
    }
    reportVectors(t, 'crypto', `${list.length} sealed and opened byte for byte`);
  });

  it('decrypts with any key in the keyring, but not with another key or different additional data', () => {
    const sealed = seal(NACK, { key: KEY, nonce: new Uint8Array(12), additionalData: utf8('a') });
    assert.ok('plain' in open(sealed, [OTHER, KEY], utf8('a')));
    for (const [keys, additionalData] of [
      [[OTHER], utf8('a')],
      [[KEY], utf8('b')],
      [[], utf8('a')],
    ] as const) {
      const opened = open(sealed, keys, additionalData);
      assert.equal('failure' in opened && opened.failure.reason, 'noKeyFits');
    }
  });

  it('is rejected before any key is tried if it is too short or has an unknown version', () => {
    for (const [bytes, detail] of [
      [new Uint8Array(0), 'nothing to decrypt'],
      [new Uint8Array(44), 'payload is too small to decrypt: 44'],
      [new Uint8Array(28).fill(1), 'payload is too small to decrypt: 28'],
      [new Uint8Array(100).fill(2), 'unsupported encryption version 2'],
    ] as const) {
      const opened = open(bytes, [KEY], new Uint8Array(0));
      assert.deepEqual('failure' in opened && opened.failure, { reason: 'notEncrypted', detail });
    }
  });

  it('requires a key of 16, 24 or 32 bytes', () => {
    for (let size = 0; size <= 40; size++) {
      const problem = [16, 24, 32].includes(size) ? undefined : 'key size must be 16, 24 or 32 bytes';
      assert.equal(keyProblem(new Uint8Array(size)), problem);
    }
  });

  it('never reuses a nonce', () => {
    const random = new SeededRandom(1);
    const seen = new Set(Array.from({ length: 5_000 }, () => hex(generateNonce(random))));
    assert.equal(seen.size, 5_000);
  });
});

describe('the packet guard', () => {
  const sealing: GossipGuard = { ...NO_GUARD, keys: [KEY] };
  const labelling: GossipGuard = { ...NO_GUARD, label: utf8('blue') };
  const both: GossipGuard = { ...sealing, ...labelling, keys: [KEY] };

  it('adds exactly the overhead that it reports', () => {
    for (const guard of [NO_GUARD, sealing, labelling, both, { ...both, verifyOutgoing: false }]) {
      const packet = guardPacket(NACK, guard, new SeededRandom(3));
      assert.equal(packet.length, NACK.length + guardOverheadBytes(guard));
    }
    assert.equal(guardOverheadBytes(both), 29 + 2 + 4);
  });

  it('can be removed only by a receiver with a matching key and label', () => {
    const random = new SeededRandom(3);
    const table: readonly (readonly [GossipGuard, GossipGuard, string])[] = [
      [sealing, sealing, '1 messages'],
      [sealing, { ...NO_GUARD, keys: [OTHER, KEY] }, '1 messages'],
      [sealing, { ...NO_GUARD, keys: [OTHER] }, 'noKeyFits'],
      [NO_GUARD, sealing, 'notEncrypted'],
      [labelling, labelling, '1 messages'],
      [labelling, NO_GUARD, 'labelled'],
      [NO_GUARD, labelling, 'unlabelled'],
      [both, both, '1 messages'],
      [both, sealing, 'labelled'],
      [sealing, both, 'unlabelled'],
      // The transport has stripped the label, so a packet encrypted with the same label is accepted, and one encrypted
      // without a label is not.
      [NO_GUARD, { ...labelling, skipInboundLabelCheck: true }, '1 messages'],
      [labelling, { ...labelling, skipInboundLabelCheck: true }, 'labelled'],
      [sealing, { ...both, skipInboundLabelCheck: true }, 'noKeyFits'],
    ];
    for (const [sender, receiver, expected] of table)
      assert.equal(reasonOf(guardPacket(NACK, sender, random), receiver), expected);
    const unlabelled = guardPacket(NACK, both, random).subarray(2 + 4);
    assert.equal(reasonOf(unlabelled, { ...both, skipInboundLabelCheck: true }), '1 messages');
  });

  it('can be enabled in three steps, with nodes at adjacent steps able to communicate', () => {
    const steps: readonly GossipGuard[] = [
      NO_GUARD,
      { ...sealing, verifyIncoming: false, verifyOutgoing: false },
      { ...sealing, verifyIncoming: false },
      sealing,
    ];
    for (const [at, one] of steps.entries()) {
      for (const other of steps.slice(Math.max(0, at - 1), at + 2)) {
        assert.equal(reasonOf(guardPacket(NACK, one, new SeededRandom(at)), other), '1 messages');
      }
    }
    assert.equal(reasonOf(guardPacket(NACK, steps[1] as GossipGuard, new SeededRandom(9)), sealing), 'notEncrypted');
  });

  it('rejects an empty or truncated label', () => {
    assert.equal(reasonOf(fromHex('f400'), labelling), 'badLabel');
    assert.equal(reasonOf(fromHex('f4'), labelling), 'badLabel');
    assert.equal(reasonOf(fromHex('f404626c75'), labelling), 'badLabel');
  });

  it('detects any modification of an encrypted packet, and never throws for mutated ones', async () => {
    const seeds = ['udp-encrypted.json', 'labels-new-memberlist.json'].flatMap((file) =>
      vectors<{ readonly vectors: readonly { id: string; scenario?: string; hex?: string }[] }>(file).vectors.flatMap(
        ({ id, scenario, hex: wire }) => {
          const guard = scenarioGuard(scenario ?? (id.split('-')[0] as string));
          return wire === undefined || guard.keys.length === 0 ? [] : [{ bytes: fromHex(wire), guard }];
        },
      ),
    );
    assert.ok(seeds.length >= 71);
    const mutation = fc.record({
      seed: fc.nat(seeds.length - 1),
      edits: fc.array(fc.tuple(fc.nat(1_500), fc.integer({ min: 1, max: 255 })), { maxLength: 4 }),
      cut: fc.nat(3_000),
      isLax: fc.boolean(),
    });
    await fc.assert(
      fc.property(mutation, ({ seed, edits, cut, isLax }) => {
        const { bytes: whole, guard } = seeds[seed] as (typeof seeds)[number];
        const bytes = whole.slice(0, cut < whole.length ? cut : undefined);
        for (const [at, flip] of edits)
          if (bytes.length > 0) bytes[at % bytes.length] = (bytes[at % bytes.length] ?? 0) ^ flip;
        // memberlist does not authenticate the version byte, so a version 1 message read as version 0 loses trailing
        // bytes that look like padding.
        const changed = [...bytes.keys()].filter((at) => bytes[at] !== whole[at]);
        const isOtherVersion = changed.length === 1 && [0, 1].includes(bytes[changed[0] ?? 0] ?? 9);
        if (bytes.length === whole.length && isOtherVersion) return;
        const isWhole = hex(bytes) === hex(whole);
        const opened = openPacket(bytes, guard);
        assert.equal('plain' in opened, isWhole);
        const { messages, failures } = decodePacket(bytes, { ...guard, verifyIncoming: !isLax });
        assert.ok(isWhole || isLax || (messages.length === 0 && failures.length === 1));
      }),
      { numRuns: 8_000, examples: [[{ seed: 7, edits: [[0, 1]], cut: 90, isLax: false }]] },
    );
  });
});

describe('the stream guard', () => {
  const guard: GossipGuard = { ...NO_GUARD, keys: [KEY], label: utf8('blue') };
  const message = encodeStreamUser(utf8('reliable'));

  it('labels the request but not the response, and encrypts both with the label', () => {
    const random = new SeededRandom(5);
    const request = guardStream(message, guard, 'dialed', random);
    const answer = guardStream(message, guard, 'accepted', random);
    assert.deepEqual([request[0], answer[0]], [244, 10]);
    assert.equal(new GuardedStream(guard, 'accepted').push(request).kind, 'message');
    assert.equal(new GuardedStream(guard, 'dialed').push(answer).kind, 'message');
    const unlabelled: GossipGuard = { ...guard, label: new Uint8Array(0) };
    assert.deepEqual(new GuardedStream(unlabelled, 'dialed').push(answer), {
      kind: 'failed',
      failure: { reason: 'noKeyFits', detail: 'no installed keys could decrypt the message' },
    });
    const refused = new GuardedStream(guard, 'accepted').push(answer);
    assert.equal(refused.kind === 'failed' && refused.failure.reason, 'unlabelled');
  });

  it('distinguishes a receiver that has no key from a sender that did not encrypt', () => {
    const sealed = guardStream(message, { ...guard, label: NO_GUARD.label }, 'dialed', new SeededRandom(5));
    const reason = (bytes: Uint8Array, own: GossipGuard): string => {
      const progress = new GuardedStream(own, 'accepted').push(bytes);
      return progress.kind === 'failed' ? progress.failure.reason : progress.kind;
    };
    assert.equal(reason(sealed, NO_GUARD), 'encrypted');
    assert.equal(reason(message, { ...NO_GUARD, keys: [KEY] }), 'notEncrypted');
    assert.equal(reason(message, { ...NO_GUARD, keys: [KEY], verifyIncoming: false }), 'message');
    assert.equal(reason(sealed, { ...NO_GUARD, keys: [KEY], verifyIncoming: false }), 'message');
  });

  it('rejects messages over 20 MiB, and buffers only the bytes that have arrived', () => {
    const plainLabel: GossipGuard = { ...guard, label: NO_GUARD.label };
    const tooMuch = new GuardedStream(plainLabel, 'accepted').push(fromHex('0a01400001'));
    assert.equal(tooMuch.kind === 'failed' && tooMuch.failure.reason, 'tooLarge');
    const stream = new GuardedStream(plainLabel, 'accepted');
    assert.equal(stream.push(fromHex('0a01400000')).kind, 'more');
    assert.equal(stream.push(new Uint8Array(1_000)).kind, 'more');
    assert.ok(stream.buffered < 4_096);
    const empty = seal(new Uint8Array(0), {
      key: KEY,
      nonce: new Uint8Array(12),
      additionalData: fromHex('0a0000001d'),
    });
    const hollow = new GuardedStream(plainLabel, 'accepted').push(Uint8Array.from([10, 0, 0, 0, 29, ...empty]));
    assert.equal(hollow.kind === 'failed' && hollow.failure.reason, 'empty');
  });

  it('never throws for mutated bytes, however they are split', async () => {
    const random = new SeededRandom(8);
    const wire = guardStream(message, guard, 'dialed', random);
    const mutation = fc.record({
      edits: fc.array(fc.tuple(fc.nat(80), fc.integer({ min: 1, max: 255 })), { minLength: 1, maxLength: 4 }),
      piece: fc.integer({ min: 1, max: 90 }),
    });
    await fc.assert(
      fc.property(mutation, ({ edits, piece }) => {
        const bytes = wire.slice();
        for (const [at, flip] of edits) bytes[at % bytes.length] = (bytes[at % bytes.length] ?? 0) ^ flip;
        const stream = new GuardedStream(guard, 'accepted');
        const kinds: string[] = [];
        for (let at = 0; at < bytes.length; at += piece) kinds.push(stream.push(bytes.subarray(at, at + piece)).kind);
        assert.ok(hex(bytes) === hex(wire) || !kinds.includes('message'));
        assert.ok(stream.buffered <= 2 * bytes.length);
      }),
      { numRuns: 4_000 },
    );
  });
});

describe('keys in text form', () => {
  it('use standard base64 with padding, as in Go', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 70 }), (bytes) => {
        const text = encodeBase64(bytes);
        assert.equal(text, Buffer.from(bytes).toString('base64'));
        assert.deepEqual(decodeBase64(text), bytes);
      }),
    );
    for (const text of ['a', 'ab', 'abc', 'ab=', 'ab==c', '====', 'ab-_', 'abcd ', 'a=bc'])
      assert.equal(decodeBase64(text), undefined, text);
  });
});
