import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { concatBytes, utf8 } from '../../src/base/bytes.ts';
import { parseIpAddress, formatIpAddress } from '../../src/wire/memberlist/address.ts';
import {
  TYPE_COMPOUND,
  TYPE_COMPRESS,
  TYPE_CRC,
  decodeDatagramMessage,
  encodeAck,
  encodeCompress,
  encodeDatagramMessage,
  encodeErr,
  encodeNack,
  encodePing,
  readCompress,
} from '../../src/wire/memberlist/messages.ts';
import type { DatagramMessage } from '../../src/wire/memberlist/messages.ts';
import {
  compressIfShorter,
  decodePacket,
  encodePacket,
  makeCompound,
  packMessages,
} from '../../src/wire/memberlist/packet.ts';
import { type GossipGuard, labelHeader, NO_GUARD, readLabel } from '../../src/wire/memberlist/guard.ts';
import { open, seal } from '../../src/wire/memberlist/sealing.ts';
import { lzwCompress, lzwDecompress } from '../../src/wire/lzw.ts';
import { MsgpackReader } from '../../src/wire/msgpack/reader.ts';
import { fromHex, hex, scenarioGuard, reportVectors, vectors } from '../vectors.ts';

interface Decoded {
  readonly type?: number;
  readonly name?: string;
  readonly fields?: Readonly<Record<string, unknown>>;
  readonly inner?: Decoded;
  readonly parts?: readonly Decoded[];
}

interface UdpVector {
  readonly id?: string;
  readonly kind?: string;
  readonly hex: string;
  readonly decoded?: Decoded;
}

const NO_SOURCE = { sourceAddress: undefined, sourcePort: 0, sourceNode: '' };

/** Decodes a packet and rebuilds it layer by layer with our encoders. An encrypted packet reuses its original nonce. */
function rebuild(bytes: Uint8Array, guard: GossipGuard = NO_GUARD): Uint8Array {
  if (guard.label.length > 0) {
    const labelled = readLabel(bytes);
    assert.ok(!('reason' in labelled));
    const inner = rebuildSealed(bytes.subarray(labelled.end), guard);
    return concatBytes([labelHeader(labelled.label), inner]);
  }
  return guard.keys.length > 0 ? rebuildSealed(bytes, guard) : rebuildPlain(bytes);
}

function rebuildSealed(bytes: Uint8Array, { keys, label }: GossipGuard): Uint8Array {
  if (keys.length === 0) return rebuildPlain(bytes);
  for (const key of keys) {
    const opened = open(bytes, [key], label);
    if (!('plain' in opened)) continue;
    return seal(rebuildPlain(opened.plain), { key, nonce: bytes.subarray(1, 13), additionalData: label });
  }
  return assert.fail('a key of the scenario opens it');
}

function rebuildPlain(bytes: Uint8Array): Uint8Array {
  if (bytes[0] === TYPE_CRC)
    return encodePacket(rebuildPlain(bytes.subarray(5)), { compression: false, checksum: true });
  if (bytes[0] === TYPE_COMPRESS) {
    const { buffer } = readCompress(new MsgpackReader(bytes, 1));
    const content = lzwDecompress(buffer ?? new Uint8Array(0), 1_000_000);
    return encodeCompress({ algorithm: 0, buffer: lzwCompress(rebuildPlain(content)) });
  }
  if (bytes[0] !== TYPE_COMPOUND) return encodeDatagramMessage(decodeDatagramMessage(bytes));
  const parts: Uint8Array[] = [];
  const count = bytes[1] as number;
  let at = 2 + count * 2;
  for (let i = 0; i < count; i++) {
    const size = ((bytes[2 + i * 2] as number) << 8) | (bytes[3 + i * 2] as number);
    parts.push(rebuildPlain(bytes.subarray(at, at + size)));
    at += size;
  }
  return makeCompound(parts);
}

/** Returns the leaf messages of a vector's reference decoding, in order. */
function leaves(decoded: Decoded): Decoded[] {
  if (decoded.inner !== undefined) return leaves(decoded.inner);
  if (decoded.parts !== undefined) return decoded.parts.flatMap(leaves);
  return [decoded];
}

function plainBytes(value: unknown): string | undefined {
  return value === null || value === undefined ? undefined : (value as { readonly hex: string }).hex;
}

function optionalHex(bytes: Uint8Array | undefined): string | undefined {
  return bytes === undefined ? undefined : hex(bytes);
}

