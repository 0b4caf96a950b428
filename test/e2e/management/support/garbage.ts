/**
 * Sends garbage to every port of three nodes. The garbage must be counted, logged at most once every 10 s, and have no
 * other effect.
 */
import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { connect } from 'node:net';
import type { TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { randomBelow, SeededRandom } from '../../../../src/base/random.ts';
import { type Endpoint, parseEndpoint } from '../../../../src/model/endpoint.ts';
import { budget, TEST_SEED } from '../../../budget.ts';
import { type NodeProcess, settled } from '../../support/node-process.ts';

const DATAGRAMS = budget({ full: 400, long: 5_000 });
const STREAMS = budget({ full: 25, long: 300 });
const CALLS = budget({ full: 25, long: 300 });
/**
 * The number of packets sent back to back. More could overflow the socket buffer, and the kernel would drop packets
 * that the test counts.
 */
const BURST = 20;
const METHODS: readonly string[] = [
  '/managepb.ClusterManagement/AddNode',
  '/managepb.ClusterManagement/FindEndpoint',
  '/managepb.ClusterManagement/NoSuchCall',
  '/funk.v1.Node/Owns',
  '/funk.v1.Node/Watch',
  '/funk.v1.Node/Join',
  '/grpc.health.v1.Health/Check',
  '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo',
  '/funk.v1.Peer/Exchange',
];
/** The possible first bytes of a memberlist message, including the label and funknode's own liveness messages. */
const FIRST_BYTES: readonly number[] = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 244];
const HTTP_STARTS: readonly string[] = [
  'GET /metrics HTTP/1.1\r\n',
  'GET /',
  'POST /sd HTTP/1.1\r\nContent-Length: 9\r\n\r\n',
];
const HTTP2_START = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n';

const random = new SeededRandom(TEST_SEED);

function randomBytes(max: number, start: readonly number[] = []): Buffer {
  const bytes = Buffer.alloc(start.length + randomBelow(random, max));
  for (let at = 0; at < bytes.length; at++) bytes[at] = start[at] ?? randomBelow(random, 256);
  return bytes;
}

async function sendGarbageDatagrams(at: Endpoint, make: () => Buffer): Promise<void> {
  const socket = createSocket('udp4');
  try {
    for (let sent = 0; sent < DATAGRAMS; sent++) {
      const bytes = make();
      await new Promise<void>((resolve) => socket.send(bytes, at.port, at.host, () => resolve()));
      if (sent % BURST === 0) await sleep(5);
    }
  } finally {
    socket.close();
  }
}

/**
 * Opens a connection and sends garbage. It then disconnects immediately, or waits briefly for the node to close the
 * connection, sometimes after closing its own side.
 */
async function sendGarbageStream(at: Endpoint, bytes: Buffer): Promise<void> {
  const socket = connect(at.port, at.host);
  // The node may reset the connection.
  socket.on('error', () => undefined).resume();
  const closed = new Promise<void>((resolve) => socket.once('close', () => resolve()));
  if (randomBelow(random, 4) === 0) {
    socket.write(bytes, () => socket.destroy());
    return closed;
  }
  socket.write(bytes);
  const patience = sleep(100 + randomBelow(random, 200), undefined, { ref: false });
  if (randomBelow(random, 2) === 0) socket.end();
  await Promise.race([closed, patience]);
  socket.destroy();
  await closed;
}

async function sendGarbageStreams(at: Endpoint, starts: readonly string[]): Promise<void> {
  for (let sent = 0; sent < STREAMS; sent++) {
    const start = Buffer.from(starts[sent % starts.length] ?? '');
    await sendGarbageStream(at, Buffer.concat([start, randomBytes(2_000)]));
  }
}

/** Sends well-formed calls with garbage messages to existing methods and to one unknown method. */
async function sendGarbageCalls(at: string): Promise<void> {
  const client = new Client(at, credentials.createInsecure(), { 'grpc.use_local_subchannel_pool': 1 });
  try {
    for (let sent = 0; sent < CALLS; sent++) {
      const method = METHODS[sent % METHODS.length] as string;
      const bytes = randomBytes(300);
      const asIs = (value: Buffer): Buffer => value;
      await new Promise<void>((resolve) => {
        const deadline = Date.now() + 300;
        const call = client.makeServerStreamRequest(method, asIs, asIs, bytes, new Metadata(), { deadline });
        call.on('data', () => call.cancel());
        call.once('error', () => resolve());
        call.once('end', () => resolve());
      });
    }
  } finally {
    client.close();
  }
}

