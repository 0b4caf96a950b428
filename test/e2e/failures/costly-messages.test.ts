/**
 * Sends small messages that would decode to millions of objects to the gossip and peer ports of a real node that has a
 * heap of 256 MB.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect } from 'node:net';
import { it } from 'node:test';
import { ByteWriter } from '../../../src/base/bytes.ts';
import type { MemberId } from '../../../src/model/ids.ts';
import { compressIfShorter } from '../../../src/wire/memberlist/packet.ts';
import { encodePushPull } from '../../../src/wire/memberlist/stream.ts';
import { MsgpackWriter } from '../../../src/wire/msgpack/writer.ts';
import { encodeEnvelope } from '../../../src/wire/peer/peer-message.ts';
import { encodePushPull as encodeSerfState } from '../../../src/wire/serf/push-pull.ts';
import { E2E_TIMEOUT_MS, freshClusterName, Scratch } from '../support/node-process.ts';

const pushPull = (userState: Uint8Array): Uint8Array => encodePushPull({ join: false, nodes: [], userState });
const serfField = (name: string): MsgpackWriter => new MsgpackWriter().u8(2).mapHeader(1).text(name);
const listOf = (out: MsgpackWriter, count: number, byte: number): Uint8Array =>
  out.arrayHeader(count).raw(Buffer.alloc(count, byte)).finish();

/** Returns a valid state with 10 MB of events. */
function largeEvents(from: number): Uint8Array {
  const events = Array.from({ length: 64 }, (_, at) => ({ name: `e${at}`, payload: new Uint8Array(8_000) }));
  const slots = Array.from({ length: 20 }, (_, at) => ({ lamportTime: from + at, events }));
  const times = { memberTime: 1, eventTime: 1, queryTime: 1 };
  return encodeSerfState({ kind: 'pushPull', ...times, events: slots, leftMembers: [], statusTimes: new Map() });
}

function gossipMessages(): Uint8Array[] {
  return [
    new MsgpackWriter().u8(6).mapHeader(1).text('Nodes').int(1_048_576).raw(Buffer.alloc(1_048_576, 0x80)).finish(),
    pushPull(listOf(serfField('Events').arrayHeader(1).mapHeader(1).text('Events'), 8_000_000, 0x80)),
    pushPull(listOf(serfField('LeftMembers'), 20_000_000, 0xa0)),
    ...[1, 21, 41, 61].map((from) => pushPull(largeEvents(from))),
  ];
}

function peerFrames(): Uint8Array[] {
  const [from, to] = ['a', 'b'].map((node) => `${node}@0000000000000000`) as [MemberId, MemberId];
  const frame = (): ByteWriter => new ByteWriter().raw(encodeEnvelope({ clusterId: undefined, from, to }));
  const nested = new ByteWriter().u8(5).varint(0).varint(40);
  const emptyTransactions = Buffer.alloc(4 * 65_536, Buffer.of(4, 0, 0, 0));
  for (let i = 0; i < 40; i++) nested.u8(4).varint(0).varint(65_536).raw(emptyTransactions).varint(0);
  const read = frame().u8(11).u8(0).varint(1).varint(1).u8(3).bool(false).raw(nested.varint(0).finish());
  const keys = 2_400_000;
  const response = frame().u8(12).varint(1).varint(1).u8(1).u8(1).varint(1).u8(3).bool(false).varint(keys).varint(keys);
  return [read.finish(), response.raw(Buffer.alloc(5 * keys)).finish()];
}

/** Resolves once the node has closed the connection or the stream. */
async function closed(stream: NodeJS.ReadableStream): Promise<void> {
  const hasClosed = new Promise((resolve) => stream.on('error', () => undefined).on('close', resolve));
  stream.resume();
  await Promise.race([hasClosed, once(AbortSignal.timeout(E2E_TIMEOUT_MS), 'abort')]);
}

it('a node with a small heap survives messages that are costly to decode', async () => {
  await using scratch = new Scratch();
  const env = { NODE_OPTIONS: '--max-old-space-size=256' };
  const node = scratch.start({ id: 'n1', cluster: freshClusterName(), env, args: ['--bootstrap'] });
  await node.waitForState('Operational');
  const gossip = new URL(`tcp://${await node.endpoint('ep.serf')}`);
  for (const message of gossipMessages()) {
    const socket = connect(Number(gossip.port), gossip.hostname);
    socket.write(compressIfShorter(message));
    await closed(socket);
  }
  for (const frame of peerFrames()) {
    const session = connectHttp2(`http://${await node.endpoint('ep.raft')}`).on('error', () => undefined);
    const headers = { ':method': 'POST', ':path': '/funk.v1.Peer/Exchange', 'content-type': 'application/grpc' };
    await closed(session.request(headers).end(new ByteWriter().u8(0).u32(frame.length).raw(frame).finish()));
    session.destroy();
  }
  const metrics = await (await fetch(`http://${await node.endpoint('ep.http')}/metrics`)).text();
  assert.match(metrics, /^funknode_swim_dropped_total\S* [1-9]/m);
  assert.match(node.output, /malformed frame/);
  assert.doesNotMatch(metrics, /^funknode_node_internal_errors_total\S* [1-9]/m);
});