/** Compares a message with the fields that an independent decoder found. */
function assertFields(message: DatagramMessage, expected: Decoded): void {
  assert.equal(message.kind, expected.name);
  const fields = expected.fields ?? {};
  if (message.kind === 'user') return;
  if ('sequence' in message) assert.equal(message.sequence, fields['SeqNo']);
  if ('incarnation' in message) assert.equal(message.incarnation, fields['Incarnation']);
  if ('node' in message) assert.equal(message.node, fields['Node']);
  if ('from' in message) assert.equal(message.from, fields['From']);
  if ('sourceNode' in message) {
    assert.equal(message.sourceNode, fields['SourceNode'] ?? '');
    assert.equal(message.sourcePort, fields['SourcePort'] ?? 0);
    assert.equal(optionalHex(message.sourceAddress), plainBytes(fields['SourceAddr']));
  }
  if (message.kind === 'ack') assert.equal(optionalHex(message.payload), plainBytes(fields['Payload']));
  if (message.kind === 'indirectPing') {
    assert.equal(message.nack, fields['Nack']);
    assert.equal(optionalHex(message.target), plainBytes(fields['Target']));
  }
  if (message.kind === 'alive') {
    assert.equal(optionalHex(message.address), plainBytes(fields['Addr']));
    assert.equal(optionalHex(message.meta), plainBytes(fields['Meta']));
    assert.equal(optionalHex(message.versions), plainBytes(fields['Vsn']));
    assert.equal(message.port, fields['Port']);
  }
}

/** The number of packets of each kind that were decoded and rebuilt, which is printed at the end. */
const table: Record<string, { packets: number; messages: number; rebuilt: number }> = {};

function checkPacket(file: string, vector: UdpVector, guard: GossipGuard = NO_GUARD): void {
  const bytes = fromHex(vector.hex);
  table[file] ??= { packets: 0, messages: 0, rebuilt: 0 };
  const row = table[file];
  const { messages, failures } = decodePacket(bytes, guard);
  row.packets += 1;
  row.messages += messages.length;
  assert.deepEqual(failures, [], vector.id ?? vector.hex);
  assert.equal(hex(rebuild(bytes, guard)), vector.hex, vector.id ?? vector.kind);
  row.rebuilt += 1;
  if (vector.decoded === undefined) return;
  const expected = leaves(vector.decoded);
  assert.equal(messages.length, expected.length);
  for (const [i, message] of messages.entries()) assertFields(message, expected[i] as Decoded);
}