async function sendGarbage(node: NodeProcess): Promise<void> {
  const at = async (tag: Parameters<NodeProcess['endpoint']>[0]): Promise<Endpoint> =>
    parseEndpoint(await node.endpoint(tag)) as Endpoint;
  const serf = await at('ep.serf');
  const raft = await at('ep.raft');
  const management = await at('ep.clusterfunk.management');
  const gossip = (): Buffer => {
    const first = FIRST_BYTES[randomBelow(random, FIRST_BYTES.length * 2)];
    return randomBytes(1_400, first === undefined ? [] : [first]);
  };
  await Promise.all([
    sendGarbageDatagrams(serf, gossip),
    sendGarbageDatagrams(await at('ep.liveness'), () => randomBytes(1_400)),
    sendGarbageStreams(serf, ['', String.fromCharCode(6), String.fromCharCode(10), String.fromCharCode(9)]),
    sendGarbageStreams(raft, ['', HTTP2_START]),
    sendGarbageStreams(management, ['', HTTP2_START]),
    sendGarbageStreams(await at('ep.http'), ['', ...HTTP_STARTS]),
    sendGarbageCalls(await node.endpoint('ep.clusterfunk.management')),
    sendGarbageCalls(await node.endpoint('ep.raft')),
  ]);
}

/**
 * Returns the value of every series, keyed by name and labels, and the sum of each metric's series, keyed by name
 * alone.
 */
async function counters(node: NodeProcess): Promise<Map<string, number>> {
  const answer = await fetch(`http://${await node.endpoint('ep.http')}/metrics`);
  assert.equal(answer.status, 200);
  const sums = new Map<string, number>();
  for (const line of (await answer.text()).split('\n')) {
    const [, name, labels, value] = /^([a-z_]+)(\{[^}]*\})? (\S+)/.exec(line) ?? [];
    if (name === undefined) continue;
    if (labels !== undefined) sums.set(name + labels, Number(value));
    sums.set(name, (sums.get(name) ?? 0) + Number(value));
  }
  return sums;
}

/** Sends garbage to all ports, and compares the counters, logs and cluster state before and after. */
export async function checkGarbageTolerance(t: TestContext, nodes: readonly NodeProcess[]): Promise<void> {
  const before = await settled(nodes, { voters: 3 });
  const counted = await Promise.all(nodes.map(counters));
  const marks = nodes.map((node) => node.lines.length);
  t.diagnostic(`seed ${TEST_SEED}`);

  await Promise.all(nodes.map(sendGarbage));

  assert.ok(
    nodes.every((node) => node.isRunning),
    nodes.map(({ output }) => output.slice(-2_000)).join('\n'),
  );
  assert.equal((await settled(nodes, { voters: 3 })).clusterId, before.clusterId);
  for (const [index, node] of nodes.entries()) {
    const now = await counters(node);
    const more = (name: string): number => (now.get(name) ?? Number.NaN) - (counted[index]?.get(name) ?? 0);
    assert.ok(more('funknode_swim_dropped_total') > DATAGRAMS / 2, `gossip: ${more('funknode_swim_dropped_total')}`);
    assert.ok(more('funknode_liveness_dropped_total') > 0, 'liveness');
    assert.ok(more('funknode_peers_connections_total{outcome="malformed"}') > STREAMS / 2, 'raft connections');
    assert.ok(more('funknode_node_events_total{kind="dropped"}') > DATAGRAMS / 2, 'raft frames and gossip');
    assert.ok(more('funknode_management_connections_total{outcome="malformed"}') > STREAMS / 2, 'management');
    assert.ok(more('funknode_http_garbage_total') > 0, 'http');
    const told = node.lines.slice(marks[index]);
    assert.ok(
      told.some(({ event }) => event === 'dropped'),
      'it is told',
    );
    const complaints = told.filter(({ event }) => /^(?:dropped|httpGarbage|malformedConnection)$/.test(event));
    assert.ok(complaints.length < 60, `${complaints.length} lines for ${2 * DATAGRAMS} packets`);
    assert.ok(!told.some(({ event }) => event === 'memberFailed' || event === 'broken'));
    t.diagnostic(
      `${node.id}: ${complaints.length} lines, ${more('funknode_swim_dropped_total')} gossip messages dropped`,
    );
  }
}
