/**
 * Runs copies of one example server on separate hosts, and uses them as a client would. It runs in the bridge's
 * namespace (network-namespaces.ts). Its arguments are the namespace prefix and the example's name.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { Agent, type IncomingMessage, request } from 'node:http';
import { createConnection } from 'node:net';
import { join } from 'node:path';
import { text as readText } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { WebSocket } from 'ws';
import { promisify } from 'node:util';
import { FUNKCTL } from '../support/node-process.ts';
import { connectManagement } from '../../../src/client.ts';
import { expectedShard } from '../../support/expected-shard.ts';
import { addressOf, namespaceOf } from '../support/network-namespaces.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { ROOT } from '../../tools/source-tree.ts';

const [prefix = '', example = ''] = process.argv.slice(2);
const HOSTS = [1, 2, 3];
const WAIT_MS = 60_000;
const SERVICE_RESTART = 1012;
const servers: readonly ChildProcess[] = HOSTS.map((at) => {
  const home = tempDir('example');
  const homes = { HOME: home, XDG_STATE_HOME: home, XDG_DATA_HOME: home, TMPDIR: home };
  const env = { ...process.env, ...homes, NIC: 'eth0', NODE_ENV: 'production' };
  const words = ['netns', 'exec', namespaceOf(prefix, at), process.execPath, join(ROOT, `dist/examples/${example}.js`)];
  return spawn('ip', words, { cwd: home, env, stdio: ['ignore', 'ignore', 'inherit'] });
});

/** Resolves with the host that owns a key, once all hosts vote and own shards. */
async function ownerOf(key: string): Promise<number> {
  let owner = 0;
  const look = async (): Promise<boolean> => {
    const clients = await Promise.all(HOSTS.map((at) => connectManagement(`${addressOf(at)}:7948`)));
    try {
      const statuses = await Promise.all(clients.map((client) => client.status()));
      const answers = await Promise.all(clients.map((client) => client.owns(expectedShard('murmur3', key, 10_000))));
      const { nodes } = await (clients[0] ?? assert.fail()).nodes();
      owner = answers.findIndex(({ owned }) => owned) + 1;
      const voters = nodes.filter(({ raftState }) => raftState === 'Voter').length;
      return owner > 0 && voters === HOSTS.length && statuses.every(({ status }) => status.state === 'Operational');
    } finally {
      for (const client of clients) client.close();
    }
  };
  await until('the cluster has formed', () => look().catch(String), WAIT_MS);
  return owner;
}

interface Connection {
  readonly socket: WebSocket;
  readonly received: readonly string[];
  readonly closeCode: Promise<number>;
}

async function connect(at: number, path: string): Promise<Connection> {
  const socket = new WebSocket(`ws://${addressOf(at)}:8080${path}`);
  const received: string[] = [];
  socket.on('message', (text) => received.push(String(text))).on('error', () => undefined);
  const closeCode = new Promise<number>((resolve) => socket.once('close', resolve));
  await once(socket, 'open');
  return { socket, received, closeCode };
}

async function checkHttp(): Promise<void> {
  const owners = new Set<string>();
  await ownerOf('any');
  for (let user = 0; user < 20; user++) {
    const visit = { page: 'é'.repeat(20_000) };
    const post = async (at: number): Promise<Record<string, unknown>> => {
      const options = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(visit) };
      const name = at === 1 ? `${user}@x` : `${user}%40x`;
      return (await (await fetch(`http://${addressOf(at)}:8080/users/${name}/visits`, options)).json()) as never;
    };
    const [first, second] = await Promise.all([post(1), post(2)]);
    assert.deepEqual(first, { user: `${user}@x`, visit, servedBy: second?.['servedBy'] });
    owners.add(String(first?.['servedBy']));
  }
  assert.ok(owners.size > 1);
  assert.equal((await fetch(`http://${addressOf(1)}:8080/users/%ff/visits`, { method: 'POST' })).status, 400);
  assert.equal((await fetch(`http://${addressOf(1)}:8080/other`)).status, 404);
  await checkShutdown();
}

/**
 * Stops a server behind a load balancer such as a Kubernetes Service, which keeps existing connections, and stops
 * sending new ones only some time after the signal. No request may fail, and the server must exit.
 */
async function checkShutdown(): Promise<void> {
  const [stopping = assert.fail()] = servers;
  const failures: string[] = [];
  let backends = HOSTS;
  let connections = 0;
  let user = 0;
  const hasExited = (): boolean => stopping.exitCode !== null || stopping.signalCode !== null;
  const keepCalling = async (pauseMs: number): Promise<void> => {
    const nextBackend = (): string => addressOf(backends[connections++ % backends.length] ?? 0);
    const agent = Object.assign(new Agent({ keepAlive: true }), {
      createConnection: () => createConnection(8080, nextBackend()),
    });
    const post = async (): Promise<void> => {
      const options = { agent, method: 'POST', headers: { 'content-type': 'application/json' } };
      const sent = request(`http://service/users/${user++}/visits`, options).end('{}');
      const [response] = (await once(sent, 'response')) as [IncomingMessage];
      const body = await readText(response);
      if (response.statusCode !== 200) throw new Error(body);
    };
    for (; !hasExited(); await sleep(pauseMs)) await post().catch((error: unknown) => failures.push(String(error)));
  };
  const callers = [5, 5, 5, 5, 5, 5, 700, 700, 700].map(keepCalling);
  await until(() => user > 100);
  stopping.kill('SIGTERM');
  await sleep(1_000);
  backends = HOSTS.slice(1);
  await until('the server exits', () => hasExited() || `${failures.length} requests have failed`, WAIT_MS);
  await Promise.all(callers);
  assert.deepEqual({ failures, exitCode: stopping.exitCode }, { failures: [], exitCode: 0 });
}