describe('datagrams captured from real peers', () => {
  for (const file of ['udp-plain', 'udp-compressed', 'udp-proto2-conflict', 'acks-coordinates'] as const) {
    it(`round-trip byte for byte: ${file}`, () => {
      const { vectors: list } = vectors<{ readonly vectors: readonly UdpVector[] }>(`${file}.json`);
      assert.ok(list.length > 0);
      for (const vector of list) checkPacket(file, vector);
    });
  }

  it('round-trip byte for byte: the whole corpus', () => {
    type Row = readonly [t: number, from: string, to: string, hex: string, kind: string];
    const { scenarios } = vectors<{ readonly scenarios: Record<string, { readonly rows: readonly Row[] }> }>(
      'corpus-udp.json',
    );
    for (const [name, { rows }] of Object.entries(scenarios)) {
      const guard = scenarioGuard(name);
      for (const [, , , packet, kind] of rows) checkPacket(`corpus ${name}`, { hex: packet, kind }, guard);
    }
  });

  it('round-trip byte for byte: traffic during a node failure', () => {
    type Row = readonly [t: number, transport: string, from: string, to: string, summary: string, hex: string];
    const { rows } = vectors<{ readonly rows: readonly Row[] }>('timeline-failure.json');
    for (const [, transport, , , summary, packet] of rows) {
      if (transport === 'udp') checkPacket('timeline-failure', { id: summary, hex: packet });
    }
  });

  it('round-trip byte for byte: the latest memberlist, including labeled and encrypted packets', () => {
    type Row = UdpVector & { readonly id: string; readonly transport: string };
    const { vectors: list } = vectors<{ readonly vectors: readonly Row[] }>('labels-new-memberlist.json');
    for (const vector of list) {
      const scenario = vector.id.split('-')[0] as string;
      if (vector.transport === 'udp') checkPacket(`labels ${scenario}`, vector, scenarioGuard(scenario));
    }
  });

  it('round-trip byte for byte: encrypted packets', () => {
    type Row = UdpVector & { readonly scenario: string };
    const { vectors: list } = vectors<{ readonly vectors: readonly Row[] }>('udp-encrypted.json');
    assert.equal(list.length, 64);
    for (const vector of list) checkPacket('udp-encrypted', vector, scenarioGuard(vector.scenario));
  });

  it("are rejected if the receiver's key or label is different or missing", () => {
    type Row = UdpVector & { readonly id: string; readonly scenario?: string; readonly transport?: string };
    const read = (file: string): readonly Row[] => vectors<{ readonly vectors: readonly Row[] }>(file).vectors;
    const stranger: GossipGuard = { ...NO_GUARD, keys: [new Uint8Array(16)] };
    for (const vector of read('udp-encrypted.json')) {
      const bytes = fromHex(vector.hex);
      const { messages, failures } = decodePacket(bytes, stranger);
      assert.deepEqual([messages.length, failures.map(({ reason }) => reason)], [0, ['noKeyFits']]);
      // Encrypted packets have no marker. Version 1 is also the type byte of an indirect ping, and one nonce in 128
      // starts like an empty one.
      for (const message of decodePacket(bytes).messages)
        assert.ok(message.kind === 'indirectPing' && message.node === '');
    }
    for (const vector of read('labels-new-memberlist.json')) {
      if (vector.transport !== 'udp' || vector.id.startsWith('new_plain')) continue;
      const own = scenarioGuard(vector.id.split('-')[0] as string);
      const reasons = (guard: GossipGuard): readonly string[] =>
        decodePacket(fromHex(vector.hex), guard).failures.map(({ reason }) => reason);
      assert.deepEqual(reasons(NO_GUARD), ['labelled']);
      assert.deepEqual(reasons({ ...own, label: utf8('cluster-b') }), ['labelled']);
      assert.deepEqual(reasons({ ...own, skipInboundLabelCheck: true }), ['labelled'], 'the transport has left one on');
    }
  });

  it('are counted in the vector summary', (t) => {
    for (const [file, { packets, messages, rebuilt }] of Object.entries(table)) {
      reportVectors(t, file, `${packets} packets, ${messages} messages, ${rebuilt} rebuilt byte for byte`);
    }
    const rebuilt = Object.values(table).reduce((sum, row) => sum + row.rebuilt, 0);
    assert.ok(rebuilt > 700, `${rebuilt} packets were rebuilt`);
  });
});

describe('generated messages', () => {
  interface Generated {
    readonly name: string;
    readonly hex: string;
    readonly hex_new_codec?: string;
    readonly decoded: Decoded;
  }
  const list = vectors<{ readonly memberlist: readonly Generated[] }>('messages-generated.json').memberlist;

  const messages = list.filter(({ name }) => !name.startsWith('push_') && name !== 'user_msg_header');

  it('are counted in the vector summary', (t) => {
    const rest = `${list.length - messages.length} parts of streams, whole in tcp-push-pull`;
    reportVectors(t, 'messages-generated', `${messages.length} read and written byte for byte; ${rest}`);
  });

  for (const { name, hex: wire, hex_new_codec: newer, decoded } of messages) {
    it(`round-trip: ${name}`, () => {
      const bytes = fromHex(wire);
      if (name === 'err') {
        assert.equal(hex(encodeErr({ kind: 'err', error: String(decoded.fields?.['Error']) })), wire);
        return;
      }
      const message = decodeDatagramMessage(bytes);
      assertFields(message, decoded);
      assert.equal(hex(encodeDatagramMessage(message)), wire);
      // Some values differ in the newer codec's vector, so check only that its signed integers are accepted.
      if (newer !== undefined) assert.equal(decodeDatagramMessage(fromHex(newer)).kind, message.kind);
    });
  }
});

describe('a packet', () => {
  it('is decoded if a real node responded to it, and rejected if a real node dropped it', (t) => {
    let agreed = 0;
    interface Case {
      readonly case: string;
      readonly packet_hex: string;
      readonly answered: boolean;
    }
    // Our decoder differs in these cases. It accepts bin, rejects structs in array form, which no peer sends
    // (serf-wire.md 2.2), and correctly decodes compound messages with 128 or more parts.
    const ours = new Set(['node bin8 (should fail)', 'key bin8 (fail?)', 'struct as array', 'wrong node']);
    for (const one of vectors<{ readonly vectors: readonly Case[] }>('tolerance.json').vectors) {
      const pings = decodePacket(fromHex(one.packet_hex)).messages.filter((message) => message.kind === 'ping');
      if (ours.has(one.case) || one.case.startsWith('compound 200')) t.diagnostic(`ours differs: ${one.case}`);
      else {
        assert.equal(pings.length > 0, one.answered, one.case);
        agreed += 1;
      }
    }
    reportVectors(t, 'tolerance', `${agreed} taken or dropped as by a real node`);
  });

  it('with a compound message of up to 127 parts is encoded as in memberlist', (t) => {
    interface Compound {
      readonly count: number;
      readonly hex: string;
    }
    interface Compressed {
      readonly compressed_message_hex: string;
      readonly input_hex: string;
      readonly smaller: boolean;
    }
    const file = vectors<{
      readonly compound: { readonly vectors: readonly Compound[] };
      readonly compress: { readonly vectors: readonly Compressed[] };
    }>('compress-compound.json');
    for (const { count, hex: wire } of file.compound.vectors) {
      const nacks = Array.from({ length: count }, (_, i) => encodeNack({ kind: 'nack', sequence: i }));
      if (count <= 127) assert.equal(hex(makeCompound(nacks)), wire);
      const { messages, failures } = decodePacket(fromHex(wire));
      assert.deepEqual(failures, []);
      assert.deepEqual(
        messages.map((message) => (message.kind === 'nack' ? message.sequence : -1)),
        Array.from({ length: count }, (_, i) => i),
      );
    }
    for (const { compressed_message_hex: wire, input_hex: input, smaller } of file.compress.vectors) {
      const message = fromHex(input);
      assert.equal(hex(encodeCompress({ algorithm: 0, buffer: lzwCompress(message) })), wire);
      assert.equal(hex(compressIfShorter(message)), smaller ? wire : input);
    }
    const split = file.compound.vectors.filter(({ count }) => count > 127).length;
    const all = file.compound.vectors.length + file.compress.vectors.length;
    reportVectors(t, 'compress-compound', `${all} read, ${all - split} written byte for byte; ${split} we would split`);
  });

  it('is split when it would have more than 127 parts', () => {
    const nack = encodeNack({ kind: 'nack', sequence: 1 });
    const packets = packMessages(Array.from({ length: 128 }, () => nack));
    assert.deepEqual(
      packets.map((packet) => decodePacket(packet).messages.length),
      [127, 1],
    );
    assert.deepEqual(packets[1], nack, 'a single message stays bare');
  });

  it('that is truncated still yields its complete parts', () => {
    const compound = makeCompound([1, 2, 3].map((sequence) => encodeNack({ kind: 'nack', sequence })));
    const { messages, failures } = decodePacket(compound.subarray(0, -1));
    assert.equal(messages.length, 2);
    assert.deepEqual(
      failures.map(({ reason }) => reason),
      ['truncatedCompound'],
    );
  });

  it('may nest compound and compressed messages to a limited depth, with a checksum only on the outermost layer', () => {
    let packet: Uint8Array = encodeNack({ kind: 'nack', sequence: 9 });
    for (let depth = 0; depth < 4; depth++) packet = makeCompound([packet]);
    assert.equal(decodePacket(packet).messages.length, 1);
    packet = makeCompound([packet]);
    assert.equal(decodePacket(packet).failures[0]?.reason, 'nestedTooDeep');
    const checked = encodePacket(encodeNack({ kind: 'nack', sequence: 9 }), { compression: false, checksum: true });
    assert.equal(decodePacket(checked).messages.length, 1);
    assert.equal(decodePacket(makeCompound([checked])).failures[0]?.reason, 'unknownType');
    checked[checked.length - 1] = 0xff;
    assert.equal(decodePacket(checked).failures[0]?.reason, 'badChecksum');
  });

  it('expands to a bounded number of messages, failures and decompressed bytes', () => {
    const many = makeCompound(Array.from({ length: 127 }, () => Uint8Array.of(99)));
    const more = makeCompound(Array.from({ length: 100 }, () => many));
    const unpacked = decodePacket(more);
    assert.ok(unpacked.failures.length <= 16);
    const bomb = encodeCompress({ algorithm: 0, buffer: lzwCompress(new Uint8Array(1_000_000)) });
    assert.equal(decodePacket(bomb).failures[0]?.reason, 'badCompression');
    const zeros = encodeCompress({ algorithm: 0, buffer: lzwCompress(new Uint8Array(200_000)) });
    assert.equal(decodePacket(makeCompound([zeros, zeros])).failures.at(-1)?.reason, 'badCompression');
  });

  it('that is empty causes a failure, not a crash', () => {
    assert.equal(decodePacket(new Uint8Array(0)).failures[0]?.reason, 'empty');
    assert.equal(decodePacket(Uint8Array.of(TYPE_COMPOUND)).failures[0]?.reason, 'truncatedCompound');
    const hollow = encodeCompress({ algorithm: 0, buffer: lzwCompress(new Uint8Array(0)) });
    assert.equal(decodePacket(hollow).failures[0]?.reason, 'badCompression');
  });

  it('of mutated bytes yields a bounded number of messages and failures, and never throws', async () => {
    const seeds = [...vectors<{ readonly vectors: readonly UdpVector[] }>('udp-plain.json').vectors]
      .concat(vectors<{ readonly vectors: readonly UdpVector[] }>('udp-compressed.json').vectors)
      .map((vector) => fromHex(vector.hex));
    const mutation = fc.record({
      seed: fc.nat(seeds.length - 1),
      strip: fc.boolean(),
      edits: fc.array(fc.tuple(fc.nat(2_000), fc.nat(255)), { maxLength: 6 }),
      cut: fc.nat(2_000),
    });
    await fc.assert(
      fc.property(mutation, ({ seed, strip, edits, cut }) => {
        const whole = seeds[seed] as Uint8Array;
        // Strip the checksum, which would otherwise reject every edit before the message is decoded.
        const bytes = whole.slice(strip && whole[0] === TYPE_CRC ? 5 : 0);
        for (const [at, value] of edits) bytes[at % bytes.length] = value;
        const { messages, failures } = decodePacket(cut < bytes.length ? bytes.subarray(0, cut) : bytes);
        assert.ok(messages.length <= 2_048 && failures.length <= 16);
        for (const message of messages) encodeDatagramMessage(message);
      }),
      { numRuns: 14_000 },
    );
  });
});