async function checkWs(): Promise<void> {
  await until('the room keeps its owner for one exchange', tryWsExchange, 2 * WAIT_MS);
}

/**
 * Exchanges a message in a room, and then stops the room's owner. Returns false if the ownership ends before that,
 * because the example then disconnects the members and may drop the message.
 */
async function tryWsExchange(): Promise<boolean> {
  const owner = await ownerOf('/lobby');
  const local = await connect(owner, '/lobby');
  const remote = await connect((owner % 3) + 1, '/lobby');
  const members = [local, remote];
  const isDisconnected = (): boolean => members.some(({ socket }) => socket.readyState !== WebSocket.OPEN);
  const hasMessage = (): boolean => members.every(({ received }) => received.join() === 'hello');
  remote.socket.send('hello');
  await until('both members have the message', () => hasMessage() || isDisconnected(), WAIT_MS);
  const hasMoved = (await ownerOf('/lobby')) !== owner;
  if (hasMoved || isDisconnected()) {
    for (const { socket, closeCode } of members) {
      if (socket.readyState === WebSocket.OPEN) socket.terminate();
      else assert.equal(await closeCode, SERVICE_RESTART);
    }
    return false;
  }
  servers[owner - 1]?.kill('SIGINT');
  assert.equal(await remote.closeCode, SERVICE_RESTART);
  // After SIGTERM, a server accepts connections until its load balancer has noticed, and exits although they are open.
  const next = (owner % 3) + 1;
  servers[next - 1]?.kill('SIGTERM');
  await sleep(3_000);
  for (let room = 0; room < 10; room++) await connect(next, `/room-${room}`);
  await until('the server exits', () => servers[next - 1]?.exitCode === 0, WAIT_MS);
  return true;
}

/** Reconnects 600 clients, and sends them a burst. Another burst follows while a node gives up its shards. */
async function checkChatBursts(): Promise<void> {
  const connectAll = (): Promise<Connection[]> =>
    Promise.all(Array.from({ length: 600 }, (_, at) => connect((at % 3) + 1, '/busy')));
  const sent: string[] = [];
  const deliver = async (count: number, listeners: readonly Connection[]): Promise<void> => {
    for (let at = 0; at < count; at++) sent.push(`message ${sent.length}`);
    for (const text of sent.slice(-count)) listeners[0]?.socket.send(text);
    const isDone = ({ socket, received }: Connection): boolean =>
      socket.readyState !== WebSocket.OPEN || received.at(-1) === sent.at(-1);
    await until('the last message arrives', () => listeners.every(isDone), 2 * WAIT_MS);
    assert.equal(listeners.filter(({ received }) => received.join() !== sent.join()).length, 0);
  };
  await ownerOf('any');
  const first = await connectAll();
  await deliver(1, first);
  for (const { socket } of first) socket.terminate();
  const listeners = await connectAll();
  await deliver(1_000, listeners);
  for (const { socket } of listeners.splice(6)) socket.terminate();
  const funkctl = (verb: string): Promise<unknown> =>
    promisify(execFile)('ip', ['netns', 'exec', namespaceOf(prefix, 2), process.execPath, FUNKCTL, verb]);
  await Promise.all([deliver(10_000, listeners), funkctl('drain').then(() => funkctl('undrain'))]);
}

async function checkChat(): Promise<void> {
  await checkChatBursts();
  const owner = await ownerOf('/lobby/0');
  const [ann, bob] = await Promise.all(HOSTS.filter((at) => at !== owner).map((at) => connect(at, '/lobby')));
  assert.ok(ann !== undefined && bob !== undefined);
  ann.socket.send('before');
  await until('the first message arrives', () => bob.received.length === 1, WAIT_MS);
  servers[owner - 1]?.kill('SIGKILL');
  bob.socket.send('after');
  const late = await connect((owner % 3) + 1, '/lobby');
  const all = [ann, bob, late];
  await until('the second message arrives', () => all.every(({ received }) => received.length >= 2), WAIT_MS);
  for (const { received } of all) assert.deepEqual(received, ['before', 'after']);
}

try {
  await (example === 'chat' ? checkChat() : example === 'ws' ? checkWs() : checkHttp());
  process.stdout.write('passed\n');
} finally {
  for (const server of servers) server.kill('SIGKILL');
}
process.exit();