describe('addresses', () => {
  it('are decoded as IPv4 from both the 4-byte and 16-byte forms, and encoded in four bytes', () => {
    const four = Uint8Array.of(10, 88, 0, 1);
    const sixteen = concatBytes([fromHex('00000000000000000000ffff'), four]);
    assert.equal(formatIpAddress(four), '10.88.0.1');
    assert.equal(formatIpAddress(sixteen), '10.88.0.1');
    assert.deepEqual(parseIpAddress('10.88.0.1'), four);
  });

  it('are formatted according to RFC 5952 for IPv6', () => {
    for (const [wire, text] of [
      ['20010db8000000000000000000000001', '2001:db8::1'],
      ['00000000000000000000000000000000', '::'],
      ['00000000000000000000000000000001', '::1'],
      ['20010db8000000010001000100010001', '2001:db8:0:1:1:1:1:1'],
      ['fe800000000000000000000000000000', 'fe80::'],
    ] as const) {
      assert.equal(formatIpAddress(fromHex(wire)), text);
      assert.equal(hex(parseIpAddress(text) ?? new Uint8Array(0)), wire);
    }
    assert.equal(hex(parseIpAddress('fe80::1%eth0') ?? new Uint8Array(0)), 'fe800000000000000000000000000001');
    assert.equal(hex(parseIpAddress('::ffff:10.0.0.1') ?? new Uint8Array(0)), '00000000000000000000ffff0a000001');
  });

  it('round-trip through their text form', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 16, maxLength: 16 }), (bytes) => {
        const host = formatIpAddress(bytes) as string;
        const back = parseIpAddress(host) as Uint8Array;
        assert.equal(formatIpAddress(back), host);
      }),
    );
  });

  it('are rejected if their length or format is invalid', () => {
    assert.equal(formatIpAddress(new Uint8Array(5)), undefined);
    for (const text of ['', 'localhost', '1.2.3', '1.2.3.256', '1:2:3', ':::', '1::2::3', '12345::', '::1.2.3.4.5']) {
      assert.equal(parseIpAddress(text), undefined, text);
    }
  });
});

describe('small messages', () => {
  it('omit empty source fields', () => {
    const ping = encodePing({ kind: 'ping', node: 'beta', sequence: 42, ...NO_SOURCE });
    assert.equal(hex(ping), '0082a44e6f6465a462657461a55365714e6f2a');
  });

  it('distinguish an empty payload from a missing one', () => {
    assert.notDeepEqual(
      encodeAck({ kind: 'ack', sequence: 1, payload: undefined }),
      encodeAck({ kind: 'ack', sequence: 1, payload: new Uint8Array(0) }),
    );
  });
});
